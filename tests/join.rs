//! A new machine becomes a member with a token, on real processes.

use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use serde_json::Value;
use zyflow_tests::spare::{Spare, free_addresses};
use zyflow_tests::{Harness, Said, binary, check, said, text, until, zyflow};

/// A machine that isn't a node yet.
struct Machine {
    dir: PathBuf,
    peer: String,
    api: String,
    http: String,
}

impl Machine {
    fn new(harness: &Harness, name: &str) -> anyhow::Result<Self> {
        let [peer, api, http] = free_addresses()?;
        Ok(Self { dir: harness.folder().join(name), peer, api, http })
    }

    fn file(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Not in its folder.
    fn data_key(&self) -> PathBuf {
        self.dir.with_extension("keys").join("data.key")
    }

    fn join(&self, token: &str, more: &[&str]) -> anyhow::Result<Said> {
        let dir = self.dir.to_str().context("a UTF-8 path")?;
        let own = ["-o", "json", "cluster", "join", token, "--dir", dir];
        let key_file = self.data_key();
        let key_file = key_file.to_str().context("a UTF-8 path")?;
        let addresses = ["--peer", &self.peer, "--api", &self.api, "--http", &self.http, "--key-file", key_file];
        zyflow(None, &[&own[..], &addresses, more].concat())
    }

    fn start(&self, id: u64) -> anyhow::Result<Spare> {
        Spare::run(id, (self.peer.clone(), self.api.clone()), &self.file("zyflowd.toml"), self.file("log"))
    }
}

/// A cluster whose node 1 has the CA's key.
async fn cluster() -> anyhow::Result<Harness> {
    cluster_that("").await
}

/// The same with more in the section `[join]`.
async fn cluster_that(more: &str) -> anyhow::Result<Harness> {
    let mut harness = Harness::start(3).await?;
    let refused = harness.zyflow(&["cluster", "token"])?;
    check(&refused, 1, &["E-PRECONDITION", "[join]"]);
    let layout = harness.cluster.layout();
    let [listen] = free_addresses()?;
    let ca_key = layout.dir().join("certs/ca.key");
    let section =
        format!("\n[join]\nlisten = \"{listen}\"\nadvertise = \"{listen}\"\nca_key = \"{}\"\n{more}", ca_key.display());
    std::fs::File::options().append(true).open(layout.config(1))?.write_all(section.as_bytes())?;
    harness.cluster.stop_node(1).await?;
    harness.cluster.restart(1).await?;
    harness.cluster.wait_for_leader().await?;
    Ok(harness)
}

fn token(harness: &Harness, more: &[&str]) -> anyhow::Result<(String, u64)> {
    let said = harness.zyflow(&[&["-o", "json", "cluster", "token"], more].concat())?;
    check(&said, 0, &["zyj1_", "expires"]);
    let made: Value = serde_json::from_str(&said.out)?;
    Ok((made["token"].as_str().context("a token")?.to_owned(), made["node"].as_u64().context("an id")?))
}

fn tasks(profile: &Path) -> anyhow::Result<Said> {
    zyflow(Some(profile), &["-o", "json", "--consistency", "linearizable", "task", "list"])
}

/// A folder that holds another node's files, and no profile.
fn foreign_files_stay(harness: &Harness, token: &str) -> anyhow::Result<()> {
    let machine = Machine::new(harness, "foreign")?;
    std::fs::create_dir(&machine.dir)?;
    let names = ["node.key", "node.pem", "ca.pem", "data.key"];
    for name in names {
        std::fs::write(machine.file(name), name)?;
    }
    check(&machine.join(token, &["--prepare"])?, 1, &["E-FILE", "isn't empty"]);
    assert!(names.iter().all(|name| text(&machine.file(name)) == *name));
    assert_eq!(std::fs::read_dir(&machine.dir)?.count(), names.len());
    Ok(())
}

/// All that changes who takes part, asked by somebody who is no administrator.
fn changes_are_refused(profile: &Path) -> anyhow::Result<()> {
    let asked: [&[&str]; 7] = [
        &["cluster", "promote", "4"],
        &["cluster", "demote", "2"],
        &["cluster", "remove", "2"],
        &["cluster", "add", "9", "127.0.0.1:9"],
        &["cluster", "address", "2", "127.0.0.1:9"],
        &["cluster", "transfer", "2"],
        &["--node", "1", "cluster", "init", "--member", "9=127.0.0.1:9"],
    ];
    for asked in asked {
        check(
            &zyflow(Some(profile), &[&["--yes"], asked].concat())?,
            6,
            &["E-DENIED", "administrator", "node-4 may not"],
        );
    }
    Ok(())
}

#[tokio::test]
async fn a_machine_joins_with_a_token_and_nobody_else_does() -> anyhow::Result<()> {
    let harness = cluster().await?;
    let (token, id) = token(&harness, &[])?;
    assert_eq!(id, 4, "the first that nobody has");
    let machine = Machine::new(&harness, "four")?;
    let (head, tail) = token.split_at(20);
    let wrong = format!("{head}{}{}", if tail.starts_with('0') { '1' } else { '0' }, &tail[1..]);
    check(&machine.join(&wrong, &[])?, 2, &["E-USAGE", "copy all of it"]);

    let prepared = machine.join(&token, &["--prepare"])?;
    check(&prepared, 0, &["prepared", "zyflowd run --config"]);
    for secret in [machine.file("node.key"), machine.data_key()] {
        let mode = std::fs::metadata(&secret)?.permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{}", secret.display());
    }
    assert!(!machine.file("data.key").exists(), "a copy of the folder has no key");
    assert_eq!(std::fs::metadata(&machine.dir)?.permissions().mode() & 0o777, 0o700);
    let other = Machine::new(&harness, "other")?;
    check(&other.join(&token, &[])?, 6, &["E-DENIED", "used already", "cluster remove 4"]);
    let silent = machine.join(&token, &["--wait", "1s"])?;
    check(&silent, 5, &["ready; now start the node", "doesn't answer", "repeat this command"]);

    let [elsewhere] = free_addresses()?;
    let moved =
        Machine { dir: machine.dir.clone(), peer: elsewhere, api: machine.api.clone(), http: machine.http.clone() };
    check(&moved.join(&token, &[])?, 2, &["E-USAGE", &machine.peer, &moved.peer]);

    let node = machine.start(id)?;
    let joined = machine.join(&token, &["--wait", "30s"])?;
    check(&joined, 0, &["learner"]);
    check(&machine.join(&token, &[])?, 0, &["learner"]);
    let own = node.profile(&harness)?;
    let of_cluster = tasks(&harness.cluster.layout().profile())?;
    check(&of_cluster, 0, &["title"]);
    assert_eq!(tasks(&own)?.out, of_cluster.out);
    check(&harness.zyflow(&["verify"])?, 0, &[]);

    // Who has a learner's certificate can neither vote nor let others in, nor say who takes part.
    check(&harness.zyflow(&["cluster", "promote", "4"])?, 1, &["E-PRECONDITION", "learner's certificate"]);
    check(&zyflow(Some(&machine.file("client.toml")), &["--node", "1", "cluster", "token"])?, 6, &["E-DENIED"]);
    changes_are_refused(&machine.file("client.toml"))?;
    let members = harness.zyflow(&["cluster", "status"])?;
    assert_eq!((members.out.matches("voter").count(), members.out.matches("learner").count()), (3, 1), "{members:#?}");
    assert!(!text(&node.log).contains(&token), "the token is in a log");
    harness.cluster.stop().await?;
    Ok(())
}

#[tokio::test]
async fn a_voters_token_makes_a_node_that_can_be_promoted_and_an_old_one_nothing() -> anyhow::Result<()> {
    let harness = cluster().await?;
    let (late, _) = token(&harness, &["--ttl", "1ms"])?;
    let machine = Machine::new(&harness, "late")?;
    check(&machine.join(&late, &[])?, 6, &["E-DENIED", "expired", "zyflow cluster token"]);

    let (token, id) = token(&harness, &["--role", "voter"])?;
    let learner = Machine::new(&harness, "learner")?;
    check(&learner.join(&self::token(&harness, &[])?.0, &["--prepare"])?, 0, &[]);
    check(&learner.join(&token, &["--prepare"])?, 2, &["E-CERTIFICATE", "folder of its own"]);
    foreign_files_stay(&harness, &token)?;
    let machine = Machine::new(&harness, "voter")?;
    check(&machine.join(&token, &["--prepare"])?, 0, &[]);
    let _node = machine.start(id)?;
    check(&machine.join(&token, &["--wait", "30s"])?, 0, &[]);
    check(&harness.zyflow(&["--timeout", "30s", "cluster", "promote", &id.to_string()])?, 0, &["voter"]);
    until("four voters", || {
        harness.zyflow(&["cluster", "status"]).is_ok_and(|said| said.out.matches("voter").count() == 4)
    })
    .await?;
    let of_node = machine.file("client.toml");
    check(&tasks(&of_node)?, 0, &["title"]);
    check(&harness.zyflow(&["--yes", "--timeout", "30s", "cluster", "remove", &id.to_string()])?, 0, &["removed"]);
    until("the removed node's certificate to open nothing", || tasks(&of_node).is_ok_and(|said| said.code == 5))
        .await?;
    let (_, next) = self::token(&harness, &[])?;
    assert_eq!(next, id + 2, "an id is never used again, and another token has the one after it");
    harness.cluster.stop().await?;
    Ok(())
}

/// What `zyflow invite` says to do.
fn link(harness: &Harness, args: &[&str]) -> anyhow::Result<String> {
    let said = harness.zyflow(&[&["-o", "json", "invite"], args].concat())?;
    check(&said, 0, &["zyi1_", "expires"]);
    let made: Value = serde_json::from_str(&said.out)?;
    let then = made["then"].as_str().and_then(|then| then.strip_prefix("zyflow join "));
    Ok(then.context("a command with the link")?.to_owned())
}

/// A mistyped name is one that nothing was known of.
fn a_new_name_is_told(harness: &Harness) -> anyhow::Result<()> {
    let (grant, told) = (["auth", "grant", "dora", "reader"], "`dora` had no roles, groups or tokens before");
    let json = |args: &[&str]| harness.zyflow(&[&["-o", "json"], args].concat());
    let first = json(&grant)?;
    check(&first, 0, &["dora"]);
    assert!(first.err.contains(told) && !first.out.contains(told), "{first:#?}");
    assert!(!json(&grant)?.err.contains(told), "the second time it is known");
    check(&harness.zyflow(&["auth", "remove", "nobody", "--yes"])?, 0, &["check the spelling"]);
    let known = harness.zyflow(&["auth", "remove", "dora", "--yes"])?;
    assert!(known.code == 0 && !known.out.contains("check the spelling"), "{known:#?}");
    Ok(())
}

#[tokio::test]
async fn people_come_by_a_link_that_is_good_for_one_machine() -> anyhow::Result<()> {
    let harness = cluster().await?;
    let is_newest = || harness.zyflow(&["cluster", "upgrade", "--now"]).is_ok_and(|said| said.code == 0);
    until("a cluster that knows of rights", is_newest).await?;
    let all_may = "everybody with a certificate may still change all projects";
    assert!(!harness.zyflow(&["invite", "carl", "--role", "reader"])?.out.contains(all_may), "the role is exact");
    // From now on a certificate alone is good for nothing.
    check(&harness.zyflow(&["auth", "revoke", "clients"])?, 0, &[]);
    a_new_name_is_told(&harness)?;
    let link_of_ann = link(&harness, &["ann_b", "--role", "member", "--project", "demo"])?;
    let (own, other) = (harness.folder().join("ann/client.toml"), harness.folder().join("other/client.toml"));
    let join = |profile: &Path, link: &str| zyflow(Some(profile), &["join", link]);
    check(&join(&own, &link_of_ann[..link_of_ann.len() - 3])?, 2, &["E-USAGE", "copy all of it"]);
    check(&join(&own, &link_of_ann)?, 0, &["ann_b", "zyflow task list"]);
    let mode = std::fs::metadata(own.with_file_name("client-ann_b.key"))?.permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    check(&zyflow(Some(&own), &["task", "set", "add-login#1.1", "--status", "done"])?, 0, &[]);
    check(&harness.zyflow(&["task", "history", "add-login#1.1"])?, 0, &["ann_b"]);
    check(&zyflow(Some(&own), &["project", "create", "garden"])?, 6, &["E-DENIED"]);
    check(&zyflow(Some(&own), &["invite", "bob"])?, 6, &["E-DENIED"]);

    check(&join(&other, &link_of_ann)?, 6, &["E-DENIED", "used already"]);
    check(&join(&own, &link_of_ann)?, 1, &["E-FILE", "nothing was changed"]);
    let (token, _) = token(&harness, &[])?;
    check(&join(&other, &token)?, 2, &["E-USAGE", "zyflow cluster join"]);
    check(&harness.zyflow(&["invite", "node-3"])?, 2, &["invalid name"]);
    // A new link ends the one before.
    let (first, second) = (link(&harness, &["eve"])?, link(&harness, &["eve"])?);
    check(&join(&other, &first)?, 6, &["E-DENIED"]);
    check(&join(&other, &second)?, 0, &["eve"]);
    check(&zyflow(Some(&other), &["task", "list"])?, 6, &["E-DENIED"]);
    let late = link(&harness, &["late", "--ttl", "1s"])?;
    let since = std::time::Instant::now();
    until("the end of a link", || since.elapsed() > std::time::Duration::from_secs(1)).await?;
    check(&join(&harness.folder().join("late/client.toml"), &late)?, 6, &["E-DENIED", "expired"]);
    check(&harness.zyflow(&["auth", "remove", "eve", "--yes"])?, 0, &[]);
    check(&harness.zyflow(&["invite", "eve"])?, 6, &["E-DENIED", "was removed"]);
    Ok(())
}

#[tokio::test]
async fn who_comes_waits_for_an_administrator_where_the_cluster_says_so() -> anyhow::Result<()> {
    let harness = cluster_that("approve = true\n").await?;
    let link = link(&harness, &["ann"])?;
    let (token, id) = token(&harness, &[])?;
    let profile = harness.folder().join("ann/client.toml");
    let join = |wait: &str| zyflow(Some(&profile), &["join", &link, "--wait", wait]);
    check(&join("1ms")?, 1, &["E-PRECONDITION", "ann is waiting for an administrator", "zyflow invite --approve ann"]);
    assert!(!profile.exists());
    let machine = Machine::new(&harness, "four")?;
    check(
        &machine.join(&token, &["--prepare", "--wait", "1ms"])?,
        1,
        &["E-PRECONDITION", &format!("--approve node-{id}")],
    );

    let waiting = harness.zyflow(&["invite", "--waiting"])?;
    check(&waiting, 0, &["ann", &format!("node-{id}")]);
    let key = waiting.out.lines().find_map(|line| line.strip_prefix("ann")).context("a line for ann")?.trim();
    check(&join("1ms")?, 1, &[key]);
    check(&harness.zyflow(&["invite", "--approve", "bob"])?, 3, &["bob is not waiting"]);
    // Ann's command goes on as soon as she is let in.
    let approved = std::thread::scope(|scope| {
        let joining = scope.spawn(|| join("30s"));
        check(&harness.zyflow(&["invite", "--approve", "ann"])?, 0, &[&format!("node-{id}")]);
        joining.join().expect("it doesn't panic")
    })?;
    check(&approved, 0, &["ann", "zyflow task list"]);
    check(&zyflow(Some(&profile), &["task", "list"])?, 0, &[]);
    check(&harness.zyflow(&["invite", "--approve", &format!("node-{id}")])?, 0, &[]);
    check(&machine.join(&token, &["--prepare"])?, 0, &["prepared"]);
    Ok(())
}

/// Runs `zyflow` in `folder` with no variable that names a home, as a user whose `/etc/passwd` is `passwd`.
fn without_home(folder: &Path, passwd: &str, args: &[&str]) -> anyhow::Result<Said> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, passwd)?;
    let script = r#"mount --bind "$0" /etc/passwd && exec unshare --map-user=54321 env -i "$@""#;
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-c", script]).arg(file.path());
    said(&command.arg(binary("zyflow")?).args(args).current_dir(folder).output()?)
}

#[tokio::test]
async fn without_home_no_key_is_written_into_the_current_folder() -> anyhow::Result<()> {
    let current = tempfile::tempdir()?;
    let probe = without_home(current.path(), "", &["--version"])?;
    if probe.code != 0 {
        zyflow_testkit::skip(format!("needs user namespaces: {}", probe.err));
        return Ok(());
    }
    let harness = cluster().await?;
    let is_newest = || harness.zyflow(&["cluster", "upgrade", "--now"]).is_ok_and(|said| said.code == 0);
    until("the newest cluster level", is_newest).await?;
    let (link, profile) = (link(&harness, &["ann"])?, harness.cluster.layout().profile().display().to_string());
    for args in [&["join", &link][..], &["--profile", &profile, "agent", "start"]] {
        check(&without_home(current.path(), "", args)?, 2, &["set HOME"]);
    }

    let home = harness.folder().join("ann");
    let passwd = format!("ann:x:54321:54321::{}:/bin/sh\n", home.display());
    check(&without_home(current.path(), &passwd, &["join", &link])?, 0, &[]);
    assert!(home.join(".config/zyflow/client-ann.key").is_file());
    check(&without_home(harness.folder(), &passwd, &["task", "list"])?, 0, &[]);
    assert_eq!(std::fs::read_dir(&current)?.count(), 0);
    Ok(())
}

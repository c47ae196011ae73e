//! What goes wrong around an agent: its disk, its clock, its folder, its project. Each time it says so, loses nothing, and goes on afterwards.

use std::io::{BufRead, BufReader};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, ensure};
use zyflow_client::Profile;
use zyflow_jepsen::disk::LoopDisk;
use zyflow_jepsen::world::controls::Controls;
use zyflow_tests::{Harness, binary, check, text, until, zyflow};

use super::{CHANGE, Laptop, edited, no_conflicts};

const YEAR_MS: i64 = 365 * 24 * 60 * 60 * 1000;

/// A process that ends with its test.
struct Spawned(Child);

impl Drop for Spawned {
    fn drop(&mut self) {
        // One that has ended already can't be killed, and is gone all the same.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// A mount that ends with its test.
struct Mounted(PathBuf);

impl Drop for Mounted {
    fn drop(&mut self) {
        // It says itself where it fails.
        drop(Command::new("umount").arg("-l").arg(&self.0).status());
    }
}

/// Starts the agent, binds its folder, and waits for the files.
async fn begin(harness: &Harness, laptop: &mut Laptop) -> anyhow::Result<()> {
    laptop.start().await?;
    check(&laptop.bind()?, 0, &[]);
    agree(harness, laptop, &[]).await
}

/// Waits until laptop and node have the same text, with each of these once, and the agent says so.
async fn agree(harness: &Harness, laptop: &Laptop, lines: &[&str]) -> anyhow::Result<()> {
    let is_same = || {
        let here = text(&laptop.file(CHANGE));
        !here.is_empty()
            && here == text(&harness.file(1, CHANGE))
            && lines.iter().all(|line| here.matches(line).count() == 1)
    };
    let agreed = until(&format!("one text with {lines:?}"), is_same).await;
    agreed.with_context(|| format!("{}{:?}", text(&laptop.file(CHANGE)), laptop.zyflow(&["agent", "status"])))?;
    laptop.until_status("in sync").await?;
    no_conflicts(harness)
}

/// Somebody else adds a task, and the cluster has it.
async fn add_elsewhere(harness: &Harness, task: &str) -> anyhow::Result<()> {
    edited(&harness.file(1, CHANGE), |text| format!("{text}- [ ] {task}\n"))?;
    until(task, || harness.zyflow(&["spec", "show", CHANGE]).is_ok_and(|said| said.out.contains(task))).await
}

#[tokio::test]
async fn a_full_disk_is_told_and_loses_nothing() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let disk = match LoopDisk::create(harness.folder().join("ann.img"), harness.folder().join("ann"), 32 << 20) {
        Ok(disk) => disk,
        Err(reason) => {
            zyflow_testkit::skip(format!("a full disk can't be made: {reason}"));
            return Ok(());
        }
    };
    let mut ann = Laptop::of(&harness, "ann")?;
    begin(&harness, &mut ann).await?;
    ann.edit(CHANGE, |text| text + "- [ ] 7.1 Buy a larger disk\n")?;
    agree(&harness, &ann, &["7.1 Buy"]).await?;
    let before = text(&ann.file(CHANGE));
    disk.fill(0)?;
    add_elsewhere(&harness, "7.2 Written elsewhere").await?;
    ann.until_status_has_any(&["No space left", "disk is full"]).await?;
    ensure!(text(&ann.file(CHANGE)) == before, "the file stays whole");

    // A tick needs no room. The agent is started anew while there is still none.
    let mark = before.find(" ] 7.1").context("her task")?;
    std::fs::File::options().write(true).open(ann.file(CHANGE))?.write_all_at(b"x", u64::try_from(mark)?)?;
    ann.stop()?;
    disk.fill(0)?;
    ann.start().await?;
    ann.until_status_has_any(&["No space left", "disk is full"]).await?;
    std::fs::remove_file(disk.ballast())?;
    agree(&harness, &ann, &["[x] 7.1 Buy", "7.2 Written elsewhere"]).await?;
    ann.stop()
}

#[tokio::test]
async fn a_clock_that_is_a_year_ahead_is_told_and_loses_nothing() -> anyhow::Result<()> {
    wrong_clock(YEAR_MS).await
}

#[tokio::test]
async fn a_clock_that_is_a_year_behind_is_told_and_loses_nothing() -> anyhow::Result<()> {
    wrong_clock(-YEAR_MS).await
}

/// Only the laptop's programs read the wrong time.
async fn wrong_clock(by_ms: i64) -> anyhow::Result<()> {
    let mut harness = Harness::start(1).await?;
    let mut ann = Laptop::of(&harness, "ann")?;
    let clock = Controls::create(harness.folder())?;
    ann.environment = clock.environment().into_iter().map(|(name, path)| (name, path.to_owned())).collect();
    begin(&harness, &mut ann).await?;

    // No edit wins or loses by a clock, so a connection that is there goes on.
    clock.shift_clock(by_ms)?;
    ann.edit(CHANGE, |text| text + "- [ ] 7.1 From another year\n")?;
    agree(&harness, &ann, &["7.1 From"]).await?;
    edited(&harness.file(1, CHANGE), |text| text.replace("[ ] 7.1", "[x] 7.1"))?;
    agree(&harness, &ann, &["[x] 7.1"]).await?;

    // For a new one no certificate is valid: neither the node's, nor, after a start, her own.
    harness.cluster.kill(1).await?;
    harness.cluster.restart(1).await?;
    ann.until_status("this machine's clock").await?;
    ann.stop()?;
    ann.start().await?;
    ann.until_status("this machine's clock").await?;
    ann.edit(CHANGE, |text| text + "- [ ] 7.2 Set the time\n")?;
    add_elsewhere(&harness, "7.3 Written elsewhere").await?;
    clock.shift_clock(0)?;
    agree(&harness, &ann, &["[x] 7.1", "7.2 Set", "7.3 Written"]).await
}

/// A lease is how Linux lets a program have a file for itself; Samba takes them for programs on Windows.
#[tokio::test]
async fn a_file_that_another_program_has_locked_waits_alone() -> anyhow::Result<()> {
    // `F_SETLEASE` is 1024 and `F_WRLCK` 1. It is refused while the agent reads the file, and ends with the input.
    const LOCK: &str = r#"$SIG{IO} = "IGNORE"; $| = 1; alarm 120; open(F, ">>", $ARGV[0]) or die $!;
        until (fcntl(F, 1024, 1)) { $!{EAGAIN} or die $! }
        print "locked\n"; <STDIN>; print F "- [ ] 7.2 Saved under the lock\n"; close F"#;
    let harness = Harness::start(1).await?;
    let mut ann = Laptop::of(&harness, "ann")?;
    begin(&harness, &mut ann).await?;
    let mut perl = Command::new("perl");
    perl.args(["-e", LOCK]).arg(ann.file(CHANGE)).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut locker = Spawned(perl.spawn()?);
    let said = BufReader::new(locker.0.stdout.take().context("its output")?).lines().next();
    ensure!(said.transpose()?.as_deref() == Some("locked"), "the file can't be locked");

    add_elsewhere(&harness, "7.1 Written elsewhere").await?;
    ann.until_status("another program has locked it").await?;
    ann.edit("tasks.md", |text| text + "- [ ] 8.1 In another file\n")?;
    until("the other file", || text(&harness.file(1, "tasks.md")).contains("8.1 In another")).await?;
    ensure!(locker.0.wait()?.success());
    agree(&harness, &ann, &["7.1 Written", "7.2 Saved"]).await
}

#[tokio::test]
async fn a_folder_that_a_cloud_drive_syncs_too_is_told() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let mut ann = Laptop::of(&harness, "ann")?;
    ann.files = ann.home.join("shared/app");
    std::fs::create_dir_all(&ann.files)?;
    std::fs::create_dir(ann.home.join("shared/.dropbox.cache"))?;
    ann.start().await?;
    check(&ann.bind()?, 0, &[]);
    agree(&harness, &ann, &[]).await?;
    check(&ann.zyflow(&["agent", "status"])?, 0, &["Dropbox seems to sync"]);
    Ok(())
}

/// A file system by FUSE, as sshfs and rclone are.
#[tokio::test]
async fn a_folder_on_a_network_drive_is_told_and_polled() -> anyhow::Result<()> {
    const MOUNT: &str =
        r#"mkdir "$1" && truncate -s 30M "$1.img" && mkntfs -F -Q -q "$1.img" && ntfs-3g "$1.img" "$1""#;
    let harness = Harness::start(1).await?;
    let drive = harness.folder().join("drive");
    let mut mount = Command::new("sh");
    if !mount.args(["-c", MOUNT, "sh"]).arg(&drive).stdout(Stdio::null()).stderr(Stdio::null()).status()?.success() {
        zyflow_testkit::skip("a network drive needs root, FUSE and ntfs-3g");
        return Ok(());
    }
    let drive = Mounted(drive);
    let mut ann = Laptop::of(&harness, "ann")?;
    ann.files.clone_from(&drive.0);
    begin(&harness, &mut ann).await?;
    check(&ann.zyflow(&["agent", "status"])?, 0, &["polling: FUSE"]);
    ann.edit(CHANGE, |text| text + "- [ ] 7.1 On the drive\n")?;
    add_elsewhere(&harness, "7.2 Written elsewhere").await?;
    agree(&harness, &ann, &["7.1 On", "7.2 Written"]).await
}

#[tokio::test]
async fn a_second_agent_leaves_a_folder_to_the_first() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let (mut ann, mut bob) = (Laptop::of(&harness, "ann")?, Laptop::of(&harness, "bob")?);
    begin(&harness, &mut ann).await?;
    check(&ann.zyflow(&["agent", "run"])?, 4, &["already running"]);
    bob.files.clone_from(&ann.files);
    bob.start().await?;
    check(&bob.bind()?, 1, &["already bound"]);
    ann.edit(CHANGE, |text| text + "- [ ] 7.1 Sent once\n")?;
    agree(&harness, &ann, &["7.1 Sent once"]).await
}

/// No command deletes a project: a rollback to before it was made deletes all that is in it.
#[tokio::test]
async fn a_project_that_was_deleted_meanwhile_takes_no_edit_along() -> anyhow::Result<()> {
    let harness = Harness::start(1).await?;
    let mut ann = Laptop::of(&harness, "ann")?;
    check(&harness.zyflow(&["point", "create", "before"])?, 0, &[]);
    check(&harness.zyflow(&["project", "create", "trip", "--files", "*.md"])?, 0, &[]);
    std::fs::write(ann.file("edited.md"), "- [ ] 1.1 Book the train\n")?;
    std::fs::write(ann.file("untouched.md"), "- [ ] 1.1 Pack a tent\n")?;
    ann.start().await?;
    check(&ann.zyflow(&["checkout", "add", ann.files.to_str().context("UTF-8")?, "--project", "trip"])?, 0, &[]);
    ann.until_status("in sync").await?;
    ann.stop()?;
    let has =
        |task: &str| harness.zyflow(&["task", "list", "--project", "trip"]).is_ok_and(|said| said.out.contains(task));
    ensure!(has("Book the train") && has("Pack a tent"));
    check(&harness.zyflow(&["--yes", "rollback", "before"])?, 0, &[]);
    ensure!(!has("Book the train"));
    ann.edit("edited.md", |text| text + "- [ ] 1.2 Written meanwhile\n")?;
    ann.start().await?;
    until("her line", || has("Written meanwhile")).await?;
    until("the deletion of the other file", || !ann.file("untouched.md").exists()).await?;
    ensure!(text(&ann.file("edited.md")).contains("1.2 Written meanwhile") && !has("Pack a tent"));
    Ok(())
}

/// The steps of docs/agent.md. The new cluster has the address of the old one.
#[tokio::test]
async fn after_a_restore_the_files_bring_back_what_the_backup_lacks() -> anyhow::Result<()> {
    let mut harness = Harness::start(1).await?;
    let mut ann = Laptop::of(&harness, "ann")?;
    begin(&harness, &mut ann).await?;
    let backup = harness.folder().join("backup").display().to_string();
    check(&harness.zyflow(&["backup", "create", &backup])?, 0, &[]);
    ann.edit(CHANGE, |text| text + "- [ ] 7.1 After the last backup\n")?;
    agree(&harness, &ann, &["7.1 After"]).await?;
    ann.stop()?;
    harness.cluster.stop_node(1).await?;
    ann.edit(CHANGE, |text| text + "- [ ] 7.2 While the cluster was lost\n")?;
    let written = text(&ann.file(CHANGE));

    let (layout, new) = (harness.cluster.layout(), harness.folder().join("new"));
    let shown = |path: PathBuf| path.display().to_string();
    let certificates = shown(new.join("certs"));
    std::fs::create_dir(&new)?;
    let wanted = [&certificates, "restored", "ca", "node", "1", "admin", "dev", "client", "ann"];
    zyflow_client::certificates::make(&wanted).map_err(anyhow::Error::msg)?;
    let renamed = |old: &str| {
        old.replace("cluster = \"dev\"", "cluster = \"restored\"")
            .replace(&shown(layout.dir().join("certs")), &certificates)
            .replace(&shown(layout.data(1)), &shown(new.join("data")))
    };
    let (config, admin) = (shown(new.join("zyflowd.toml")), new.join("client.toml"));
    std::fs::write(&config, renamed(&text(&layout.config(1))))?;
    std::fs::write(&admin, renamed(&toml::to_string(&Profile::load(&layout.profile())?)?))?;
    check(&zyflow(None, &["backup", "restore", &backup, "--config", &config])?, 0, &[]);
    let mut node = Command::new(binary("zyflowd")?);
    let _node = Spawned(node.args(["run", "--config", &config]).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
    let in_cluster = || zyflow(Some(&admin), &["spec", "show", CHANGE]).map(|said| said.out).unwrap_or_default();
    until("the new cluster", || !in_cluster().is_empty()).await?;

    // With its old profile the agent takes nothing from the new cluster, and gives it nothing.
    ann.start().await?;
    ann.until_status("node of this cluster").await?;
    ensure!(text(&ann.file(CHANGE)) == written && !in_cluster().contains("7.1"));
    check(&ann.zyflow(&["--yes", "agent", "uninstall"])?, 0, &[]);
    ensure!(ann.agent.take().context("an agent ran")?.wait()?.success());
    edited(&ann.profile, |old| renamed(&old))?;
    ann.start().await?;
    check(&ann.bind()?, 4, &["--take"]);
    check(&ann.zyflow(&["checkout", "rescan", &shown(ann.files.clone()), "--take", "merge"])?, 0, &[]);
    until("her lines in the new cluster", || in_cluster() == written).await?;
    ann.until_status("in sync").await?;
    ensure!(text(&ann.file(CHANGE)) == written);
    Ok(())
}

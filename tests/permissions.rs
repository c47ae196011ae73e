//! The table in permissions/matrix.md, tried: everybody makes every call on a real node, and what happens is what the table says.
//!
//! A call that isn't in the table fails the test, so a new one needs its line. Who may do nothing at all isn't in the table: whoever has no
//! certificate or a wrong one, and whoever lost what they had.

mod caller;
mod changes;

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use caller::{Caller, Certificates, Refusal};
use zyflow_api::v1::propose_request::{self as propose, Body};
use zyflow_api::v1::step::Step;
use zyflow_api::v1::{self, Role};
use zyflow_node::auth::calls::CALLS;
use zyflow_tests::{Harness, Said, check, until, zyflow};

/// The columns of the table, as they are called there, and who stands for them.
const COLUMNS: [(&str, &str); 7] = [
    ("reader of one project", "rita"),
    ("reader", "rob"),
    ("member", "mia"),
    ("administrator", "dev"),
    ("agent of a member", "agent-5"),
    ("node", "node-1"),
    ("token of a member to read", "token"),
];

/// Who may do nothing.
const NOBODY: [&str; 6] =
    ["no certificate", "another CA", "expired", "removed", "removed node", "token that was ended"];

/// Who is known and has no role, and so may do what the first line says alone.
const NO_ROLE: [&str; 3] = ["no role", "agent without an owner's right", "token of a project that its owner can't see"];

/// A row of the table: what is called, and who may.
struct Row {
    calls: Vec<String>,
    may: Vec<bool>,
}

fn table() -> anyhow::Result<Vec<Row>> {
    let path = std::path::Path::new(&std::env::var("CARGO_MANIFEST_DIR")?).join("permissions/matrix.md");
    let page = std::fs::read_to_string(path)?;
    let head = page.lines().find(|line| line.contains("reader of one project")).context("the table's head")?;
    let split =
        |line: &str| -> Vec<String> { line.trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect() };
    let names: Vec<String> = split(head).split_off(2);
    ensure!(names == COLUMNS.map(|(name, _)| name), "other columns: {names:?}");
    let rows = page.lines().skip_while(|line| *line != head).skip(2).take_while(|line| line.starts_with('|'));
    rows.map(|line| {
        let columns = split(line);
        ensure!(columns.len() == 2 + COLUMNS.len(), "{line}");
        let calls = columns[1].split('`').skip(1).step_by(2).map(str::to_owned).collect();
        Ok(Row { calls, may: columns[2..].iter().map(|cell| cell == "yes").collect() })
    })
    .collect()
}

struct World {
    harness: Harness,
    certificates: Certificates,
    project: u64,
    task: u64,
    change: u64,
    tokens: Vec<(&'static str, String)>,
}

impl World {
    fn run(&self, args: &[&str]) -> anyhow::Result<Said> {
        self.harness.zyflow(args)
    }

    /// As an administrator, with success.
    fn say(&self, args: &[&str]) -> anyhow::Result<serde_json::Value> {
        let said = self.run(&[&["-o", "json", "--yes"], args].concat())?;
        check(&said, 0, &[]);
        Ok(serde_json::from_str(&said.out)?)
    }

    async fn make() -> anyhow::Result<Self> {
        let mut harness = Harness::start(1).await?;
        until("a cluster with rights", || {
            harness.zyflow(&["auth", "grant", "rita", "reader", "--project", "demo"]).is_ok_and(|said| said.code == 0)
        })
        .await?;
        // Whoever may bind a folder may do so below the roots.
        let roots = format!("\n[checkouts]\nroots = ['{}']\n", harness.folder().display());
        configure(&mut harness, |config| config + &roots).await?;
        let certificates = Certificates::make(&harness)?;
        let mut world = Self { harness, certificates, project: 0, task: 0, change: 0, tokens: Vec::new() };
        world.say(&["project", "create", "secret"])?;
        for (name, role) in [("rob", "reader"), ("mia", "member"), ("zoe", "admin")] {
            world.say(&["auth", "grant", name, role])?;
        }
        for (agent, owner) in [("agent-5", "mia"), ("agent-6", "lost")] {
            world.say(&["auth", "owner", agent, owner])?;
            world.say(&["auth", "grant", agent, "member", "--project", "demo"])?;
        }
        // Programs of mia's: one reads, one was ended; and one of rita's, for what she can't see.
        let token = |who: &str, more: &[&str]| -> anyhow::Result<(String, String)> {
            let made = world.say(&[&["auth", "token", "a program", "--of", who], more].concat())?;
            let text = |field: &str| made[field].as_str().map(str::to_owned).context("a text");
            Ok((text("token")?, text("number")?))
        };
        let (reads, _) = token("mia", &["--role", "reader"])?;
        let (ended, number) = token("mia", &["--role", "admin"])?;
        let (blind, _) = token("rita", &["--role", "admin", "--project", "secret"])?;
        world.say(&["auth", "token", "--end", &number, "--of", "mia"])?;
        world.tokens = vec![
            ("token", reads),
            ("token that was ended", ended),
            ("token of a project that its owner can't see", blind),
        ];
        for name in ["gone", "node-9"] {
            world.say(&["auth", "remove", name])?;
        }
        world.say(&["auth", "revoke", "clients"])?;
        let ids = world.say(&["sql", "SELECT p.id, t.id, t.change FROM tasks t JOIN projects p ON p.name = t.project WHERE p.name = 'demo' LIMIT 1"])?;
        let row = &ids["results"][0]["items"][0];
        let id = |column: &str| -> anyhow::Result<u64> {
            let id: zyflow_machine::id::RecordId =
                row[column].as_str().context("an id")?.parse().map_err(|_| anyhow::anyhow!("an id"))?;
            Ok(id.to_u64())
        };
        (world.project, world.task, world.change) = (id("id")?, id("id:2")?, id("change")?);
        Ok(world)
    }

    fn caller(&self, who: &str) -> anyhow::Result<Caller> {
        let ports = self.harness.cluster.layout().ports(1).context("ports")?;
        let token = self.tokens.iter().find(|(name, _)| *name == who).map(|(_, token)| token.clone());
        let certificate = match who {
            "no certificate" => None,
            _ if token.is_some() => None,
            "removed" => Some("client-gone"),
            "no role" => Some("client-nobody"),
            "agent without an owner's right" => Some("agent-6"),
            "removed node" => Some("node-9"),
            "dev" => Some("admin-dev"),
            "rita" => Some("client-rita"),
            "rob" => Some("client-rob"),
            "mia" => Some("client-mia"),
            other => Some(other),
        };
        self.certificates.caller(ports.api, certificate, token)
    }

    /// The command of that name, about things that there are; what it does is refused or does no harm.
    fn command(&self, name: &str) -> anyhow::Result<Body> {
        let grant = |scope| {
            let granted = v1::rights_change::Granted { scope, role: Role::Reader.into() };
            let change = v1::RightsChange { change: Some(v1::rights_change::Change::Granted(granted)) };
            Body::SetRights(propose::SetRights { name: "somebody".to_owned(), change: Some(change) })
        };
        Ok(match name {
            "open_session" => Body::OpenSession(v1::Nothing {}),
            "comment" => Body::Comment(propose::CommentTask { task: self.task, text: "here".to_owned() }),
            "set_task" => Body::SetTask(propose::SetTask { task: self.task, ..Default::default() }),
            "claim" => {
                Body::Claim(propose::ClaimTask { task: self.task, holder: "x".to_owned(), ..Default::default() })
            }
            "release" => Body::Release(propose::ReleaseTask { task: self.task, holder: Some("x".to_owned()) }),
            "edit" => Body::Edit(propose::Edit { change: self.change, mode: 1, ..Default::default() }),
            "create_change" => {
                Body::CreateChange(propose::CreateChange { project: self.project, ..Default::default() })
            }
            "move_change" => Body::MoveChange(propose::MoveChange { change: self.change, ..Default::default() }),
            "delete_change" => Body::DeleteChange(propose::DeleteChange { change: self.change, base: 0 }),
            "create_project" => Body::CreateProject(propose::CreateProject::default()),
            "create_point" => Body::CreatePoint(propose::CreatePoint { at: Some(u64::MAX), ..Default::default() }),
            "remove_point" => Body::RemovePoint(propose::RemovePoint { point: 0 }),
            "rollback" => {
                let scope = Some(propose::rollback::Scope::All(v1::Nothing {}));
                Body::Rollback(propose::Rollback { scope, to: u64::MAX, expected: None })
            }
            "set_policy" => {
                let policy = Some(v1::Policy { strategy: 1, ..Default::default() });
                Body::SetPolicy(propose::SetPolicy { project: self.project, expected: Some(0), policy })
            }
            "set_retention" => Body::SetRetention(v1::Keep::default()),
            "compact" => Body::Compact(propose::Compact { to: u64::MAX, time_ms: 0 }),
            "set_rights" => grant(0),
            other => anyhow::bail!("no command `{other}`"),
        })
    }

    /// Whether somebody may make a call, a command or a request of HTTP.
    async fn may(&self, who: &str, call: &str) -> anyhow::Result<bool> {
        let mut caller = self.caller(who)?;
        let refused = if let Some(method) = call.strip_prefix("propose ") {
            caller.propose(self.command(method)?, None).await
        } else if let Some(step) = call.strip_prefix("step ") {
            let step = match step {
                "edit_project" => {
                    Step::EditProject(v1::step::EditProject { project: self.project, ..Default::default() })
                }
                "delete_project" => Step::DeleteProject(self.project),
                _ => Step::PointFor(self.project),
            };
            // The body is rejected after the permission check, so the step has no effect.
            caller.propose(self.command("create_point")?, Some(step)).await
        } else {
            caller.call(call, self.harness.folder()).await
        };
        match refused {
            Ok(()) => Ok(true),
            Err(Refusal::Denied(reason)) => {
                // Whoever is known is told what is missing.
                let is_known = COLUMNS.iter().any(|(_, known)| *known == who);
                ensure!(
                    !is_known || (reason.contains("may not") || reason.contains("can't be bound")),
                    "{who}, {call}: {reason}"
                );
                Ok(false)
            }
            Err(Refusal::Handshake) => {
                // Without this a call that breaks would pass for one that is refused.
                let is_known = COLUMNS.iter().any(|(_, known)| *known == who) || NO_ROLE.contains(&who);
                ensure!(!is_known, "{who}, {call}: the connection broke instead of a refusal");
                Ok(false)
            }
            Err(Refusal::Broken(error)) => Err(error.context(format!("{who}, {call}"))),
        }
    }
}

#[tokio::test]
async fn everybody_may_do_what_the_table_says() -> anyhow::Result<()> {
    let world = World::make().await?;
    let rows = table()?;
    let mut wrong = Vec::new();
    for (number, row) in rows.iter().enumerate() {
        for call in &row.calls {
            for who in NOBODY {
                // Whoever has no certificate any more shows the one that is over, and proves its key.
                let expected = who == "no certificate" && call.ends_with("/RenewCertificate");
                if world.may(who, call).await? != expected {
                    wrong.push(format!("{who}: {} {call}", if expected { "may not" } else { "may" }));
                }
            }
            for who in NO_ROLE {
                let expected = number == 0;
                if world.may(who, call).await? != expected {
                    wrong.push(format!("{who}: {} {call}", if expected { "may not" } else { "may" }));
                }
            }
            // Those who may come last: a checkout that is removed is nobody's any more.
            let mut expected: Vec<(&str, bool)> = COLUMNS.iter().map(|(_, who)| *who).zip(row.may.clone()).collect();
            expected.sort_by_key(|(_, may)| *may);
            for (who, expected) in expected {
                if world.may(who, call).await? != expected {
                    wrong.push(format!("{who} {} {call}", if expected { "may not" } else { "may" }));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "not as permissions/matrix.md says:\n{}", wrong.join("\n"));
    let tried: BTreeSet<&str> = rows.iter().flat_map(|row| row.calls.iter().map(String::as_str)).collect();
    let forgotten: Vec<_> =
        CALLS.iter().filter(|call| !tried.contains(call.path) && !call.path.contains(".Propose/")).collect();
    assert!(forgotten.is_empty(), "permissions/matrix.md has no line for {forgotten:?}");
    metrics_need_a_token_where_the_configuration_says_so(world).await
}

#[tokio::test]
async fn an_invited_reader_gets_nothing_from_the_open_group() -> anyhow::Result<()> {
    let mut world = World::make().await?;
    zyflow_tests::people::allow_invitations(&mut world.harness).await?;
    world.say(&["auth", "grant", "clients", "member"])?;
    let invitation = world.say(&["invite", "ivy", "--role", "reader", "--project", "demo"])?;
    let link = invitation["then"].as_str().and_then(|then| then.strip_prefix("zyflow join ")).context("a link")?;
    check(&zyflow(Some(&world.harness.folder().join("dev/certs/ivy.toml")), &["join", link])?, 0, &[]);
    for row in table()? {
        for call in &row.calls {
            assert_eq!(world.may("client-ivy", call).await?, row.may[0], "{call}");
        }
    }
    Ok(())
}

/// Starts the node again with another configuration.
async fn configure(harness: &mut Harness, change: impl FnOnce(String) -> String) -> anyhow::Result<()> {
    let path = harness.cluster.layout().config(1);
    harness.cluster.stop_node(1).await?;
    std::fs::write(&path, change(std::fs::read_to_string(&path)?))?;
    harness.cluster.restart(1).await?;
    harness.cluster.wait_for_leader().await?;
    Ok(())
}

async fn metrics_need_a_token_where_the_configuration_says_so(mut world: World) -> anyhow::Result<()> {
    let port = world.harness.cluster.layout().ports(1).context("ports")?.http;
    for route in ["/metrics", "/healthz", "/readyz"] {
        ensure!(caller::get(port, route, None).await? == 200, "{route} is open");
    }
    configure(&mut world.harness, |config| config.replace("[http]\n", "[http]\nrequire_token = true\n")).await?;
    ensure!(caller::get(port, "/healthz", None).await? == 200 && caller::get(port, "/metrics", None).await? == 403);
    for (name, token) in &world.tokens {
        let expected = if *name == "token" { 200 } else { 403 };
        ensure!(caller::get(port, "/metrics", Some(token)).await? == expected, "{name}");
    }
    world.harness.cluster.stop().await?;
    Ok(())
}

/// What `zyflow` says as somebody with a client's certificate.
fn as_client(harness: &Harness, name: &str, args: &[&str]) -> anyhow::Result<Said> {
    let profile = caller::profile_of(harness, name, "client")?;
    zyflow(Some(&profile), args)
}

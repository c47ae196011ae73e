//! The data that released nodes left when they were stopped, opened by present ones.
//!
//! Its nodes keep their ports: the log says where each member is reached, and no node can change that alone.

use std::net::{Ipv4Addr, TcpListener};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use serde_json::Value;
use zyflow_client::dev::{DevCluster, DevConfig};
use zyflow_tests::{Said, binary, check, text, until, zyflow};

use super::cluster::{configurations, is_one, moved, new_ports};
use super::compare::{Same, differences};
use super::release::{Release, done, project};

/// The recorded query results of all releases, and their commands. `{newest}` is the stopped cluster's last revision.
const ANSWERS: [(&str, &[&str]); 10] = [
    ("verify.json", &["-o", "json", "verify"]),
    ("conflicts.jsonl", &["-o", "jsonl", "--at", "{newest}", "conflict", "list"]),
    ("log.jsonl", &["-o", "jsonl", "log", "--to", "{newest}"]),
    ("points.jsonl", &["-o", "jsonl", "--at", "{newest}", "point", "list"]),
    ("rights.jsonl", &["-o", "jsonl", "auth", "list"]),
    ("tasks-16.jsonl", &["-o", "jsonl", "task", "list", "--at", "16"]),
    ("tasks-45.jsonl", &["-o", "jsonl", "task", "list", "--at", "45"]),
    ("tasks-before-release.jsonl", &["-o", "jsonl", "task", "list", "--at", "before-release"]),
    ("tasks-before-rotation.jsonl", &["-o", "jsonl", "task", "list", "--at", "before-rotation"]),
    ("versions.jsonl", &["-o", "jsonl", "sql", "SELECT * FROM versions WHERE valid_from <= 45"]),
];

/// The files of each checkout.
const FILES: [&str; 2] = ["tasks.md", "openspec/changes/add-login/tasks.md"];

/// The name of the cluster that begins with the backup.
const RESTORED: &str = "restored";

/// The released cluster, running the present program.
pub struct OldData {
    cluster: DevCluster,
    /// What the files of the checkouts said before the start.
    files: Vec<(PathBuf, String)>,
    _turn: TcpListener,
}

impl OldData {
    /// Unpacks the data and starts its nodes.
    pub async fn open(release: &Release) -> anyhow::Result<Self> {
        let turn = turn(&release.version.ports).await?;
        let dir = release.cluster("data", &[])?;
        for (file, text) in configurations(&dir)? {
            std::fs::write(file, text)?;
        }
        for node in 1..=3 {
            let bindings = dir.join(format!("node-{node}/checkouts/bindings.json"));
            std::fs::write(&bindings, moved(&bindings, &dir))?;
        }
        let file = |checkout: u64, file: &str| dir.join(format!("checkout-{checkout}")).join(file);
        let files = (1..=3).flat_map(|checkout| FILES.map(|name| file(checkout, name)));
        let files = files.map(|file| (file.clone(), text(&file))).collect();
        let config = DevConfig { dir, nodes: None, zyflowd: Some(binary("zyflowd")?) };
        Ok(Self { cluster: DevCluster::start(config).await?, files, _turn: turn })
    }

    pub fn dir(&self) -> &Path {
        self.cluster.layout().dir()
    }

    pub fn zyflow(&self, args: &[&str]) -> anyhow::Result<Said> {
        zyflow(Some(&self.cluster.layout().profile()), args)
    }

    /// That every answer is the one that the released program gave.
    pub fn answers_as_before(&self, release: &Release) -> anyhow::Result<()> {
        let mut changed = Vec::new();
        for entry in std::fs::read_dir(self.dir().join("answers"))? {
            let name = entry?.file_name().into_string().ok().context("a name in UTF-8")?;
            let (_, args) =
                ANSWERS.iter().find(|(file, _)| *file == name).with_context(|| format!("what gave {name}?"))?;
            let args: Vec<_> =
                args.iter().map(|arg| if *arg == "{newest}" { release.version.revision } else { arg }).collect();
            let said = self.zyflow(&args)?;
            check(&said, 0, &[]);
            let (mut old, new) = (answer(&text(&self.dir().join("answers").join(&name)))?, answer(&said.out)?);
            // The state is the same, and the revision isn't: a new leader adds an entry.
            old.iter_mut().filter_map(Value::as_object_mut).for_each(|item| {
                if name == "verify.json" {
                    item.remove("revision");
                }
            });
            let found = differences(&Value::from(old), &Value::from(new), Same::Values);
            changed.extend(found.into_iter().map(|difference| format!("{name}: {difference}")));
        }
        ensure!(changed.is_empty(), "the data or the answers changed:\n{}", changed.join("\n"));
        Ok(())
    }

    /// That the checkouts are as they were left, and that edits and commands reach all of them.
    pub async fn checkouts_go_on(&self) -> anyhow::Result<()> {
        let synced =
            || self.zyflow(&["checkout", "status"]).is_ok_and(|said| said.out.matches(" synced ").count() == 6);
        until("every file of every checkout to be synced", synced).await?;
        for (file, before) in &self.files {
            ensure!(text(file) == *before, "{} was changed by the start: {}", file.display(), text(file));
        }
        let files: Vec<_> = (1..=3).map(|node| self.cluster.layout().checkout(node).join(FILES[0])).collect();
        let edited = format!("{}- [ ] 2.4 Written after the upgrade\n", text(&files[1]));
        std::fs::write(&files[1], &edited)?;
        until("the line in every checkout", || files.iter().all(|file| text(file) == edited)).await?;
        check(&self.zyflow(&["task", "set", "tasks.md#1.3", "--status", "done", "--project", "demo"])?, 0, &[]);
        let ticked = edited.replace("- [ ] 1.3", "- [x] 1.3");
        until("the tick in every checkout", || files.iter().all(|file| text(file) == ticked)).await?;
        is_one(&self.cluster)
    }

    /// That the released backup is whole, and that a new cluster begins with it.
    pub async fn backup_restores(&self, release: &Release) -> anyhow::Result<()> {
        let backup = self.dir().join("backup").display().to_string();
        let (dir, newest) = (release.own()?.join(RESTORED), release.version.revision);
        let config = self.configure_restored(release, &dir)?.display().to_string();
        let key = dir.join("keys/data.key").display().to_string();
        let verified = zyflow(None, &["-o", "json", "backup", "verify", &backup, "--key", &key])?;
        check(&verified, 0, &[&format!("\"newest\":{newest}")]);
        check(&zyflow(None, &["backup", "restore", &backup, "--config", &config])?, 0, &[newest]);
        let cluster = DevCluster::start(DevConfig { dir, nodes: None, zyflowd: Some(binary("zyflowd")?) }).await?;
        let list = ["-o", "jsonl", "task", "list", "--at", newest];
        let (restored, old) = (zyflow(Some(&cluster.layout().profile()), &list)?, self.zyflow(&list)?);
        ensure!(restored.code == 0 && restored.out == old.out, "{restored:#?}");
        is_one(&cluster)?;
        Ok(cluster.stop().await?)
    }

    /// Makes the folder of a local cluster of one node, with the configuration of the released node 1 and certificates of its own.
    fn configure_restored(&self, release: &Release, dir: &Path) -> anyhow::Result<PathBuf> {
        let script = project()?.join("deploy/certificates.sh");
        std::fs::create_dir_all(dir.join("checkout-1"))?;
        done(
            Command::new("sh").arg(script).arg(dir.join("certs")).args([RESTORED, "ca", "admin", "dev", "node", "1"]),
        )?;
        let ports = new_ports(release)?;
        for name in ["dev.toml", "client-1.toml", "node-1.toml"] {
            let mut config =
                text(&self.dir().join(name)).replace("cluster = \"dev\"", &format!("cluster = \"{RESTORED}\""));
            for (old, new) in &ports {
                config = config.replace(old, new);
            }
            // Of the three nodes the first.
            let config = config.split("\n[[node]]").take(2).collect::<Vec<_>>().join("\n[[node]]");
            let config = config.replace(&self.dir().display().to_string(), &dir.display().to_string());
            std::fs::write(dir.join(name), config)?;
        }
        std::fs::copy(dir.join("client-1.toml"), dir.join("client.toml"))?;
        std::fs::create_dir(dir.join("keys"))?;
        // The copy has the mode of a key file.
        std::fs::copy(self.dir().join("keys/data.key"), dir.join("keys/data.key"))?;
        let keys: String = release.version.keys.iter().map(|name| text(&self.dir().join("keys").join(name))).collect();
        std::fs::write(dir.join("keys/data.key"), keys)?;
        Ok(dir.join("node-1.toml"))
    }

    /// Ends all nodes.
    pub async fn stop(self) -> anyhow::Result<()> {
        Ok(self.cluster.stop().await?)
    }
}

/// Waits until nobody else uses the ports. Listening on the next one reserves them.
async fn turn(ports: &RangeInclusive<u16>) -> anyhow::Result<TcpListener> {
    let listen = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok();
    let mut turn = None;
    let is_ours = || {
        turn = turn.take().or_else(|| listen(ports.end() + 1));
        turn.is_some() && ports.clone().all(|port| listen(port).is_some())
    };
    until(&format!("ports {ports:?} of 127.0.0.1, which the released data needs, to be free"), is_ours).await?;
    turn.context("the port")
}

/// The items of an answer: one document, or one a line.
fn answer(text: &str) -> anyhow::Result<Vec<Value>> {
    let documents = serde_json::Deserializer::from_str(text).into_iter::<Value>().collect::<Result<Vec<_>, _>>()?;
    Ok(documents
        .into_iter()
        .flat_map(|document| match document {
            Value::Array(items) => items,
            other @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_)) => {
                vec![other]
            }
        })
        .collect())
}

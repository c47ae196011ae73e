//! Parts of one node that hang, alone or at once: a checkout on a frozen disk, one on a mount whose server has stopped, a query without end, a watcher
//! that reads nothing, and a webhook that never answers. It needs root, loop devices and ntfs-3g.

use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};
use zyflow_jepsen::disk::LoopDisk;
use zyflow_tests::{Harness, binary, plans, text, until};

const DISK_BYTES: u64 = 32 << 20;

const ENDLESS: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n";

/// Undoes everything once its input ends, which it does however this process ends. Lazily, as the nodes may still use both mounts.
const CLEANER: &str =
    r#"read -r _; fsfreeze --unfreeze "$1"; kill -CONT "$3"; umount --lazy "$1" "$2"; kill -KILL "$3""#;

/// What can hang.
#[derive(Clone, Copy, Debug)]
pub enum Part {
    Disk,
    Mount,
    Watcher,
    Query,
    Webhook,
}

impl Part {
    /// The webhook comes last, as the node goes on calling it.
    pub const ALL: [Self; 5] = [Self::Disk, Self::Mount, Self::Watcher, Self::Query, Self::Webhook];
}

pub struct Hangs {
    /// The node that has them, which leads.
    pub node: u64,
    /// The checkout on the disk, and that on the mount.
    pub folders: [PathBuf; 2],
    disk: LoopDisk,
    server: Child,
    cleaner: Child,
    mount: PathBuf,
    callers: Vec<Child>,
    webhook: TcpListener,
    /// Calls of the webhook that were taken, and are never answered.
    calls: Vec<TcpStream>,
}

impl Hangs {
    /// Sets all up, while nothing hangs yet; the inner error says why this machine can't.
    pub async fn prepare(harness: &mut Harness) -> anyhow::Result<Result<Self, String>> {
        let [image, mount] = ["ntfs.img", "mount"].map(|name| harness.folder().join(name));
        std::fs::File::create(&image)?.set_len(DISK_BYTES)?;
        let disk =
            run("test", "-w", Path::new("/dev/fuse")).and_then(|()| run("mkntfs", "-FQq", &image)).and_then(|()| {
                LoopDisk::create(harness.folder().join("ext4.img"), harness.folder().join("disk"), DISK_BYTES)
            });
        let disk = match disk {
            Ok(disk) => disk,
            Err(error) => return Ok(Err(format!("disks that hang need root, loop devices and ntfs-3g: {error:#}"))),
        };
        let webhook = TcpListener::bind("127.0.0.1:0")?;
        webhook.set_nonblocking(true)?;
        let address = webhook.local_addr()?;
        harness
            .configure(|config| {
                format!("{config}\n[notify]\nwebhook = \"http://{address}/\"\nevents = [\"mention\"]\n")
            })
            .await?;
        let node = harness.cluster.wait_for_leader().await?;
        std::fs::create_dir(&mount)?;
        let below = mount.metadata()?.dev();
        let server = Command::new("ntfs-3g")
            .args(["-o", "no_detach"])
            .args([&image, &mount])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        let mut cleaner = Command::new("sh");
        cleaner.args(["-c", CLEANER, "sh"]).args([disk.mount_point(), &mount]).arg(server.id().to_string());
        let cleaner =
            cleaner.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        let folders = [disk.mount_point().join("plans"), mount.join("plans")];
        let hangs =
            Self { node, folders, disk, server, cleaner, mount, callers: Vec::new(), webhook, calls: Vec::new() };
        until("the mount", || hangs.mount.metadata().is_ok_and(|found| found.dev() != below)).await?;
        for folder in &hangs.folders {
            std::fs::create_dir(folder)?;
            harness.json(&[
                "--node",
                &node.to_string(),
                "checkout",
                "add",
                &folder.to_string_lossy(),
                "--project",
                "demo",
            ])?;
        }
        plans::settled(harness).await?;
        Ok(Ok(hangs))
    }

    /// Makes a part hang, until [`Hangs::end`].
    pub async fn begin(&mut self, harness: &Harness, part: Part) -> anyhow::Result<()> {
        let comment = |text: &str| harness.json(&["task", "comment", "add-login#1.1", text]);
        match part {
            Part::Disk => run("fsfreeze", "--freeze", self.disk.mount_point()),
            Part::Mount => Ok(kill_process(Pid::from_child(&self.server), Signal::STOP)?),
            Part::Watcher => {
                let output =
                    self.call(harness, &["log", "--follow", "-o", "jsonl"])?.stdout.as_ref().context("a pipe")?;
                let has_begun = || rustix::io::ioctl_fionread(output).is_ok_and(|bytes| bytes > 0);
                until("the watch", || comment("Is anybody there?").is_ok() && has_begun()).await?;
                // More than its pipe holds.
                (0..2).try_for_each(|_| comment(&"word ".repeat(12_000)).map(drop))
            }
            Part::Query => {
                self.call(harness, &["--timeout", "1m", "sql", ENDLESS])?;
                let threads = format!("/proc/{}/task", harness.cluster.pid(self.node).context("the node runs")?);
                let is_query = |thread: std::fs::DirEntry| text(&thread.path().join("comm")) == "sql\n";
                until("the query", || std::fs::read_dir(&threads).is_ok_and(|all| all.flatten().any(is_query))).await
            }
            Part::Webhook => {
                comment("@ann")?;
                until("a call of the webhook", || {
                    self.calls.extend(self.webhook.accept().map(|(call, _)| call));
                    !self.calls.is_empty()
                })
                .await
            }
        }
    }

    /// Starts `zyflow`, whose output nobody reads.
    fn call(&mut self, harness: &Harness, args: &[&str]) -> anyhow::Result<&Child> {
        let mut caller = Command::new(binary("zyflow")?);
        caller.env("ZYFLOW_PROFILE", harness.cluster.layout().profile_of(self.node)).args(args);
        self.callers.push(caller.stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?);
        self.callers.last().context("it was just added")
    }

    /// What has ended already is left as it is.
    pub fn end(&mut self) {
        drop(run("fsfreeze", "--unfreeze", self.disk.mount_point()));
        let _ = kill_process(Pid::from_child(&self.server), Signal::CONT);
        for mut caller in self.callers.drain(..) {
            drop(caller.kill().and_then(|()| caller.wait()));
        }
    }
}

impl Drop for Hangs {
    fn drop(&mut self) {
        self.end();
        drop(self.cleaner.wait());
        drop(self.server.wait());
    }
}

fn run(program: &str, option: &str, path: &Path) -> anyhow::Result<()> {
    let output = Command::new(program).arg(option).arg(path).output()?;
    ensure!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

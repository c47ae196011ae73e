//! What people write is in clear in their checkouts alone: not in a data folder, a log, a backup, a debug bundle or on the wire, also right after a
//! save and after a kill.

use std::num::NonZeroU32;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::io::Errno;
use rustix::net::{AddressFamily, Protocol, RecvFlags, SocketFlags, SocketType, recv, socket_with, sockopt};
use serde_json::json;
use zyflow_tests::{Harness, Said, binary, check, said, text, until};

const NODES: [u64; 3] = [1, 2, 3];

/// Frames of every protocol (`ETH_P_ALL`), in the order of the network.
const ALL_PROTOCOLS: NonZeroU32 = NonZeroU32::new(0x0300).expect("not zero");

/// Words that begin alike and stand nowhere else.
struct Words {
    prefix: String,
    made: usize,
}

impl Words {
    fn new() -> Self {
        let letter = || char::from(rand::random_range(b'a'..=b'z'));
        Self { prefix: std::iter::repeat_with(letter).take(12).collect(), made: 0 }
    }

    fn some(&mut self, count: usize) -> Vec<String> {
        self.made += count;
        (self.made - count..self.made).map(|number| format!("{}{number}", self.prefix)).collect()
    }
}

fn contains(bytes: &[u8], word: &[u8]) -> bool {
    bytes.windows(word.len()).any(|window| window == word)
}

/// The files below a folder that have a word in them.
fn in_clear(folder: &Path, word: &str) -> anyhow::Result<Vec<PathBuf>> {
    let (mut found, mut folders) = (Vec::new(), vec![folder.to_owned()]);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder)? {
            let path = entry?.path();
            if path.is_dir() {
                folders.push(path);
            } else if path.is_file() && contains(&std::fs::read(&path).unwrap_or_default(), word.as_bytes()) {
                found.push(path);
            }
        }
    }
    Ok(found)
}

/// Listens to all that goes over this machine's interfaces, as root alone may.
struct Wire {
    stop: Arc<AtomicBool>,
    frames: Arc<AtomicU64>,
    seen: Arc<AtomicBool>,
    thread: std::thread::JoinHandle<()>,
}

impl Wire {
    fn listen(word: &str) -> anyhow::Result<Option<Self>> {
        let protocol = Protocol::from_raw(ALL_PROTOCOLS);
        let socket = match socket_with(AddressFamily::PACKET, SocketType::RAW, SocketFlags::CLOEXEC, Some(protocol)) {
            Ok(socket) => socket,
            Err(Errno::PERM | Errno::ACCESS) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        sockopt::set_socket_timeout(&socket, sockopt::Timeout::Recv, Some(Duration::from_millis(50)))?;
        sockopt::set_socket_recv_buffer_size_force(&socket, 64 << 20)?;
        let (stop, frames, seen) =
            (Arc::<AtomicBool>::default(), Arc::<AtomicU64>::default(), Arc::<AtomicBool>::default());
        let (is_over, count, is_seen) = (Arc::clone(&stop), Arc::clone(&frames), Arc::clone(&seen));
        let word = word.as_bytes().to_vec();
        let thread = std::thread::spawn(move || {
            let mut frame = vec![0; 128 << 10];
            while !is_over.load(Ordering::Relaxed) {
                if let Ok((length, _)) = recv(&socket, frame.as_mut_slice(), RecvFlags::empty()) {
                    count.fetch_add(1, Ordering::Relaxed);
                    is_seen.fetch_or(contains(&frame[..length], &word), Ordering::Relaxed);
                }
            }
        });
        Ok(Some(Self { stop, frames, seen, thread }))
    }

    /// How many frames there were, and whether the word was in one.
    fn end(self) -> (u64, bool) {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("the listener doesn't panic");
        (self.frames.load(Ordering::Relaxed), self.seen.load(Ordering::Relaxed))
    }
}

/// That the listener hears what is in clear.
async fn hears_what_is_in_clear(word: &str) -> anyhow::Result<()> {
    let Some(wire) = Wire::listen(word)? else {
        zyflow_testkit::skip("in part: only root may listen to the wire");
        return Ok(());
    };
    let socket = std::net::UdpSocket::bind("127.0.0.1:0")?;
    socket.send_to(word.as_bytes(), socket.local_addr()?)?;
    until("the listener hears it", || wire.seen.load(Ordering::Relaxed)).await?;
    ensure!(wire.end().1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_words_are_in_clear_in_checkouts_alone() -> anyhow::Result<()> {
    let mut words = Words::new();
    let prefix = words.prefix.clone();
    hears_what_is_in_clear(&Words::new().prefix).await?;
    let mut harness = Harness::start(3).await?;
    let wire = Wire::listen(&prefix)?;
    let (one, two) = (harness.file(1, "tasks.md"), harness.file(2, "tasks.md"));
    let lines = |words: Vec<String>| format!("- [ ] {}\n", words.join("\n- [ ] "));

    // Files, and one of their lines changed in two ways while a node is away.
    until("the demo's tasks", || !text(&two).is_empty()).await?;
    let disputed = words.some(1).remove(0);
    std::fs::write(&one, format!("{}- [ ] {disputed}\n{}", text(&one), lines(words.some(500))))?;
    until("the same text in both", || text(&one) == text(&two)).await?;
    harness.cluster.stop_node(2).await?;
    for file in [&one, &two] {
        let other = words.some(50).join(" ");
        std::fs::write(file, text(file).replace(&format!("{disputed}\n"), &format!("{disputed} {other}\n")))?;
    }
    until("the change of one", || {
        harness.zyflow(&["task", "list", "--limit", "0"]).is_ok_and(|said| said.out.contains(&format!("{prefix}550")))
    })
    .await?;
    harness.cluster.restart(2).await?;
    until("a conflict", || harness.zyflow(&["conflict", "list"]).is_ok_and(|said| said.out.lines().count() > 1))
        .await?;

    // Notes, names, questions.
    let task = "tasks.md#1.1";
    check(&harness.zyflow(&["task", "set", task, "--note", &words.some(100).join(" ")])?, 0, &[]);
    check(&harness.zyflow(&["point", "create", &words.some(1)[0]])?, 0, &[]);
    let asked: Vec<String> = words.some(100).iter().map(|word| format!("title = '{word}'")).collect();
    check(&harness.zyflow(&["sql", &format!("SELECT title FROM tasks WHERE {}", asked.join(" OR "))])?, 0, &[]);
    let backup = harness.folder().join("backup");
    check(&harness.zyflow(&["backup", "create", backup.to_str().context("a path")?])?, 0, &[]);

    // A save, and nothing after it: what lies there is what a thief finds.
    std::fs::write(&one, format!("{}{}", text(&one), lines(words.some(199))))?;
    until("the last save is taken", || text(&two).contains(&format!("{prefix}{}", words.made - 1))).await?;
    for node in NODES {
        harness.cluster.kill(node).await?;
    }
    ensure!(words.made >= 1000, "{} words", words.made);
    for node in NODES {
        let layout = harness.cluster.layout();
        assert_eq!(in_clear(&layout.data(node), &prefix)?, Vec::<PathBuf>::new(), "node {node}");
        ensure!(!text(&layout.log(node)).contains(&prefix), "the log of node {node}");
    }
    assert_eq!(in_clear(&backup, &prefix)?, Vec::<PathBuf>::new());
    ensure!(!in_clear(&harness.cluster.layout().checkout(1), &prefix)?.is_empty(), "they are where people read them");
    if let Some(wire) = wire {
        let (frames, seen) = wire.end();
        ensure!(frames > 1000 && !seen, "{frames} frames, in clear: {seen}");
    }
    Ok(())
}

/// Puts a `journalctl` into a folder that has these lines of a service. Like the real one it gives each the priority `info`.
fn journal(folder: &Path, lines: &[String]) -> anyhow::Result<()> {
    let record =
        |line| format!("{}\n", json!({ "MESSAGE": line, "PRIORITY": "6", "__REALTIME_TIMESTAMP": "86400000000" }));
    std::fs::write(folder.join("journalctl.json"), lines.iter().map(record).collect::<Vec<_>>().concat())?;
    let program = folder.join("journalctl");
    std::fs::write(&program, "#!/bin/sh\ncase \"$*\" in *'-p warning'*) ;; *) cat \"$0.json\" ;; esac\n")?;
    Ok(std::fs::set_permissions(program, std::fs::Permissions::from_mode(0o700))?)
}

/// Runs `zyflow debug bundle` in the harness's folder, with the journal that lies there.
fn bundle(harness: &Harness, args: &[&str]) -> anyhow::Result<Said> {
    let mut command = Command::new(binary("zyflow")?);
    command.arg("--profile").arg(harness.cluster.layout().profile()).args(["debug", "bundle"]).args(args);
    command.env("PATH", format!("{}:{}", harness.folder().display(), std::env::var("PATH")?));
    said(&command.env("XDG_STATE_HOME", harness.folder()).current_dir(harness.folder()).output()?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_debug_bundle_has_warnings_configuration_and_metrics_and_no_word_or_secret() -> anyhow::Result<()> {
    let word = Words::new().prefix;
    let mut harness = Harness::start(1).await?;
    let token = || harness.json(&["auth", "token", "for a bundle"]);
    until("a cluster with rights", || token().is_ok()).await?;
    let token = token()?["token"].as_str().context("a token")?.to_owned();
    std::fs::write(harness.folder().join("token"), format!("{token}\n"))?;
    // Only now: a node that is restarted before its new cluster has rights waits for them as after an update.
    harness.configure(|config| config.replace("[http]\n", "[http]\nrequire_token = true\n")).await?;

    let file = harness.file(1, "tasks.md");
    std::fs::write(&file, format!("{}- [{word}] 9.9 text\n", text(&file)))?;
    let is_quoted = || harness.zyflow(&["checkout", "status"]).is_ok_and(|said| said.out.contains(&word));
    until("the status quotes a line", is_quoted).await?;
    let lines = [
        json!({ "level": "INFO", "message": "all is well" }).to_string(),
        json!({ "level": "WARN", "message": "as JSON", "reason": format!("line 3 is `a `{word}` b`"), "zone": 7 })
            .to_string(),
        format!("2026-01-01T00:00:00Z ERROR zyflow_node: as text reason=\"a \\\" {word}\""),
        "thread 'main' panicked at plan.rs:1:1:".to_owned(),
        format!("- [ ] {word}"),
        format!("zyflowd: its last word is `{word}"),
    ];
    journal(harness.folder(), &lines)?;
    let secrets = format!(
        "# {word}\n[cache]\nredis = 'redis://:{word}@a:1'\nredis_keep = '7m'\n[notify]\nwebhook = 'https://a/{word}'\n\
         [vault]\ntoken = '{word}'\ntoken_file = '{word}'\n"
    );
    std::fs::write(harness.folder().join("node.toml"), text(&harness.cluster.layout().config(1)) + &secrets)?;
    std::fs::write(harness.folder().join("broken.toml"), format!("[vault]\ntoken = {word}\n"))?;

    let all = ["all.txt", "--config", "node.toml", "--config", "broken.toml", "--token-file", "token"];
    check(&bundle(&harness, &all)?, 0, &["Read it before you send it"]);
    check(&bundle(&harness, &all)?, 1, &["E-FILE"]);
    let all = text(&harness.folder().join("all.txt"));
    ensure!(!all.contains(&word) && !all.contains(&token) && !all.contains("all is well"), "too much is in it: {all}");
    let commands = ["== zyflow status", "no task, since [...]"];
    let node = ["redis_keep = \"7m\"", "webhook = \"(left out)\"", "node-1.pem", "line 2 isn't", "\nzyflow_"];
    let warnings = ["1970-01-02T00:00:00Z {", "as JSON", "\"zone\":7", "as text", "plan.rs:1:1", "its last word"];
    for wanted in [&commands[..], &node, &warnings].concat() {
        ensure!(all.contains(wanted), "`{wanted}` isn't in it: {all}");
    }
    check(&bundle(&harness, &["less.txt", "--config", "node.toml"])?, 0, &[]);
    ensure!(text(&harness.folder().join("less.txt")).contains("give one with --token-file"));
    Ok(harness.cluster.stop().await?)
}

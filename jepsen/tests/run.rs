//! `jepsen` as people run it, for a few seconds. `./x chaos` runs it for longer.
//!
//! Without root, namespaces or loop devices the nodes are plain processes, and only kills and pauses are tried.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;
use zyflow_client::dev::{DevCluster, DevConfig};
use zyflow_jepsen::run::Results;
use zyflow_jepsen::verdict::Holds;
use zyflow_jepsen::world::isolation;

/// A run of twenty seconds takes half a minute; a busy machine needs longer.
const ENDS_WITHIN: Duration = Duration::from_mins(5);

/// The program, with the `zyflowd` and the `zyflow` that lie beside it.
fn jepsen(dir: &Path, arguments: &[&str]) -> anyhow::Result<Command> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_jepsen"));
    let zyflowd = Path::new(env!("CARGO_BIN_EXE_jepsen")).with_file_name("zyflowd");
    ensure!(zyflowd.is_file(), "{} isn't there: run ./x test, which builds it", zyflowd.display());
    command.arg("test").args(arguments).arg("--dir").arg(dir).env("ZYFLOWD", zyflowd).kill_on_drop(true);
    Ok(command)
}

#[tokio::test]
async fn all_holds_through_kills_partitions_and_power_cuts() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let mut arguments = vec!["--nodes", "3", "--agents", "1", "--seconds", "20", "--seed", "2", "--fault", "kill"];
    match isolation::refusal() {
        None => arguments.extend(["--fault", "partition-leader-in-minority", "--fault", "power-cut"]),
        Some(reason) => {
            eprintln!("only kills and pauses are tried: {reason}");
            arguments.extend(["--fault", "pause"]);
        }
    }
    let output = timeout(ENDS_WITHIN, jepsen(folder.path(), &arguments)?.output()).await??;
    let said = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    let run = folder.path().join("1");
    let text = std::fs::read_to_string(run.join("results.json")).with_context(|| said.clone())?;
    let results: Results = serde_json::from_str(&text)?;
    ensure!(results.holds() == Holds::Yes && output.status.success(), "{said}");
    ensure!(results.operations > 250 && results.recoveries.len() >= 2, "{said}");

    // What a run leaves can be checked again, and read by other tools.
    let history = run.join("history.jsonl");
    let again = Command::new(env!("CARGO_BIN_EXE_jepsen")).arg("check").arg(&history).output().await?;
    ensure!(again.status.success(), "{}", String::from_utf8_lossy(&again.stdout));
    let lines = |path: &Path| anyhow::Ok(std::fs::read_to_string(path)?.lines().count());
    ensure!(lines(&history)? == lines(&run.join("history.edn"))?);
    ensure!(!run.join("world").exists(), "disks and certificates stay behind");
    Ok(())
}

#[tokio::test]
async fn files_hold_through_faults_of_agents() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let mut faults = vec!["agent-kill"];
    match isolation::refusal() {
        None => faults.extend(["agent-partition", "agent-power-cut"]),
        Some(reason) => eprintln!("only kills are tried: {reason}"),
    }
    let mut arguments = vec!["--nodes", "3", "--agents", "1", "--seconds", "18", "--every", "2"];
    arguments.extend(["--workload", "files", "--workload", "set", "--rate", "30"]);
    arguments.extend(faults.iter().flat_map(|fault| ["--fault", fault]));
    let output = timeout(ENDS_WITHIN, jepsen(folder.path(), &arguments)?.output()).await??;
    let said = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success() && said.contains(&format!("faults of {} kinds", faults.len())), "{said}");
    Ok(())
}

/// Whoever interrupts a run finds no process, no mount and no loop device of it.
#[tokio::test]
async fn an_interrupted_run_leaves_nothing_behind() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let arguments = ["--nodes", "3", "--agents", "1", "--seconds", "600", "--fault", "none"];
    let mut child = jepsen(folder.path(), &arguments)?.stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(child.stderr.take().context("its messages")?).lines();
    // It says how far it is once all nodes run.
    while let Some(line) = timeout(ENDS_WITHIN, lines.next_line()).await?? {
        if line.contains("of 600 s") {
            break;
        }
    }
    let is_of_run = |path: &Path| {
        let text = std::fs::read(path).unwrap_or_default();
        String::from_utf8_lossy(&text).contains(&*folder.path().to_string_lossy())
    };
    let processes = || -> anyhow::Result<Vec<PathBuf>> {
        let mut found = Vec::new();
        for entry in std::fs::read_dir("/proc")? {
            let path = entry?.path();
            if is_of_run(&path.join("cmdline")) {
                found.push(path);
            }
        }
        Ok(found)
    };
    ensure!(processes()?.len() > 4, "nodes and an agent run");
    let pid = child.id().and_then(|pid| rustix::process::Pid::from_raw(i32::try_from(pid).ok()?)).context("it runs")?;
    rustix::process::kill_process(pid, rustix::process::Signal::TERM)?;
    let status = timeout(ENDS_WITHIN, child.wait()).await??;
    ensure!(status.code() == Some(2), "an interrupted run has shown nothing: {status}");
    ensure!(processes()?.is_empty(), "{:?} still run", processes()?);
    ensure!(!is_of_run(Path::new("/proc/self/mounts")), "something is still mounted");
    Ok(())
}

/// A cluster that runs anyway: its own commands do the faults, and undo them when the run is interrupted.
#[tokio::test]
async fn a_deployment_is_healed_whatever_ends_the_run() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let zyflowd = Path::new(env!("CARGO_BIN_EXE_jepsen")).with_file_name("zyflowd");
    let config = DevConfig { dir: folder.path().join("dev"), nodes: Some(3), zyflowd: Some(zyflowd) };
    let cluster = DevCluster::start(config).await?;
    let layout = cluster.layout();
    let mut text = "profile = 'client.toml'\nproject = 'demo'\ncheckouts = ['checkout-1', 'checkout-2']\n".to_owned();
    for id in layout.node_ids() {
        let (ports, pid) = (layout.ports(id).context("its ports")?, cluster.pid(id).context("it runs")?);
        writeln!(text, "[[node]]\nid = {id}\naddress = '127.0.0.1:{}'\nhost = '{pid}'", ports.api)?;
    }
    text += "[fault.pause]\nbegin = 'kill -STOP $HOST && echo begin >> said'\nheal = 'kill -CONT $HOST && echo heal >> said'\n";
    let (file, said) = (layout.dir().join("rehearsal.toml"), layout.dir().join("said"));
    std::fs::write(&file, text)?;
    let file = file.to_str().context("UTF-8")?;
    let on = ["--on", file, "--fault", "pause", "--seed", "3", "--workload", "register", "--workload", "set"];
    let count =
        |word: &str| std::fs::read_to_string(&said).unwrap_or_default().lines().filter(|line| *line == word).count();

    let output =
        timeout(ENDS_WITHIN, jepsen(folder.path(), &[&on[..], &["--seconds", "12"]].concat())?.output()).await??;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    ensure!(count("begin") > 0 && count("begin") == count("heal"), "what began is healed");

    let before = count("begin");
    let mut child = jepsen(folder.path(), &[&on[..], &["--seconds", "600"]].concat())?.spawn()?;
    let begun = async {
        while count("begin") == before {
            tokio::task::yield_now().await;
        }
    };
    timeout(ENDS_WITHIN, begun).await?;
    let pid = child.id().and_then(|pid| rustix::process::Pid::from_raw(i32::try_from(pid).ok()?)).context("it runs")?;
    rustix::process::kill_process(pid, rustix::process::Signal::TERM)?;
    ensure!(timeout(ENDS_WITHIN, child.wait()).await??.code() == Some(2));
    let statuses = cluster.client().node_statuses(Duration::from_secs(20)).await;
    ensure!(statuses.iter().all(Result::is_ok), "an interrupted run leaves nodes that stand still: {statuses:?}");
    cluster.stop().await?;
    Ok(())
}

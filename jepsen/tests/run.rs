//! `jepsen` as people run it, for a few seconds. `./x chaos` runs it for longer.
//!
//! Without root, namespaces or loop devices the nodes are plain processes, and only kills and pauses are tried.

use std::fmt::Write;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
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
            zyflow_testkit::skip(format!("in part, only kills and pauses are tried: {reason}"));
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
        Some(reason) => zyflow_testkit::skip(format!("in part, only kills are tried: {reason}")),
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
    ensure!(processes(folder.path())?.len() > 4, "nodes and an agent run");
    signal(&child, Signal::TERM)?;
    let status = timeout(ENDS_WITHIN, child.wait()).await??;
    ensure!(status.code() == Some(2), "an interrupted run has shown nothing: {status}");
    ensure!(processes(folder.path())?.is_empty(), "{:?} still run", processes(folder.path())?);
    ensure!(!names(Path::new("/proc/self/mounts"), folder.path()), "something is still mounted");
    ensure!(!folder.path().join("1/world").exists(), "keys stay behind");
    Ok(())
}

/// On a machine without the tools for namespaces the nodes are plain processes, and nothing but they themselves ends them after a kill.
#[tokio::test]
async fn without_tools_it_says_what_is_missing_and_leaves_no_process() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let programs = tempfile::tempdir()?;
    let path = std::env::var_os("PATH").context("PATH is set")?;
    for program in std::env::split_paths(&path).flat_map(std::fs::read_dir).flatten().flatten() {
        if program.file_name() != "ip" && program.file_name() != "git" {
            // Of two with one name the first counts.
            let _ = std::os::unix::fs::symlink(program.path(), programs.path().join(program.file_name()));
        }
    }
    let mut command = jepsen(folder.path(), &["--nodes", "3", "--agents", "0", "--seconds", "600", "--fault", "none"])?;
    let mut child = command.env("PATH", programs.path()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(child.stderr.take().context("its messages")?).lines();
    for missing in ["partitions, late packets, power cuts and full disks are left out", "git can't be run"] {
        while !timeout(ENDS_WITHIN, lines.next_line()).await??.context(missing)?.contains(missing) {}
    }
    ensure!(processes(folder.path())?.len() > 3, "nodes run");
    child.kill().await?;
    let gone = async {
        while !processes(folder.path())?.is_empty() {
            tokio::task::yield_now().await;
        }
        anyhow::Ok(())
    };
    timeout(Duration::from_secs(30), gone).await.context("nodes still run")?
}

/// A node that ends though no fault gave it a cause fails the run, also where it comes back and nothing is lost.
#[tokio::test]
async fn a_node_that_crashes_is_told() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let arguments = ["--nodes", "3", "--agents", "0", "--seconds", "5", "--fault", "none", "--workload", "set"];
    let child = jepsen(folder.path(), &arguments)?.stdout(Stdio::piped()).spawn()?;
    let history = folder.path().join("1/history.jsonl");
    let begun = async {
        while std::fs::metadata(&history).map_or(true, |file| file.len() == 0) {
            tokio::task::yield_now().await;
        }
    };
    timeout(ENDS_WITHIN, begun).await?;
    let node = processes(&folder.path().join("1/world/node-3"))?.pop().context("node 3 runs")?;
    kill_process(Pid::from_raw(node).context("its id")?, Signal::KILL)?;
    let output = timeout(ENDS_WITHIN, child.wait_with_output()).await??;
    let said = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.code() == Some(1) && said.contains("3.log: it exited unexpectedly with signal: 9"), "{said}");
    Ok(())
}

#[tokio::test]
async fn a_run_that_fails_is_not_taken_for_the_one_before() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let earlier = folder.path().join("kill/1");
    std::fs::create_dir_all(&earlier)?;
    let results = r#"{"seed": 1, "verdicts": [{"checker": "set", "holds": "yes", "reason": ""}], "operations": 9,
                      "in_doubt": 0, "recoveries": [], "missing": []}"#;
    std::fs::write(earlier.join("results.json"), results)?;
    for (arguments, told) in
        [(["kill", "--on", "nowhere.toml"], "the run failed"), (["none", "--seed", "1"], "nothing to run")]
    {
        let mut command = Command::new(env!("CARGO_BIN_EXE_jepsen"));
        let output =
            command.args(["test-all", "--fault"]).args(arguments).arg("--dir").arg(folder.path()).output().await?;
        let said = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        ensure!(output.status.code() == Some(2) && said.contains(told), "{said}");
    }
    Ok(())
}

/// Whether a file has the path of a folder in it.
fn names(file: &Path, folder: &Path) -> bool {
    String::from_utf8_lossy(&std::fs::read(file).unwrap_or_default()).contains(&*folder.to_string_lossy())
}

/// The ids of the processes that were started with a path below this folder.
fn processes(folder: &Path) -> anyhow::Result<Vec<i32>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir("/proc")? {
        let entry = entry?;
        let id = entry.file_name().to_string_lossy().parse::<i32>().ok();
        found.extend(id.filter(|_| names(&entry.path().join("cmdline"), folder)));
    }
    Ok(found)
}

fn signal(child: &Child, signal: Signal) -> anyhow::Result<()> {
    let pid = child.id().and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?)).context("it runs")?;
    Ok(kill_process(pid, signal)?)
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
    let mut child =
        jepsen(folder.path(), &[&on[..], &["--seconds", "600", "--workload", "files"]].concat())?.spawn()?;
    let begun = async {
        while count("begin") == before {
            tokio::task::yield_now().await;
        }
    };
    timeout(ENDS_WITHIN, begun).await?;
    // As when the connection to its terminal drops.
    signal(&child, Signal::HUP)?;
    ensure!(timeout(ENDS_WITHIN, child.wait()).await??.code() == Some(2));
    let statuses = cluster.client().node_statuses(Duration::from_secs(20)).await;
    ensure!(statuses.iter().all(Result::is_ok), "an interrupted run leaves nodes that stand still: {statuses:?}");
    ensure!(!layout.checkout(2).join(".git").exists(), "git was run in a checkout of somebody's");
    cluster.stop().await?;
    Ok(())
}

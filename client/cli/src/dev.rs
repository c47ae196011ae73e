//! `zyflow dev`: a cluster on this machine, until Ctrl-C. With a path: `own_files.rs`.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;

use clap::Args;
use tokio::time::interval;
use zyflow_admin::dev::{CHECKOUTS_MAX, DevCluster, DevConfig, DevError, DevLayout};
use zyflow_ops::project::DEFAULT_FILES;
use zyflow_platform::Signals;
use zyflow_sdk::{Code, Failure};

use super::context::Context;
use super::own_files;
use super::report::{Output, Report};

/// How often the processes are looked at.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
pub(super) struct DevArgs {
    /// A folder of yours with task files. A copy is made beside it, edits in either appear in the other, and the copy is removed at the end.
    #[arg(conflicts_with_all = ["dir", "checkouts"])]
    pub(super) path: Option<PathBuf>,
    /// With PATH: glob for its task files, relative to it, for example TODO.md; may be repeated.
    #[arg(long, value_name = "GLOB", requires = "path", default_values = DEFAULT_FILES)]
    pub(super) files: Vec<String>,
    /// Number of nodes [default: 3, or as many as an earlier start made in --dir].
    #[arg(long, value_name = "N")]
    pub(super) nodes: Option<u64>,
    /// Number of checkouts on all nodes together [default: one per node, or as many as an earlier start made].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=CHECKOUTS_MAX))]
    pub(super) checkouts: Option<u64>,
    /// Folder for the cluster and its checkouts; a cluster that is there already is started again.
    #[arg(long, value_name = "D", default_value = "zyflow-dev")]
    pub(super) dir: PathBuf,
}

pub(super) async fn run(_context: &Context, args: DevArgs) -> Result<Report, Failure> {
    if let Some(path) = &args.path {
        return own_files::run(path, &args.files, args.nodes.unwrap_or(1)).await;
    }
    // From here on a signal ends the command in order, whatever it is doing.
    let mut signals = signals()?;
    let config = DevConfig { dir: args.dir, nodes: args.nodes, zyflowd: None };
    say("starting; Ctrl-C stops it")?;
    let mut cluster = tokio::select! {
        started = start(config, args.checkouts) => started?,
        () = signals.any() => return Err(Failure::new(Code::Dev, "stopped before the cluster was up")),
    };
    describe(&cluster)?;
    let ended = watch(&mut cluster, &mut signals).await?;
    say("stopping")?;
    cluster.stop().await?;
    say("stopped")?;
    match ended {
        None => Ok(Output::Nothing.into()),
        Some(message) => Err(Failure::new(Code::Dev, message)),
    }
}

pub(super) async fn start(config: DevConfig, checkouts: Option<u64>) -> Result<DevCluster, DevError> {
    config.enable_invitations()?;
    let mut cluster = DevCluster::start(config).await?;
    if let Some(checkouts) = checkouts {
        cluster.ensure_checkouts(checkouts).await?;
    }
    Ok(cluster)
}

/// Until a signal comes, or no node is left. A node that ends alone is told: killing one is what a demonstration does.
pub(super) async fn watch(cluster: &mut DevCluster, signals: &mut Signals) -> Result<Option<String>, Failure> {
    let mut ticks = interval(WATCH_INTERVAL);
    loop {
        tokio::select! {
            () = signals.any() => return Ok(None),
            _ = ticks.tick() => {
                while let Some((id, status)) = cluster.ended() {
                    say(&ended(cluster.layout(), id, status))?;
                }
                if cluster.layout().node_ids().all(|id| cluster.pid(id).is_none()) {
                    return Ok(Some("all nodes have stopped: their logs say why".to_owned()));
                }
            }
        }
    }
}

fn ended(layout: &DevLayout, id: u64, status: ExitStatus) -> String {
    format!(
        "node {id} has stopped ({status}); its log is {}. To start it again, stop `zyflow dev` and run it again",
        layout.log(id).display()
    )
}

/// From now on a signal ends the command in order.
pub(super) fn signals() -> Result<Signals, Failure> {
    Signals::new().map_err(|error| Failure::new(Code::Dev, format!("signals can't be received: {error}")))
}

fn describe(cluster: &DevCluster) -> Result<(), Failure> {
    let layout = cluster.layout();
    for id in layout.node_ids() {
        let ports = layout.ports(id).ok_or_else(|| Failure::new(Code::Dev, format!("node {id} has no ports")))?;
        let pid = cluster.pid(id).map_or_else(|| "-".to_owned(), |pid| pid.to_string());
        say(&format!(
            "node {id}  pid {pid}  api 127.0.0.1:{}  metrics http://127.0.0.1:{}/metrics  checkout {}  log {}",
            ports.api,
            ports.http,
            layout.checkout(id).display(),
            layout.log(id).display()
        ))?;
    }
    let beside = layout.checkout_numbers().filter(|number| !layout.node_ids().contains(number));
    for number in beside {
        say(&format!("node {} also has checkout {}", layout.node_of(number), layout.checkout(number).display()))?;
    }
    say(&format!("ready: export ZYFLOW_PROFILE={}", layout.profile().display()))
}

/// One line for whoever watches. Not the command's result: it runs for hours, so each line is out at once.
pub(super) fn say(line: &str) -> Result<(), Failure> {
    let written = writeln!(std::io::stdout(), "{line}").and_then(|()| std::io::stdout().flush());
    written.map_err(|error| Failure::new(Code::File, format!("stdout can't be written: {error}")))
}

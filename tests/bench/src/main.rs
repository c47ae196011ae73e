//! Benchmarks and long-running checks, in one program: `./x bench NAME [ARGUMENTS]`.
//!
//! Each module's header describes its method. Those that start a cluster use the `zyflow` and `zyflowd` beside this
//! program. The gate only lints this crate.

mod agents;
mod apply_cost;
mod delays;
mod distance;
mod editors;
mod files;
mod flapping;
mod git;
mod hangs;
mod identity;
mod join;
mod limits;
mod log_cost;
mod overhead;
mod propose_cost;
mod queue;
mod races;
mod rights;
mod rollback_cost;
mod seal_cost;
mod speed;
mod tables_cost;
mod trust;
mod versus;

#[path = "../../../raft/tests/cluster/support/mod.rs"]
#[expect(dead_code, clippy::unwrap_used, clippy::wildcard_enum_match_arm, reason = "shared with the tests of Raft")]
mod raft_cluster;

use anyhow::{Context, bail};

/// As in the node: rows are allocated on one thread and freed on another, which is slow with glibc's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = include_str!("usage.txt");

fn main() -> anyhow::Result<()> {
    let mut args = std::env::args();
    match args.nth(1).as_deref().unwrap_or("list") {
        "agents" => agents::run(args)?,
        "apply_cost" => apply_cost::run(),
        "delays" => delays::run(args)?,
        "distance" => distance::run(args),
        "editors" => editors::run(args)?,
        "files" => files::run(args)?,
        "flapping" => flapping::run(args),
        "hangs" => hangs::run(args)?,
        "identity" => identity::run(args),
        "join" => join::run(args)?,
        "limits" => limits::run(args)?,
        "log_cost" => log_cost::run(args)?,
        "overhead" => overhead::run(args)?,
        "propose_cost" => propose_cost::run(args),
        "git" => git::run()?,
        "twins" => git::twins(args)?,
        "queue" => queue::run(args)?,
        "races" => races::run(args)?,
        "rights" => rights::run(args)?,
        "rollback_cost" => rollback_cost::run(args)?,
        "seal_cost" => seal_cost::run()?,
        "speed" => speed::run(),
        "tables_cost" => tables_cost::run(args)?,
        "trust" => trust::run(args)?,
        "versus" => versus::run(args)?,
        "pages" => zyflow_tests::pages::write(args.next().context(USAGE)?.as_ref())?,
        "list" | "--help" => print!("{USAGE}"),
        other => bail!("unknown benchmark `{other}`\n{USAGE}"),
    }
    Ok(())
}

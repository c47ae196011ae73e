//! The programs, data and commands of both releases keep working with the current programs.
//!
//! They are outside the project, in the folder that the environment variable `ZYFLOW_RELEASED` names:
//!
//! ```text
//!   COMMIT/zyflow.xz, zyflowd.xz   the programs, for Debian 12 on x86-64
//!   COMMIT/cluster.tar.xz          a stopped cluster of three nodes, its query results and a backup
//!   a4f2685/program/               a program written against the client library
//! ```
//! Without the variable these tests are skipped. With it, a folder that cannot be used fails them.

mod agent;
mod cluster;
mod commands;
mod compare;
mod data;
mod library;
mod program;
mod release;

use anyhow::{Context, ensure};
use cluster::{Cluster, Program};
use data::OldData;
use release::{FIRST, Release, SECOND, Version};
use zyflow_client::Session;
use zyflow_machine::command::Body;
use zyflow_tests::load::{Load, first_tasks};
use zyflow_tests::plenty::fill;
use zyflow_tests::{Harness, WITHIN, check, zyflow};

/// Writers during an upgrade.
const WRITERS: usize = 4;

/// Declares the tests that every release must pass.
macro_rules! tests_of_release {
    ($module:ident, $version:expr) => {
        mod $module {
            use super::*;

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn released_data_opens_whole_and_goes_on() -> anyhow::Result<()> {
                open_data($version).await
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn an_upgrade_that_begins_with_the_leader_loses_nothing() -> anyhow::Result<()> {
                upgrade_under_load($version, 0).await
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn an_upgrade_with_the_leader_in_the_middle_loses_nothing() -> anyhow::Result<()> {
                upgrade_under_load($version, 1).await
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn an_upgrade_that_ends_with_the_leader_loses_nothing() -> anyhow::Result<()> {
                upgrade_under_load($version, 2).await
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn commands_answer_alike_whichever_side_is_released() -> anyhow::Result<()> {
                compare_commands($version).await
            }
        }
    };
}

tests_of_release!(commit_a4f2685, FIRST);
tests_of_release!(commit_3671c60, SECOND);

async fn open_data(version: Version) -> anyhow::Result<()> {
    let Some(release) = Release::find(version)? else { return Ok(()) };
    let data = OldData::open(&release).await?;
    data.answers_as_before(&release)?;
    data.checkouts_go_on().await?;
    data.backup_restores(&release).await?;
    data.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_data_with_a_backup_under_two_keys_gets_a_new_chain() -> anyhow::Result<()> {
    let Some(release) = Release::find(SECOND)? else { return Ok(()) };
    let data = OldData::open(&release).await?;
    let backup = data.dir().join("backup").display().to_string();
    let key = data.dir().join("keys").join(SECOND.keys[0]).display().to_string();
    let mixed = "000001.zybackup to 000002.zybackup needs data keys 367621051 and 1089296661";
    let verify = ["backup", "verify", &backup, "--key", &key];
    check(&data.zyflow(&["backup", "list", &backup])?, 0, &[mixed]);
    check(&data.zyflow(&verify)?, 1, &[mixed, "lacks key 367621051"]);
    check(&data.zyflow(&["backup", "create", &backup])?, 0, &["base"]);
    check(&data.zyflow(&verify)?, 0, &[mixed]);
    check(&data.zyflow(&["project", "create", "later"])?, 0, &[]);
    check(&data.zyflow(&["backup", "create", &backup])?, 0, &["segment"]);
    data.stop().await
}

/// Three released nodes become present ones, one after the other, while writers write. The one that leads is the `turn`-th; it leads before and
/// after its turn, so that both an old leader with new followers and a new one with old followers are seen.
async fn upgrade_under_load(version: Version, turn: usize) -> anyhow::Result<()> {
    let Some(release) = Release::find(version)? else { return Ok(()) };
    let mut cluster = Cluster::start(&release).await?;
    let client = cluster.dev.client().clone();
    let load = Load::start(&client, &first_tasks(&client, WRITERS).await?);
    let leader = cluster.dev.wait_for_leader().await?;
    let mut order: Vec<u64> = cluster.dev.layout().node_ids().filter(|id| *id != leader).collect();
    order.insert(turn, leader);
    for id in order {
        cluster.lead(leader).await?;
        cluster.run(id, Program::Present).await?;
    }
    let report = load.stop(&client).await?;
    ensure!(report.writes > 0, "nothing was written");
    println!("the leader was upgraded as number {}: {report:?}", turn + 1);
    cluster.is_one()?;
    cluster.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_released_program_comes_back_until_the_level_rises() -> anyhow::Result<()> {
    let Some(release) = Release::find(FIRST)? else { return Ok(()) };
    let mut cluster = Cluster::start(&release).await?;
    let profile = cluster.dev.layout().profile();
    for id in cluster.dev.layout().node_ids() {
        cluster.run(id, Program::Present).await?;
    }
    cluster.run(1, Program::Released).await?;
    let client = cluster.dev.client().clone();
    let load = Load::start(&client, &first_tasks(&client, WRITERS).await?);
    let early = zyflow(Some(&profile), &["cluster", "upgrade", "--now"])?;
    check(&early, 1, &["E-UPGRADE", "node 1"]);
    cluster.run(1, Program::Present).await?;
    let upgraded = zyflow(Some(&profile), &["cluster", "upgrade", "--now"])?;
    check(&upgraded, 0, &["up to date"]);
    load.stop(&client).await?;
    cluster.is_one()?;
    let refused = cluster.run(1, Program::Released).await.err().context("the released program reads what is newer")?;
    let refused = format!("{refused:#}");
    ensure!(refused.contains("this release knows 1"), "{refused}");
    cluster.run(1, Program::Present).await?;
    cluster.is_one()?;
    cluster.stop().await
}

/// The released program never writes blob files. As the leader, it reads them for a follower that is behind.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_released_program_reads_a_log_with_blob_files() -> anyhow::Result<()> {
    let Some(release) = Release::find(FIRST)? else { return Ok(()) };
    let mut cluster = Cluster::start(&release).await?;
    cluster.run(1, Program::Present).await?;
    cluster.dev.stop_node(3).await?;
    fill(cluster.dev.client(), 1_000).await?;
    // A start flushes what the WAL holds.
    cluster.run(1, Program::Present).await?;
    let mut files = std::fs::read_dir(cluster.dev.layout().data(1).join("log/rocks"))?.flatten();
    ensure!(files.any(|file| file.path().extension().is_some_and(|end| end == "blob")), "the log has no blob file");
    cluster.run(1, Program::Released).await?;
    // Only node 1 has the large entry then, and it commits nothing before node 3 has it too.
    cluster.dev.stop_node(2).await?;
    cluster.dev.restart(3).await?;
    let session = Session::new(cluster.dev.client().clone(), "writer", 0);
    session.propose(Body::CreateProject { name: "after".to_owned(), files: Vec::new() }, WITHIN).await?;
    cluster.dev.restart(2).await?;
    cluster.is_one()?;
    cluster.stop().await
}

async fn compare_commands(version: Version) -> anyhow::Result<()> {
    let Some(release) = Release::find(version)? else { return Ok(()) };
    let mut cluster = Cluster::start(&release).await?;
    let (released, present) = (release.program("zyflow")?, zyflow_tests::binary("zyflow")?);
    let expected = commands::run(&released, &cluster, 1).await?;
    let to_released = commands::run(&present, &cluster, 2).await?;
    for id in cluster.dev.layout().node_ids() {
        cluster.run(id, Program::Present).await?;
    }
    let from_released = commands::run(&released, &cluster, 3).await?;
    let of_present = commands::run(&present, &cluster, 4).await?;
    commands::compare("the present client with released nodes", &expected, &to_released)?;
    commands::compare("the released client with present nodes", &expected, &from_released)?;
    commands::compare("the present client with present nodes", &expected, &of_present)?;
    cluster.stop().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_against_the_released_library_compiles_and_works() -> anyhow::Result<()> {
    let Some(release) = Release::find(FIRST)? else { return Ok(()) };
    let program = program::compile(&release)?;
    let harness = Harness::start(1).await?;
    first_tasks(harness.cluster.client(), 1).await?;
    let said = release::run(&program, &[&harness.cluster.layout().profile().display().to_string()])?;
    check(&said, 0, &["set, read and seen at revision"]);
    check(&zyflow(Some(&harness.cluster.layout().profile()), &["verify"])?, 0, &[]);
    harness.cluster.stop().await?;
    Ok(())
}

#[tokio::test]
async fn a_released_agent_is_told_to_upgrade_for_the_git_workflow() -> anyhow::Result<()> {
    let Some(release) = Release::find(SECOND)? else { return Ok(()) };
    let scenario = format!(
        "ann$ zyflow init\n\
         forge$ {} agent run >../log 2>&1 & trap \"kill $!\" EXIT; timeout 20 sh -c 'until zyflow agent status; do sleep 0.1; done'; \
         fails upgrade zyflow checkout add . --project app; is_clean",
        release.program("zyflow")?.display()
    );
    zyflow_tests::team::Team::new(1).await?.play(&scenario).await
}

//! Certificates of minutes, a new CA and a new data key again and again, while writers go on.
//!
//! `./x bench --dev trust [MINUTES]` (60): three nodes whose certificates are good for two minutes and renew themselves. In
//! each round the cluster gets a new data key, every key file has it, and the old one is deleted; then the CA is replaced in its steps, for nodes and
//! clients. Ends with an error at the first request that fails, write that is lost, or node that restarts.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use zyflow_client::Client;
use zyflow_machine::id::RecordId;
use zyflow_tests::authority::{Files, NODES, authority, profile, with_short_lives};
use zyflow_tests::load::{Load, Report};
use zyflow_tests::plenty::fill;
use zyflow_tests::{Harness, check, until, zyflow};

/// How long the certificates of nodes are good.
const LIFE: Duration = Duration::from_mins(2);

/// Writers at one time.
const WRITERS: usize = 3;

/// How long a round lasts at least.
const ROUND: Duration = Duration::from_mins(3);

/// How often the usual wait is repeated for what a busy machine does slowly.
const PATIENCE: usize = 10;

/// Rounds for which there are tasks: each writes to its own.
const ROUNDS_MAX: usize = 600;

#[tokio::main]
pub async fn run(mut args: std::env::Args) -> anyhow::Result<()> {
    let minutes = args.next().map_or(Ok(60), |minutes| minutes.parse())?;
    let end = Instant::now() + Duration::from_mins(minutes);
    let mut harness = Harness::start(3).await?;
    let tasks = fill(harness.cluster.client(), WRITERS * ROUNDS_MAX).await?;
    let is_new = || harness.zyflow(&["cluster", "upgrade", "--now"]).is_ok_and(|said| said.code == 0);
    until("the level of a new cluster", is_new).await?;
    with_short_lives(&mut harness, LIFE).await?;
    let processes = NODES.map(|node| harness.cluster.pid(node));
    let mut client = harness.cluster.client().clone();
    let mut rounds = tasks.chunks(WRITERS);
    let mut load = start(&client, &mut rounds)?;
    let mut total = Report::default();
    for round in 1_u32.. {
        let begun = Instant::now();
        new_data_key(&harness, round).await?;
        let next = new_authority(&harness, round, async |next| {
            // The next writers are there before the last ones go.
            let following = start(&next, &mut rounds)?;
            let done = std::mem::replace(&mut load, following).stop(&next).await?;
            total = Report { writes: total.writes + done.writes, pause: total.pause.max(done.pause) };
            client = next;
            anyhow::Ok(())
        });
        next.await?;
        ensure!(processes == NODES.map(|node| harness.cluster.pid(node)), "a node was started again");
        println!(
            "round {round}: a new data key and a new CA in {:.0} s; {} writes so far, the longest without an answer {:.2} s",
            begun.elapsed().as_secs_f64(),
            total.writes,
            total.pause.as_secs_f64()
        );
        if Instant::now() >= end {
            break;
        }
        tokio::time::sleep(ROUND.saturating_sub(begun.elapsed())).await;
    }
    let done = load.stop(&client).await?;
    println!("{} writes, 0 failed, 0 lost, 0 restarts", total.writes + done.writes);
    Ok(())
}

fn start<'a>(client: &Client, rounds: &mut impl Iterator<Item = &'a [RecordId]>) -> anyhow::Result<Load> {
    Ok(Load::start(client, rounds.next().context("more rounds than there are tasks for")?))
}

async fn new_data_key(harness: &Harness, round: u32) -> anyhow::Result<()> {
    let file = harness.folder().join(format!("data-{round}.key"));
    let name = file.to_str().context("a path")?;
    let profile = newest_profile(harness, round - 1);
    let rotate = || zyflow(Some(&profile), &["key", "rotate", "--key", name]);
    until("a new data key", || rotate().is_ok_and(|said| said.code == 0)).await?;
    std::fs::copy(&file, harness.cluster.layout().dir().join("keys/data.key"))?;
    let is_alone =
        || zyflow(Some(&profile), &["key", "status"]).is_ok_and(|said| said.out.lines().count() == 1 + NODES.len());
    // On a busy machine a snapshot takes its time.
    for _ in 0..PATIENCE {
        if until("the end of the old data key", is_alone).await.is_ok() {
            return Ok(());
        }
    }
    anyhow::bail!("the old data key is still needed")
}

fn newest_profile(harness: &Harness, round: u32) -> std::path::PathBuf {
    if round == 0 {
        harness.cluster.layout().profile()
    } else {
        harness.folder().join(format!("client-{round}/client.toml"))
    }
}

/// Both CAs are believed; then all show certificates of the next; then the old one is believed no more.
async fn new_authority(
    harness: &Harness,
    round: u32,
    change_clients: impl AsyncFnOnce(Client) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (files, next) = (Files::of(harness), authority(&format!("CA {round}"))?);
    let both = format!("{}{}", files.read("ca.pem")?, next.pem());
    let folder = harness.folder().join(format!("client-{round}"));
    files.write("ca.pem", &both)?;
    let client = Client::new(&profile(harness, &folder, &next, &both)?)?;
    all_answer(&client, "nodes that believe the next CA").await?;
    files.write_private("ca.key", &next.key().serialize_pem())?;
    for node in NODES {
        files.certify(node, &next, LIFE)?;
    }
    // Somebody who believes the next one alone sees whose certificates the nodes show.
    let only = profile(harness, &harness.folder().join("only"), &next, &next.pem())?;
    all_answer(&Client::new(&only)?, "certificates of the next CA").await?;
    change_clients(client).await?;
    files.write("ca.pem", &next.pem())?;
    check(&zyflow(Some(&folder.join("client.toml")), &["task", "list", "--limit", "1"])?, 0, &[]);
    Ok(())
}

async fn all_answer(client: &Client, what: &str) -> anyhow::Result<()> {
    let end = Instant::now() + 4 * LIFE;
    for node in 0..NODES.len() {
        while let Err(error) = client.node_status(node, Duration::from_secs(2)).await {
            ensure!(Instant::now() < end, "{what}: {error}");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
    Ok(())
}

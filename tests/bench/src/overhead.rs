//! `./x bench --overhead [ROUNDS]`: what a write costs with metrics and traces, as ratios to a cluster without both.
//!
//! The speed of a machine changes by more than that cost from one second to the next. So in each round every cluster gets the same few writes, one
//! cluster after the other in a new order. The processor time of the nodes is counted over whole rounds, and so includes what they put off until
//! later. The second cluster is like the first, and shows what is noise.

use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use futures::future::try_join_all;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use zyflow_client::read::TaskFilter;
use zyflow_client::{Client, Profile, Session};
use zyflow_machine::command::{Body, TaskField};
use zyflow_machine::id::RecordId;
use zyflow_machine::outcome::Outcome;
use zyflow_tests::plenty::NOW;
use zyflow_tests::{Harness, WITHIN, usage};

/// Name, whether it measures, and of how many revisions it traces one.
const CLUSTERS: [(&str, bool, Option<u32>); 4] = [
    ("neither", false, None),
    ("neither, again (the control)", false, None),
    ("metrics, and traces of one revision in 100 (the default)", true, Some(100)),
    ("metrics, and traces of all", true, Some(1)),
];

/// As `zyflow bench` has them.
const CLIENTS: usize = 64;
const CONNECTIONS: NonZeroUsize = NonZeroUsize::new(4).expect("not zero");

/// Writes of each client in one round: a tenth of a second or two.
const WRITES: usize = 24;

/// Rounds are added up to so many blocks, whose spread gives the standard error.
const BLOCKS: u32 = 10;

/// A cluster with its writers.
struct Subject {
    harness: Harness,
    client: Client,
    sessions: Vec<Session>,
    tasks: Vec<RecordId>,
}

/// Seconds that one cluster took for the writes of one block.
#[derive(Clone, Copy, Default)]
struct Cost {
    clock: f64,
    processor: f64,
}

#[tokio::main(flavor = "current_thread")]
pub async fn run(mut args: std::env::Args) -> anyhow::Result<()> {
    let rounds: u32 = args.next().map_or(Ok(120), |rounds| rounds.parse())?;
    ensure!(rounds > 0, "give a number of rounds above 0");
    let rounds = rounds.div_ceil(BLOCKS);
    let collector = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = collector.local_addr()?;
    tokio::spawn(axum::serve(collector, axum::Router::new().fallback(async |_: bytes::Bytes| ())).into_future());
    let mut subjects = Vec::new();
    for (_, measure, one_in) in CLUSTERS {
        let traces = one_in
            .map(|one_in| format!("\n[traces]\nendpoint = \"http://{address}/\"\none_in = {one_in}\n"))
            .unwrap_or_default();
        let mut harness = Harness::start(3).await?;
        harness
            .configure(|config| config.replace("[http]\n", &format!("[http]\nmeasure = {measure}\n")) + &traces)
            .await?;
        subjects.push(Subject::new(harness).await?);
    }
    let (mut random, mut blocks) = (StdRng::seed_from_u64(1), Vec::new());
    // Not counted: sessions are opened, and caches fill.
    block(&subjects, 2, &mut random).await?;
    for number in 1..=BLOCKS {
        let costs = block(&subjects, rounds, &mut random).await?;
        eprintln!("block {number} of {BLOCKS}: processor seconds {:.2?}", costs.map(|cost| cost.processor));
        blocks.push(costs);
    }
    let writes = f64::from(rounds * BLOCKS * u32::try_from(CLIENTS * WRITES)?);
    for (which, (subject, (name, ..))) in subjects.into_iter().zip(CLUSTERS).enumerate() {
        let total = |of: fn(&Cost) -> f64| blocks.iter().map(|costs| of(&costs[which])).sum::<f64>();
        let micros = total(|cost| cost.processor) * 1e6 / writes;
        let time = mean(&blocks, |costs| costs[which].processor / costs[0].processor);
        let rate = mean(&blocks, |costs| costs[0].clock / costs[which].clock);
        println!("{name}:");
        println!("  {micros:.1} µs of the nodes' processor time for a write, {time} times the first");
        println!("  {:.0} writes a second, {rate} times the first", writes / total(|cost| cost.clock));
        subject.harness.cluster.stop().await?;
    }
    Ok(())
}

async fn block(subjects: &[Subject], rounds: u32, random: &mut StdRng) -> anyhow::Result<[Cost; 4]> {
    let (mut costs, mut order) = ([Cost::default(); 4], [0, 1, 2, 3]);
    for (cost, subject) in costs.iter_mut().zip(subjects) {
        cost.processor -= subject.processor_time()?;
    }
    for _ in 0..rounds {
        order.shuffle(random);
        let note = format!("{:032x}", random.random::<u128>()).repeat(8);
        for which in order {
            costs[which].clock += subjects[which].write(&note).await?.as_secs_f64();
        }
    }
    for (cost, subject) in costs.iter_mut().zip(subjects) {
        cost.processor += subject.processor_time()?;
    }
    Ok(costs)
}

/// The mean of a ratio over the blocks, with its standard error.
fn mean(blocks: &[[Cost; 4]], ratio: impl Fn(&[Cost; 4]) -> f64) -> String {
    let count = f64::from(BLOCKS);
    let mean = blocks.iter().map(&ratio).sum::<f64>() / count;
    let variance = blocks.iter().map(|costs| (ratio(costs) - mean).powi(2)).sum::<f64>() / (count - 1.0);
    format!("{mean:.3} ± {:.3}", (variance / count).sqrt())
}

impl Subject {
    async fn new(harness: Harness) -> anyhow::Result<Self> {
        // It makes tasks that no checkout has.
        harness.rate(&["--seconds", "1"])?;
        let client = Client::with_connections(&Profile::load(&harness.cluster.layout().profile())?, CONNECTIONS)?;
        // Learns where the leader is.
        client.node_statuses(WITHIN).await;
        let projects = client.projects(NOW).await?.value;
        let project = projects.iter().find(|row| row.record.name == "bench").context("the project of the benchmark")?;
        let filter =
            TaskFilter { project: Some(project.id), limit: u32::try_from(CLIENTS * WRITES)?, ..TaskFilter::default() };
        let tasks: Vec<_> = client.tasks(NOW, filter).await?.value.tasks.iter().map(|task| task.block.id).collect();
        ensure!(tasks.len() == CLIENTS * WRITES, "there are only {} tasks", tasks.len());
        let sessions = (0..CLIENTS).map(|slot| Session::new(client.clone(), "overhead", slot)).collect();
        Ok(Self { harness, client, sessions, tasks })
    }

    /// Seconds that its nodes have run so far.
    fn processor_time(&self) -> anyhow::Result<f64> {
        let of_node = |node| usage::processor_time(self.harness.cluster.pid(node).context("a node that runs")?);
        Ok((1..=3).map(of_node).sum::<anyhow::Result<Duration>>()?.as_secs_f64())
    }

    /// Gives every task this note, and says how long that took. It ends when SQLite has all, so that the next cluster has the machine to itself.
    async fn write(&self, note: &str) -> anyhow::Result<Duration> {
        let writer = async |(session, tasks): (&Session, &[RecordId])| {
            for task in tasks {
                let fields = vec![TaskField::Note(note.to_owned())];
                let body = Body::SetTask { task: *task, expected: None, fields, mark: None };
                let outcome = session.propose(body, WITHIN).await?;
                ensure!(matches!(outcome, Outcome::Accepted { .. }), "a write was answered by {outcome:?}");
            }
            Ok(())
        };
        let begun = Instant::now();
        try_join_all(self.sessions.iter().zip(self.tasks.chunks(WRITES)).map(writer)).await?;
        let took = begun.elapsed();
        let newest = self.client.projects(NOW).await?.revision.0;
        for node in 0..3 {
            while self.client.node_status(node, WITHIN).await?.flushed < newest {
                ensure!(begun.elapsed() < WITHIN, "SQLite doesn't get the writes");
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        Ok(took)
    }
}

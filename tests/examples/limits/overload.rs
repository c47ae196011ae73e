//! Ten times as many batches as the cluster takes, from callers that don't slow down when they are refused.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use hyper_util::rt::TokioIo;
use tokio::sync::mpsc;
use tonic::transport::{Channel, Endpoint};
use zyflow_api::convert::Call;
use zyflow_api::v1::propose_client::ProposeClient;
use zyflow_api::v1::{ProposeRequest, propose_response};
use zyflow_client::{Profile, Session};
use zyflow_crypto::{Connector, TlsMaterial};
use zyflow_machine::command::{Author, Command};
use zyflow_tests::plenty::{accepted, fill};
use zyflow_tests::usage::memory_mib;
use zyflow_tests::{Harness, WITHIN};

use super::{BATCH, batch, edit};

/// How long a caller waits for a command.
const PATIENCE: Duration = Duration::from_secs(2);

/// Connections with a stream each: enough that their windows don't hold the load back.
const CALLERS: usize = 16;

/// Edits by which it is found out what the cluster takes.
const TRIAL_EDITS: usize = 200_000;

/// It is normal again once a batch takes less than this.
const NORMAL: Duration = Duration::from_millis(20);

pub async fn run(seconds: u32) -> anyhow::Result<()> {
    let mut harness = Harness::start(3).await?;
    let leader = harness.cluster.wait_for_leader().await?;
    let pid = harness.cluster.pid(leader).context("it runs")?;
    let tasks = fill(harness.cluster.client(), 10_000).await?;
    let rate = edit(&harness, &tasks, 0..TRIAL_EDITS).await?;
    println!("before: {rate:.0} edits a second, the leader has {} MiB", memory_mib(pid)?.0);

    let profile = Profile::load(&harness.cluster.layout().profile_of(leader))?;
    let (begun, mut callers, mut listeners) = (Instant::now(), Vec::new(), Vec::new());
    for _ in 0..CALLERS {
        let (caller, requests) = mpsc::unbounded_channel();
        listeners.push(tokio::spawn(call(connect(&profile)?, requests, begun)));
        callers.push(caller);
    }
    let apart = Duration::from_secs_f64(f64::from(u32::try_from(BATCH)?) / (10.0 * rate));
    let (mut due, mut sent) = (Duration::ZERO, 0);
    for second in 1..=seconds {
        while due.as_secs() < second.into() {
            tokio::time::sleep_until((begun + due).into()).await;
            let command = Command { request: None, author: Author::default(), body: batch(&tasks, sent * BATCH) };
            // The number of a call is the time at which it was due.
            let call =
                Call { call: u64::try_from(due.as_micros())?, deadline: Some(PATIENCE), command, is_last: false };
            callers[sent % CALLERS].send(call.into())?;
            (due, sent) = (due + apart, sent + 1);
        }
        if second.is_multiple_of(10) {
            println!("after {second} s: the leader has {} MiB", memory_mib(pid)?.0);
        }
    }
    drop(callers);

    let session = Session::new(harness.cluster.client().clone(), "probe", 0);
    let end = begun + due;
    let mut took = NORMAL;
    while took >= NORMAL {
        ensure!(end.elapsed() < WITHIN, "a batch still takes {took:?}, {WITHIN:?} after the load has ended");
        let since = Instant::now();
        accepted(&session, batch(&tasks, 0)).await?;
        took = since.elapsed();
    }
    println!("normal again after {:.1?}; the leader had {} MiB at most", end.elapsed(), memory_mib(pid)?.1);
    let mut all: BTreeMap<String, Vec<Duration>> = BTreeMap::new();
    for listener in listeners {
        for (answer, took) in listener.await?? {
            all.entry(answer).or_default().push(took);
        }
    }
    for (answer, mut times) in all {
        times.sort_unstable();
        let [p50, p99] = [50, 99].map(|percent| times[times.len() * percent / 100]);
        println!("{answer}: {} of {sent} batches, p50 {p50:.1?}, p99 {p99:.1?}", times.len());
    }
    ensure!(harness.cluster.wait_for_leader().await? == leader, "the load has cost the cluster its leader");
    Ok(harness.cluster.stop().await?)
}

/// Not through the client library, which would hide refusals by trying again.
fn connect(profile: &Profile) -> anyhow::Result<Channel> {
    let connector = Connector::new(TlsMaterial::load(&profile.tls_files(), Some(&profile.cluster))?);
    let address = profile.endpoints[0].clone();
    Ok(Endpoint::from_static("http://node").connect_with_connector_lazy(tower::service_fn(move |_| {
        let (connector, address) = (connector.clone(), address.clone());
        async move { connector.connect(&address, None).await.map(TokioIo::new) }
    })))
}

/// Sends the requests, and gives how each was answered and how long after it was due.
async fn call(
    channel: Channel,
    mut requests: mpsc::UnboundedReceiver<ProposeRequest>,
    begun: Instant,
) -> anyhow::Result<Vec<(String, Duration)>> {
    let requests = futures::stream::poll_fn(move |context| requests.poll_recv(context));
    let mut responses = ProposeClient::new(channel).propose(requests).await?.into_inner();
    let mut answers = Vec::new();
    while let Some(response) = responses.message().await? {
        let answer = match response.result.context("an empty answer")? {
            propose_response::Result::Outcome(_) => "Decided".to_owned(),
            propose_response::Result::Error(error) => format!("{:?}", error.code()),
        };
        answers.push((answer, begun.elapsed().saturating_sub(Duration::from_micros(response.call))));
    }
    Ok(answers)
}

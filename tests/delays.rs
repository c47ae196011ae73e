//! Heartbeats, votes and commits never wait for large things to be done: a timer on the consensus thread of each node rings in time meanwhile.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::ensure;
use zyflow_client::Session;
use zyflow_machine::command::Body;
use zyflow_tests::delays::{delay, http_ports};
use zyflow_tests::plenty::{NOW, accepted, extend_change, fill_change};
use zyflow_tests::{Harness, check};

/// Tasks of the change that comes and goes.
const TASKS: usize = 60_000;

/// Tasks in one request. Decoding and sealing a request are the consensus thread's work, and for all tasks at once they alone take more than
/// [`LATE`] in a development build. `./x bench --delays` measures that case.
const PART: usize = 3_000;

/// Later than this is late.
const LATE: Duration = Duration::from_millis(100);

/// On a busy machine each thread is late now and then. One that is held is late every time.
const TRIES: usize = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_commands_hold_no_consensus_thread() -> anyhow::Result<()> {
    let mut all = Vec::new();
    for _ in 0..TRIES {
        let longest = longest_delay().await?;
        if longest < LATE {
            return Ok(());
        }
        all.push(longest);
    }
    anyhow::bail!("a consensus thread was held each time: {all:?}")
}

/// Makes a large change, deletes it, and rolls both back, while all digests are compared without a pause.
async fn longest_delay() -> anyhow::Result<Duration> {
    let harness = Harness::start(3).await?;
    let client = harness.cluster.client();
    let session = Session::new(client.clone(), "filler".to_owned(), 0);
    let project = accepted(&session, Body::CreateProject { name: "large".to_owned(), files: Vec::new() }).await?[0];
    let before = client.revision(NOW).await?.to_string();
    let change = fill_change(&session, project, "tasks.md", 0..PART).await?[0];
    for first in (PART..TASKS).step_by(PART) {
        extend_change(&session, change, first..first + PART).await?;
    }
    let made = client.revision(NOW).await?;
    accepted(&session, Body::DeleteChange { change, base: made }).await?;
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let verifying = scope.spawn(|| {
            let verify = || harness.zyflow(&["--timeout", "5m", "verify"]).map(|said| check(&said, 0, &[]));
            while !is_done.load(Ordering::Relaxed) {
                verify()?;
            }
            anyhow::Ok(())
        });
        let roll = |to: &str| harness.zyflow(&["--timeout", "5m", "rollback", to, "--yes"]);
        let back = [made.to_string(), before].map(|to| roll(&to));
        is_done.store(true, Ordering::Relaxed);
        back.into_iter().try_for_each(|said| said.map(|said| check(&said, 0, &[])))?;
        ensure!(verifying.join().is_ok_and(|verified| verified.is_ok()), "verify failed");
        anyhow::Ok(())
    })?;
    let mut longest = Duration::ZERO;
    for port in http_ports(&harness)? {
        longest = delay(port).await?.max(longest);
    }
    Ok(longest)
}

//! Large commands are applied off the consensus thread, so heartbeats, votes and commits do not wait for them.
//!
//! The check compares CPU times, which hold on a busy machine. The delay itself is a speed target.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use zyflow_client::Session;
use zyflow_machine::command::Body;
use zyflow_tests::delays::{delay, http_ports};
use zyflow_tests::plenty::{NOW, accepted, extend_change, fill_change};
use zyflow_tests::usage::{main_thread_time, processor_time};
use zyflow_tests::{Harness, check};

/// Tasks of the change that comes and goes.
const TASKS: usize = 60_000;

/// Tasks in one request. Decoding and sealing a request are the consensus thread's work, and for all tasks at once they alone take more than
/// [`LATE`] in a development build. `./x bench --delays` measures that case.
const PART: usize = 3_000;

/// Later than this is late.
const LATE: Duration = Duration::from_millis(100);

/// The consensus thread's largest share of a node's CPU time while large commands are applied.
/// It is about 0.1, and above 0.5 if they are applied on that thread.
const CPU_SHARE_MAX: f64 = 0.25;

/// Makes a large change, deletes it, and restores it. Then rolls back and forth while all digests are compared without a pause.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_commands_hold_no_consensus_thread() -> anyhow::Result<()> {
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
    let cpu_before = cpu_times(&harness)?;
    accepted(&session, Body::DeleteChange { change, base: made }).await?;
    let roll = |to: &str| harness.zyflow(&["--timeout", "5m", "rollback", to, "--yes"]);
    check(&roll(&made.to_string())?, 0, &[]);
    // Waits until every node has applied both.
    check(&harness.zyflow(&["--timeout", "5m", "verify"])?, 0, &[]);
    for (before, after) in cpu_before.iter().zip(cpu_times(&harness)?) {
        let (consensus, all) = (after.0.saturating_sub(before.0), after.1.saturating_sub(before.1));
        println!("the consensus thread used {consensus:?} of {all:?}");
        ensure!(consensus < all.mul_f64(CPU_SHARE_MAX), "large commands ran on the consensus thread");
    }

    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let verifying = scope.spawn(|| {
            let verify = || harness.zyflow(&["--timeout", "5m", "verify"]).map(|said| check(&said, 0, &[]));
            while !is_done.load(Ordering::Relaxed) {
                verify()?;
            }
            anyhow::Ok(())
        });
        let back = [before, made.to_string()].map(|to| roll(&to));
        is_done.store(true, Ordering::Relaxed);
        back.into_iter().try_for_each(|said| said.map(|said| check(&said, 0, &[])))?;
        ensure!(verifying.join().is_ok_and(|verified| verified.is_ok()), "verify failed");
        anyhow::Ok(())
    })?;
    for port in http_ports(&harness)? {
        zyflow_testkit::speed_target("the longest wait on a consensus thread", delay(port).await?, LATE);
    }
    Ok(())
}

/// For each node, the CPU time of its consensus thread and of all its threads.
fn cpu_times(harness: &Harness) -> anyhow::Result<Vec<(Duration, Duration)>> {
    let times = |node| {
        let pid = harness.cluster.pid(node).context("the node is running")?;
        Ok((main_thread_time(pid)?, processor_time(pid)?))
    };
    harness.cluster.layout().node_ids().map(times).collect()
}

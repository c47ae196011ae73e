//! Workers that share one profile never get the same task.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use anyhow::Context;
use serde_json::Value;
use zyflow_tests::plenty::fill;
use zyflow_tests::{Harness, binary, check, said};

const WORKERS: usize = 12;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simultaneous_workers_of_one_profile_get_different_tasks() -> anyhow::Result<()> {
    let harness = Harness::start(3).await?;
    let rounds: [&[&str]; 3] = [&[], &["--only"], &["--consistency", "local"]];
    fill(harness.cluster.client(), rounds.len() * WORKERS).await?;
    let mut claimed = BTreeSet::new();
    for options in rounds {
        let mut next = Command::new(binary("zyflow")?);
        next.arg("--profile").arg(harness.cluster.layout().profile());
        next.args(["-o", "json", "task", "next", "--claim"]).args(options);
        next.stdout(Stdio::piped()).stderr(Stdio::piped());
        let workers: Vec<_> = (0..WORKERS).map(|_| next.spawn()).collect();
        for worker in workers {
            let output = said(&worker?.wait_with_output()?)?;
            check(&output, 0, &[]);
            let task: Value = serde_json::from_str(&output.out)?;
            let id = task["id"].as_str().context("a task id")?;
            assert!(claimed.insert(id.to_owned()), "task {id} was given out twice with {options:?}");
        }
    }
    Ok(())
}

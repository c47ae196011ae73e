//! `jepsen test-all`: each fault, or each pair of faults, in a run of its own, and one line about each.

use std::ffi::OsString;
use std::process::ExitCode;

use anyhow::ensure;
use tokio_util::sync::CancellationToken;

use super::{Again, TestArgs, code, faults, run_again, show_runs};
use crate::checkers::Recovery;
use crate::faults::Fault;
use crate::report::grouped;
use crate::report::runs::{Run, Runs};
use crate::run::Results;
use crate::verdict::Holds;

pub(super) async fn run(test: &TestArgs, stopped: &CancellationToken) -> anyhow::Result<ExitCode> {
    ensure!(test.script.is_none(), "`test-all` runs no scripts: write `jepsen test --script NAME`");
    let chosen = chosen(test)?;
    ensure!(!chosen.is_empty(), "there is nothing to run: name a fault, or two with --together");
    let (mut runs, mut operations, mut count) = (Vec::new(), 0, 0);
    for (number, faults) in chosen.iter().enumerate() {
        let name = faults.iter().map(|fault| fault.name()).collect::<Vec<_>>().join("+");
        let what = faults.iter().map(|fault| fault.describe()).collect::<Vec<_>>().join("; ");
        println!("\n{name} ({} of {}): {what}", number + 1, chosen.len());
        let arguments = |again: &mut Again| {
            again.args(arguments(test, faults));
        };
        let Some((folder, results)) = run_again(arguments, &test.place.dir.join(&name), stopped).await? else {
            runs.push(Run { holds: Holds::Unknown, name, folder: None, cells: vec!["the run failed".to_owned()] });
            continue;
        };
        (operations, count) = (operations + results.operations, count + results.recoveries.len());
        runs.push(Run { holds: results.holds(), name, folder: Some(folder), cells: figures(&results) });
    }
    let holds = runs.iter().map(|run| run.holds).max().unwrap_or(Holds::Unknown);
    runs.push(Run { holds, name: "all".to_owned(), folder: None, cells: vec![grouped(operations), grouped(count)] });
    let columns = &["holds", "fault", "done", "faults", "pause", "back", "answered"];
    show_runs(&Runs { title: "Each fault under load", columns, lines: runs }, &test.place.dir, "report.html")?;
    Ok(code(holds))
}

/// The faults of each run.
fn chosen(test: &TestArgs) -> anyhow::Result<Vec<Vec<Fault>>> {
    let has_agents = test.agents > 0 && test.place.on.is_none();
    let needs_more = |fault: &Fault| {
        (*fault == Fault::Upgrade && test.place.released.is_none()) || (matches!(fault, Fault::Agent(_)) && !has_agents)
    };
    let faults: Vec<Fault> = if test.faults.is_empty() {
        // The released program has no agents, and no node of it is replaced: it is in no pair.
        let is_alone = |fault: &Fault| test.together && *fault == Fault::Upgrade;
        Fault::ALL.into_iter().filter(|fault| !needs_more(fault) && !is_alone(fault)).collect()
    } else {
        faults(test)?
    };
    if !test.together {
        return Ok(faults.into_iter().map(|fault| vec![fault]).collect());
    }
    let with_later = |(at, one): (usize, &Fault)| faults[at + 1..].iter().map(|other| vec![*one, *other]).collect();
    Ok(faults.iter().enumerate().flat_map::<Vec<_>, _>(with_later).collect())
}

fn figures(results: &Results) -> Vec<String> {
    let longest = |time: fn(&Recovery) -> u64| results.recoveries.iter().map(time).max().unwrap_or_default();
    vec![
        grouped(results.operations),
        grouped(results.recoveries.len()),
        format!("{} ms", longest(|recovery| recovery.pause_ms)),
        format!("{} ms", longest(|recovery| recovery.back_ms)),
        results.answered_percent.map(|percent| format!("{percent}%")).unwrap_or_default(),
    ]
}

/// What `test` is told for one run.
fn arguments(test: &TestArgs, faults: &[Fault]) -> Vec<OsString> {
    let mut arguments: Vec<OsString> =
        faults.iter().flat_map(|fault| ["--fault".into(), fault.name().into()]).collect();
    let numbers = [
        ("--seconds", test.seconds),
        ("--every", test.every),
        ("--rate", test.rate.into()),
        ("--seed", test.seed),
        ("--nodes", test.nodes),
        ("--agents", test.agents),
    ];
    for (option, number) in numbers {
        arguments.extend([option.into(), number.to_string().into()]);
    }
    arguments.extend(test.together.then(|| "--together".into()));
    arguments.extend(test.failover.then(|| "--failover".into()));
    for workload in &test.workloads {
        arguments.extend(["--workload".into(), workload.name().into()]);
    }
    // The other faults are for today's program.
    let released = test.place.released.as_ref().filter(|_| faults.contains(&Fault::Upgrade));
    for (option, path) in [("--on", test.place.on.as_ref()), ("--released", released)] {
        if let Some(path) = path {
            arguments.extend([option.into(), path.into()]);
        }
    }
    arguments
}

//! Tests of the tests: bugs are planted in the nodes, one after the other, and each has to be found by the checks that it is for.

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, ensure};
use tokio_util::sync::CancellationToken;
use zyflow_machine::planted::Bug;

use super::{Again, code, run_again, show_runs};
use crate::report::runs::{Run, Runs};
use crate::verdict::Holds;

/// What is left to chance differs from run to run; a check that needs more luck than this finds nothing in practice.
const RUNS_MAX: u64 = 3;

/// What brings a bug to light, and which checks may see it.
struct Search {
    bug: Bug,
    arguments: &'static str,
    checkers: &'static [&'static str],
}

/// How each bug is looked for.
const SEARCHES: [Search; Bug::ALL.len()] = [
    Search {
        bug: Bug::LogNotSynced,
        arguments: "--workload register --workload set --nodes 5 --script all-power",
        // Nodes that have lost what they had promised to keep are refused by the others.
        checkers: &["comes-back", "order", "versions", "linearizable", "set"],
    },
    Search {
        bug: Bug::StaleRead,
        arguments: "--workload register --fault partition-leader-in-minority",
        checkers: &["order", "linearizable"],
    },
    Search {
        bug: Bug::ExpectedIgnored,
        arguments: "--workload bank --workload append --fault none",
        checkers: &["bank", "serializable"],
    },
    Search { bug: Bug::GroupHalfDone, arguments: "--workload bank --fault none", checkers: &["bank"] },
    Search {
        bug: Bug::RetryDoneTwice,
        arguments: "--workload set --rate 1500 --nodes 5 --script leaders-die",
        checkers: &["set"],
    },
    Search { bug: Bug::TaskTakenTwice, arguments: "--workload claims --fault none", checkers: &["claims"] },
    Search { bug: Bug::SameNameRenews, arguments: "--workload queue --fault partition-one", checkers: &["queue"] },
    Search { bug: Bug::RightKept, arguments: "--workload rights --fault partition-one", checkers: &["rights"] },
    Search {
        bug: Bug::EventRepeated,
        arguments: "--workload watch --nodes 5 --script leaders-die",
        checkers: &["watch"],
    },
    Search { bug: Bug::RowMissing, arguments: "--workload register --fault none", checkers: &["digests", "versions"] },
    Search { bug: Bug::NoSecondLook, arguments: "--workload files --fault none", checkers: &["files"] },
    Search { bug: Bug::FileInParts, arguments: "--workload files --fault none", checkers: &["files"] },
    Search { bug: Bug::TextInClear, arguments: "--workload files --fault none", checkers: &["sealed"] },
    Search {
        bug: Bug::TombstoneTooEarly,
        // Most cuts are pasted within the debounce time, and so are never synced as a deletion.
        arguments: "--workload files --fault none --seconds 120",
        checkers: &["identity"],
    },
    Search {
        bug: Bug::SnapshotWithoutSessions,
        arguments: "--workload register --rate 400 --fault snapshot",
        // A node that differs from the majority stops serving.
        checkers: &["digests", "comes-back", "panics", "versions", "linearizable"],
    },
];

/// Looks for each bug in up to [`RUNS_MAX`] runs.
pub(super) async fn run(
    planted: &Path,
    only: &[String],
    dir: &Path,
    stopped: &CancellationToken,
) -> anyhow::Result<ExitCode> {
    let planted = planted.canonicalize().with_context(|| format!("find {}", planted.display()))?;
    let known = |name: &String| Bug::ALL.iter().any(|bug| bug.name() == name);
    let names = || Bug::ALL.map(Bug::name).join(", ");
    if let Some(unknown) = only.iter().find(|name| !known(name)) {
        anyhow::bail!("there is no bug `{unknown}`: write one of {}", names());
    }
    let mut runs = Vec::new();
    for search in SEARCHES.iter().filter(|search| only.is_empty() || only.iter().any(|name| name == search.bug.name()))
    {
        runs.push(look(search, &planted, &dir.join(search.bug.name()), stopped).await?);
    }
    let (found, all) = (runs.iter().filter(|run| run.holds == Holds::Yes).count(), runs.len());
    let holds = if found == all { Holds::Yes } else { Holds::No };
    runs.push(Run { holds, name: format!("{found} of {all}"), folder: None, cells: Vec::new() });
    let columns = &["found", "bug", "run", "check", "what it saw"];
    show_runs(
        &Runs { title: "Injected bugs, and the checks that found them", columns, lines: runs },
        dir,
        "self-test.html",
    )?;
    Ok(code(holds))
}

/// What found it, and in which run.
async fn look(search: &Search, planted: &Path, dir: &Path, stopped: &CancellationToken) -> anyhow::Result<Run> {
    let name = search.bug.name().to_owned();
    for seed in 1..=RUNS_MAX {
        println!("\n{}, run {seed}", search.bug.name());
        let arguments = |again: &mut Again| {
            for (option, default) in [("--seconds", "20"), ("--agents", "0"), ("--nodes", "3")] {
                if !search.arguments.contains(option) {
                    again.args([option, default]);
                }
            }
            again.args(search.arguments.split(' ')).arg("--seed").arg(seed.to_string());
            again.env("ZYFLOWD", planted).env("ZYFLOW_PLANTED", search.bug.name());
        };
        let Some((folder, results)) = run_again(arguments, dir, stopped).await? else { continue };
        let no = results.verdicts.iter().filter(|verdict| verdict.holds == Holds::No);
        let found = no.clone().find(|verdict| search.checkers.contains(&verdict.checker.as_str()));
        if let Some(verdict) = found {
            let saw = verdict.reason.lines().next().unwrap_or_default().to_owned();
            let cells = vec![seed.to_string(), verdict.checker.clone(), saw];
            return Ok(Run { holds: Holds::Yes, name, folder: Some(folder), cells });
        }
        let others: Vec<&str> = no.map(|verdict| verdict.checker.as_str()).collect();
        ensure!(others.is_empty(), "other checks fail where {name} is planted: {}", others.join(", "));
    }
    Ok(Run { holds: Holds::No, name, folder: None, cells: vec![format!("none of {RUNS_MAX}")] })
}

//! `zyflow cluster upgrade`: which members are ready for what is new in this release, and when it is used.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::{Value, json};
use tokio::time::timeout;
use zyflow_api::v1;
use zyflow_api::v1::upgrade_request::Action;
use zyflow_sdk::{Code, Failure};

use super::cluster::{Admin, at_leader, everyone};
use super::context::Context;
use super::report::{Output, Report};

/// How often is looked whether the cluster has got there.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// How long a node may seem not to be ready before it counts as in the way.
const UNREADY_MAX: Duration = Duration::from_secs(3);

/// How long the leader may take to hear that members hold, or don't any more: they say it with their next heartbeats.
const KNOWN_MAX: Duration = Duration::from_secs(3);

#[derive(Debug, Args)]
pub(super) struct UpgradeArgs {
    /// Start using the new features as soon as every node is ready, without the usual delay; the old release can't be used afterwards.
    #[arg(long, conflicts_with_all = ["hold", "release"])]
    now: bool,
    /// Don't use the new features yet, so that every node can go back to the old release.
    #[arg(long, conflicts_with = "release")]
    hold: bool,
    /// End --hold.
    #[arg(long)]
    release: bool,
}

impl UpgradeArgs {
    /// For a cluster that was made just now: it has no older program to go back to.
    pub(super) const NOW: Self = Self { now: true, hold: false, release: false };
}

pub(super) async fn run(context: &Context, args: &UpgradeArgs) -> Result<Report, Failure> {
    if args.hold || args.release {
        return hold(context, args.hold).await;
    }
    let mut found = ask(context, if args.now { Action::Now } else { Action::Unspecified }).await?;
    if args.now {
        let next = found.members.iter().map(|member| member.knows).max().unwrap_or_default();
        let since = Instant::now();
        let mut ready = since;
        while found.level < next {
            let reason = in_the_way(&found);
            if reason.is_none() {
                ready = Instant::now();
            }
            // A node that has just been started isn't heard for a moment.
            if let Some(reason) = reason.filter(|_| ready.elapsed() > UNREADY_MAX) {
                return Err(Failure::new(
                    Code::Upgrade,
                    format!("the cluster stays at level {}: {reason}", found.level),
                ));
            }
            if since.elapsed() > context.within() {
                let message =
                    "the cluster hasn't reached the next level yet: `zyflow cluster upgrade` shows when it has";
                return Err(Failure::new(Code::Upgrade, message));
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
            // Again each time: another node may lead by now.
            found = ask(context, Action::Now).await?;
        }
    }
    let items = found.members.iter().map(|member| shown(&found, member)).collect();
    let columns = &["node", "state", "level", "due_in"];
    Ok(Output::List { columns, items, revision: None }.into())
}

async fn ask(context: &Context, action: Action) -> Result<v1::UpgradeResponse, Failure> {
    let call = |mut admin: Admin, _timeout_ms| async move {
        admin.upgrade(v1::UpgradeRequest { action: action.into() }).await
    };
    at_leader(context, call).await
}

/// The first member that isn't ready for the next level, and why.
fn in_the_way(found: &v1::UpgradeResponse) -> Option<String> {
    let is_ready =
        |member: &&v1::upgrade_response::Member| member.answers && !member.holds && member.knows > found.level;
    let member = found.members.iter().find(|member| !is_ready(member))?;
    Some(format!("node {} {}", member.node_id, state(found, member)))
}

/// Tells every member that answers. One that doesn't keeps the cluster at its level anyway, for as long as it is a member.
async fn hold(context: &Context, hold: bool) -> Result<Report, Failure> {
    let action = if hold { Action::Hold } else { Action::Release };
    let (client, statuses) = everyone(context, context.within()).await?;
    let newest = statuses.iter().flatten().max_by_key(|status| (status.term, status.applied));
    let mut silent: Vec<u64> =
        newest.into_iter().flat_map(|status| &status.members).map(|member| member.node_id).collect();
    let (mut items, mut told) = (Vec::new(), BTreeSet::new());
    for (endpoint, status) in statuses.iter().enumerate() {
        let Ok(status) = status else { continue };
        let call = |mut admin: Admin| async move { admin.upgrade(v1::UpgradeRequest { action: action.into() }).await };
        let answer = client.admin(endpoint, context.within(), call).await?;
        silent.retain(|node| *node != status.node_id);
        told.insert(status.node_id);
        items.push(json!({ "node": status.node_id, "holds": hold, "level": answer.level }));
    }
    // Without a leader nobody knows of all, and the members hold all the same.
    let _ = timeout(KNOWN_MAX, known(context, &told, hold)).await;
    let failure = (!silent.is_empty()).then(|| {
        let nodes = silent.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let message = if hold {
            format!("node {nodes} doesn't answer. The cluster stays at its level without it; repeat this command when it is back")
        } else {
            format!("node {nodes} doesn't answer. The cluster stays at its level without it; if it was told to hold too, repeat this command \
                     when it is back")
        };
        Failure::new(Code::Connect, message)
    });
    Ok(Report { output: Output::List { columns: &["node", "holds", "level"], items, revision: None }, failure })
}

/// Waits until the leader, which `zyflow cluster upgrade` asks, has heard from those that were told.
async fn known(context: &Context, told: &BTreeSet<u64>, hold: bool) -> Result<(), Failure> {
    while !is_known(&ask(context, Action::Unspecified).await?, told, hold) {
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
    Ok(())
}

fn is_known(found: &v1::UpgradeResponse, told: &BTreeSet<u64>, hold: bool) -> bool {
    let mut members = found.members.iter().filter(|member| told.contains(&member.node_id));
    members.all(|member| member.holds == hold) && !(hold && found.due_in_ms.is_some())
}

fn state(found: &v1::UpgradeResponse, member: &v1::upgrade_response::Member) -> &'static str {
    if !member.answers {
        "doesn't answer: start it, or remove it"
    } else if member.holds {
        "holds the cluster at its level: `zyflow cluster upgrade --release` ends that"
    } else if member.knows <= found.level && found.members.iter().any(|other| other.knows > member.knows) {
        "runs an older program: update it"
    } else if member.knows > found.level {
        "ready"
    } else {
        "up to date"
    }
}

fn shown(found: &v1::UpgradeResponse, member: &v1::upgrade_response::Member) -> Value {
    json!({
        "node": member.node_id,
        "state": state(found, member),
        "level": found.level,
        "knows": member.answers.then_some(member.knows),
        "promised": member.answers.then_some(member.promised),
        "holds": member.holds,
        "due_in": found.due_in_ms.map(|millis| format!("{} s", Duration::from_millis(millis).as_secs())),
        "due_in_ms": found.due_in_ms,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_is_known_once_the_leader_shows_it() {
        let member =
            |node_id, holds| v1::upgrade_response::Member { node_id, answers: true, holds, ..Default::default() };
        let found = |holds, due_in_ms| v1::UpgradeResponse {
            level: 1,
            members: vec![member(1, holds), member(2, true), member(3, false)],
            due_in_ms,
        };
        let told = BTreeSet::from([1, 2]);
        assert!(!is_known(&found(false, None), &told, true));
        assert!(!is_known(&found(true, Some(581_000)), &told, true));
        assert!(is_known(&found(true, None), &told, true));
        assert!(is_known(&found(false, Some(581_000)), &BTreeSet::from([1, 3]), false));
    }

    #[test]
    fn each_member_says_what_keeps_the_level() {
        let member =
            |answers, knows, holds| v1::upgrade_response::Member { answers, knows, holds, ..Default::default() };
        let members =
            vec![member(true, 2, false), member(true, 1, false), member(true, 2, true), member(false, 1, false)];
        let found = v1::UpgradeResponse { level: 1, members, due_in_ms: None };
        let states: Vec<_> = found.members.iter().map(|member| shown(&found, member)["state"].clone()).collect();
        assert_eq!(states[0], "ready");
        for (at, word) in [(1, "older program"), (2, "holds"), (3, "doesn't answer")] {
            assert!(states[at].as_str().is_some_and(|state| state.contains(word)), "{states:?}");
        }
        let done = v1::UpgradeResponse { level: 2, members: vec![member(true, 2, false)], due_in_ms: None };
        assert_eq!(shown(&done, &done.members[0])["state"], "up to date");
    }
}

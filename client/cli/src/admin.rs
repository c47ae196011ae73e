//! `zyflow status`, `zyflow doctor`.

use std::collections::BTreeSet;
use std::time::SystemTime;

use serde_json::{Value, json};
use zyflow_api::v1;
use zyflow_api::v1::auth_client::AuthClient;
use zyflow_crypto::Validity;
use zyflow_machine::record::CLIENTS;
use zyflow_sdk::{Client, ClientError, Code, Failure, Profile};
use zyflow_stdx::time;

use super::checkout::Keeper;
use super::context::Context;
use super::quorum::{Statuses, availability, leader};
use super::render::wording::count;
use super::report::{Output, Report};
use crate::checkout::health;

/// More revisions than this between a node's memory and its SQLite, and `doctor` says so: a second of heavy writing.
const LAG_REVISIONS_MAX: u64 = 20_000;

const HOUR_MS: u64 = 60 * 60 * 1_000;

const DAY_MS: u64 = 24 * HOUR_MS;

pub(super) async fn status(context: &Context) -> Result<Report, Failure> {
    let client = context.client()?;
    let statuses = client.node_statuses(context.within()).await;
    let items = nodes(client.endpoints(), &statuses);
    let failure = availability(&statuses).or_else(|| write_obstacle(&statuses));
    for status in statuses.iter().flatten() {
        for v1::Breaker { service, state } in status.breakers.iter().filter(|breaker| breaker.state != "closed") {
            context.remark(&format!(
                "node {}: recent calls to its {service} failed, so the circuit breaker is {state}. See the node's log; `zyflow cluster reset-breakers` retries now",
                status.node_id
            ));
        }
    }
    let columns =
        &["node", "endpoint", "role", "leader", "term", "committed", "applied", "durable", "flushed", "error"];
    Ok(Report { output: Output::List { columns, items, revision: None }, failure })
}

/// `zyflow cluster reset-breakers`: on the node of `--node`, else on all of the profile.
pub(super) async fn reset_breakers(context: &Context) -> Result<Report, Failure> {
    let (client, only) = (context.client()?, context.node()?);
    let (mut items, mut failure) = (Vec::new(), None);
    for (node, endpoint) in client.endpoints().enumerate().filter(|(node, _)| only.is_none_or(|only| only == *node)) {
        let reset = client.admin(node, context.within(), |mut admin| async move {
            admin.reset_breakers(v1::ResetBreakersRequest {}).await
        });
        match reset.await {
            Ok(answer) => items.extend(
                answer
                    .breakers
                    .iter()
                    .map(|was| json!({ "endpoint": endpoint, "service": was.service, "was": was.state })),
            ),
            Err(error) => failure = Some(error.into()),
        }
    }
    if items.is_empty() && failure.is_none() {
        context.remark("no node uses an outside service, so there is no breaker");
    }
    Ok(Report { output: Output::List { columns: &["endpoint", "service", "was"], items, revision: None }, failure })
}

/// Why no node can commit a write, although there is a leader.
fn write_obstacle(statuses: &Statuses) -> Option<Failure> {
    let obstacles: Option<Vec<_>> = statuses.iter().flatten().map(|status| status.write_obstacle.clone()).collect();
    Some(Failure::new(Code::NoQuorum, obstacles?.into_iter().next()?))
}

/// Risks that an administrator may have chosen, so they don't fail `doctor`.
fn warning(what: &str, text: &str) -> Value {
    json!({ "ok": true, "warning": true, "what": what, "finding": format!("warning: {text}") })
}

fn lone_signer(answering: &[&v1::NodeStatusResponse]) -> Option<Value> {
    let signers: Vec<_> = answering.iter().filter(|status| status.signs != Some(false)).collect();
    let ([only], 2..) = (&signers[..], answering.len()) else { return None };
    let text = format!(
        "of the nodes that answer, only node {} can issue and renew certificates: give another one ca.key and a section [join]",
        only.node_id
    );
    Some(warning("invitations", &text))
}

fn breakers(all: &[v1::Breaker]) -> Value {
    all.iter().map(|breaker| (breaker.service.clone(), breaker.state.clone())).collect()
}

/// All nodes, with one leader at most: what a node that was cut off takes for one isn't shown.
fn nodes<'a>(endpoints: impl Iterator<Item = &'a str>, statuses: &Statuses) -> Vec<Value> {
    let leader = leader(statuses);
    let shown = |(endpoint, status): (&str, &Result<v1::NodeStatusResponse, ClientError>)| {
        let told = status.as_ref().ok().and_then(|status| status.leader.as_ref()).map(|leader| leader.node_id);
        node(endpoint, status, told.filter(|told| Some(*told) == leader))
    };
    endpoints.zip(statuses).map(shown).collect()
}

/// One that was elected, and has been replaced or hears no majority, is a candidate.
fn shown_role(status: &v1::NodeStatusResponse, leader: Option<u64>) -> v1::NodeRole {
    let role = status.role();
    if role == v1::NodeRole::Leader && leader != Some(status.node_id) { v1::NodeRole::Candidate } else { role }
}

fn node(endpoint: &str, status: &Result<v1::NodeStatusResponse, ClientError>, leader: Option<u64>) -> Value {
    match status {
        Ok(status) => json!({
            "node": status.node_id,
            "endpoint": endpoint,
            "role": role(shown_role(status, leader)),
            "leader": leader,
            "term": status.term,
            "last_log_index": status.last_log_index,
            "committed": status.committed,
            "applied": status.applied,
            "durable": status.durable,
            "flushed": status.flushed,
            "backlog_ops": status.backlog_ops,
            "millis_since_quorum_ack": status.millis_since_quorum_ack,
            "cluster": status.cluster,
            "lineage": status.lineage,
            "version": status.version,
            "data": status.data,
            "uptime_ms": status.uptime_ms,
            "certificate_days_left": status.certificate.map(|certificate| left(certificate) / DAY_MS),
            "breakers": breakers(&status.breakers),
            "error": status.fatal,
            "write_obstacle": status.write_obstacle,
            "vault_problem": status.vault_problem,
        }),
        Err(error) => json!({ "node": null, "endpoint": endpoint, "role": "unreachable", "error": error.to_string() }),
    }
}

fn role(role: v1::NodeRole) -> &'static str {
    match role {
        v1::NodeRole::Unspecified => "unknown",
        v1::NodeRole::Leader => "leader",
        v1::NodeRole::Follower => "follower",
        v1::NodeRole::Candidate => "candidate",
        v1::NodeRole::Learner => "learner",
        v1::NodeRole::Stopped => "stopped",
    }
}

/// Checks that need no rights and change nothing.
pub(super) async fn doctor(context: &Context) -> Result<Report, Failure> {
    let client = context.client()?;
    let statuses = client.node_statuses(context.within()).await;
    let mut items = vec![finding("profile and certificates", own_certificate(&context.profile()?))];
    if let Some(Err(refusal)) = statuses.first()
        && statuses.iter().all(|status| status.as_ref().is_err_and(|error| error.code() == Code::Denied))
    {
        items[0] = finding("profile and certificates", Err(format!("every node refuses this certificate: {refusal}")));
    }
    let members: BTreeSet<_> = statuses
        .iter()
        .flatten()
        .flat_map(|status| &status.members)
        .map(|member| member.api_address.as_str())
        .collect();
    for (endpoint, status) in client.endpoints().zip(&statuses) {
        let is_former = !members.is_empty() && !members.contains(endpoint);
        let hint = if is_former {
            ". No member has this address: if its node was removed, delete it from the profile"
        } else {
            ""
        };
        items.push(finding(endpoint, examine(status).map_err(|problem| problem + hint)));
    }
    let answering: Vec<_> = statuses.iter().flatten().collect();
    let lineages: BTreeSet<_> = answering.iter().map(|status| (&status.cluster, &status.lineage)).collect();
    let one_history = match lineages.len() {
        0 => Err("no node answers".to_owned()),
        1 => Ok("all nodes belong to the same cluster and history".to_owned()),
        _ => Err("the nodes belong to different clusters or histories: correct `endpoints` in the profile".to_owned()),
    };
    items.push(finding("one history", one_history));
    let writes = availability(&statuses)
        .or_else(|| write_obstacle(&statuses))
        .map_or_else(|| Ok("there is a leader".to_owned()), |failure| Err(failure.message));
    items.push(finding("writes", writes));
    items.push(clients_may(context, &client).await);
    items.push(finding("checkouts", checkouts(context, &client).await?));
    items.extend(lone_signer(&answering));
    let bad = items.iter().filter(|item| item["ok"] == false).count();
    let failure =
        (bad > 0).then(|| Failure::new(Code::Precondition, format!("{bad} of the checks above found a problem")));
    Ok(Report { output: Output::List { columns: &["ok", "what", "finding"], items, revision: None }, failure })
}

/// Whether the checkouts of all nodes run. A node that doesn't answer is a finding of its own.
async fn checkouts(context: &Context, client: &Client) -> Result<Result<String, String>, Failure> {
    let (answers, failure) = super::checkout::all_nodes(context, client).await?;
    let mut unknown = Vec::new();
    if failure.is_some() {
        let is_asked = |node| answers.iter().any(|(keeper, _)| matches!(keeper, Keeper::Node(asked) if *asked == node));
        let silent = client.endpoints().enumerate().filter(|(node, _)| !is_asked(*node));
        unknown.extend(silent.map(|(node, endpoint)| format!("{} ({endpoint})", Keeper::Node(node))));
        let is_agent_asked = answers.iter().any(|(keeper, _)| matches!(keeper, Keeper::Agent(_)));
        if !is_agent_asked && super::agent::running(context).await?.is_some() {
            unknown.push("this machine's sync agent".to_owned());
        }
    }
    let all: Vec<_> =
        answers.into_iter().flat_map(|(_, answer)| answer.checkouts).filter_map(|item| item.checkout).collect();
    Ok(how_they_run(&all, &unknown))
}

/// What is to be said of checkouts, and of those that keep others and couldn't be asked.
fn how_they_run(all: &[v1::Checkout], unknown: &[String]) -> Result<String, String> {
    let unknown =
        if unknown.is_empty() { String::new() } else { format!("; those of {} are unknown", unknown.join(", ")) };
    let stopped = all.iter().filter_map(|found| {
        let deleted = found.paused.as_ref().filter(|reason| *reason == zyflow_checkout::PROJECT_DELETED);
        found.stopped.as_ref().or(deleted).map(|reason| format!("{}: {reason}", found.path))
    });
    let stopped: Vec<String> = stopped.collect();
    let unsynced: u32 = all.iter().map(|found| found.unsynced).sum();
    if !stopped.is_empty() {
        return Err(format!("{}{unknown}", stopped.join("; ")));
    }
    let active = all.iter().filter(|found| health::obstacle(found).is_none()).count();
    let running = if unknown.is_empty() && active == all.len() {
        format!("all checkouts run ({active})")
    } else {
        format!("{active} run")
    };
    let mut parts = vec![format!("{running}{unknown}; files that aren't in sync at the moment: {unsynced}")];
    parts.extend(
        all.iter()
            .flat_map(|found| health::remarks(found).into_iter().map(|remark| format!("{}: {remark}", found.path))),
    );
    Ok(parts.join("; "))
}

/// The role that everybody with a certificate has in all projects, by what the cluster says of the group `clients`.
pub(super) fn everybodys_role(clients: &v1::ListRightsResponse) -> Option<v1::Role> {
    let said = clients.principals.iter().find(|principal| principal.name == CLIENTS);
    let everywhere = said.map(|clients| clients.rights.iter().find(|right| right.scope == 0));
    everywhere.map_or(Some(v1::Role::Member), |right| right.map(v1::principal::Right::role))
}

/// What everybody with a certificate may do, since that is seldom what a team wants for long.
async fn clients_may(context: &Context, client: &Client) -> Value {
    let ask = |mut auth: AuthClient<_>| async move {
        auth.list_rights(v1::ListRightsRequest { name: Some(CLIENTS.to_owned()), after: String::new() }).await
    };
    let listed = match client.auth(context.within(), ask).await {
        Ok(listed) => listed,
        Err(error) => return finding("rights", Ok(format!("the rights can't be read: {error}"))),
    };
    if listed.unconfirmed {
        return finding("rights", Err(
            "the cluster was restored from a backup, and serves only administrators: check the rights with `zyflow auth list`, then confirm them \
             with `zyflow auth confirm`"
                .to_owned(),
        ));
    }
    let advice =
        "unless they were invited with a role. Give users their own roles, then run `zyflow auth revoke clients`";
    match everybodys_role(&listed) {
        _ if listed.partial && !listed.principals.iter().any(|each| each.name == CLIENTS) => {
            finding("rights", Ok("you have only the roles that `zyflow auth who` shows".to_owned()))
        }
        None => finding("rights", Ok("a certificate alone grants no permissions".to_owned())),
        Some(v1::Role::Reader) => {
            warning("rights", &format!("everybody with a certificate may read everything, {advice}"))
        }
        Some(_) => warning("rights", &format!("everybody with a certificate may change every project, {advice}")),
    }
}

fn finding(what: &str, found: Result<String, String>) -> Value {
    let (is_ok, text) = match found {
        Ok(text) => (true, text),
        Err(text) => (false, text),
    };
    json!({ "ok": is_ok, "what": what, "finding": text })
}

/// A third of its life before the end `zyflow` has it renewed; much later, and nobody does that.
fn own_certificate(profile: &Profile) -> Result<String, String> {
    let validity = Validity::of(&profile.cert).map_err(|error| error.to_string())?;
    let left = validity.left(SystemTime::now());
    let in_time = days_or_hours(time::millis(left));
    if left < validity.life() / 10 * 3 {
        return Err(format!(
            "your certificate expires in {in_time} and isn't renewed automatically, because no node has the CA's key: ask an administrator for \
             a new one"
        ));
    }
    Ok(format!("usable; your certificate expires in {in_time}"))
}

/// A length of time in whole days, and below two days in hours.
fn days_or_hours(millis: u64) -> String {
    if millis < 2 * DAY_MS { count(millis / HOUR_MS, "hour") } else { count(millis / DAY_MS, "day") }
}

/// Milliseconds that a certificate is still good, by this machine's clock.
fn left(certificate: v1::Certificate) -> u64 {
    certificate.until_ms.saturating_sub(time::wall_clock_ms())
}

/// It is renewed when a third of its life is left; much later, and nobody does that.
fn ends_soon(certificate: v1::Certificate) -> bool {
    left(certificate) < certificate.until_ms.saturating_sub(certificate.from_ms) / 10 * 3
}

fn examine(status: &Result<v1::NodeStatusResponse, ClientError>) -> Result<String, String> {
    let status = status.as_ref().map_err(ToString::to_string)?;
    if let Some(fatal) = &status.fatal {
        return Err(format!("node {} has stopped serving: {fatal}", status.node_id));
    }
    if let Some(certificate) = status.certificate.filter(|certificate| ends_soon(*certificate)) {
        return Err(format!(
            "the certificate of node {} expires in {} and isn't renewed: the node's log says why",
            status.node_id,
            days_or_hours(left(certificate))
        ));
    }
    if let Some(problem) = &status.vault_problem {
        return Err(format!("node {} could not restart: {problem}", status.node_id));
    }
    let lag = status.applied.saturating_sub(status.flushed);
    if lag > LAG_REVISIONS_MAX {
        return Err(format!(
            "the SQLite database of node {} is {lag} revisions behind: check whether its disk is slow or full",
            status.node_id
        ));
    }
    Ok(format!("node {} is {}, at revision {}", status.node_id, role(status.role()), status.applied))
}

#[cfg(test)]
mod tests {
    use super::*;
    use v1::NodeRole::{Candidate, Follower, Leader};

    #[expect(clippy::unnecessary_wraps, reason = "as statuses have it")]
    fn said(node_id: u64, term: u64, role: v1::NodeRole, leader: u64) -> Result<v1::NodeStatusResponse, ClientError> {
        let leader = (leader > 0).then(|| v1::LeaderHint { node_id: leader, api_address: String::new() });
        let millis_since_quorum_ack = (role == Leader).then_some(if term < 4 { 60_000 } else { 100 });
        let role = role.into();
        Ok(v1::NodeStatusResponse { node_id, term, role, leader, millis_since_quorum_ack, ..Default::default() })
    }

    /// Role and leader of each, as shown.
    fn shown(statuses: &Statuses) -> Vec<(String, Option<u64>)> {
        let shown = nodes(std::iter::repeat("a:1"), statuses).into_iter();
        shown.map(|node| (node["role"].as_str().unwrap_or_default().to_owned(), node["leader"].as_u64())).collect()
    }

    #[test]
    fn checkouts_that_nobody_could_ask_about_are_told() {
        let runs = [v1::Checkout { unsynced: 2, ..Default::default() }, v1::Checkout::default()];
        let told = how_they_run(&runs, &["node 1 (127.0.0.1:7201)".to_owned()]);
        let expected =
            "2 run; those of node 1 (127.0.0.1:7201) are unknown; files that aren't in sync at the moment: 2";
        assert_eq!(told, Ok(expected.to_owned()));
        assert!(how_they_run(&runs, &[]).is_ok_and(|told| told.starts_with("all checkouts run (2)")));
    }

    #[test]
    fn what_ends_soon_is_told_in_hours() {
        let told = [23 * HOUR_MS + 1, HOUR_MS, 47 * HOUR_MS, 2 * DAY_MS, 90 * DAY_MS].map(days_or_hours);
        assert_eq!(told, ["23 hours", "1 hour", "47 hours", "2 days", "90 days"]);
    }

    #[test]
    fn one_leader_is_shown_whatever_nodes_say_that_were_cut_off() {
        let cut_off = [said(1, 3, Leader, 1), said(2, 3, Follower, 1)];
        let [old_leader, old_follower] = cut_off;
        let all = [old_leader, old_follower, said(3, 4, Leader, 3), said(4, 4, Follower, 3), said(5, 5, Candidate, 0)];
        let (leader, follower, candidate) = ("leader".to_owned(), "follower".to_owned(), "candidate".to_owned());
        let expected = [
            (candidate.clone(), None),
            (follower.clone(), None),
            (leader, Some(3)),
            (follower.clone(), Some(3)),
            (candidate.clone(), None),
        ];
        assert_eq!(shown(&all), expected);
        assert_eq!(shown(&all[..1]), [(candidate, None)], "asked alone, it is no leader either");
        assert_eq!(shown(&all[3..4]), [(follower, Some(3))], "the leader may be no endpoint");
    }
}

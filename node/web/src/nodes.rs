//! What only each node itself knows: its status, its checkouts, and who waits there to join.
//!
//! A learner may be anybody's machine, so it is never sent a visitor's token. Nodes are asked for their checkouts with this node's certificate,
//! and the visitor is shown those of the projects that they see.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use futures::future::join_all;
use serde::Deserialize;
use serde_json::{Value, json};
use tonic::metadata::AsciiMetadataValue;
use zyflow_api::v1;
use zyflow_sdk::read::{Consistency, Read};
use zyflow_sdk::{Client, ClientError, Code};

use crate::refusal::Refusal;
use crate::visitor::Visitor;
use crate::{WITHIN, Web};

/// How long a node may take before it is shown as not answering.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// Files of a checkout that are named as not in sync; the others are counted.
const FILES_MAX: usize = 50;

pub(crate) async fn list(State(web): State<Web>, visitor: Visitor) -> Result<Json<Vec<Value>>, Refusal> {
    let own = &visitor.hosted.client;
    // What this node has: the view is needed most when there is no majority.
    let projects = own.projects(Read { consistency: Consistency::Local, at: None, within: WITHIN }).await?;
    let seen: BTreeSet<String> = projects.value.into_iter().map(|project| project.record.name).collect();
    let members = own.node_status(0, WITHIN).await?.members;
    let answers = join_all(members.iter().map(|member| node(&web, member, &seen))).await;
    let shown = members.iter().zip(answers).map(|(member, answer)| {
        let mut shown = answer
            .unwrap_or_else(|error| json!({ "role": "unreachable", "error": error.to_string(), "checkouts": [] }));
        shown["node"] = member.node_id.into();
        shown["address"] = member.api_address.as_str().into();
        shown
    });
    Ok(Json(shown.collect()))
}

async fn node(web: &Web, member: &v1::Member, seen: &BTreeSet<String>) -> Result<Value, ClientError> {
    let client = Client::with_connector(&web.cluster, &member.api_address, web.host.connector())?;
    let status = client.node_status(0, ANSWER_WITHIN).await?;
    let request = v1::CheckoutStatusRequest { path: None };
    let found = client.admin(0, ANSWER_WITHIN, |mut admin| async move { admin.checkout_status(request).await }).await?;
    let checkouts = found.checkouts.iter().filter_map(|item| {
        let checkout = item.checkout.as_ref().filter(|checkout| seen.contains(&checkout.project))?;
        let waiting = item.files.iter().filter(|file| file.state() != v1::FileState::Synced).take(FILES_MAX);
        Some(json!({
            "path": checkout.path,
            "project": checkout.project,
            "synced": checkout.synced,
            "unsynced": checkout.unsynced + checkout.parked,
            "reason": checkout.stopped.as_ref().or(checkout.paused.as_ref()),
            "files": waiting.map(|file| json!({ "path": file.path, "reason": file.reason })).collect::<Vec<_>>(),
        }))
    });
    Ok(json!({
        "role": status.role().as_str_name().trim_start_matches("NODE_ROLE_").to_lowercase(),
        "applied": status.applied,
        "version": status.version,
        "error": status.fatal,
        "checkouts": checkouts.collect::<Vec<_>>(),
    }))
}

/// Whom to let in, and at which node they wait.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Approval {
    node: u64,
    name: String,
}

/// Who waits to join; after somebody was let in, where the body names them.
pub(crate) async fn joins(
    State(web): State<Web>,
    visitor: Visitor,
    Json(approval): Json<Option<Approval>>,
) -> Result<Json<Vec<Value>>, Refusal> {
    let bearer = AsciiMetadataValue::try_from(format!("Bearer {}", visitor.credential.token));
    let bearer = bearer.map_err(|error| Refusal::new(Code::Invalid, error.to_string()))?;
    let mut voters = visitor.hosted.client.node_status(0, WITHIN).await?.members;
    voters.retain(|member| member.voter && approval.as_ref().is_none_or(|approval| approval.node == member.node_id));
    let name = approval.as_ref().map_or("", |approval| &approval.name);
    let answers = join_all(voters.iter().map(|voter| approve(&web, voter, bearer.clone(), name))).await;
    let mut waiting = Vec::new();
    for (voter, answer) in voters.iter().zip(answers) {
        match answer {
            Ok(answer) => waiting.extend(
                answer.waiting.iter().map(|one| json!({ "node": voter.node_id, "name": one.name, "key": one.key })),
            ),
            Err(error) if approval.is_some() || error.code() == Code::Denied => return Err(error.into()),
            // Nobody waits at a node that is down or lets nobody join.
            Err(_) => {}
        }
    }
    // Invitations are replicated, so several nodes list the same one.
    waiting.sort_by_cached_key(|one| one["name"].to_string() + &one["key"].to_string());
    waiting.dedup_by(|one, other| (&one["name"], &one["key"]) == (&other["name"], &other["key"]));
    Ok(Json(waiting))
}

async fn approve(
    web: &Web,
    voter: &v1::Member,
    bearer: AsciiMetadataValue,
    name: &str,
) -> Result<v1::ApproveJoinResponse, ClientError> {
    let client = Client::with_connector(&web.cluster, &voter.api_address, web.host.connector())?;
    let mut request = tonic::Request::new(v1::ApproveJoinRequest { name: name.to_owned() });
    request.metadata_mut().insert("authorization", bearer);
    client.admin(0, ANSWER_WITHIN, |mut admin| async move { admin.approve_join(request).await }).await
}

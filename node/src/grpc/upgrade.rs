//! The cluster's level, as the Admin service shows and changes it.

use tokio::runtime::Handle;
use zyflow_api::ApiError;
use zyflow_api::v1::upgrade_request::Action;
use zyflow_api::v1::{self, ErrorCode};
use zyflow_raft::{Consensus, Role};
use zyflow_stdx::error_chain;
use zyflow_stdx::time;

use crate::grpc::members::Members;
use crate::jobs::upgrade::{Progress, Upgrade};

/// Does what is asked, and shows where the cluster is. What only the leader knows is refused elsewhere, with the leader's address.
pub(crate) async fn answer(
    action: Action,
    upgrade: &Upgrade,
    members: &Members,
    consensus: &Consensus,
    files: &Handle,
) -> Result<v1::UpgradeResponse, ApiError> {
    let hold = match action {
        Action::Hold => Some(true),
        Action::Release => Some(false),
        Action::Unspecified | Action::Now => None,
    };
    if let Some(hold) = hold {
        let handle = upgrade.clone();
        let kept = files.spawn_blocking(move || handle.hold(hold)).await;
        let failed =
            |reason: String| ApiError::new(ErrorCode::Precondition, format!("the hold can't be stored: {reason}"));
        kept.map_err(|error| failed(error.to_string()))?.map_err(|error| failed(error_chain(&error)))?;
    } else if consensus.status().role != Role::Leader {
        let message = "only the leader knows which members are ready for the next level";
        return Err(ApiError { leader: members.leader(), ..ApiError::new(ErrorCode::NotLeader, message) });
    }
    if action == Action::Now {
        upgrade.hurry();
    }
    let Progress { level, members, due_in } = upgrade.progress();
    let members = members.into_iter().map(|(node_id, said)| {
        let answers = said.is_some();
        let said = said.unwrap_or_default();
        v1::upgrade_response::Member {
            node_id,
            answers,
            knows: said.knows.0.into(),
            promised: said.promised.0.into(),
            holds: said.is_held,
        }
    });
    Ok(v1::UpgradeResponse { level: level.0.into(), members: members.collect(), due_in_ms: due_in.map(time::millis) })
}

//! The Checkouts service: the git workflow, and which workstations are in contact.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use prost::Message;
use tonic::{Request, Response, Status};
use zyflow_api::ApiError;
use zyflow_api::v1::checkouts_server::Checkouts;
use zyflow_api::v1::{self, ErrorCode};
use zyflow_stdx::time::wall_clock_ms;

use crate::auth::{Rights, asker};
use crate::checkouts::git;

/// Workstations that are remembered; the one that was silent longest goes first.
const WORKSTATIONS_MAX: usize = 2_000;

/// Bytes of one heartbeat: an agent has 256 checkouts at most.
const HEARTBEAT_BYTES_MAX: usize = 64 << 10;

/// The service.
pub struct CheckoutsService {
    rights: Rights,
    /// By person and machine. Heartbeats are too frequent for the log, so each node knows only those it received.
    workstations: Mutex<BTreeMap<(String, String), v1::Workstation>>,
}

impl CheckoutsService {
    pub(crate) fn new(rights: Rights) -> Self {
        Self { rights, workstations: Mutex::default() }
    }
}

#[tonic::async_trait]
impl Checkouts for CheckoutsService {
    async fn git(&self, request: Request<v1::GitRequest>) -> Result<Response<v1::GitResponse>, Status> {
        let asker = asker(&request)?;
        let author = self.rights.look(&asker)?.asker.signature();
        Ok(Response::new(git::run(&self.rights, Some(&asker), &author, request.into_inner()).await?))
    }

    async fn heartbeat(&self, request: Request<v1::Workstation>) -> Result<Response<v1::Nothing>, Status> {
        let person = self.rights.look(&asker(&request)?)?.asker.name.clone();
        let new = v1::Workstation { person, contact_ms: wall_clock_ms(), ..request.into_inner() };
        if new.encoded_len() > HEARTBEAT_BYTES_MAX {
            return Err(ApiError::new(ErrorCode::Invalid, "the heartbeat is too large").into());
        }
        let mut all = self.workstations.lock();
        all.insert((new.person.clone(), new.machine.clone()), new);
        if all.len() > WORKSTATIONS_MAX {
            let oldest = all.values().map(|each| each.contact_ms).min();
            all.retain(|_, each| Some(each.contact_ms) != oldest);
        }
        Ok(Response::new(v1::Nothing {}))
    }

    async fn workstations(&self, _: Request<v1::Nothing>) -> Result<Response<v1::WorkstationList>, Status> {
        Ok(Response::new(v1::WorkstationList { workstations: self.workstations.lock().values().cloned().collect() }))
    }
}

//! The Admin service: what this node knows, membership, and the checkouts of this machine.

use std::path::Path;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use tokio::runtime::Handle as Runtime;
use tokio::sync::watch;
use tonic::{Request, Response, Status};
use zyflow_api::ApiError;
use zyflow_api::v1::admin_server::Admin;
use zyflow_api::v1::upgrade_request::Action;
use zyflow_api::v1::{self, ErrorCode, NodeRole};
use zyflow_checkout::beneath::Root;
use zyflow_checkout::{CheckoutStatus, Handle};
use zyflow_crypto::{Lineage, Validity};
use zyflow_machine::forget::Texts;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::Role;
use zyflow_raft::{Consensus, Consistency};
use zyflow_stdx::time;
use zyflow_storage::tables::{Tables, TablesError};
use zyflow_supervisor::answers::{Wishes, checkout, rescan, resume};
use zyflow_supervisor::list::Binding;
use zyflow_supervisor::{CheckoutsError, ask_disk};

use crate::api_error::{read_error, tables_error};
use crate::auth::allowed::Sight;
use crate::auth::commands::name_of;
use crate::auth::{Asker, Looked, Rights, Scope, asker};
use crate::checkouts::{self, Checkouts, Reach};
use crate::config::Config;
use crate::grpc::invitations::Invitations;
use crate::grpc::join::renewed;
use crate::grpc::members::{Members, deadline};
use crate::grpc::{keys, upgrade};
use crate::jobs::forget::{self, Has};
use crate::jobs::upgrade::Upgrade;
use crate::pki::data_keys::{Keys, VaultHealth};
use crate::transport::breaker::Breaker;

/// The largest id that a record can have: 63 bits.
const RECORD_ID_MAX: u64 = u64::MAX >> 1;

/// What doesn't change while the node runs.
pub struct About {
    /// Its configuration.
    pub config: Config,
    /// Of its certificate.
    pub validity: watch::Receiver<Validity>,
    /// The cluster's history.
    pub lineage: Lineage,
    /// When it started.
    pub started: Instant,
    /// Where blocking work may wait.
    pub runtime: Runtime,
    /// Admits users and nodes.
    pub invitations: Invitations,
    /// The last check of the vault.
    pub vault: watch::Receiver<VaultHealth>,
    /// The data keys.
    pub keys: Arc<Keys>,
    /// The cluster's level.
    pub upgrade: Upgrade,
    /// Those of the outside services.
    pub breakers: Vec<Breaker>,
}

/// The service.
pub struct AdminService {
    about: About,
    consensus: Consensus,
    members: Members,
    tables: Tables,
    rights: Rights,
    checkouts: Arc<Checkouts>,
}

impl AdminService {
    /// Answers for this node.
    #[must_use]
    pub fn new(about: About, rights: Rights, checkouts: Arc<Checkouts>) -> Self {
        let (consensus, tables) = (rights.consensus().clone(), rights.tables().clone());
        let members = Members::new(&about.config, consensus.clone());
        Self { about, consensus, members, tables, rights, checkouts }
    }

    /// That whoever makes a request is an administrator; `what` completes "may not".
    async fn require_admin<T>(&self, request: &Request<T>, what: &str) -> Result<(), ApiError> {
        let is_admin = |looked: &Looked| looked.require(Scope::CLUSTER, Role::Admin, what);
        self.rights.look_for(&asker(request)?, is_admin).await.map(drop)
    }

    /// The checkouts of this node whose projects somebody sees.
    async fn seen_checkouts<T>(&self, request: &Request<T>) -> Result<Vec<(Binding, CheckoutStatus)>, ApiError> {
        let mut all = self.checkouts.all().await;
        if let Sight::Some(projects) = self.rights.look(&asker(request)?)?.sight()? {
            let view = self.rights.view()?;
            let names = projects.iter().map(|project| name_of(&view, *project)).collect::<Result<Vec<_>, _>>()?;
            all.retain(|(binding, _)| match binding.terms.project_id {
                Some(id) => projects.contains(&id),
                None => names.iter().flatten().any(|name| *name == binding.project),
            });
        }
        Ok(all)
    }

    /// That whoever makes a request may have a say in a checkout: as a member of its project. What they don't see isn't there.
    async fn require_member<T>(&self, request: &Request<T>, path: &str, what: &str) -> Result<(), Status> {
        let root = self.checkouts.root(Path::new(path)).await.map_err(|error| Self::checkout_error(&error))?;
        let seen = self.seen_checkouts(request).await?;
        let Some((binding, _)) = seen.iter().find(|(binding, _)| binding.root == root) else {
            return Err(Self::checkout_error(&CheckoutsError::NotBound(path.into())));
        };
        self.require_in(&asker(request)?, &binding.project, Role::Member, what).await?;
        Ok(())
    }

    /// That somebody has a role in a project of that name; where there is none, in the cluster.
    async fn require_in(&self, asker: &Asker, project: &str, role: Role, what: &str) -> Result<Looked, ApiError> {
        let enough = |looked: &Looked| {
            let found = self.rights.view()?.project_named(project).map_err(|error| tables_error(&error))?;
            let found = found.filter(|(id, _)| looked.allowed.role(*id).is_some());
            let scope = found.map_or(Scope::CLUSTER, |(id, _)| Scope { id, name: Some(project) });
            looked.require(scope, role, what)
        };
        self.rights.look_for(asker, enough).await.map(|(looked, ())| looked)
    }

    fn breakers(&self) -> Vec<v1::Breaker> {
        let shown =
            |breaker: &Breaker| v1::Breaker { service: breaker.service.to_owned(), state: breaker.state().to_owned() };
        self.about.breakers.iter().map(shown).collect()
    }

    fn checkout_error(error: &CheckoutsError) -> Status {
        ApiError::from(error).into()
    }

    /// The digest of what SQLite holds against the one kept for the same revision.
    async fn recompute(&self) -> Result<v1::StoredDigest, Status> {
        let tables = self.tables.clone();
        let compared = self.blocking(move || {
            tables.flush()?;
            let (at, computed) = tables.recompute_digest()?;
            Ok(tables.digest_at(at)?.map(|kept| (at, computed, computed == kept)))
        });
        let Some((revision, digest, matches)) = compared.await? else {
            let busy = "the state changed faster than it could be read: try again when there are fewer writes";
            return Err(ApiError::new(ErrorCode::Precondition, busy).into());
        };
        Ok(v1::StoredDigest { revision: revision.0, digest: digest.to_bytes().to_vec(), matches })
    }

    /// Waits until this node has applied a revision. One that is out of service gets no further, and still says what it has: this is how
    /// people look at it.
    async fn reach(&self, wanted: Revision) -> Result<(), ApiError> {
        if *self.tables.applied().borrow() >= wanted {
            return Ok(());
        }
        let barrier = self.consensus.read_barrier(Consistency::AtLeast(wanted), deadline(None)).await;
        barrier.map_err(|error| read_error(&error))?;
        Ok(())
    }

    /// Work on the tables that reads much.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, TablesError> + Send + 'static,
    ) -> Result<T, Status> {
        let done = self.about.runtime.spawn_blocking(work).await;
        let done = done.map_err(|error| ApiError::new(ErrorCode::NodeFailed, error.to_string()))?;
        Ok(done.map_err(|error| tables_error(&error))?)
    }

    async fn handle(&self, path: &str) -> Result<Handle, Status> {
        self.checkouts.handle(Path::new(path)).await.map_err(|error| Self::checkout_error(&error))
    }
}

fn certificate(validity: Validity) -> v1::Certificate {
    let millis = |at: SystemTime| time::millis(at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default());
    v1::Certificate { from_ms: millis(validity.from), until_ms: millis(validity.until) }
}

fn node_role(role: zyflow_raft::Role) -> NodeRole {
    use zyflow_raft::Role;
    match role {
        Role::Leader => NodeRole::Leader,
        Role::Follower => NodeRole::Follower,
        Role::Candidate => NodeRole::Candidate,
        Role::Learner => NodeRole::Learner,
        Role::Stopped => NodeRole::Stopped,
    }
}

/// Whether a node adds itself: its certificate was issued for this id, and a vote is another call. The numbers of others are no node ids.
fn adds_itself(asker: &Asker, request: &v1::AddLearnerRequest) -> bool {
    let added = request.member.as_ref().map(|member| member.node_id);
    asker.certificate.is_node() && Some(asker.node_id) == added
}

fn size(value: usize) -> u64 {
    u64::try_from(value).unwrap_or(u64::MAX)
}

#[tonic::async_trait]
impl Admin for AdminService {
    async fn node_status(&self, _: Request<v1::NodeStatusRequest>) -> Result<Response<v1::NodeStatusResponse>, Status> {
        let status = self.consensus.status();
        let config = &self.about.config;
        Ok(Response::new(v1::NodeStatusResponse {
            node_id: status.node_id,
            cluster: config.node.cluster.clone(),
            lineage: self.about.lineage.to_string(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            role: node_role(status.role).into(),
            leader: self.members.leader(),
            term: status.term,
            last_log_index: status.last_log_index,
            committed: status.committed,
            applied: status.applied,
            durable: status.durable,
            flushed: self.tables.flushed().borrow().0,
            backlog_ops: size(self.tables.backlog_ops()),
            millis_since_quorum_ack: status.millis_since_quorum_ack,
            fatal: status.fatal,
            members: self.members.all(),
            api_address: config.api.advertise.clone(),
            data: config.node.data.display().to_string(),
            uptime_ms: time::millis(self.about.started.elapsed()),
            certificate: Some(certificate(*self.about.validity.borrow())),
            breakers: self.breakers(),
            write_obstacle: status.write_obstacle,
            vault_problem: self.about.vault.borrow().problem.clone(),
            signs: Some(config.join.is_some()),
        }))
    }

    async fn reset_breakers(
        &self,
        _: Request<v1::ResetBreakersRequest>,
    ) -> Result<Response<v1::ResetBreakersResponse>, Status> {
        let breakers = self.breakers();
        self.about.breakers.iter().for_each(Breaker::close);
        Ok(Response::new(v1::ResetBreakersResponse { breakers }))
    }

    async fn cluster_status(
        &self,
        _: Request<v1::ClusterStatusRequest>,
    ) -> Result<Response<v1::ClusterStatusResponse>, Status> {
        let status = self.consensus.status();
        let members = self.members.all().into_iter().map(|member| v1::MemberStatus {
            leader: status.leader == Some(member.node_id),
            matched: status.matched.get(&member.node_id).copied(),
            member: Some(member),
        });
        Ok(Response::new(v1::ClusterStatusResponse {
            cluster: self.about.config.node.cluster.clone(),
            lineage: self.about.lineage.to_string(),
            term: status.term,
            leader: self.members.leader(),
            members: members.collect(),
            committed: status.committed,
            removed: status.removed.into_iter().collect(),
            changing: status.is_changing,
        }))
    }

    async fn initialize(
        &self,
        request: Request<v1::InitializeRequest>,
    ) -> Result<Response<v1::InitializeResponse>, Status> {
        self.members.initialize(request.into_inner()).await?;
        Ok(Response::new(v1::InitializeResponse {}))
    }

    async fn transfer_leader(
        &self,
        request: Request<v1::TransferLeaderRequest>,
    ) -> Result<Response<v1::TransferLeaderResponse>, Status> {
        self.members.transfer(request.into_inner()).await?;
        Ok(Response::new(v1::TransferLeaderResponse {}))
    }

    async fn add_learner(
        &self,
        request: Request<v1::AddLearnerRequest>,
    ) -> Result<Response<v1::AddLearnerResponse>, Status> {
        if !adds_itself(&asker(&request)?, request.get_ref()) {
            self.require_admin(&request, "add another node").await?;
        }
        let revision = self.members.add(request.into_inner()).await?;
        Ok(Response::new(v1::AddLearnerResponse { revision }))
    }

    async fn promote_member(
        &self,
        request: Request<v1::PromoteMemberRequest>,
    ) -> Result<Response<v1::PromoteMemberResponse>, Status> {
        self.rights.settle().await;
        if !self.about.invitations.may_promote_itself(&asker(&request)?, request.get_ref().node_id)? {
            self.require_admin(&request, "make a node a voter").await?;
        }
        let revision = self.members.promote(request.into_inner()).await?;
        Ok(Response::new(v1::PromoteMemberResponse { revision }))
    }

    async fn demote_member(
        &self,
        request: Request<v1::DemoteMemberRequest>,
    ) -> Result<Response<v1::DemoteMemberResponse>, Status> {
        let revision = self.members.demote(request.into_inner()).await?;
        Ok(Response::new(v1::DemoteMemberResponse { revision }))
    }

    async fn remove_member(
        &self,
        request: Request<v1::RemoveMemberRequest>,
    ) -> Result<Response<v1::RemoveMemberResponse>, Status> {
        let revision = self.members.remove(request.into_inner()).await?;
        Ok(Response::new(v1::RemoveMemberResponse { revision }))
    }

    async fn move_member(
        &self,
        request: Request<v1::MoveMemberRequest>,
    ) -> Result<Response<v1::MoveMemberResponse>, Status> {
        let revision = self.members.relocate(request.into_inner()).await?;
        Ok(Response::new(v1::MoveMemberResponse { revision }))
    }

    async fn change_membership(
        &self,
        request: Request<v1::ChangeMembershipRequest>,
    ) -> Result<Response<v1::ChangeMembershipResponse>, Status> {
        let revision = self.members.change(request.into_inner()).await?;
        Ok(Response::new(v1::ChangeMembershipResponse { revision }))
    }

    async fn create_join_token(
        &self,
        request: Request<v1::CreateJoinTokenRequest>,
    ) -> Result<Response<v1::CreateJoinTokenResponse>, Status> {
        let made = Box::pin(self.about.invitations.create(&asker(&request)?, request.get_ref())).await?;
        tracing::info!(node = made.node_id, "a join token was made");
        Ok(Response::new(made))
    }

    async fn approve_join(
        &self,
        request: Request<v1::ApproveJoinRequest>,
    ) -> Result<Response<v1::ApproveJoinResponse>, Status> {
        let waiting = Box::pin(self.about.invitations.approve(&asker(&request)?, &request.get_ref().name)).await?;
        Ok(Response::new(v1::ApproveJoinResponse { waiting }))
    }

    async fn renew_certificate(
        &self,
        request: Request<v1::RenewCertificateRequest>,
    ) -> Result<Response<v1::RenewCertificateResponse>, Status> {
        let v1::RenewCertificateRequest { certificate, request } = request.into_inner();
        let (issuer, accounts) =
            (Arc::clone(self.about.invitations.issuer()?), self.about.invitations.accounts.clone());
        let renewing =
            self.about.runtime.spawn_blocking(move || renewed(&issuer, &accounts, &certificate, &request)).await;
        let certificate = renewing.map_err(|error| ApiError::new(ErrorCode::NodeFailed, error.to_string()))??;
        Ok(Response::new(v1::RenewCertificateResponse { certificate }))
    }

    async fn upgrade(&self, request: Request<v1::UpgradeRequest>) -> Result<Response<v1::UpgradeResponse>, Status> {
        match request.get_ref().action() {
            Action::Unspecified => {}
            Action::Now | Action::Hold | Action::Release => {
                self.require_admin(&request, "change when the cluster uses new features").await?;
            }
        }
        let request = request.into_inner();
        let About { upgrade, runtime, .. } = &self.about;
        let answer = upgrade::answer(request.action(), upgrade, &self.members, &self.consensus, runtime).await;
        Ok(Response::new(answer?))
    }

    async fn data_keys(&self, _: Request<v1::DataKeysRequest>) -> Result<Response<v1::DataKeysResponse>, Status> {
        Ok(Response::new(keys::shown(&self.about.keys).await))
    }

    async fn rotate_data_key(
        &self,
        request: Request<v1::RotateDataKeyRequest>,
    ) -> Result<Response<v1::DataKeysResponse>, Status> {
        Ok(Response::new(keys::rotate(&self.about.keys, &request.into_inner().key_file).await?))
    }

    async fn forget(&self, request: Request<v1::ForgetRequest>) -> Result<Response<v1::ForgetResponse>, Status> {
        let asker = asker(&request)?;
        let v1::ForgetRequest { texts, only_look, timeout_ms } = request.into_inner();
        let (texts, files) = (Texts::new(texts), &self.about.runtime);
        let forgot = forget::forget(&self.rights, &asker, files, texts, only_look, deadline(timeout_ms)).await?;
        Ok(Response::new(v1::ForgetResponse {
            records: forgot.live,
            versions: forgot.past,
            first: forgot.first.map(|first| first.0),
            revision: forgot.at.map(|at| at.0),
        }))
    }

    async fn forget_status(
        &self,
        request: Request<v1::ForgetStatusRequest>,
    ) -> Result<Response<v1::ForgetStatusResponse>, Status> {
        let by = Revision(request.into_inner().revision);
        let left = forget::left(&self.consensus, self.about.config.node.id, by).await;
        let nodes = left.into_iter().map(|(node_id, has)| {
            let (left, is_away) = match has {
                Has::Nothing => (String::new(), false),
                Has::Something(reason) => (reason, false),
                Has::Unknown(reason) => (reason, true),
            };
            v1::forget_status_response::Node { node_id, left, is_away }
        });
        Ok(Response::new(v1::ForgetStatusResponse { nodes: nodes.collect() }))
    }

    async fn verify(&self, request: Request<v1::VerifyRequest>) -> Result<Response<v1::VerifyResponse>, Status> {
        let request = request.into_inner();
        if let Some(revision) = request.revision {
            self.reach(Revision(revision)).await?;
        }
        let stored = if request.recompute { Some(self.recompute().await?) } else { None };
        let kept = || match request.revision.map(Revision) {
            None => self.tables.digest(),
            Some(asked) => match self.tables.digest_at(asked)? {
                Some(digest) => Ok((asked, digest)),
                None => self.tables.digest(),
            },
        };
        let (revision, digest) = kept().map_err(|error| tables_error(&error))?;
        Ok(Response::new(v1::VerifyResponse {
            node_id: self.about.config.node.id,
            revision: revision.0,
            digest: digest.to_bytes().to_vec(),
            stored,
        }))
    }

    async fn verify_range(
        &self,
        request: Request<v1::VerifyRangeRequest>,
    ) -> Result<Response<v1::VerifyRangeResponse>, Status> {
        let v1::VerifyRangeRequest { revision, first, last, parts } = request.into_inner();
        if first > last || last > RECORD_ID_MAX {
            let message = format!("invalid range of records {first} to {last}: write ids from 0 to {RECORD_ID_MAX}");
            return Err(ApiError::new(ErrorCode::Invalid, message).into());
        }
        let tables = self.tables.clone();
        let range = (RecordId::from_u64(first), RecordId::from_u64(last));
        let digests = self.blocking(move || tables.range_digests(Revision(revision), range, parts.into())).await?;
        let parts = digests.iter().map(|part| v1::RangeDigest {
            first: part.first.to_u64(),
            last: part.last.to_u64(),
            rows: part.rows,
            unreadable: part.unreadable,
            digest: part.digest.to_bytes().to_vec(),
        });
        Ok(Response::new(v1::VerifyRangeResponse { node_id: self.about.config.node.id, parts: parts.collect() }))
    }

    async fn checkout_add(
        &self,
        request: Request<v1::CheckoutAddRequest>,
    ) -> Result<Response<v1::CheckoutAddResponse>, Status> {
        let asker = asker(&request)?;
        if asker.has_token() {
            // Edits in a folder have all rights of its owner, and a token may have fewer.
            return Err(ApiError::new(ErrorCode::Denied, "a token may not bind a folder: use a certificate").into());
        }
        if request.get_ref().only_policy {
            self.require_member(&request, &request.get_ref().path, "change the mode of a checkout").await?;
        }
        let request = request.into_inner();
        let wishes = Wishes::try_from(&request)?;
        if !wishes.only_policy {
            // What the caller just made must be known here: its project above all.
            let barrier = self.consensus.read_barrier(Consistency::Linearizable, deadline(None)).await;
            barrier.map_err(|error| read_error(&error))?;
        }
        let looked = self.require_in(&asker, &request.project, Role::Reader, "sync its files with a folder").await?;
        let reach = if looked.allowed.cluster == Some(Role::Admin) { Reach::Anywhere } else { Reach::BelowRoots };
        let path = Path::new(&request.path);
        if request.folder.is_some()
            && request.folder != ask_disk(path, Root::identity_at).await.map_err(ApiError::from)?
        {
            return Ok(Response::new(v1::CheckoutAddResponse { checkout: None }));
        }
        let owner = Asker::clone(&looked.asker);
        let added = checkouts::add(&self.checkouts, path, &request.project, reach, wishes, owner).await;
        if let Err(CheckoutsError::Bound { project, .. }) = &added
            && self.require_in(&asker, project, Role::Reader, "see it").await.is_err()
        {
            return Err(
                ApiError::new(ErrorCode::Exists, format!("{} overlaps another checkout", path.display())).into()
            );
        }
        let root = added.map_err(|error| Self::checkout_error(&error))?;
        let all = self.checkouts.all().await;
        let added = all.iter().find(|(binding, _)| binding.root == root);
        let checkout = added.map(|(binding, status)| checkout(binding, status));
        Ok(Response::new(v1::CheckoutAddResponse { checkout }))
    }

    async fn checkout_list(
        &self,
        request: Request<v1::CheckoutListRequest>,
    ) -> Result<Response<v1::CheckoutListResponse>, Status> {
        let all = self.seen_checkouts(&request).await?;
        let checkouts = all.iter().map(|(binding, status)| checkout(binding, status)).collect();
        Ok(Response::new(v1::CheckoutListResponse { checkouts }))
    }

    async fn checkout_status(
        &self,
        request: Request<v1::CheckoutStatusRequest>,
    ) -> Result<Response<v1::CheckoutStatusResponse>, Status> {
        let all = self.seen_checkouts(&request).await?;
        let answer = self.checkouts.statuses(&all, request.get_ref().path.as_deref()).await;
        Ok(Response::new(answer.map_err(|error| Self::checkout_error(&error))?))
    }

    async fn checkout_pause(
        &self,
        request: Request<v1::CheckoutPauseRequest>,
    ) -> Result<Response<v1::CheckoutPauseResponse>, Status> {
        self.require_member(&request, &request.get_ref().path, "pause a checkout").await?;
        self.handle(&request.into_inner().path).await?.pause();
        Ok(Response::new(v1::CheckoutPauseResponse {}))
    }

    async fn checkout_resume(
        &self,
        request: Request<v1::CheckoutResumeRequest>,
    ) -> Result<Response<v1::CheckoutResumeResponse>, Status> {
        self.require_member(&request, &request.get_ref().path, "resume a checkout").await?;
        let handle = self.handle(&request.into_inner().path).await?;
        Ok(Response::new(resume(&handle).await))
    }

    async fn checkout_rescan(
        &self,
        request: Request<v1::CheckoutRescanRequest>,
    ) -> Result<Response<v1::CheckoutRescanResponse>, Status> {
        self.require_member(&request, &request.get_ref().path, "rescan a checkout").await?;
        let request = request.into_inner();
        let handle = self.handle(&request.path).await?;
        Ok(Response::new(rescan(&handle, &request).await))
    }

    async fn checkout_remove(
        &self,
        request: Request<v1::CheckoutRemoveRequest>,
    ) -> Result<Response<v1::CheckoutRemoveResponse>, Status> {
        self.require_member(&request, &request.get_ref().path, "remove a checkout").await?;
        let removed = self.checkouts.remove(Path::new(&request.into_inner().path)).await;
        removed.map_err(|error| Self::checkout_error(&error))?;
        Ok(Response::new(v1::CheckoutRemoveResponse {}))
    }
}

#[cfg(test)]
mod tests {
    use zyflow_api::v1::{AddLearnerRequest, Member};
    use zyflow_crypto::{Holder, Identity, Role as Certificate};

    use super::*;

    #[test]
    fn a_node_adds_itself_and_nobody_else() {
        let adds = |role, node_id: Option<u64>| {
            let identity = Identity { cluster: "team".to_owned(), role, node_id: 4 };
            let member = node_id.map(|node_id| Member { node_id, ..Member::default() });
            let asker = Asker::of(&Holder { identity, name: "somebody".to_owned(), key: [0; 32] }, true);
            adds_itself(&asker, &AddLearnerRequest { member, timeout_ms: None })
        };
        for role in Certificate::ALL {
            // The numbers of those that are no nodes are no node ids.
            assert_eq!(adds(role, Some(4)), role.is_node(), "{role}");
            assert!(!adds(role, Some(5)) && !adds(role, None), "{role}");
        }
    }
}

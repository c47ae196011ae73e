//! What each call of the API takes, and the layer before all services that holds callers to it.
//!
//! Whatever isn't in [`CALLS`] is refused, so a new call is nobody's until it has a line here. `tests/permissions.rs` makes every call as everybody, and
//! compares what happens with the table in docs/rights.md.

use std::convert::Infallible;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use zyflow_api::ApiError;
use zyflow_api::v1::ErrorCode;
use zyflow_crypto::{AccessToken, TokenKind};
use zyflow_machine::record::Role;

use super::{Asker, Looked, Rights, Scope, denied};
use crate::metrics::Metrics;
use crate::stream::Caller;

/// What a call takes, before what it asks for is looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    /// A certificate or token that is of use. What it asks for is looked at by the service.
    Known,
    /// The same or no certificate at all: what is asked for carries its own proof.
    Anybody,
    /// A role anywhere; the answer has what may be seen.
    Sight,
    /// A role in the cluster itself.
    Cluster(Role),
    /// An administrator's certificate, where there is no cluster yet that could know of rights.
    Founder,
}

/// A call of the API.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    /// `/PACKAGE.SERVICE/METHOD`.
    pub path: &'static str,
    /// What it takes.
    pub takes: Takes,
    /// Completes "may not".
    pub what: &'static str,
}

const fn call(path: &'static str, takes: Takes, what: &'static str) -> Call {
    Call { path, takes, what }
}

/// Every call that anybody may make.
pub const CALLS: [Call; 46] = [
    call("/zyflow.v1.Propose/Propose", Takes::Known, "change anything"),
    call("/zyflow.v1.Propose/ProposeOne", Takes::Known, "change anything"),
    call("/zyflow.v1.Query/Query", Takes::Sight, "read"),
    call("/zyflow.v1.Query/Export", Takes::Sight, "export"),
    call("/zyflow.v1.Query/Sql", Takes::Sight, "read"),
    call("/zyflow.v1.Lookup/Tasks", Takes::Sight, "read"),
    call("/zyflow.v1.Watch/Watch", Takes::Sight, "read"),
    call("/zyflow.v1.Sync/Follow", Takes::Sight, "read"),
    call("/zyflow.v1.Replay/Replay", Takes::Cluster(Role::Reader), "replay the history"),
    call("/zyflow.v1.Replay/Replays", Takes::Cluster(Role::Reader), "see the results of replays"),
    call("/zyflow.v1.Backup/ReadBackup", Takes::Cluster(Role::Reader), "make a backup"),
    call("/zyflow.v1.Admin/NodeStatus", Takes::Known, "see the status of a node"),
    call("/zyflow.v1.Admin/ClusterStatus", Takes::Known, "see the members of the cluster"),
    call("/zyflow.v1.Admin/Initialize", Takes::Founder, "make a cluster"),
    call("/zyflow.v1.Admin/TransferLeader", Takes::Cluster(Role::Admin), "make another node the leader"),
    call("/zyflow.v1.Admin/AddLearner", Takes::Known, "add a node"),
    call("/zyflow.v1.Admin/PromoteMember", Takes::Cluster(Role::Admin), "make a node a voter"),
    call("/zyflow.v1.Admin/DemoteMember", Takes::Cluster(Role::Admin), "make a voter a learner"),
    call("/zyflow.v1.Admin/RemoveMember", Takes::Cluster(Role::Admin), "remove a member"),
    call("/zyflow.v1.Admin/MoveMember", Takes::Cluster(Role::Admin), "change the address of a member"),
    call("/zyflow.v1.Admin/ChangeMembership", Takes::Cluster(Role::Admin), "change who votes"),
    call(
        "/zyflow.v1.Admin/CreateJoinToken",
        Takes::Cluster(Role::Admin),
        "create a join token, which contains the data key",
    ),
    call("/zyflow.v1.Admin/ApproveJoin", Takes::Cluster(Role::Admin), "approve who joins the cluster"),
    call("/zyflow.v1.Admin/Upgrade", Takes::Known, "see the state of an upgrade"),
    call("/zyflow.v1.Admin/RenewCertificate", Takes::Anybody, "have a certificate renewed"),
    call("/zyflow.v1.Admin/DataKeys", Takes::Cluster(Role::Reader), "see which data keys the nodes have"),
    call("/zyflow.v1.Admin/RotateDataKey", Takes::Cluster(Role::Admin), "change the data key"),
    call("/zyflow.v1.Admin/Forget", Takes::Cluster(Role::Admin), "remove a text from the history"),
    call("/zyflow.v1.Admin/ForgetStatus", Takes::Cluster(Role::Admin), "see where a forgotten text is left"),
    call("/zyflow.v1.Admin/ResetBreakers", Takes::Cluster(Role::Admin), "reset the breakers of a node"),
    call("/zyflow.v1.Admin/Verify", Takes::Cluster(Role::Reader), "compare digests"),
    call("/zyflow.v1.Admin/VerifyRange", Takes::Cluster(Role::Reader), "compare digests"),
    call("/zyflow.v1.Admin/CheckoutAdd", Takes::Sight, "bind a folder"),
    call("/zyflow.v1.Admin/CheckoutList", Takes::Sight, "see the checkouts of a node"),
    call("/zyflow.v1.Admin/CheckoutStatus", Takes::Sight, "see the checkouts of a node"),
    call("/zyflow.v1.Admin/CheckoutPause", Takes::Sight, "pause a checkout"),
    call("/zyflow.v1.Admin/CheckoutResume", Takes::Sight, "resume a checkout"),
    call("/zyflow.v1.Admin/CheckoutRescan", Takes::Sight, "rescan a checkout"),
    call("/zyflow.v1.Admin/CheckoutRemove", Takes::Sight, "remove a checkout"),
    call("/zyflow.v1.Auth/CheckPermission", Takes::Known, "see their own rights"),
    call("/zyflow.v1.Auth/GrantPermission", Takes::Known, "give a role"),
    call("/zyflow.v1.Auth/RevokePermission", Takes::Known, "take a role away"),
    call("/zyflow.v1.Auth/ListRights", Takes::Known, "see their own rights"),
    call("/zyflow.v1.Auth/OpenConsole", Takes::Sight, "open the console"),
    call("/grpc.health.v1.Health/Check", Takes::Known, "see the health of a node"),
    call("/grpc.health.v1.Health/Watch", Takes::Known, "see the health of a node"),
];

impl Call {
    fn allows(&self, looked: &Looked) -> Result<(), ApiError> {
        match self.takes {
            Takes::Known | Takes::Anybody => Ok(()),
            Takes::Sight => looked.sight().map(drop),
            Takes::Cluster(role) => looked.require(Scope::CLUSTER, role, self.what),
            Takes::Founder => looked.require(Scope::CLUSTER, Role::Admin, self.what),
        }
    }
}

/// A service that answers only those who may call it. What it passes on carries the [`Asker`].
#[derive(Clone)]
pub struct Guarded<S> {
    inner: S,
    rights: Rights,
}

impl<S> Guarded<S> {
    /// Lets through to `inner` what `rights` allow.
    #[must_use]
    pub fn new(inner: S, rights: Rights) -> Self {
        Self { inner, rights }
    }
}

impl<S> Service<http::Request<Body>> for Guarded<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        // The one that was polled is ready; its clone need not be.
        let clone = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, clone);
        let Some(call) = CALLS.iter().find(|call| call.path == request.uri().path()) else {
            let unknown = tonic::Status::unimplemented("this release knows no such call");
            return Box::pin(std::future::ready(Ok(unknown.into_http())));
        };
        let caller = request.extensions().get::<Caller>();
        let asker = caller.ok_or_else(nobody).and_then(|caller| who(call, caller, request.headers()));
        if call.takes == Takes::Anybody && asker.is_err() {
            return Box::pin(inner.call(request));
        }
        let rights = self.rights.clone();
        let timed = Metrics::time_request(call.path);
        Box::pin(async move {
            let _timed = timed;
            let admitted = async {
                let asker = asker?;
                admit(&rights, call, &asker).await?;
                Ok::<_, ApiError>(asker)
            };
            let response = match admitted.await {
                Ok(asker) => {
                    request.extensions_mut().insert(asker);
                    inner.call(request).await?
                }
                Err(error) => tonic::Status::from(error).into_http(),
            };
            Metrics::count_if_refused(call.path, response.headers());
            Ok(response)
        })
    }
}

async fn admit(rights: &Rights, call: &Call, asker: &Asker) -> Result<(), ApiError> {
    if call.takes == Takes::Cluster(Role::Admin) {
        // What it does isn't fenced as a command is, so the newest rights must be known; where no majority answers, the call itself will say so.
        rights.settle().await;
    }
    rights.look_for(asker, |looked| call.allows(looked)).await.map(drop)
}

/// Whoever shows a token is what the token lets them be, whatever certificate the connection has.
fn who(call: &Call, caller: &Caller, headers: &http::HeaderMap) -> Result<Asker, ApiError> {
    let shown = headers.get(http::header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    if let Some(token) = shown.and_then(|shown| shown.strip_prefix("Bearer ")) {
        let token: AccessToken =
            token.trim().parse().map_err(|error| ApiError::new(ErrorCode::Denied, format!("{error}")))?;
        // A session can do what the console offers, which leaves out whatever would outlast it. This one call goes on to another node.
        if token.kind != TokenKind::Program && call.path != "/zyflow.v1.Admin/ApproveJoin" {
            return Err(denied("a session works over HTTP only: create a token with `zyflow auth token`".to_owned()));
        }
        return Asker::showing(&token, caller.is_near);
    }
    if let Some(token) = &caller.token {
        return Asker::showing(token, caller.is_near);
    }
    caller.holder.as_ref().map(|holder| Asker::of(holder, caller.is_near)).ok_or_else(nobody)
}

fn nobody() -> ApiError {
    denied(
        "this call needs a certificate of the cluster, or a token in the header `authorization: Bearer zyt_...`"
            .to_owned(),
    )
}

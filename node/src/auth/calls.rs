//! The layer in front of all services that enforces the permissions in [`CALLS`].

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use zyflow_api::ApiError;
use zyflow_api::v1::ErrorCode;
use zyflow_crypto::{AccessToken, TokenKind};
use zyflow_machine::record::Role;

use super::{Asker, Looked, Rights, Scope, denied};
use crate::telemetry::metrics::Metrics;
pub use crate::transport::calls::{CALLS, Call, Takes};
use crate::transport::stream::Caller;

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
    startup: Option<Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>>,
}

impl<S> Guarded<S> {
    /// Lets through to `inner` what `rights` allow.
    #[must_use]
    pub fn new(inner: S, rights: Rights) -> Self {
        Self { inner, rights, startup: None }
    }

    /// Makes requests wait for `startup`, except those that inspect or upgrade the cluster.
    pub(crate) fn after(self, startup: impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static) -> Self {
        Self { startup: Some(Arc::new(startup)), ..self }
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
            let unknown = tonic::Status::unimplemented("this release doesn't support the call: upgrade the node");
            return Box::pin(std::future::ready(Ok(unknown.into_http())));
        };
        let caller = request.extensions().get::<Caller>();
        let asker = caller.ok_or_else(nobody).and_then(|caller| who(call, caller, request.headers()));
        if call.takes == Takes::Anybody && asker.is_err() {
            return Box::pin(inner.call(request));
        }
        let rights = self.rights.clone();
        let startup =
            self.startup.clone().filter(|_| !call.path.ends_with("Status") && !call.path.ends_with("/Upgrade"));
        let timed = Metrics::time_request(call.path);
        Box::pin(async move {
            let _timed = timed;
            let admitted = async {
                let asker = asker?;
                if let Some(startup) = startup {
                    startup().await;
                }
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

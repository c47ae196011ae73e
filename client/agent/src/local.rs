//! How `zyflow` talks to the agent of this machine: the calls about checkouts and breakers that a node has too, over a socket of the user's own.

use std::convert::Infallible;
use std::future::ready;
use std::io;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::server::{Grpc, NamedService, UnaryService};
use tonic::transport::{Channel, Server};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use zyflow_api::v1::{self, ErrorCode};
use zyflow_api::{ApiError, MESSAGE_BYTES_MAX};
use zyflow_checkout::CheckoutStatus;
use zyflow_platform as platform;
use zyflow_sdk::ClientError;
use zyflow_sdk::channel::over;
use zyflow_supervisor::answers::{Wishes, checkout, rescan, resume};
use zyflow_supervisor::list::Binding;
use zyflow_supervisor::{Checkouts, CheckoutsError, ask_disk, folder_at};

use super::{AgentHome, Standing};

/// The name of the folders of state of an agent's checkouts begins so.
const STATE: &str = "checkout-";

/// A channel to the agent whose socket this is; `None` = none runs.
///
/// # Errors
/// It runs and can't be talked to.
pub async fn connect(socket: &Path) -> Result<Option<Channel>, ClientError> {
    let address = socket.display().to_string();
    match platform::connect(socket).await {
        Ok(stream) => over("agent:1", stream).await.map(Some),
        Err(error) if platform::is_nobody_there(&error) => Ok(None),
        Err(error) => Err(ClientError::Unreachable {
            reason: format!("the sync agent can't be reached at {address}: {error}"),
            address,
        }),
    }
}

/// Answers on the socket until `stop`.
///
/// # Errors
/// The socket can't be made.
pub(super) fn serve(
    socket: &Path,
    checkouts: Arc<Checkouts<AgentHome>>,
    stop: CancellationToken,
) -> io::Result<impl Future<Output = ()>> {
    // Whoever made it is gone: this agent has the lock.
    match std::fs::remove_file(socket) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let arrivals = platform::listen(socket)?;
    let socket = socket.to_owned();
    let serving = tokio::spawn(async move {
        let served = Server::builder()
            .add_service(Local { checkouts })
            .serve_with_incoming_shutdown(arrivals, stop.cancelled_owned());
        if let Err(error) = served.await {
            tracing::error!(%error, "the agent's socket failed");
        }
        // The next agent makes its own.
        let _ = std::fs::remove_file(socket);
    });
    Ok(async move {
        let _ = serving.await;
    })
}

#[derive(Clone)]
struct Local {
    checkouts: Arc<Checkouts<AgentHome>>,
}

impl Local {
    async fn add(self, request: v1::CheckoutAddRequest) -> Result<v1::CheckoutAddResponse, Status> {
        let wishes = Wishes::try_from(&request)?;
        let found = ask_disk(Path::new(&request.path), |path| folder_at(path, |_| Ok(()))).await;
        let root = found.flatten().map_err(ApiError::from)?;
        if wishes.only_policy {
            self.checkouts.reconfigure(&root, wishes).await.map_err(ApiError::from)?;
            return Ok(self.added(&root).await);
        }
        let home = self.checkouts.home();
        // Held, so that what was read of the project is there for the engine.
        let following = home.follow(&request.project, None);
        let lineage = AgentHome::wait_for(&following).await;
        let lineage = lineage.map_err(|reason| ApiError::new(ErrorCode::Precondition, reason))?;
        let mut binding = Binding::new(root.clone(), &request.project, wishes.policy, wishes.convention, STATE);
        (binding.terms.project_id, binding.terms.allowed) = (following.link.pin(), Some(wishes.allowed));
        let remember = |others: &[Binding]| match home.lineage() {
            Some(known) if known == lineage || !others.is_empty() => Ok(()),
            _ => home.list.write("lineage.json", &Some(&lineage)),
        };
        self.checkouts.add(binding, wishes.take, remember).await.map_err(ApiError::from)?;
        Ok(self.added(&root).await)
    }

    async fn added(&self, root: &Path) -> v1::CheckoutAddResponse {
        let all = self.all().await;
        let added = all.iter().find(|(binding, _)| binding.root == root);
        v1::CheckoutAddResponse { checkout: added.map(|(binding, status)| checkout(binding, status)) }
    }

    /// All checkouts; why the cluster can't be reached stands with those that have nothing to send as well.
    async fn all(&self) -> Vec<(Binding, CheckoutStatus)> {
        let mut all = self.checkouts.all().await;
        for (binding, status) in &mut all {
            let standing = self.checkouts.home().following(binding).link.standing().borrow().clone();
            match standing {
                Standing::Away { since, reason } => {
                    status.offline.get_or_insert(zyflow_checkout::Offline { since, reason });
                }
                Standing::Refused(reason) => (status.paused, status.offline) = (Some(reason), None),
                Standing::Connected => {}
            }
        }
        all
    }

    async fn list(self, _: v1::CheckoutListRequest) -> Result<v1::CheckoutListResponse, Status> {
        let all = self.all().await;
        Ok(v1::CheckoutListResponse {
            checkouts: all.iter().map(|(binding, status)| checkout(binding, status)).collect(),
        })
    }

    async fn status(self, request: v1::CheckoutStatusRequest) -> Result<v1::CheckoutStatusResponse, Status> {
        let all = self.all().await;
        let answer = self.checkouts.statuses(&all, request.path.as_deref()).await;
        Ok(answer.map_err(ApiError::from)?)
    }

    /// Of all that a node says of itself, an agent has only breakers.
    fn own_status(&self) -> v1::NodeStatusResponse {
        v1::NodeStatusResponse { breakers: self.checkouts.home().breakers(), ..Default::default() }
    }

    fn reset_breakers(&self) -> v1::ResetBreakersResponse {
        let home = self.checkouts.home();
        let breakers = home.breakers();
        home.reset_breakers();
        v1::ResetBreakersResponse { breakers }
    }

    async fn handle(&self, path: &str) -> Result<zyflow_checkout::Handle, Status> {
        let handle = self.checkouts.handle(Path::new(path)).await;
        Ok(handle.map_err(|error: CheckoutsError| ApiError::from(error))?)
    }

    async fn pause(self, request: v1::CheckoutPauseRequest) -> Result<v1::CheckoutPauseResponse, Status> {
        self.handle(&request.path).await?.pause();
        Ok(v1::CheckoutPauseResponse {})
    }

    async fn resume(self, request: v1::CheckoutResumeRequest) -> Result<v1::CheckoutResumeResponse, Status> {
        Ok(resume(&self.handle(&request.path).await?).await)
    }

    async fn rescan(self, request: v1::CheckoutRescanRequest) -> Result<v1::CheckoutRescanResponse, Status> {
        self.checkouts.home().call_again();
        Ok(rescan(&self.handle(&request.path).await?, &request).await)
    }

    async fn remove(self, request: v1::CheckoutRemoveRequest) -> Result<v1::CheckoutRemoveResponse, Status> {
        self.checkouts.remove(Path::new(&request.path)).await.map_err(ApiError::from)?;
        self.checkouts.delete_retired().await;
        Ok(v1::CheckoutRemoveResponse {})
    }
}

impl NamedService for Local {
    const NAME: &'static str = "zyflow.v1.Admin";
}

/// One call: what it is given, and what answers.
struct Call<F>(Option<F>);

impl<F, Q, A, Fut> UnaryService<Q> for Call<F>
where
    F: FnOnce(Q) -> Fut,
    Fut: Future<Output = Result<A, Status>> + Send + 'static,
    A: Send + 'static,
{
    type Response = A;
    type Future = Pin<Box<dyn Future<Output = Result<Response<A>, Status>> + Send>>;

    fn call(&mut self, request: Request<Q>) -> Self::Future {
        let Some(call) = self.0.take() else {
            return Box::pin(ready(Err(Status::internal("a call is answered once"))));
        };
        let answering = call(request.into_inner());
        Box::pin(async move { answering.await.map(Response::new) })
    }
}

fn answer<F, Q, A, Fut>(
    call: F,
    request: http::Request<Body>,
) -> BoxFuture<'static, Result<http::Response<Body>, Infallible>>
where
    F: FnOnce(Q) -> Fut + Send + 'static,
    Fut: Future<Output = Result<A, Status>> + Send + 'static,
    Q: prost::Message + Default + Send + 'static,
    A: prost::Message + Default + Send + 'static,
{
    Box::pin(async move {
        let mut grpc = Grpc::new(ProstCodec::<A, Q>::default())
            .apply_max_message_size_config(Some(MESSAGE_BYTES_MAX), Some(MESSAGE_BYTES_MAX));
        Ok(grpc.unary(Call(Some(call)), request).await)
    })
}

impl Service<http::Request<Body>> for Local {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let this = self.clone();
        match request.uri().path() {
            "/zyflow.v1.Admin/CheckoutAdd" => answer(|asked| this.add(asked), request),
            "/zyflow.v1.Admin/CheckoutList" => answer(|asked| this.list(asked), request),
            "/zyflow.v1.Admin/CheckoutStatus" => answer(|asked| this.status(asked), request),
            "/zyflow.v1.Admin/CheckoutPause" => answer(|asked| this.pause(asked), request),
            "/zyflow.v1.Admin/CheckoutResume" => answer(|asked| this.resume(asked), request),
            "/zyflow.v1.Admin/CheckoutRescan" => answer(|asked| this.rescan(asked), request),
            "/zyflow.v1.Admin/CheckoutRemove" => answer(|asked| this.remove(asked), request),
            "/zyflow.v1.Admin/NodeStatus" => {
                answer(move |_: v1::NodeStatusRequest| ready(Ok(this.own_status())), request)
            }
            "/zyflow.v1.Admin/ResetBreakers" => {
                answer(move |_: v1::ResetBreakersRequest| ready(Ok(this.reset_breakers())), request)
            }
            _ => {
                let unknown = Status::from(ApiError::new(
                    ErrorCode::Invalid,
                    "the sync agent doesn't support this call: send it to a node",
                ));
                Box::pin(ready(Ok(unknown.into_http())))
            }
        }
    }
}

//! The Sync service: one project for a workstation that isn't a node.
//!
//! ```text
//!   Begin{known}  ─▶ feed taken ─▶ view of the state ─▶ begin · records · reached      what it lacks, read in turn with others
//!                       │                                                              ▲
//!                       └──────────▶ records, records ..                               │ a feed that lacks something
//!   reach 812     ─▶ reached 815                                                       │
//!                       └──────────────────────────────────────────────────────────────┘
//! ```
//! What happens is encoded by the feed ([`crate::reads::feeds`]), once for all, so this service sends bytes and not messages. A caller that takes
//! nothing for long is left alone: it calls again with what it has.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::sync::{Semaphore, broadcast, mpsc};
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, StdError, http};
use tonic::server::{Grpc, NamedService};
use tonic::{Request, Response, Status, Streaming};
use zyflow_api::v1::follow_request::{Begin, Item as Asked, Known};
use zyflow_api::v1::follow_response::{Begin as Beginning, Item, Records, Undone};
use zyflow_api::v1::{ErrorCode, FollowRequest};
use zyflow_api::{ApiError, MESSAGE_BYTES_MAX};
use zyflow_crypto::Lineage;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::{Redactions, Role, RowKind, Settings};
use zyflow_machine::view::View;
use zyflow_raft::Consistency;
use zyflow_storage::tables::{Tables, TablesError, TablesView};

use crate::api_error::{read_error, tables_error};
use crate::auth::{Asker, Looked, Rights, Scope, asker};
use crate::grpc::codec::WrittenCodec;
use crate::reads::feeds::{Feeds, PIECE_BYTES_MAX, Piece, add, message};

/// Answers that wait for a slow caller: 1 MiB at most.
const WAITING_MAX: usize = 16;

/// Workstations that may follow one node.
const FOLLOWERS_MAX: usize = 10_000;

/// Workstations for which the state is read at the same time; others wait for their turn. Nodes have other work.
const READING_MAX: usize = 2;

/// A caller that takes nothing for so long has to call again.
const TAKEN_WITHIN: Duration = Duration::from_mins(1);

/// How long a caller waits at the beginning until this node knows all that was acknowledged: a few elections.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);

type Answer = Result<Bytes, Status>;

/// The service.
#[derive(Clone)]
pub struct SyncService {
    rights: Rights,
    feeds: Feeds,
    lineage: Lineage,
    places: Arc<Semaphore>,
    reading: Arc<Semaphore>,
}

impl SyncService {
    /// Lets others follow what `rights` let them see.
    pub(crate) fn new(rights: Rights, feeds: Feeds, lineage: Lineage) -> Self {
        let (places, reading) = (Arc::new(Semaphore::new(FOLLOWERS_MAX)), Arc::new(Semaphore::new(READING_MAX)));
        Self { rights, feeds, lineage, places, reading }
    }

    async fn follow(self, request: Request<Streaming<FollowRequest>>) -> Result<Response<Answers>, Status> {
        let caller = asker(&request)?;
        let mut asked = request.into_inner();
        let first = timeout(BARRIER_TIMEOUT, asked.message()).await;
        let first = first.map_err(|_elapsed| invalid("the request is empty"))??.and_then(|first| first.item);
        let Some(Asked::Begin(begin)) = first else { return Err(invalid("the first message must be `begin`").into()) };
        let full = || ApiError::new(ErrorCode::Overloaded, "too many workstations follow this node: use another one");
        let place = Arc::clone(&self.places).try_acquire_owned().map_err(|_| full())?;
        let barrier = self.rights.consensus().read_barrier(Consistency::Linearizable, Instant::now() + BARRIER_TIMEOUT);
        barrier.await.map_err(|error| read_error(&error))?;
        let (looked, project) = self.find(&caller, &begin.project, begin.project_id).await?;
        let (tx, rx) = mpsc::channel(WAITING_MAX);
        let rights = self.rights.clone();
        let follower =
            Follower { service: self, project, knows_git: begin.knows_git, has: None, asked, wanted: None, tx };
        tokio::spawn(async move {
            follower.run(begin).await;
            drop(place);
        });
        Ok(Response::new(rights.as_long_as(looked, ReceiverStream::new(rx))))
    }

    /// The project of that name, for whoever may read it.
    async fn find(&self, asker: &Asker, name: &str, id: Option<u64>) -> Result<(Looked, RecordId), ApiError> {
        let find = |looked: &Looked| {
            let found = match id {
                Some(id) => Some(zyflow_api::convert::record_id("project_id", id)?),
                None => {
                    self.rights.view()?.project_named(name).map_err(|error| tables_error(&error))?.map(|(id, _)| id)
                }
            };
            let Some(id) = found.filter(|id| looked.allowed.role(*id).is_some()) else {
                // The same where there is none: of what somebody may not see nothing exists.
                let message = format!(
                    "{} can't read a project `{name}`: `zyflow project list` shows the accessible ones",
                    looked.asker.name
                );
                return Err(ApiError::new(ErrorCode::NotFound, message));
            };
            looked.require(Scope { id, name: Some(name) }, Role::Reader, "read its files")?;
            Ok(id)
        };
        self.rights.look_for(asker, find).await
    }
}

fn invalid(problem: &str) -> ApiError {
    ApiError::new(ErrorCode::Invalid, problem)
}

/// One caller.
struct Follower {
    service: SyncService,
    knows_git: bool,
    project: RecordId,
    /// The caller has everything up to here.
    has: Option<Revision>,
    asked: Streaming<FollowRequest>,
    /// The caller wants to know when it has everything up to here.
    wanted: Option<Revision>,
    tx: mpsc::Sender<Answer>,
}

/// Why a caller isn't served any more.
enum End {
    Gone,
    Told(Status),
}

impl From<TablesError> for End {
    fn from(error: TablesError) -> Self {
        Self::Told(tables_error(&error).into())
    }
}

impl Follower {
    async fn run(mut self, begin: Begin) {
        if let Err(End::Told(status)) = self.feed(begin.known).await {
            // A caller that takes nothing finds out by itself.
            let _ = timeout(TAKEN_WITHIN, self.tx.send(Err(status))).await;
        }
    }

    async fn feed(&mut self, known: Option<Known>) -> Result<(), End> {
        let tables = self.service.rights.tables().clone();
        self.has = known.and_then(|known| self.has_of(&known, &tables));
        loop {
            // Before the state is looked at: what comes later is on the feed.
            let feed = self.service.feeds.of(self.project);
            self.send_state(&tables).await?;
            self.send_feed(feed).await?;
        }
    }

    /// What the caller has of this project, if it can go on from there.
    fn has_of(&self, known: &Known, tables: &Tables) -> Option<Revision> {
        let revision = Revision(known.revision);
        let is_this = known.lineage == self.service.lineage.to_string() && known.project == self.project.to_u64();
        (is_this && tables.refuse_undone(revision).is_ok()).then_some(revision)
    }

    /// What the caller lacks of the state as it is now.
    async fn send_state(&mut self, tables: &Tables) -> Result<(), End> {
        let view = tables.view(None)?;
        if view.get(self.project)?.is_none_or(|project| project.kind != RowKind::Project || project.record.is_none()) {
            return Err(End::Told(ApiError::new(ErrorCode::NotFound, zyflow_checkout::PROJECT_DELETED).into()));
        }
        let Settings { git_workflow: is_git, original_files, .. } = Settings::read(&view, self.project)?;
        if original_files.is_some() && !self.knows_git {
            let message = "the project's patterns have changed, and this agent can't ask for consent: upgrade zyflow, and restart the agent";
            return Err(End::Told(ApiError::new(ErrorCode::Upgrade, message).into()));
        }
        if is_git && !self.knows_git {
            let message = "the project uses the git workflow, which this agent is too old for: upgrade zyflow, and restart the agent";
            return Err(End::Told(ApiError::new(ErrorCode::Upgrade, message).into()));
        }
        let horizon = tables.horizon()?;
        let since = self.has.filter(|has| (horizon..=view.revision()).contains(has));
        let undone = tables.restores()?.into_iter().map(|(at, restore)| Undone { cut: restore.cut.0, at: at.0 });
        let begin = Beginning {
            whole: since.is_none(),
            lineage: self.service.lineage.to_string(),
            project: self.project.to_u64(),
            level: tables.level().0.into(),
            undone: undone.collect(),
            is_git,
            forgotten: tables.forgotten().max(Redactions::read(&view)?.at).min(view.revision()).0,
            original_files: original_files.map(|globs| zyflow_api::v1::Patterns { globs }),
        };
        self.send(message(Item::Begin(begin))).await?;
        let at = view.revision();
        let mut reader = Reader { view, project: self.project, since, next: Some(Next::Project) };
        while reader.next.is_some() {
            let (rest, page) = {
                // Held while something is read, and not while a slow caller takes it.
                let turn = Arc::clone(&self.service.reading).acquire_owned().await;
                let read = tokio::task::spawn_blocking(move || {
                    let _turn = turn;
                    reader.page()
                });
                read.await.map_err(|error| End::Told(Status::internal(error.to_string())))??
            };
            reader = rest;
            for piece in page {
                self.send(piece).await?;
            }
        }
        self.reached(at).await
    }

    /// What happens, until the feed lacks something.
    async fn send_feed(&mut self, mut feed: broadcast::Receiver<Piece>) -> Result<(), End> {
        let (mut said, mut unfit) = (self.service.feeds.said(), self.service.feeds.unfit());
        loop {
            if let Some(reason) = unfit.borrow_and_update().clone() {
                return Err(End::Told(ApiError::new(ErrorCode::NoQuorum, reason).into()));
            }
            let up_to = *said.borrow_and_update();
            if self.wanted.is_some_and(|wanted| wanted <= up_to) {
                // Everything up to there is in the queue of the feed.
                loop {
                    match feed.try_recv() {
                        Ok(Piece::Records { revision, message }) => self.pass(revision, message).await?,
                        Ok(Piece::Missing) | Err(TryRecvError::Lagged(_)) => return Ok(()),
                        Err(TryRecvError::Empty | TryRecvError::Closed) => break,
                    }
                }
                self.reached(up_to).await?;
            }
            let is_wanted = self.wanted.is_some();
            tokio::select! {
                piece = feed.recv() => match piece {
                    Ok(Piece::Records { revision, message }) => self.pass(revision, message).await?,
                    Ok(Piece::Missing) | Err(RecvError::Lagged(_)) => return Ok(()),
                    Err(RecvError::Closed) => return Err(End::Gone),
                },
                asked = self.asked.message() => match asked {
                    Ok(Some(FollowRequest { item: Some(Asked::Reach(revision)) })) => {
                        self.wanted = self.wanted.max(Some(Revision(revision)));
                    }
                    Ok(Some(_)) => return Err(End::Told(invalid("`begin` is for the first message").into())),
                    Ok(None) | Err(_) => return Err(End::Gone),
                },
                moved = said.changed(), if is_wanted => if moved.is_err() {
                    return Err(End::Gone);
                },
                _ = unfit.changed() => {}
                () = self.tx.closed() => return Err(End::Gone),
            }
        }
    }

    /// Passes on what the caller doesn't have from the state already.
    async fn pass(&mut self, revision: Revision, message: Bytes) -> Result<(), End> {
        if self.has < Some(revision) {
            self.send(message).await?;
            self.has = Some(revision);
        }
        Ok(())
    }

    async fn reached(&mut self, revision: Revision) -> Result<(), End> {
        let revision = self.has.max(Some(revision)).unwrap_or(revision);
        self.has = Some(revision);
        self.wanted = self.wanted.filter(|wanted| *wanted > revision);
        self.send(message(Item::Reached(revision.0))).await
    }

    async fn send(&self, message: Bytes) -> Result<(), End> {
        match timeout(TAKEN_WITHIN, self.tx.send(Ok(message))).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_gone)) => Err(End::Gone),
            Err(_elapsed) => {
                let message = format!("the caller read nothing for {} s: call again", TAKEN_WITHIN.as_secs());
                Err(End::Told(ApiError::new(ErrorCode::Deadline, message).into()))
            }
        }
    }
}

/// Reads the state of a project, or what changed in it, page by page.
struct Reader {
    view: TablesView,
    project: RecordId,
    since: Option<Revision>,
    /// What is read next.
    next: Option<Next>,
}

enum Next {
    Project,
    /// The text of these changes, the last one first.
    Texts(Vec<RecordId>),
}

impl Reader {
    /// The next messages, and what reads on.
    fn page(mut self) -> Result<(Self, Vec<Bytes>), TablesError> {
        let mut page = Page { revision: self.view.revision(), records: Records::default(), bytes: 0, full: Vec::new() };
        match self.next.take() {
            None => {}
            Some(Next::Project) => self.next = Some(Next::Texts(self.list(&mut page)?)),
            Some(Next::Texts(mut changes)) => {
                while let Some(change) = changes.pop() {
                    self.text(change, &mut page)?;
                    if !page.full.is_empty() {
                        break;
                    }
                }
                self.next = (!changes.is_empty()).then_some(Next::Texts(changes));
            }
        }
        Ok((self, page.end()))
    }

    /// The project itself and its paths. Gives the changes whose text may be news.
    fn list(&self, page: &mut Page) -> Result<Vec<RecordId>, TablesError> {
        if let Some(project) = self.view.get(self.project)?
            && self.since.is_none_or(|since| project.version.revision() > since)
        {
            page.add(self.project, &project);
        }
        let paths = self.view.paths(self.project)?;
        match self.since {
            None => {
                for (_, change, _) in &paths {
                    if let Some(stored) = self.view.get(*change)? {
                        page.add(*change, &stored);
                    }
                }
            }
            Some(since) => {
                for changed in self.view.changed(RowKind::Change, self.project, since)? {
                    page.add(changed.id, &changed.now);
                }
            }
        }
        Ok(paths.into_iter().filter(|(_, _, is_deleted)| !is_deleted).map(|(_, change, _)| change).collect())
    }

    fn text(&self, change: RecordId, page: &mut Page) -> Result<(), TablesError> {
        match self.since {
            None => {
                for (id, stored) in self.view.blocks(change)? {
                    page.add(id, &stored);
                }
            }
            Some(since) => {
                // To this change, a task that has left it is deleted.
                for id in zyflow_machine::record::Transfer::all(&self.view, change)? {
                    if let Some(now) =
                        self.view.get(id)?.filter(|now| now.parent != change && now.version.revision() > since)
                    {
                        page.add(
                            id,
                            &zyflow_machine::view::Stored { parent: change, order: Vec::new(), record: None, ..*now },
                        );
                    }
                }
                for changed in self.view.changed(RowKind::Block, change, since)? {
                    page.add(changed.id, &changed.now);
                }
            }
        }
        Ok(())
    }
}

/// Messages that are being filled.
struct Page {
    revision: Revision,
    records: Records,
    bytes: usize,
    full: Vec<Bytes>,
}

impl Page {
    fn add(&mut self, id: RecordId, stored: &zyflow_machine::view::Stored) {
        self.bytes += add(&mut self.records, id, stored);
        if self.bytes >= PIECE_BYTES_MAX {
            self.cut();
        }
    }

    fn cut(&mut self) {
        let records = std::mem::take(&mut self.records);
        self.bytes = 0;
        self.full.push(message(Item::Records(Records { revision: self.revision.0, ..records })));
    }

    fn end(mut self) -> Vec<Bytes> {
        if self.records != Records::default() {
            self.cut();
        }
        self.full
    }
}

type Answers = Pin<Box<dyn Stream<Item = Answer> + Send>>;

impl NamedService for SyncService {
    const NAME: &'static str = "zyflow.v1.Sync";
}

impl<B> Service<http::Request<B>> for SyncService
where
    B: tonic::codegen::Body + Send + 'static,
    B::Error: Into<StdError> + Send + 'static,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    /// The layer before it lets only the one call through that there is.
    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let service = self.clone();
        let following = tower::service_fn(move |request| service.clone().follow(request));
        Box::pin(async move {
            let mut grpc = Grpc::new(WrittenCodec::<Bytes, FollowRequest>::default())
                .apply_max_message_size_config(Some(MESSAGE_BYTES_MAX), None);
            Ok(grpc.streaming(following, request).await)
        })
    }
}

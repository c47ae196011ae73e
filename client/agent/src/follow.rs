//! Keeps a mirror of a project like the cluster: follows one node after the other, and goes on from what is here.
//!
//! ```text
//!   node 1  --- begin, records, reached 812 --- records 815 --x          broken
//!            a pause, longer each time and never the same for two agents
//!   node 2                                     known 815 --- begin, records, reached 901 --- ..
//! ```
//! A node says nothing while nothing happens in the project. Whoever waits for a revision that others made asks for it ([`Link::reach`]).

use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle as Runtime;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use zyflow_api::v1::follow_request::{Begin, Item as Asked};
use zyflow_api::v1::follow_response::Item;
use zyflow_api::v1::sync_client::SyncClient;
use zyflow_api::v1::{ErrorCode, FollowRequest};
use zyflow_api::{ConvertError, MESSAGE_BYTES_MAX};
use zyflow_machine::id::{RecordId, Revision};
use zyflow_sdk::channel::status_error;
use zyflow_sdk::{Client, ClientError};
use zyflow_stdx::Backoff;

use super::Way;
use super::breakers::Breakers;
use super::mirror::Mirror;

/// The longest first pause after a break: a thousand agents whose node restarts come back within a second or two, not at once.
const PAUSE_FIRST: Duration = Duration::from_secs(1);

/// The longest pause while nobody answers.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// A connection that held for so long was a good one: the next pause is a short one again.
const GOOD_AFTER: Duration = Duration::from_mins(1);

/// How long a node may take to begin.
const BEGIN_WITHIN: Duration = Duration::from_secs(30);

/// How the connection for a project stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It is followed.
    Connected,
    /// No node answers; tried again by itself.
    Away {
        /// Since when, by this machine's clock.
        since: SystemTime,
        /// Why.
        reason: String,
    },
    /// The cluster says that it isn't there for the agent's owner; asked again by itself.
    Refused(String),
}

/// A mirror and what keeps it.
pub(super) struct Link {
    pub(super) mirror: Mirror,
    /// Ends the pause after a break.
    pub(super) call_again: Notify,
    breakers: Mutex<Breakers>,
    project: String,
    /// Once this is set, the project is followed under any name.
    id: OnceLock<RecordId>,
    standing: watch::Sender<Standing>,
    wanted: watch::Sender<Revision>,
}

impl Link {
    /// For the project of this name. Nothing is here before [`Link::run`].
    pub(super) fn new(project: &str, id: Option<RecordId>) -> Self {
        let away = Standing::Away { since: SystemTime::now(), reason: "no node has answered yet".to_owned() };
        Self {
            mirror: Mirror::default(),
            call_again: Notify::new(),
            breakers: Mutex::default(),
            project: project.to_owned(),
            id: id.map_or_else(OnceLock::new, OnceLock::from),
            standing: watch::Sender::new(away),
            wanted: watch::Sender::new(Revision::default()),
        }
    }

    /// Ties the link to the project that it has found.
    pub(super) fn pin(&self) -> Option<RecordId> {
        let (id, _) = self.mirror.project()?;
        Some(*self.id.get_or_init(|| id))
    }

    pub(super) fn follows(&self, name: &str, id: Option<RecordId>) -> bool {
        match (self.id.get(), id) {
            (pinned, Some(id)) => pinned == Some(&id),
            (None, None) => self.project == name,
            // The name of a deleted project may belong to a new one.
            (Some(_), None) => {
                !matches!(*self.standing.borrow(), Standing::Refused(_))
                    && self.mirror.project().is_some_and(|(_, project)| project.name == name)
            }
        }
    }

    pub(super) fn standing(&self) -> watch::Receiver<Standing> {
        self.standing.subscribe()
    }

    pub(super) fn breakers(&self) -> MutexGuard<'_, Breakers> {
        self.breakers.lock()
    }

    /// Asks to be told as soon as everything up to this revision is here.
    pub(super) fn reach(&self, revision: Revision) {
        self.wanted.send_if_modified(|wanted| {
            let is_more = *wanted < revision;
            *wanted = revision.max(*wanted);
            is_more
        });
    }

    /// Follows until `stop`.
    async fn run(self: Arc<Self>, mut clients: watch::Receiver<Way>, stop: CancellationToken) {
        let (mut pause, mut node) = (Backoff::new(PAUSE_FIRST, PAUSE_MAX), None);
        while !stop.is_cancelled() {
            let way = clients.borrow_and_update().clone();
            let client = match way {
                Ok(client) => client,
                Err(reason) => {
                    self.away(reason.to_string());
                    tokio::select! {
                        () = stop.cancelled() => return,
                        changed = clients.changed() => if changed.is_err() { return },
                    }
                    continue;
                }
            };
            let asked = node.unwrap_or_else(|| client.preferred()) % client.endpoints().len();
            let begun = Instant::now();
            let ended = tokio::select! {
                () = stop.cancelled() => return,
                ended = self.follow(&client, asked) => ended,
            };
            self.mirror.broke_off();
            // Before the break is told, so that whoever hears of it can end the pause.
            let call_again = self.call_again.notified();
            self.tell(client.address(asked), &ended);
            node = Some(asked + 1);
            if begun.elapsed() > GOOD_AFTER {
                pause = Backoff::new(PAUSE_FIRST, PAUSE_MAX);
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = sleep(pause.next_delay().mul_f64(fastrand::f64())) => {}
                () = call_again => pause = Backoff::new(PAUSE_FIRST, PAUSE_MAX),
            }
            self.breakers().end_pause();
        }
    }

    fn tell(&self, address: &str, ended: &ClientError) {
        let is_refused = matches!(ended, ClientError::Service { error, .. }
            if matches!(error.code, ErrorCode::NotFound | ErrorCode::Denied));
        if is_refused {
            self.breakers().answered(address);
            self.standing.send_replace(Standing::Refused(ended.to_string()));
        } else {
            self.breakers().failed(address);
            self.away(ended.to_string());
        }
    }

    fn away(&self, reason: String) {
        self.standing.send_modify(|standing| {
            let since = match standing {
                Standing::Away { since, .. } => *since,
                Standing::Connected | Standing::Refused(_) => SystemTime::now(),
            };
            *standing = Standing::Away { since, reason };
        });
    }

    /// Follows one node, until the connection ends with a reason.
    async fn follow(&self, client: &Client, node: usize) -> ClientError {
        match self.listen(client, node).await {
            Ok(never) => match never {},
            Err(error) => error,
        }
    }

    async fn listen(&self, client: &Client, node: usize) -> Result<std::convert::Infallible, ClientError> {
        let address = client.address(node);
        let (questions, taken) = mpsc::channel(4);
        let gone = || ClientError::Unreachable {
            address: address.to_owned(),
            reason: format!("{address} closed the connection"),
        };
        let begin = Begin {
            project: self.project.clone(),
            known: self.mirror.has(),
            knows_git: true,
            project_id: self.id.get().map(|id| id.to_u64()),
        };
        let ask = |item| FollowRequest { item: Some(item) };
        questions.send(ask(Asked::Begin(begin))).await.map_err(|_| gone())?;
        let mut node = SyncClient::new(client.channel(node, 0)).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let answered = timeout(BEGIN_WITHIN, node.follow(ReceiverStream::new(taken))).await;
        let answered =
            answered.map_err(|_| ClientError::Deadline { waited: BEGIN_WITHIN, last: None, may_apply: false })?;
        let mut said = answered.map_err(|status| status_error(address, &status))?.into_inner();
        let (mut wanted, applied) = (self.wanted.subscribe(), self.mirror.applied());
        wanted.mark_changed();
        loop {
            tokio::select! {
                message = said.message() => {
                    let message = message.map_err(|status| status_error(address, &status))?.ok_or_else(gone)?;
                    let item = message.item.ok_or(ConvertError::Missing { field: "item" });
                    let item = item.map_err(|error| ClientError::convert(address, &error))?;
                    // Everything is here, also where nothing was missing.
                    let is_all_here = matches!(item, Item::Reached(_));
                    self.mirror.take(item).map_err(|error| ClientError::convert(address, &error))?;
                    if is_all_here {
                        self.breakers().answered(address);
                        self.standing.send_if_modified(|standing| {
                            std::mem::replace(standing, Standing::Connected) != Standing::Connected
                        });
                    }
                }
                Ok(()) = wanted.changed() => {
                    let revision = *wanted.borrow_and_update();
                    if revision > *applied.borrow() {
                        questions.send(ask(Asked::Reach(revision.0))).await.map_err(|_| gone())?;
                    }
                }
            }
        }
    }
}

/// A link that is kept as long as somebody has this.
pub(super) struct Following {
    pub(super) link: Arc<Link>,
    _stop: DropGuard,
}

impl Following {
    /// Begins to follow a project.
    pub(super) fn begin(project: &str, id: Option<RecordId>, clients: watch::Receiver<Way>, runtime: &Runtime) -> Self {
        let (link, stop) = (Arc::new(Link::new(project, id)), CancellationToken::new());
        runtime.spawn(Arc::clone(&link).run(clients, stop.clone()));
        Self { link, _stop: stop.drop_guard() }
    }
}

//! The commands that a checkout sends: their session, their numbers, and the queue of files that wait to send one.
//!
//! A file has at most one command in flight. While the cluster is unreachable only one command is retried, so all
//! other offline edits are merged in one pass afterwards.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::path::Path;
use std::time::SystemTime;

use tokio::time::Instant;
use zyflow_machine::command::Body;
use zyflow_machine::id::{RecordId, RequestId, Revision, SessionId};
use zyflow_machine::outcome::Outcome;

use super::file::File;
use super::files::{Files, Tag};
use super::wait::Wait;
use crate::base::Flight;
use crate::cluster::ClusterError;
use crate::config::Timing;
use crate::path::FilePath;
use crate::status::{FileState, Offline};

/// Enough to fill a batch.
const IN_FLIGHT_MAX: usize = 32;

/// How far a request may fall behind the newest: half of the 256 outcomes that a session stores.
const SEQ_SPREAD_MAX: u64 = 128;

/// A command to propose. It must get exactly one [`Response`].
pub struct Request {
    /// To be returned in the response.
    pub purpose: Purpose,
    /// Makes a repeat harmless.
    pub id: Option<RequestId>,
    /// The command.
    pub body: Body,
    /// When the file was saved, for metrics.
    pub saved: Option<Instant>,
}

/// The result of a [`Request`].
pub struct Response {
    /// From the request.
    pub purpose: Purpose,
    /// An error if the outcome is unknown.
    pub result: Result<Outcome, ClusterError>,
}

/// What a command is for.
pub enum Purpose {
    OpenSession,
    File(FilePath),
    /// The rollback point before confirmed deletions.
    Point,
    /// Giving moved tasks their ids back.
    TaskMoves,
    /// The last edit from a folder that has been replaced.
    ReplacedFolder(FilePath),
}

/// Each run opens its own session.
#[derive(Debug, Default)]
enum Session {
    #[default]
    None,
    Opening,
    /// Nothing is proposed until `since` is applied, or an earlier session's edit could be made twice.
    Open {
        next: RequestId,
        since: Revision,
    },
}

#[derive(Default)]
pub(super) struct Outbox {
    session: Session,
    requests: Vec<Request>,
    in_flight: usize,
    queue: BTreeSet<(u64, FilePath)>,
    offline: Option<Offline>,
}

impl Outbox {
    pub(super) fn take_requests(&mut self) -> Vec<Request> {
        std::mem::take(&mut self.requests)
    }

    pub(super) fn offline(&self) -> Option<&Offline> {
        self.offline.as_ref()
    }

    pub(super) fn awaits_revision(&self, polled: Revision) -> bool {
        matches!(self.session, Session::Open { since, .. } if polled < since)
    }

    /// Whether one more file may send a command, or open the session.
    pub(super) fn has_room(&self, files: &Files, polled: Revision) -> bool {
        match self.session {
            Session::None => true,
            Session::Opening => false,
            Session::Open { next, since } => {
                let [first, recent] = [0, (next.seq + 1).saturating_sub(SEQ_SPREAD_MAX)]
                    .map(|seq| Tag::Pending(RequestId { seq, ..next }));
                polled >= since && self.in_flight < IN_FLIGHT_MAX && files.first_tag(first..recent).is_none()
            }
        }
    }

    /// The id for a file's command, unless it has to queue.
    pub(super) fn next_id(&mut self, files: &Files, polled: Revision) -> Option<RequestId> {
        let pending = Tag::Pending(RequestId { session: SessionId(RecordId::ROOT.0), seq: 0 })..Tag::Unread;
        if (self.offline.is_some() && files.first_tag(pending).is_some()) || !self.has_room(files, polled) {
            return None;
        }
        if let Session::Open { next, .. } = &mut self.session {
            return Some(std::mem::replace(next, RequestId { seq: next.seq + 1, ..*next }));
        }
        self.session = Session::Opening;
        self.send(Purpose::OpenSession, None, Body::OpenSession);
        None
    }

    /// Each checkout has another order, so that those which pull the same commit share the work.
    pub(super) fn enqueue(&mut self, root: &Path, path: &FilePath) -> Wait {
        self.queue.insert((BuildHasherDefault::<DefaultHasher>::new().hash_one((root, path)), path.clone()));
        Wait::Event(
            self.offline.as_ref().map_or(FileState::Syncing, |offline| FileState::Unsynced(offline.reason.clone())),
        )
    }

    /// Schedules as many queued files as may send now.
    pub(super) fn wake(&mut self, files: &mut Files, now: Instant) {
        for (_, path) in
            std::iter::from_fn(|| self.queue.pop_first()).take(IN_FLIGHT_MAX.saturating_sub(self.in_flight))
        {
            files.schedule(&path, now);
        }
    }

    pub(super) fn send(&mut self, purpose: Purpose, id: Option<RequestId>, body: Body) {
        self.in_flight += 1;
        self.requests.push(Request { purpose, id, body, saved: None });
    }

    /// Sends or resends a file's stored command.
    pub(super) fn send_stored(&mut self, file: &File) -> Result<(), Wait> {
        let Some(Flight { request, body, .. }) = &file.record.flight else { return Ok(()) };
        let (purpose, saved) = (Purpose::File(file.path.clone()), file.unsynced.first_event);
        self.in_flight += 1;
        self.requests.push(Request { purpose, id: Some(*request), body: body.clone(), saved });
        Err(Wait::Response)
    }

    /// Counts a response, and returns it with the first outcome of a repeated request.
    pub(super) fn on_response(
        &mut self,
        mut result: Result<Outcome, ClusterError>,
        time: SystemTime,
    ) -> Result<Outcome, ClusterError> {
        self.in_flight -= 1;
        match (&result, self.offline.take()) {
            (Ok(_), Some(_)) => tracing::info!("the cluster is reachable again"),
            (Ok(_) | Err(ClusterError::Refused(_)), _) => {}
            (Err(error), before) => {
                self.offline =
                    Some(Offline { since: before.map_or(time, |offline| offline.since), reason: error.to_string() });
            }
        }
        while let Ok(Outcome::Duplicate(first)) = result {
            result = Ok(*first);
        }
        result
    }

    pub(super) fn on_session(
        &mut self,
        result: Result<Outcome, ClusterError>,
        files: &mut Files,
        now: Instant,
        timing: &Timing,
    ) {
        let reason = match result {
            Ok(Outcome::Accepted { revision, created }) if created.len() == 1 => {
                self.session =
                    Session::Open { next: RequestId { session: SessionId(created[0].0), seq: 1 }, since: revision };
                return;
            }
            Ok(outcome) => {
                tracing::error!(?outcome, "the cluster refused a session");
                "the cluster refused a session".to_owned()
            }
            Err(error) => error.to_string(),
        };
        self.close_session();
        for (_, path) in std::mem::take(&mut self.queue) {
            files.update(&path, |file| file.advance(Err(Wait::Retry(reason.clone())), now, timing));
        }
    }

    pub(super) fn close_session(&mut self) {
        self.session = Session::None;
    }
}

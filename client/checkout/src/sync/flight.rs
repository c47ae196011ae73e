//! Commands on their way to the cluster: at most one per file, stored before they fly, so that after a restart they fly again under
//! the same request id and have no second effect.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use tokio::time::Instant;
use zyflow_machine::command::Body;
use zyflow_machine::id::{RecordId, RequestId, Revision, SessionId};
use zyflow_machine::outcome::{Outcome, Reject};
use zyflow_spec::{Known, align, parse_known};

use super::Rules;
use super::host::{Clock as _, Host, Memory as _};
use super::searched::Past;
use crate::base::Flight;
use crate::cluster::{Cluster, ClusterError};
use crate::path::FilePath;
use crate::plan::{By, Proposal};
use crate::status::{FileState, Offline};
use crate::text::KnownText;

/// Most commands of one checkout that fly at once: enough to fill a batch, few enough for the session's window.
const FLIGHTS_MAX: usize = 32;

/// A session keeps 256 outcomes; a request must not fall that far behind a newer one. Half of it, for good measure.
const SEQ_SPREAD_MAX: u64 = 128;

/// The session of this run. A new one at each start: what an earlier run proposed keeps that run's session in its request id.
#[derive(Debug, Default)]
pub(super) enum Session {
    #[default]
    None,
    Opening,
    Open {
        id: SessionId,
        next: u64,
        /// The revision that opened it. What went out under an earlier session and has a revision at all has an earlier one: nothing is
        /// proposed before that much was looked at, or an accepted edit whose answer is lost would be made twice.
        since: Revision,
    },
}

/// What this checkout asks of the cluster.
#[derive(Default)]
pub(super) struct Flights {
    pub(super) session: Session,
    /// Commands that are to be proposed.
    pub(super) outbox: Vec<Sent>,
    /// Commands that aren't answered yet.
    pub(super) count: usize,
    /// Files that wait for their turn to propose, in its order.
    pub(super) waiting: BTreeSet<(u64, FilePath)>,
    /// The cluster doesn't answer.
    pub(super) offline: Option<Offline>,
}

/// A command that is to be proposed. Its answer may come late, and must come once: `Err` where none came.
pub(crate) struct Sent {
    cargo: Cargo,
    /// Its number; `None` = it has none.
    pub(crate) request: Option<RequestId>,
    /// What is asked.
    pub(crate) body: Body,
    /// When the file was saved that it is about.
    pub(crate) saved: Option<Instant>,
}

impl Sent {
    /// The command and what belongs to its answer.
    pub(crate) fn take(self) -> (Option<RequestId>, Body, Cargo) {
        (self.request, self.body, self.cargo)
    }
}

/// What came back.
pub(crate) struct Landed {
    /// What the command was for.
    pub(crate) cargo: Cargo,
    /// The answer.
    pub(crate) result: Result<Outcome, ClusterError>,
}

/// What a command is for.
pub(crate) enum Cargo {
    OpenSession,
    File(FilePath),
    /// The rollback point before deletions that were confirmed.
    Point,
    /// An edit of a file in a folder that was replaced since: nothing follows here.
    Left(FilePath),
}

impl<C: Cluster, H: Host> Rules<C, H> {
    /// Stores a proposal and lets it fly; where it can't yet, the file is looked at again when it can.
    ///
    /// While the cluster doesn't answer, one command knocks on its door and all other files wait as they are: whatever they are
    /// edited to meanwhile is merged in one pass once it answers.
    pub(super) fn launch(&mut self, path: &FilePath, proposal: Proposal, displaced: Option<String>, now: Instant) {
        if let Some(file) = self.files.get_mut(path)
            && let Some(reason) = self.refusals.reason(path, file.seen.digest)
        {
            file.state = FileState::Unsynced(reason);
            return;
        }
        let is_knocking = self.flights.offline.is_some() && self.files.is_any_asked();
        let request = if is_knocking { None } else { self.next_request() };
        let Some(request) = request else { return self.wait_for_turn(path) };
        let Some(file) = self.files.get_mut(path) else { return };
        let Proposal { body, text, ids, start } = proposal;
        let body = self.forgotten.taken_out_of(body.at_level(self.cluster.level()));
        tracing::debug!(path = path.as_str(), ?start, seq = request.seq, "edit is proposed");
        self.refusals.proposed(path, file.seen.digest);
        file.record.flight = Some(Flight { request, body, text, ids, displaced });
        if let Err(error) = self.memory.save(path, &self.forgotten.storable(path, &file.record)) {
            file.record.flight = None;
            self.retry(path, format!("cannot store the pending edit: {error}"), now);
            return;
        }
        self.fly(path);
    }

    /// The file is looked at again when it may propose.
    pub(super) fn wait_for_turn(&mut self, path: &FilePath) {
        self.flights.waiting.insert(self.turn(path));
        let state = self.flights.offline.as_ref().map(|offline| FileState::Unsynced(offline.reason.clone()));
        if let Some(file) = self.files.get_mut(path) {
            file.state = state.unwrap_or(FileState::Syncing);
        }
    }

    /// The place of a file among those that wait: another one in each checkout, as many pull the same commit at once and the first to propose a file
    /// spares it the others.
    fn turn(&self, path: &FilePath) -> (u64, FilePath) {
        let mut hasher = DefaultHasher::new();
        (&self.config.root, path).hash(&mut hasher);
        (hasher.finish(), path.clone())
    }

    /// Whether one more command may fly now. Without a session the first to ask opens one.
    pub(super) fn may_propose(&mut self) -> bool {
        match self.flights.session {
            Session::Open { id, next, since } => self.news.then >= since && self.has_room(id, next),
            Session::Opening => false,
            Session::None => true,
        }
    }

    /// Lets the stored command of a file fly, again if need be.
    pub(super) fn fly(&mut self, path: &FilePath) {
        let Some(file) = self.files.get_mut(path) else { return };
        let Some(flight) = &file.record.flight else { return };
        let (request, body) = (Some(flight.request), flight.body.clone());
        file.is_flying = true;
        file.state = FileState::Syncing;
        self.send(Cargo::File(path.clone()), request, body);
    }

    pub(super) fn send(&mut self, cargo: Cargo, request: Option<RequestId>, body: Body) {
        self.flights.count += 1;
        let file = if let Cargo::File(path) = &cargo { self.files.get(path) } else { None };
        let saved = file.and_then(|file| file.writer.saved);
        self.flights.outbox.push(Sent { cargo, request, body, saved });
    }

    fn next_request(&mut self) -> Option<RequestId> {
        let (session, next, since) = match &self.flights.session {
            Session::Open { since, .. } if self.news.then < *since => return None,
            Session::Open { id, next, since } => (*id, *next, *since),
            Session::Opening => return None,
            Session::None => {
                self.flights.session = Session::Opening;
                self.send(Cargo::OpenSession, None, Body::OpenSession);
                return None;
            }
        };
        if !self.has_room(session, next) {
            return None;
        }
        self.flights.session = Session::Open { id: session, next: next + 1, since };
        Some(RequestId { session, seq: next })
    }

    /// Whether one more command may fly, under this number.
    fn has_room(&mut self, session: SessionId, next: u64) -> bool {
        self.flights.count < FLIGHTS_MAX
            && self.files.oldest_asked(session).is_none_or(|oldest| next - oldest < SEQ_SPREAD_MAX)
    }

    /// Some of those that were woken had nothing to propose: others take their turn.
    pub(super) fn wake_others(&mut self, now: Instant) {
        let is_open = matches!(self.flights.session, Session::Open { .. });
        if is_open && !self.flights.waiting.is_empty() && self.flights.offline.is_none() && self.may_propose() {
            self.wake(now);
        }
    }

    /// A command came back.
    pub(super) fn land(&mut self, landed: Landed, now: Instant) {
        let Landed { cargo, result } = landed;
        self.flights.count -= 1;
        if let Cargo::File(path) = &cargo
            && let Some(file) = self.files.get_mut(path)
        {
            file.is_flying = false;
        }
        let outcome = match result {
            Ok(outcome) => first(outcome),
            Err(ClusterError::Refused(reason)) => return self.denied(cargo, reason, now),
            Err(error) => return self.unanswered(cargo, error.to_string(), now),
        };
        if self.flights.offline.take().is_some() {
            tracing::info!(root = %self.config.root.display(), "the cluster is reachable again");
        }
        match cargo {
            Cargo::OpenSession => self.session_opened(&outcome, now),
            Cargo::File(path) => self.decided(&path, outcome, now),
            Cargo::Point => self.point_decided(&outcome, now),
            Cargo::Left(path) => tracing::info!(path = path.as_str(), ?outcome, "the last edit of the old folder"),
        }
        self.wake(now);
    }

    /// Files that waited for their turn to propose are looked at again, as many as may propose now: each look makes a plan.
    pub(super) fn wake(&mut self, now: Instant) {
        for _ in self.flights.count..FLIGHTS_MAX {
            let Some((_, path)) = self.flights.waiting.pop_first() else { return };
            if let Some(file) = self.files.get_mut(&path) {
                file.due_now(now);
            }
        }
    }

    /// The node refused the caller. The edit stays in the file only, so that undoing it there resumes the sync.
    fn denied(&mut self, cargo: Cargo, reason: String, now: Instant) {
        if let Cargo::File(path) = &cargo {
            self.dropped(path, None, now);
        }
        self.unanswered(cargo, reason, now);
        self.flights.offline = None;
    }

    /// The cluster doesn't answer: what was asked is asked again after a pause. Where that was a session, a file that waits for it asks.
    fn unanswered(&mut self, cargo: Cargo, reason: String, now: Instant) {
        let since = self.flights.offline.take().map_or_else(|| self.clock.time(), |offline| offline.since);
        self.flights.offline = Some(Offline { since, reason: reason.clone() });
        match cargo {
            Cargo::File(path) => self.retry(&path, reason, now),
            Cargo::OpenSession => self.no_session(&reason, now),
            Cargo::Point => self.point_unanswered(now),
            Cargo::Left(path) => {
                tracing::warn!(path = path.as_str(), reason, "the outcome of the old folder's last edit is unknown");
            }
        }
    }

    fn session_opened(&mut self, outcome: &Outcome, now: Instant) {
        match outcome {
            Outcome::Accepted { revision, created } if created.len() == 1 => {
                self.flights.session = Session::Open { id: SessionId(created[0].0), next: 1, since: *revision };
            }
            Outcome::Accepted { .. } | Outcome::Stale { .. } | Outcome::Rejected(_) | Outcome::Duplicate(_) => {
                tracing::error!(?outcome, "the cluster refused a session");
                self.no_session("the cluster refused a session", now);
            }
        }
    }

    fn no_session(&mut self, reason: &str, now: Instant) {
        self.flights.session = Session::None;
        for (_, path) in std::mem::take(&mut self.flights.waiting) {
            self.retry(&path, reason.to_owned(), now);
        }
    }

    fn decided(&mut self, path: &FilePath, outcome: Outcome, now: Instant) {
        match outcome {
            Outcome::Accepted { revision, created } => self.accepted(path, revision, &created, now),
            Outcome::Stale { revision, .. } => self.dropped(path, Some(revision), now),
            Outcome::Rejected(Reject::SessionExpired | Reject::RequestTooOld { .. }) => {
                // Whether it happened is not known any more: the merge sees what is there and folds what is equal.
                tracing::warn!(path = path.as_str(), "a proposal's outcome is unknown; merging the file again");
                self.flights.session = Session::None;
                self.dropped(path, None, now);
            }
            Outcome::Rejected(reject) => {
                self.news.is_list_due = true;
                self.dropped(path, None, now);
                let reason = refusal(path, &reject);
                self.refusals.refused(path, &reject, &reason);
                self.retry(path, reason, now);
            }
            Outcome::Duplicate(_) => unreachable!("`land` unwraps duplicates"),
        }
    }

    /// The command had no effect: forget it and plan anew, not before what it was held against is applied here.
    fn dropped(&mut self, path: &FilePath, revision: Option<Revision>, now: Instant) {
        let applied = *self.news.applied.borrow();
        let Some(file) = self.files.get_mut(path) else { return };
        file.record.flight = None;
        file.wait_for(revision.unwrap_or_default(), applied, now);
        self.save(path, now);
    }

    fn accepted(&mut self, path: &FilePath, revision: Revision, created: &[RecordId], now: Instant) {
        let Some(file) = self.files.get(path) else { return };
        let Some(flight) = file.record.flight.clone() else { return };
        if matches!(flight.body, Body::DeleteChange { .. }) {
            self.deletion_accepted(path, revision, now);
            return;
        }
        if let Body::MoveChange { change, from, .. } = &flight.body {
            return self.move_accepted(path, from, *change, revision, now);
        }
        let made = created.first().filter(|_| matches!(flight.body, Body::CreateChange { .. })).copied();
        let edited = if let Body::Edit { change, .. } = &flight.body { Some(*change) } else { None };
        let Some(change) = edited.or(made) else {
            tracing::error!(path = path.as_str(), %revision, "an accepted command doesn't say what it created");
            self.dropped(path, Some(revision), now);
            return;
        };
        let text = match flight.named_text(created, revision) {
            Some(text) => text,
            None if *self.news.applied.borrow() < revision => {
                // The ids are read from the document once it is here; until then the command stands, and is asked for again.
                let applied = *self.news.applied.borrow();
                if let Some(file) = self.files.get_mut(path) {
                    file.wait_for(revision, applied, now);
                }
                return;
            }
            None => match self.aligned(change, revision, flight.text.as_deref().unwrap_or_default()) {
                Ok(Some(text)) => text,
                Ok(None) => {
                    tracing::error!(path = path.as_str(), %revision, "merging an accepted text again");
                    return self.dropped(path, Some(revision), now);
                }
                Err(error) => return self.retry(path, error.to_string(), now),
            },
        };
        // Whatever is listed here may be newer than the answer: by then the change may be gone again, and another at the path.
        self.news.is_list_due |= self.sides.set(path, change, false);
        let displaced = flight.displaced.as_deref().map(|name| self.displaced_accepted(name, &text));
        let applied = *self.news.applied.borrow();
        let Some(file) = self.files.get_mut(path) else { return };
        file.record.flight = None;
        file.retries = 0;
        if displaced.is_some() {
            // What was accepted is not what stands on the disk: that is held against a cluster that has it.
            file.record.show_below_newest(change, text);
            file.wait_for(revision, applied, now);
        } else {
            file.record.show(change, text, By::Writer);
            file.is_watched = true;
            file.due_now(now);
        }
        self.binding.asked.remove(path.as_str());
        self.save(path, now);
    }

    /// The ids of a text that was accepted, by aligning it with the document that it led to; `None` = that is another text, or isn't kept.
    fn aligned(&self, change: RecordId, revision: Revision, text: &str) -> Past {
        let Some(document) = self.text_at(change, revision)? else { return Ok(None) };
        let parsed = parse_known(text, &document.blocks);
        let ids = align(&document.blocks, &parsed);
        let blocks = ids.into_iter().zip(parsed.blocks).map(|(id, block)| Some(Known { id: id?, block }));
        Ok(blocks.collect::<Option<_>>().map(|blocks| KnownText { revision, blocks }))
    }

    /// Nothing is agreed on from here on. A rollback may have brought the change back before this was heard: with the old text still agreed
    /// on, the missing file would look like another deletion.
    fn deletion_accepted(&mut self, path: &FilePath, revision: Revision, now: Instant) {
        tracing::info!(path = path.as_str(), "deletion was accepted");
        if let Some(change) = self.sides.get(path) {
            self.sides.set(path, change, true);
        }
        let applied = *self.news.applied.borrow();
        // What was listed may be newer than the answer.
        self.news.is_list_due |= applied > revision;
        let Some(file) = self.files.get_mut(path) else { return };
        file.record.flight = None;
        self.forget(path, now);
        if let Some(file) = self.files.get_mut(path) {
            file.wait_for(revision, applied, now);
        }
    }
}

/// Why the cluster refused a command about a file, for the person whose file it is.
fn refusal(path: &FilePath, reject: &Reject) -> String {
    if let Reject::Exists { name, .. } = reject
        && name != path.as_str()
    {
        return format!(
            "its name differs from `{name}`, which is synced, only by upper and lower case: rename one of them"
        );
    }
    reject.message()
}

/// The outcome itself, also where the request was answered before.
fn first(outcome: Outcome) -> Outcome {
    match outcome {
        Outcome::Duplicate(first_outcome) => first(*first_outcome),
        decided @ (Outcome::Accepted { .. } | Outcome::Stale { .. } | Outcome::Rejected(_)) => decided,
    }
}

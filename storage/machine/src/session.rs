//! Exactly once: what each client was told lately, so that a request that is proposed again has no second effect.
//!
//! ```text
//!   seq    1 ........ floor | floor+1 ................ highest |
//!          too old: refused |  window: 256 outcomes, any order | new
//! ```
//!
//! After Ongaro 2014, section 6.3, but a client may have a window of requests under way at once. Sessions are
//! replicated state: they change only while applying, expire by revision and not by a clock, and are part of the digest through a chained
//! hash of everything they were told. Not here: who may open one, and retrying.

mod outcomes;

use crate::digest::Digest;
use crate::format::{self, FormatError, SESSION_FORMAT};
use crate::id::{RequestId, Revision, SessionId};
use crate::limits::{IDEMPOTENCY_KEYS_MAX, SESSION_BYTES_MAX, SESSION_IDLE_REVISIONS, SESSION_WINDOW, SESSIONS_MAX};
use crate::outcome::{Outcome, Reject};
use outcomes::Outcomes;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const WHAT: &str = "session";

/// What a session says to a request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Seen {
    /// Not seen before: do it, then [`Sessions::remember`] the outcome.
    Never,
    /// Answered before.
    Before(Outcome),
    /// Can't be told any more, or never could.
    Refused(Reject),
}

/// All sessions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sessions {
    live: BTreeMap<SessionId, Session>,
    /// Each one by [`Session::queued`]. A use doesn't move it: that is made up for when it comes first, see [`Sessions::close_first_if_idle`].
    by_use: BTreeSet<(Revision, SessionId)>,
    /// The same queue for idempotency keys, so that keys and sessions never evict each other.
    keys_by_use: BTreeSet<(Revision, SessionId)>,
    /// Changed since [`Sessions::take_dirty`].
    dirty: BTreeSet<SessionId>,
    /// Changed since [`Sessions::settle`]. They are hashed once for an entry, however many of its commands are theirs.
    unsettled: Vec<SessionId>,
    /// Of all the others.
    digest: Digest,
}

impl Sessions {
    /// Their part of the machine's digest.
    pub(crate) fn digest(&self) -> Digest {
        let unsettled = self.unsettled.iter().filter_map(|id| Some(self.live.get(id)?.hash(*id)));
        unsettled.fold(self.digest, Digest::add)
    }

    /// Hashes the sessions that have changed, so that [`Sessions::digest`] needn't.
    pub(crate) fn settle(&mut self) {
        for id in self.unsettled.drain(..) {
            if let Some(session) = self.live.get_mut(&id) {
                let digest = session.hash(id);
                session.summand = Some(digest);
                self.digest = self.digest.add(digest);
            }
        }
    }

    /// Opens a session; past [`SESSIONS_MAX`] the one that was idle longest makes room.
    pub(crate) fn open(&mut self, id: SessionId, revision: Revision) {
        let limit = if id.is_keyed() { IDEMPOTENCY_KEYS_MAX } else { SESSIONS_MAX };
        while self.queue(id.is_keyed()).len() >= limit {
            self.close_first_if_idle(id.is_keyed());
        }
        self.unsettled.push(id);
        self.queue(id.is_keyed()).insert((revision, id));
        self.dirty.insert(id);
        self.live.insert(id, Session { last_used: revision, queued: revision, is_dirty: true, ..Session::default() });
    }

    /// Forgets a session.
    pub(crate) fn close(&mut self, id: SessionId) {
        if let Some(session) = self.live.remove(&id) {
            self.queue(id.is_keyed()).remove(&(session.queued, id));
            self.digest = self.digest.remove(session.summand.unwrap_or_default());
            self.dirty.insert(id);
        }
    }

    /// Forgets the sessions that were idle for [`SESSION_IDLE_REVISIONS`] at `revision`.
    pub(crate) fn sweep(&mut self, revision: Revision) {
        for is_keyed in [false, true] {
            while let Some(&(queued, _)) = self.queue(is_keyed).first()
                && queued.0.saturating_add(SESSION_IDLE_REVISIONS) < revision.0
            {
                self.close_first_if_idle(is_keyed);
            }
        }
    }

    fn queue(&mut self, is_keyed: bool) -> &mut BTreeSet<(Revision, SessionId)> {
        if is_keyed { &mut self.keys_by_use } else { &mut self.by_use }
    }

    /// Closes the first session of the queue, or moves it back if it was used meanwhile. No session was last used before it was queued, so only
    /// the one that was idle longest is ever closed, also on a node that has made its queue anew at a start.
    fn close_first_if_idle(&mut self, is_keyed: bool) {
        let (queued, id) = self.queue(is_keyed).pop_first().expect("invariant: every live session is queued");
        match self.live.get_mut(&id).filter(|session| session.last_used != queued) {
            Some(used) => {
                used.queued = used.last_used;
                let requeued = (used.queued, id);
                self.queue(is_keyed).insert(requeued);
            }
            None => self.close(id),
        }
    }

    /// Whether `request` was answered before; asking counts as a use of its session.
    pub(crate) fn look_up(&mut self, request: RequestId, revision: Revision) -> Seen {
        if request.seq == 0 {
            return Seen::Refused(Reject::Invalid("requests are numbered from 1 up".to_owned()));
        }
        let Some(seen) = self.change(request.session, revision, |session| session.look_up(request.seq)) else {
            return Seen::Refused(Reject::SessionExpired);
        };
        seen
    }

    /// Keeps the first answer to `request`. Nothing where its session is closed by now.
    pub(crate) fn remember(&mut self, request: RequestId, revision: Revision, outcome: &Outcome) {
        self.change(request.session, revision, |session| session.remember(request.seq, revision, outcome));
    }

    /// Whether an idempotency key ([`RequestId::keyed`]) was used before.
    pub(crate) fn look_up_key(&mut self, request: RequestId, revision: Revision) -> Seen {
        match self.live.get(&request.session) {
            None => Seen::Never,
            Some(session) if session.highest == request.seq => self.look_up(request, revision),
            Some(_) => Seen::Refused(Reject::Invalid(
                "the idempotency key was used for a different request: use a new key".to_owned(),
            )),
        }
    }

    /// Uses up an idempotency key if its command was accepted. To bound memory, only the first created id is kept.
    pub(crate) fn remember_key(&mut self, request: RequestId, outcome: &Outcome) {
        if let &Outcome::Accepted { revision, ref created } = outcome {
            let created = created.iter().copied().take(1).collect();
            self.open(request.session, revision);
            self.remember(request, revision, &Outcome::Accepted { revision, created });
        }
    }

    /// Every session that changed since the last call, with its bytes; `None` = closed or expired: delete it.
    pub(crate) fn take_dirty(&mut self) -> Vec<(SessionId, Option<Vec<u8>>)> {
        let dirty = std::mem::take(&mut self.dirty);
        let save = |session: &mut Session| {
            session.is_dirty = false;
            session.save()
        };
        dirty.into_iter().map(|id| (id, self.live.get_mut(&id).map(save))).collect()
    }

    /// Every session with its bytes.
    pub(crate) fn save(&self) -> impl Iterator<Item = (SessionId, Vec<u8>)> {
        self.live.iter().map(|(&id, session)| (id, session.save()))
    }

    pub(crate) fn restore(saved: impl Iterator<Item = (SessionId, Vec<u8>)>) -> Result<Self, FormatError> {
        let mut sessions = Self::default();
        for (id, bytes) in saved {
            let session = Session::restore(&bytes)?;
            sessions.unsettled.push(id);
            sessions.queue(id.is_keyed()).insert((session.queued, id));
            if sessions.live.insert(id, session).is_some() {
                return Err(FormatError::Inconsistent { what: WHAT, why: "it is there twice" });
            }
        }
        sessions.settle();
        Ok(sessions)
    }

    /// Lets `step` change a session and notes that it has to be hashed and saved again.
    fn change<T>(&mut self, id: SessionId, revision: Revision, step: impl FnOnce(&mut Session) -> T) -> Option<T> {
        let session = self.live.get_mut(&id)?;
        let result = step(session);
        session.last_used = revision;
        if let Some(summand) = session.summand.take() {
            self.digest = self.digest.remove(summand);
            self.unsettled.push(id);
        }
        if !std::mem::replace(&mut session.is_dirty, true) {
            self.dirty.insert(id);
        }
        Some(result)
    }
}

/// What a saved session adds to the digest, from its bytes alone.
///
/// # Errors
/// Where the bytes are of another version or damaged.
pub fn digest_of_saved(id: SessionId, bytes: &[u8]) -> Result<Digest, FormatError> {
    Session::restore(bytes).map(|session| session.hash(id))
}

#[derive(Clone, Debug, Default)]
struct Session {
    last_used: Revision,
    /// Its last use when it got its place in [`Sessions::by_use`]. Nodes may differ in this.
    queued: Revision,
    /// Whether it is in [`Sessions::dirty`].
    is_dirty: bool,
    /// The largest number seen.
    highest: u64,
    /// Numbers up to this one are forgotten.
    floor: u64,
    /// Hash of everything the session was told.
    chain: [u8; 32],
    /// Their numbers are all in `floor + 1 ..= highest`.
    outcomes: Outcomes,
    /// Sum of their lengths.
    bytes: usize,
    /// What it adds to the digest; `None` = it is unsettled.
    summand: Option<Digest>,
}

/// What is stored of a session. It is read with the list of its outcomes, and written with their count, which [`Outcomes::saved`] follows.
#[derive(Serialize, Deserialize)]
struct Saved<O> {
    last_used: Revision,
    highest: u64,
    floor: u64,
    chain: [u8; 32],
    outcomes: O,
}

impl Session {
    fn look_up(&self, seq: u64) -> Seen {
        if seq <= self.floor {
            return Seen::Refused(Reject::RequestTooOld { seq, window: SESSION_WINDOW });
        }
        if seq > self.highest {
            return Seen::Never;
        }
        match self.outcomes.get(seq) {
            Some(bytes) => {
                Seen::Before(format::decode_outcome(bytes).expect("invariant: encoded here or checked by restore"))
            }
            None => Seen::Never,
        }
    }

    fn remember(&mut self, seq: u64, revision: Revision, outcome: &Outcome) {
        let bytes = format::encode_outcome(outcome);
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.chain).update(&revision.0.to_be_bytes()).update(&seq.to_be_bytes()).update(&bytes);
        self.chain = *hasher.finalize().as_bytes();
        self.bytes += bytes.len();
        if seq > self.highest {
            self.outcomes.push(seq, &bytes);
        } else {
            self.outcomes.insert(seq, &bytes);
        }
        self.highest = self.highest.max(seq);
        self.floor = self.floor.max(self.highest.saturating_sub(SESSION_WINDOW));
        while let Some((seq, bytes)) = self
            .outcomes
            .pop_oldest_if(|oldest| oldest <= self.floor || (self.bytes > SESSION_BYTES_MAX && oldest < self.highest))
        {
            self.floor = self.floor.max(seq);
            self.bytes -= bytes;
        }
    }

    fn hash(&self, id: SessionId) -> Digest {
        let mut hasher = blake3::Hasher::new();
        hasher.update(b"S").update(&id.0.to_u64().to_be_bytes());
        for number in [self.last_used.0, self.highest, self.floor] {
            hasher.update(&number.to_be_bytes());
        }
        hasher.update(&self.chain);
        Digest::of_hash(hasher.finalize())
    }

    fn save(&self) -> Vec<u8> {
        let outcomes = self.outcomes.len();
        let saved =
            Saved { last_used: self.last_used, highest: self.highest, floor: self.floor, chain: self.chain, outcomes };
        [&format::encode(SESSION_FORMAT, &saved), self.outcomes.saved()].concat()
    }

    fn restore(bytes: &[u8]) -> Result<Self, FormatError> {
        let saved: Saved<Vec<(u64, Vec<u8>)>> = format::decode(WHAT, SESSION_FORMAT, bytes)?;
        let is_ascending = saved.outcomes.is_sorted_by(|(low, _), (high, _)| low < high);
        let is_inside = |seq: u64| saved.floor < seq && seq <= saved.highest;
        if !is_ascending || !saved.outcomes.iter().all(|(seq, _)| is_inside(*seq)) {
            return Err(FormatError::Inconsistent {
                what: WHAT,
                why: "an outcome is out of order or outside of the window",
            });
        }
        saved.outcomes.iter().try_for_each(|(_, bytes)| format::decode_outcome(bytes).map(drop))?;
        let mut outcomes = Outcomes::default();
        for (seq, bytes) in &saved.outcomes {
            outcomes.push(*seq, bytes);
        }
        Ok(Self {
            last_used: saved.last_used,
            queued: saved.last_used,
            is_dirty: false,
            highest: saved.highest,
            floor: saved.floor,
            chain: saved.chain,
            bytes: saved.outcomes.iter().map(|(_, bytes)| bytes.len()).sum(),
            outcomes,
            summand: None,
        })
    }
}

#[cfg(test)]
mod tests;

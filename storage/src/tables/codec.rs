//! Rows as they lie on disk: sealed bodies, and order keys that give nothing away.
//!
//! A body (`body.rs`) is sealed for its place (table, version, record, previous version), so that rows which were swapped, or chained
//! otherwise, don't open.
//!
//! What is in clear: ids, kinds, parents, the fractional order of blocks, whether a record lives, a task's status. The
//! name of a project or rollback point and the path of a change are found by a keyed hash.

use std::sync::Arc;

use zyflow_crypto::{LocalKey, LocalKeyError};
use zyflow_machine::id::{EventId, RecordId, Revision, SessionId};
use zyflow_machine::record::RowKind;

use super::body::{Body, malformed};
use super::error::TablesError;
use super::forget::Masks;
use super::group::GroupRow;
use super::packed;

const FORGETTING: &str = "what is to be forgotten";
const FORGETTING_CONTEXT: &[u8] = b"meta forgetting";

/// Bytes of a hashed name: two of 2^32 names are equal with probability 2^-64; and a hit is compared in full.
const HASHED_ORDER_BYTES: usize = 16;

/// Seals and opens what the database holds.
#[derive(Clone)]
pub(crate) struct Codec {
    key: Arc<LocalKey>,
    /// The key of the hashes of names; itself sealed in the database.
    lookup: [u8; 32],
    /// What nobody reads any more.
    masks: Masks,
}

impl Codec {
    pub(crate) fn new(key: Arc<LocalKey>, lookup: [u8; 32]) -> Self {
        Self { key, lookup, masks: Masks::default() }
    }

    /// What is taken out of all that is opened.
    pub(crate) fn masks(&self) -> &Masks {
        &self.masks
    }

    /// One that opens the state as it was at a revision, whatever is forgotten later.
    pub(crate) fn as_of(&self, revision: Revision) -> Self {
        Self { masks: self.masks.as_of(revision), ..self.clone() }
    }

    pub(crate) fn lookup(&self) -> [u8; 32] {
        self.lookup
    }

    /// The order as the head table's index has it. Keeps the order of blocks, conflicts and comments, hides the names of the rest.
    pub(crate) fn place(&self, kind: RowKind, parent: RecordId, order: &[u8]) -> Vec<u8> {
        match kind {
            RowKind::Block | RowKind::Conflict | RowKind::Comment | RowKind::Restore => order.to_vec(),
            RowKind::Project
            | RowKind::Change
            | RowKind::Point
            | RowKind::Retention
            | RowKind::Principal
            | RowKind::Attachment => {
                let mut hasher = blake3::Hasher::new_keyed(&self.lookup);
                hasher.update(&[kind.code()]).update(&parent.to_u64().to_be_bytes()).update(order);
                hasher.finalize().as_bytes()[..HASHED_ORDER_BYTES].to_vec()
            }
        }
    }

    /// Does [`Codec::place`] keep the order?
    pub(crate) fn keeps_order(kind: RowKind) -> bool {
        match kind {
            RowKind::Block | RowKind::Conflict | RowKind::Comment | RowKind::Restore => true,
            RowKind::Project
            | RowKind::Change
            | RowKind::Point
            | RowKind::Retention
            | RowKind::Principal
            | RowKind::Attachment => false,
        }
    }

    /// The bodies of rows, in their order.
    pub(crate) fn seal_rows<'a>(
        &'a self,
        rows: &'a [GroupRow<'a>],
    ) -> Result<impl ExactSizeIterator<Item = Result<Vec<u8>, TablesError>> + 'a, TablesError> {
        let sealed = self.key.seal_each(rows, |row| {
            (row_context(row.outline.version, row.outline.id, row.outline.previous), row.body())
        });
        let sealed = sealed.map_err(|source| sealing("seal", format!("{} versions", rows.len()), source))?;
        Ok(rows.iter().zip(sealed).map(|(row, body)| {
            body.map_err(|source| {
                sealing("seal", format!("version {} of {}", row.outline.version, row.outline.id), source)
            })
        }))
    }

    pub(crate) fn seal_body(
        &self,
        version: EventId,
        id: RecordId,
        previous: Option<EventId>,
        plain: &[u8],
    ) -> Result<Vec<u8>, TablesError> {
        self.key
            .seal(&row_context(version, id, previous), plain)
            .map_err(|source| sealing("seal", format!("version {version} of {id}"), source))
    }

    pub(crate) fn open_body(
        &self,
        version: EventId,
        id: RecordId,
        previous: Option<EventId>,
        sealed: &[u8],
    ) -> Result<Body, TablesError> {
        self.masks.clean(version.revision(), self.open_as_stored(version, id, previous, sealed)?)
    }

    /// With all that is to be forgotten.
    pub(crate) fn open_as_stored(
        &self,
        version: EventId,
        id: RecordId,
        previous: Option<EventId>,
        sealed: &[u8],
    ) -> Result<Body, TablesError> {
        let plain = self
            .key
            .open(&row_context(version, id, previous), sealed)
            .map_err(|source| sealing("open", format!("version {version} of {id}"), source))?;
        packed::unpack(plain).map(Body::from_plain).ok_or_else(malformed)
    }

    pub(crate) fn seal_session(&self, id: SessionId, plain: &[u8]) -> Result<Vec<u8>, TablesError> {
        self.key
            .seal(&session_context(id), plain)
            .map_err(|source| sealing("seal", format!("session {}", id.0), source))
    }

    pub(crate) fn seal_forgetting(&self, plain: &[u8]) -> Result<Vec<u8>, TablesError> {
        self.key.seal(FORGETTING_CONTEXT, plain).map_err(|source| sealing("seal", FORGETTING.to_owned(), source))
    }

    pub(crate) fn open_forgetting(&self, sealed: &[u8]) -> Result<Vec<u8>, TablesError> {
        self.key.open(FORGETTING_CONTEXT, sealed).map_err(|source| sealing("open", FORGETTING.to_owned(), source))
    }

    pub(crate) fn open_session(&self, id: SessionId, sealed: &[u8]) -> Result<Vec<u8>, TablesError> {
        self.key
            .open(&session_context(id), sealed)
            .map_err(|source| sealing("open", format!("session {}", id.0), source))
    }
}

pub(crate) fn sealing(doing: &'static str, what: String, source: LocalKeyError) -> TablesError {
    TablesError::Sealing { doing, what, source }
}

fn row_context(version: EventId, id: RecordId, previous: Option<EventId>) -> [u8; 32] {
    // A version is never 0, so 0 stands for none.
    let previous = previous.map_or(0, EventId::to_u64);
    let mut context = *b"versions\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
    context[8..16].copy_from_slice(&version.to_u64().to_be_bytes());
    context[16..24].copy_from_slice(&id.to_u64().to_be_bytes());
    context[24..].copy_from_slice(&previous.to_be_bytes());
    context
}

fn session_context(id: SessionId) -> [u8; 16] {
    let mut context = *b"sessions\0\0\0\0\0\0\0\0";
    context[8..].copy_from_slice(&id.0.to_u64().to_be_bytes());
    context
}

//! Rows as they lie on disk: sealed bodies, and order keys that give nothing away.
//!
//! ```text
//!   body = format: u16 | kind: u8 | parent: u64 | order: u32 + bytes | record: u32 + bytes | fact: u32 + bytes | provenance
//! ```
//!
//! A body is sealed for its place (table, version, record, previous version), so that rows which were swapped, or chained
//! otherwise, don't open. Record, fact and provenance carry the machine's own format versions. The record stands before
//! what only history reads, and is hashed into the digest as it stands.
//!
//! What is in clear: ids, kinds, parents, the fractional order of blocks, whether a record lives, a task's status. The
//! name of a project or rollback point and the path of a change are found by a keyed hash.

use std::sync::Arc;

use zyflow_crypto::{LocalKey, LocalKeyError};
use zyflow_machine::event::{Fact, Provenance};
use zyflow_machine::forget::Texts;
use zyflow_machine::format;
use zyflow_machine::id::{EventId, RecordId, Revision, SessionId};
use zyflow_machine::record::{Kind, Record};
use zyflow_machine::view::Stored;

use super::entry::Row;
use super::error::TablesError;
use super::forget::Masks;
use super::group::GroupRow;

const BODY_FORMAT: u16 = 1;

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

/// A body that was opened but not decoded.
pub(crate) struct Body {
    plain: Vec<u8>,
}

/// Where the parts of a body lie.
struct Parts<'a> {
    kind: Kind,
    parent: RecordId,
    order: &'a [u8],
    record: &'a [u8],
    fact: &'a [u8],
    provenance: &'a [u8],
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
    pub(crate) fn place(&self, kind: Kind, parent: RecordId, order: &[u8]) -> Vec<u8> {
        match kind {
            Kind::Block | Kind::Conflict | Kind::Comment | Kind::Restore => order.to_vec(),
            Kind::Project | Kind::Change | Kind::Point | Kind::Retention | Kind::Principal => {
                let mut hasher = blake3::Hasher::new_keyed(&self.lookup);
                hasher.update(&[kind.code()]).update(&parent.to_u64().to_be_bytes()).update(order);
                hasher.finalize().as_bytes()[..HASHED_ORDER_BYTES].to_vec()
            }
        }
    }

    /// Does [`Codec::place`] keep the order?
    pub(crate) fn keeps_order(kind: Kind) -> bool {
        match kind {
            Kind::Block | Kind::Conflict | Kind::Comment | Kind::Restore => true,
            Kind::Project | Kind::Change | Kind::Point | Kind::Retention | Kind::Principal => false,
        }
    }

    /// The bodies of rows, in their order.
    pub(crate) fn seal_rows<'a>(
        &'a self,
        rows: &'a [GroupRow<'a>],
    ) -> Result<impl Iterator<Item = Result<Vec<u8>, TablesError>> + 'a, TablesError> {
        let sealed = self
            .key
            .seal_each(rows, |row| (row_context(row.columns.version, row.columns.id, row.columns.previous), row.body));
        let sealed = sealed.map_err(|source| sealing("seal", format!("{} versions", rows.len()), source))?;
        Ok(rows.iter().zip(sealed).map(|(row, body)| {
            body.map_err(|source| {
                sealing("seal", format!("version {} of {}", row.columns.version, row.columns.id), source)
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
        Ok(Body { plain })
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

impl Body {
    /// The bytes of a body as another node sent them; nothing of them is believed until they are decoded.
    pub(crate) fn from_plain(plain: Vec<u8>) -> Self {
        Self { plain }
    }

    /// The body of a row that is made elsewhere than by applying.
    pub(crate) fn of_row(row: &Row) -> Self {
        let mut plain = Vec::new();
        append_body(&mut plain, row);
        Self { plain }
    }

    pub(crate) fn plain(&self) -> &[u8] {
        &self.plain
    }

    /// What is left of it when texts are taken out; `None` = it has none of them. What has none is not even decoded.
    pub(crate) fn without(&self, texts: &Texts) -> Result<Option<Self>, TablesError> {
        let has_any = |bytes: &[u8]| {
            texts.all().iter().any(|text| bytes.windows(text.len()).any(|window| window == text.as_bytes()))
        };
        if !has_any(&self.plain) {
            return Ok(None);
        }
        let parts = self.parts()?;
        let mut order = parts.order.to_vec();
        texts.clean_order(parts.kind, &mut order);
        let mut record = format::decode_record(parts.record).map_err(undecodable("a record"))?;
        if let Some(record) = &mut record {
            texts.clean_record(record);
        }
        let mut fact = format::decode_fact(parts.fact).map_err(undecodable("a fact"))?;
        texts.clean_fact(&mut fact);
        let mut provenance = format::decode_provenance(parts.provenance).map_err(undecodable("a provenance"))?;
        texts.clean_provenance(&mut provenance);
        let mut clean = Vec::with_capacity(self.plain.len());
        assemble(&mut clean, parts.kind, parts.parent, &order, (record.as_ref(), &fact, &provenance));
        Ok((clean != self.plain).then_some(Self { plain: clean }))
    }

    /// The record, encoded as the digest hashes it.
    pub(crate) fn encoded_record(&self) -> Result<&[u8], TablesError> {
        Ok(self.parts()?.record)
    }

    pub(crate) fn stored(&self, version: EventId) -> Result<Stored, TablesError> {
        let parts = self.parts()?;
        let record = format::decode_record(parts.record).map_err(undecodable("a record"))?;
        Ok(Stored { version, kind: parts.kind, parent: parts.parent, order: parts.order.to_vec(), record })
    }

    pub(crate) fn row(&self, version: EventId, id: RecordId, previous: Option<EventId>) -> Result<Row, TablesError> {
        let parts = self.parts()?;
        Ok(Row {
            id,
            stored: Arc::new(self.stored(version)?),
            previous,
            fact: format::decode_fact(parts.fact).map_err(undecodable("a fact"))?,
            provenance: Arc::new(format::decode_provenance(parts.provenance).map_err(undecodable("a provenance"))?),
        })
    }

    fn parts(&self) -> Result<Parts<'_>, TablesError> {
        parse(&self.plain).ok_or_else(|| TablesError::damaged("a row's body is malformed"))
    }
}

fn undecodable(what: &'static str) -> impl FnOnce(format::FormatError) -> TablesError {
    move |source| TablesError::Undecodable { what: what.to_owned(), source }
}

/// Appends the body of a row.
pub(super) fn append_body(out: &mut Vec<u8>, row: &Row) {
    let stored = &row.stored;
    assemble(out, stored.kind, stored.parent, &stored.order, (stored.record.as_ref(), &row.fact, &row.provenance));
}

fn assemble(
    out: &mut Vec<u8>,
    kind: Kind,
    parent: RecordId,
    order: &[u8],
    (record, fact, provenance): (Option<&Record>, &Fact, &Provenance),
) {
    out.extend_from_slice(&BODY_FORMAT.to_be_bytes());
    out.push(kind.code());
    out.extend_from_slice(&parent.to_u64().to_be_bytes());
    append_part(out, |out| out.extend_from_slice(order));
    append_part(out, |out| format::append_record(out, record));
    append_part(out, |out| format::append_fact(out, fact));
    format::append_provenance(out, provenance);
}

/// Appends what `append` does, behind its length.
fn append_part(out: &mut Vec<u8>, append: impl FnOnce(&mut Vec<u8>)) {
    let place = out.len()..out.len() + size_of::<u32>();
    out.resize(place.end, 0);
    append(out);
    let length =
        u32::try_from(out.len() - place.end).expect("invariant: the machine's limits keep every part far below 4 GiB");
    out[place].copy_from_slice(&length.to_be_bytes());
}

fn parse(plain: &[u8]) -> Option<Parts<'_>> {
    let (format, rest) = plain.split_first_chunk::<2>()?;
    if u16::from_be_bytes(*format) != BODY_FORMAT {
        return None;
    }
    let (&kind, rest) = rest.split_first()?;
    let (parent, rest) = rest.split_first_chunk::<8>()?;
    let (order, rest) = part(rest)?;
    let (record, rest) = part(rest)?;
    let (fact, provenance) = part(rest)?;
    let parent = RecordId::from_u64(u64::from_be_bytes(*parent));
    Some(Parts { kind: Kind::from_code(kind)?, parent, order, record, fact, provenance })
}

fn part(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)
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

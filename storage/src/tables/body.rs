//! The bytes of a row before it is sealed.
//!
//! ```text
//!   body = 1: u16 | kind: u8 | parent: u64 | order: u32 + bytes | record: u32 + bytes | fact: u32 + bytes | provenance
//!          |<------------------------------ front ------------------------------->|
//! ```
//!
//! Record, fact and provenance carry the machine's own format versions. The record stands before what only history reads, and is hashed into the
//! digest as it stands. In SQLite a body may be shorter, see `packed.rs`.

use std::ops::Range;
use std::sync::Arc;

use zyflow_machine::event::{Fact, Provenance};
use zyflow_machine::forget::Texts;
use zyflow_machine::format;
use zyflow_machine::id::{EventId, RecordId};
use zyflow_machine::record::RowKind;
use zyflow_machine::view::Stored;

use super::entry::Row;
use super::error::TablesError;

const BODY_FORMAT: u16 = 1;

/// A body that was opened but not decoded.
pub(crate) struct Body {
    plain: Vec<u8>,
}

/// The parts of a body that make a version.
pub(crate) struct Front<'a> {
    kind: RowKind,
    parent: RecordId,
    pub(crate) order: &'a [u8],
    record: &'a [u8],
    /// All of them, as they lie.
    pub(crate) bytes: &'a [u8],
}

/// All parts of a body.
struct Parts<'a> {
    front: Front<'a>,
    fact: &'a [u8],
    provenance: &'a [u8],
}

impl Parts<'_> {
    /// An attachment has no fact.
    fn fact(&self) -> Result<Option<Fact>, TablesError> {
        let fact = (self.front.kind != RowKind::Attachment).then(|| format::decode_fact(self.fact));
        fact.transpose().map_err(undecodable("a fact"))
    }
}

/// Where the parts of a body lie in what it was appended to.
pub(super) struct Lies {
    pub(super) record: Range<usize>,
    pub(super) fact: Range<usize>,
}

impl Body {
    /// The bytes of a body as another node sent them; nothing of them is believed until they are decoded.
    pub(crate) fn from_plain(plain: Vec<u8>) -> Self {
        Self { plain }
    }

    /// The body of a row that is made elsewhere than by applying.
    pub(crate) fn of_row(row: &Row) -> Self {
        let (mut plain, stored) = (Vec::new(), &row.stored);
        let record = format::encode_record(stored.record.as_ref());
        append(&mut plain, stored.kind, stored.parent, &stored.order, (&record, row.fact.as_ref(), &row.provenance));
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
        let front = &parts.front;
        let mut order = front.order.to_vec();
        texts.clean_order(front.kind, &mut order);
        let mut record = format::decode_record(front.record).map_err(undecodable("a record"))?;
        if let Some(record) = &mut record {
            texts.clean_record(record);
        }
        let mut fact = parts.fact()?;
        if let Some(fact) = &mut fact {
            texts.clean_fact(fact);
        }
        let mut provenance = format::decode_provenance(parts.provenance).map_err(undecodable("a provenance"))?;
        texts.clean_provenance(&mut provenance);
        let mut clean = Vec::with_capacity(self.plain.len());
        let record = format::encode_record(record.as_ref());
        append(&mut clean, front.kind, front.parent, &order, (&record, fact.as_ref(), &provenance));
        Ok((clean != self.plain).then_some(Self { plain: clean }))
    }

    /// The record, encoded as the digest hashes it.
    pub(crate) fn encoded_record(&self) -> Result<&[u8], TablesError> {
        Ok(self.parts()?.front.record)
    }

    pub(crate) fn stored(&self, version: EventId) -> Result<Stored, TablesError> {
        self.parts()?.front.stored(version)
    }

    pub(crate) fn row(&self, version: EventId, id: RecordId, previous: Option<EventId>) -> Result<Row, TablesError> {
        let parts = self.parts()?;
        Ok(Row {
            id,
            stored: Arc::new(parts.front.stored(version)?),
            previous,
            fact: parts.fact()?,
            provenance: Arc::new(format::decode_provenance(parts.provenance).map_err(undecodable("a provenance"))?),
        })
    }

    fn parts(&self) -> Result<Parts<'_>, TablesError> {
        let parts = Front::of(&self.plain).and_then(|front| {
            let (fact, provenance) = part(&self.plain[front.bytes.len()..])?;
            Some(Parts { front, fact, provenance })
        });
        parts.ok_or_else(malformed)
    }
}

impl<'a> Front<'a> {
    /// The one that `bytes` begin with; `None` = they are malformed.
    pub(super) fn of(bytes: &'a [u8]) -> Option<Self> {
        let (&kind, rest) = bytes.strip_prefix(&BODY_FORMAT.to_be_bytes())?.split_first()?;
        let (parent, rest) = rest.split_first_chunk::<8>()?;
        let (order, rest) = part(rest)?;
        let (record, rest) = part(rest)?;
        let parent = RecordId::from_u64(u64::from_be_bytes(*parent));
        Some(Self { kind: RowKind::from_code(kind)?, parent, order, record, bytes: &bytes[..bytes.len() - rest.len()] })
    }

    pub(super) fn stored(&self, version: EventId) -> Result<Stored, TablesError> {
        let record = format::decode_record(self.record).map_err(undecodable("a record"))?;
        Ok(Stored { version, kind: self.kind, parent: self.parent, order: self.order.to_vec(), record })
    }
}

pub(super) fn malformed() -> TablesError {
    TablesError::damaged("a row's body is malformed")
}

fn undecodable(what: &'static str) -> impl FnOnce(format::FormatError) -> TablesError {
    move |source| TablesError::Undecodable { what: what.to_owned(), source }
}

/// Appends the body of a row, whose record is encoded already.
pub(super) fn append(
    out: &mut Vec<u8>,
    kind: RowKind,
    parent: RecordId,
    order: &[u8],
    (record, fact, provenance): (&[u8], Option<&Fact>, &Provenance),
) -> Lies {
    out.extend_from_slice(&BODY_FORMAT.to_be_bytes());
    out.push(kind.code());
    out.extend_from_slice(&parent.to_u64().to_be_bytes());
    append_part(out, |out| out.extend_from_slice(order));
    let record = append_part(out, |out| out.extend_from_slice(record));
    let fact = append_part(out, |out| {
        if let Some(fact) = fact {
            format::append_fact(out, fact);
        }
    });
    format::append_provenance(out, provenance);
    Lies { record, fact }
}

/// Appends what `append` does, behind its length, and says where that lies.
fn append_part(out: &mut Vec<u8>, append: impl FnOnce(&mut Vec<u8>)) -> Range<usize> {
    let place = out.len()..out.len() + size_of::<u32>();
    out.resize(place.end, 0);
    append(out);
    let length =
        u32::try_from(out.len() - place.end).expect("invariant: the machine's limits keep every part far below 4 GiB");
    out[place.clone()].copy_from_slice(&length.to_be_bytes());
    place.end..out.len()
}

fn part(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    rest.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)
}

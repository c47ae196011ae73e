//! The records that an entry has made, as bytes. The digest needs them encoded and so does whoever stores them, so they are encoded once
//! (docs/figures.md#once).

use crate::digest::Digest;
use crate::format;
use crate::id::RecordId;
use crate::record::Record;

/// Encoded records in one buffer, each with what it adds to the digest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EncodedRecords {
    bytes: Vec<u8>,
    /// Where each one ends, and its summand.
    each: Vec<(usize, Digest)>,
}

impl EncodedRecords {
    /// Appends a version of a record, `None` for a deletion, and returns what it adds to the digest.
    pub fn push(&mut self, id: RecordId, record: Option<&Record>) -> Digest {
        let start = self.bytes.len();
        format::append_record(&mut self.bytes, record);
        let summand = record.map_or(Digest::ZERO, |_| Digest::of_encoded_row(id, &self.bytes[start..]));
        self.each.push((self.bytes.len(), summand));
        summand
    }

    /// Each one as [`format::encode_record`] makes it, with what it adds to the digest.
    #[must_use]
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&[u8], Digest)> {
        let mut start = 0;
        self.each.iter().map(move |&(end, summand)| (&self.bytes[std::mem::replace(&mut start, end)..end], summand))
    }

    /// The bytes of all of them together.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// What the one with this number adds to the digest.
    pub(crate) fn summand(&self, at: usize) -> Digest {
        self.each[at].1
    }

    /// Keeps the first `count` of them.
    pub(crate) fn truncate(&mut self, count: usize) {
        self.each.truncate(count);
        self.bytes.truncate(self.each.last().map_or(0, |(end, _)| *end));
    }
}

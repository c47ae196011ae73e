//! Where the machine puts the rows that it makes.
//!
//! Each row is handed over as soon as it is made, and the machine keeps only a few numbers of it. So the tables can encode a row and free it while it
//! is still in the processor's cache, and the next row reuses that memory.

use crate::digest::Digest;
use crate::event::{Provenance, RowChange};
use crate::view::Stored;
use std::sync::Arc;

/// The rows of one entry, in version order and numbered from 0. Two implementations: the tables keep them encoded, and a list keeps them as they are.
pub trait Rows {
    /// Appends a row.
    fn push(&mut self, row: NewRow<'_>);

    /// Keeps the first `count` rows: the command that made the others was refused.
    fn truncate(&mut self, count: usize);

    /// The version in the row with this number.
    fn stored(&self, at: usize) -> Arc<Stored>;

    /// The order of that version, without the cost of the rest.
    fn order(&self, at: usize) -> &[u8];
}

/// A row that was just made.
#[derive(Debug)]
pub struct NewRow<'a> {
    /// The version and its event.
    pub change: RowChange,
    /// Its record as [`crate::format::encode_record`] makes it. The digest needs these bytes too, so they are made once.
    pub encoded: &'a [u8],
    /// What it adds to the digest.
    pub summand: Digest,
    /// Who made it and when; the rows of one command share it.
    pub provenance: &'a Arc<Provenance>,
}

impl Rows for Vec<(RowChange, Arc<Provenance>)> {
    fn push(&mut self, row: NewRow<'_>) {
        self.push((row.change, Arc::clone(row.provenance)));
    }

    fn truncate(&mut self, count: usize) {
        self.truncate(count);
    }

    fn stored(&self, at: usize) -> Arc<Stored> {
        let RowChange { version, kind, parent, ref order, ref record, .. } = self[at].0;
        Arc::new(Stored { version, kind, parent, order: order.clone(), record: record.clone() })
    }

    fn order(&self, at: usize) -> &[u8] {
        &self[at].0.order
    }
}

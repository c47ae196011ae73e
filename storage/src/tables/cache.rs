//! Versions in memory, up to a number of bytes.

use std::hash::Hash;
use std::sync::Arc;

use quick_cache::Weighter;
use quick_cache::sync::{Cache, DefaultLifecycle};
use zyflow_machine::Digest;
use zyflow_machine::id::EventId;
use zyflow_machine::view::Stored;

use super::body::Front;
use super::entry::text_bytes;
use super::hash::HashIds;

/// Bytes of a decoded record besides its texts: fields with their revisions, allocations, the cache's own entry.
const FIXED_BYTES: usize = 768;

/// Bytes of an encoded record besides itself: its allocation and the cache's own entry.
const ENCODED_FIXED_BYTES: usize = 160;

/// Versions by `K`.
pub(crate) type VersionCache<K> = Cache<K, Cached, ByBytes, HashIds>;

/// A version in a cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Cached {
    /// As the writer leaves it: the front of its body, in one allocation, and what it adds to the digest. Most are replaced or pushed out before
    /// anybody reads them.
    Encoded(EventId, Arc<[u8]>, Digest),
    /// As a reader leaves it.
    Decoded(Arc<Stored>),
}

impl Cached {
    pub(crate) fn version(&self) -> EventId {
        match self {
            Self::Encoded(version, ..) => *version,
            Self::Decoded(stored) => stored.version,
        }
    }

    /// What it adds to the digest, where that is kept.
    pub(crate) fn summand(&self) -> Option<Digest> {
        match self {
            Self::Encoded(.., summand) => Some(*summand),
            Self::Decoded(_) => None,
        }
    }

    pub(crate) fn into_stored(self) -> Arc<Stored> {
        match self {
            Self::Encoded(version, bytes, _) => {
                let stored = Front::of(&bytes).and_then(|front| front.stored(version).ok());
                Arc::new(stored.expect("invariant: this process has encoded it"))
            }
            Self::Decoded(stored) => stored,
        }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct ByBytes;

impl<K> Weighter<K, Cached> for ByBytes {
    fn weight(&self, _: &K, cached: &Cached) -> u64 {
        let bytes = match cached {
            Cached::Encoded(_, bytes, _) => ENCODED_FIXED_BYTES + bytes.len(),
            Cached::Decoded(stored) => bytes_of(stored),
        };
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }
}

pub(super) fn version_cache<K: Eq + Hash>(bytes_max: u64) -> VersionCache<K> {
    let versions = usize::try_from(bytes_max).unwrap_or(usize::MAX) / FIXED_BYTES;
    Cache::with(versions, bytes_max, ByBytes, HashIds::default(), DefaultLifecycle::default())
}

/// What a version takes in memory, roughly.
pub(super) fn bytes_of(stored: &Stored) -> usize {
    FIXED_BYTES + stored.order.len() + text_bytes(stored.record.as_ref())
}

#[cfg(test)]
mod tests {
    use zyflow_machine::id::RecordId;
    use zyflow_machine::record::RowKind;

    use super::*;

    /// Readers take what is here for the newest that SQLite has.
    #[test]
    fn a_version_that_is_too_large_to_keep_still_ends_the_one_before() {
        let (cache, id) = (version_cache(4 << 10), RecordId::from_u64(1));
        let version = |bytes| {
            Cached::Decoded(Arc::new(Stored {
                version: id.0,
                kind: RowKind::Block,
                parent: id,
                order: vec![0; bytes],
                record: None,
            }))
        };
        cache.insert(id, version(1));
        assert_eq!(cache.get(&id), Some(version(1)));
        cache.insert(id, version(8 << 10));
        assert_eq!(cache.get(&id), None);
    }
}

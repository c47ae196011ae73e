//! Opened versions in memory, up to a number of bytes.

use std::hash::Hash;
use std::sync::Arc;

use quick_cache::Weighter;
use quick_cache::sync::{Cache, DefaultLifecycle};
use zyflow_machine::view::Stored;

use super::entry::text_bytes;
use super::hash::HashIds;

/// Bytes of a cached record besides its texts: fields with their revisions, allocations, the cache's own entry.
const FIXED_BYTES: usize = 768;

/// Versions by `K`.
pub(crate) type VersionCache<K> = Cache<K, Arc<Stored>, ByBytes, HashIds>;

#[derive(Clone, Copy)]
pub(crate) struct ByBytes;

impl<K> Weighter<K, Arc<Stored>> for ByBytes {
    fn weight(&self, _: &K, stored: &Arc<Stored>) -> u64 {
        u64::try_from(bytes_of(stored)).unwrap_or(u64::MAX)
    }
}

pub(super) fn version_cache<K: Eq + Hash>(bytes_max: u64) -> VersionCache<K> {
    let versions = usize::try_from(bytes_max).unwrap_or(usize::MAX) / FIXED_BYTES;
    Cache::with(versions, bytes_max, ByBytes, HashIds::default(), DefaultLifecycle::default())
}

/// What a version takes in memory, roughly.
pub(super) fn bytes_of(stored: &Stored) -> usize {
    FIXED_BYTES + stored.order.len() + text_bytes(stored)
}

#[cfg(test)]
mod tests {
    use zyflow_machine::id::RecordId;
    use zyflow_machine::record::Kind;

    use super::*;

    /// Readers take what is here for the newest that SQLite has.
    #[test]
    fn a_version_that_is_too_large_to_keep_still_ends_the_one_before() {
        let (cache, id) = (version_cache(4 << 10), RecordId::from_u64(1));
        let version = |bytes| {
            Arc::new(Stored { version: id.0, kind: Kind::Block, parent: id, order: vec![0; bytes], record: None })
        };
        cache.insert(id, version(1));
        assert_eq!(cache.get(&id), Some(version(1)));
        cache.insert(id, version(8 << 10));
        assert_eq!(cache.get(&id), None);
    }
}

//! Keeps the part of the WAL file that is written next in the page cache.
//!
//! A recycled file is written over, and most batches end within a page. If the system has evicted that page, the write waits until it has been read from
//! the disk: a read for each sync. `RocksDB` doesn't say where it writes, so the place is estimated. A wrong estimate or an
//! error here only costs those reads.

use std::fs::File;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use rustix::fs::{Advice, fadvise};

/// Bytes between two looks, and of one request: Linux may cut a longer one short.
const STEP: u64 = 128 << 10;
/// How far ahead. A new file is noticed up to a step late.
const AHEAD: u64 = 4 * STEP;
/// What `RocksDB` writes before each batch.
const RECORD_HEADER_BYTES: u64 = 11;

/// See the module.
pub(crate) struct ReadAhead {
    /// The folder of the database.
    dir: PathBuf,
    /// The newest WAL file at the last look.
    wal: Option<PathBuf>,
    /// Bytes written to it since it was first seen, until the last look.
    written: u64,
    /// Bytes written since the last look.
    pending: u64,
    /// Where the last request ended.
    requested: u64,
}

impl ReadAhead {
    pub(crate) const fn new(dir: PathBuf) -> Self {
        Self { dir, wal: None, written: 0, pending: 0, requested: 0 }
    }

    /// A batch of so many bytes has been written.
    pub(crate) fn wrote(&mut self, bytes: u64) {
        self.pending += RECORD_HEADER_BYTES + bytes;
        if self.pending < STEP && self.wal.is_some() {
            return;
        }
        self.written += std::mem::take(&mut self.pending);
        let Some(wal) = newest_wal(&self.dir) else { return };
        if self.wal.as_ref() != Some(&wal) {
            (self.written, self.requested) = (bytes, 0);
        }
        // A large batch covers whole pages, which aren't read: its last one costs less than all of them.
        if bytes < STEP
            && let Ok(file) = File::open(&wal)
        {
            self.requested = self.requested.max(self.written);
            while self.requested < self.written + AHEAD
                && fadvise(&file, self.requested, NonZeroU64::new(STEP), Advice::WillNeed).is_ok()
            {
                self.requested += STEP;
            }
        }
        self.wal = Some(wal);
    }
}

/// A recycled file gets a new number when its turn comes.
fn newest_wal(dir: &Path) -> Option<PathBuf> {
    let numbered = std::fs::read_dir(dir).ok()?.filter_map(|entry| {
        let entry = entry.ok()?;
        let number: u64 = entry.file_name().to_str()?.strip_suffix(".log")?.parse().ok()?;
        Some((number, entry.path()))
    });
    numbered.max().map(|(_, path)| path)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rocksdb::{DB, Options, WriteBatch};

    use super::*;

    /// Its files aren't recycled, so their length is where the next batch goes.
    fn database(dir: &Path) -> DB {
        let mut options = Options::default();
        options.create_if_missing(true);
        options.set_write_buffer_size(4 << 20);
        DB::open(&options, dir).unwrap()
    }

    fn write(db: &DB, ahead: &mut ReadAhead, bytes: u64) {
        let mut batch = WriteBatch::new();
        batch.put(b"key", vec![7; usize::try_from(bytes).unwrap()]);
        let bytes = u64::try_from(batch.size_in_bytes()).unwrap();
        db.write(batch).unwrap();
        ahead.wrote(bytes);
    }

    #[test]
    fn what_is_requested_stays_ahead_of_the_writes_from_file_to_file() {
        let dir = tempfile::tempdir().unwrap();
        let (db, mut ahead) = (database(dir.path()), ReadAhead::new(dir.path().to_owned()));
        let mut seen = BTreeSet::new();
        for bytes in [400, 20_000, 3_000].into_iter().cycle().take(1_800) {
            write(&db, &mut ahead, bytes);
            let logs = std::fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().path());
            let wal = logs.filter(|path| path.extension().is_some_and(|end| end == "log")).max().unwrap();
            let end = wal.metadata().unwrap().len();
            if ahead.wal.as_ref() == Some(&wal) {
                assert!((end + STEP..end + 2 * AHEAD).contains(&ahead.requested), "{} at {end}", ahead.requested);
                seen.insert(wal);
            } else {
                assert!(end < 2 * STEP, "{} isn't noticed at {end}", wal.display());
            }
        }
        assert!(seen.len() >= 3, "{seen:?}");
    }

    #[test]
    fn nothing_is_read_for_large_batches() {
        let dir = tempfile::tempdir().unwrap();
        let (db, mut ahead) = (database(dir.path()), ReadAhead::new(dir.path().to_owned()));
        for _ in 0..4 {
            write(&db, &mut ahead, 2 * STEP);
        }
        assert_eq!(ahead.requested, 0);
    }
}

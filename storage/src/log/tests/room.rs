//! What the log takes of the disk while it grows, and after it was cut.

use std::{collections::BTreeMap, ffi::OsString, ops::Range};

use rocksdb::{WaitForCompactOptions, properties};

use super::*;
use crate::log::rocks;

/// As of a few dozen commands.
const ENTRY_BYTES: usize = 8 << 10;

/// So many fill the write buffer of a test 16 times, and are compacted at least once.
const ROUND: u64 = 512;

fn large(index: u64) -> Entry {
    Entry {
        log_id: id(1, index),
        payload: EntryPayload::Normal(Payload(index.to_be_bytes().repeat(ENTRY_BYTES / 8).into())),
    }
}

/// Appends, and gives the lengths of the files with entries once the database is at rest.
async fn grow(store: &mut LogStore, config: &LogConfig, indexes: Range<u64>) -> BTreeMap<OsString, u64> {
    for index in indexes {
        store.blocking_append(vec![large(index)]).await.unwrap();
    }
    let db = &store.shared.db;
    db.wait_for_compact(&WaitForCompactOptions::default()).unwrap();
    let in_level_0 = db.property_int_value(properties::num_files_at_level(0)).unwrap().unwrap();
    assert!(in_level_0 < 8, "nothing was compacted");
    let files = std::fs::read_dir(rocks::dir(&config.dir)).unwrap().map(|file| file.unwrap().path());
    files
        .filter(|path| path.extension().is_some_and(|end| end == "sst" || end == "blob"))
        .filter_map(|path| Some((path.file_name()?.to_owned(), path.metadata().ok()?.len())))
        .collect()
}

#[tokio::test]
async fn large_entries_stay_in_their_files_until_they_are_purged() {
    let dir = tempfile::tempdir().unwrap();
    let config = init(dir.path());
    let (mut store, _) = open(&config);
    let first = grow(&mut store, &config, 0..ROUND).await;
    let kept = |now: &BTreeMap<OsString, u64>| -> u64 { first.keys().filter_map(|name| now.get(name)).sum() };
    let all = kept(&first);
    assert!(all > 3 << 20, "{first:?}");

    let second = grow(&mut store, &config, ROUND..2 * ROUND).await;
    assert!(kept(&second) > all / 10 * 9, "they were written again: {first:?}, then {second:?}");

    store.purge(id(1, 2 * ROUND - 1)).await.unwrap();
    let third = grow(&mut store, &config, 2 * ROUND..3 * ROUND).await;
    assert!(third.values().sum::<u64>() < all / 2 * 3, "what was purged still takes room: {third:?}");

    drop(store);
    let (store, _) = open(&config);
    let read = store.reader().try_get_log_entries(..).await.unwrap();
    assert!(read.into_iter().eq((2 * ROUND..3 * ROUND).map(large)));
}

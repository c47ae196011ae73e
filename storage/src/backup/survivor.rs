//! A backup from the data folder of a stopped node, with all that its log holds.
//!
//! ```text
//!   data folder ──copy──▶ tables, or the newest snapshot ──▶ + committed entries ──▶ + the tail ──▶ objects of a backup
//! ```
//!
//! The tail is what the node has stored without having heard that it is committed. A write may have been acknowledged all the same: the
//! node's copy counted for the majority, and the news didn't reach it.
//!
//! Invariant: nothing in the node's folder is written, so the node can still start. Deliberately not here: whether its cluster is really lost.

use std::collections::BTreeMap;
use std::fs::TryLockError;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fs_err as fs;
use tokio::sync::watch;
use zyflow_crypto::backup::object_name;
use zyflow_crypto::{KeyRing, KeyStore, KeyStoreError, Lineage, LocalKey, LocalKeyError, OpenError, Purpose};
use zyflow_machine::format::{self, FormatError};
use zyflow_machine::id::{ClusterTime, Revision};
use zyflow_stdx::atomic_file::sync_folder;

use super::{After, BackupError, OBJECT_BYTES, Sealing};
use crate::codec::{CodecError, decode_roster, encode_roster};
use crate::layout::{Layout, LayoutError};
use crate::log::{Identity, LogConfig, LogError, LogStore, READ_BYTES_MAX};
use crate::snapshot::{SnapshotError, SnapshotStore};
use crate::tables::{self, Position, Tables, TablesConfig, TablesError};
use crate::types::{Entry, EntryPayload, NodeId, NodeInfo, Roster, log_id_of, position_of};

/// What of a data folder the state follows from.
const PARTS: [&str; 6] = ["IDENTITY", "node.key", "keys", "log", "tables", "snapshots"];

/// Why the state of a stopped node can't be read.
#[derive(Debug, thiserror::Error)]
pub enum SurvivorError {
    /// There is no data folder.
    #[error("{} is not a data folder of ZyFlow: correct `node.data` in the configuration", .0.display())]
    Missing(PathBuf),
    /// The node runs.
    #[error("the node still runs: stop it, and run this again")]
    Runs,
    /// The node has nothing.
    #[error("the node never was a member of a cluster: choose another one, or restore a backup")]
    Empty,
    /// The copy can't be made.
    #[error("it can't be copied; this needs read permission, and enough space in TMPDIR")]
    Copy(#[source] io::Error),
    /// An entry doesn't open.
    #[error("entry {index} of the log can't be opened")]
    Open {
        /// Which.
        index: u64,
        /// Why.
        source: OpenError,
    },
    /// An entry is of a newer release.
    #[error("entry {index} of the log can't be decoded; use the release that the node ran")]
    Decode {
        /// Which.
        index: u64,
        /// Why.
        source: FormatError,
    },
    /// The membership that the tables keep.
    #[error("the list of members can't be read")]
    Members(#[from] CodecError),
    /// Whose folder it is.
    #[error(transparent)]
    Layout(#[from] LayoutError),
    /// The data keys.
    #[error(transparent)]
    Keys(#[from] KeyStoreError),
    /// The node's own key.
    #[error(transparent)]
    NodeKey(#[from] LocalKeyError),
    /// The log.
    #[error(transparent)]
    Log(#[from] Arc<LogError>),
    /// A snapshot.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The tables.
    #[error(transparent)]
    Tables(#[from] TablesError),
}

/// Which node is read, and how far.
#[derive(Clone, Copy, Debug)]
pub struct SurvivorPlan<'a> {
    /// Its data folder.
    pub data: &'a Path,
    /// The history that its configuration names.
    pub lineage: Lineage,
    /// Its id.
    pub node: NodeId,
    /// Whether entries are applied that it doesn't know to be committed.
    pub keeps_tail: bool,
}

/// What a stopped node has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holdings {
    /// Its last entry. Of several nodes the one has most whose last entry has the highest term, and then the highest index.
    pub last: Position,
    /// The last entry that it knows to be committed.
    pub committed: Revision,
    /// The last entry that was applied.
    pub kept: Revision,
    /// The time of the newest event up to there.
    pub kept_time: Option<ClusterTime>,
    /// Everybody who may be a member: as of the last committed entry, or by an entry after it.
    pub members: BTreeMap<NodeId, NodeInfo>,
    /// The data key was changed, and the key file doesn't have the new one.
    pub is_key_file_outdated: bool,
}

/// The state of a stopped node, in a copy of its folder.
#[derive(Debug)]
pub struct Survivor {
    /// What it has.
    pub holdings: Holdings,
    tables: Tables,
    /// The tables write for as long as somebody tells them what is durable.
    _durable: watch::Sender<Option<u64>>,
}

impl Survivor {
    /// Copies the node's folder into `working`, which is empty, and applies its log there. `given` are the keys of its key file. Blocks, so it
    /// needs a runtime of its own.
    ///
    /// # Errors
    /// The node runs, or it couldn't start from this folder either.
    pub async fn open(plan: &SurvivorPlan<'_>, given: &KeyRing, working: &Path) -> Result<Self, SurvivorError> {
        let SurvivorPlan { data, lineage, node, keeps_tail } = *plan;
        copy_stopped(data, working)?;
        let layout = Layout::open(working)?;
        layout.expect(lineage, node)?;
        let keys = KeyStore::open(layout.keys_file(), layout.node_key_file(), given)?;
        let ring = keys.ring();
        let local = Arc::new(LocalKey::create_or_load(&layout.node_key_file(), ring)?);
        let config =
            LogConfig { warm: false, ..LogConfig::new(layout.log_dir(), Identity { lineage: lineage.0, node }) };
        let log = LogStore::open(&config).map_err(Arc::new)?;
        let reader = log.reader();
        let (last, committed) = {
            let view = reader.shared.view();
            (view.last().map(position_of), view.committed.map_or(0, |id| id.index))
        };
        let snapshot = SnapshotStore::open(&layout.snapshots_dir(), 1)?.newest(ring, &lineage)?;
        let covered = snapshot.as_ref().map(|snapshot| snapshot.position);
        let last = last.max(covered).ok_or(SurvivorError::Empty)?;
        let (durable, watermark) = watch::channel(Some(last.index));
        let tables = Tables::open(TablesConfig::new(layout.tables_dir(), lineage), local, watermark)?;
        let mut applied = tables.applied_state()?.0;
        log.check_state(applied.map(log_id_of), covered.map(log_id_of)).await?;
        if let Some(snapshot) = snapshot.filter(|_| covered > applied) {
            applied = Some(tables.install_snapshot(&snapshot.file, ring, &lineage)?.position);
        }

        // Only what is committed is ever applied, and the note of it in the log may be older than that.
        let committed = committed.max(applied.map_or(0, |applied| applied.index));
        let mut roster = tables.applied_state()?.1.map_or(Ok(Roster::default()), |(_, bytes)| decode_roster(&bytes))?;
        let mut members = members_of(&roster);
        let mut next = applied.map_or(0, |applied| applied.index + 1);
        loop {
            let entries = reader.read(next..last.index + 1, Some(READ_BYTES_MAX)).await?;
            let Some(end) = entries.last() else { break };
            next = end.log_id.index + 1;
            for entry in entries {
                let is_committed = entry.log_id.index <= committed;
                if let EntryPayload::Membership(membership) = &entry.payload {
                    roster = roster.followed_by(membership.clone());
                    if is_committed {
                        members.clear();
                    }
                    members.extend(members_of(&roster));
                }
                if is_committed || keeps_tail {
                    tables.apply(opened(&entry, &roster, ring, &lineage)?)?;
                }
            }
        }
        let kept = tables.flush()?;
        let holdings = Holdings {
            last,
            committed: Revision(committed),
            kept,
            kept_time: tables.time_at(kept)?,
            members,
            is_key_file_outdated: !given.has(ring.active().id()),
        };
        Ok(Self { holdings, tables, _durable: durable })
    }

    /// Writes a full backup into `folder`, which is there and empty.
    ///
    /// # Errors
    /// The tables can't be read, or the folder not be written.
    pub fn back_up(&self, folder: &Path, sealing: &Sealing<'_>) -> Result<(), BackupError> {
        let mut after: Option<After> = None;
        while let Some(begun) = self.tables.begin_backup(after, OBJECT_BYTES)? {
            let path = folder.join(object_name(after.map_or(1, |after| after.number + 1)));
            let mut file = BufWriter::new(fs::File::create_new(&path).map_err(BackupError::file("create", &path))?);
            let (header, hash) = begun.write(&mut file, sealing)?;
            file.flush().and_then(|()| file.get_ref().sync_all()).map_err(BackupError::file("write", &path))?;
            let (last, oldest) = (Revision(header.last), Revision(header.oldest));
            after = Some(After { last, oldest, number: header.number, hash: Some(hash) });
        }
        sync_folder(folder).map_err(BackupError::file("sync", folder))
    }
}

/// Copies a data folder under its lock. [`Layout::open`] would write into it, and the folder may be another user's or on a read-only mount.
fn copy_stopped(data: &Path, to: &Path) -> Result<(), SurvivorError> {
    if !data.join(PARTS[0]).try_exists().map_err(SurvivorError::Copy)? {
        return Err(SurvivorError::Missing(data.to_owned()));
    }
    let lock = match fs::File::open(data.join("lock")) {
        Ok(lock) => Some(lock),
        // A folder that was taken from a disk may have come without it.
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(SurvivorError::Copy(error)),
    };
    match lock.as_ref().map_or(Ok(()), |lock| lock.file().try_lock()) {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Err(SurvivorError::Runs),
        Err(TryLockError::Error(error)) => return Err(SurvivorError::Copy(error)),
    }
    let mut there = PARTS.iter().filter(|part| data.join(part).symlink_metadata().is_ok());
    there.try_for_each(|part| copy(&data.join(part), &to.join(part))).map_err(SurvivorError::Copy)
}

/// Follows links: the log may lie on a disk of its own.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    if !fs::metadata(from)?.is_dir() {
        return fs::copy(from, to).map(drop);
    }
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        if name != "lost+found" {
            copy(&from.join(&name), &to.join(&name))?;
        }
    }
    Ok(())
}

/// The entry as the tables take it. `roster` is the one after it.
fn opened(entry: &Entry, roster: &Roster, ring: &KeyRing, lineage: &Lineage) -> Result<tables::Entry, SurvivorError> {
    let index = entry.log_id.index;
    let payload = match &entry.payload {
        EntryPayload::Blank => tables::EntryPayload::Blank,
        EntryPayload::Normal(sealed) => {
            let opened = zyflow_crypto::open(ring, Purpose::Entry, lineage, &sealed.0)
                .map_err(|source| SurvivorError::Open { index, source })?;
            let batch = format::decode_batch(&opened.plaintext);
            tables::EntryPayload::Batch(batch.map_err(|source| SurvivorError::Decode { index, source })?)
        }
        EntryPayload::Membership(_) => {
            let mut bytes = Vec::new();
            encode_roster(roster, &mut bytes);
            tables::EntryPayload::Membership(bytes)
        }
    };
    Ok(tables::Entry { position: position_of(entry.log_id), payload })
}

fn members_of(roster: &Roster) -> BTreeMap<NodeId, NodeInfo> {
    roster.membership.nodes().map(|(id, info)| (*id, info.clone())).collect()
}

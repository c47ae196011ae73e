//! Takes texts out of every version that there is (`zyflow_machine::forget`), at once for whoever reads, and then from the disk.
//!
//! ```text
//!   entry "forget" applied ──▶ readers see no text from here on: it is taken out of what they open; nothing that was read before is believed
//!                 written  ──▶ the texts, sealed, beside the rows ──▶ version by version is written anew ──▶ the node says that it is done
//! ```
//!
//! All nodes have to read alike from that entry on, since a rollback makes the state from what it reads of the past. So it doesn't matter how far
//! the rewriting is. Whoever reads the state as of an entry before, for a snapshot or a digest, gets it as it was ([`Codec::as_of`]).
//!
//! Live records aren't touched here: they had none of the texts when the command was proposed, and their digest stays what it is.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, RwLock};

use rusqlite::{Connection, TransactionBehavior};
use serde::{Deserialize, Serialize};
use zyflow_machine::command::Batch;
use zyflow_machine::forget::Texts;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::outcome::Outcome;
use zyflow_machine::record::RowKind;

use super::Tables;
use super::body::Body;
use super::codec::Codec;
use super::database::load_state;
use super::error::TablesError;
use super::read::{SealedVersion, last_of, raw_version};
use super::schema::{checkpoint_all_at_once, from_sql, get_meta, meta, put_meta, to_sql};
use super::shared::Shared;
use super::state::SavedState;

const FORMAT: u16 = 1;

/// Versions written in one transaction: some ten milliseconds, which a group of entries may have to wait.
const VERSIONS_AT_ONCE: usize = 1_000;

/// Texts that this node still takes out of what it has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forgetting {
    /// The entry that said so.
    pub at: Revision,
    /// Every version up to this revision loses them.
    pub before: Revision,
    /// Which.
    pub texts: Texts,
}

/// What the accepted commands of a batch take out of the history.
pub(crate) fn asked(batch: &Batch, outcomes: &[Outcome], at: Revision) -> Vec<Forgetting> {
    let accepted =
        batch.commands.iter().zip(outcomes).filter(|(_, outcome)| matches!(outcome, Outcome::Accepted { .. }));
    let asked = accepted.filter_map(|(command, _)| command.body.forgets());
    asked.map(|asked| Forgetting { at, before: asked.before, texts: asked.texts.clone() }).collect()
}

/// What is taken out of everything that is opened. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Masks {
    /// So that nobody pays who forgets nothing.
    has_any: Arc<AtomicBool>,
    all: Arc<RwLock<Arc<[Forgetting]>>>,
}

impl Masks {
    pub(crate) fn all(&self) -> Arc<[Forgetting]> {
        if !self.has_any.load(Ordering::Acquire) {
            return Arc::default();
        }
        // The lock is held for a pointer's copy: nothing panics meanwhile.
        self.all.read().map(|all| Arc::clone(&all)).unwrap_or_default()
    }

    pub(crate) fn set(&self, all: Vec<Forgetting>) {
        let has_any = !all.is_empty();
        if let Ok(mut masks) = self.all.write() {
            *masks = all.into();
        }
        self.has_any.store(has_any, Ordering::Release);
    }

    /// Those of entries up to a revision, whatever comes later.
    pub(crate) fn as_of(&self, revision: Revision) -> Self {
        let masks = Self::default();
        masks.set(self.all().iter().filter(|mask| mask.at <= revision).cloned().collect());
        masks
    }

    /// What is left of a version's body.
    pub(crate) fn clean(&self, revision: Revision, mut body: Body) -> Result<Body, TablesError> {
        for mask in self.all().iter().filter(|mask| revision <= mask.before) {
            if let Some(clean) = body.without(&mask.texts)? {
                body = clean;
            }
        }
        Ok(body)
    }
}

/// What a database says that is to be forgotten.
pub(crate) fn load(connection: &Connection, codec: &Codec) -> Result<Vec<Forgetting>, TablesError> {
    let Some(sealed) = get_meta(connection, meta::FORGETTING)? else { return Ok(Vec::new()) };
    let plain = codec.open_forgetting(&sealed)?;
    let malformed = || TablesError::damaged("the list of texts to redact is malformed");
    let (format, body) = plain.split_first_chunk::<2>().ok_or_else(malformed)?;
    if u16::from_be_bytes(*format) != FORMAT {
        return Err(malformed());
    }
    postcard::from_bytes(body).map_err(|_| malformed())
}

/// Sets it.
pub(crate) fn store(connection: &Connection, codec: &Codec, all: &[Forgetting]) -> Result<(), TablesError> {
    let plain = postcard::to_extend(all, FORMAT.to_be_bytes().to_vec());
    let plain = plain.expect("invariant: memory is the only sink and every length is known");
    put_meta(connection, meta::FORGETTING, &codec.seal_forgetting(&plain)?)
}

/// Where texts stand.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TextsFound {
    /// As of this revision.
    pub at: Revision,
    /// Live records that have any of them.
    pub live: Vec<RecordId>,
    /// Of those, what is called so: its kind, and its name without them.
    pub named: Vec<(RowKind, String)>,
    /// Older versions that have any of them.
    pub past: u64,
    /// The first revision that has.
    pub first: Option<Revision>,
}

const EVERYTHING: &str = "\
    SELECT v.version, v.previous, v.body, v.id, h.live = 1 AND h.version = v.version \
    FROM versions v JOIN head h ON h.id = v.id ORDER BY v.version";

impl Tables {
    /// Looks for texts in every version that there is. Reads all of it, so it belongs on a thread that may wait.
    ///
    /// # Errors
    /// The tables can't be read.
    pub fn find_texts(&self, texts: &Texts) -> Result<TextsFound, TablesError> {
        self.flush_applied()?;
        self.shared.settle(find(&self.shared, texts))
    }
}

fn find(shared: &Shared, texts: &Texts) -> Result<TextsFound, TablesError> {
    let failed = || TablesError::sqlite("look for a text");
    let base = shared.overlay()?.base();
    let connection = base.readers.lease()?;
    let transaction = connection.unchecked_transaction().map_err(failed())?;
    let (state, _) = load_state(&transaction, &shared.codec)?;
    let at = state.as_ref().map_or(Revision::default(), SavedState::revision);
    let codec = shared.codec.as_of(at);
    let mut found = TextsFound { at, ..TextsFound::default() };
    let mut statement = transaction.prepare(EVERYTHING).map_err(failed())?;
    let mut rows = statement.query([]).map_err(failed())?;
    while let Some(row) = rows.next().map_err(failed())? {
        let sealed = SealedVersion::from_raw(raw_version(row).map_err(failed())?)?;
        let id = RecordId::from_u64(from_sql(row.get(3).map_err(failed())?)?);
        let body = codec.open_body(sealed.version, id, sealed.previous, &sealed.body)?;
        if body.without(texts)?.is_none() {
            continue;
        }
        found.first.get_or_insert(sealed.version.revision());
        let is_newest: bool = row.get(4).map_err(failed())?;
        let record = if is_newest { body.stored(sealed.version)?.record } else { None };
        let mut clean = record.clone();
        if let Some(clean) = &mut clean {
            texts.clean_record(clean);
        }
        if clean == record {
            found.past += 1;
            continue;
        }
        found.live.push(id);
        if let Some(record) = &record
            && texts.are_in_name_of(record)
        {
            let name = clean.map(|clean| String::from_utf8_lossy(&clean.order(id)).into_owned());
            found.named.push((record.kind(), name.unwrap_or_default()));
        }
    }
    Ok(found)
}

/// Writes versions anew, some at a time.
#[derive(Debug, Default)]
pub(crate) struct Rewriting {
    wanted: Vec<Forgetting>,
    /// The last version that was looked at.
    looked_at: i64,
}

const NEXT: &str = "\
    SELECT version, previous, body, id FROM versions WHERE version > ?1 AND version <= ?2 ORDER BY version LIMIT ?3";
const UPDATE: &str = "UPDATE versions SET body = ?2 WHERE version = ?1";

impl Rewriting {
    /// Begins with the oldest version, also where it was on its way: what it has done already has nothing to lose.
    pub(crate) fn of(wanted: Vec<Forgetting>) -> Self {
        Self { wanted, looked_at: -1 }
    }

    fn last(&self) -> Option<i64> {
        self.wanted.iter().map(|wanted| last_of(wanted.before)).max()
    }

    pub(crate) fn is_due(&self) -> bool {
        self.last().is_some_and(|last| self.looked_at < last)
    }

    /// Writes some.
    pub(crate) fn step(&mut self, connection: &mut Connection, codec: &Codec) -> Result<(), TablesError> {
        let failed = || TablesError::sqlite("take texts out of the history");
        let Some(last) = self.last() else { return Ok(()) };
        if self.looked_at < 0 {
            // What takes less room than before leaves no rest of it.
            connection.execute_batch("PRAGMA secure_delete = ON").map_err(failed())?;
        }
        let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate).map_err(failed())?;
        let found = {
            let mut next = transaction.prepare_cached(NEXT).map_err(failed())?;
            let limit = i64::try_from(VERSIONS_AT_ONCE).unwrap_or(i64::MAX);
            let raw =
                next.query_map((self.looked_at, last, limit), |row| Ok((raw_version(row)?, row.get::<_, i64>(3)?)));
            raw.and_then(Iterator::collect::<Result<Vec<_>, _>>).map_err(failed())?
        };
        let is_all = found.len() < VERSIONS_AT_ONCE;
        for (raw, id) in found {
            let (sealed, id) = (SealedVersion::from_raw(raw)?, RecordId::from_u64(from_sql(id)?));
            let (version, previous) = (sealed.version, sealed.previous);
            let mut body = codec.open_as_stored(version, id, previous, &sealed.body)?;
            let mut is_changed = false;
            for wanted in self.wanted.iter().filter(|wanted| version.revision() <= wanted.before) {
                if let Some(clean) = body.without(&wanted.texts)? {
                    (body, is_changed) = (clean, true);
                }
            }
            let version = to_sql(version.to_u64());
            if is_changed {
                let body = codec.seal_body(sealed.version, id, previous, body.plain())?;
                let mut update = transaction.prepare_cached(UPDATE).map_err(failed())?;
                update.execute((version, body)).map_err(failed())?;
            }
            self.looked_at = version;
        }
        if is_all {
            self.looked_at = last;
        }
        transaction.commit().map_err(failed())?;
        if !self.is_due() {
            connection.execute_batch("PRAGMA secure_delete = OFF").map_err(failed())?;
            // The pages before lie in the WAL still.
            checkpoint_all_at_once(connection)?;
            tracing::info!(texts = self.wanted.len(), "redaction of the tables is complete");
        }
        Ok(())
    }
}

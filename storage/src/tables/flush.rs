//! One group of entries as one transaction.
//!
//! Every version is appended; of each record that changed, the head is written once, as it is after the last of them. Its
//! place is written only where it changed, because that is what its index costs.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::Path;

use rusqlite::{Connection, OptionalExtension, Transaction, TransactionBehavior};
use zyflow_machine::event::Fact;
use zyflow_machine::id::{RecordId, SessionId};
use zyflow_machine::planted::{Bug, is_planted};
use zyflow_machine::record::{Record, Status};

use super::bulk::BulkInsert;
use super::codec::Codec;
use super::error::TablesError;
use super::forget;
use super::group::{Group, NewHead};
use super::recorded::Outline;
use super::schema::{from_sql, meta, put_meta, to_sql};
use super::state::SavedState;

/// Writes a group with its [`Group::heads`]: all of it or nothing.
pub(crate) fn write_group(
    connection: &mut Connection,
    codec: &Codec,
    group: &Group,
    heads: &[NewHead<'_>],
) -> Result<(), TablesError> {
    let transaction = connection
        .transaction_with_behavior(TransactionBehavior::Immediate)
        .map_err(TablesError::sqlite("begin a transaction"))?;
    append_versions(&transaction, codec, group)?;
    if !(is_planted(Bug::RowMissing) && group.state.revision().0.is_multiple_of(8)) {
        write_heads(&transaction, codec, heads)?;
    }
    for (id, session) in &group.sessions {
        write_session(&transaction, codec, *id, session.as_deref())?;
    }
    if let Some(forgetting) = &group.forgetting {
        forget::store(&transaction, codec, forgetting)?;
    }
    write_state(&transaction, &group.state)?;
    if is_planted(Bug::TextInClear) {
        leave_text(&transaction, group);
    }
    transaction.commit().map_err(TablesError::sqlite("commit a transaction"))
}

/// See [`Bug::TextInClear`].
fn leave_text(connection: &Connection, group: &Group) {
    let path = connection.path().map(|path| Path::new(path).with_file_name("debug.txt"));
    let file = path.map(|path| OpenOptions::new().create(true).append(true).open(path));
    if let Some(Ok(mut file)) = file {
        // It is no matter if this fails now and then.
        let _ = writeln!(file, "{:?}", group.entries.iter().map(|entry| entry.change()).collect::<Vec<_>>());
    }
}

/// Sets where in the log the tables are.
pub(crate) fn write_state(connection: &Connection, state: &SavedState) -> Result<(), TablesError> {
    put_meta(connection, meta::APPLIED, &state.encode())
}

/// Writes a session; `None` = deletes it.
pub(crate) fn write_session(
    connection: &Connection,
    codec: &Codec,
    id: SessionId,
    session: Option<&[u8]>,
) -> Result<(), TablesError> {
    let key = to_sql(id.0.to_u64());
    let written = match session {
        Some(bytes) => {
            let sealed = codec.seal_session(id, bytes)?;
            connection
                .prepare_cached("INSERT OR REPLACE INTO sessions (id, body) VALUES (?1, ?2)")
                .and_then(|mut statement| statement.execute((key, sealed)))
        }
        None => connection
            .prepare_cached("DELETE FROM sessions WHERE id = ?1")
            .and_then(|mut statement| statement.execute([key])),
    };
    written.map(drop).map_err(TablesError::sqlite("write a session"))
}

fn append_versions(transaction: &Transaction<'_>, codec: &Codec, group: &Group) -> Result<(), TablesError> {
    const APPEND: BulkInsert = BulkInsert {
        doing: "append a version",
        into: "versions (version, id, previous, body)",
        row: "(?, ?, ?, ?)",
        on_conflict: "",
    };
    let rows: Vec<_> = group.rows().collect();
    let sealed = rows.iter().zip(codec.seal_rows(&rows)?).map(|(row, body)| Ok((row.outline, body?)));
    APPEND.execute(transaction, sealed, |statement, first, (row, body)| {
        statement.raw_bind_parameter(first, to_sql(row.version.to_u64()))?;
        statement.raw_bind_parameter(first + 1, to_sql(row.id.to_u64()))?;
        statement.raw_bind_parameter(first + 2, row.previous.map(|previous| to_sql(previous.to_u64())))?;
        statement.raw_bind_parameter(first + 3, body)
    })
}

fn write_heads(transaction: &Transaction<'_>, codec: &Codec, heads: &[NewHead<'_>]) -> Result<(), TablesError> {
    let mut in_place = Vec::with_capacity(heads.len());
    for head in heads {
        if head.is_new || head.is_moved {
            place_head(transaction, codec, head)?;
        } else {
            in_place.push(head.newest.outline);
        }
    }
    update_heads(transaction, &in_place)
}

/// Writes the head of a record that is new or has moved.
fn place_head(transaction: &Transaction<'_>, codec: &Codec, head: &NewHead<'_>) -> Result<(), TablesError> {
    let Outline { version, id, kind, parent, status, is_live, .. } = *head.newest.outline;
    let (key, version) = (to_sql(id.to_u64()), to_sql(version.to_u64()));
    let place = codec.place(kind, parent, head.newest.front().order);
    let written = if head.is_new {
        let parent = to_sql(parent.to_u64());
        transaction
            .prepare_cached(INSERT_HEAD)
            .and_then(|mut statement| statement.execute((key, kind.code(), parent, place, is_live, status, version)))
    } else {
        transaction
            .prepare_cached("UPDATE head SET ord = ?2, live = ?3, status = ?4, version = ?5 WHERE id = ?1")
            .and_then(|mut statement| statement.execute((key, place, is_live, status, version)))
    };
    if written.map_err(TablesError::sqlite(WRITE_HEAD))? == 1 { Ok(()) } else { Err(missing_head(id)) }
}

/// Writes the heads of records that keep their places. An `UPDATE` takes no list of rows, so it is an upsert. Where a head is missing, that inserts
/// one of kind 0, which no record has.
fn update_heads(transaction: &Transaction<'_>, newest: &[&Outline]) -> Result<(), TablesError> {
    const UPDATE: BulkInsert = BulkInsert {
        doing: WRITE_HEAD,
        into: "head (id, live, status, version, kind, parent, ord)",
        row: "(?, ?, ?, ?, 0, 0, x'')",
        on_conflict: "ON CONFLICT (id) DO UPDATE SET live = excluded.live, status = excluded.status, version = excluded.version",
    };
    UPDATE.execute(transaction, newest.iter().map(Ok), |statement, first, row| {
        statement.raw_bind_parameter(first, to_sql(row.id.to_u64()))?;
        statement.raw_bind_parameter(first + 1, row.is_live)?;
        statement.raw_bind_parameter(first + 2, row.status)?;
        statement.raw_bind_parameter(first + 3, to_sql(row.version.to_u64()))
    })?;
    let inserted = transaction
        .prepare_cached("SELECT id FROM head WHERE kind = 0")
        .and_then(|mut statement| statement.query_row([], |row| row.get(0)).optional())
        .map_err(TablesError::sqlite(WRITE_HEAD))?;
    inserted.map_or(Ok(()), |id| Err(missing_head(RecordId::from_u64(from_sql(id)?))))
}

fn missing_head(id: RecordId) -> TablesError {
    TablesError::damaged(format!("the head of {id} is missing"))
}

const WRITE_HEAD: &str = "write the head of a record";

/// Also what a snapshot's installation does.
pub(crate) const INSERT_HEAD: &str =
    "INSERT INTO head (id, kind, parent, ord, live, status, version) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)";

/// Can the order of the record be another after this?
pub(crate) fn moves(fact: &Fact) -> bool {
    match fact {
        Fact::BlockMoved { .. }
        | Fact::ChangeMoved { .. }
        | Fact::BlockRestored { .. }
        | Fact::ChangeRestored { .. }
        | Fact::ProjectCreated { .. } => true,
        Fact::PolicySet(_)
        | Fact::ChangeCreated { .. }
        | Fact::ChangeDeleted
        | Fact::BlockInserted { .. }
        | Fact::BlockTextSet { .. }
        | Fact::BlockMarked { .. }
        | Fact::BlockDeleted
        | Fact::TaskSet { .. }
        | Fact::Claimed { .. }
        | Fact::Released
        | Fact::ConflictRecorded(_)
        | Fact::ConflictSettled(_)
        | Fact::Commented(_)
        | Fact::PointCreated(_)
        | Fact::PointRemoved
        | Fact::ConflictRestored { .. }
        | Fact::RetentionCreated(_)
        | Fact::RetentionSet(_)
        | Fact::HorizonMoved { .. }
        | Fact::Restored(_)
        | Fact::PrincipalCreated { .. }
        | Fact::RightsChanged { .. } => false,
    }
}

/// The status of a live task, as the head table has it for questions in SQL.
pub(crate) fn status_of(record: Option<&Record>) -> Option<u8> {
    let Some(Record::Block(block)) = record else { return None };
    block.task.as_ref().map(|task| match task.status.value {
        Status::Todo => 0,
        Status::InProgress => 1,
        Status::Review => 2,
        Status::Blocked => 3,
        Status::Done => 4,
        Status::Cancelled => 5,
        Status::Archived => 6,
    })
}

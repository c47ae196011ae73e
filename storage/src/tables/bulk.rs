//! Statements that write many rows at once. SQLite then opens its cursors once for all of them, and finds each row from the one before it.
//!
//! They say `OR FAIL`: to be able to undo a statement of several rows, SQLite would copy every page before it changes it, which costs what is gained.
//! So one that fails leaves some of its rows, and its transaction must not be committed.

use rusqlite::{Statement, Transaction};

use super::error::TablesError;

/// Rows of one statement: enough that starting it doesn't count.
const ROWS_AT_ONCE: usize = 32;

/// An `INSERT` of any number of rows.
pub(super) struct BulkInsert {
    /// What errors say was being done.
    pub(super) doing: &'static str,
    /// The table and its columns.
    pub(super) into: &'static str,
    /// The values of one row, with `?` for each parameter.
    pub(super) row: &'static str,
    /// An `ON CONFLICT` clause, or nothing.
    pub(super) on_conflict: &'static str,
}

impl BulkInsert {
    /// Inserts rows in their order. `bind` sets the parameters of one, from the given index on.
    pub(super) fn execute<R>(
        &self,
        transaction: &Transaction<'_>,
        mut rows: impl ExactSizeIterator<Item = Result<R, TablesError>>,
        bind: impl Fn(&mut Statement<'_>, usize, R) -> rusqlite::Result<()>,
    ) -> Result<(), TablesError> {
        let (count, failed) = (rows.len(), || TablesError::sqlite(self.doing));
        for (at_once, times) in [(ROWS_AT_ONCE, count / ROWS_AT_ONCE), (1, count % ROWS_AT_ONCE)] {
            if times == 0 {
                continue;
            }
            let mut statement = transaction.prepare_cached(&self.sql(at_once)).map_err(failed())?;
            let parameters = statement.parameter_count() / at_once;
            for _ in 0..times {
                for nth in 0..at_once {
                    let row = rows.next().expect("invariant: the iterator knows its length")?;
                    bind(&mut statement, 1 + nth * parameters, row).map_err(failed())?;
                }
                statement.raw_execute().map_err(failed())?;
            }
        }
        Ok(())
    }

    fn sql(&self, rows: usize) -> String {
        format!("INSERT OR FAIL INTO {} VALUES {} {}", self.into, vec![self.row; rows].join(", "), self.on_conflict)
    }
}

//! The table with the parts of a [checkpoint](crate::state_file::checkpoint). It exists only while the file has one.

use rusqlite::{Connection, params};

use super::{Database, FileStamp, Result, checksum, verify};
use crate::state_file::checkpoint::{FinalCheckpoint, FinalCheckpointReader, UnusableCheckpoint};

const CREATE: &str = "CREATE TABLE checkpoint (
  number INTEGER PRIMARY KEY, section INTEGER NOT NULL, part BLOB NOT NULL, checksum INTEGER NOT NULL
) STRICT";
const DROP: &str = "DROP TABLE IF EXISTS checkpoint";

impl Database {
    pub(in crate::state_file) fn has_checkpoint(&self) -> Result<bool> {
        exists(&self.connection)
    }

    /// Returns when the disk has the whole checkpoint. After an error or a crash, it has no part of it.
    pub(in crate::state_file) fn save_checkpoint(&mut self, checkpoint: &FinalCheckpoint) -> Result<()> {
        let transaction = self.begin_write()?;
        transaction.execute(DROP, [])?;
        transaction.execute(CREATE, [])?;
        let mut insert = transaction.prepare("INSERT INTO checkpoint VALUES (?, ?, ?, ?)")?;
        let mut number = 0;
        checkpoint.write(|section, part| {
            number += 1;
            let section = section as i64;
            insert.execute(params![number, section, part, checksum_of_part(number, section, part)]).map(drop)
        })?;
        drop(insert);
        transaction.commit()?;
        self.stamp = FileStamp::read(&mut self.connection, &self.path)?;
        Ok(())
    }

    /// Passes the checkpoint to `reader`, and returns when its deletion is on the disk. Only one server gets it.
    pub(in crate::state_file) fn take_checkpoint(&mut self, reader: &mut FinalCheckpointReader<'_>) -> Result<()> {
        let transaction = self.begin_write()?;
        if !exists(&transaction)? {
            return Err(UnusableCheckpoint::Outdated.into());
        }
        read_parts(&transaction, reader)?;
        transaction.execute(DROP, [])?;
        transaction.commit()?;
        self.stamp = FileStamp::read(&mut self.connection, &self.path)?;
        Ok(())
    }

    /// Writes nothing if the file has no checkpoint.
    pub(in crate::state_file) fn discard_checkpoint(&mut self) -> Result<()> {
        if self.has_checkpoint()? {
            let transaction = self.begin_write()?;
            transaction.execute(DROP, [])?;
            transaction.commit()?;
            self.stamp = FileStamp::read(&mut self.connection, &self.path)?;
        }
        Ok(())
    }
}

pub(super) fn exists(connection: &Connection) -> Result<bool> {
    Ok(connection.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'checkpoint'")?.exists([])?)
}

/// Removes a table that is too damaged for `DROP TABLE`, and rebuilds the file without its pages.
pub(super) fn cut_off(connection: &Connection) -> Result<()> {
    connection.execute_batch("PRAGMA writable_schema = ON")?;
    let deleted = connection.execute("DELETE FROM sqlite_schema WHERE name = 'checkpoint'", []);
    connection.execute_batch("PRAGMA writable_schema = RESET")?;
    deleted?;
    Ok(connection.execute_batch("VACUUM")?)
}

fn read_parts(connection: &Connection, reader: &mut FinalCheckpointReader<'_>) -> Result<()> {
    let mut select = connection.prepare("SELECT * FROM checkpoint ORDER BY number")?;
    let mut rows = select.query([])?;
    // Counting the rows, instead of reading their numbers, makes the checksum reveal a missing one.
    let mut number = 0;
    while let Some(row) = rows.next()? {
        number += 1;
        let section: i64 = row.get(1)?;
        let part = row.get_ref(2)?.as_blob().map_err(|_| UnusableCheckpoint::Malformed)?;
        verify(row, checksum_of_part(number, section, part)).map_err(|_| UnusableCheckpoint::Malformed)?;
        reader.handle_part(section as usize, part)?;
    }
    Ok(())
}

fn checksum_of_part(number: i64, section: i64, part: &[u8]) -> i64 {
    checksum(&section.to_string(), part, number)
}

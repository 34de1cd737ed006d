//! Keeps conversations in SQLite, one row each. Several nodes can share the file.
//!
//! A node that has lost a room may still have a save on its way. So each load and save writes its generation, and
//! none changes a row that has a greater one.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use rusqlite::{Connection, ErrorCode, OptionalExtension as _};
use wingbeat::prelude::*;
use wingbeat::rooms::RoomError;

use crate::turn::Turn;

/// The limit of the file: 1 GiB, in pages of 4 KiB. A real application has a quota for each user, and deletes old rows.
const MAX_PAGES: u32 = 1 << 18;

const CREATE: &str = "CREATE TABLE IF NOT EXISTS conversations
    (topic TEXT PRIMARY KEY, generation INTEGER NOT NULL, turns TEXT NOT NULL) STRICT;
    CREATE TABLE IF NOT EXISTS actions (key TEXT PRIMARY KEY, description TEXT NOT NULL) STRICT";
const LOAD: &str = "INSERT INTO conversations VALUES (?1, ?2, '[]')
    ON CONFLICT DO UPDATE SET generation = ?2 WHERE generation <= ?2 RETURNING turns";
const SAVE: &str = "UPDATE conversations SET generation = ?2, turns = ?3 WHERE topic = ?1 AND generation <= ?2";
const ACT: &str = "INSERT INTO actions VALUES (?1, ?2) ON CONFLICT DO NOTHING";

/// The database.
#[derive(Clone)]
pub(crate) struct Store(Arc<Mutex<Connection>>);

impl Store {
    /// Opens the file, or creates it.
    pub(crate) fn open(file: impl AsRef<Path>) -> rusqlite::Result<Self> {
        let connection = Connection::open(file)?;
        connection.pragma_update(None, "max_page_count", MAX_PAGES)?;
        connection.execute_batch(CREATE)?;
        Ok(Self(Arc::new(Mutex::new(connection))))
    }

    /// Returns the turns of `topic`. From then on, saves of earlier generations fail.
    pub(crate) async fn load(&self, topic: &Topic, generation: u64) -> Result<Vec<Turn>, RoomError> {
        let values = (topic.to_string(), i64::try_from(generation)?);
        let turns: Option<String> = self.run(|db| db.query_one(LOAD, values, |row| row.get(0)).optional()).await?;
        Ok(serde_json::from_str(&turns.ok_or_else(|| outdated(generation))?)?)
    }

    /// Replaces the turns of `topic`.
    pub(crate) async fn save(&self, topic: &Topic, generation: u64, turns: &[Turn]) -> Result<(), RoomError> {
        let values = (topic.to_string(), i64::try_from(generation)?, serde_json::to_string(turns)?);
        match self.run(|db| db.execute(SAVE, values)).await? {
            0 => Err(outdated(generation)),
            _ => Ok(()),
        }
    }

    /// Runs an action, unless one with this key has run. The mock's only effect is a row in the `actions` table.
    ///
    /// A node can crash after an action and before the room's next save, so the key must be recorded together with the
    /// effect. Change your own tables in the same transaction, or pass the key to an API as its idempotency key.
    pub(crate) async fn act_once(&self, key: String, description: String) -> Result<(), RoomError> {
        self.run(|db| db.execute(ACT, (key, description))).await?;
        Ok(())
    }

    /// SQLite blocks its thread, which the callbacks of a room must not do.
    async fn run<T: Send + 'static>(
        &self,
        statement: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, RoomError> {
        let connection = self.0.clone();
        let run = move || statement(&connection.lock().unwrap_or_else(PoisonError::into_inner));
        tokio::task::spawn_blocking(run).await?.map_err(|error| match error.sqlite_error_code() {
            Some(ErrorCode::DiskFull) => Refusal::reason("the database is full").into(),
            _ => error.into(),
        })
    }
}

fn outdated(generation: u64) -> RoomError {
    format!("the conversation is stored with a later generation than {generation}").into()
}

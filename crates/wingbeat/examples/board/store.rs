//! Keeps boards in SQLite. Several nodes can share the file.
//!
//! A node that has lost a room may still have a save on its way. So each load and save writes its generation, and
//! none changes a row that has a greater one.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use rusqlite::{Connection, OptionalExtension as _};
use serde_json::Value;
use wingbeat::Topic;
use wingbeat::rooms::RoomError;

const CREATE: &str = "CREATE TABLE IF NOT EXISTS boards
    (topic TEXT PRIMARY KEY, generation INTEGER NOT NULL, cards TEXT NOT NULL) STRICT;
    CREATE TABLE IF NOT EXISTS recent_edits (topic TEXT PRIMARY KEY, ids TEXT NOT NULL) STRICT";
const LOAD: &str = "INSERT INTO boards VALUES (?1, ?2, '{}')
    ON CONFLICT DO UPDATE SET generation = ?2 WHERE generation <= ?2
    RETURNING cards, coalesce((SELECT ids FROM recent_edits WHERE topic = ?1), '[]')";
const SAVE_CARDS: &str = "UPDATE boards SET generation = ?2, cards = ?3 WHERE topic = ?1 AND generation <= ?2";
const SAVE_EDITS: &str = "REPLACE INTO recent_edits VALUES (?1, ?2)";

/// A stored board. Both fields are JSON.
#[derive(Debug)]
pub(crate) struct Row {
    pub(crate) cards: String,
    pub(crate) recent_edits: String,
}

/// The database.
#[derive(Clone)]
pub(crate) struct Store(Arc<Mutex<Connection>>);

impl Store {
    /// Opens the file, or creates it.
    pub(crate) fn open(file: impl AsRef<Path>) -> rusqlite::Result<Self> {
        let connection = Connection::open(file)?;
        connection.execute_batch(CREATE)?;
        Ok(Self(Arc::new(Mutex::new(connection))))
    }

    /// Returns the board of `topic`. From then on, saves of earlier generations fail.
    pub(crate) async fn load(&self, topic: &Topic, generation: u64) -> Result<Row, RoomError> {
        let values = (topic.to_string(), i64::try_from(generation)?);
        let row = self.run(|db| {
            db.query_one(LOAD, values, |row| Ok(Row { cards: row.get(0)?, recent_edits: row.get(1)? })).optional()
        });
        row.await?.ok_or_else(|| outdated(generation))
    }

    /// Replaces the cards of `topic` and the IDs of its recent edits, in one transaction.
    pub(crate) async fn save(&self, topic: &Topic, generation: u64, cards: Value, ids: Value) -> Result<(), RoomError> {
        let topic = topic.to_string();
        let number = i64::try_from(generation)?;
        let is_saved = self.run(move |db| {
            let transaction = db.unchecked_transaction()?;
            if transaction.execute(SAVE_CARDS, (&topic, number, cards.to_string()))? == 0 {
                return Ok(false);
            }
            transaction.execute(SAVE_EDITS, (&topic, ids.to_string()))?;
            transaction.commit()?;
            Ok(true)
        });
        if is_saved.await? { Ok(()) } else { Err(outdated(generation)) }
    }

    /// SQLite blocks its thread, which the callbacks of a room must not do.
    async fn run<T: Send + 'static>(
        &self,
        statement: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, RoomError> {
        let connection = self.0.clone();
        let run = move || statement(&connection.lock().unwrap_or_else(PoisonError::into_inner));
        Ok(tokio::task::spawn_blocking(run).await??)
    }
}

fn outdated(generation: u64) -> RoomError {
    format!("the board is stored with a later generation than {generation}").into()
}

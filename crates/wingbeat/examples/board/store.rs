//! Keeps boards in SQLite, one row each. Several nodes can share the file.
//!
//! A node that has lost a room may still have a save on its way. So each load and save writes its generation, and
//! none changes a row that has a greater one.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use rusqlite::{Connection, OptionalExtension as _};
use serde::de::DeserializeOwned;
use serde_json::Value;
use wingbeat::Topic;
use wingbeat::rooms::RoomError;

const CREATE: &str = "CREATE TABLE IF NOT EXISTS boards
    (topic TEXT PRIMARY KEY, generation INTEGER NOT NULL, cards TEXT NOT NULL) STRICT";
const LOAD: &str = "INSERT INTO boards VALUES (?1, ?2, '{}')
    ON CONFLICT DO UPDATE SET generation = ?2 WHERE generation <= ?2 RETURNING cards";
const SAVE: &str = "UPDATE boards SET generation = ?2, cards = ?3 WHERE topic = ?1 AND generation <= ?2";

/// The database.
#[derive(Clone)]
pub(crate) struct Store(Arc<Mutex<Connection>>);

impl Store {
    /// Opens the file, or creates it.
    pub(crate) fn open(file: impl AsRef<Path>) -> rusqlite::Result<Self> {
        let connection = Connection::open(file)?;
        connection.execute(CREATE, ())?;
        Ok(Self(Arc::new(Mutex::new(connection))))
    }

    /// Returns the cards of `topic`. From then on, saves of earlier generations fail.
    pub(crate) async fn load<T: DeserializeOwned>(&self, topic: &Topic, generation: u64) -> Result<T, RoomError> {
        let values = (topic.to_string(), i64::try_from(generation)?);
        let cards: Option<String> = self.run(|db| db.query_one(LOAD, values, |row| row.get(0)).optional()).await?;
        Ok(serde_json::from_str(&cards.ok_or_else(|| outdated(generation))?)?)
    }

    /// Replaces the cards of `topic`.
    pub(crate) async fn save(&self, topic: &Topic, generation: u64, cards: Value) -> Result<(), RoomError> {
        let values = (topic.to_string(), i64::try_from(generation)?, cards.to_string());
        match self.run(|db| db.execute(SAVE, values)).await? {
            0 => Err(outdated(generation)),
            _ => Ok(()),
        }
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

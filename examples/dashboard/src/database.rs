//! The example's own queries. Each opens a new connection, so a restart of PostgreSQL leaves no broken one behind. These
//! connections have no TLS; a real application uses its own pool instead.

use std::time::Duration;

use serde_json::Value;
use tokio::time::timeout;
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, Error, NoTls};
use wingbeat::Payload;

use crate::BoxError;

/// A page whose snapshot takes longer gets an error, and asks again.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The errors of a file that has run before. The last means that another node has run it at the same time.
const HAS_RUN: [SqlState; 3] = [SqlState::DUPLICATE_SCHEMA, SqlState::DUPLICATE_FUNCTION, SqlState::UNIQUE_VIOLATION];

pub(crate) struct Database(Config);

impl Database {
    pub(crate) fn new(url: &str) -> Result<Self, Error> {
        let mut config: Config = url.parse()?;
        // A snapshot from a replica could lack a change that was already announced.
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        Ok(Self(config))
    }

    /// Creates the table and its trigger, unless they exist. Each file is one transaction.
    pub(crate) async fn migrate(&self) -> Result<(), Error> {
        for file in [include_str!("schema.sql"), include_str!("trigger.sql")] {
            match self.connect().await?.batch_execute(file).await {
                Err(error) if error.code().is_some_and(|code| HAS_RUN.contains(code)) => {}
                result => result?,
            }
        }
        Ok(())
    }

    /// Returns the totals and the newest orders.
    pub(crate) async fn snapshot(&self) -> Result<Payload, BoxError> {
        let read = async {
            let client = self.connect().await?;
            // Without this limit, each retry would leave another query waiting while the table is locked.
            client.batch_execute("BEGIN; SET LOCAL statement_timeout = '4s'").await?;
            // Unlike `query_one`, this prepares no named statement, so it works through PgBouncer.
            let row = client.query_typed_one(include_str!("snapshot.sql"), &[]).await?;
            client.batch_execute("COMMIT").await?;
            Ok(Payload::json(&serde_json::from_str::<Value>(row.get(0))?)?)
        };
        timeout(TIMEOUT, read).await?
    }

    async fn connect(&self) -> Result<Client, Error> {
        let (client, connection) = self.0.connect(NoTls).await?;
        tokio::spawn(timeout(TIMEOUT, connection));
        Ok(client)
    }
}

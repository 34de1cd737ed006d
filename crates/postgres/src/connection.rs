//! One connection to the server, on which a node calls the functions of the schema.
//!
//! A pooler in transaction mode may give each statement to another server process. So the node prepares no named
//! statements, and sends a statement only after the answer to the previous one.

use std::future::poll_fn;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{FromSql, ToSql, Type};
use tokio_postgres::{AsyncMessage, Client, Notification, Row};
use wingbeat_base::grace::timeout;
use wingbeat_channels::pubsub::AdapterError;
use wingbeat_engine::hooks::silence::{RoundTrip, TIMEOUT, no_answer};
use wingbeat_engine::{ConnectError, Fault, Session};

use crate::dial::{Dialer, describe};
use crate::schema::Schema;

/// A run of the server: the time from its last start, crash or promotion. Each request sends `began_at` and a deadline
/// on the server's clock, which `check_request` in `schema/session.sql` checks.
#[derive(Debug)]
pub(crate) struct ServerRun {
    pub(crate) schema: Schema,
    /// Whether the schema had the functions of `schema/batches.sql` when the node connected.
    pub(crate) has_batches: bool,
    /// The same for `schema/online.sql`.
    pub(crate) has_online: bool,
    pub(crate) began_at: SystemTime,
    /// When the node last asked for the server's time, and the time that the server returned.
    pub(crate) clock: Mutex<(Instant, SystemTime)>,
    /// The round trip to the server. All connections of the session measure it. The statements for leases wait for the
    /// disk, so with only their times a slow disk would look like a distant server.
    pub(crate) round_trip: RoundTrip,
}

/// One connection to PostgreSQL, on which the node calls the functions of the schema, one statement at a time. Clones
/// share the connection.
#[derive(Clone, Debug)]
pub(crate) struct SqlConnection {
    client: Arc<tokio::sync::Mutex<Client>>,
    pub(crate) run: Arc<ServerRun>,
    session: Session,
    is_for_leases: bool,
}

/// The rows that a function has returned.
pub(crate) struct SqlRows(pub(crate) Vec<Row>);

impl SqlRows {
    /// Returns the value of `column` in the first row.
    pub(crate) fn get<'a, T: FromSql<'a>>(&'a self, column: &str) -> Result<T, Fault> {
        let row = self.0.first().ok_or_else(|| format!("expected a row with {column}, got none"))?;
        Ok(row.try_get(column)?)
    }
}

/// An argument of a function in the schema, with its SQL type.
pub(crate) struct Argument(Box<dyn ToSql + Send + Sync>, Type);

macro_rules! argument_types {
    ($($rust:ty => $sql:ident),*) => {$(
        impl From<$rust> for Argument {
            fn from(value: $rust) -> Self {
                Self(Box::new(value), Type::$sql)
            }
        }
    )*};
}

argument_types! {
    i64 => INT8, Option<i64> => INT8, Vec<i64> => INT8_ARRAY, String => TEXT, SystemTime => TIMESTAMPTZ,
    Option<SystemTime> => TIMESTAMPTZ, Vec<u8> => BYTEA, Vec<Vec<u8>> => BYTEA_ARRAY,
    Vec<Option<Vec<u8>>> => BYTEA_ARRAY
}

/// PostgreSQL has no unsigned numbers, so half of the random ids are negative there.
impl From<u64> for Argument {
    fn from(number: u64) -> Self {
        number.cast_signed().into()
    }
}

/// Passes a duration in milliseconds. It is capped at about 100 years, so that the server can subtract it from the
/// current time without an overflow.
impl From<Duration> for Argument {
    fn from(duration: Duration) -> Self {
        (duration.as_millis().min(3_000_000_000_000) as i64).into()
    }
}

impl SqlConnection {
    pub(crate) fn new(client: Client, run: Arc<ServerRun>, session: Session) -> Self {
        Self { client: Arc::new(client.into()), run, session, is_for_leases: false }
    }

    /// Makes this the connection that carries only the leases.
    pub(crate) fn for_leases(self) -> Self {
        Self { is_for_leases: true, ..self }
    }

    /// Locks the connection. All other statements on it wait until the guard is dropped.
    pub(crate) async fn take(&self) -> OwnedMutexGuard<Client> {
        self.client.clone().lock_owned().await
    }

    /// Calls a function of the schema that does not take the lock for writers (`take_turn` in `schema/session.sql`).
    pub(crate) async fn call(&self, function: &str, arguments: Vec<Argument>) -> Result<SqlRows, Fault> {
        self.query(format!("SELECT * FROM {}.{function}({})", self.run.schema, places(&arguments)), arguments).await
    }

    /// Calls a function of the schema that takes the lock for writers. The call goes through the procedure
    /// `commit_FUNCTION`, which commits and so releases the lock at once. See `take_turn` in `schema/session.sql`.
    pub(crate) async fn commit(&self, function: &str, arguments: Vec<Argument>) -> Result<SqlRows, Fault> {
        self.query(format!("CALL {}.commit_{function}({})", self.run.schema, places(&arguments)), arguments).await
    }

    /// Runs `statement`, after the statements that already wait for the connection. Before `arguments`, it passes the
    /// time of the server's last start, crash or promotion as `$1`, and the deadline of this request as `$2`.
    pub(crate) async fn query(&self, statement: String, arguments: Vec<Argument>) -> Result<SqlRows, Fault> {
        let client = self.take().await;
        let session = self.session.clone();
        let run = self.run.clone();
        let limit = if self.is_for_leases { run.round_trip.lease_timeout() } else { TIMEOUT };
        let (asked_at, time) = *self.run.clock.lock();
        let deadline = time + asked_at.elapsed() + limit;
        let arguments = Vec::from_iter([self.run.began_at.into(), deadline.into()].into_iter().chain(arguments));
        // A task keeps the connection until the answer has come, even if the caller gives up.
        let answer = tokio::spawn(async move {
            let arguments = Vec::from_iter(arguments.iter().map(|Argument(value, kind)| (&**value as _, kind.clone())));
            let sent_at = Instant::now();
            let answer = in_time(limit, client.query_typed(&statement, &arguments)).await;
            let answer = answer.inspect_err(|error| session.end(error))?;
            run.round_trip.handle_answer(sent_at);
            answer.map(SqlRows).map_err(|error| match error.code() {
                Some(&SqlState::DISK_FULL) => AdapterError::BrokerFull(describe(&error)).into(),
                _ => describe(&error),
            })
        });
        answer.await?
    }
}

/// The placeholders for `arguments`, and for the two values that [`SqlConnection::query`] passes before them.
fn places(arguments: &[Argument]) -> String {
    Vec::from_iter((1..=arguments.len() + 2).map(|number| format!("${number}"))).join(", ")
}

/// Connects to the server. The end of this connection ends `session`.
pub(crate) async fn open(
    dialer: &Dialer,
    session: Session,
    notified: impl Fn(&Notification) + Send + 'static,
) -> Result<Client, ConnectError> {
    let (client, mut wire) = dialer.connect().await?;
    tokio::spawn(async move {
        loop {
            match poll_fn(|context| wire.poll_message(context)).await {
                Some(Ok(AsyncMessage::Notification(notification))) => notified(&notification),
                Some(Ok(_)) => {}
                Some(Err(error)) => return session.end(describe(&error)),
                None => return session.end("the connection is closed"),
            }
        }
    });
    Ok(client)
}

/// Waits for an `answer` of the server, and fails after `limit`.
pub(crate) async fn in_time<T>(limit: Duration, answer: impl Future<Output = T>) -> Result<T, Fault> {
    timeout(limit, answer).await.map_err(|_| no_answer(limit).into())
}

/// Classifies an error as `Refused` if it lasts until an operator fixes its cause, and as `Unreachable` if it may go
/// away by itself.
pub(crate) fn classify(error: tokio_postgres::Error) -> ConnectError {
    // The SQLSTATE class 42 covers missing privileges and missing objects. The functions of the schema raise errors of
    // the class P0.
    match error.code().and_then(|code| code.code().get(..2)) {
        Some("42" | "P0") => ConnectError::Refused(describe(&error)),
        _ => ConnectError::Unreachable(describe(&error)),
    }
}

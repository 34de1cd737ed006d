//! One connection to the primary, which is given up when it is silent. Every answer shows that the connection is alive.
//! So does a backlog of published messages, because the answer to a command may be queued behind many large messages.
//!
//! The primary is the Redis server that accepts writes. A session has up to three such connections to it: for commands,
//! for subscriptions, and for leases.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use redis::aio::ConnectionLike;
use redis::{Cmd, Pipeline, PushInfo, PushKind, RedisFuture, RedisResult, Value};
use tokio::sync::watch;
use tokio::time::Instant;
use wingbeat_base::grace::idle_timeout;
use wingbeat_engine::Session;
use wingbeat_engine::hooks::silence::{RoundTrip, TIMEOUT, no_answer};

use crate::address::ServerAddress;
use crate::dial::{Hello, listen};
use crate::phoenix::PhoenixBridge;
use crate::search::ServerSearch;
use crate::server_connection::ServerConnection;

/// The longest wait for the answer to a command, even while other input arrives. By default, Redis closes the
/// connection of a subscriber that is behind for longer.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// Each time this many bytes of published messages have arrived, the timeout of the waiting commands starts again.
/// Fewer bytes do not restart it: they cannot delay an answer, and must not hide that the node's commands no longer
/// reach Redis.
const BACKLOG_BYTES: usize = 64 << 10;

/// The connections to the primary. Their failure does not end the session by itself, because the node also opens them
/// to servers that turn out not to be the primary.
#[derive(Clone, Debug)]
pub(crate) struct PrimaryConnections {
    pub(crate) commands: PrimaryConnection,
    /// The connection that subscribes. It is separate from `commands`, because Valkey 9.1 garbles the answers on a
    /// connection that receives a large message that it has published itself.
    pub(crate) subscriber: PrimaryConnection,
    /// The connection for the leases. It is the same as `commands` if the node keeps no leases.
    pub(crate) leases: PrimaryConnection,
}

/// One connection to the primary, which reports a failure when it is silent for too long. Clones share the connection.
#[derive(Clone, Debug)]
pub(crate) struct PrimaryConnection {
    connection: ServerConnection,
    /// The server's description of itself, from the time when the connection was opened.
    pub(crate) hello: Arc<Hello>,
    heard: Arc<Mutex<LastInput>>,
    /// Whether the connection uses the timeout for leases, which follows the measured round trip.
    is_for_leases: bool,
    health: Arc<SessionHealth>,
}

/// When a connection last received input that restarts the timeout of its waiting commands.
#[derive(Debug)]
struct LastInput {
    at: Instant,
    /// The bytes of the published messages that have arrived since `at`.
    published_bytes: usize,
}

/// The measured round trip to Redis, and the first failure. All connections of a session share them.
#[derive(Debug, Default)]
struct SessionHealth {
    round_trip: RoundTrip,
    /// The reason for the first failure of any of the session's connections.
    failure: watch::Sender<Option<String>>,
}

impl PrimaryConnections {
    /// Opens the connections to one server. Messages on the channel of Phoenix go to `phoenix`, and all other published
    /// messages to `session`.
    pub(crate) async fn open(
        address: &ServerAddress,
        search: ServerSearch,
        session: &Session,
        phoenix: Option<&Arc<PhoenixBridge>>,
    ) -> RedisResult<Self> {
        let health = Arc::<SessionHealth>::default();
        let open = async |is_for_leases| {
            let heard = Arc::new(Mutex::new(LastInput::now()));
            let last_input = heard.clone();
            let session_health = health.clone();
            let handle_push = move |push: &PushInfo| match (&push.kind, &push.data[..]) {
                (PushKind::Disconnection, _) => session_health.fail("the connection was lost".into()),
                (PushKind::Message, [_, Value::BulkString(payload)]) => {
                    last_input.lock().handle_published(payload.len());
                }
                _ => *last_input.lock() = LastInput::now(),
            };
            let (mut connection, hello) = listen(address, search, session, phoenix.cloned(), handle_push).await?;
            connection.set_response_timeout(MAX_WAIT);
            RedisResult::Ok(PrimaryConnection {
                connection,
                hello: Arc::new(hello),
                heard,
                is_for_leases,
                health: health.clone(),
            })
        };
        // The argument of `open` is `is_for_leases`.
        let leases = async { if session.has_leases() { open(true).await.map(Some) } else { Ok(None) } };
        let (commands, subscriber, leases) = tokio::try_join!(open(false), open(false), leases)?;
        Ok(Self { leases: leases.unwrap_or_else(|| commands.clone()), commands, subscriber })
    }

    /// Waits until one of the connections is lost or silent, and returns the reason.
    pub(crate) async fn failed(&self) -> String {
        let mut failure = self.commands.health.failure.subscribe();
        let reason = failure.wait_for(Option::is_some).await.map(|reason| reason.clone());
        reason.ok().flatten().unwrap_or_default()
    }
}

impl PrimaryConnection {
    pub(crate) fn round_trip(&self) -> Duration {
        self.health.round_trip.estimate()
    }

    pub(crate) async fn subscribe(&self, channels: &[String]) -> RedisResult<()> {
        self.await_answer_or_fail(self.connection.clone().subscribe(channels)).await
    }

    pub(crate) async fn unsubscribe(&self, channels: &[String]) -> RedisResult<()> {
        self.await_answer_or_fail(self.connection.clone().unsubscribe(channels)).await
    }

    /// Waits for the answer to a command. If the connection is silent for too long, reports it as failed, which ends
    /// the wait in `PrimaryConnections::failed`.
    async fn await_answer_or_fail<T>(&self, answer: impl Future<Output = RedisResult<T>>) -> RedisResult<T> {
        let sent_at = Instant::now();
        let round_trip = &self.health.round_trip;
        let limit = if self.is_for_leases { round_trip.lease_timeout() } else { TIMEOUT };
        let Ok(answer) = idle_timeout(limit, || self.heard.lock().at, answer).await else {
            self.health.fail(no_answer(limit));
            return Err(io::Error::new(io::ErrorKind::TimedOut, no_answer(limit)).into());
        };
        *self.heard.lock() = LastInput::now();
        round_trip.handle_answer(sent_at);
        answer
    }
}

impl ConnectionLike for PrimaryConnection {
    fn req_packed_command<'a>(&'a mut self, command: &'a Cmd) -> RedisFuture<'a, Value> {
        Box::pin(async move { self.await_answer_or_fail(self.connection.clone().send_packed_command(command)).await })
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        commands: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        Box::pin(async move {
            self.await_answer_or_fail(self.connection.clone().send_packed_commands(commands, offset, count)).await
        })
    }

    fn get_db(&self) -> i64 {
        self.connection.get_db()
    }
}

impl LastInput {
    fn now() -> Self {
        Self { at: Instant::now(), published_bytes: 0 }
    }

    fn handle_published(&mut self, bytes: usize) {
        self.published_bytes += bytes;
        if self.published_bytes >= BACKLOG_BYTES {
            *self = Self::now();
        }
    }
}

impl SessionHealth {
    fn fail(&self, reason: String) {
        self.failure.send_modify(|first| {
            first.get_or_insert(reason);
        });
    }
}

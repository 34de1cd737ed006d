//! One connection to the primary, which is given up when it is silent. Every answer counts, and so does a backlog of
//! published messages, because a command may wait behind many large ones.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::{Cmd, ConnectionInfo, Pipeline, PushInfo, PushKind, RedisFuture, RedisResult, Value};
use tokio::sync::watch;
use tokio::time::Instant;
use wingbeat_base::grace::idle_timeout;
use wingbeat_engine::Session;
use wingbeat_engine::silence::{RoundTrip, TIMEOUT, no_answer};

use crate::dial::listen;
use crate::phoenix::PhoenixBridge;

/// How long a command may wait while other input arrives. By default, Redis closes a subscriber that is behind for longer.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// Published messages extend a wait once for this many bytes. A trickle delays no answer, and must not hide lost output.
const BACKLOG_BYTES: usize = 64 << 10;

/// The connections to the primary. They do not end the session themselves, because the server may be the wrong one.
#[derive(Clone, Debug)]
pub(crate) struct Lines {
    pub(crate) commands: Line,
    /// Valkey 9.1 garbles the answers of a connection that gets a large message of its own.
    pub(crate) subscriber: Line,
    /// The same as `commands` if the node keeps no leases.
    pub(crate) leases: Line,
}

/// See the [module](self). Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    connection: MultiplexedConnection,
    heard: Arc<Mutex<Heard>>,
    is_for_leases: bool,
    health: Arc<Health>,
}

/// The last input of a line that has extended its waits.
#[derive(Debug)]
struct Heard {
    at: Instant,
    /// The bytes of the published messages since then.
    published_bytes: usize,
}

/// The round trip and the first failure, which the connections of a session share.
#[derive(Debug, Default)]
struct Health {
    round_trip: RoundTrip,
    /// Why one of them has failed.
    failure: watch::Sender<Option<String>>,
}

impl Lines {
    /// `session` gets the published messages, and `phoenix` those of its channel.
    pub(crate) async fn open(
        address: &ConnectionInfo,
        session: &Session,
        phoenix: Option<&Arc<PhoenixBridge>>,
    ) -> RedisResult<Self> {
        let health = Arc::<Health>::default();
        let open = async |is_for_leases| {
            let heard = Arc::new(Mutex::new(Heard::now()));
            let (of_line, of_all) = (heard.clone(), health.clone());
            let handle_push = move |push: &PushInfo| match (&push.kind, &push.data[..]) {
                (PushKind::Disconnection, _) => of_all.fail("the connection was lost".into()),
                (PushKind::Message, [_, Value::BulkString(payload)]) => of_line.lock().handle_published(payload.len()),
                _ => *of_line.lock() = Heard::now(),
            };
            let mut connection = listen(address, session, phoenix.cloned(), handle_push).await?;
            connection.set_response_timeout(MAX_WAIT);
            RedisResult::Ok(Line { connection, heard, is_for_leases, health: health.clone() })
        };
        let leases = async { if session.has_leases() { open(true).await.map(Some) } else { Ok(None) } };
        let (commands, subscriber, leases) = tokio::try_join!(open(false), open(false), leases)?;
        Ok(Self { leases: leases.unwrap_or_else(|| commands.clone()), commands, subscriber })
    }

    /// Waits until a line is lost or silent, and returns the reason.
    pub(crate) async fn failed(&self) -> String {
        let mut failure = self.commands.health.failure.subscribe();
        let reason = failure.wait_for(Option::is_some).await.map(|reason| reason.clone());
        reason.ok().flatten().unwrap_or_default()
    }
}

impl Line {
    pub(crate) async fn subscribe(&self, channels: &[String]) -> RedisResult<()> {
        self.wait_for(self.connection.clone().subscribe(channels)).await
    }

    pub(crate) async fn unsubscribe(&self, channels: &[String]) -> RedisResult<()> {
        self.wait_for(self.connection.clone().unsubscribe(channels)).await
    }

    async fn wait_for<T>(&self, answer: impl Future<Output = RedisResult<T>>) -> RedisResult<T> {
        let (sent_at, round_trip) = (Instant::now(), &self.health.round_trip);
        let limit = if self.is_for_leases { round_trip.lease_timeout() } else { TIMEOUT };
        let Ok(answer) = idle_timeout(limit, || self.heard.lock().at, answer).await else {
            self.health.fail(no_answer(limit));
            return Err(io::Error::new(io::ErrorKind::TimedOut, no_answer(limit)).into());
        };
        *self.heard.lock() = Heard::now();
        round_trip.handle_answer(sent_at);
        answer
    }
}

impl ConnectionLike for Line {
    fn req_packed_command<'a>(&'a mut self, command: &'a Cmd) -> RedisFuture<'a, Value> {
        Box::pin(async move { self.wait_for(self.connection.clone().send_packed_command(command)).await })
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        commands: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        Box::pin(
            async move { self.wait_for(self.connection.clone().send_packed_commands(commands, offset, count)).await },
        )
    }

    fn get_db(&self) -> i64 {
        self.connection.get_db()
    }
}

impl Heard {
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

impl Health {
    fn fail(&self, reason: String) {
        self.failure.send_modify(|first| _ = first.get_or_insert(reason));
    }
}

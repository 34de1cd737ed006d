//! One connection to the primary, which is given up when it is silent. Every answer counts, and so does a backlog of
//! published messages, because a command may wait behind many large ones.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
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
    heard_at: Arc<Mutex<Instant>>,
    is_for_leases: bool,
    health: Arc<Health>,
}

/// What all lines have in common.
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
            let heard_at = Arc::new(Mutex::new(Instant::now()));
            let (of_line, of_all) = (heard_at.clone(), health.clone());
            let published_bytes = AtomicUsize::new(0);
            let handle_push = move |push: &PushInfo| match (&push.kind, &push.data[..]) {
                (PushKind::Disconnection, _) => of_all.fail("the connection was lost".into()),
                (PushKind::Message, [_, Value::BulkString(payload)]) => {
                    if published_bytes.fetch_add(payload.len(), Ordering::Relaxed) + payload.len() >= BACKLOG_BYTES {
                        published_bytes.store(0, Ordering::Relaxed);
                        *of_line.lock() = Instant::now();
                    }
                }
                _ => *of_line.lock() = Instant::now(),
            };
            let mut connection = listen(address, session, phoenix.cloned(), handle_push).await?;
            connection.set_response_timeout(MAX_WAIT);
            RedisResult::Ok(Line { connection, heard_at, is_for_leases, health: health.clone() })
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
        let Ok(answer) = idle_timeout(limit, || *self.heard_at.lock(), answer).await else {
            self.health.fail(no_answer(limit));
            return Err(io::Error::new(io::ErrorKind::TimedOut, no_answer(limit)).into());
        };
        *self.heard_at.lock() = Instant::now();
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

impl Health {
    fn fail(&self, reason: String) {
        self.failure.send_modify(|first| _ = first.get_or_insert(reason));
    }
}

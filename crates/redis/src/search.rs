//! Finds the right server behind one address. A name can have several IP addresses, and a load balancer can pass each
//! connection to another server. So every connection checks the role of its own server, and is tried again on its own.

use std::io;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use redis::{ErrorKind, RedisError, RedisResult};
use tokio::time::Instant;
use wingbeat_base::grace::timeout;
use wingbeat_engine::hooks::silence::{TIMEOUT, no_answer};

use crate::address::ServerAddress;
use crate::dial::{Hello, ServerMode};
use crate::failure::{DialStep, explain, is_mismatch};
use crate::stream::{Route, ServerStream};

/// How often, and for how long, a connection tries an IP address that leads to replicas. There may be no primary behind
/// it, and the node must then ask its other servers again.
const MAX_ATTEMPTS: usize = 16;
const MAX_SEARCH_TIME: Duration = Duration::from_secs(2);

const REPLICA: &str = "it is a replica";
const ALWAYS_REPLICA: &str = "it is a replica in each attempt; if this is a load balancer, it must take turns (round \
                              robin) or check the role of its servers";

/// Which server a connection needs, and how hard it tries to reach one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerSearch {
    pub(crate) wanted: WantedServer,
    pub(crate) on_replica: OnReplica,
    /// The timeout of each attempt. It starts after the DNS lookup.
    pub(crate) patience: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WantedServer {
    Primary,
    /// Any server of a Redis Cluster will do, because it can name the primary.
    PrimaryOrCluster,
    Sentinel,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnReplica {
    GiveUp,
    Retry,
}

impl ServerSearch {
    pub(crate) const DEFAULT: Self =
        Self { wanted: WantedServer::Primary, on_replica: OnReplica::Retry, patience: TIMEOUT };

    /// Returns the first connection that `log_in` accepts. It tries all IP addresses of the host at once, so that a
    /// silent one delays nothing.
    pub(crate) async fn connect<C, F>(
        self,
        address: &ServerAddress,
        log_in: impl Fn(Box<dyn ServerStream>) -> F,
    ) -> RedisResult<C>
    where
        F: Future<Output = RedisResult<C>>,
    {
        let routes = Route::all(address).await?;
        let mut attempts = FuturesUnordered::from_iter(routes.into_iter().map(|route| self.connect_by(route, &log_in)));
        let mut errors = Vec::new();
        while let Some(attempt) = attempts.next().await {
            match attempt {
                Ok(connection) => return Ok(connection),
                // All Sentinels are alike, and the caller tries again with a password.
                Err(error) if is_refusal(&error) && self.wanted == WantedServer::Sentinel => return Err(error),
                Err(error) if is_replica(&error) && self.on_replica == OnReplica::GiveUp => return Err(error),
                Err(error) => errors.push(error),
            }
        }
        // The answer of a server says more than an address at which none listens.
        let rank = |error: &RedisError| {
            (is_refusal(error), !error.is_io_error(), is_mismatch(error), !error.is_connection_refusal())
        };
        let error = errors.into_iter().max_by_key(rank);
        Err(error.unwrap_or_else(|| io::Error::other("the host has no address").into()))
    }

    /// Fails if the server that has answered with `hello` is not the wanted one.
    pub(crate) fn check(self, hello: &Hello) -> RedisResult<()> {
        let may_be_replica = self.wanted == WantedServer::PrimaryOrCluster && hello.mode == ServerMode::Cluster;
        if hello.is_replica && !may_be_replica {
            return Err(replica_error(REPLICA));
        }
        Ok(())
    }

    async fn connect_by<C, F>(self, route: Route<'_>, log_in: &impl Fn(Box<dyn ServerStream>) -> F) -> RedisResult<C>
    where
        F: Future<Output = RedisResult<C>>,
    {
        let end = Instant::now() + MAX_SEARCH_TIME;
        let mut attempts = 1;
        loop {
            let mut step = DialStep::Connect;
            let attempt = within(self.patience, async { log_in(route.open(&mut step).await?).await }).await;
            let may_retry = self.on_replica == OnReplica::Retry && attempts < MAX_ATTEMPTS && Instant::now() < end;
            match attempt {
                Err(error) if is_replica(&error) && may_retry => attempts += 1,
                Err(error) if is_replica(&error) && attempts > 1 => return Err(replica_error(ALWAYS_REPLICA)),
                attempt => return attempt.map_err(|error| explain(error, &route, &step)),
            }
        }
    }
}

/// Whether `error` is that of [`ServerSearch::check`].
pub(crate) fn is_replica(error: &RedisError) -> bool {
    error.kind() == ErrorKind::Client && matches!(error.detail(), Some(REPLICA | ALWAYS_REPLICA))
}

fn replica_error(detail: &str) -> RedisError {
    (ErrorKind::Client, "expected a primary", detail.to_owned()).into()
}

fn is_refusal(error: &RedisError) -> bool {
    error.kind() == ErrorKind::AuthenticationFailed
}

/// Waits for an answer of Redis. The timeout has a grace period, because this thread may have been too busy to read.
pub(crate) async fn within<T>(limit: Duration, answer: impl Future<Output = RedisResult<T>>) -> RedisResult<T> {
    timeout(limit, answer).await.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, no_answer(limit)))?
}

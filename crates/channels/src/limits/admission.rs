//! The rate limits of a mount with the counters that its connections share, and the log line when a client exceeds a
//! limit. In a dry run, `take_connect` still reports an exceeded limit: the caller counts that, and then accepts the
//! client.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use tracing::Value;
use wingbeat_base::LogThrottles;
use wingbeat_phoenix::hooks::shorten;
use wingbeat_transport::mount::Request;

use super::connects::AddressLimiter;
use super::ids::IdLimiter;
use super::rate;
use super::rate_limits::RateLimits;

/// A limit that a client has exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Limit {
    /// The connection rate per address, set by [`RateLimits::with_connects`].
    Connects,
    /// The [number of connections per socket ID](crate::MountOptions::with_max_connections_per_id).
    ConnectionsPerId,
    /// The join rate per socket, set by [`RateLimits::with_joins`].
    Joins,
    /// The message rate per socket, set by [`RateLimits::with_messages`].
    Messages,
    /// The push rate per topic, set by [`RouteOptions::with_rate_limit`](crate::RouteOptions::with_rate_limit).
    Topic,
    /// The push rate per event, set by
    /// [`RouteOptions::with_event_rate_limit`](crate::RouteOptions::with_event_rate_limit).
    Event,
    /// The rate of rejected messages, set by [`RateLimits::with_refusals`]. Exceeding it closes the connection.
    Refusals,
}

impl Limit {
    /// Returns the name of this limit in log lines, such as `joins`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Connects => "connects",
            Self::ConnectionsPerId => "connections_per_id",
            Self::Joins => "joins",
            Self::Messages => "messages",
            Self::Topic => "topic",
            Self::Event => "event",
            Self::Refusals => "refusals",
        }
    }
}

/// The rate limits of one mount, with the counters that its connections share.
pub(crate) struct MountLimits {
    pub(crate) rates: RateLimits,
    connects: Option<AddressLimiter>,
    pub(crate) ids: Option<Arc<IdLimiter>>,
    /// Each limit has its own log throttle. Otherwise a flood of refused messages would suppress the line which reports
    /// that their connection is closed.
    log: LogThrottles<Limit>,
}

impl MountLimits {
    pub(crate) fn new(rates: RateLimits, max_connections_per_id: Option<usize>) -> Self {
        let connects = rates.connects.map(|rate| AddressLimiter::new(rate, rates.counts_private));
        let ids = max_connections_per_id.map(|most| Arc::new(IdLimiter::new(most)));
        Self { rates, connects, ids, log: LogThrottles::new(Duration::from_secs(1)) }
    }

    /// Counts a connection of the client that sent `request`. If the client's address exceeds its rate limit, returns
    /// the time after which the client may try again. `started_at` is the start of the mount.
    pub(crate) fn take_connect(&self, request: &Request, started_at: Instant) -> Result<(), Duration> {
        match (&self.connects, request.peer_addr) {
            (Some(connects), Some(address)) => connects.take(address.ip(), rate::now(started_at)),
            _ => Ok(()),
        }
    }

    /// Logs that a client has exceeded a limit, at most once a second for each limit. The log's field `suppressed` is
    /// the number of lines that were suppressed since the last one.
    pub(crate) fn log(&self, limit: Limit, topic: Option<&str>, peer: Option<impl Value>, socket_id: Option<&str>) {
        let Some(suppressed) = self.log.admit(limit) else { return };
        let limit = limit.name();
        let topic = topic.map(shorten);
        if self.rates.dry_run {
            tracing::warn!(
                limit,
                topic,
                peer,
                socket_id,
                suppressed,
                "a client exceeded a limit; dry_run is on, so it is not refused"
            );
        } else {
            tracing::warn!(limit, topic, peer, socket_id, suppressed, "a client exceeded a limit");
        }
    }
}

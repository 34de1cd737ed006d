//! The rate limits of clients, and their defaults.

use super::rate::Rate;

/// How often clients of a mount may connect, join and push. [`Config::rate_limits`](crate::Config::rate_limits) sets
/// the limits for all mounts, and [`MountOptions::rate_limits`](crate::MountOptions::rate_limits) for one. To limit
/// single topics and events, use [`RouteOptions`](crate::RouteOptions).
///
/// A join or push over a limit gets the reply `error` with `{"reason":"rate_limited","retry_after_ms":..}`, and no
/// callback runs. A push without a ref cannot get a reply and is dropped. `phx_leave` is never refused.
/// [`ChannelStats`](crate::ChannelStats) counts all refusals. The server closes a socket with 1008 if it is refused
/// more often than [`refusals`](Self::refusals) allows. A message that one limit refuses does not count for the other
/// limits.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RateLimits {
    /// Connections from one address (IPv6: from one /64), per mount and node, long-polling clients included. Default:
    /// 500 a second, bursts of 5,000. Beyond the limit, the server answers 429 with `Retry-After` and does not call
    /// `connect`.
    ///
    /// With the default, ten thousand clients that share an address can reconnect within ten seconds after a restart,
    /// and one address costs at most a few hundredths of a core.
    pub connects: Option<Rate>,
    /// Whether connections from loopback, private and link-local addresses count, too. Default: no, because such an
    /// address is usually a proxy with thousands of clients behind it.
    pub counts_private: bool,
    /// Joins of one socket. Default: 50 a second, bursts of 500: five times the channels that a socket may have.
    pub joins: Option<Rate>,
    /// Messages of one socket, joins and heartbeats included. Default: `None`, no limit, as in Phoenix: the client may
    /// be a whole server. For the app of one user, 100 a second with bursts of 1,000 are plenty.
    pub messages: Option<Rate>,
    /// How often one socket may be refused before the server closes it with 1008. Default: 10 a second, bursts of
    /// 1,000. That is enough for a client that retries its joins as `phoenix.js` does, but not for a client that
    /// ignores refusals. With `None`, the server never closes a socket because of refusals.
    pub refusals: Option<Rate>,
    /// Calls of the [HTTP API](crate::Endpoint::with_api) on one node; each message of a batch counts as one, and calls
    /// without the key do not count. Default: 10,000 a second. Beyond it the server answers 429 with `Retry-After`.
    /// Only the value in [`Config::rate_limits`](crate::Config::rate_limits) applies.
    pub api_calls: Option<Rate>,
    /// Whether the server only counts and logs what exceeds a limit, and refuses and closes nothing. This includes the
    /// limits of routes and [`max_connections_per_id`](crate::MountOptions::max_connections_per_id), but not the
    /// connections per address, which the transport limits. Default: no.
    pub dry_run: bool,
}

impl Default for RateLimits {
    fn default() -> Self {
        Self {
            connects: Some(Rate::per_second(500).with_burst(5_000)),
            counts_private: false,
            joins: Some(Rate::per_second(50).with_burst(500)),
            messages: None,
            refusals: Some(Rate::per_second(10).with_burst(1_000)),
            api_calls: Some(Rate::per_second(10_000)),
            dry_run: false,
        }
    }
}

impl RateLimits {
    /// The defaults.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// No limits, except those of routes and the default for [`refusals`](Self::refusals).
    #[must_use]
    pub fn none() -> Self {
        Self { connects: None, joins: None, messages: None, api_calls: None, ..Self::default() }
    }

    /// Sets how often one address may connect; `None` for no limit.
    #[must_use]
    pub fn with_connects(self, connects: impl Into<Option<Rate>>) -> Self {
        Self { connects: connects.into(), ..self }
    }

    /// Sets whether connections from private addresses count, too.
    #[must_use]
    pub fn with_private_counted(self, counts_private: bool) -> Self {
        Self { counts_private, ..self }
    }

    /// Sets how often one socket may join; `None` for no limit.
    #[must_use]
    pub fn with_joins(self, joins: impl Into<Option<Rate>>) -> Self {
        Self { joins: joins.into(), ..self }
    }

    /// Sets how many messages one socket may send; `None` for no limit.
    #[must_use]
    pub fn with_messages(self, messages: impl Into<Option<Rate>>) -> Self {
        Self { messages: messages.into(), ..self }
    }

    /// Sets how often one socket may be refused; `None` for no limit.
    #[must_use]
    pub fn with_refusals(self, refusals: impl Into<Option<Rate>>) -> Self {
        Self { refusals: refusals.into(), ..self }
    }

    /// Sets how often the HTTP API may be called; `None` for no limit.
    #[must_use]
    pub fn with_api_calls(self, api_calls: impl Into<Option<Rate>>) -> Self {
        Self { api_calls: api_calls.into(), ..self }
    }

    /// Sets whether the server only counts and logs what exceeds a limit.
    #[must_use]
    pub fn with_dry_run(self, dry_run: bool) -> Self {
        Self { dry_run, ..self }
    }
}

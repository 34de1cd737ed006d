//! The rate limits of clients, and their defaults.

use super::rate::Rate;

/// How often clients of a mount may connect, join and push.
/// [`Config::with_rate_limits`](crate::Config::with_rate_limits) sets the limits for all mounts, and
/// [`MountOptions::with_rate_limits`](crate::MountOptions::with_rate_limits) for one. To limit single topics and
/// events, use [`RouteOptions`](crate::RouteOptions).
///
/// A join or push over a limit gets the reply `error` with `{"reason":"rate_limited","retry_after_ms":..}`, and no
/// callback runs. A push without a ref cannot get a reply and is dropped. `phx_leave` is never rejected.
/// [`ChannelStats`](crate::ChannelStats) counts all rejections. The server closes a socket with 1008 if it is rejected
/// [too often](Self::with_refusals). A message that one limit rejects does not count for the other limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RateLimits {
    pub(crate) connects: Option<Rate>,
    pub(crate) counts_private: bool,
    pub(crate) joins: Option<Rate>,
    pub(crate) messages: Option<Rate>,
    pub(crate) refusals: Option<Rate>,
    pub(crate) api_calls: Option<Rate>,
    pub(crate) dry_run: bool,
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

    /// No limits, except those of routes and the default limit on [rejections](Self::with_refusals).
    #[must_use]
    pub fn none() -> Self {
        Self { connects: None, joins: None, messages: None, api_calls: None, ..Self::default() }
    }

    /// Sets how often one address may connect, per mount and node; `None` for no limit. An IPv6 /64 network counts as
    /// one address, and long-poll clients count, too. Default: 500 a second, bursts of 5,000. Over the limit, the
    /// server returns 429 with `Retry-After`, and does not call `connect`.
    ///
    /// With the default, ten thousand clients that share an address can reconnect within ten seconds after a restart,
    /// and one address costs at most a few hundredths of a core.
    #[must_use]
    pub fn with_connects(self, connects: impl Into<Option<Rate>>) -> Self {
        Self { connects: connects.into(), ..self }
    }

    /// Sets whether the [limit on connects](Self::with_connects) also applies to loopback, private and link-local
    /// addresses. Default: no, because such an address is usually a proxy with thousands of clients behind it.
    #[must_use]
    pub fn with_private_counted(self, counts_private: bool) -> Self {
        Self { counts_private, ..self }
    }

    /// Sets how often one socket may join; `None` for no limit. Default: 50 a second, bursts of 500, which is five
    /// times the number of channels that a socket may have.
    #[must_use]
    pub fn with_joins(self, joins: impl Into<Option<Rate>>) -> Self {
        Self { joins: joins.into(), ..self }
    }

    /// Sets how many messages one socket may send, including joins and heartbeats. Default: `None`, no limit, as in
    /// Phoenix, because the client may be a whole server. For the app of one user, 100 a second with bursts of 1,000
    /// are plenty.
    #[must_use]
    pub fn with_messages(self, messages: impl Into<Option<Rate>>) -> Self {
        Self { messages: messages.into(), ..self }
    }

    /// Sets how often the messages of one socket may be rejected before the server closes it with 1008; `None` for no
    /// limit. Default: 10 a second, bursts of 1,000. That is enough for a client that retries its joins as `phoenix.js`
    /// does, but not for a client that ignores rejections.
    #[must_use]
    pub fn with_refusals(self, refusals: impl Into<Option<Rate>>) -> Self {
        Self { refusals: refusals.into(), ..self }
    }

    /// Sets how often the [HTTP API](crate::Endpoint::with_api) of one node may be called; `None` for no limit. Each
    /// message of a batch counts as one call, and calls without the key do not count. Default: 10,000 a second. Over
    /// the limit, the server returns 429 with `Retry-After`. Only the [endpoint's
    /// value](crate::Config::with_rate_limits) applies, not that of a mount.
    #[must_use]
    pub fn with_api_calls(self, api_calls: impl Into<Option<Rate>>) -> Self {
        Self { api_calls: api_calls.into(), ..self }
    }

    /// Sets whether the server only counts and logs what exceeds a limit, and rejects and closes nothing. Default: no.
    /// This covers the limits of routes and the [connections per id](crate::MountOptions::with_max_connections_per_id),
    /// but not the connections per address, which the transport limits.
    #[must_use]
    pub fn with_dry_run(self, dry_run: bool) -> Self {
        Self { dry_run, ..self }
    }
}

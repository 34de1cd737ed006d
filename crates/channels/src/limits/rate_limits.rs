//! The rate limits of clients, and their defaults.

use super::rate::Rate;

/// Limits on how often clients can connect, join and push.
///
/// ```
/// use wingbeat_channels::{MountOptions, Rate, RateLimits};
///
/// let limits = RateLimits::new().with_messages(Rate::per_second(100).with_burst(1_000));
/// let options = MountOptions::new().with_rate_limits(limits);
/// ```
///
/// Set them for all mounts with [`Config::with_rate_limits`](crate::Config::with_rate_limits), or for one mount with
/// [`MountOptions::with_rate_limits`](crate::MountOptions::with_rate_limits). To limit individual topics and events,
/// use [`RouteOptions`](crate::RouteOptions).
///
/// # Above a limit
/// The server rejects a join or push without running a callback, and sends an `error` reply with
/// `{"reason":"rate_limited","retry_after_ms":..}`. A push without a ref can't get a reply, so it's dropped.
/// `phx_leave` is never rejected, and a message that one limit rejects doesn't count toward the others.
///
/// If a socket's messages are rejected [too often](Self::with_refusals), the server closes the connection with code
/// 1008. [`ChannelStats`](crate::ChannelStats) counts all rejections.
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
    /// Creates the default limits.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Disables all rate limits, except for those on routes and the default limit on [rejections](Self::with_refusals).
    #[must_use]
    pub fn none() -> Self {
        Self { connects: None, joins: None, messages: None, api_calls: None, ..Self::default() }
    }

    /// Limits how often one IP address can connect to a mount on this node. `None` disables the limit.
    ///
    /// Default: 500 per second, in bursts of up to 5,000. Above the limit, the server returns 429 with `Retry-After`,
    /// and doesn't call `connect`. An IPv6 /64 network counts as one address, and the limit also applies to long
    /// polling.
    ///
    /// The default lets 10,000 clients behind one address reconnect within 10 s after a restart, while keeping any one
    /// address from using more than a few percent of a core.
    #[must_use]
    pub fn with_connects(self, connects: impl Into<Option<Rate>>) -> Self {
        Self { connects: connects.into(), ..self }
    }

    /// Sets whether the [connection rate limit](Self::with_connects) applies to loopback, private and link-local
    /// addresses.
    ///
    /// Default: `false`, because such an address is usually a proxy with thousands of clients behind it.
    #[must_use]
    pub fn with_private_counted(self, counts_private: bool) -> Self {
        Self { counts_private, ..self }
    }

    /// Limits how often one socket can join a topic. `None` disables the limit.
    ///
    /// Default: 50 per second, in bursts of up to 500, which is five times the number of channels a socket can have.
    #[must_use]
    pub fn with_joins(self, joins: impl Into<Option<Rate>>) -> Self {
        Self { joins: joins.into(), ..self }
    }

    /// Limits how often one socket can send messages, including joins and heartbeats.
    ///
    /// Default: `None`, which means no limit, as in Phoenix, because the client may be another server. For a single
    /// user's app, 100 per second with bursts of 1,000 is plenty.
    #[must_use]
    pub fn with_messages(self, messages: impl Into<Option<Rate>>) -> Self {
        Self { messages: messages.into(), ..self }
    }

    /// Limits how often one socket's messages can be rejected. `None` disables the limit.
    ///
    /// Default: 10 per second, in bursts of up to 1,000. Above the limit, the server closes the connection with code
    /// 1008. The default allows for a client that retries its joins as `phoenix.js` does, but not for one that ignores
    /// rejections.
    #[must_use]
    pub fn with_refusals(self, refusals: impl Into<Option<Rate>>) -> Self {
        Self { refusals: refusals.into(), ..self }
    }

    /// Limits the rate of calls to this node's [HTTP API](crate::Endpoint::with_api). `None` disables the limit.
    ///
    /// Default: 10,000 per second. Above the limit, the server returns 429 with `Retry-After`. Each message in a batch
    /// counts as one call, and calls without the API key don't count.
    ///
    /// Set this limit [on the endpoint](crate::Config::with_rate_limits). It has no effect on a mount.
    #[must_use]
    pub fn with_api_calls(self, api_calls: impl Into<Option<Rate>>) -> Self {
        Self { api_calls: api_calls.into(), ..self }
    }

    /// Sets whether the server only counts and logs violations, without rejecting messages or closing connections.
    ///
    /// Default: `false`. A dry run also covers route limits and the limit on [connections per
    /// ID](crate::MountOptions::with_max_connections_per_id). It doesn't cover the limit on connections per address,
    /// which the transport enforces.
    #[must_use]
    pub fn with_dry_run(self, dry_run: bool) -> Self {
        Self { dry_run, ..self }
    }
}

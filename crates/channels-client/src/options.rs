//! The options of a socket: how it connects, its timeouts and its limits.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use wingbeat_phoenix::{ClientSerializer, V2Json};

use crate::delays::Delays;
use crate::error::BoxError;
use crate::param_source::ParamSource;
use crate::system::{MaybeSend, MaybeSync};

/// How long a function of the application may take, unless the socket's timeout is longer.
pub(crate) const MIN_FUNCTION_TIMEOUT: Duration = Duration::from_secs(20);

/// Options for a [`Socket`](crate::Socket). The default timeouts match those of phoenix.js.
///
/// ```
/// use std::time::Duration;
/// use serde_json::json;
/// use wingbeat_channels_client::ClientSocketOptions;
///
/// let options = ClientSocketOptions::default()
///     .with_params(json!({ "name": "ann" }))
///     .with_long_poll_fallback(Duration::from_millis(2500));
/// # let _ = options;
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClientSocketOptions {
    /// Headers, TLS, proxies and limits of the connection. Default:
    /// [`ConnectOptions::default`](crate::ConnectOptions::default) without automatic Pings, because heartbeats already
    /// detect a dead server. Its `close_timeout` also serves as the normal close timeout. This field doesn't exist in a
    /// browser.
    #[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
    pub connect: wingbeat_client::ConnectOptions,
    pub(crate) timeout: Duration,
    pub(crate) heartbeat_interval: Duration,
    pub(crate) heartbeat_timeout: Duration,
    pub(crate) reconnect: Delays,
    pub(crate) rejoin: Delays,
    pub(crate) max_buffered_pushes: usize,
    pub(crate) max_buffered_bytes: usize,
    pub(crate) transport: Transport,
    pub(crate) long_poll_fallback: Option<Duration>,
    pub(crate) long_poll_timeout: Duration,
    pub(crate) catches_up: bool,
    pub(crate) params: ParamSource<Value>,
    pub(crate) auth_token: Option<ParamSource<String>>,
    pub(crate) vsn: String,
    pub(crate) serializer: Arc<dyn ClientSerializer>,
    #[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
    pub(crate) dialer: Option<crate::system::Dialer>,
    pub(crate) seed: Option<u64>,
}

/// How a socket exchanges messages with the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Transport {
    /// A WebSocket.
    #[default]
    WebSocket,
    /// HTTP requests that the server answers when it has messages.
    LongPoll,
}

impl Default for ClientSocketOptions {
    fn default() -> Self {
        Self {
            #[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
            connect: wingbeat_client::ConnectOptions::default().with_keep_alive(None),
            timeout: Duration::from_secs(10),
            heartbeat_interval: Duration::from_secs(30),
            heartbeat_timeout: Duration::from_secs(30),
            reconnect: Delays::reconnect(),
            rejoin: Delays::rejoin(),
            max_buffered_pushes: 100,
            max_buffered_bytes: 16 << 20,
            transport: Transport::WebSocket,
            long_poll_fallback: None,
            long_poll_timeout: Duration::from_secs(20),
            catches_up: true,
            params: ParamSource::Value(json!({})),
            auth_token: None,
            vsn: "2.0.0".to_owned(),
            serializer: Arc::new(V2Json),
            #[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
            dialer: None,
            seed: None,
        }
    }
}

impl ClientSocketOptions {
    /// Stops channels from catching up, so that they receive only new messages after a rejoin. A channel can still opt
    /// in with [`with_history`](crate::Channel::with_history).
    ///
    /// By default, channels receive the messages that they missed in any topic that has history enabled. The client
    /// requests this by adding `phx_history=1` to the URL.
    #[must_use]
    pub fn without_history(self) -> Self {
        Self { catches_up: false, ..self }
    }

    /// Sets the params that the server's `connect` callback receives.
    ///
    /// The params must serialize to a JSON object. They are sent in the URL's query string, with brackets for nested
    /// objects and arrays. If serialization fails, the client logs an error and connects without params.
    #[must_use]
    pub fn with_params(self, params: impl Serialize) -> Self {
        let params = serde_json::to_value(params).unwrap_or_else(|error| {
            tracing::error!(%error, "the params cannot be serialized; connecting without them");
            Value::Null
        });
        Self { params: ParamSource::Value(params), ..self }
    }

    /// Like [`with_params`](Self::with_params), but calls a function to get the params for each connection attempt.
    ///
    /// The function is also called when a Wingbeat server asks the client to renew an expiring socket. If it fails or
    /// [takes more than 20 s](Self::with_timeout), the attempt fails and the socket tries again.
    #[must_use]
    pub fn with_params_from<F, E>(self, params: impl Fn() -> F + MaybeSend + MaybeSync + 'static) -> Self
    where
        F: Future<Output = Result<Value, E>> + MaybeSend + 'static,
        E: Into<BoxError>,
    {
        self.with_cached_params_from(move |_| params())
    }

    /// Like [`with_params_from`](Self::with_params_from), but for a function that caches a token. Its argument has the
    /// same meaning as in [`with_cached_auth_token_from`](Self::with_cached_auth_token_from).
    #[must_use]
    pub fn with_cached_params_from<F, E>(self, params: impl Fn(bool) -> F + MaybeSend + MaybeSync + 'static) -> Self
    where
        F: Future<Output = Result<Value, E>> + MaybeSend + 'static,
        E: Into<BoxError>,
    {
        Self { params: ParamSource::function(params), ..self }
    }

    /// Sets a token to send outside the URL.
    ///
    /// The token is sent as a WebSocket subprotocol or, with long polling, in the `x-phoenix-authtoken` header.
    #[must_use]
    pub fn with_auth_token(self, token: impl Into<String>) -> Self {
        Self { auth_token: Some(ParamSource::Value(token.into())), ..self }
    }

    /// Like [`with_auth_token`](Self::with_auth_token), but calls a function to get the token for each connection
    /// attempt and each renewal.
    ///
    /// ```
    /// # use wingbeat_channels_client::*;
    /// # async fn fetch_token() -> std::io::Result<String> { Ok(String::new()) }
    /// let options = ClientSocketOptions::default().with_auth_token_from(|| async { fetch_token().await });
    /// ```
    #[must_use]
    pub fn with_auth_token_from<F, E>(self, token: impl Fn() -> F + MaybeSend + MaybeSync + 'static) -> Self
    where
        F: Future<Output = Result<String, E>> + MaybeSend + 'static,
        E: Into<BoxError>,
    {
        self.with_cached_auth_token_from(move |_| token())
    }

    /// Like [`with_auth_token_from`](Self::with_auth_token_from), but for a function that caches its token.
    ///
    /// The function receives `true` if it must skip its cache. This happens when the token was rejected or expires
    /// within 20 s, when a join lacks a permission, or when you call [`Socket::reauth`](crate::Socket::reauth).
    ///
    /// ```
    /// # use wingbeat_channels_client::*;
    /// # async fn token(skip_cache: bool) -> std::io::Result<String> { Ok(String::new()) }
    /// let options = ClientSocketOptions::default().with_cached_auth_token_from(|skip_cache| token(skip_cache));
    /// ```
    #[must_use]
    pub fn with_cached_auth_token_from<F, E>(self, token: impl Fn(bool) -> F + MaybeSend + MaybeSync + 'static) -> Self
    where
        F: Future<Output = Result<String, E>> + MaybeSend + 'static,
        E: Into<BoxError>,
    {
        Self { auth_token: Some(ParamSource::function(token)), ..self }
    }

    /// Uses another serializer, such as [`Msgpack`](wingbeat_phoenix::Msgpack). The server must support it as version
    /// `vsn`. For a server without version 2 of the protocol, pass `"1.0.0"` and [`V1Json`](wingbeat_phoenix::V1Json),
    /// which has no binary payloads.
    #[must_use]
    pub fn with_serializer(self, vsn: impl Into<String>, serializer: impl ClientSerializer) -> Self {
        Self { vsn: vsn.into(), serializer: Arc::new(serializer), ..self }
    }

    /// Sets how long the server may take to reply to a push, a join or a leave. Default: 10 s.
    ///
    /// Your params, auth token and `with_dialer` functions can each take up to 20 s, or this timeout if it is longer.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets how often to send heartbeats, and how long the server can take to reply. Default: 30 s each.
    ///
    /// `interval` is the time from the reply to one heartbeat until the next heartbeat. If no reply arrives within
    /// `timeout`, the client closes the connection and reconnects. It keeps waiting if the server has sent anything in
    /// the meantime, or has read some of the output that was queued before the heartbeat.
    ///
    /// # Extra heartbeats
    /// If the connection may be dead, the client tests it with an extra heartbeat, and reconnects if nothing arrives in
    /// time. A test takes longer while the client's own output may still be in transit.
    ///
    /// | a test starts when | timeout for a WebSocket | timeout for long polling |
    /// |---|---|---|
    /// | the page is online again | 3 s | 3 s |
    /// | the page is visible again after a minute without a message | 3 s | 3 s |
    /// | the page is visible again sooner | up to `timeout` | 3 s |
    /// | a push, a join or a leave times out | `timeout` | no test |
    ///
    /// Outside a browser, and with long polling, a join or a leave that times out starts the 3-second test instead. If
    /// a tenth of `timeout` is longer than 3 s, it replaces the 3 s. The JavaScript client follows the table, but
    /// starts the last test after half of the push's timeout.
    #[must_use]
    pub fn with_heartbeat(self, interval: Duration, timeout: Duration) -> Self {
        Self { heartbeat_interval: interval, heartbeat_timeout: timeout, ..self }
    }

    /// Sets the delays before reconnecting. Default: [`Delays::reconnect`]. If the server's rejection includes
    /// `Retry-After`, the client first waits for that time (at most an hour), plus up to 50% jitter.
    #[must_use]
    pub fn with_reconnect(self, reconnect: Delays) -> Self {
        Self { reconnect, ..self }
    }

    /// Sets the delays before rejoining a channel. Default: [`Delays::rejoin`]. If the server's rejection includes
    /// `retry_after_ms`, the client first waits for that time (at most an hour), plus up to 50% jitter.
    #[must_use]
    pub fn with_rejoin(self, rejoin: Delays) -> Self {
        Self { rejoin, ..self }
    }

    /// Sets how many pushes per channel can wait for the join, and how many bytes can wait to be written. Default: 100
    /// pushes and 16 MiB. A single message can be larger than the byte limit.
    ///
    /// Above either limit, pushes fail with [`BufferFull`](crate::PushError::BufferFull). Joins, leaves, renewals and
    /// heartbeats are still sent. [Question handlers](crate::Channel::answer) pause while more than half of `bytes` is
    /// in use.
    ///
    /// After a push has failed this way, the channel rejects new pushes until each earlier one has received a reply or
    /// timed out, and then it rejoins. Otherwise, the server would handle later pushes without knowing that one was
    /// missing.
    #[must_use]
    pub fn with_max_buffered(self, pushes: usize, bytes: usize) -> Self {
        Self { max_buffered_pushes: pushes, max_buffered_bytes: bytes, ..self }
    }

    /// Sets the transport. Default: WebSocket.
    #[must_use]
    pub fn with_transport(self, transport: Transport) -> Self {
        Self { transport, ..self }
    }

    /// Switches to long polling if the WebSocket does not open within `after`, or does not answer within `after` once
    /// it is open. By default, there is no fallback.
    #[must_use]
    pub fn with_long_poll_fallback(self, after: Duration) -> Self {
        Self { long_poll_fallback: Some(after), ..self }
    }

    /// Sets the seed for jitter, to make tests repeatable. Default: a random seed for each socket.
    #[must_use]
    pub fn with_seed(self, seed: u64) -> Self {
        Self { seed: Some(seed), ..self }
    }

    /// Sets how long a long-polling request waits for its response, and then for each later part of it. Default: 20 s.
    ///
    /// Servers hold a request for 10 s if they have no messages. A request that carries messages can wait 1 s longer
    /// for every 2,000 bytes, up to 5 min, so that large messages can cross a slow link.
    #[must_use]
    pub fn with_long_poll_timeout(self, long_poll_timeout: Duration) -> Self {
        Self { long_poll_timeout, ..self }
    }

    /// How long a function of the application may take in an attempt to connect.
    pub(crate) fn function_timeout(&self) -> Duration {
        self.timeout.max(MIN_FUNCTION_TIMEOUT)
    }
}

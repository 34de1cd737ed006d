//! Every setting and limit of a mount, with its default. The API docs and `docs/guide/limits.md` repeat the
//! defaults.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tracing::Level;
use wingbeat_phoenix::{Serializer, V1Json, V2Json};
use wingbeat_transport::options::CheckOrigin;
use wingbeat_transport::{self as transport, DeflateConfig};
use wingbeat_websocket::{CloseCode, Limits};

use super::connect_info::MountValues;
use super::drainer::Drainer;
use super::session::{SessionHook, SessionRequest};
use crate::limits::RateLimits;
use crate::long_poll::LongPollOptions;
use crate::refusal::Refusal;

/// How long a client may be silent by default: twice the time between its heartbeats.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates the response to a refused connection.
type ErrorHandler = Arc<dyn Fn(&Refusal) -> http::Response<Bytes> + Send + Sync>;

/// Options and limits for a socket that is mounted at a path.
///
/// ```
/// # use wingbeat_channels::*;
/// # fn example<UserSocket: Socket<State = ()>>() {
/// let options = MountOptions::new()
///     .with_check_origin(CheckOrigin::Host("app.example.com".into()))
///     .with_max_frame_size(64 * 1024);
/// let endpoint = Endpoint::new(Config::new()).socket_with::<UserSocket>("/socket", options);
/// # }
/// ```
///
/// Options that also exist in Phoenix have the same names, with these exceptions:
///
/// | Phoenix | Wingbeat |
/// |---|---|
/// | `connect_info` | [`ConnectInfo`](crate::ConnectInfo) provides everything, and computes only what you ask for |
/// | `serializer` | [`with_serializer`](Self::with_serializer) |
/// | `deflate_options` | the argument of [`with_compress`](Self::with_compress) |
/// | `fullsweep_after`, `hibernate_after` | not needed: no garbage collection, and no process for an idle channel |
/// | `active_n` | not needed: the worker reads all available input |
/// | `partitions` | [`Config::threads`](crate::Config::with_threads): members are partitioned by worker |
/// | `code_reloader` | not supported |
#[derive(Clone)]
#[non_exhaustive]
pub struct MountOptions {
    pub(crate) websocket: bool,
    pub(crate) path: String,
    pub(crate) serializers: Vec<(Arc<dyn Serializer>, String)>,
    pub(crate) check_origin: CheckOrigin,
    pub(crate) check_csrf: bool,
    /// `None` unless the application has set it. See [`accepts_auth_token`](Self::accepts_auth_token).
    pub(crate) auth_token: Option<bool>,
    pub(crate) subprotocols: Option<Vec<String>>,
    /// How long a client can stay silent before the server closes the connection with code 1002.
    ///
    /// Default: 60 s. `None` disables the timeout.
    pub timeout: Option<Duration>,
    /// The maximum size of a frame or message, in bytes.
    ///
    /// Default: 10,000,000. Above the limit, the server closes the connection with code 1009.
    pub max_frame_size: usize,
    /// How many malformed messages a client can send before the server closes the connection.
    ///
    /// Default: 0, as in Phoenix. Up to the limit, the server replies with the error `malformed message`. After that,
    /// it closes the connection with code 1008, or with 1011 if the limit is 0.
    pub max_malformed: u32,
    pub(crate) tells_payload_errors: bool,
    /// The maximum number of channels that one client can have open at a time.
    ///
    /// Default: 100. Above the limit, the server rejects joins with the reason `too many channels joined`.
    pub max_channels_per_transport: usize,
    pub(crate) max_subscriptions: usize,
    /// The maximum number of messages that can be queued for a channel while a callback is running.
    ///
    /// Default: `usize::MAX`, in which case the server slows the client down instead of rejecting messages. See
    /// [`max_waiting_bytes`](Self::max_waiting_bytes).
    ///
    /// Above the limit, the server rejects a message with the error `busy`, but still handles the client's later
    /// messages. One `phx_leave` can be queued on top of the limit.
    pub max_mailbox_messages: usize,
    /// The maximum total size of the payloads queued for one channel, in bytes.
    ///
    /// Default: `usize::MAX`, as for [`max_mailbox_messages`](Self::max_mailbox_messages). Above the limit, the client
    /// receives the error `busy`.
    pub max_mailbox_bytes: usize,
    /// The maximum total size of the payloads queued for all of a client's channels, in bytes.
    ///
    /// Default: `usize::MAX`, in which case the server applies backpressure instead of rejecting messages.
    ///
    /// Above the limit, the client receives the error `busy`. Payloads that running callbacks are still handling count
    /// toward the limit. A single message is always accepted, and messages of up to 4 KiB are rejected only if they
    /// would have to be queued.
    ///
    /// # Backpressure
    /// By default, the server stops reading from a client while 16 MiB of that client's messages are queued. If half of
    /// the [input budget](wingbeat_transport::Config::with_memory_bytes) is in use, it also stops reading from a client
    /// that exceeds its share of the budget.
    ///
    /// Pausing also delays the client's next heartbeat, so a pause ends once three quarters of
    /// [`timeout`](Self::timeout) have passed since the last heartbeat. For long-polling clients and clients that send
    /// no heartbeats, a pause lasts at most 5 s. When the time is up, the server closes the channel whose queue uses
    /// the most memory, sends `phx_error`, and resumes reading.
    pub max_waiting_bytes: usize,
    pub(crate) rate_limits: Option<RateLimits>,
    pub(crate) max_connections_per_id: Option<usize>,
    /// The time limit for `join`. Default: 30 s. After that, the client receives the error `join timeout`.
    pub join_timeout: Duration,
    /// How long a running callback has to finish when its channel closes.
    ///
    /// Default: 5 s. After this grace period, the server cancels the callback at its `await` and logs a warning.
    /// `terminate` gets its own grace period, but doesn't run if a callback was canceled.
    ///
    /// # Queued messages
    /// When a connection closes, the channel still handles the events and info messages that are queued behind the
    /// callback. Each one gets its own grace period, but must start within a deadline:
    ///
    /// | situation | deadline |
    /// |---|---|
    /// | the connection closes | 60 s, or one grace period if that is longer |
    /// | the server drains | one grace period |
    /// | the connection closed before a drain | at most one more grace period |
    /// | the client leaves but stays connected | none, until the client rejoins the topic more than one grace period after leaving |
    ///
    /// Until the queued events have been handled, the channel keeps its presences, and a closed connection still counts
    /// toward the connection limits.
    ///
    /// The server drops the queued events in these cases:
    ///
    /// - The client joins again without leaving first.
    /// - The client is logged out or kicked, or its token expires, even after the connection has closed.
    /// - The server closes the connection because the client broke a rule, or because the node fell behind.
    /// - A callback panics or stops the channel, or too many info messages are queued.
    /// - The queue is so full that the server has to pause reading for too long.
    /// - The input budget is exhausted, and this client has the longest queue.
    pub shutdown_grace: Duration,
    pub(crate) compress: Option<DeflateConfig>,
    pub(crate) longpoll: Option<LongPollOptions>,
    pub(crate) error_handler: Option<ErrorHandler>,
    pub(crate) tells_refusals: bool,
    /// The log level for accepted and rejected connections, or `None` to disable this logging.
    ///
    /// Default: info. A rejected renewal is logged at info, unless this level is more severe or `None`.
    pub log: Option<Level>,
    pub(crate) drainer: Drainer,
    /// Whether the mount serves server-sent events, see [`with_sse`](Self::with_sse). Default: no.
    pub(crate) sse: bool,
    /// Whether a client that asks to get a rejection as a Close frame also gets the reason. Default: no.
    pub(crate) has_public_reasons: bool,
    /// Whether clients may send `reauth` on every channel. Default: no, because a channel that does not expect this
    /// event gets it in `handle_in`, and may crash or broadcast its token.
    pub(crate) renews_channels: bool,
    /// Whether the channels handle `phx_presence`. Default: no, the server replies with an error.
    pub(crate) takes_presence_states: bool,
    /// Whether a join brings nothing but the presence list and the history. Default: no, because `join` may reply with
    /// data or push it.
    pub(crate) has_plain_joins: bool,
    /// Whether a client learns that a revocation, and not a kick, has removed it from a topic. Default: yes.
    pub(crate) tells_revocations: bool,
    /// Finds the session of a client, see [`with_session`](Self::with_session). Default: `None`.
    pub(crate) session: Option<SessionHook>,
    /// Values for all connections of this mount, by type.
    pub(crate) values: MountValues,
}

impl Default for MountOptions {
    fn default() -> Self {
        Self {
            websocket: true,
            path: "/websocket".into(),
            serializers: vec![(Arc::new(V1Json), "~> 1.0.0".into()), (Arc::new(V2Json), "~> 2.0.0".into())],
            check_origin: CheckOrigin::SameHost,
            check_csrf: true,
            auth_token: None,
            subprotocols: None,
            timeout: Some(DEFAULT_TIMEOUT),
            max_frame_size: 10_000_000,
            max_malformed: 0,
            tells_payload_errors: false,
            max_channels_per_transport: 100,
            max_subscriptions: 100,
            max_mailbox_messages: usize::MAX,
            max_mailbox_bytes: usize::MAX,
            max_waiting_bytes: usize::MAX,
            rate_limits: None,
            max_connections_per_id: None,
            join_timeout: Duration::from_secs(30),
            shutdown_grace: Duration::from_secs(5),
            compress: None,
            longpoll: None,
            error_handler: None,
            tells_refusals: false,
            has_public_reasons: false,
            renews_channels: false,
            takes_presence_states: false,
            has_plain_joins: false,
            tells_revocations: true,
            log: Some(Level::INFO),
            drainer: Drainer::default(),
            sse: false,
            session: None,
            values: MountValues::default(),
        }
    }
}

impl MountOptions {
    /// Creates the default options.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the path segment after the mount's path. Default: `/websocket`.
    #[must_use]
    pub fn with_path(self, path: impl Into<String>) -> Self {
        Self { path: path.into(), ..self }
    }

    /// Adds a serializer for clients that request a matching protocol version.
    ///
    /// For example, `with_serializer(Msgpack, "~> 3.0.0")` enables MessagePack. A client sends its version in the `vsn`
    /// parameter, which defaults to 1.0.0, and the server uses the first serializer that matches. New serializers are
    /// added after the existing ones. Default: [`V1Json`] for `~> 1.0.0`, and [`V2Json`] for `~> 2.0.0`.
    ///
    /// The requirement must have one of the forms `~> 3.0.0` (any 3.0.x), `~> 3.0` (any 3.x), `>= 3.0.0` or `3.0.0`.
    /// Otherwise, the endpoint fails to start.
    #[must_use]
    pub fn with_serializer(mut self, serializer: impl Serializer, requirement: impl Into<String>) -> Self {
        self.serializers.push((Arc::new(serializer), requirement.into()));
        self
    }

    /// Replaces all [serializers](Self::with_serializer), including the default ones.
    #[must_use]
    pub fn with_serializers(self, serializers: impl IntoIterator<Item = (Arc<dyn Serializer>, String)>) -> Self {
        Self { serializers: serializers.into_iter().collect(), ..self }
    }

    /// Sets which origins can connect from a browser. Default: [`CheckOrigin::SameHost`].
    #[must_use]
    pub fn with_check_origin(self, check_origin: CheckOrigin) -> Self {
        Self { check_origin, ..self }
    }

    /// Sets whether a request needs the `_csrf_token` parameter to use its [session](Self::with_session).
    ///
    /// Default: `true`. If you disable this check and also use [`CheckOrigin::Any`], any page could act on behalf of a
    /// logged-in user, so the endpoint fails to start.
    #[must_use]
    pub fn with_check_csrf(self, check_csrf: bool) -> Self {
        Self { check_csrf, ..self }
    }

    /// Sets whether clients can send a token as a subprotocol, as the `authToken` option of phoenix.js does.
    ///
    /// By default, the server accepts such a token unless you set [subprotocols](Self::with_subprotocols). If a client
    /// offers a token, the server selects the `phoenix` subprotocol, and
    /// [`ConnectInfo::auth_token`](crate::ConnectInfo::auth_token) returns the token. This keeps the token out of the
    /// URL, and so out of logs.
    ///
    /// Pass `true` to accept tokens alongside your own subprotocols. This adds `phoenix` to the front of the supported
    /// ones, even for clients without a token. With `false`, the server ignores tokens and logs a warning.
    #[must_use]
    pub fn with_auth_token(self, auth_token: bool) -> Self {
        Self { auth_token: Some(auth_token), ..self }
    }

    pub(crate) fn accepts_auth_token(&self) -> bool {
        self.auth_token.unwrap_or(self.subprotocols.is_none())
    }

    /// Sets the supported subprotocols, in order of preference.
    ///
    /// The server selects the first one that the client also offers. It rejects a client that offers only other
    /// subprotocols, but accepts a client that offers none. By default, the server ignores the offer.
    #[must_use]
    pub fn with_subprotocols(self, subprotocols: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { subprotocols: Some(subprotocols.into_iter().map(Into::into).collect()), ..self }
    }

    /// Sets a function that looks up a client's session from its cookies.
    ///
    /// The function receives the request's cookies and `_csrf_token` parameter. In `connect`,
    /// [`ConnectInfo::session`](crate::ConnectInfo::session) returns its result.
    ///
    /// **Your function must compare the CSRF token with the one stored in the session.** Browsers send cookies even
    /// when a page on another site opens the connection, but only your own pages know the token. While the [CSRF
    /// check](Self::with_check_csrf) is enabled, the function runs only for requests that include a token.
    #[must_use]
    pub fn with_session<T: Send + Sync + 'static>(
        self,
        hook: impl Fn(&SessionRequest<'_>) -> Option<T> + Send + Sync + 'static,
    ) -> Self {
        Self { session: Some(SessionHook::new(hook)), ..self }
    }

    /// Attaches a value to this mount, which `connect` can read with [`ConnectInfo::value`](crate::ConnectInfo::value).
    ///
    /// Use it to tell apart two mounts of the same socket type, for example. The value replaces any earlier value of
    /// the same type.
    #[must_use]
    pub fn with_value<T: Send + Sync + 'static>(mut self, value: T) -> Self {
        self.values.insert(value);
        self
    }

    /// Sets whether clients can connect with WebSockets. Default: `true`.
    #[must_use]
    pub fn with_websocket(self, websocket: bool) -> Self {
        Self { websocket, ..self }
    }

    /// Enables long polling, for clients whose network blocks WebSockets. Default: off.
    #[must_use]
    pub fn with_longpoll(self, longpoll: LongPollOptions) -> Self {
        Self { longpoll: Some(longpoll), ..self }
    }

    /// Enables server-sent events, so that an `EventSource` or curl can follow topics.
    ///
    /// The stream is served at `/sse` under the mount's path, and can follow up to 16 topics:
    /// `GET /socket/sse?topic=orders:7&topic=news`. The server calls [`connect`](crate::Socket::connect) with the query
    /// parameters, and then [`join`](crate::Channel::join) for each topic. If a topic has a
    /// [history](crate::Endpoint::with_history), a client that reconnects receives the messages it missed. For the
    /// guide, see `docs/guide/sse.md`.
    ///
    /// The mount's origin check and limits apply to these streams. Its serializers, timeout, compression and error
    /// handler don't.
    ///
    /// If a stream has ended and the client doesn't read the rest of it, the server cuts the client off after 5 s, or
    /// after 10 s over HTTP/2. If the endpoint is mounted in another server, that server decides how long the
    /// connection stays open.
    #[must_use]
    pub fn with_sse(self) -> Self {
        Self { sse: true, ..self }
    }

    /// Sets how long a client can stay silent before the server closes the connection.
    ///
    /// Default: 60 s. `None` disables the [timeout](Self::timeout).
    #[must_use]
    pub fn with_timeout(self, timeout: impl Into<Option<Duration>>) -> Self {
        Self { timeout: timeout.into(), ..self }
    }

    /// Sets the [maximum size](Self::max_frame_size) of a frame or message, in bytes. Default: 10,000,000.
    #[must_use]
    pub fn with_max_frame_size(self, max_frame_size: usize) -> Self {
        Self { max_frame_size, ..self }
    }

    /// Sets how many [malformed messages](Self::max_malformed) a client can send before it's disconnected. Default: 0.
    #[must_use]
    pub fn with_max_malformed(self, max_malformed: u32) -> Self {
        Self { max_malformed, ..self }
    }

    /// Compresses messages if the client offers compression. Default: off. A broadcast is compressed once for all
    /// clients that receive it.
    #[must_use]
    pub fn with_compress(self, compress: DeflateConfig) -> Self {
        Self { compress: Some(compress), ..self }
    }

    /// Sets the [maximum number of channels](Self::max_channels_per_transport) per client. Default: 100.
    #[must_use]
    pub fn with_max_channels_per_transport(self, max_channels_per_transport: usize) -> Self {
        Self { max_channels_per_transport, ..self }
    }

    /// Sets how many [subscriptions](crate::Context::subscribe) a channel can have. Default: 100. Two subscriptions to
    /// the same topic count twice.
    #[must_use]
    pub fn with_max_subscriptions(self, max_subscriptions: usize) -> Self {
        Self { max_subscriptions, ..self }
    }

    /// Sets how many messages can be queued for one channel. See [`max_mailbox_messages`](Self::max_mailbox_messages).
    #[must_use]
    pub fn with_max_mailbox_messages(self, max_mailbox_messages: usize) -> Self {
        Self { max_mailbox_messages, ..self }
    }

    /// Sets how many payload bytes can be queued for one channel. See [`max_mailbox_bytes`](Self::max_mailbox_bytes).
    #[must_use]
    pub fn with_max_mailbox_bytes(self, max_mailbox_bytes: usize) -> Self {
        Self { max_mailbox_bytes, ..self }
    }

    /// Sets how many payload bytes can be queued for all of a client's channels. See
    /// [`max_waiting_bytes`](Self::max_waiting_bytes).
    #[must_use]
    pub fn with_max_waiting_bytes(self, max_waiting_bytes: usize) -> Self {
        Self { max_waiting_bytes, ..self }
    }

    /// Sets how often clients of this mount can connect, join and push. Default: the [limits of the
    /// endpoint](crate::Config::with_rate_limits).
    #[must_use]
    pub fn with_rate_limits(self, rate_limits: RateLimits) -> Self {
        Self { rate_limits: Some(rate_limits), ..self }
    }

    /// Limits how many connections on this node can share the same [`Socket::id`](crate::Socket::id).
    ///
    /// Default: `None`, which means no limit, because an ID may stand for one person or for a whole company. Above the
    /// limit, the server rejects connections with 429.
    #[must_use]
    pub fn with_max_connections_per_id(self, max_connections_per_id: impl Into<Option<usize>>) -> Self {
        Self { max_connections_per_id: max_connections_per_id.into(), ..self }
    }

    /// Sets the [time limit](Self::join_timeout) for `join`. Default: 30 s.
    #[must_use]
    pub fn with_join_timeout(self, join_timeout: Duration) -> Self {
        Self { join_timeout, ..self }
    }

    /// Sets [how long a running callback has to finish](Self::shutdown_grace) when its channel closes. Default: 5 s.
    #[must_use]
    pub fn with_shutdown_grace(self, shutdown_grace: Duration) -> Self {
        Self { shutdown_grace, ..self }
    }

    /// Sets a function that builds the HTTP response when a connection is rejected with a payload.
    ///
    /// By default, the response has the status of the [`Refusal`] and no body. Web pages can't read the status or the
    /// body, but other clients can.
    #[must_use]
    pub fn with_error_handler(
        self,
        handler: impl Fn(&Refusal) -> http::Response<Bytes> + Send + Sync + 'static,
    ) -> Self {
        Self { error_handler: Some(Arc::new(handler)), ..self }
    }

    /// Sets whether the server tells rejected clients the reason in a Close frame.
    ///
    /// A web page can read the reason in a Close frame, but not the status or body of a failed upgrade. If you enable
    /// this option, the server completes the upgrade for a rejected client, and then immediately closes the connection.
    /// The close code is 4000 plus the [status](Refusal::status), such as 4403.
    ///
    /// Default: `false`. In that case, a client can still ask for a close code, as Wingbeat's clients do. It then
    /// receives code 3003 for a 401 or 403, without a reason.
    #[must_use]
    pub fn with_told_refusals(self, tells_refusals: bool) -> Self {
        Self { tells_refusals, ..self }
    }

    /// Sets whether the `error` reply to a push that a channel can't parse includes serde's details.
    ///
    /// Default: `false`, in which case the reply contains only a `reason` ("invalid payload" or "unknown event").
    ///
    /// With this option, the reply also contains a `field` such as `card.text`, and a `message`. So does a rejection
    /// that comes from a [`PayloadError`](crate::PayloadError), for example after `payload.parse()?` in `join`.
    ///
    /// If you implement `Deserialize` yourself, your error text is exposed to clients in `message`. For errors inside
    /// flattened, untagged or internally tagged types, the path in `field` may be incomplete or missing.
    #[must_use]
    pub fn with_payload_errors(self, tells_payload_errors: bool) -> Self {
        Self { tells_payload_errors, ..self }
    }

    /// Sets how the connections of this mount are closed when the server drains. Default: [`Drainer::default`].
    #[must_use]
    pub fn with_drainer(self, drainer: Drainer) -> Self {
        Self { drainer, ..self }
    }

    /// Sets the log level for accepted and rejected connections, or `None` to disable this logging. Default: info.
    #[must_use]
    pub fn with_log(self, log: Option<Level>) -> Self {
        Self { log, ..self }
    }

    /// Whether a page of any site could act for a logged-in user: the mount has sessions, but checks neither the origin
    /// nor a CSRF token. The endpoint does not start then.
    pub(crate) fn is_unguarded(&self) -> bool {
        let longpoll_check = self.longpoll.as_ref().and_then(|longpoll| longpoll.check_origin.as_ref());
        let allows_any_origin =
            matches!(self.check_origin, CheckOrigin::Any) || matches!(longpoll_check, Some(CheckOrigin::Any));
        self.session.is_some() && !self.check_csrf && allows_any_origin
    }

    pub(crate) fn to_transport(&self) -> transport::SocketOptions {
        let limits =
            Limits::DEFAULT.with_max_frame_bytes(self.max_frame_size).with_max_message_bytes(self.max_frame_size);
        let options = match self.compress {
            Some(deflate) => transport::SocketOptions::default().with_deflate(deflate),
            None => transport::SocketOptions::default(),
        };
        options
            .for_channels()
            .with_limits(limits)
            .with_idle_timeout(self.timeout)
            // Clients send heartbeats. A hidden page, which cannot send them in time, asks for Pings.
            .with_keep_alive(None)
            // Closes an idle connection with 1002, as Phoenix's web server Bandit does. After the code 1000, phoenix.js
            // would not reconnect.
            .with_idle_close(CloseCode::PROTOCOL_ERROR)
            .with_check_origin(self.check_origin.clone())
    }
}

impl std::fmt::Debug for MountOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MountOptions")
            .field("path", &self.path)
            .field("check_origin", &self.check_origin)
            .field("timeout", &self.timeout)
            .field("max_frame_size", &self.max_frame_size)
            .field("max_channels_per_transport", &self.max_channels_per_transport)
            .finish_non_exhaustive()
    }
}

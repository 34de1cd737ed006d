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

/// The options and limits of a mounted socket. If Phoenix has an option, too, it has the same name here.
///
/// ```
/// # use wingbeat_channels::*;
/// # fn example<UserSocket: Socket<State = ()>>() {
/// let options = MountOptions::new()
///     .with_check_origin(CheckOrigin::Host("app.example.com".into()))
///     .with_auth_token(true)
///     .with_max_frame_size(64 * 1024);
/// let endpoint = Endpoint::new(Config::new()).socket_with::<UserSocket>("/socket", options);
/// # }
/// ```
///
/// | Phoenix | here |
/// |---|---|
/// | `connect_info` | [`ConnectInfo`](crate::ConnectInfo) has all of it, and computes only what you ask for |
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
    pub(crate) auth_token: bool,
    pub(crate) subprotocols: Option<Vec<String>>,
    /// How long a client may be silent before the server closes the connection with 1002; `None` for no limit. Default:
    /// 60 s.
    pub timeout: Option<Duration>,
    /// The largest frame, and the largest message, in bytes. Default: 10,000,000. For a larger one, the server closes
    /// the connection with 1009.
    pub max_frame_size: usize,
    pub(crate) validate_utf8: bool,
    /// How many malformed messages of one client get the error `malformed message` as the reply. The next one closes
    /// the connection: with 1011 if the limit is 0, otherwise with 1008. Default: 0, as in Phoenix.
    pub max_malformed: u32,
    pub(crate) tells_payload_errors: bool,
    /// How many channels one client may have at once. Default: 100. A further join is refused with the reason `too many
    /// channels joined`.
    pub max_channels_per_transport: usize,
    pub(crate) max_subscriptions: usize,
    /// How many messages may wait for a channel while a callback runs. Beyond it, the client gets the error `busy`, and
    /// its later messages run without the refused one. One `phx_leave` may wait in addition. Default: `usize::MAX`; the
    /// server then slows the client down, see [`max_waiting_bytes`](Self::max_waiting_bytes).
    pub max_mailbox_messages: usize,
    /// How many bytes of payload may wait for a channel. Beyond the limit, the client gets the error `busy`. Default:
    /// `usize::MAX`, as for [`max_mailbox_messages`](Self::max_mailbox_messages).
    pub max_mailbox_bytes: usize,
    /// How many bytes of payload may wait for all channels of one client together. The payloads of callbacks that have
    /// not finished count, too. Beyond the limit, the client gets the error `busy`. A single message is always
    /// accepted, and messages of up to 4 KiB are refused only if they have to wait.
    ///
    /// Default: `usize::MAX`. The server then refuses nothing, and slows the client down instead. It stops reading from
    /// the client while 16 MiB of that client's messages wait, or more than its share of the
    /// [input budget](wingbeat_transport::Config::with_memory_bytes) while half of that is in use.
    ///
    /// This pause also holds back the client's next heartbeat, so its length is limited. It lasts at most until three
    /// quarters of [`timeout`](Self::timeout) have passed since the last heartbeat. For long-poll clients and clients
    /// without heartbeats, it lasts at most 5 s. The server then ends the channel whose waiting messages take the most
    /// memory, with `phx_error`, and reads again.
    pub max_waiting_bytes: usize,
    pub(crate) rate_limits: Option<RateLimits>,
    pub(crate) max_connections_per_id: Option<usize>,
    /// How long `join` may take. Default: 30 s. Beyond it, the client gets the error `join timeout`.
    pub join_timeout: Duration,
    /// How long a waiting callback may continue when its channel has to end. Default: 5 s. Then it is dropped at its
    /// `await`, with a warning.
    ///
    /// When a connection ends, the channel still handles the events and infos that are queued behind the callback, and
    /// each gets a full period of its own. They must begin within 60 s, or within one period if that is longer. In a
    /// drain, they must begin within one period. Until its queued events are handled, the connection counts towards the
    /// limits on connections. `terminate` also gets a full period, but does not run if a callback was cancelled.
    ///
    /// If the connection has ended before the drain, its queued events get at most one period more. If the client
    /// leaves and stays connected, they have no time limit, until a new join of the topic arrives more than one period
    /// after the leave. The channel keeps its presences until they are handled.
    ///
    /// The server drops the queued events in these cases:
    ///
    /// - The client joins again without a leave.
    /// - The client is logged out or kicked, or its login expires, even after the close.
    /// - The server closes the connection because the client broke a rule, or because the node fell behind.
    /// - A callback panics or stops the channel, or too many infos queue up.
    /// - The queue is so full that the server pauses reading for too long.
    /// - The input budget overflows, and this client has the longest queue.
    pub shutdown_grace: Duration,
    pub(crate) compress: Option<DeflateConfig>,
    pub(crate) longpoll: Option<LongPollOptions>,
    pub(crate) error_handler: Option<ErrorHandler>,
    pub(crate) tells_refusals: bool,
    /// The level at which connecting and refused clients are logged. Default: info. `None`: not at all.
    /// A refused renewal is logged at info, unless this level is more severe or `None`.
    pub log: Option<Level>,
    pub(crate) transport_log: Option<Level>,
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
            auth_token: false,
            subprotocols: None,
            timeout: Some(DEFAULT_TIMEOUT),
            max_frame_size: 10_000_000,
            validate_utf8: true,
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
            log: Some(Level::INFO),
            transport_log: None,
            drainer: Drainer::default(),
            sse: false,
            session: None,
            values: MountValues::default(),
        }
    }
}

impl MountOptions {
    /// The defaults.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the path segment after the mount's path. Default: `/websocket`.
    #[must_use]
    pub fn with_path(self, path: impl Into<String>) -> Self {
        Self { path: path.into(), ..self }
    }

    /// Adds a serializer after the existing ones: `with_serializer(Msgpack, "~> 3.0.0")`. The client sends its protocol
    /// version as the `vsn` parameter, or has version 1.0.0, and gets the first serializer that matches. Default:
    /// [`V1Json`] for `~> 1.0.0`, and [`V2Json`] for `~> 2.0.0`.
    ///
    /// A requirement is `~> 3.0.0` (3.0.x), `~> 3.0` (3.x), `>= 3.0.0` or `3.0.0`. With any other, the endpoint does
    /// not start.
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

    /// Sets which origins may connect from a browser. Default: [`CheckOrigin::SameHost`].
    #[must_use]
    pub fn with_check_origin(self, check_origin: CheckOrigin) -> Self {
        Self { check_origin, ..self }
    }

    /// Sets whether a request needs the `_csrf_token` parameter to use its [session](Self::with_session). Default: yes.
    /// Without this check, and with [`CheckOrigin::Any`], any page could act for a logged-in user, so such an endpoint
    /// does not start.
    #[must_use]
    pub fn with_check_csrf(self, check_csrf: bool) -> Self {
        Self { check_csrf, ..self }
    }

    /// Sets whether clients may send a token as a subprotocol, as phoenix.js does with its `authToken`. Default: no.
    /// This is useful because browsers cannot send headers with an upgrade, and a token in the URL ends up in logs.
    ///
    /// [`ConnectInfo::auth_token`](crate::ConnectInfo::auth_token) returns the token, and the server selects the
    /// `phoenix` subprotocol. If this option is off, the server ignores such a token and logs a warning.
    #[must_use]
    pub fn with_auth_token(self, auth_token: bool) -> Self {
        Self { auth_token, ..self }
    }

    /// Sets the supported subprotocols, the preferred one first. The server selects the first one that the client also
    /// offers. It rejects a client that offers only other subprotocols, but accepts a client that offers none. By
    /// default, the server ignores the offer.
    #[must_use]
    pub fn with_subprotocols(self, subprotocols: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { subprotocols: Some(subprotocols.into_iter().map(Into::into).collect()), ..self }
    }

    /// Sets a hook that finds the session of a client. It gets the request's cookies and `_csrf_token`, and
    /// [`ConnectInfo::session`](crate::ConnectInfo::session) returns its result.
    ///
    /// Browsers send cookies even if a page of another site opens the connection. So with
    /// the [CSRF check](Self::with_check_csrf), the hook runs only if there is a token, and has to compare it with the
    /// token of the session, which only your own pages know.
    #[must_use]
    pub fn with_session<T: Send + Sync + 'static>(
        self,
        hook: impl Fn(&SessionRequest<'_>) -> Option<T> + Send + Sync + 'static,
    ) -> Self {
        Self { session: Some(SessionHook::new(hook)), ..self }
    }

    /// Sets a value for all connections of this mount, which [`ConnectInfo::value`](crate::ConnectInfo::value) returns,
    /// for example to distinguish two mounts of the same socket. It replaces an earlier value of the same type.
    #[must_use]
    pub fn with_value<T: Send + Sync + 'static>(mut self, value: T) -> Self {
        self.values.insert(value);
        self
    }

    /// Sets whether clients can connect with WebSockets. Default: yes.
    #[must_use]
    pub fn with_websocket(self, websocket: bool) -> Self {
        Self { websocket, ..self }
    }

    /// Enables long polling, for clients whose network blocks WebSockets. Default: off.
    #[must_use]
    pub fn with_longpoll(self, longpoll: LongPollOptions) -> Self {
        Self { longpoll: Some(longpoll), ..self }
    }

    /// Enables server-sent events at the mount's path + `/sse`, so that an `EventSource` or curl can follow up to 16
    /// topics: `GET /socket/sse?topic=orders:7&topic=news`. The server calls [`connect`](crate::Socket::connect) with
    /// the query, and [`join`](crate::Channel::join) for each topic. A client that comes back gets the messages that it
    /// has missed, if the topic has a [history](crate::Endpoint::with_history). See `docs/guide/sse.md`.
    ///
    /// The mount's origin check and limits apply. Its serializers, timeout, compression and error handler do not.
    ///
    /// If a client does not read the rest of a stream that has ended, the server cuts it off after 5 s, or after 10 s
    /// over HTTP/2. If the endpoint is mounted in another server, that server decides how long the connection stays.
    #[must_use]
    pub fn with_sse(self) -> Self {
        Self { sse: true, ..self }
    }

    /// Sets how long a client may be silent; `None` for no limit.
    #[must_use]
    pub fn with_timeout(self, timeout: impl Into<Option<Duration>>) -> Self {
        Self { timeout: timeout.into(), ..self }
    }

    /// Sets the size of the largest frame and message, in bytes.
    #[must_use]
    pub fn with_max_frame_size(self, max_frame_size: usize) -> Self {
        Self { max_frame_size, ..self }
    }

    /// Sets whether the server checks that text is UTF-8 before it decodes the JSON. Default: yes, and invalid text
    /// closes the connection with 1007. Without the check, such text counts as a [malformed
    /// message](Self::max_malformed).
    #[must_use]
    pub fn with_validate_utf8(self, validate_utf8: bool) -> Self {
        Self { validate_utf8, ..self }
    }

    /// Sets how many malformed messages of one client get an error as the reply.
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

    /// Sets how many channels a client may join.
    #[must_use]
    pub fn with_max_channels_per_transport(self, max_channels_per_transport: usize) -> Self {
        Self { max_channels_per_transport, ..self }
    }

    /// Sets how many [subscriptions](crate::Context::subscribe) a channel may have. Default: 100. Two subscriptions to
    /// the same topic count twice.
    #[must_use]
    pub fn with_max_subscriptions(self, max_subscriptions: usize) -> Self {
        Self { max_subscriptions, ..self }
    }

    /// Sets how many messages may wait for one channel.
    #[must_use]
    pub fn with_max_mailbox_messages(self, max_mailbox_messages: usize) -> Self {
        Self { max_mailbox_messages, ..self }
    }

    /// Sets how many bytes of payload may wait for one channel.
    #[must_use]
    pub fn with_max_mailbox_bytes(self, max_mailbox_bytes: usize) -> Self {
        Self { max_mailbox_bytes, ..self }
    }

    /// Sets how many bytes of payload may wait for all channels of a client.
    #[must_use]
    pub fn with_max_waiting_bytes(self, max_waiting_bytes: usize) -> Self {
        Self { max_waiting_bytes, ..self }
    }

    /// Sets how often clients of this mount may connect, join and push. Default: the [limits of the
    /// endpoint](crate::Config::with_rate_limits).
    #[must_use]
    pub fn with_rate_limits(self, rate_limits: RateLimits) -> Self {
        Self { rate_limits: Some(rate_limits), ..self }
    }

    /// Sets how many connections on this node may have the same [`Socket::id`](crate::Socket::id). The server rejects
    /// further connections with 429. Default: `None`, no limit, because an id may be one person or a whole company.
    #[must_use]
    pub fn with_max_connections_per_id(self, max_connections_per_id: impl Into<Option<usize>>) -> Self {
        Self { max_connections_per_id: max_connections_per_id.into(), ..self }
    }

    /// Sets how long `join` may take.
    #[must_use]
    pub fn with_join_timeout(self, join_timeout: Duration) -> Self {
        Self { join_timeout, ..self }
    }

    /// Sets how long a waiting callback may continue when its channel has to end.
    #[must_use]
    pub fn with_shutdown_grace(self, shutdown_grace: Duration) -> Self {
        Self { shutdown_grace, ..self }
    }

    /// Sets the response to connections that were rejected with a payload. Default: the status of the [`Refusal`],
    /// without a body. Pages in a browser cannot read the status or the body, but other clients can.
    #[must_use]
    pub fn with_error_handler(
        self,
        handler: impl Fn(&Refusal) -> http::Response<Bytes> + Send + Sync + 'static,
    ) -> Self {
        Self { error_handler: Some(Arc::new(handler)), ..self }
    }

    /// Sets whether the server accepts a rejected connection, and immediately closes it with the reason. A page in a
    /// browser can read the reason of a Close frame, but neither the status nor the body of a failed upgrade. The close
    /// code is 4000 plus the [status](Refusal::status), such as 4403.
    ///
    /// Default: no. A client that asks, as Wingbeat's clients do, then gets the close code 3003 for a 401 or 403,
    /// without a reason.
    #[must_use]
    pub fn with_told_refusals(self, tells_refusals: bool) -> Self {
        Self { tells_refusals, ..self }
    }

    /// Sets whether the server replies `error` to a push that the channel cannot parse. Default: no, such a push ends
    /// the channel with `phx_error`, as in Phoenix.
    ///
    /// The reply has the `reason` "invalid payload" or "unknown event", a `field` such as `card.text`, and a `message`.
    /// With this option, a refusal that comes from a [`PayloadError`](crate::PayloadError) also names the field, for
    /// example after `payload.parse()?` in `join`.
    #[must_use]
    pub fn with_payload_errors(self, tells_payload_errors: bool) -> Self {
        Self { tells_payload_errors, ..self }
    }

    /// Sets how the connections of this mount are closed when the server drains. Default: [`Drainer::default`].
    #[must_use]
    pub fn with_drainer(self, drainer: Drainer) -> Self {
        Self { drainer, ..self }
    }

    /// Sets at which level clients that connect are logged; `None` not at all.
    #[must_use]
    pub fn with_log(self, log: Option<Level>) -> Self {
        Self { log, ..self }
    }

    /// Sets the level at which requests to this mount are logged, with masked secrets. Default: `None`, not at all.
    #[must_use]
    pub fn with_transport_log(self, transport_log: Option<Level>) -> Self {
        Self { transport_log, ..self }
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
            .with_checked_text(self.validate_utf8)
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

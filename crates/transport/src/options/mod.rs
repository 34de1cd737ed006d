//! Options for a connection: limits, Pings, allowed origins, compression and the policy for slow clients.
//!
//! Start with [`SocketOptions`]. The other types in this module are the arguments of its methods.

// The docs of each setter repeat its default, and `docs/guide/limits.md` repeats those of the limits.

pub(crate) mod drain;
pub(crate) mod keep_alive;
pub(crate) mod origin;
pub(crate) mod rate_limit;

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use wingbeat_websocket::CloseCode;
use wingbeat_websocket::deflate::DeflateBudget;

use crate::options::drain::Drainer;
use crate::output::policy::OutputLimits;

pub use crate::options::drain::DrainRound;
pub use crate::options::keep_alive::KeepAlive;
pub use crate::options::origin::{CheckOrigin, OriginError, OriginPattern};
pub use crate::options::rate_limit::{RateLimit, RateLimitAction};
pub use crate::output::policy::WhenFull;
pub use wingbeat_websocket::Limits;
pub use wingbeat_websocket::deflate::{Compression, DeflateConfig, DeflateParams};

/// The limits and features of a plain WebSocket connection.
///
/// ```
/// use std::time::Duration;
/// use wingbeat_transport::options::{Limits, RateLimit};
/// use wingbeat_transport::{DeflateConfig, SocketOptions};
///
/// let options = SocketOptions::default()
///     .with_limits(Limits::DEFAULT.with_max_message_bytes(64 << 10))
///     .with_rate_limit(RateLimit::default())
///     .with_idle_timeout(Duration::from_secs(120))
///     .with_deflate(DeflateConfig::DEFAULT);
/// ```
///
/// Pass the options to [`Server::socket`](crate::Server::socket) or [`Server::handler`](crate::Server::handler), and
/// they apply to every connection at that path. For a `Socket` with channels, use `wingbeat::MountOptions` instead.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SocketOptions {
    pub(crate) limits: Limits,
    pub(crate) idle_timeout: Option<Duration>,
    pub(crate) idle_close: CloseCode,
    pub(crate) message_timeout: Option<Duration>,
    pub(crate) rate_limit: Option<RateLimit>,
    pub(crate) delivery_timeout: Option<Duration>,
    pub(crate) max_output_bytes: usize,
    pub(crate) max_output_messages: usize,
    pub(crate) when_full: WhenFull,
    pub(crate) congested_bytes: usize,
    pub(crate) deflate: Option<DeflateConfig>,
    pub(crate) deflate_budget: Arc<DeflateBudget>,
    /// Whether [`WebSocket::recv_any`](crate::WebSocket::recv_any) also returns Pings and Pongs. Default: `false`. A
    /// [`Handler`](crate::Handler) always receives them.
    pub has_control_frames: bool,
    pub(crate) has_fragments: bool,
    pub(crate) checks_text: bool,
    pub(crate) check_origin: CheckOrigin,
    /// Without one, the argument of `Running::drain` decides how these connections are closed.
    pub(crate) drainer: Option<Arc<dyn Drainer>>,
    /// Whether the application has set the size of the output queue, which a burst must then not exceed.
    is_output_limit_hard: bool,
    pub(crate) pings: Pings,
    pub(crate) close_timeout: Duration,
    pub(crate) is_for_channels: bool,
    pub(crate) reads_during_bursts: bool,
}

/// Which Pings the server sends to a silent peer.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Pings {
    /// As many as a healthy peer needs to outlast the idle timeout.
    BeforeIdleTimeout,
    /// Pings with their own times, which replace the idle timeout.
    KeepAlive(KeepAlive),
    Off,
}

pub(crate) const DEFAULT_IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// 16 MiB of payloads, plus space for the topic, event and frame header around each, and for other messages that are
/// sent meanwhile.
const BURST_BYTES: usize = 24 << 20;
/// A connection whose socket accepts no more data is congested if more than this is queued.
const CONGESTED_BYTES: usize = 64 << 10;

/// The budget for context takeover, which all mounts share.
pub(crate) static DEFLATE_BUDGET: LazyLock<Arc<DeflateBudget>> =
    LazyLock::new(|| Arc::new(DeflateBudget::new(256 << 20)));

impl Default for SocketOptions {
    fn default() -> Self {
        Self {
            limits: Limits::DEFAULT,
            idle_timeout: Some(DEFAULT_IDLE_TIMEOUT),
            idle_close: CloseCode::GOING_AWAY,
            message_timeout: Some(Duration::from_secs(900)),
            rate_limit: None,
            delivery_timeout: Some(Duration::from_secs(600)),
            max_output_bytes: 1 << 20,
            max_output_messages: 1024,
            when_full: WhenFull::Close,
            congested_bytes: CONGESTED_BYTES,
            deflate: None,
            deflate_budget: DEFLATE_BUDGET.clone(),
            has_control_frames: false,
            has_fragments: false,
            checks_text: true,
            check_origin: CheckOrigin::SameHost,
            drainer: None,
            is_output_limit_hard: false,
            pings: Pings::BeforeIdleTimeout,
            close_timeout: Duration::from_secs(5),
            is_for_channels: false,
            reads_during_bursts: false,
        }
    }
}

impl SocketOptions {
    #[inline]
    pub(crate) fn output_limits(&self) -> OutputLimits {
        OutputLimits { max_bytes: self.max_output_bytes, max_messages: self.max_output_messages }
    }

    /// How many bytes a burst may add to a full output queue.
    pub(crate) fn burst_bytes(&self) -> usize {
        if self.when_full != WhenFull::Close || self.is_output_limit_hard { 0 } else { BURST_BYTES }
    }

    /// Sets your own Ping interval and timeout, or turns Pings off.
    ///
    /// By default, the server derives both times from the [idle timeout](Self::with_idle_timeout). A [`KeepAlive`]
    /// replaces the idle timeout. With `None`, the server sends no Pings, so the idle timeout also disconnects a
    /// healthy client that only listens.
    ///
    /// ```
    /// use std::time::Duration;
    /// use wingbeat_transport::SocketOptions;
    /// use wingbeat_transport::options::KeepAlive;
    ///
    /// let second = Duration::from_secs(1);
    /// let quick = SocketOptions::default().with_keep_alive(KeepAlive::new(5 * second, 2 * second));
    /// let must_speak = SocketOptions::default().with_idle_timeout(10 * second).with_keep_alive(None);
    /// ```
    #[must_use]
    pub fn with_keep_alive(self, keep_alive: impl Into<Option<KeepAlive>>) -> Self {
        Self { pings: keep_alive.into().map_or(Pings::Off, Pings::KeepAlive), ..self }
    }

    /// Sets a hard limit on a connection's output queue, in bytes of memory and in messages.
    ///
    /// By default, the limit is soft: the queue holds 1 MiB or 1,024 messages, and a burst can add another 24 MiB. Once
    /// you call this method, bursts can't exceed the limit. [`with_when_full`](Self::with_when_full) controls what
    /// happens at the limit.
    ///
    /// To limit the memory of all queues combined, use
    /// [`Config::with_output_budget_bytes`](crate::Config::with_output_budget_bytes).
    ///
    /// # When the server pauses reading
    ///
    /// The server normally keeps reading from a client that has output queued, which lets a user cancel a long
    /// download. In three cases, it pauses reading until the client has worked through more of its queue. The
    /// connection stays open, and TCP flow control slows the client down.
    ///
    /// - The client sends requests faster than it reads responses, and those responses have added 64 KiB to its queue.
    /// - The client's queue is one-third full (about 8 MiB by default).
    /// - Slow clients are using more than a quarter of the output budget.
    #[must_use]
    pub fn with_max_output(self, max_output_bytes: usize, max_output_messages: usize) -> Self {
        Self { max_output_bytes, max_output_messages, is_output_limit_hard: true, ..self }
    }

    setters! {
        /// Sets the limits on incoming frames, messages and fragments. Default: [`Limits::DEFAULT`], which allows
        /// messages of up to 8 MiB.
        fn with_limits(limits: Limits);
        /// Sets how long a client can be silent before the server closes the connection.
        ///
        /// Default: 60 s. Pass `None` for no limit.
        ///
        /// A healthy client stays connected even if it only listens, because the server sends it a Ping after half the
        /// timeout, and at least every 30 s. To turn these Pings off, call
        /// [`with_keep_alive(None)`](Self::with_keep_alive). A client doesn't count as silent while it's reading queued
        /// output, or while its messages are waiting for your code.
        ///
        /// # Slow clients
        ///
        /// TCP reports a reader's progress only in large steps, so a slow client can look silent. If Pings are on and
        /// at least 16 KiB is queued, the server therefore waits five times as long, up to 5 minutes. A timeout above 5
        /// minutes stays as it is.
        ///
        /// If queued output makes no progress for 10 minutes, the server closes the connection with 1013, even if the
        /// client keeps sending. A longer idle timeout, or `None`, extends this time for output that fits within [the
        /// queue's limit](Self::with_max_output).
        ///
        /// # Special cases
        ///
        /// - Time during which the process is suspended or a callback blocks the worker doesn't count toward a
        ///   connection's timeouts. It does count toward a drain's timeout and the expiry of credentials.
        /// - A write that succeeds immediately proves little, because the kernel accepts data even for a frozen
        ///   program. On an open plain WebSocket, such writes count as activity only if they add up to 16 KiB in 30 s.
        ///
        /// # Platform-specific behavior
        ///
        /// The server asks the kernel how much of the TCP send buffer the client has received.
        ///
        /// - Linux reports this through netlink. If the timeout is at most 60 s, the server can also tell a network
        ///   failure from a slow client. It closes the connection once output has waited for 30 s, the client's TCP
        ///   window is open, and the client has acknowledged nothing for 75 s.
        /// - macOS, FreeBSD and NetBSD report only how much data is left, as does Linux if a sandbox forbids netlink.
        ///   With Pings off, the server can take twice the timeout to detect a dead connection.
        /// - Windows and other systems report nothing, so a slow client can look silent. All output since the client's
        ///   last input counts toward the 16 KiB that extends the timeout.
        fn with_idle_timeout(idle_timeout: impl Into<Option<Duration>>);
        /// Sets the close code that the server sends to a client that has been silent for too long. Default: 1001.
        fn with_idle_close(idle_close: CloseCode);
        /// Sets how long a single message can take to arrive, from its first byte to its last.
        ///
        /// Default: 15 minutes. Pass `None` for no limit. After the timeout, the server closes the connection with
        /// 1008. The idle timeout doesn't cover this case, because a client that sends one byte at a time is never
        /// silent.
        fn with_message_timeout(message_timeout: impl Into<Option<Duration>>);
        /// Limits how fast a client can send messages and bytes.
        ///
        /// Default: no limit. [`RateLimit::default`] is suitable for a public server.
        fn with_rate_limit(rate_limit: RateLimit);
        /// Sets how long the server waits for a client to answer its Close frame and close the TCP connection.
        ///
        /// Default: 5 s. After that, the server drops the TCP socket, along with any unsent data. The timeout restarts
        /// whenever the client reads some of the data that precedes the Close. A client that reads nothing is dropped
        /// after at most twice the timeout.
        ///
        /// If you close with 1000, or if the client closes first, the server is more patient, so that a slow client
        /// receives everything you sent. It waits as long as the default [idle timeout](Self::with_idle_timeout)
        /// allows, even if you shorten the close timeout. To limit that wait, use
        /// [`with_delivery_timeout`](Self::with_delivery_timeout). To give a slow client more time after any other
        /// code, as a gateway that forwards close codes should, raise the close timeout.
        ///
        /// After you close with any code, your handler keeps receiving the client's messages for up to this long.
        fn with_close_timeout(close_timeout: Duration);
        /// Sets the total time a slow client has to read the data that precedes a Close frame.
        ///
        /// Default: 10 minutes, measured from the first restart of the [close timeout](Self::with_close_timeout). Pass
        /// `None` for no limit. After the timeout, the server drops the TCP socket and the unsent data.
        ///
        /// To find out whether the client is reading, the server asks the operating system how much data the client has
        /// acknowledged. Windows doesn't report this, so a very slow client that keeps sending can lose the data in the
        /// system's buffer.
        fn with_delivery_timeout(delivery_timeout: impl Into<Option<Duration>>);
        /// Sets what happens to a message that doesn't fit in the output queue. Default: [`WhenFull::Close`], which
        /// closes the connection with 1013.
        fn with_when_full(when_full: WhenFull);
        /// Enables compression for clients that offer permessage-deflate (RFC 7692).
        ///
        /// Default: no compression. If your messages contain secrets, read [`Compression::Never`] first.
        ///
        /// All connections of the process share one budget for context takeover: a sixteenth of its memory, but at
        /// least 16 MiB and at most 256 MiB. When the budget is used up, new connections compress without context
        /// takeover.
        fn with_deflate(deflate: DeflateConfig);
        /// Sets whether [`WebSocket::recv_any`](crate::WebSocket::recv_any) also returns Pings and Pongs. Default:
        /// `false`.
        fn with_control_frames(has_control_frames: bool);
        /// Sets whether the parts of a message are passed to
        /// [`Handler::handle_fragment`](crate::Handler::handle_fragment) as they arrive.
        ///
        /// Default: `false`. With this option, the server doesn't buffer the parts. If you also raise the [`Limits`] to
        /// `usize::MAX` and `u32::MAX`, a message can be endless, and the [message timeout](Self::with_message_timeout)
        /// doesn't apply. Each compressed message uses about 94 KiB while it's arriving.
        fn with_fragments(has_fragments: bool);
        /// Sets whether the server checks that text messages are valid UTF-8.
        ///
        /// Default: `true`, as RFC 6455 §8.1 requires. Without the check,
        /// [`Handler::handle_unchecked_text`](crate::Handler::handle_unchecked_text) receives the text as bytes. The
        /// reason in a Close frame is always checked.
        fn with_checked_text(checks_text: bool);
        /// Sets which origins may open a connection from a browser. Default: [`CheckOrigin::SameHost`].
        fn with_check_origin(check_origin: CheckOrigin);
    }
}

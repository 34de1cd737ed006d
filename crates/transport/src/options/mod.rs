//! The options of a connection: limits, Pings, allowed origins, compression, and what happens to a slow reader.
//!
//! [`SocketOptions`] holds them all. The other types are the arguments of its setters.

// The docs of each setter repeat its default, and `docs/guide/limits.md` repeats those of the limits.

pub(crate) mod drain;
pub(crate) mod keep_alive;
pub(crate) mod origin;
pub(crate) mod rate_limit;

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use wingbeat_websocket::CloseCode;

use crate::options::drain::Drainer;
use crate::output::policy::OutputLimits;

pub use crate::options::drain::DrainRound;
pub use crate::options::keep_alive::KeepAlive;
pub use crate::options::origin::{CheckOrigin, OriginError, OriginPattern};
pub use crate::options::rate_limit::{RateLimit, RateLimitAction};
pub use crate::output::policy::WhenFull;
pub use wingbeat_websocket::Limits;
pub use wingbeat_websocket::deflate::{Compression, DeflateBudget, DeflateConfig, DeflateParams};

/// The limits and features of a connection. All connections of a mount share one value.
///
/// These options are for plain WebSockets: a `Socket` with channels takes `wingbeat::MountOptions` instead.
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
    /// Whether [`WebSocket::recv_any`](crate::WebSocket::recv_any) returns Pings and Pongs, too. Default: no. A
    /// [`Handler`](crate::Handler) always gets them.
    pub has_control_frames: bool,
    pub(crate) has_fragments: bool,
    pub(crate) checks_text: bool,
    pub(crate) check_origin: CheckOrigin,
    /// Without one, the argument of `Running::drain` decides how these connections are closed.
    pub(crate) drainer: Option<Arc<dyn Drainer>>,
    queue_limit: QueueLimit,
    pub(crate) pings: Pings,
    pub(crate) close_timeout: Duration,
    pub(crate) is_for_channels: bool,
    pub(crate) reads_during_bursts: bool,
}

/// Whether a burst may exceed the size of the output queue.
#[derive(Clone, Copy, Debug)]
enum QueueLimit {
    /// A burst may add `DEFAULT_BURST_BYTES`.
    Soft,
    /// No burst may exceed the size.
    Hard,
    /// A burst may add this many bytes, whatever the size of the queue.
    Burst(usize),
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
const DEFAULT_BURST_BYTES: usize = 24 << 20;

/// The default budget for context takeover, shared by all mounts without their own.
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
            congested_bytes: 64 << 10,
            deflate: None,
            deflate_budget: DEFLATE_BUDGET.clone(),
            has_control_frames: false,
            has_fragments: false,
            checks_text: true,
            check_origin: CheckOrigin::SameHost,
            drainer: None,
            queue_limit: QueueLimit::Soft,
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
        if self.when_full != WhenFull::Close {
            return 0;
        }
        match self.queue_limit {
            QueueLimit::Soft => DEFAULT_BURST_BYTES,
            QueueLimit::Hard => 0,
            QueueLimit::Burst(bytes) => bytes,
        }
    }

    /// Sets the server's Pings. With a [`KeepAlive`], its times apply instead of the
    /// [idle timeout](Self::with_idle_timeout). With `None`, the server sends no Pings, so the idle timeout also
    /// disconnects a healthy peer that only listens. By default, the Pings follow from the idle timeout.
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
    /// [`with_when_full`](Self::with_when_full) decides what happens at the limit. No burst may exceed it, unless you
    /// also call [`with_max_burst_bytes`](Self::with_max_burst_bytes).
    ///
    /// By default, the limit is soft: the queue holds 1 MiB or 1,024 messages, and a burst may add 24 MiB.
    ///
    /// The server stops reading from a peer that asks faster than it reads the answers, so that such a peer does not
    /// fill the queue. [`Config::with_output_budget_bytes`](crate::Config::with_output_budget_bytes) limits the memory
    /// of all queues together.
    #[must_use]
    pub fn with_max_output(self, max_output_bytes: usize, max_output_messages: usize) -> Self {
        let queue_limit = match self.queue_limit {
            QueueLimit::Soft | QueueLimit::Hard => QueueLimit::Hard,
            burst @ QueueLimit::Burst(_) => burst,
        };
        Self { max_output_bytes, max_output_messages, queue_limit, ..self }
    }

    /// Sets how many bytes a burst may add to a full output queue, before [`WhenFull::Close`] closes the connection.
    /// Default: 24 MiB, or none with the hard limit of [`with_max_output`](Self::with_max_output).
    #[must_use]
    pub fn with_max_burst_bytes(self, max_burst_bytes: usize) -> Self {
        Self { queue_limit: QueueLimit::Burst(max_burst_bytes), ..self }
    }

    setters! {
        /// Sets the limits for received frames, messages and fragments. Default: [`Limits::DEFAULT`].
        fn with_limits(limits: Limits);
        /// Sets how long the peer may be silent before the server closes the connection; `None` for no limit. Default:
        /// 60 s. A peer that still reads queued data is not silent, nor one whose input waits for the application.
        ///
        /// The server sends a Ping to a silent peer after half of this time, and at least every 30 s, so a peer that
        /// only listens stays connected. Only [`with_keep_alive(None)`](Self::with_keep_alive) turns these Pings off.
        ///
        /// Once 16 KiB wait for a peer that gets Pings, a timeout below 5 min grows fivefold, up to 5 min, because TCP
        /// shows the peer's progress only in large steps. If the system does not tell what waits, all output since the
        /// peer's last input counts.
        ///
        /// With a timeout of up to 60 s, Linux also tells a lost link from a slow reader. The connection ends if output
        /// has waited for 30 s, the peer's TCP window is open, and its system has acknowledged nothing for 75 s.
        ///
        /// Whatever the peer sends, the server closes the connection with 1013 if queued output makes no progress for
        /// ten minutes. A longer timeout, or `None`, also applies to output within `max_output_bytes`.
        ///
        /// If the process is stopped or a callback blocks the worker, this pause does not count towards the timeouts of
        /// connections. It does not postpone the end of a drain or the expiry of credentials.
        ///
        /// Output that never has to wait proves little, because the system of a frozen program accepts it too. For an
        /// open raw connection, it counts as a sign of life from 16 KiB in 30 s.
        ///
        /// For data in the TCP send buffer, the server asks the kernel about the peer's progress. Linux reports it
        /// through netlink. macOS, FreeBSD and NetBSD report only how much data is left, as does Linux if a sandbox
        /// forbids netlink. There, the server can need twice the timeout to notice that a peer without Pings has
        /// vanished. Windows and the remaining systems report nothing, so a slow reader can look silent.
        fn with_idle_timeout(idle_timeout: impl Into<Option<Duration>>);
        /// Sets the close code for a silent peer. Default: 1001.
        fn with_idle_close(idle_close: CloseCode);
        /// Sets how long a message may take from its first byte to its last; `None` for no limit. Default: 15 min.
        /// Beyond it the server closes the connection with 1008. The idle timeout does not cover this, because a peer
        /// that sends byte by byte is never silent.
        fn with_message_timeout(message_timeout: impl Into<Option<Duration>>);
        /// Sets how much the peer may send. Default: no limit. [`RateLimit::default`] suits a public server.
        fn with_rate_limit(rate_limit: RateLimit);
        /// Sets how long the peer may take to answer the server's Close, and to close the TCP connection after it.
        /// Default: 5 s. After that, the server drops the socket. The time starts again whenever the peer reads some of
        /// the data before the Close. A peer that reads nothing is dropped after twice the time at the latest.
        ///
        /// After a close with 1000 and after the peer's own Close, the server also waits as long as the default
        /// [idle timeout](Self::with_idle_timeout) allows, so that a slow reader gets all data before the Close. The
        /// [delivery timeout](Self::with_delivery_timeout) limits that wait.
        ///
        /// After your own close with any code, the handler gets the peer's messages for at most this time.
        fn with_close_timeout(close_timeout: Duration);
        /// Sets how long a peer that keeps reading may take to read all data before the Close; `None` for no limit.
        /// Default: 10 min, counted from the first restart of the [close timeout](Self::with_close_timeout). After
        /// that, the server drops the socket and the unsent data.
        ///
        /// To see whether the peer reads, the server asks the operating system how much data the peer has acknowledged.
        /// Windows does not report this. So on Windows, a very slow reader that keeps sending may lose the data in the
        /// system's buffer.
        fn with_delivery_timeout(delivery_timeout: impl Into<Option<Duration>>);
        /// Sets what happens to a message that does not fit into the output queue. Default: [`WhenFull::Close`], with
        /// 1013.
        fn with_when_full(when_full: WhenFull);
        /// Sets the number of queued bytes above which a connection counts as
        /// [congested](crate::Context::is_congested). Default: 64 KiB.
        fn with_congested_bytes(congested_bytes: usize);
        /// Sets how messages are compressed if the client offers permessage-deflate (RFC 7692). Default: no
        /// compression. Read [`Compression::Never`] before you send secrets in compressed messages.
        fn with_deflate(deflate: DeflateConfig);
        /// Sets the memory for context takeover, for all connections together. If none is left, new connections do not
        /// use context takeover. Default: one budget for the whole process, with a 16th of its memory, but from 16 to
        /// 256 MiB.
        fn with_deflate_budget(deflate_budget: Arc<DeflateBudget>);
        /// Sets whether [`WebSocket::recv_any`](crate::WebSocket::recv_any) returns Pings and Pongs, too.
        fn with_control_frames(has_control_frames: bool);
        /// Sets whether [`Handler::handle_fragment`](crate::Handler::handle_fragment) gets the parts of a message as
        /// they arrive. Default: no. The server then does not collect the parts, so with [`Limits`] of `usize::MAX` and
        /// `u32::MAX` a message may be endless, and the [message timeout](Self::with_message_timeout) does not apply.
        /// Each compressed message takes about 94 KiB while it arrives.
        fn with_fragments(has_fragments: bool);
        /// Sets whether the server checks that text is UTF-8. Default: yes, as RFC 6455 §8.1 requires. Without the
        /// check, [`Handler::handle_unchecked_text`](crate::Handler::handle_unchecked_text) gets the text as bytes. The
        /// reason of a Close is always checked.
        fn with_checked_text(checks_text: bool);
        /// Sets which origins may open a connection from a browser. Default: [`CheckOrigin::SameHost`].
        fn with_check_origin(check_origin: CheckOrigin);
    }
}

//! The options of HTTP/2, and the bytes by which the server recognizes it.

use std::time::Duration;

/// The first bytes that an HTTP/2 client sends (RFC 9113 §3.4).
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The default idle timeout of both versions of HTTP. Load balancers commonly keep connections for 60 to 600 s.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(620);

/// The window of a stream until the client has seen the server's SETTINGS (RFC 9113 §6.9.2).
pub(crate) const FIRST_WINDOW_BYTES: u32 = 65_535;

/// The largest window that HTTP/2 allows.
pub(crate) const MAX_WINDOW_BYTES: u32 = (1 << 31) - 1;

const DEFAULT_STREAMS: u32 = 256;
const DEFAULT_WINDOW_BYTES: u32 = 256 << 10;

/// The size to which the default window grows for an upload. It is hyper's default, and so that of axum.
const GROWN_WINDOW_BYTES: u32 = 1 << 20;

/// Options and limits for HTTP/2 connections. The defaults are suitable for a public server.
///
/// The server closes the connection if a client opens and resets more streams in one burst than it may have open (rapid
/// reset, CVE-2023-44487). Other limits are those of the `h2` crate. For example, it closes the connection if a client
/// violates the protocol on more than 1,024 streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Http2Config {
    pub(crate) is_enabled: bool,
    pub(crate) has_websockets: bool,
    pub(crate) max_concurrent_streams: u32,
    stream_window: StreamWindow,
    pub(crate) keep_alive_interval: Duration,
    pub(crate) keep_alive_timeout: Duration,
    /// How long a connection can go without an open request or WebSocket before the server closes it with GOAWAY.
    ///
    /// Default: 620 s. A WebSocket counts as open even if it's silent.
    pub idle_timeout: Duration,
}

/// How much a client may send on one stream before the server has read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StreamWindow {
    /// Begins with `DEFAULT_WINDOW_BYTES`, and grows to `GROWN_WINDOW_BYTES` for a fast upload.
    Growing,
    /// Always has this many bytes.
    Fixed(u32),
}

impl Default for Http2Config {
    fn default() -> Self {
        Self {
            is_enabled: true,
            has_websockets: true,
            max_concurrent_streams: DEFAULT_STREAMS,
            stream_window: StreamWindow::Growing,
            keep_alive_interval: Duration::from_secs(30),
            keep_alive_timeout: Duration::from_secs(30),
            idle_timeout: IDLE_TIMEOUT,
        }
    }
}

impl Http2Config {
    setters! {
        /// Sets whether the server accepts HTTP/2. Default: `true`. If HTTP/2 is disabled, the server returns 505.
        fn with_enabled(is_enabled: bool);
        /// Sets whether clients can open WebSockets over HTTP/2 (RFC 8441).
        ///
        /// Default: `true`. The server announces support in its SETTINGS frame, and browsers then open all WebSockets
        /// to an origin on one connection. If you disable this option, the server treats an extended CONNECT as
        /// malformed.
        fn with_websockets(has_websockets: bool);
        /// Sets how many requests and WebSockets one connection can have open at a time.
        ///
        /// Default: 256, because a browser opens up to 255 WebSockets to a host, all on the same connection. Above the
        /// limit, the server rejects the stream.
        fn with_max_concurrent_streams(max_concurrent_streams: u32);
        /// Sets how often the server sends a PING frame, and how long the client has to answer it.
        ///
        /// Default: 30 s each. If there's no answer, the server closes the connection and all its WebSockets. The
        /// timeout restarts as long as the client is still reading earlier output.
        fn with_keep_alive(keep_alive_interval: Duration, keep_alive_timeout: Duration);
    }

    /// Sets a fixed flow control window for each stream, in bytes.
    ///
    /// The window is how much a client can send before the server has read it. A client can upload at most this much in
    /// each round trip. If it sends more, the server closes the connection.
    ///
    /// By default, the window starts at 256 KiB. It grows to 1 MiB when a mount or an `axum::Router` reads an upload
    /// faster than it arrives, unless half of the input budget is in use.
    ///
    /// Unread input counts against the input budget. The connection's window has space for all its streams, so a paused
    /// WebSocket does not block the others.
    #[must_use]
    pub fn with_stream_window_bytes(self, stream_window_bytes: u32) -> Self {
        Self { stream_window: StreamWindow::Fixed(stream_window_bytes), ..self }
    }

    /// Sets how long a connection can stay open without requests or WebSockets. Default: 620 s. Pass `None` for no
    /// limit.
    #[must_use]
    pub fn with_idle_timeout(self, idle_timeout: impl Into<Option<Duration>>) -> Self {
        Self { idle_timeout: idle_timeout.into().unwrap_or(Duration::MAX), ..self }
    }

    /// The window with which a stream begins.
    pub(crate) fn stream_window_bytes(self) -> u32 {
        match self.stream_window {
            StreamWindow::Growing => DEFAULT_WINDOW_BYTES,
            StreamWindow::Fixed(bytes) => bytes,
        }
    }

    /// The sum of all stream windows, and half as much again, because `h2` sends no update until a third of a window is
    /// read. `h2` also derives from this how many small frames may wait, so fewer streams do not lower it.
    pub(crate) fn connection_window_bytes(self) -> u32 {
        let sum = self.stream_window_bytes().saturating_mul(self.max_concurrent_streams.max(DEFAULT_STREAMS));
        sum.saturating_add(sum / 2).clamp(FIRST_WINDOW_BYTES, MAX_WINDOW_BYTES)
    }

    pub(crate) fn intake_limits(self) -> IntakeLimits {
        let window_bytes = self.stream_window_bytes();
        let growth_bytes = match self.stream_window {
            StreamWindow::Growing => GROWN_WINDOW_BYTES - window_bytes,
            StreamWindow::Fixed(_) => 0,
        };
        let space_bytes = MAX_WINDOW_BYTES - self.connection_window_bytes();
        IntakeLimits {
            window_bytes,
            growth_bytes,
            connection_growth_bytes: growth_bytes.saturating_mul(self.max_concurrent_streams).min(space_bytes),
            // A page can abort all its requests at once. The minimum is the default of `h2`.
            max_early_resets: self.max_concurrent_streams.clamp(20, 1024) as u16,
        }
    }
}

/// The options that the intake of a connection needs; see `intake/mod.rs`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IntakeLimits {
    /// The window with which a stream begins.
    pub(crate) window_bytes: u32,
    /// How much that window may grow.
    pub(crate) growth_bytes: u32,
    /// How much the window of the connection must still grow before that of a stream does.
    pub(crate) connection_growth_bytes: u32,
    /// How many streams a client may open and reset in one burst.
    pub(crate) max_early_resets: u16,
}

impl IntakeLimits {
    /// Whether the server's SETTINGS leave at most a third of a window of `first_window_bytes`.
    pub(crate) fn shrinks_to_a_third(self, first_window_bytes: u32) -> bool {
        self.window_bytes <= first_window_bytes / 3
    }
}

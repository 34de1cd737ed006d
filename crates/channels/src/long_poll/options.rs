//! The options and limits of long polling.

use std::time::Duration;

use wingbeat_transport::SocketOptions;
use wingbeat_transport::options::CheckOrigin;

/// The lowest speed, in bytes per second, at which a client can download a large response without its session timing
/// out.
const MIN_BYTES_PER_SECOND: u64 = 2_000;

/// The longest time for the transfer of one request body or response body. A message on a WebSocket has the same limit.
const MAX_TRANSFER_TIME: Duration = Duration::from_secs(5 * 60);

/// How long the slowest supported client needs to download a response of this size, up to `MAX_TRANSFER_TIME`. `None`
/// if that is less than a second.
pub(super) fn transfer_time(bytes: u64) -> Option<Duration> {
    let seconds = bytes / MIN_BYTES_PER_SECOND;
    (seconds > 0).then(|| Duration::from_secs(seconds).min(MAX_TRANSFER_TIME))
}

/// The options for long polling. All other options are those of the mount's [`MountOptions`](crate::MountOptions).
///
/// A session exists only in the process that opened it. Behind a load balancer, all requests of a client must reach the
/// same process (sticky sessions). Otherwise the client gets 410 and opens a new session with each request.
///
/// A session counts as one connection, and so does each HTTP connection that carries its requests. So a client can open
/// a session only if the connection limits allow two more. A limit that would close a WebSocket ends the session
/// instead: the POST gets 408, and later requests get 410.
#[derive(Clone, Debug)]
pub struct LongPollOptions {
    pub(crate) path: String,
    pub(crate) window: Duration,
    pub(crate) max_body_bytes: usize,
    pub(crate) body_timeout: Duration,
    pub(crate) max_lines: usize,
    pub(crate) max_age: Duration,
    pub(crate) check_origin: Option<CheckOrigin>,
}

impl Default for LongPollOptions {
    fn default() -> Self {
        Self {
            path: "/longpoll".into(),
            window: Duration::from_secs(10),
            max_body_bytes: 8_000_000,
            body_timeout: Duration::from_secs(15),
            max_lines: 100,
            max_age: Duration::from_secs(14 * 24 * 60 * 60),
            check_origin: None,
        }
    }
}

impl LongPollOptions {
    /// The defaults.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the path segment after the mount's path. Default: `/longpoll`.
    #[must_use]
    pub fn with_path(self, path: impl Into<String>) -> Self {
        Self { path: path.into(), ..self }
    }

    /// Sets how long a poll waits for messages, and how long a POST waits until its messages are accepted. Default: 10
    /// s. After that, a poll returns the status 204. A POST returns 408, and its remaining messages are dropped. A POST
    /// has to wait if too many messages for the client are queued; the client must poll them first.
    ///
    /// A session ends if the client sends no request for 1.5 times `window`. The client then has the same time again to
    /// poll the session's last messages. After a large response, the server first waits as long as the response takes
    /// at 2,000 bytes per second, but at most 5 min.
    ///
    /// Wingbeat's clients repeat a poll whose response was lost, by default after 20 s. So after each response, their
    /// session lasts at least 2.5 times `window`, unless their next poll arrives.
    #[must_use]
    pub fn with_window(self, window: Duration) -> Self {
        Self { window, ..self }
    }

    /// Sets the largest body of a POST, and how long the client may pause while it sends one. Default: 8,000,000 bytes
    /// and 15 s. The whole body may take 5 min, or `body_timeout` if that is longer. A POST that exceeds one of these
    /// limits returns 400.
    #[must_use]
    pub fn with_body_limits(self, max_body_bytes: usize, body_timeout: Duration) -> Self {
        Self { max_body_bytes, body_timeout, ..self }
    }

    /// Sets how many lines of a body the server reads. Default: 100, the most that `phoenix.js` sends. The server drops
    /// further lines, and returns the status 408.
    #[must_use]
    pub fn with_max_lines(self, max_lines: usize) -> Self {
        Self { max_lines, ..self }
    }

    /// Sets how long a session may last. Default: 14 days. After that, the client gets a new one.
    #[must_use]
    pub fn with_max_age(self, max_age: Duration) -> Self {
        Self { max_age, ..self }
    }

    /// Sets which origins may poll from a browser. Default: the same as for WebSockets. A page of another origin may
    /// send cookies only if the check for WebSockets [lists it by name](CheckOrigin::List).
    #[must_use]
    pub fn with_check_origin(self, check_origin: CheckOrigin) -> Self {
        Self { check_origin: Some(check_origin), ..self }
    }

    /// Creates the options for the connections of sessions from the `options` for WebSockets. All sessions of a mount
    /// share them.
    pub(crate) fn socket_options(&self, options: &SocketOptions) -> SocketOptions {
        // Pings are useless, because the session's stream in memory answers them even if the client is gone.
        options.clone().with_idle_timeout(self.idle_timeout()).with_keep_alive(None).with_reading_during_bursts()
    }

    /// How often the server sends a long-poll client its positions in histories. With the default `window`, this is as
    /// often as other clients send heartbeats.
    pub(super) fn position_interval(&self) -> Duration {
        self.window * 3
    }

    /// How long a whole body may take to arrive.
    pub(super) fn max_body_time(&self) -> Duration {
        self.body_timeout.max(MAX_TRANSFER_TIME)
    }

    /// How long after a response the session waits for a client that repeats a lost poll. With the default `window`,
    /// this is 5 s longer than such a client waits for the response.
    pub(super) fn retry_time(&self) -> Duration {
        self.window * 5 / 2
    }

    /// How long a client may send no request before its session ends.
    pub(super) fn idle_timeout(&self) -> Duration {
        self.window * 3 / 2
    }
}

//! The options and limits of long polling.

use std::time::Duration;

use wingbeat_transport::SocketOptions;
use wingbeat_transport::options::CheckOrigin;

/// The lowest speed, in bytes per second, at which a client can download a large response without its session timing
/// out.
const MIN_BYTES_PER_SECOND: u64 = 2_000;

/// The longest time for the transfer of one request body or response body. A message on a WebSocket has the same limit.
const MAX_TRANSFER_TIME: Duration = Duration::from_mins(5);

/// The maximum number of lines in a POST body, which is the most that `phoenix.js` sends.
pub(super) const MAX_LINES: usize = 100;

/// How long the slowest supported client needs to download a response of this size, up to `MAX_TRANSFER_TIME`. `None`
/// if that is less than a second.
pub(super) fn transfer_time(bytes: u64) -> Option<Duration> {
    let seconds = bytes / MIN_BYTES_PER_SECOND;
    (seconds > 0).then(|| Duration::from_secs(seconds).min(MAX_TRANSFER_TIME))
}

/// Options for long polling. To enable it, pass them to [`with_longpoll`](crate::MountOptions::with_longpoll).
///
/// All other settings come from the mount's [`MountOptions`](crate::MountOptions).
///
/// # Sticky sessions
/// A long-polling session exists only in the process that opened it, so a load balancer must send all of a client's
/// requests to the same process. Otherwise, the client receives 410 and opens a new session with each request.
///
/// # Limits
/// A session counts as one connection, and so does each HTTP connection that carries its requests. A client can
/// therefore open a session only if the connection limits leave room for two more. Any limit that would close a
/// WebSocket ends the session instead: the POST returns 408, and later requests return 410.
///
/// A POST can have 100 lines, one per message. Above that limit, the server drops the remaining lines and returns 408.
#[derive(Clone, Debug)]
pub struct LongPollOptions {
    pub(crate) path: String,
    pub(crate) window: Duration,
    pub(crate) max_body_bytes: usize,
    pub(crate) body_timeout: Duration,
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
            max_age: Duration::from_hours(14 * 24),
            check_origin: None,
        }
    }
}

impl LongPollOptions {
    /// Creates the default options.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the path segment after the mount's path. Default: `/longpoll`.
    #[must_use]
    pub fn with_path(self, path: impl Into<String>) -> Self {
        Self { path: path.into(), ..self }
    }

    /// Sets how long a poll waits for messages, and how long a POST waits for its messages to be accepted.
    ///
    /// Default: 10 s. After that, a poll returns status 204. A POST returns 408, and its remaining messages are
    /// dropped. A POST has to wait if too many messages are queued for the client, until the client polls for them.
    ///
    /// # When a session ends
    /// A session ends if the client sends no request for 1.5 times `window`. The client then has the same amount of
    /// time again to poll for the session's last messages. After a large response, the server first allows time to
    /// download it at 2,000 bytes per second, up to 5 minutes.
    ///
    /// Wingbeat's clients retry a poll whose response was lost, after 20 s by default. To allow for this, the server
    /// keeps their session for at least 2.5 times `window` after each response, or until the next poll arrives.
    #[must_use]
    pub fn with_window(self, window: Duration) -> Self {
        Self { window, ..self }
    }

    /// Sets the maximum size of a POST body, and how long the client can pause while sending it.
    ///
    /// Default: 8,000,000 bytes and 15 s. The whole body must arrive within 5 minutes, or within `body_timeout` if that
    /// is longer. A POST that exceeds any of these limits returns 400.
    #[must_use]
    pub fn with_body_limits(self, max_body_bytes: usize, body_timeout: Duration) -> Self {
        Self { max_body_bytes, body_timeout, ..self }
    }

    /// Sets how long a session may last. Default: 14 days. After that, the client receives a new one.
    #[must_use]
    pub fn with_max_age(self, max_age: Duration) -> Self {
        Self { max_age, ..self }
    }

    /// Sets which origins can poll from a browser.
    ///
    /// Default: the same origins as for WebSockets. A page on another origin can send cookies only if the WebSocket
    /// origin check [lists it by name](CheckOrigin::List).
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

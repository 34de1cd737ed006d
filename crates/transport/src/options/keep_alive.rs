//! The options of the server's own Pings.

use std::time::Duration;

/// When the server sends Pings, and when it closes a connection whose peer does not answer.
///
/// The server closes a connection when the peer has sent nothing for `interval` + `timeout`, give or take 20 ms. Any
/// received bytes count, so a busy peer stays connected even if it does not answer Pings. The connection also stays
/// open while the peer still reads queued data, and while the application has [paused](crate::Context::pause) reading
/// and there is unread input. This option takes some hundred bytes per connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeepAlive {
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
    pub(crate) when_busy: bool,
}

impl Default for KeepAlive {
    fn default() -> Self {
        Self { interval: Duration::from_secs(30), timeout: Duration::from_secs(20), when_busy: false }
    }
}

impl KeepAlive {
    /// Sends a Ping after `interval` of silence, and closes the connection if the peer then sends nothing for
    /// `timeout`. `Default` has 30 s and 20 s.
    ///
    /// At the timeout, the server sends a Close with the [code for a silent
    /// peer](crate::SocketOptions::with_idle_close), and ends the connection without waiting for an answer. The cause
    /// is [`Cause::Idle`](crate::Cause::Idle).
    #[must_use]
    pub fn new(interval: Duration, timeout: Duration) -> Self {
        Self { interval, timeout, ..Self::default() }
    }

    /// Sets whether the server also sends a Ping each `interval` to peers that are not silent, to keep
    /// [`Context::rtt`](crate::Context::rtt) up to date. Default: no.
    #[must_use]
    pub fn with_when_busy(self, when_busy: bool) -> Self {
        Self { when_busy, ..self }
    }
}

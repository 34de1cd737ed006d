//! The options of the server's own Pings.

use std::time::Duration;

/// The interval between the server's Pings, and how long the server waits for a response.
///
/// The server closes a connection once the client has sent nothing for `interval` + `timeout`, give or take 20 ms. Any
/// incoming bytes count, so a busy client stays connected even if it doesn't answer Pings. The connection also stays
/// open while the client is reading queued output, and while your code has [paused](crate::Context::pause) reading with
/// input still waiting.
///
/// This option uses a few hundred bytes per connection.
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
    /// Creates options that send a Ping after `interval` of silence, and close the connection if the client then sends
    /// nothing for `timeout`.
    ///
    /// `Default` uses 30 s and 20 s. After the timeout, the server sends a Close frame with the [idle close
    /// code](crate::SocketOptions::with_idle_close) and ends the connection without waiting for a response. The cause
    /// is [`Cause::Idle`](crate::Cause::Idle).
    #[must_use]
    pub fn new(interval: Duration, timeout: Duration) -> Self {
        Self { interval, timeout, ..Self::default() }
    }

    /// Sets whether the server also sends a Ping every `interval` to active clients, which keeps
    /// [`Context::rtt`](crate::Context::rtt) up to date. Default: `false`.
    #[must_use]
    pub fn with_when_busy(self, when_busy: bool) -> Self {
        Self { when_busy, ..self }
    }
}

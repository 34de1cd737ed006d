//! The public options for the delays between attempts to connect.

use std::time::Duration;

use wingbeat_base::backoff;

/// Delays between attempts to connect: exponential, with jitter (RFC 6455 §7.2.3).
///
/// The first delay is random between 0 and `first`, so that the clients of a restarted server do not all
/// reconnect at once. The upper bound doubles with each attempt up to `max`, and each later delay is
/// random between half of its upper bound and the bound. The delays start again after a connection that lasted 5 s.
///
/// ```
/// use std::time::Duration;
/// # use wingbeat_client::Backoff;
///
/// // The server accepted the third attempt, and closed the connection at once.
/// let attempt = Backoff::next_attempt(3, Duration::from_millis(20));
/// assert_eq!(Backoff::DEFAULT.delay(attempt, 0.5), Duration::from_secs(3));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backoff {
    pub(crate) first: Duration,
    pub(crate) max: Duration,
}

impl Backoff {
    /// First delay up to 500 ms, later delays up to 8 s. A client then makes at most two attempts in the first second,
    /// and is back within 10 s of its server's return.
    pub const DEFAULT: Self = Self { first: backoff::FIRST, max: backoff::MAX };

    /// First delay up to `first`, later delays up to `max`.
    #[must_use]
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max }
    }

    /// Returns the number of the next attempt. `attempt` is the number of the previous one, or 0 for the first
    /// connection. `lasted` is how long its connection was open, or zero if it failed to connect.
    ///
    /// The count starts again at 1 only after a connection of 5 s. An open connection or a received message is not
    /// enough: clients would flood a server that accepts them and then closes their connections.
    #[inline]
    #[must_use]
    pub fn next_attempt(attempt: u32, lasted: Duration) -> u32 {
        backoff::next_attempt(attempt, lasted)
    }

    /// The delay before attempt number `attempt`, counted from 1. `random` is a number from 0 to 1.
    #[inline]
    #[must_use]
    pub fn delay(&self, attempt: u32, random: f64) -> Duration {
        backoff::delay(self.first, self.max, attempt, random)
    }
}

impl Default for Backoff {
    fn default() -> Self {
        Self::DEFAULT
    }
}

//! The public options for the delays between attempts to connect.

use std::time::Duration;

use wingbeat_base::backoff;

/// The delays between connection attempts: exponential backoff with jitter (RFC 6455 §7.2.3).
///
/// ```
/// use std::time::Duration;
/// # use wingbeat_client::Backoff;
///
/// // The server accepted the third attempt, and closed the connection at once.
/// let attempt = Backoff::next_attempt(3, Duration::from_millis(20));
/// assert_eq!(Backoff::DEFAULT.delay(attempt, 0.5), Duration::from_secs(3));
/// ```
///
/// The first delay is random between 0 and `first`, so that the clients of a restarted server don't all reconnect
/// together. The upper bound doubles with each attempt until it reaches `max`. Each later delay is random between half
/// of its upper bound and the full bound. The delays reset once a connection has lasted 5 s.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backoff {
    pub(crate) first: Duration,
    pub(crate) max: Duration,
}

impl Backoff {
    /// The default delays: up to 500 ms at first, and up to 8 s later.
    ///
    /// With these delays, a client makes at most two attempts in the first second, and reconnects within 10 s after its
    /// server comes back.
    pub const DEFAULT: Self = Self { first: backoff::FIRST, max: backoff::MAX };

    /// Creates a backoff whose first delay is at most `first`, and whose later delays are at most `max`.
    #[must_use]
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max }
    }

    /// Returns the number of the next attempt. `attempt` is the number of the previous one, or 0 for the first
    /// connection. `lasted` is how long its connection was open, or zero if it failed to connect.
    ///
    /// The count resets to 1 only after a connection has lasted 5 s. If opening a connection or receiving a message
    /// were enough, clients would flood a server that accepts each connection and then closes it.
    #[inline]
    #[must_use]
    pub fn next_attempt(attempt: u32, lasted: Duration) -> u32 {
        backoff::next_attempt(attempt, lasted)
    }

    /// Returns the delay before attempt number `attempt`, counted from 1. `random` is a number from 0 to 1.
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

//! The rule by which all clients reconnect. Times and random numbers are arguments, so the result is deterministic. The
//! browser client has the same rule in `backoff.js` and `timer.js`.

use core::time::Duration;

/// A connection that lasted this long was healthy.
const MIN_HEALTHY_TIME: Duration = Duration::from_secs(5);

/// Delays between attempts to connect: exponential, with jitter (RFC 6455 §7.2.3).
///
/// The first delay is random between 0 and [`first`](Self::first), so that the clients of a restarted server do not all
/// reconnect at once. The upper bound doubles with each attempt up to [`max`](Self::max), and each later delay is
/// random between half of its upper bound and the bound. The delays start again after a connection that lasted 5 s.
///
/// ```
/// use std::time::Duration;
/// use wingbeat_websocket::Backoff;
///
/// // The server accepted the third attempt, and closed the connection at once.
/// let attempt = Backoff::next_attempt(3, Duration::from_millis(20));
/// assert_eq!(Backoff::DEFAULT.delay(attempt, 0.5), Duration::from_secs(3));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backoff {
    /// The upper bound of the first delay. Default: 500 ms.
    pub first: Duration,
    /// The upper bound of all delays. Default: 8 s.
    pub max: Duration,
}

impl Backoff {
    /// First delay up to 500 ms, later delays up to 8 s. A client then makes at most two attempts in the first second,
    /// and is back within 10 s of its server's return.
    pub const DEFAULT: Self = Self { first: Duration::from_millis(500), max: Duration::from_secs(8) };

    /// First delay up to `first`, later delays up to `max`.
    #[must_use]
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max }
    }

    /// The number of the attempt that follows attempt number `attempt`, whose connection `lasted` this long. The first
    /// connection has the number 0, and a failed attempt lasts no time.
    ///
    /// The count starts again at 1 only after a connection of 5 s. An open connection or a received message is not
    /// enough: clients would flood a server that accepts them and then closes their connections.
    #[must_use]
    pub fn next_attempt(attempt: u32, lasted: Duration) -> u32 {
        if lasted >= MIN_HEALTHY_TIME { 1 } else { attempt.saturating_add(1) }
    }

    /// The delay before attempt number `attempt`, counted from 1. `random` is a number from 0 to 1.
    #[must_use]
    pub fn delay(&self, attempt: u32, random: f64) -> Duration {
        let doublings = attempt.saturating_sub(1).min(31);
        let bound = self.first.saturating_mul(1 << doublings).min(self.max);
        let minimum = if doublings == 0 { Duration::ZERO } else { bound / 2 };
        let range = bound - minimum;
        // Durations too large for this conversion from `f64` get the upper bound.
        minimum + Duration::try_from_secs_f64(range.as_secs_f64() * random.clamp(0.0, 1.0)).unwrap_or(range)
    }
}

impl Default for Backoff {
    fn default() -> Self {
        Self::DEFAULT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ws_c9_waits_at_random_at_first_then_ever_longer_up_to_a_limit() {
        let range = |attempt| {
            let [shortest, longest] = [0.0, 1.0].map(|random| Backoff::DEFAULT.delay(attempt, random).as_millis());
            (shortest, longest)
        };
        for (attempt, expected) in [
            (1, (0, 500)),
            (2, (500, 1_000)),
            (3, (1_000, 2_000)),
            (5, (4_000, 8_000)),
            (6, (4_000, 8_000)),
            (u32::MAX, (4_000, 8_000)),
        ] {
            assert_eq!(range(attempt), expected, "attempt {attempt}");
        }
        assert_eq!(Backoff::DEFAULT.delay(0, 0.5), Duration::from_millis(250));
    }

    #[test]
    fn only_a_connection_that_lasted_restarts_the_count() {
        for (attempt, millis, next) in [(0, 0, 1), (3, 0, 4), (3, 4_999, 4), (3, 5_000, 1), (u32::MAX, 0, u32::MAX)] {
            assert_eq!(Backoff::next_attempt(attempt, Duration::from_millis(millis)), next);
        }
    }

    #[test]
    fn the_limit_holds_for_the_first_delay_too() {
        let backoff = Backoff::new(Duration::MAX, Duration::from_secs(3));
        assert_eq!(backoff.delay(1, 1.0), Duration::from_secs(3));
        assert_eq!(backoff.delay(40, 1.0), Duration::from_secs(3));
        assert_eq!(Backoff::new(Duration::MAX, Duration::MAX).delay(1, 1.0), Duration::MAX);
    }
}

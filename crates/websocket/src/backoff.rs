//! Delays before reconnects. They are random, so that the clients of a restarted server do not all return at once. The
//! random number is an argument, so the result is deterministic.

use core::time::Duration;

/// Delays between attempts to connect: exponential, with jitter (RFC 6455 §7.2.3).
///
/// The first delay is random between 0 and [`first`](Self::first), so that the clients of a restarted server do not all
/// reconnect at once. The upper bound doubles with each attempt up to [`max`](Self::max), and each later delay is
/// random between half of its upper bound and the bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Backoff {
    /// The upper bound of the first delay. Default: 1 s.
    pub first: Duration,
    /// The upper bound of all delays. Default: 30 s.
    pub max: Duration,
}

impl Backoff {
    /// First delay up to 1 s, later delays up to 30 s.
    pub const DEFAULT: Self = Self { first: Duration::from_secs(1), max: Duration::from_secs(30) };

    /// First delay up to `first`, later delays up to `max`.
    #[must_use]
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max }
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
            (1, (0, 1_000)),
            (2, (1_000, 2_000)),
            (3, (2_000, 4_000)),
            (5, (8_000, 16_000)),
            (6, (15_000, 30_000)),
            (u32::MAX, (15_000, 30_000)),
        ] {
            assert_eq!(range(attempt), expected, "attempt {attempt}");
        }
        assert_eq!(Backoff::DEFAULT.delay(0, 0.5), Duration::from_millis(500));
    }

    #[test]
    fn the_limit_holds_for_the_first_delay_too() {
        let backoff = Backoff::new(Duration::MAX, Duration::from_secs(3));
        assert_eq!(backoff.delay(1, 1.0), Duration::from_secs(3));
        assert_eq!(backoff.delay(40, 1.0), Duration::from_secs(3));
        assert_eq!(Backoff::new(Duration::MAX, Duration::MAX).delay(1, 1.0), Duration::MAX);
    }
}

//! The rule by which clients and nodes reconnect. Times and random numbers are arguments, so the result is deterministic. The
//! browser client has the same rule in `backoff.js` and `timer.js`.

use core::time::Duration;

/// A connection that has lasted this long counts as healthy: after its end, the delays start again from the first.
const MIN_HEALTHY_TIME: Duration = Duration::from_secs(5);

/// The default upper bound of a client's first delay.
pub const FIRST: Duration = Duration::from_millis(500);
/// The default upper bound of all delays of a client.
pub const MAX: Duration = Duration::from_secs(8);

/// The number of the attempt that follows attempt number `attempt`, whose connection `lasted` this long. The count starts
/// again only after a healthy connection.
#[inline]
#[must_use]
pub fn next_attempt(attempt: u32, lasted: Duration) -> u32 {
    if lasted >= MIN_HEALTHY_TIME { 1 } else { attempt.saturating_add(1) }
}

/// The delay before attempt number `attempt`, counted from 1, for a `random` number from 0 to 1 (RFC 6455 §7.2.3). The
/// first delay is up to `first`. The bound then doubles up to `max`, and each delay is at least half of its bound.
#[inline]
#[must_use]
pub fn delay(first: Duration, max: Duration, attempt: u32, random: f64) -> Duration {
    let doublings = attempt.saturating_sub(1).min(31);
    let bound = first.saturating_mul(1 << doublings).min(max);
    let minimum = if doublings == 0 { Duration::ZERO } else { bound / 2 };
    let range = bound - minimum;
    // Durations too large for this conversion from `f64` get the upper bound.
    minimum + Duration::try_from_secs_f64(range.as_secs_f64() * random.clamp(0.0, 1.0)).unwrap_or(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ws_c9_waits_at_random_at_first_then_ever_longer_up_to_a_limit() {
        let range = |attempt| {
            let [shortest, longest] = [0.0, 1.0].map(|random| delay(FIRST, MAX, attempt, random).as_millis());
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
        assert_eq!(delay(FIRST, MAX, 0, 0.5), Duration::from_millis(250));
    }

    #[test]
    fn only_a_connection_that_lasted_restarts_the_count() {
        for (attempt, millis, next) in [(0, 0, 1), (3, 0, 4), (3, 4_999, 4), (3, 5_000, 1), (u32::MAX, 0, u32::MAX)] {
            assert_eq!(next_attempt(attempt, Duration::from_millis(millis)), next);
        }
    }

    #[test]
    fn the_limit_holds_for_the_first_delay_too() {
        let backoff = |attempt, random| delay(Duration::MAX, Duration::from_secs(3), attempt, random);
        assert_eq!(backoff(1, 1.0), Duration::from_secs(3));
        assert_eq!(backoff(40, 1.0), Duration::from_secs(3));
        assert_eq!(delay(Duration::MAX, Duration::MAX, 1, 1.0), Duration::MAX);
    }
}

//! The delay before the next attempt to connect: it grows with each failure, and is partly random, so that the nodes of
//! a cluster do not all reconnect at the same moment. The randomness is an argument, so that tests can set it.

use std::time::Duration;

use wingbeat_base::backoff;

/// The maximum delay before the first attempt to reconnect, after a lasting connection was lost. It doubles after the
/// first failed attempt, and again after each failure beyond [`QUICK_ATTEMPTS`].
const FIRST: Duration = Duration::from_millis(250);

/// The number of attempts to reconnect that have a short delay; together they take about 9 s. Quick attempts matter
/// only for that long, because a node that has not reconnected by then has lost its rooms.
const QUICK_ATTEMPTS: u32 = 24;

/// Maximum delay, however many attempts have failed. It leaves time to subscribe to all topics within 5 s
/// after an outage.
const MAX: Duration = Duration::from_secs(2);

/// Returns the delay after `failures` failed attempts in a row. `random` is from 0 to 1.
pub(crate) fn delay(failures: u32, random: f64) -> Duration {
    let doublings = failures.min(1) + failures.saturating_sub(QUICK_ATTEMPTS);
    backoff::delay(FIRST, MAX, doublings + 1, random)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_grow_up_to_a_limit() {
        let range = |failures| [0.0, 1.0].map(|random| delay(failures, random).as_millis());
        for (failures, expected) in [
            (0, [0, 250]),
            (1, [250, 500]),
            (24, [250, 500]),
            (25, [500, 1_000]),
            (26, [1_000, 2_000]),
            (u32::MAX, [1_000, 2_000]),
        ] {
            assert_eq!(range(failures), expected, "after {failures} failures");
        }
    }
}

//! Throttles warnings that clients or other nodes could cause without end.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Lets one line into the log in each period, and counts the others.
#[derive(Debug)]
pub(crate) struct LogThrottle {
    period: u64,
    /// When the next line may be logged, in the time of [`rate::now`](super::rate::now).
    next_at: AtomicU64,
    suppressed: AtomicU64,
}

/// One line a second.
impl Default for LogThrottle {
    fn default() -> Self {
        Self::new(Duration::from_secs(1))
    }
}

impl LogThrottle {
    pub(crate) fn new(period: Duration) -> Self {
        Self { period: period.as_nanos() as u64, next_at: AtomicU64::new(0), suppressed: AtomicU64::new(0) }
    }

    /// Returns the number of lines that were left out since the last one, or `None` if this one must be left out, too.
    /// `now` comes from [`rate::now`](super::rate::now).
    pub(crate) fn admit(&self, now: u64) -> Option<u64> {
        let next_at = self.next_at.load(Ordering::Relaxed);
        let is_first = next_at <= now
            && self.next_at.compare_exchange(next_at, now + self.period, Ordering::Relaxed, Ordering::Relaxed).is_ok();
        if is_first {
            return Some(self.suppressed.swap(0, Ordering::Relaxed));
        }
        self.suppressed.fetch_add(1, Ordering::Relaxed);
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_says_it_once_a_second_and_counts_the_rest() {
        let (throttle, second) = (LogThrottle::new(Duration::from_secs(1)), 1_000_000_000);
        assert_eq!(throttle.admit(5), Some(0));
        assert!((0..1000).all(|n| throttle.admit(5 + n).is_none()));
        assert_eq!(throttle.admit(5 + second), Some(1000));
        assert_eq!((throttle.admit(6 + second), throttle.admit(9 + 2 * second)), (None, Some(1)));
    }
}

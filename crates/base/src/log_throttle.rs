//! Throttles warnings that a peer or an outage could cause without end.

use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::sync::OnceLock;
use std::time::Instant;
use std::vec::Vec;

use parking_lot::Mutex;

use crate::bucket::nanos;

/// The number of keys for which [`LogThrottles`] lets a line through in one period.
const MAX_KEYS: usize = 64;

/// Lets one line into the log in each period, and counts the others. It takes no lock.
#[derive(Debug)]
pub struct LogThrottle {
    period: Duration,
    first_at: OnceLock<Instant>,
    /// When the next line may be logged, in nanoseconds after `first_at`.
    next_at: AtomicU64,
    suppressed: AtomicU64,
}

impl LogThrottle {
    /// Lets one line through in each `period`.
    #[must_use]
    pub const fn new(period: Duration) -> Self {
        Self { period, first_at: OnceLock::new(), next_at: AtomicU64::new(0), suppressed: AtomicU64::new(0) }
    }

    /// Lets one line a second through. This is the default.
    #[must_use]
    pub const fn per_second() -> Self {
        Self::new(Duration::from_secs(1))
    }

    /// Decides whether the caller may log a line now. If so, returns how many lines were left out since the last logged
    /// line. Returns `None` if the caller must leave this line out.
    pub fn admit(&self) -> Option<u64> {
        self.admit_at(now())
    }

    fn admit_at(&self, now: Instant) -> Option<u64> {
        let now = self.since_first(now);
        let next = |next_at| (next_at <= now).then(|| now.saturating_add(nanos(self.period)));
        if self.next_at.try_update(Ordering::Relaxed, Ordering::Relaxed, next).is_ok() {
            return Some(self.suppressed.swap(0, Ordering::Relaxed));
        }
        self.suppressed.fetch_add(1, Ordering::Relaxed);
        None
    }

    /// Whether the period of the last logged line is still running.
    fn is_suppressing(&self, now: Instant) -> bool {
        self.since_first(now) < self.next_at.load(Ordering::Relaxed)
    }

    fn since_first(&self, now: Instant) -> u64 {
        nanos(now.saturating_duration_since(*self.first_at.get_or_init(|| now)))
    }
}

impl Default for LogThrottle {
    fn default() -> Self {
        Self::per_second()
    }
}

/// The same as `tracing::warn!`, at most once a second for each place in the code. If lines were left out since the last
/// one, the field `suppressed` counts them. The calling crate must depend on `tracing`.
#[macro_export]
macro_rules! warn_throttled {
    ($($line:tt)+) => { $crate::log_throttled!(warn, $($line)+) };
}

/// The same as [`warn_throttled!`], for `tracing::error!`.
#[macro_export]
macro_rules! error_throttled {
    ($($line:tt)+) => { $crate::log_throttled!(error, $($line)+) };
}

/// The same as [`warn_throttled!`], for any level. The first argument names the macro of `tracing`, such as `info`.
#[macro_export]
macro_rules! log_throttled {
    ($level:ident, $($line:tt)+) => {{
        static THROTTLE: $crate::LogThrottle = $crate::LogThrottle::per_second();
        if let Some(count) = THROTTLE.admit() {
            ::tracing::$level!(suppressed = ::core::num::NonZero::new(count), $($line)+);
        }
    }};
}

/// A [`LogThrottle`] for each key, so that a frequent warning hides no other. Peers may choose the keys: at most 64 get
/// a line in one period.
#[derive(Debug)]
pub struct LogThrottles<K> {
    period: Duration,
    throttles: Mutex<Vec<(K, LogThrottle)>>,
}

impl<K: PartialEq> LogThrottles<K> {
    /// Lets one line for each key through in each `period`.
    #[must_use]
    pub const fn new(period: Duration) -> Self {
        Self { period, throttles: Mutex::new(Vec::new()) }
    }

    /// The same as [`LogThrottle::admit`], for the lines of `key`.
    pub fn admit(&self, key: K) -> Option<u64> {
        self.admit_at(key, now())
    }

    /// The same as [`admit`](Self::admit), for a caller that has the time as an argument.
    pub fn admit_at(&self, key: K, now: Instant) -> Option<u64> {
        let mut throttles = self.throttles.lock();
        if let Some((_, throttle)) = throttles.iter().find(|(other, _)| *other == key) {
            return throttle.admit_at(now);
        }
        if throttles.len() == MAX_KEYS {
            throttles.retain(|(_, throttle)| throttle.is_suppressing(now));
        }
        if throttles.len() == MAX_KEYS {
            return None;
        }
        let throttle = LogThrottle::new(self.period);
        let admitted = throttle.admit_at(now);
        throttles.push((key, throttle));
        admitted
    }
}

/// The time of tokio's clock, which a test can pause.
fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_says_it_once_a_second_and_counts_the_rest() {
        let (throttle, start, second) = (LogThrottle::default(), Instant::now(), 1_000_000_000);
        let admit = |at| throttle.admit_at(start + Duration::from_nanos(at));
        assert_eq!(admit(5), Some(0));
        assert!((0..1000).all(|n| admit(5 + n).is_none()));
        assert_eq!(admit(5 + second), Some(1000));
        assert_eq!((admit(6 + second), admit(9 + 2 * second)), (None, Some(1)));
    }

    #[test]
    fn each_key_is_logged_once_a_period_and_their_number_has_a_limit() {
        let (minute, start) = (Duration::from_secs(60), Instant::now());
        let throttles = LogThrottles::new(minute);
        assert_eq!([0, 0, 0, 1].map(|key| throttles.admit_at(key, start)), [Some(0), None, None, Some(0)]);
        assert_eq!((2..1_000).filter_map(|key| throttles.admit_at(key, start)).count(), MAX_KEYS - 2);
        assert_eq!(throttles.admit_at(0, start + minute), Some(2));
        assert_eq!(throttles.admit_at(999, start + minute), Some(0), "old keys make space");
        assert_eq!(throttles.admit_at(0, start + minute), None, "a recent key stays");
    }
}

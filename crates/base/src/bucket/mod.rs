//! Token buckets, which enforce rate limits.
//!
//! Times are numbers of nanoseconds, counted from a moment that the caller chooses. A caller that uses only
//! [`Bucket::wait`] and [`Bucket::charge`] may choose the unit, too.

#[cfg(feature = "runtime")]
mod shared;
#[cfg(feature = "runtime")]
mod table;

use core::time::Duration;

#[cfg(feature = "runtime")]
pub use shared::SharedBucket;
#[cfg(feature = "runtime")]
pub use table::BucketTable;

/// The rate and the capacity of a token bucket. Each call takes them as an argument, so that the buckets of many
/// connections need not each store a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refill {
    /// The time in which the bucket gains one token.
    pub interval: u64,
    /// The time in which an empty bucket becomes full.
    pub capacity: u64,
    /// For how long a full bucket keeps gaining tokens. These saved tokens allow a larger burst after an idle time.
    pub saved: u64,
}

impl Refill {
    /// One token in each `interval`, up to `burst` tokens.
    #[inline]
    #[must_use]
    pub const fn new(interval: u64, burst: u32) -> Self {
        Self { interval, capacity: interval.saturating_mul(burst as u64), saved: 0 }
    }
}

/// A token bucket, stored as the time when it is full again. A full bucket equals a new one, so a table can drop it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Bucket(u64);

const _: () = assert!(size_of::<Bucket>() == 8);

impl Bucket {
    /// Takes `count` tokens, or none.
    ///
    /// # Errors
    /// The bucket has too few at `now`. The error is the time until it has enough.
    #[inline]
    pub fn take(&mut self, refill: Refill, count: usize, now: u64) -> Result<(), Duration> {
        self.check(refill, count, now)?;
        self.charge(refill, count, now);
        Ok(())
    }

    /// Checks that the bucket has `count` tokens.
    ///
    /// # Errors
    /// The same as of [`take`](Self::take).
    #[inline]
    pub fn check(self, refill: Refill, count: usize, now: u64) -> Result<(), Duration> {
        match self.wait(refill, count, now) {
            0 => Ok(()),
            wait => Err(Duration::from_nanos(wait)),
        }
    }

    /// The time until the bucket has `count` tokens; 0 if it has them at `now`.
    #[inline]
    #[must_use]
    pub fn wait(mut self, refill: Refill, count: usize, now: u64) -> u64 {
        self.charge(refill, count, now);
        self.0.saturating_sub(now).saturating_sub(refill.capacity)
    }

    /// Takes `count` tokens, even if the bucket has too few. The missing tokens are a debt, so the next caller waits
    /// longer.
    #[inline]
    pub fn charge(&mut self, refill: Refill, count: usize, now: u64) {
        let cost = refill.interval.saturating_mul(count as u64);
        self.0 = self.0.max(now.saturating_sub(refill.saved)).saturating_add(cost);
    }

    /// The time until the bucket is full.
    #[inline]
    #[must_use]
    pub fn time_to_full(self, now: u64) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(now))
    }

    /// Whether the bucket is full.
    #[inline]
    #[must_use]
    pub fn is_full(self, now: u64) -> bool {
        self.0 <= now
    }
}

/// Converts a time to nanoseconds, at most `u64::MAX`.
#[inline]
#[must_use]
pub fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// Tries to take one token `tries` times at `now`, and returns how many tries succeed.
    fn taken(bucket: &mut Bucket, refill: Refill, now: u64, tries: u32) -> u32 {
        (0..tries).map(|_| u32::from(bucket.take(refill, 1, now).is_ok())).sum()
    }

    #[test]
    fn a_bucket_gives_its_burst_and_then_its_rate() {
        let (mut bucket, refill) = (Bucket::default(), Refill::new(SECOND / 10, 3));
        assert_eq!(taken(&mut bucket, refill, 5 * SECOND, 10), 3);
        assert_eq!(bucket.take(refill, 1, 5 * SECOND), Err(Duration::from_millis(100)));
        assert_eq!(bucket.take(refill, 1, 5 * SECOND + SECOND / 20), Err(Duration::from_millis(50)), "half has passed");
        assert_eq!(taken(&mut bucket, refill, 5 * SECOND + SECOND / 10, 10), 1, "what was refused costs nothing");
        assert!(!bucket.is_full(5 * SECOND + SECOND / 10));
        assert_eq!(taken(&mut bucket, refill, 60 * SECOND, 10), 3, "no more than the burst is saved up");
        assert!(bucket.is_full(61 * SECOND));
        let each_tenth = (0..100).map(|tenth| taken(&mut bucket, refill, 70 * SECOND + tenth * SECOND / 10, 5));
        assert_eq!(each_tenth.sum::<u32>(), 3 + 99);
    }

    #[test]
    fn take_gives_all_or_nothing_and_charge_leaves_a_debt() {
        let (mut bucket, refill) = (Bucket::default(), Refill::new(10, 3));
        assert_eq!([2, 2, 1].map(|count| bucket.take(refill, count, 0).is_ok()), [true, false, true]);
        bucket.charge(refill, 5, 0);
        assert_eq!(bucket.wait(refill, 1, 0), 60);
    }
}

//! A token bucket that several threads use without a lock.

use core::sync::atomic::{AtomicU64, Ordering};

use super::{Bucket, Refill};

/// A [`Bucket`] in an atomic number.
#[derive(Debug, Default)]
pub struct SharedBucket(AtomicU64);

impl SharedBucket {
    /// Creates a full bucket that has [saved](Refill::saved) no extra tokens yet. With saved tokens, each new
    /// connection could begin with a flood.
    #[must_use]
    pub const fn new(now: u64) -> Self {
        Self(AtomicU64::new(now))
    }

    /// Takes `count` tokens, or none. Returns whether it took them.
    #[inline]
    pub fn take(&self, refill: Refill, count: usize, now: u64) -> bool {
        let take = |full_at| {
            let mut bucket = Bucket(full_at);
            bucket.take(refill, count, now).ok().map(|()| bucket.0)
        };
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok()
    }
}

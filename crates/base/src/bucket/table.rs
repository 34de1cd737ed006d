//! Separate rate limits for many keys, such as addresses or the topics of one client.

use core::hash::Hash;
use core::time::Duration;
use std::collections::HashMap;

use parking_lot::Mutex;

use super::{Bucket, Refill, nanos};

/// A [`Bucket`] for each key.
///
/// At its limit of keys, the table removes the buckets that have refilled completely. If there are none, new keys are
/// not rate limited, so the caller also needs a limit for all keys together.
#[derive(Debug)]
pub struct BucketTable<K> {
    max_keys: usize,
    sweep_every: u64,
    table: Mutex<KeyedBuckets<K>>,
}

#[derive(Debug)]
struct KeyedBuckets<K> {
    buckets: HashMap<K, Bucket>,
    next_sweep: u64,
}

impl<K: Eq + Hash> BucketTable<K> {
    /// Creates a table for at most `max_keys`. It looks for full buckets at most once in `sweep_every`, because that
    /// reads every bucket.
    #[must_use]
    pub fn new(max_keys: usize, sweep_every: Duration) -> Self {
        let table = Mutex::new(KeyedBuckets { buckets: HashMap::new(), next_sweep: 0 });
        Self { max_keys, sweep_every: nanos(sweep_every), table }
    }

    /// Takes `count` tokens from the bucket of `key`, or none. A new bucket has [saved](Refill::saved) nothing yet.
    ///
    /// # Errors
    /// The same as of [`Bucket::take`].
    pub fn take(&self, key: K, refill: Refill, count: usize, now: u64) -> Result<(), Duration> {
        let mut table = self.table.lock();
        let KeyedBuckets { buckets, next_sweep } = &mut *table;
        if buckets.len() >= self.max_keys && !buckets.contains_key(&key) {
            if now < *next_sweep {
                return Ok(());
            }
            *next_sweep = now.saturating_add(self.sweep_every);
            buckets.retain(|_, bucket| !bucket.is_full(now));
            if buckets.len() >= self.max_keys {
                return Ok(());
            }
        }
        buckets.entry(key).or_insert(Bucket(now)).take(refill, count, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_has_its_own_bucket_and_the_table_has_a_limit() {
        let (table, refill) = (BucketTable::new(2, Duration::from_nanos(100)), Refill::new(1_000, 1));
        let take = |key, at| table.take(key, refill, 1, at).is_ok();
        let len = || table.table.lock().buckets.len();
        assert_eq!([take(1, 0), take(1, 0), take(2, 0), take(2, 0)], [true, false, true, false]);
        assert!(take(3, 0) && take(3, 0), "a key that does not fit is not limited");
        assert_eq!(len(), 2);
        assert!(!take(1, 500), "a key in the table is limited");
        assert!([950, 1_049, 1_049].into_iter().all(|at| take(3, at)), "the next sweep is not due");
        assert_eq!([take(3, 1_500), take(3, 1_500)], [true, false], "full buckets make space");
        assert_eq!(len(), 1);
    }
}

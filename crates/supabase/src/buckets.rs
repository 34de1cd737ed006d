//! Separate rate limits for many keys, such as HTTP clients or the topics of one client.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use crate::limits::{Bucket, Rate};

/// The minimum time between two sweeps of a full table, because a sweep looks at every bucket.
const SWEEP_EVERY: Duration = Duration::from_millis(100);

/// A table of at most `max` buckets. When it is full, it drops buckets that are back at their full allowance. If none
/// are, further keys are not limited here, so a wider limit must hold for all keys together.
#[derive(Debug)]
pub(crate) struct Buckets {
    max: usize,
    table: Mutex<Table>,
}

#[derive(Debug, Default)]
struct Table {
    buckets: HashMap<u64, Bucket>,
    swept: Option<Duration>,
}

impl Buckets {
    /// Creates a table for at most `max` keys.
    pub(crate) fn new(max: usize) -> Self {
        Self { max, table: Mutex::default() }
    }

    /// Whether `key` may do `count` more events now. Counts either all of them or none.
    pub(crate) fn take(&self, key: u64, rate: Rate, count: usize, now: Duration) -> bool {
        let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
        let Table { buckets, swept } = &mut *table;
        if buckets.len() >= self.max && !buckets.contains_key(&key) {
            if swept.is_some_and(|swept| now.saturating_sub(swept) < SWEEP_EVERY) {
                return true;
            }
            *swept = Some(now);
            buckets.retain(|_, bucket| !bucket.is_full(now));
            if buckets.len() >= self.max {
                return true;
            }
        }
        buckets.entry(key).or_insert_with(|| Bucket::new(now)).take(rate, count, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_has_its_own_bucket_and_the_table_has_a_limit() {
        let (buckets, rate) = (Buckets::new(2), Rate::per_second(1));
        let take = |key, at| buckets.take(key, rate, 1, Duration::from_millis(at));
        assert_eq!([take(1, 0), take(1, 0), take(2, 0), take(2, 0)], [true, false, true, false]);
        assert!(take(3, 0) && take(3, 0), "who finds no place is not metered");
        assert!(!take(1, 500), "who has one is");
        assert_eq!([take(3, 1500), take(3, 1500)], [true, false], "what is full again makes way");
        assert_eq!(buckets.table.lock().unwrap().buckets.len(), 1);
    }
}

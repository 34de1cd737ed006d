//! The token buckets of one connection: for its messages, its refusals, and its topics and events. The buckets of
//! topics and events outlive their channel: otherwise a client could refill them by leaving and joining again. They
//! could therefore pile up, so their number has a limit.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::sync::LazyLock;
use std::time::Duration;

use wingbeat_base::bucket::Bucket;

use super::rate::Rate;

/// A connection may always have this many token buckets for topics and events. Buckets that have refilled completely
/// are removed only once the connection has at least this many.
const MIN_KEPT: usize = 16;

/// The token buckets of one connection, except the one for joins. They are allocated only if a rate limit needs them.
#[derive(Debug, Default)]
pub(crate) struct Buckets {
    /// The bucket for all messages of the connection.
    pub(crate) messages: Bucket,
    /// The bucket for the connection's refused messages.
    pub(crate) refusals: Bucket,
    /// The buckets for single topics, and for single events in a topic, each with its `BucketKey`.
    by_key: Vec<(u64, Bucket)>,
}

/// Identifies the bucket of a topic, or of an event in a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BucketKey(u64);

impl BucketKey {
    pub(crate) fn new(topic: &str, event: Option<&str>) -> Self {
        static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        Self(HASHER.hash_one((topic, event)))
    }
}

impl Buckets {
    /// Checks that the bucket of `key` has a token. If there is no such bucket yet, checks that the connection, which
    /// may have `max_buckets` buckets, has space for a new one. The error is the time after which the client may try
    /// again.
    pub(crate) fn check(&mut self, key: BucketKey, rate: Rate, max_buckets: usize, now: u64) -> Result<(), Duration> {
        if let Some((_, bucket)) = self.by_key.iter().find(|(other, _)| *other == key.0) {
            return bucket.check(rate.refill(), 1, now);
        }
        if self.by_key.len() >= max_buckets.max(MIN_KEPT) {
            self.remove_full(now);
        }
        if self.by_key.len() < max_buckets.max(MIN_KEPT) {
            return Ok(());
        }
        // There is space again as soon as one of the buckets has refilled.
        match self.by_key.iter().map(|(_, bucket)| bucket.time_to_full(now)).min() {
            Some(wait) => Err(wait),
            None => Ok(()),
        }
    }

    /// Takes a token from the bucket of `key`, after [`check`](Self::check) has allowed it.
    pub(crate) fn take(&mut self, key: BucketKey, rate: Rate, now: u64) -> Result<(), Duration> {
        if let Some((_, bucket)) = self.by_key.iter_mut().find(|(other, _)| *other == key.0) {
            return bucket.take(rate.refill(), 1, now);
        }
        // Try to make space before the vector would have to grow.
        if self.by_key.len() >= MIN_KEPT && self.by_key.len() == self.by_key.capacity() {
            self.remove_full(now);
        }
        let mut bucket = Bucket::default();
        let taken = bucket.take(rate.refill(), 1, now);
        self.by_key.push((key.0, bucket));
        taken
    }

    /// Removes the buckets that have refilled completely. This loses nothing, because a new bucket starts full.
    fn remove_full(&mut self, now: u64) {
        self.by_key.retain(|(_, bucket)| !bucket.is_full(now));
        if self.by_key.capacity() > MIN_KEPT.max(4 * self.by_key.len()) {
            self.by_key.shrink_to(MIN_KEPT.max(2 * self.by_key.len()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOST: usize = 100;

    #[test]
    fn topics_and_events_have_buckets_of_their_own_and_what_is_full_is_forgotten() {
        let (mut buckets, rate) = (Buckets::default(), Rate::per_second(1));
        for (topic, event) in [("a", None), ("a", Some("e")), ("a", Some("f")), ("b", Some("e"))] {
            let key = BucketKey::new(topic, event);
            assert_eq!(buckets.check(key, rate, MOST, 0), Ok(()));
            assert_eq!(buckets.take(key, rate, 0), Ok(()));
            assert_eq!(buckets.check(key, rate, MOST, 0), Err(Duration::from_secs(1)), "{topic} {event:?}");
        }
        for second in 2..10_000_u64 {
            let key = BucketKey::new(&second.to_string(), None);
            assert_eq!(buckets.check(key, rate, MOST, second * 1_000_000_000), Ok(()));
            assert_eq!(buckets.take(key, rate, second * 1_000_000_000), Ok(()));
        }
        assert!(buckets.by_key.len() <= MIN_KEPT, "{}", buckets.by_key.len());
    }

    #[test]
    fn the_buckets_of_a_connection_are_bounded() {
        let (mut buckets, rate, second) = (Buckets::default(), Rate::per_second(1), 1_000_000_000);
        let key = |n: u64| BucketKey::new(&n.to_string(), None);
        for n in 0..MOST as u64 {
            assert_eq!(buckets.check(key(n), rate, MOST, n), Ok(()));
            assert_eq!(buckets.take(key(n), rate, n), Ok(()));
        }
        assert_eq!(
            buckets.check(key(MOST as u64), rate, MOST, second - 5),
            Err(Duration::from_nanos(5)),
            "for a place"
        );
        assert_eq!(buckets.check(key(3), rate, MOST, second + 3), Ok(()), "who has one is metered as ever");
        assert_eq!(buckets.check(key(MOST as u64), rate, MOST, 3 * second), Ok(()));
        assert!(buckets.by_key.capacity() <= 2 * MIN_KEPT, "what was needed for a while is given back");
    }
}

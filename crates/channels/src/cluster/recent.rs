//! Remembers the hashes of the HTTP API's calls for as long as a retry can arrive. This file does no IO.
//!
//! The hashes are stored in *slices*, each with those of a few seconds. So no table grows large enough to stall a
//! thread when it is resized, and a whole slice is freed at once.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use hashbrown::HashTable;

/// How long a hash is remembered: as long as a broker remembers the id of an entry in the shared log.
pub(crate) const KNOWN_FOR: Duration = Duration::from_mins(2);

/// How long a slice takes new hashes.
const SLICE_SPAN: Duration = Duration::from_secs(15);

/// The number of hashes that a [`RecentHashes`] holds at most if it gets `per_second` new ones all the time.
pub(crate) const fn held_at_rate(per_second: usize) -> usize {
    per_second * (KNOWN_FOR.as_secs() + SLICE_SPAN.as_secs()) as usize
}

/// A value for each hash of the last [`KNOWN_FOR`]. The hashes must be evenly distributed. The owner limits their
/// number.
pub(crate) struct RecentHashes<V> {
    /// The oldest comes first.
    slices: VecDeque<HashSlice<V>>,
}

struct HashSlice<V> {
    start: Instant,
    entries: HashTable<HashEntry<V>>,
}

struct HashEntry<V> {
    /// Unlike a `u64`, bytes need no padding.
    hash: [u8; 8],
    millis_after_start: u16,
    value: V,
}

impl<V> RecentHashes<V> {
    /// Returns the value of `hash`, and frees the slices that have expired.
    pub(crate) fn find(&mut self, hash: u64, now: Instant) -> Option<&mut V> {
        while self.next_release().is_some_and(|at| at <= now) {
            self.forget_oldest();
        }
        // Only the newest entry of a hash can be unexpired.
        let (start, entry) = self.slices.iter_mut().rev().find_map(|slice| {
            Some((slice.start, slice.entries.find_mut(hash, |entry| entry.hash == hash.to_ne_bytes())?))
        })?;
        let added_at = start + Duration::from_millis(entry.millis_after_start.into());
        (now < added_at + KNOWN_FOR).then_some(&mut entry.value)
    }

    /// Adds a hash that [`find`](Self::find) has not found.
    pub(crate) fn insert(&mut self, hash: u64, value: V, now: Instant) {
        if self.slices.back().is_none_or(|newest| now >= newest.start + SLICE_SPAN) {
            self.slices.push_back(HashSlice { start: now, entries: HashTable::new() });
        }
        let newest = self.slices.back_mut().expect("there is a slice");
        let millis_after_start = now.saturating_duration_since(newest.start).as_millis() as u16;
        let entry = HashEntry { hash: hash.to_ne_bytes(), millis_after_start, value };
        newest.entries.insert_unique(hash, entry, |entry| u64::from_ne_bytes(entry.hash));
    }

    /// Each hash with its value and the time when it was added, including the expired ones that still take memory.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &V, Instant)> {
        self.slices.iter().flat_map(|slice| {
            slice.entries.iter().map(|entry| {
                let added_at = slice.start + Duration::from_millis(entry.millis_after_start.into());
                (u64::from_ne_bytes(entry.hash), &entry.value, added_at)
            })
        })
    }

    /// The number of hashes, including the expired ones that still take memory.
    pub(crate) fn len(&self) -> usize {
        self.slices.iter().map(|slice| slice.entries.len()).sum()
    }

    /// When all hashes of the oldest slice have expired.
    pub(crate) fn next_release(&self) -> Option<Instant> {
        self.slices.front().map(|oldest| oldest.start + SLICE_SPAN + KNOWN_FOR)
    }

    /// Forgets the hashes of the oldest slice.
    pub(crate) fn forget_oldest(&mut self) {
        self.slices.pop_front();
    }
}

impl<V> Default for RecentHashes<V> {
    fn default() -> Self {
        Self { slices: VecDeque::new() }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use wingbeat_base::SeededRandom;

    use super::*;

    #[test]
    fn each_hash_is_known_for_exactly_two_minutes() {
        for seed in 0..50 {
            let mut random = SeededRandom::new(seed);
            let hashes = Vec::from_iter((0..100).map(|_| random.next_u64()));
            let (mut recent, mut model, mut now) = (RecentHashes::default(), HashMap::new(), Instant::now());
            for step in 0..2_000 {
                let most = if random.chance(1) { 200 } else { 4 };
                now += Duration::from_millis(500 * random.within(0..most));
                let hash = hashes[random.index(hashes.len())];
                let expected = model.get(&hash).filter(|(_, at)| now < *at + KNOWN_FOR).map(|(value, _)| *value);
                assert_eq!(recent.find(hash, now).copied(), expected, "seed {seed}, step {step}");
                if expected.is_none() {
                    recent.insert(hash, step, now);
                    model.insert(hash, (step, now));
                }
            }
        }
    }

    #[test]
    fn a_steady_rate_takes_the_stated_space() {
        let (mut recent, start, mut random) = (RecentHashes::default(), Instant::now(), SeededRandom::new(1));
        let lengths = (0..4_000).map(|step| {
            let (hash, now) = (random.next_u64(), start + step * Duration::from_millis(100));
            assert!(recent.find(hash, now).is_none());
            recent.insert(hash, (), now);
            recent.len()
        });
        assert_eq!(lengths.max(), Some(held_at_rate(10)));
    }
}

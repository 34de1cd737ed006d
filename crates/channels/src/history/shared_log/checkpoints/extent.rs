//! The size and the age of the entries that the shared log still has, as far as this node has read them.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Entries share a sample only if they lie within this time.
const GRAIN_TIME: Duration = Duration::from_secs(1);

/// At this number of samples, which take 768 KiB, every second one is dropped.
const MAX_SAMPLES: usize = 1 << 14;

/// Samples of the log's growth; see the [module](self). Sizes and offsets are rounded towards keeping more.
#[derive(Debug)]
pub(super) struct LogExtent {
    /// Never empty. The first sample lies before the log's oldest entry.
    samples: VecDeque<ExtentSample>,
    first: u64,
    /// Entries share a sample only if they lie within this many bytes.
    grain_bytes: u64,
}

#[derive(Clone, Copy, Debug)]
struct ExtentSample {
    offset: u64,
    /// The bytes of all entries up to this one.
    total: u64,
    read_at: Instant,
    /// The age of the entry at `read_at`. An `Instant` cannot lie before the start of the machine on all systems.
    age: Duration,
}

impl LogExtent {
    /// The node reads the log from the entry after the offset `start`.
    pub(super) fn new(start: u64, grain_bytes: u64, now: Instant) -> Self {
        let before = ExtentSample { offset: start, total: 0, read_at: now, age: Duration::MAX };
        Self { samples: [before].into(), first: start + 1, grain_bytes }
    }

    /// The offset of the log's oldest entry, as the broker has last reported it.
    pub(super) fn first(&self) -> u64 {
        self.first
    }

    /// The offset of the newest entry that the node has read.
    pub(super) fn last(&self) -> u64 {
        self.newest().offset
    }

    /// Adds the next entry. It counts as no older than the previous one, so an unknown age may be too high.
    pub(super) fn push(&mut self, bytes: u64, age: Duration, now: Instant) {
        let newest = self.newest();
        let age = age.min(newest.age_at(now));
        let sample = ExtentSample { offset: newest.offset + 1, total: newest.total + bytes, read_at: now, age };

        // The new sample replaces the newest one if it is still close to the one before that.
        let is_close_to = |before: &ExtentSample| {
            sample.total - before.total < self.grain_bytes && before.age_at(now).saturating_sub(age) < GRAIN_TIME
        };
        if self.samples.iter().nth_back(1).is_some_and(is_close_to) {
            self.samples.pop_back();
        }
        if self.samples.len() == MAX_SAMPLES {
            self.samples = self.samples.iter().copied().step_by(2).collect();
        }
        self.samples.push_back(sample);
    }

    pub(super) fn set_first(&mut self, first: u64) {
        self.first = self.first.max(first);
        self.samples.drain(..self.last_where(|sample| sample.offset < first));
    }

    /// The size of the entries from `offset` on.
    pub(super) fn bytes_from(&self, offset: u64) -> u64 {
        self.newest().total - self.samples[self.last_where(|sample| sample.offset < offset)].total
    }

    /// The offset of the last entry before those that are younger than `age` and fit into `bytes`. A node that has not
    /// read these needs that entry, too, because it recognises the log by the entry that it has read last.
    pub(super) fn before_newest(&self, age: Duration, bytes: u64, now: Instant) -> u64 {
        let total = self.newest().total;
        self.samples[self.last_where(|sample| sample.age_at(now) > age || total - sample.total >= bytes)].offset
    }

    /// The index of the last sample for which `is_early` returns `true`, or 0.
    fn last_where(&self, is_early: impl Fn(&ExtentSample) -> bool) -> usize {
        self.samples.partition_point(is_early).saturating_sub(1)
    }

    fn newest(&self) -> ExtentSample {
        *self.samples.back().expect("it is never empty")
    }
}

impl ExtentSample {
    fn age_at(&self, now: Instant) -> Duration {
        self.age.saturating_add(now.saturating_duration_since(self.read_at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_entries_are_limited_by_age_and_by_size() {
        let now = Instant::now();
        let mut extent = LogExtent::new(10, 0, now);
        [50, 40, 30, 20, 10].into_iter().for_each(|age| extent.push(100, Duration::from_secs(age), now));
        for (age, bytes, expected) in [(25, 900, 13), (45, 100, 14), (5, 900, 15), (99, 900, 10)] {
            assert_eq!(extent.before_newest(Duration::from_secs(age), bytes, now), expected);
        }
        extent.set_first(13);
        assert_eq!([0, 13, 15, 16].map(|offset| extent.bytes_from(offset)), [300, 300, 100, 0]);
        (0..2 * MAX_SAMPLES).for_each(|_| extent.push(1, Duration::ZERO, now));
        assert!(extent.samples.len() <= MAX_SAMPLES);
        assert_eq!(extent.bytes_from(0), 300 + 2 * MAX_SAMPLES as u64);
    }
}

//! How many bytes a node asks for when it reads the shared log. All adapters take this from here.
//!
//! A read asks for as many bytes as the previous one has brought in a second. A round trip of less than a second
//! therefore never keeps the reads small: they grow until the transfer fills the rest of that second. On a slow link
//! they stay small, so that they arrive in time and do not hold up other answers.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The least and the most bytes that a read asks for. An adapter must read a larger entry alone.
const MIN_BYTES: usize = 256 << 10;
pub(crate) const MAX_BYTES: usize = 4 << 20;

/// How long a read should take.
const TARGET: Duration = Duration::from_secs(1);

/// A read asks for at most this many times the bytes of the previous one, which may have passed only buffers.
const MAX_GROWTH: u32 = 4;

/// If a second read fails within this time, reads ask for at most half as much for this long. The size may be the cause:
/// a broker closes a connection whose output exceeds its limit. One failure alone is usually a lost connection, after
/// which the node has a backlog and needs large reads.
const CAUTION: Duration = Duration::from_secs(60);

/// Chooses the size of each read of one node.
#[derive(Debug)]
pub struct ReadSize(Mutex<Sizes>);

#[derive(Debug)]
struct Sizes {
    last: LastRead,
    /// The limit after a recent failure, and when it ends.
    ceiling: Option<(usize, Instant)>,
}

#[derive(Clone, Copy, Debug)]
enum LastRead {
    Unanswered { asked_bytes: usize },
    Answered { next_bytes: usize },
}

impl Default for ReadSize {
    fn default() -> Self {
        Self(Mutex::new(Sizes { last: LastRead::Answered { next_bytes: MIN_BYTES }, ceiling: None }))
    }
}

impl ReadSize {
    /// Returns the bytes that a new read may ask for. If the previous read has no answer, it counts as failed.
    pub fn begin(&self) -> usize {
        let mut sizes = self.0.lock();
        let now = Instant::now();
        sizes.ceiling.take_if(|(_, end)| *end <= now);
        let wanted_bytes = match sizes.last {
            LastRead::Answered { next_bytes } => next_bytes,
            LastRead::Unanswered { asked_bytes } => {
                if asked_bytes > MIN_BYTES {
                    let max_bytes = if sizes.ceiling.is_some() { asked_bytes / 2 } else { MAX_BYTES };
                    sizes.ceiling = Some((max_bytes, now + CAUTION));
                }
                MIN_BYTES
            }
        };
        let max_bytes = sizes.ceiling.map_or(MAX_BYTES, |(bytes, _)| bytes);
        let asked_bytes = wanted_bytes.min(max_bytes).max(MIN_BYTES);
        sizes.last = LastRead::Unanswered { asked_bytes };
        asked_bytes
    }

    /// Records the answer to a request that was sent at `sent_at`. Count its `bytes` as the request's limit does.
    pub fn handle_answer(&self, bytes: usize, sent_at: Instant) {
        let elapsed = sent_at.elapsed().max(TARGET / MAX_GROWTH);
        let next_bytes = (bytes as f64 * TARGET.div_duration_f64(elapsed)) as usize;
        self.0.lock().last = LastRead::Answered { next_bytes };
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    /// Reads a long backlog over a link, and returns the size of each read in KiB.
    async fn read(size: &ReadSize, round_trip_millis: u64, kib_per_second: u32) -> [usize; 5] {
        let mut sizes = [0; 5];
        for kib in &mut sizes {
            let sent_at = Instant::now();
            let bytes = size.begin();
            *kib = bytes >> 10;
            let transfer = Duration::from_secs(*kib as u64) / kib_per_second;
            advance(Duration::from_millis(round_trip_millis) + transfer).await;
            size.handle_answer(bytes, sent_at);
        }
        sizes
    }

    #[tokio::test(start_paused = true)]
    async fn reads_grow_at_any_distance_but_not_on_a_slow_link() {
        for (round_trip_millis, kib_per_second, expected) in [
            (0, u32::MAX, [256, 1_024, 4_096, 4_096, 4_096]),
            (300, u32::MAX, [256, 853, 2_844, 4_096, 4_096]),
            (600, u32::MAX, [256, 426, 711, 1_185, 1_975]),
            (0, 512, [256, 512, 512, 512, 512]),
            (0, 64, [256; 5]),
        ] {
            assert_eq!(read(&ReadSize::default(), round_trip_millis, kib_per_second).await, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn reads_shrink_when_the_link_gets_slow() {
        let size = ReadSize::default();
        read(&size, 0, u32::MAX).await;
        assert_eq!(read(&size, 0, 1_024).await, [4_096, 1_024, 1_024, 1_024, 1_024]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_connection_does_not_keep_reads_small() {
        let size = ReadSize::default();
        for _ in 0..2 {
            size.handle_answer(100 << 10, Instant::now());
            assert_eq!(size.begin(), 400 << 10);
            // The first attempts to read again fail, too.
            size.begin();
            size.begin();
            assert_eq!(read(&size, 0, u32::MAX).await, [256, 1_024, 4_096, 4_096, 4_096]);
            advance(CAUTION).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_size_that_has_failed_twice_is_avoided_for_a_while() {
        let size = ReadSize::default();
        for _ in 0..2 {
            read(&size, 0, u32::MAX).await;
            size.begin();
        }
        assert_eq!(read(&size, 0, u32::MAX).await, [256, 1_024, 2_048, 2_048, 2_048]);
        advance(CAUTION).await;
        assert_eq!(size.begin(), MAX_BYTES);
    }
}

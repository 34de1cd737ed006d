//! Stores the payloads of one connection. Short ones share chunks of memory, because an allocation for each would take
//! longer than the copy. Payloads must be removed in the order in which they were added.

use std::collections::VecDeque;
use std::ops::Range;

use super::ring::ALLOCATION_BYTES;

/// Payloads of at least this size have a chunk of their own.
const LONG_BYTES: usize = 2 << 10;

/// The sizes of the chunks that short payloads share. The first is small, because most connections have few frames.
/// Each is twice as large as the one before it, up to the maximum.
const MIN_CHUNK_BYTES: usize = 256;
const MAX_CHUNK_BYTES: usize = 8 << 10;

/// The overhead of each chunk.
const CHUNK_OVERHEAD_BYTES: usize = size_of::<PayloadChunk>() + ALLOCATION_BYTES;

/// Where a payload is stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PayloadLocation {
    /// The number of the chunk.
    chunk: u32,
    offset: u32,
    len: u32,
}

impl PayloadLocation {
    /// Whether no bytes are stored.
    pub(super) const fn is_empty(self) -> bool {
        self.len == 0
    }

    const fn is_long(self) -> bool {
        self.len as usize >= LONG_BYTES
    }

    const fn range(self) -> Range<usize> {
        self.offset as usize..self.offset as usize + self.len as usize
    }
}

/// The payloads of one connection, stored in chunks of memory. Short payloads share chunks, and each long payload has
/// its own.
///
/// The two kinds of chunks have separate queues, because a queue shrinks only at its front. In a single queue, a shared
/// chunk that is still in use would keep the slots of all later chunks, even of those that are already freed.
#[derive(Default)]
pub(super) struct Payloads {
    short: Chunks,
    long: Chunks,
}

impl Payloads {
    /// The memory of all chunks.
    pub(super) const fn memory_bytes(&self) -> usize {
        self.short.memory_bytes + self.long.memory_bytes
    }

    /// Stores a copy of `payload`.
    pub(super) fn push(&mut self, payload: &[u8]) -> PayloadLocation {
        let len = payload.len();
        if len == 0 {
            return PayloadLocation::default();
        }
        if len >= LONG_BYTES {
            self.long.add(len);
            return self.long.push(payload);
        }
        let (used, capacity) = self.short.queue.back().map_or((0, 0), |last| (last.bytes.len(), last.bytes.capacity()));
        if used + len > capacity {
            self.short.add((2 * capacity).clamp(MIN_CHUNK_BYTES, MAX_CHUNK_BYTES).max(len));
        }
        self.short.push(payload)
    }

    /// Removes the oldest payload, which is at `place`. Its memory is freed with the last payload of its chunk.
    pub(super) fn remove(&mut self, place: PayloadLocation) {
        if !place.is_empty() {
            self.chunks_mut(place).remove(place);
        }
    }

    pub(super) fn get(&self, place: PayloadLocation) -> &[u8] {
        if place.is_empty() {
            return &[];
        }
        let chunks = if place.is_long() { &self.long } else { &self.short };
        &chunks.queue[chunks.index_of(place)].bytes[place.range()]
    }

    fn chunks_mut(&mut self, place: PayloadLocation) -> &mut Chunks {
        if place.is_long() { &mut self.long } else { &mut self.short }
    }
}

struct PayloadChunk {
    bytes: Vec<u8>,
    /// The number of payloads in this chunk that have not been removed yet.
    payloads: u32,
}

/// Chunks, oldest first.
#[derive(Default)]
struct Chunks {
    queue: VecDeque<PayloadChunk>,
    /// The number of the first chunk.
    first: u32,
    memory_bytes: usize,
}

impl Chunks {
    fn add(&mut self, capacity: usize) {
        let bytes = Vec::with_capacity(capacity);
        self.memory_bytes += bytes.capacity() + CHUNK_OVERHEAD_BYTES;
        self.queue.push_back(PayloadChunk { bytes, payloads: 0 });
    }

    /// Appends `payload` to the last chunk, which must have space for it.
    fn push(&mut self, payload: &[u8]) -> PayloadLocation {
        let index = self.queue.len() - 1;
        let PayloadChunk { bytes, payloads } = &mut self.queue[index];
        let offset = bytes.len() as u32;
        bytes.extend_from_slice(payload);
        *payloads += 1;
        PayloadLocation { chunk: self.first.wrapping_add(index as u32), offset, len: payload.len() as u32 }
    }

    fn remove(&mut self, place: PayloadLocation) {
        debug_assert_eq!(place.chunk, self.first, "expected the oldest payload");
        let oldest = &mut self.queue[0];
        oldest.payloads -= 1;
        if oldest.payloads == 0 {
            self.memory_bytes -= oldest.bytes.capacity() + CHUNK_OVERHEAD_BYTES;
            self.queue.pop_front();
            self.first = self.first.wrapping_add(1);
            if self.queue.capacity() > 4 * self.queue.len() + 4 {
                self.queue.shrink_to(2 * self.queue.len());
            }
        }
    }

    const fn index_of(&self, place: PayloadLocation) -> usize {
        place.chunk.wrapping_sub(self.first) as usize
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn payloads_stay_whole_until_they_are_removed(
            lens in prop::collection::vec(prop_oneof![0..40_usize, 0..3000_usize, Just(LONG_BYTES)], 0..300),
            kept in 1..50_usize,
        ) {
            let (mut payloads, mut stored) = (Payloads::default(), VecDeque::new());
            for (number, len) in lens.into_iter().enumerate() {
                let payload = vec![number as u8; len];
                stored.push_back((payloads.push(&payload), payload));
                if stored.len() > kept {
                    payloads.remove(stored.pop_front().expect("there is one").0);
                }
                for (place, payload) in &stored {
                    prop_assert_eq!(payloads.get(*place), payload);
                }
                // The bound allows for unused memory: the free end of the newest shared chunk, and removed payloads in
                // the oldest chunks.
                let needed: usize = stored.iter().map(|(_, payload)| payload.len()).sum();
                let chunks = payloads.short.queue.len() + payloads.long.queue.len();
                prop_assert!(chunks <= stored.len(), "a chunk without payloads is kept");
                let overhead = chunks * CHUNK_OVERHEAD_BYTES;
                prop_assert!(payloads.memory_bytes() <= 2 * needed + overhead + 2 * MAX_CHUNK_BYTES);
            }
            stored.drain(..).for_each(|(place, _)| payloads.remove(place));
            prop_assert_eq!(payloads.memory_bytes(), 0);
        }
    }
}

//! Keeps the buffers of large messages for later messages. The allocator would return the memory to the system after
//! each message, and then request every page again. A reused buffer still contains an old message, perhaps of another
//! client, so read only the bytes that you have written into it.

use std::time::{Duration, Instant};

use crate::connection::deadlines::DeadlineQueue;

/// The longest sleep of a worker that keeps buffers. The worker must wake to free the unused ones.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum total size of the buffers that a worker keeps for reuse.
const MAX_KEPT_BYTES: usize = 8 << 20;
/// The worker does not keep buffers below this size, because the allocator reuses small blocks of memory by itself.
pub(crate) const MIN_BYTES: usize = 128 << 10;

/// Buffers that no message uses now. Their length is their capacity, and their content has no meaning.
#[derive(Debug, Default)]
pub(crate) struct LargeBuffers {
    buffers: Vec<Vec<u8>>,
    kept_bytes: usize,
    was_used: bool,
}

impl LargeBuffers {
    /// Returns a buffer of at least `bytes`, and of at most four times as many.
    pub(crate) fn take(&mut self, bytes: usize) -> Vec<u8> {
        self.was_used = true;
        let fits = |buffer: &Vec<u8>| (bytes..=4 * bytes).contains(&buffer.len());
        match self.buffers.iter().position(fits) {
            Some(index) => {
                let buffer = self.buffers.swap_remove(index);
                self.kept_bytes -= buffer.len();
                buffer
            }
            None => vec![0; bytes],
        }
    }

    /// Keeps a buffer for later, if it is large and there is space.
    pub(crate) fn give(&mut self, mut buffer: Vec<u8>) {
        let bytes = buffer.capacity();
        if bytes >= MIN_BYTES && self.kept_bytes + bytes <= MAX_KEPT_BYTES {
            buffer.resize(bytes, 0);
            self.kept_bytes += bytes;
            self.buffers.push(buffer);
        }
    }

    /// Allocates a buffer for later, if there is space.
    pub(crate) fn add(&mut self, bytes: usize) {
        if self.kept_bytes + bytes <= MAX_KEPT_BYTES {
            self.give(vec![0; bytes]);
        }
    }

    /// When an idle worker must wake to call [`release_unused`](Self::release_unused).
    #[inline]
    pub(crate) fn next_check(&self, deadlines: &DeadlineQueue) -> Option<Instant> {
        (!self.buffers.is_empty()).then(|| deadlines.instant(deadlines.after(CHECK_INTERVAL)))
    }

    /// Frees all buffers if none was used since the last call. Returns whether some are left.
    pub(crate) fn release_unused(&mut self) -> bool {
        if !std::mem::take(&mut self.was_used) {
            self.buffers = Vec::new();
            self.kept_bytes = 0;
        }
        !self.buffers.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buffers_are_used_again_and_do_not_pile_up() {
        let mut buffers = LargeBuffers::default();
        let first = buffers.take(1 << 20);
        let place = first.as_ptr();
        buffers.give(first);
        let (larger, much_smaller, same) = (buffers.take(4 << 20), buffers.take(100 << 10), buffers.take(1 << 20));
        assert_ne!(larger.as_ptr(), place, "the buffer is too small");
        assert_ne!(much_smaller.as_ptr(), place, "the buffer is much too large");
        assert_eq!(same.as_ptr(), place);
        (0..100).for_each(|_| buffers.give(vec![0; 1 << 20]));
        assert_eq!(buffers.kept_bytes, MAX_KEPT_BYTES);
        buffers.give(vec![0; 100]);
        assert!(buffers.release_unused(), "they were used");
        assert!(!buffers.release_unused());
        assert_eq!(buffers.kept_bytes, 0);
    }
}

//! The server's own queues share a quarter of its memory. A queue may grow while it is smaller than the part of that
//! quarter that is still free. So one busy queue gets half of it, and always leaves space for the next one.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::budget::ServerMemory;

/// A queue updates the sum of all queues only in steps of this size, because all threads share that sum.
const STEP_BYTES: usize = 64 << 10;

/// A queue may hold this much, whatever the others hold.
const MIN_BYTES: usize = 1 << 20;

/// For the crates of Wingbeat: the size of one queue, which counts in the memory of its server until this is dropped.
#[derive(Debug, Default)]
pub struct QueueAccount {
    memory: ServerMemory,
    bytes: AtomicUsize,
}

/// For the crates of Wingbeat: counts an item in a [`QueueAccount`] until this is dropped.
#[derive(Debug)]
pub struct QueueCharge {
    account: Arc<QueueAccount>,
    bytes: usize,
}

impl QueueAccount {
    pub(super) fn new(memory: ServerMemory) -> Self {
        Self { memory, bytes: AtomicUsize::new(0) }
    }

    /// The size of the queue.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// The size at which the queue is full, while the other queues keep theirs.
    pub fn max_bytes(&self) -> usize {
        let other_bytes = self.memory.queued_bytes().saturating_sub(in_steps(self.bytes()));
        (self.memory.quarter_bytes().saturating_sub(other_bytes) / 2).max(MIN_BYTES)
    }

    /// Whether the queue must refuse the next item. A queue that is not full takes an item of any size.
    #[inline]
    pub fn is_full(&self) -> bool {
        let bytes = self.bytes();
        bytes >= MIN_BYTES && bytes >= self.max_bytes()
    }

    /// Counts `bytes` more, even if the queue is full.
    #[inline]
    pub fn add(&self, bytes: usize) {
        let before = self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.update_sum(before, before + bytes);
    }

    /// Undoes [`add`](Self::add).
    #[inline]
    pub fn remove(&self, bytes: usize) {
        let before = self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.update_sum(before, before - bytes);
    }

    /// Sets the size of a queue that counts its items itself.
    pub fn set(&self, bytes: usize) {
        self.update_sum(self.bytes.swap(bytes, Ordering::Relaxed), bytes);
    }

    /// Counts an item of `bytes` until the result is dropped. `None` if the queue is full.
    pub fn try_charge(self: &Arc<Self>, bytes: usize) -> Option<QueueCharge> {
        if self.is_full() {
            return None;
        }
        self.add(bytes);
        Some(QueueCharge { account: self.clone(), bytes })
    }

    #[inline]
    fn update_sum(&self, before: usize, after: usize) {
        if in_steps(before) != in_steps(after) {
            // If the queue has shrunk, the subtraction wraps around, and the cast turns it into a negative change.
            self.memory.change_queued(in_steps(after).wrapping_sub(in_steps(before)).cast_signed());
        }
    }
}

/// Rounds `bytes` down to a multiple of `STEP_BYTES`.
#[inline]
fn in_steps(bytes: usize) -> usize {
    bytes / STEP_BYTES * STEP_BYTES
}

impl Drop for QueueAccount {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl Drop for QueueCharge {
    fn drop(&mut self) {
        self.account.remove(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_queue_leaves_space_for_the_next_and_all_fit_into_a_quarter() {
        let memory = ServerMemory::new(1 << 30);
        let queues = [(); 7].map(|()| {
            let queue = memory.queue();
            while !queue.is_full() {
                queue.add(1 << 10);
            }
            queue
        });
        assert_eq!(queues.each_ref().map(|queue| queue.bytes() >> 20), [128, 64, 32, 16, 8, 4, 2]);
        assert_eq!(memory.queued_bytes(), 254 << 20);
        drop(queues);
        assert_eq!(memory.queued_bytes(), 0);
    }

    #[test]
    fn a_queue_of_a_small_server_takes_one_item_of_any_size() {
        let queue = Arc::new(ServerMemory::new(16 << 20).queue());
        let large = queue.try_charge(64 << 20);
        assert!(large.is_some() && queue.try_charge(1).is_none());
        drop(large);
        assert_eq!(queue.bytes(), 0);
    }
}

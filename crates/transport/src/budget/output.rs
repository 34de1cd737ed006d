//! Counts the memory of one worker's output. Any thread may free such memory, because a long-poll session keeps its
//! messages until its client has received them.
//!
//! Each worker has one `OutputLedger`, which adds up its `Charge`s. A broadcast that many clients wait for is kept and
//! charged only once, as a `StoredFrame`. This file only counts. `worker/budget.rs` enforces the limit, by ending
//! clients that are behind; `Arrears` says how far.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use slab::Slab;

/// The memory of a frame or chunk besides its bytes, roughly.
pub(crate) const OVERHEAD_BYTES: usize = 128;

#[derive(Debug, Default)]
pub(crate) struct OutputLedger {
    /// The sum of all [`Charge`]s.
    bytes: AtomicUsize,
    /// The stored frames by the address of their bytes, so that each frame is counted once.
    frames: Mutex<HashMap<usize, Weak<StoredFrame>>>,
    /// The size of the frame that does not count against the budget, or 0; see [`share`](Self::share).
    exempt_bytes: AtomicUsize,
    pub(crate) sessions: Mutex<Slab<Weak<dyn KeepsOutput>>>,
    /// The sum of all [`CopiedOutput`].
    copied_bytes: AtomicUsize,
    budget_bytes: usize,
}

/// Memory that counts in the worker's budget until this value is dropped.
#[derive(Debug)]
pub(crate) struct Charge {
    pub(crate) ledger: Arc<OutputLedger>,
    bytes: usize,
}

/// The bytes that a long-poll session or a stream of server-sent events has copied out of the worker's store.
#[derive(Debug)]
pub(crate) struct CopiedOutput {
    ledger: Arc<OutputLedger>,
    bytes: usize,
}

/// A frame, or the end of one, that several connections and sessions may wait for.
#[derive(Debug)]
pub(crate) struct StoredFrame {
    pub(crate) bytes: Bytes,
    /// The size of the payload in the response to a poll, which all sessions need.
    pub(crate) polled_bytes: OnceLock<usize>,
    is_exempt: AtomicBool,
    charge: Charge,
}

/// How far a connection or a long-poll session is behind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrears {
    /// How long its client has read nothing.
    pub(crate) silence: Duration,
    /// Whether its client has read anything since it fell behind.
    pub(crate) has_read: bool,
    /// The bytes that its client has yet to read.
    pub(crate) bytes: usize,
    /// Its part of the budget: each piece of its memory is divided by the number of clients that wait for that piece.
    pub(crate) charged_bytes: usize,
}

/// A long-poll session, as the budget of its worker sees it. The session registers itself in `OutputLedger::sessions`.
/// A worker that exceeds its budget calls `arrears` to choose among its clients, and `end_for_output` on a chosen one.
pub(crate) trait KeepsOutput: Send + Sync {
    /// `None` if the session keeps nothing that counts.
    fn arrears(&self, now: Instant) -> Option<Arrears>;

    /// Ends the session, and frees its messages.
    fn end_for_output(&self);
}

impl OutputLedger {
    pub(crate) fn new(budget_bytes: usize) -> Arc<Self> {
        Arc::new(Self { budget_bytes, ..Self::default() })
    }

    #[inline]
    pub(crate) fn used_bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn exempt_bytes(&self) -> usize {
        self.exempt_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn charge(self: &Arc<Self>, bytes: usize) -> Charge {
        let mut charge = Charge { ledger: self.clone(), bytes: 0 };
        charge.set(bytes);
        charge
    }

    /// Stores `frame`, unless it is stored already. One very large broadcast at a time is exempt from the budget,
    /// because only the end of all its receivers would free it.
    pub(crate) fn share(self: &Arc<Self>, frame: &Bytes) -> Arc<StoredFrame> {
        let mut frames = self.frames.lock();
        let known = frames.entry(frame.as_ptr().addr()).or_default();
        if let Some(stored) = known.upgrade() {
            let is_very_large = frame.len() > self.budget_bytes / 4;
            if is_very_large && self.exempt_bytes() == 0 {
                self.exempt_bytes.store(frame.len(), Ordering::Relaxed);
                stored.is_exempt.store(true, Ordering::Relaxed);
            }
            return stored;
        }
        let charge = self.charge(frame.len() + OVERHEAD_BYTES);
        let stored = Arc::new(StoredFrame {
            bytes: frame.clone(),
            polled_bytes: OnceLock::new(),
            is_exempt: false.into(),
            charge,
        });
        *known = Arc::downgrade(&stored);
        stored
    }
}

impl StoredFrame {
    /// The part of the budget that each of the frame's `receivers` takes for it.
    pub(crate) fn charged_bytes(&self, receivers: usize) -> usize {
        if self.is_exempt.load(Ordering::Relaxed) { 0 } else { self.bytes.len() / receivers }
    }
}

impl Charge {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn set(&mut self, bytes: usize) {
        if bytes != self.bytes {
            // If the charge shrinks, the difference wraps around, and adding it subtracts.
            self.ledger.bytes.fetch_add(bytes.wrapping_sub(self.bytes), Ordering::Relaxed);
            self.bytes = bytes;
        }
    }
}

impl CopiedOutput {
    pub(crate) fn new(ledger: &Arc<OutputLedger>) -> Self {
        Self { ledger: ledger.clone(), bytes: 0 }
    }

    pub(crate) fn set(&mut self, bytes: usize) {
        if bytes != self.bytes {
            self.ledger.copied_bytes.fetch_add(bytes.wrapping_sub(self.bytes), Ordering::Relaxed);
            self.bytes = bytes;
        }
    }

    /// Whether each client should copy only a little, and leave the rest in the store, where all receivers share it.
    pub(crate) fn is_scarce(&self) -> bool {
        self.ledger.copied_bytes.load(Ordering::Relaxed) >= self.ledger.budget_bytes / 8
    }
}

impl Drop for CopiedOutput {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl Drop for StoredFrame {
    fn drop(&mut self) {
        if *self.is_exempt.get_mut() {
            self.charge.ledger.exempt_bytes.store(0, Ordering::Relaxed);
        }
        // The worker may have stored the same frame again while another thread was dropping this one.
        if let Entry::Occupied(known) = self.charge.ledger.frames.lock().entry(self.bytes.as_ptr().addr())
            && known.get().strong_count() == 0
        {
            known.remove();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_counts_once_and_until_its_last_receiver_has_it() {
        let ledger = OutputLedger::new(0);
        let frame = Bytes::from(vec![1; 100_000]);
        let mut shares: Vec<_> = (0..10).map(|_| ledger.share(&frame.clone())).collect();
        shares.truncate(1);
        assert_eq!(ledger.used_bytes(), 100_000 + OVERHEAD_BYTES);
        shares.clear();
        assert_eq!((ledger.used_bytes(), ledger.frames.lock().len()), (0, 0));
    }
}

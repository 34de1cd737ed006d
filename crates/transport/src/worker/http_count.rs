//! Counts the connections that hyper serves for a worker.
//!
//! The worker publishes this count with its statistics, so it must be woken when a connection ends. But a client may
//! open a connection for each request, and a wake-up for each would be costly. So after each publication, only the
//! first connection that ends wakes the worker.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

#[derive(Debug, Default)]
pub(crate) struct HttpCount {
    open: AtomicU64,
    /// The worker will publish the count again without a further wake-up.
    is_due: AtomicBool,
}

impl HttpCount {
    pub(crate) fn add(&self) {
        self.open.fetch_add(1, Ordering::SeqCst);
    }

    /// Records that a connection has ended. Returns whether the caller must wake the worker.
    pub(crate) fn remove(&self) -> bool {
        self.open.fetch_sub(1, Ordering::SeqCst);
        !self.is_due.swap(true, Ordering::SeqCst)
    }

    pub(crate) fn open(&self) -> u64 {
        self.open.load(Ordering::SeqCst)
    }

    /// Returns the count for the statistics. After this call, the next connection that ends wakes the worker again.
    pub(crate) fn publish(&self) -> u64 {
        self.is_due.store(false, Ordering::SeqCst);
        self.open()
    }
}

//! Counts the connections that hyper serves for a worker. A backend may open one for each call, so only the first that
//! ends after the worker has published its statistics wakes the worker.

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

    /// Returns whether the caller must wake the worker.
    pub(crate) fn remove(&self) -> bool {
        self.open.fetch_sub(1, Ordering::SeqCst);
        !self.is_due.swap(true, Ordering::SeqCst)
    }

    pub(crate) fn open(&self) -> u64 {
        self.open.load(Ordering::SeqCst)
    }

    /// Returns the count for the statistics.
    pub(crate) fn publish(&self) -> u64 {
        self.is_due.store(false, Ordering::SeqCst);
        self.open()
    }
}

//! A limit on the memory of all connections with context takeover together. A server calls `fit` before it answers the
//! handshake: its answer must contain the parameters that `fit` returns.

use alloc::sync::Arc;
use core::sync::atomic::{AtomicUsize, Ordering};

use super::negotiate::DeflateParams;
use crate::connection::Role;

/// A memory limit for all connections that use context takeover. It can be shared between threads.
///
/// When the budget is used up, new connections open without context takeover. They still compress messages, but not as
/// well.
///
/// Each connection reserves the most memory its compression state can use, from the handshake until it closes, fails or
/// is dropped.
#[derive(Debug)]
pub struct DeflateBudget {
    free_bytes: AtomicUsize,
}

impl DeflateBudget {
    /// Creates a budget of `max_bytes`.
    pub const fn new(max_bytes: usize) -> Self {
        Self { free_bytes: AtomicUsize::new(max_bytes) }
    }

    /// Returns the number of bytes that aren't reserved.
    pub fn free_bytes(&self) -> usize {
        self.free_bytes.load(Ordering::Relaxed)
    }

    /// Reserves `bytes` until the grant is dropped, or returns `None` if there isn't enough left.
    pub fn take(self: &Arc<Self>, bytes: usize) -> Option<DeflateGrant> {
        let left = |free: usize| free.checked_sub(bytes);
        self.free_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, left).ok()?;
        Some(DeflateGrant { budget: Arc::clone(self), bytes })
    }

    /// Reserves the memory that a server needs for a connection with `params`.
    ///
    /// If there isn't enough left, this method returns the parameters without context takeover, which a server is
    /// always allowed to decline (RFC 7692 §7.1.1). Pass both results to
    /// [`Connection::set_deflate`](crate::Connection::set_deflate).
    pub fn fit(self: &Arc<Self>, params: DeflateParams) -> (DeflateParams, Option<DeflateGrant>) {
        match params.takeover_bytes(Role::Server) {
            0 => (params, None),
            bytes => match self.take(bytes) {
                Some(grant) => (params, Some(grant)),
                None => (params.without_takeover(), None),
            },
        }
    }
}

/// Memory reserved from a [`DeflateBudget`]. Dropping it frees the memory for other connections.
#[derive(Debug)]
pub struct DeflateGrant {
    budget: Arc<DeflateBudget>,
    bytes: usize,
}

impl Drop for DeflateGrant {
    fn drop(&mut self) {
        self.budget.free_bytes.fetch_add(self.bytes, Ordering::Relaxed);
    }
}

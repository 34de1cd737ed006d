//! A limit on the memory of all connections with context takeover together. A server calls `fit` before it answers the
//! handshake: its answer must contain the parameters that `fit` returns.

use alloc::sync::Arc;
use core::sync::atomic::{AtomicUsize, Ordering};

use super::negotiate::DeflateParams;
use crate::connection::Role;

/// A limit on the memory of all connections with context takeover, shared between threads. When it is used up, new
/// connections open without takeover: they still compress, but less well.
///
/// A connection reserves the maximum memory of its compression state, from the handshake until it is closed, has failed
/// or is dropped.
#[derive(Debug)]
pub struct DeflateBudget {
    free_bytes: AtomicUsize,
}

impl DeflateBudget {
    /// A budget of `max_bytes`.
    pub const fn new(max_bytes: usize) -> Self {
        Self { free_bytes: AtomicUsize::new(max_bytes) }
    }

    /// Bytes that are not reserved.
    pub fn free_bytes(&self) -> usize {
        self.free_bytes.load(Ordering::Relaxed)
    }

    /// Reserves `bytes` until the grant is dropped. `None` if fewer are free.
    pub fn take(self: &Arc<Self>, bytes: usize) -> Option<DeflateGrant> {
        let left = |free: usize| free.checked_sub(bytes);
        self.free_bytes.fetch_update(Ordering::Relaxed, Ordering::Relaxed, left).ok()?;
        Some(DeflateGrant { budget: Arc::clone(self), bytes })
    }

    /// For servers: reserves the memory that `params` need. If too little is free, returns them without context
    /// takeover, which a server may always refuse (RFC 7692 §7.1.1). Pass both results to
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

//! The ids of workers and connections. A worker's slab uses the index of a closed connection again, so always compare
//! the generation, too: otherwise a message could reach another client.

use std::fmt;

/// The ID of a worker, from 0 to [`Workers::len`](crate::workers::Workers::len) - 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WorkerId(pub(crate) u16);

impl WorkerId {
    /// Returns the worker's index, starting at 0.
    #[must_use]
    pub fn index(self) -> usize {
        usize::from(self.0)
    }
}

/// The ID of a connection. A worker reuses an ID only after 2^32 more connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId {
    pub(crate) index: u32,
    pub(crate) generation: u32,
    pub(crate) worker: WorkerId,
}

impl ConnectionId {
    /// Returns the worker to which the connection belongs.
    #[must_use]
    pub fn worker(self) -> WorkerId {
        self.worker
    }
}

/// Formats the ID in a short form for logs: worker, index and generation.
impl fmt::Display for ConnectionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.worker.0, self.index, self.generation)
    }
}

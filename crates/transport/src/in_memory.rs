//! In-memory connections that need no network socket, for tests and for transports such as long polling.
//!
//! [`memory()`] creates both ends. Pass the [`MemoryStream`] to [`Workers::open`](crate::workers::Workers::open), and
//! act as the client through the [`MemoryClient`].

pub use crate::stream::memory::{MemoryClient, MemoryStream, memory};
pub use crate::stream::memory_limits::MemoryLimits;

//! The threads that run connections, and tools for tasks that run alongside them.
//!
//! Each connection belongs to one worker. A worker runs a loop, and each iteration of that loop is a [`Turn`]. Any
//! thread can reach the workers through [`Workers`], for example to send one message to many connections.
//! [`Signals`] tells you when to start a shutdown.

pub use crate::id::{ConnectionId, WorkerId};
pub use crate::mount::direct::OpenError;
pub use crate::system::{Signal, Signals};
pub use crate::worker::turn::Turn;
pub use crate::worker::workers::Workers;

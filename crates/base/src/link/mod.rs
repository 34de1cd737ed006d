//! What the kernel knows about the peer of a TCP connection. The server and the clients use it to tell a lost link from
//! a peer that is only slow or busy. The module `outgoing` opens connections.

#[cfg(feature = "runtime")]
pub mod outgoing;
#[cfg(feature = "runtime")]
mod system;
mod watch;

use core::time::Duration;

#[cfg(feature = "runtime")]
pub use self::system::delivery;
pub use self::watch::LinkWatch;

/// The progress of the delivery to a peer. After the last write, megabytes may still wait in the send buffer, and no
/// event reports when they are delivered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeliveryProgress {
    /// Bytes that the peer has not acknowledged.
    pub waiting: u32,
    /// A count of bytes that changes when the peer acknowledges some.
    pub acknowledged: u64,
    /// Time since the peer's last acknowledgement, even if that acknowledged nothing new. Zero if it is not known.
    pub silence: Duration,
    /// Time since the peer's last data has arrived. Zero if it is not known.
    pub input_silence: Duration,
    /// The peer's system has offered space for more output. `false` if that is not known.
    pub is_window_open: bool,
}

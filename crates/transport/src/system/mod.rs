//! All that differs between operating systems, behind one set of names. No other file of this crate names a system.
//!
//! | | Linux | macOS and the BSDs | Windows |
//! |---|---|---|---|
//! | finds ready sockets | epoll | kqueue | tokio's driver |
//! | spreads connections over workers | the kernel | a thread | a thread |
//! | knows what a peer has received | `sock_diag`, else the send queue | the send queue | no |
//! | tells a lost link from a slow reader | `sock_diag` | no | no |
//! | limits the unsent bytes of a socket | yes | no | no |
//! | limits the time for an acknowledgement | yes | no | no |
//! | calls handlers at `process::exit` | yes | yes | no |

mod exit;
mod input;
mod memory_limit;
mod open_files;
mod signals;
#[cfg_attr(unix, path = "unix/mod.rs")]
#[cfg_attr(windows, path = "windows/mod.rs")]
mod this;

#[cfg(not(any(unix, windows)))]
compile_error!("the server needs Unix or Windows; in a browser, depend only on `wingbeat-channels-client`");

pub(crate) use wingbeat_base::link::DeliveryProgress;

pub(crate) use self::exit::EXIT_CALLS_HANDLERS;
pub use self::exit::at_exit;
pub(crate) use self::input::ReadOutcome;
pub(crate) use self::memory_limit::{machine_memory, memory_limit};
pub use self::open_files::raise_open_files_limit;
pub use self::signals::{Signal, Signals};
pub(crate) use self::this::{
    Acceptor, Events, LocalStream, Poller, Readiness, Socket, balances_listeners, open_files_limit, prepare_listener,
};

/// The number of connections that may wait to be accepted, per listening socket.
pub(crate) const BACKLOG: i32 = 1024;

/// A socket has become ready. Readiness is edge-triggered: see [`ReadOutcome`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadinessEvent {
    /// The number with which the socket was registered.
    pub(crate) token: usize,
    pub(crate) is_readable: bool,
    pub(crate) is_writable: bool,
    /// The peer has closed its sending side, or the socket has failed. A short read does not reveal that, so the worker
    /// must read again.
    pub(crate) has_ended: bool,
}

/// How much a stream has sent. Unlike [`DeliveryProgress`], this takes at most one system call.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SentBytes {
    /// The bytes that the stream has accepted, modulo 2^32. Zero if they are not counted.
    pub(crate) written: u32,
    /// Those of them that the peer has not acknowledged. Zero if that is not known.
    pub(crate) unacknowledged: u32,
    /// Whether the system has told `unacknowledged`.
    pub(crate) has_acknowledgements: bool,
}

impl SentBytes {
    pub(crate) fn acknowledged(self) -> u32 {
        self.written.wrapping_sub(self.unacknowledged)
    }
}

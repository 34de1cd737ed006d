//! What a connection has for the log. The worker writes these lines, because only the handler knows the client's id.

use std::net::SocketAddr;

use crate::connection::life::Timer;
use crate::id::ConnectionId;

/// A log line that waits until the handler can be asked for the client's socket id.
pub(crate) struct PendingLine {
    pub(crate) id: ConnectionId,
    pub(crate) peer: Option<SocketAddr>,
    pub(crate) event: ClientEvent,
}

pub(crate) enum ClientEvent {
    /// The throttle allows one line a second for each limit.
    Limit {
        limit: &'static str,
        suppressed: u64,
    },
    FullOutput {
        messages: u64,
    },
    Timeout(Timer),
    Violation(String),
    /// The server has sent its Close. The handler writes this line, if it wants one.
    Closing,
}

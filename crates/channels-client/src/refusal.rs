//! The status with which a server refuses a connection, on both transports.

use crate::error::SocketError;
use crate::long_poll::NoSession;
use crate::system;

impl SocketError {
    /// Returns the HTTP status with which the server rejected a WebSocket or a long-poll session, such as 403 for a bad
    /// token. Returns `None` for other errors, and for a WebSocket in a browser, which hides the status.
    #[must_use]
    pub fn status(&self) -> Option<u16> {
        let Self::Connect(error) = self else { return None };
        match error.downcast_ref::<NoSession>() {
            Some(refusal) => Some(refusal.status),
            None => system::refusal_status(error),
        }
    }
}

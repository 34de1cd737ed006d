//! Why a client has no connection, whether it reconnects by default, and how it ended.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use wingbeat_base::escaped::Escaped;

use crate::error::ConnectError;
use crate::websocket::end::WebSocketEnd;

wingbeat_base::debug_as_sentence!(End);

/// Why a client has no connection.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Reason {
    /// The connection ended.
    Closed(WebSocketEnd),
    /// A connection attempt failed.
    Failed(Arc<ConnectError>),
    /// A callback called [`fail_login`](super::ClientContext::fail_login) with this cause.
    LoginFailed(String),
    /// The login did not finish within the timeout that you passed to
    /// [`begin_login`](super::ClientContext::begin_login).
    LoginTimedOut(Duration),
}

impl Reason {
    /// Returns the error, if a connection attempt failed.
    #[must_use]
    pub fn connect_error(&self) -> Option<&ConnectError> {
        match self {
            Self::Closed(_) | Self::LoginFailed(_) | Self::LoginTimedOut(_) => None,
            Self::Failed(error) => Some(error),
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Closed(closed) => closed.fmt(f),
            Self::Failed(error) => error.fmt(f),
            Self::LoginFailed(cause) => write!(f, "the login failed: {}", Escaped(cause)),
            Self::LoginTimedOut(timeout) => write!(f, "the login took longer than {timeout:?}"),
        }
    }
}

/// Two `Failed` reasons are equal if they come from the same attempt.
impl PartialEq for Reason {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Closed(one), Self::Closed(other)) => one == other,
            (Self::Failed(one), Self::Failed(other)) => Arc::ptr_eq(one, other),
            (Self::LoginFailed(one), Self::LoginFailed(other)) => one == other,
            (Self::LoginTimedOut(one), Self::LoginTimedOut(other)) => one == other,
            _ => false,
        }
    }
}

impl Eq for Reason {}

/// Describes a lost connection or a failed connection attempt. It is passed to
/// [`handle_disconnect`](super::Client::handle_disconnect).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Disconnected {
    /// Why there is no connection.
    pub reason: Reason,
    /// The number of the next attempt, starting at 1. The count resets after a connection that logged in or needed no
    /// login.
    pub attempt: u32,
    /// The recommended delay before the next attempt.
    ///
    /// The delay is random, and grows until a connection has lasted 5 s (see [`Backoff`](crate::Backoff)). If the
    /// server responded with [`Retry-After`](ConnectError::retry_after), the delay includes that time.
    pub delay: Duration,
    /// Whether the application has called `close`, even if the connection was already ending for another reason.
    pub(crate) is_close_requested: bool,
}

impl Disconnected {
    /// Returns the recommended action, which is to reconnect after [`delay`](Self::delay) unless your code closed the
    /// connection. [`PersistentWebSocket`](crate::PersistentWebSocket) follows the same rule.
    ///
    /// The client keeps trying regardless of the close code, HTTP status or certificate error. A server can cause any
    /// of these temporarily, for example during a deploy or while its login service is down.
    #[must_use]
    pub const fn advice(&self) -> Next {
        if self.is_close_requested { Next::Stop } else { self.retry() }
    }

    /// Returns [`Next::Reconnect`] with [`delay`](Self::delay), regardless of why the connection ended.
    ///
    /// Unlike [`advice`](Self::advice), this reconnects even after your code has closed the connection.
    #[must_use]
    pub const fn retry(&self) -> Next {
        Next::Reconnect(self.delay)
    }
}

/// What a client does after losing its connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Connect again after this delay.
    Reconnect(Duration),
    /// Stop the client.
    Stop,
}

/// How a client ended.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum End {
    /// The client stopped. The reason says how its last connection ended, or why its last attempt failed.
    Stopped(Reason),
    /// A callback panicked with this message. The server received a Close frame with 1011.
    Panicked(String),
}

impl End {
    /// Returns the error, if the client stopped after a failed connection attempt.
    #[must_use]
    pub fn connect_error(&self) -> Option<&ConnectError> {
        match self {
            Self::Stopped(reason) => reason.connect_error(),
            Self::Panicked(_) => None,
        }
    }
}

impl std::error::Error for End {}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stopped(reason) => reason.fmt(f),
            Self::Panicked(message) => write!(f, "a callback panicked: {message}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_websocket::CloseCode;

    use super::*;
    use crate::EndCause;

    fn closed(code: u16, cause: EndCause) -> Reason {
        let frame = wingbeat_websocket::CloseFrame::new(CloseCode::new(code).unwrap(), "between us");
        Reason::Closed(WebSocketEnd::new(cause, Some(&frame), frame.code()))
    }

    #[test]
    fn ws_c10_display_leaves_out_the_reason_of_a_close() {
        let closed = closed(4000, EndCause::Peer);
        assert_eq!(closed.to_string(), "the server closed with 4000");
        assert_eq!(End::Stopped(closed).to_string(), "the server closed with 4000");
    }
}

//! Why a request failed, and why a connection was lost.

use std::sync::Arc;
use std::time::Duration;

use crate::error::ConnectError;
use crate::websocket::end::WebSocketEnd;

wingbeat_base::debug_as_sentence!(RequestError);

/// Why a request failed, or a WebSocket could not be opened.
#[derive(Clone, thiserror::Error)]
#[non_exhaustive]
pub enum RequestError {
    /// The request is invalid, or its body contradicts its headers, for example `Content-Length`. The call has sent
    /// nothing.
    #[error("the request cannot be sent: {0}")]
    Invalid(String),
    /// The queue of requests has reached [`max_waiting_requests`](super::ConnectionOptions::with_max_waiting_requests).
    /// Nothing was sent. During an outage, this variant contains the last error.
    #[error("the request queue is full: {} requests are waiting{}", .0, because(.1.as_deref()))]
    TooManyWaiting(usize, Option<Arc<ConnectError>>),
    /// No connection or free stream became available within [`wait_timeout`](super::ConnectionOptions::wait_timeout).
    /// The server has not processed the request. During an outage, this variant contains the last error.
    #[error("no connection was available within {:?}{}", .0, because(.1.as_deref()))]
    NotUp(Duration, Option<Arc<ConnectError>>),
    /// Your code closed the connection, or the client has given up on reconnecting. In the second case, this variant
    /// contains the last error.
    #[error("the connection is closed{}", because(.0.as_deref()))]
    Over(Option<Arc<ConnectError>>),
    /// The HTTP/1.1 connection became a WebSocket or a [`Tunnel`](super::Tunnel), and cannot carry other requests.
    #[error("the connection was upgraded: over HTTP/1.1 it cannot carry other requests")]
    Taken,
    /// The connection was lost. The server may have received the request.
    #[error("the connection was lost: {0}")]
    Lost(String),
    /// The server reset this stream with an HTTP/2 error code (RFC 9113 §7).
    #[error("the server reset the stream: {0}")]
    Reset(h2::Reason),
    /// The server did not respond, or did not read the request, within this time. The request is canceled.
    #[error("the server did not respond within {0:?}")]
    TimedOut(Duration),
    /// The body of the response exceeds [`max_body_bytes`](super::ConnectionOptions::with_max_body_bytes). The request
    /// is canceled.
    #[error("the body is larger than {0} bytes")]
    TooLarge(usize),
}

impl RequestError {
    /// Whether another attempt can succeed without a change on this side.
    pub(crate) const fn is_transient(&self) -> bool {
        match self {
            Self::Invalid(_) | Self::Over(_) | Self::Taken | Self::TooLarge(_) => false,
            Self::TooManyWaiting(..) | Self::NotUp(..) | Self::Lost(_) | Self::Reset(_) | Self::TimedOut(_) => true,
        }
    }
}

fn because(cause: Option<&ConnectError>) -> String {
    cause.map(|error| format!(": {error}")).unwrap_or_default()
}

/// Why a connection was lost.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Lost {
    /// The server closed the connection.
    #[error("the server closed the connection")]
    HungUp,
    /// The server accepts no new requests on this connection (GOAWAY). Running requests and WebSockets continue for as
    /// long as the server serves them; waiting requests use the next connection.
    #[error("the server accepts no new requests on this connection")]
    GoAway,
    /// The server did not answer an HTTP/2 Ping.
    #[error("the server did not answer a Ping")]
    Silent,
    /// The HTTP/1.1 connection had become a WebSocket, and that ended.
    #[error("the WebSocket on the connection ended: {0}")]
    WebSocket(WebSocketEnd),
    /// The application canceled a request over HTTP/1.1, which is only possible by closing the connection.
    #[error("a request was cancelled")]
    Cancelled,
    /// The operating system or TLS reported an error, or the server violated HTTP.
    #[error("{0}")]
    Broken(String),
}

impl Lost {
    /// Whether a healthy server and client can end a connection in this way.
    pub(super) const fn is_orderly(&self) -> bool {
        match self {
            Self::HungUp | Self::GoAway | Self::Cancelled => true,
            Self::WebSocket(end) => end.is_clean,
            Self::Silent | Self::Broken(_) => false,
        }
    }
}

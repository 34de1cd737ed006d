//! The events of a connection. The application receives the main changes as `Event`s. An observer, which is an optional
//! callback, gets all details as `ObserverEvent`s.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, Request, Response};
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;
use wingbeat_websocket::hooks::redact::Redacted;
use wingbeat_websocket::{Direction, RawFrame};

use super::error::Lost;
use crate::error::{ConnectError, Step};
use crate::websocket::end::WebSocketEnd;

/// Identifies one request or WebSocket of a [`Connection`](super::Connection). IDs are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub(super) u64);

/// The HTTP version that a connection uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Protocol {
    /// HTTP/1.1: one request at a time.
    Http1,
    /// HTTP/2: many concurrent requests.
    Http2,
}

/// A change in a connection's state, returned by [`Events::recv`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Event {
    /// The connection is open. Waiting requests are sent now.
    Up(Protocol),
    /// The connection was lost.
    Down {
        /// The reason.
        reason: Lost,
        /// The requests and WebSockets that ended with the connection, the oldest first. Their callers receive an
        /// error. They are not sent again.
        killed: Vec<StreamId>,
        /// The delay before the next attempt, or `None` if the client has given up. If a working connection ended
        /// normally, the client skips the rest of the delay as soon as a request is waiting.
        retry_in: Option<Duration>,
    },
    /// A connection attempt failed.
    Failed {
        /// The reason.
        error: Arc<ConnectError>,
        /// The delay before the next attempt, or `None` if the client has given up.
        retry_in: Option<Duration>,
    },
}

/// Receives the [events](Event) of a connection.
///
/// The queue holds up to 64 unread events. After that, the oldest are dropped.
#[derive(Debug)]
pub struct Events(pub(super) broadcast::Receiver<Event>);

/// The number of events that may wait to be read.
pub(super) const MAX_EVENTS: usize = 64;

impl Events {
    /// Waits for the next event. Returns `None` when the connection is closed permanently. This method is cancel-safe.
    pub async fn recv(&mut self) -> Option<Event> {
        loop {
            match self.0.recv().await {
                Ok(event) => return Some(event),
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return None,
            }
        }
    }
}

/// An event on a connection or one of its requests, passed to an [observer](super::ConnectionOptions::with_observer).
/// Headers and frames are passed unchanged, including any secrets, but the `Debug` output omits the secrets in headers
/// and URLs.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum ObserverEvent<'a> {
    /// This step of connecting is starting.
    Step(Step),
    /// The connection is open.
    Up(Protocol),
    /// This request is being sent. The event repeats if the client retries a request that the server didn't process.
    Request(StreamId, &'a Request<()>),
    /// The head of a response or interim response (1xx) arrived. If the response accepts a WebSocket or tunnel, the
    /// WebSocket or tunnel is open now.
    Response(StreamId, &'a Response<()>),
    /// This many bytes of a body arrived.
    Data(StreamId, usize),
    /// Trailers arrived.
    Trailers(StreamId, &'a HeaderMap),
    /// A complete WebSocket frame was received, or was accepted by the socket for sending.
    Frame(StreamId, Direction, &'a RawFrame<'a>),
    /// A WebSocket has ended.
    WebSocketClosed(StreamId, &'a WebSocketEnd),
    /// A request or WebSocket is finished, canceled or failed. This is its last event.
    End(StreamId),
    /// The connection was lost, and with it these requests and WebSockets.
    Down(&'a Lost, &'a [StreamId]),
    /// A connection attempt failed.
    Failed(&'a ConnectError),
    /// The connection is closed permanently.
    Over,
}

impl fmt::Debug for ObserverEvent<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut write = |name, fields: &[&dyn fmt::Debug]| {
            let mut tuple = f.debug_tuple(name);
            for field in fields {
                tuple.field(field);
            }
            tuple.finish()
        };
        match self {
            Self::Step(step) => write("Step", &[step]),
            Self::Up(protocol) => write("Up", &[protocol]),
            Self::Request(id, request) => write("Request", &[id, &Redacted::Request(request)]),
            Self::Response(id, response) => write("Response", &[id, &Redacted::Response(response)]),
            Self::Data(id, bytes) => write("Data", &[id, bytes]),
            Self::Trailers(id, trailers) => write("Trailers", &[id, &Redacted::ResponseHeaders(trailers)]),
            Self::Frame(id, direction, frame) => write("Frame", &[id, direction, frame]),
            Self::WebSocketClosed(id, end) => write("WebSocketClosed", &[id, end]),
            Self::End(id) => write("End", &[id]),
            Self::Down(lost, killed) => write("Down", &[lost, killed]),
            Self::Failed(error) => write("Failed", &[error]),
            Self::Over => write("Over", &[]),
        }
    }
}

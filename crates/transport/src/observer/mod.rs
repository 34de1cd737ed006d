//! Tools for watching what a server does.
//!
//! An [`Observer`] sees every handshake, frame and close, and [`Stats`] has the totals. [`Redaction`] controls which
//! secrets are masked in logs and for observers.

pub(crate) mod limits;
#[cfg(feature = "metrics")]
pub(crate) mod metrics;
pub(crate) mod redaction;
pub(crate) mod stats;
pub(crate) mod watch;

use std::net::SocketAddr;
use std::time::Instant;

use http::uri::Scheme;
use http::{HeaderMap, Method, StatusCode, Version, header};
use wingbeat_websocket::{Opcode, ProtocolError, RawFrame};

use crate::closed::Closed;
use crate::id::ConnectionId;

pub use crate::observer::redaction::Redaction;
pub use crate::observer::stats::Stats;
pub use wingbeat_websocket::Direction;

/// Receives the events of all connections on a server.
///
/// Register it with [`Server::with_observer`](crate::Server::with_observer). For channel joins and pushes, use
/// `wingbeat::channels::Observer` instead.
///
/// The callbacks run on worker threads, so they must not block. Copy any data that you want to keep. If a callback
/// panics, the observer receives no more events from that worker. The server copies every frame for an observer, so
/// remove it before you run benchmarks.
///
/// Secrets in URLs and headers are [masked](Redaction), but payloads aren't.
///
/// # Order of events
///
/// A connection's events arrive in the order they happened on the wire. An incoming frame is reported once it's
/// complete, before the handler receives it. An outgoing frame is reported once the TCP socket has accepted all of it.
/// Frames that were queued but then dropped, or lost when the connection ended, aren't reported.
#[allow(unused_variables)]
pub trait Observer: Send + Sync + 'static {
    /// Called when a connection opens, with a 101 response or a 200 over HTTP/2. `exchange` includes the connection's
    /// ID.
    fn handle_open(&self, exchange: &Exchange<'_>) {}

    /// Called when a request for a mount is rejected or can't be read.
    fn handle_refusal(&self, exchange: &Exchange<'_>) {}

    /// Called for each frame that is received or sent.
    fn handle_frame(&self, connection: ConnectionId, frame: &Frame<'_>) {}

    /// Called when the peer violates the protocol or exceeds a limit. The cause is usually the last incoming frame
    /// reported.
    fn handle_violation(&self, connection: ConnectionId, error: &ProtocolError) {}

    /// Called when messages are dropped or rejected because the connection's output queue is full. `messages` says how
    /// many.
    fn handle_drop(&self, connection: ConnectionId, messages: u64) {}

    /// Called when a connection closes, just before its handler's `handle_close`. The last frames may still be sent
    /// after this event.
    fn handle_close(&self, connection: ConnectionId, closed: &Closed) {}

    /// Called when the TCP socket is closed. This is the connection's last event.
    fn handle_end(&self, connection: ConnectionId) {}
}

/// A request for a mount, and its response.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Exchange<'a> {
    /// The connection's ID, or `None` if hyper read the request and it was rejected.
    pub connection: Option<ConnectionId>,
    /// When the server responded.
    pub at: Instant,
    /// The request, or `None` if it could not be read.
    pub request: Option<&'a RequestHead>,
    /// The status of the response.
    pub status: StatusCode,
    /// The headers of the response, with their secrets masked.
    pub headers: &'a HeaderMap,
    /// The body of the response. It is empty if the connection has opened.
    pub body: &'a [u8],
}

impl Exchange<'_> {
    /// Returns the negotiated subprotocol.
    #[must_use]
    pub fn subprotocol(&self) -> Option<&str> {
        self.headers.get(header::SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()
    }

    /// Returns the negotiated extensions, with their parameters.
    #[must_use]
    pub fn extensions(&self) -> Option<&str> {
        self.headers.get(header::SEC_WEBSOCKET_EXTENSIONS)?.to_str().ok()
    }
}

/// The head of a request, with its secrets masked.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RequestHead {
    /// The client's address, from a trusted proxy or from the connection.
    pub peer_addr: Option<SocketAddr>,
    /// `https` if the request was encrypted, otherwise `http`.
    pub scheme: Scheme,
    /// The method.
    pub method: Method,
    /// Path and query.
    pub target: String,
    /// The HTTP version.
    pub version: Version,
    /// The headers.
    pub headers: HeaderMap,
}

impl RequestHead {
    /// Returns the value of the `User-Agent` header.
    #[must_use]
    pub fn user_agent(&self) -> Option<&str> {
        self.headers.get(header::USER_AGENT)?.to_str().ok()
    }
}

/// A frame as it appears on the wire (RFC 6455 §5.2), which may be invalid.
///
/// To get complete and decompressed messages, [encode](Self::encode) the frames and pass them to a
/// [`websocket::Connection`](wingbeat_websocket::Connection), one for each direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Frame<'a> {
    /// Whether the frame was received or sent.
    pub direction: Direction,
    /// When the whole frame was received, or accepted by the socket.
    pub at: Instant,
    /// FIN: the last frame of a message, or the only one.
    pub fin: bool,
    /// The reserved bits: RSV1 is 4, RSV2 is 2, RSV3 is 1.
    pub reserved: u8,
    /// The opcode, four bits.
    pub opcode: u8,
    /// The masking key, if the payload was masked.
    pub mask: Option<[u8; 4]>,
    /// The size of the payload, from the frame header.
    pub payload_bytes: u64,
    /// The size of the header, including the masking key. It reveals a payload length that was not encoded in its
    /// shortest form.
    pub header_bytes: usize,
    /// The unmasked payload. It is compressed if RSV1 is set. It is shorter than [`payload_bytes`](Self::payload_bytes)
    /// only if the connection ended in the middle of the frame.
    pub payload: &'a [u8],
}

impl<'a> Frame<'a> {
    pub(crate) fn new(direction: Direction, at: Instant, frame: RawFrame<'a>) -> Self {
        let RawFrame { fin, reserved, opcode, mask, payload_bytes, header_bytes, payload } = frame;
        Self { direction, at, fin, reserved, opcode, mask, payload_bytes, header_bytes, payload }
    }

    /// Returns the opcode, if RFC 6455 defines it.
    #[must_use]
    pub fn known_opcode(&self) -> Option<Opcode> {
        Opcode::from_bits(self.opcode)
    }

    /// Returns whether the frame starts a compressed message (RFC 7692 §6). The result is meaningful only if
    /// compression was negotiated.
    #[must_use]
    pub fn is_compressed(&self) -> bool {
        const RSV1: u8 = 4;
        self.reserved & RSV1 != 0
    }

    /// Returns the size of the frame on the wire, including its header.
    #[must_use]
    pub fn wire_bytes(&self) -> u64 {
        self.payload_bytes.saturating_add(self.header_bytes as u64)
    }

    /// Appends the frame to `output` as it was on the wire, byte for byte.
    pub fn encode(&self, output: &mut Vec<u8>) {
        let Self { fin, reserved, opcode, mask, payload_bytes, header_bytes, payload, .. } = *self;
        RawFrame { fin, reserved, opcode, mask, payload_bytes, header_bytes, payload }.encode(output);
    }
}

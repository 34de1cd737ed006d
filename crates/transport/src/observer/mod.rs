//! Ways to see what a server does.
//!
//! An [`Observer`] gets every handshake, frame and close. [`Stats`] has the totals. [`Redaction`] decides which secrets
//! are masked for observers and in the log.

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

/// Gets everything that happens on all connections of a server, see
/// [`Server::with_observer`](crate::Server::with_observer).
///
/// The callbacks run on the threads of the workers, so they must not block. Copy all data that you want to keep. If a
/// callback panics, the observer gets no more events from that worker. The events of one connection come in the order
/// in which they happened on the wire. A received frame is reported when it is complete, before its handler gets it. A
/// sent frame is reported when the socket has accepted all of it. Frames that were queued, and then dropped or lost
/// with their connection, are not reported.
///
/// Secrets in the heads of requests and responses are masked, see [`Redaction`]. Payloads are not.
///
/// The server copies each frame for an observer, so leave it out of benchmarks.
///
/// For the joins and pushes of channels, there is another trait, `wingbeat::channels::Observer`.
#[allow(unused_variables)]
pub trait Observer: Send + Sync + 'static {
    /// A connection has opened: the response was 101, or 200 over HTTP/2. `exchange` has the id of the connection.
    fn handle_open(&self, exchange: &Exchange<'_>) {}

    /// A request for a mount was refused, or could not be read.
    fn handle_refusal(&self, exchange: &Exchange<'_>) {}

    /// A frame was received or sent.
    fn handle_frame(&self, connection: ConnectionId, frame: &Frame<'_>) {}

    /// The peer has violated the protocol or a limit, usually with the received frame that was reported last.
    fn handle_violation(&self, connection: ConnectionId, error: &ProtocolError) {}

    /// Messages were dropped or refused, because the output queue of the connection is full. `messages` is their
    /// number.
    fn handle_drop(&self, connection: ConnectionId, messages: u64) {}

    /// The connection has ended, and its handler gets `handle_close` next. The last frames may still be sent after this
    /// event.
    fn handle_close(&self, connection: ConnectionId, closed: &Closed) {}

    /// The socket is closed. This is the last event of the connection.
    fn handle_end(&self, connection: ConnectionId) {}
}

/// A request for a mount, and its response.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Exchange<'a> {
    /// The id of the connection. `None` if hyper has read the request and it was refused.
    pub connection: Option<ConnectionId>,
    /// When the server responded.
    pub at: Instant,
    /// The request; `None` if it could not be read.
    pub request: Option<&'a RequestHead>,
    /// The status of the response.
    pub status: StatusCode,
    /// The header fields of the response, with their secrets masked.
    pub headers: &'a HeaderMap,
    /// The body of the response. It is empty if the connection has opened.
    pub body: &'a [u8],
}

impl Exchange<'_> {
    /// The subprotocol that was agreed on.
    #[must_use]
    pub fn subprotocol(&self) -> Option<&str> {
        self.headers.get(header::SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()
    }

    /// The extensions that were agreed on, with their parameters.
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
    /// The version of HTTP.
    pub version: Version,
    /// The header fields.
    pub headers: HeaderMap,
}

impl RequestHead {
    /// The value of the `User-Agent` field.
    #[must_use]
    pub fn user_agent(&self) -> Option<&str> {
        self.headers.get(header::USER_AGENT)?.to_str().ok()
    }
}

/// A frame as it is on the wire (RFC 6455 §5.2), whether it is valid or not.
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

    /// The opcode, if RFC 6455 defines it.
    #[must_use]
    pub fn known_opcode(&self) -> Option<Opcode> {
        Opcode::from_bits(self.opcode)
    }

    /// Whether the frame begins a compressed message (RFC 7692 §6). This is valid only if compression was agreed on.
    #[must_use]
    pub fn is_compressed(&self) -> bool {
        const RSV1: u8 = 4;
        self.reserved & RSV1 != 0
    }

    /// The size of the frame on the wire, including its header.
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

//! A recorded connection: its handshake, statistics and end. If you add a field, add it to the modules in `format` too,
//! or files will not store it.

use std::net::SocketAddr;

use super::{Side, Timestamp};

/// A recorded connection.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Connection {
    /// Its number in the recording, counted from 1.
    pub id: u64,
    /// The time of the response to the handshake.
    pub opened_at: Timestamp,
    /// The address of the client.
    pub client: Option<SocketAddr>,
    /// The opening handshake, with masked secrets.
    pub handshake: Handshake,
    /// The id of the client, if the application has [set one](wingbeat_channels::Socket::id).
    pub socket_id: Option<String>,
    /// The topics that the client has joined, in order.
    pub topics: Vec<String>,
    /// Output that waits for the client because it reads too slowly, in bytes. It is updated from time to time.
    pub waiting_bytes: u64,
    /// Counters of the client's frames.
    pub from_client: Tally,
    /// Counters of the server's frames.
    pub from_server: Tally,
    /// Frames that were recorded and then removed, because a limit was reached.
    pub forgotten_frames: u64,
    /// Whether it comes from a file with messages but [no frame headers](super::Frame::has_header), such as a browser's
    /// HAR. Its counters then have only the messages and the size of their payloads.
    pub lacks_headers: bool,
    /// How the connection ended; `None` while it is open.
    pub end: Option<End>,
}

impl Connection {
    /// The counters of one side.
    #[must_use]
    pub const fn tally(&self, from: Side) -> &Tally {
        match from {
            Side::Client => &self.from_client,
            Side::Server => &self.from_server,
        }
    }
}

/// An opening handshake (RFC 6455 §4, RFC 8441) with masked secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Handshake {
    /// The URL as a client would write it, such as `wss://example.com/socket/websocket?vsn=2.0.0`.
    pub url: String,
    /// `GET`, or `CONNECT` over HTTP/2.
    pub method: String,
    /// `HTTP/1.1` or `HTTP/2.0`.
    pub version: String,
    /// The headers of the request, in order.
    pub request: Vec<(String, String)>,
    /// The status of the response.
    pub status: u16,
    /// The headers of the response, in order.
    pub response: Vec<(String, String)>,
    /// The body of the response, if the server refused the WebSocket.
    pub body: String,
    /// How the response violates RFC 6455 §4.1. Empty if it is correct.
    pub faults: Vec<String>,
}

impl Handshake {
    /// Whether the server accepted the WebSocket.
    #[must_use]
    pub fn is_accepted(&self) -> bool {
        matches!((self.method.as_str(), self.status), ("CONNECT", 200..=299) | (_, 101))
    }

    /// The status with which the server refused the WebSocket. `None` if it accepted, or if no status is known. A
    /// refused connection has no close code.
    #[must_use]
    pub fn refusal(&self) -> Option<u16> {
        (self.status != 0 && !self.is_accepted()).then_some(self.status)
    }

    /// The first request header with this name. Upper and lower case are equal.
    #[must_use]
    pub(crate) fn request_header(&self, name: &str) -> Option<&str> {
        field(&self.request, name)
    }

    /// The first response header with this name. Upper and lower case are equal.
    #[must_use]
    pub fn response_header(&self, name: &str) -> Option<&str> {
        field(&self.response, name)
    }

    /// The subprotocol that the server selected.
    #[must_use]
    pub fn subprotocol(&self) -> Option<&str> {
        self.response_header("sec-websocket-protocol")
    }
}

fn field<'f>(fields: &'f [(String, String)], name: &str) -> Option<&'f str> {
    fields.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
}

/// Counters of one side of a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Frames.
    pub frames: u64,
    /// Complete messages.
    pub messages: u64,
    /// The size of all frames including their headers, in bytes.
    pub wire_bytes: u64,
}

/// How a connection ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct End {
    /// When the connection ended.
    pub at: Timestamp,
    /// The side that sent the first Close frame; `None` if there was none.
    pub by: Option<Side>,
    /// The close code (§7.1.5): 1005 if the first Close had none, 1006 if there was no Close.
    pub code: u16,
    /// The reason in the first Close frame.
    pub reason: String,
    /// Whether both sides have sent a Close (§7.1.4).
    pub is_clean: bool,
    /// A description of the cause, if more is known than the code tells.
    pub cause: Option<String>,
}

impl End {
    /// Whether the recording tells who sent a Close frame. Files from other programs may have only a time or a code.
    /// [`by`](Self::by) and [`is_clean`](Self::is_clean) then mean nothing.
    #[must_use]
    pub const fn has_details(&self) -> bool {
        // A recorder has seen either a Close and its sender, or none, which is 1006.
        self.by.is_some() || self.is_clean || self.code == 1006
    }

    /// The close code; `None` if the recording does not have it.
    #[must_use]
    pub const fn known_code(&self) -> Option<u16> {
        if self.code == 1005 && !self.has_details() { None } else { Some(self.code) }
    }

    /// Whether the connection is known to have ended without a Close from both sides.
    #[must_use]
    pub const fn is_unclean(&self) -> bool {
        self.has_details() && !self.is_clean
    }
}

//! A recorded frame, and the message that ends with it. Many arrays have an item for each [`Side`] and use it as the
//! index, so the client must stay first.

use std::ops::Range;

use bytes::Bytes;
use wingbeat_websocket::{MessageKind, Opcode, RawFrame};

use super::Timestamp;

/// One side of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Side {
    /// The side that opened the connection.
    Client,
    /// The side that accepted the connection.
    Server,
}

impl Side {
    /// `client` or `server`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Server => "server",
        }
    }

    /// The other side.
    #[must_use]
    pub(crate) const fn peer(self) -> Self {
        match self {
            Self::Client => Self::Server,
            Self::Server => Self::Client,
        }
    }
}

/// Whether the inspector or a rule created, dropped or changed a frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Origin {
    /// One side sent the frame, and the other received it unchanged.
    #[default]
    Wire,
    /// The inspector or a rule sent the frame as if it came from the side `from`.
    Injected,
    /// One side sent the frame, but a rule or the inspector dropped it.
    Dropped,
    /// The other side received this frame instead of the original one.
    Edited,
}

impl Origin {
    /// The name: `wire`, `injected`, `dropped` or `edited`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Wire => "wire",
            Self::Injected => "injected",
            Self::Dropped => "dropped",
            Self::Edited => "edited",
        }
    }
}

/// A frame as it was sent (RFC 6455 §5.2), even if it violates the protocol.
#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    /// The [id](super::Connection::id) of its connection.
    pub connection: u64,
    /// Its number in the connection, counted from 1 over both directions.
    pub number: u64,
    /// When it was completely received.
    pub at: Timestamp,
    /// The side that sent it.
    pub from: Side,
    /// The FIN bit: whether this is the last or only frame of a message.
    pub fin: bool,
    /// The reserved bits: RSV1 is 4, RSV2 is 2, RSV3 is 1.
    pub reserved: u8,
    /// The opcode, four bits.
    pub opcode: u8,
    /// The masking key, if the payload was masked.
    pub mask: Option<[u8; 4]>,
    /// The size of the header including the masking key, in bytes. It reveals a length that is not encoded in its
    /// shortest form. 0 if the header [was not recorded](Self::has_header).
    pub header_bytes: u8,
    /// The size of the payload in bytes, as the header announces it.
    pub payload_bytes: u64,
    /// The unmasked payload. It is compressed if RSV1 is set. `None` for a fragment or a compressed frame whose
    /// message may have a secret; then [`message`](Self::message) shows the masked content. Shorter than [`payload_bytes`](Self::payload_bytes) if it
    /// exceeds the limit of the recorder, if the connection ended within the frame, or if the header is invalid and
    /// arrived before the rest.
    pub payload: Option<Bytes>,
    /// The message that ends with this frame, if it is a data frame.
    pub message: Option<Message>,
    /// The parts of the [content](Self::content) that hide secrets, in order. Their bytes are not those that were sent.
    pub masked: Vec<Range<usize>>,
    /// How the frame violates the protocol, with the section of the RFC.
    pub violation: Option<String>,
    /// Whether the inspector or a rule was involved.
    pub origin: Origin,
}

/// A complete message: fragments are joined, and compressed data is inflated (RFC 7692).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Text or binary.
    pub kind: MessageKind,
    /// The [number](Frame::number) of its first frame.
    pub first: u64,
    /// The number of its frames.
    pub fragments: u32,
    /// The size of its frames including their headers, in bytes.
    pub wire_bytes: u64,
    /// The size of the uncompressed message in bytes.
    pub message_bytes: u64,
    /// The content with masked secrets. Shorter than [`message_bytes`](Self::message_bytes) if it exceeds the limit of
    /// the recorder.
    pub payload: Bytes,
}

impl Frame {
    /// The opcode; `None` if RFC 6455 does not define it.
    #[must_use]
    pub(crate) fn known_opcode(&self) -> Option<Opcode> {
        Opcode::from_bits(self.opcode)
    }

    /// Whether it is a control frame: Close, Ping, Pong, or one with a reserved opcode (§5.5).
    #[must_use]
    pub const fn is_control(&self) -> bool {
        self.opcode & 8 != 0
    }

    /// Whether the header was recorded. Browsers and most other programs store only messages. Then only the opcode and
    /// the payload are known, and [`wire_bytes`](Self::wire_bytes) is the size of the payload.
    #[must_use]
    pub const fn has_header(&self) -> bool {
        self.header_bytes != 0
    }

    /// The size of the frame including its header, in bytes.
    #[must_use]
    pub const fn wire_bytes(&self) -> u64 {
        self.payload_bytes.saturating_add(self.header_bytes as u64)
    }

    /// The content: the message that ends with this frame, or the frame's own payload.
    #[must_use]
    pub fn content(&self) -> Option<&Bytes> {
        self.message.as_ref().map(|message| &message.payload).or(self.payload.as_ref())
    }

    /// The frame as a `RawFrame`, which can be encoded to bytes again. `None` if the header was not recorded, or if
    /// the payload is incomplete or has a secret.
    #[cfg(test)]
    pub(crate) fn as_raw(&self) -> Option<RawFrame<'_>> {
        if !self.has_header() || !self.masked.is_empty() {
            return None;
        }
        let payload = self.payload.as_ref().filter(|payload| payload.len() as u64 == self.payload_bytes)?;
        Some(RawFrame { payload, ..self.header() })
    }

    /// The frame without its payload.
    pub(crate) const fn header(&self) -> RawFrame<'static> {
        RawFrame {
            fin: self.fin,
            reserved: self.reserved,
            opcode: self.opcode,
            mask: self.mask,
            payload_bytes: self.payload_bytes,
            header_bytes: self.header_bytes as usize,
            payload: &[],
        }
    }
}

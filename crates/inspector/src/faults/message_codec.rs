//! Decodes the messages that one side sends, and encodes messages as that side would. With context takeover
//! (RFC 7692 §7.1.1), a compressed message can refer to all earlier ones, so every message of the side must be read, in
//! order.

use std::sync::Arc;

use parking_lot::Mutex;
use wingbeat_websocket::deflate::{Compression, DeflateParams, DeflatePool};
use wingbeat_websocket::{Connection, Limits, MessageKind, ProtocolError};

use crate::record::Side;
use crate::recorder::{agreed_deflate, read_message, reader};
use crate::writer::new_writer;

/// The largest message that is decoded, in bytes.
pub(super) const MAX_MESSAGE_BYTES: usize = 8 << 20;

/// A decoded message.
pub(super) struct DecodedMessage {
    pub(super) kind: MessageKind,
    pub(super) payload: Vec<u8>,
}

/// Decodes the messages that one side sends, and encodes messages as that side would.
pub(super) struct MessageCodec {
    reader: Connection,
    writer: Connection,
    /// Whether compressed messages may refer to earlier ones (context takeover).
    pub(super) has_takeover: bool,
    pool: Arc<Mutex<DeflatePool>>,
}

impl MessageCodec {
    /// Creates a codec for the messages of `from`. `extensions` are the WebSocket extensions that the handshake
    /// negotiated.
    pub(super) fn new(from: Side, extensions: Option<&str>, pool: Arc<Mutex<DeflatePool>>) -> Self {
        let deflate = extensions.and_then(agreed_deflate);
        let limits = Limits::DEFAULT
            .with_max_frame_bytes(MAX_MESSAGE_BYTES)
            .with_max_message_bytes(MAX_MESSAGE_BYTES)
            .with_max_fragments(u32::MAX);
        let mut writer = new_writer(from);
        if let Some(deflate) = deflate {
            writer.set_deflate(deflate, None);
        }
        let takes_over = |deflate: DeflateParams| match from {
            Side::Client => deflate.has_client_takeover(),
            Side::Server => deflate.has_server_takeover(),
        };
        Self { reader: reader(from, limits, deflate), writer, has_takeover: deflate.is_some_and(takes_over), pool }
    }

    /// Reads a data frame. Returns the message that ends with it.
    pub(super) fn read(&mut self, wire: &[u8]) -> Result<Option<DecodedMessage>, ProtocolError> {
        let mut input = wire.to_vec();
        let message = read_message(&mut self.reader, &mut self.pool.lock(), &mut input)?;
        Ok(message.map(|(kind, payload)| DecodedMessage { kind, payload }))
    }

    /// Encodes the message as one frame, compressed if it `was_compressed`.
    pub(super) fn write(&mut self, message: &DecodedMessage, was_compressed: bool) -> Vec<u8> {
        let compression = if was_compressed { Compression::Always } else { Compression::Never };
        let mut wire = Vec::new();
        let pool = &mut self.pool.lock();
        let sent = match message.kind {
            MessageKind::Text => {
                let text = String::from_utf8_lossy(&message.payload);
                self.writer.send_text_with(&text, compression, pool, &mut wire)
            }
            MessageKind::Binary => self.writer.send_binary_with(&message.payload, compression, pool, &mut wire),
        };
        sent.expect("it never closes, and leaves no message unfinished");
        wire
    }

    /// Encodes the message in uncompressed frames of at most `max_bytes`.
    pub(super) fn write_in_fragments(&mut self, message: &DecodedMessage, max_bytes: usize) -> Vec<u8> {
        let mut wire = Vec::new();
        let mut rest = &message.payload[..];
        loop {
            let (fragment, behind) = rest.split_at(max_bytes.min(rest.len()));
            // Only the complete text must be valid UTF-8, so a fragment may end within a character.
            let sent = self.writer.send_fragment(message.kind, fragment, behind.is_empty(), &mut wire);
            sent.expect("what was read as a text, or made of one, is one");
            if behind.is_empty() {
                return wire;
            }
            rest = behind;
        }
    }
}

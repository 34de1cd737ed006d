//! Messages that are encoded once for many connections. So a frame here must not depend on the state of one connection,
//! such as its compression context.

use std::cell::Cell;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use wingbeat_websocket::deflate::{DeflateConfig, DeflatePool};
use wingbeat_websocket::hooks::{encode_server_frame_with, encode_server_header};
use wingbeat_websocket::{Message, MessageKind, Opcode, OwnedMessage, encode_server_frame};

/// A message that is encoded once and can be sent to many connections.
///
/// It holds a complete frame, including the header. Cloning only increments a reference count.
///
/// For connections that use compression, the message is compressed once per window size, when it's first needed, and
/// the compressed frame is shared too. After sending such a message, a connection with context takeover starts over
/// with a fresh context.
#[derive(Clone, Debug)]
pub struct EncodedMessage {
    frames: Arc<EncodedFrames>,
}

#[derive(Debug)]
struct EncodedFrames {
    plain: Bytes,
    header_bytes: usize,
    /// Compressed frames, by window bits. An inner `None` means that the message is sent uncompressed.
    deflated: OnceLock<Box<[OnceLock<Option<Bytes>>; WINDOWS]>>,
}

const MIN_WINDOW_BITS: u8 = DeflateConfig::MIN_WINDOW_BITS;
const WINDOWS: usize = (DeflateConfig::MAX_WINDOW_BITS - MIN_WINDOW_BITS) as usize + 1;

/// In the first byte of a frame: its message is compressed (RFC 7692 §6).
const RSV1: u8 = 0x40;

/// In the first byte of a frame: the bits of the opcode.
const OPCODE_BITS: u8 = 0x0F;

/// The longest header of a server's frame, which has no mask (RFC 6455 §5.2).
const MAX_HEADER_BYTES: usize = 10;

/// The initial capacity for a message whose length is not known in advance.
const INITIAL_FRAME_BYTES: usize = 128;

/// The largest [`SMALL_FRAME`] that a thread keeps, in bytes.
const MAX_SMALL_FRAME_BYTES: usize = 1 << 10;

thread_local! {
    /// The buffer for a frame whose length is not known in advance. Copying a small frame out of it is quicker than
    /// shrinking an allocation.
    static SMALL_FRAME: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

impl EncodedMessage {
    /// The memory of the message, divided by the number of its clones.
    pub(crate) fn share_bytes(&self) -> usize {
        (size_of::<EncodedFrames>() + self.frames.plain.len()) / Arc::strong_count(&self.frames)
    }

    /// Encodes a text message.
    #[must_use]
    pub fn text(text: &str) -> Self {
        Self::new(Message::Text(text))
    }

    /// Encodes a binary message.
    #[must_use]
    pub fn binary(bytes: &[u8]) -> Self {
        Self::new(Message::Binary(bytes))
    }

    /// Encodes a message.
    #[must_use]
    pub fn new(message: Message<'_>) -> Self {
        let payload = message.as_bytes();
        let mut frame = Vec::with_capacity(payload.len() + MAX_HEADER_BYTES);
        encode_server_frame(message.kind().into(), payload, &mut frame);
        Self::from_frame(frame, payload.len())
    }

    /// Encodes the payload that `write` appends to a buffer.
    ///
    /// `write` must not change what the buffer already contains, and text must be valid UTF-8.
    ///
    /// # Errors
    /// Returns an error if `write` does.
    pub fn try_with<E>(kind: MessageKind, write: impl FnOnce(&mut Vec<u8>) -> Result<(), E>) -> Result<Self, E> {
        let mut frame = SMALL_FRAME.try_with(Cell::take).unwrap_or_default();
        frame.clear();
        frame.reserve(INITIAL_FRAME_BYTES);
        let mut written = Ok(0);
        encode_server_frame_with(kind.into(), &mut frame, |output| {
            let start = output.len();
            written = write(output).map(|()| output.len() - start);
        });
        // The frame may be queued for a long time, so it gets no spare capacity.
        if frame.capacity() <= MAX_SMALL_FRAME_BYTES {
            let copy = frame.clone();
            let _ = SMALL_FRAME.try_with(|kept| kept.set(frame));
            frame = copy;
        } else {
            frame.shrink_to_fit();
        }
        Ok(Self::from_frame(frame, written?))
    }

    fn from_frame(frame: Vec<u8>, payload_bytes: usize) -> Self {
        let header_bytes = frame.len() - payload_bytes;
        Self { frames: Arc::new(EncodedFrames { plain: frame.into(), header_bytes, deflated: OnceLock::new() }) }
    }

    /// Returns the whole frame, including its header.
    #[must_use]
    pub fn as_frame(&self) -> &Bytes {
        &self.frames.plain
    }

    /// The compressed frame for a window of `bits`; `None` if the message must be sent uncompressed, because
    /// compression does not make it smaller. The options of the first receiver, such as the level, apply to all
    /// receivers.
    pub(crate) fn deflated(&self, bits: u8, pool: &mut DeflatePool) -> Option<&Bytes> {
        let windows = self.frames.deflated.get_or_init(Box::default);
        let deflated = windows.get(usize::from(bits.checked_sub(MIN_WINDOW_BITS)?))?;
        let deflate = || {
            let (header, payload) = self.frames.plain.split_at(self.frames.header_bytes);
            let is_text = header[0] & OPCODE_BITS == Opcode::Text as u8;
            let kind = if is_text { MessageKind::Text } else { MessageKind::Binary };
            let mut frame = Vec::new();
            let is_compressed = pool.encode_server_frame(kind, payload, bits, &mut frame);
            is_compressed.then(|| frame.into())
        };
        deflated.get_or_init(deflate).as_ref()
    }
}

/// Puts `prefix` before the payload of `frame`, which must be a server's frame with a whole message. Returns the new
/// frame in two parts. The second part shares the memory of `frame`.
pub(crate) fn with_prefix(prefix: &[u8], frame: &Bytes) -> (Vec<u8>, Bytes) {
    // RFC 6455 §5.2: the second byte says how long the header is.
    let header_bytes = match frame[1] {
        126 => 4,
        127 => MAX_HEADER_BYTES,
        _ => 2,
    };
    let payload = frame.slice(header_bytes..);

    let mut blocks = Vec::new();
    let prefix = if frame[0] & RSV1 == 0 {
        prefix
    } else {
        // Put the prefix into uncompressed DEFLATE blocks. These end at a byte boundary, so the compressed payload can
        // follow them (RFC 1951 §3.2.4).
        for block in prefix.chunks(u16::MAX.into()) {
            let length = block.len() as u16;
            blocks.push(0);
            blocks.extend(length.to_le_bytes().into_iter().chain((!length).to_le_bytes()));
            blocks.extend_from_slice(block);
        }
        &blocks
    };

    let mut start = Vec::with_capacity(prefix.len() + MAX_HEADER_BYTES);
    encode_server_header(Opcode::Binary, prefix.len() + payload.len(), &mut start);
    // The flags and the opcode stay those of `frame`.
    start[0] = frame[0];
    start.extend_from_slice(prefix);
    (start, payload)
}

impl From<Message<'_>> for EncodedMessage {
    fn from(message: Message<'_>) -> Self {
        Self::new(message)
    }
}

/// Strings become text messages and bytes become binary messages, as for [`Message`].
macro_rules! encoded_from {
    ($($from:ty),*) => {$(
        impl From<$from> for EncodedMessage {
            fn from(payload: $from) -> Self {
                Self::new((&*payload).into())
            }
        }
    )*};
}

encoded_from!(&str, String, &[u8], Vec<u8>);

impl From<OwnedMessage> for EncodedMessage {
    fn from(message: OwnedMessage) -> Self {
        Self::new(message.as_message())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_framed_as_text_and_bytes_as_binary() {
        for text in [EncodedMessage::from("hi"), String::from("hi").into(), OwnedMessage::from("hi").into()] {
            assert_eq!(&text.as_frame()[..], b"\x81\x02hi");
        }
        for binary in [EncodedMessage::from(&b"hi"[..]), b"hi".to_vec().into(), OwnedMessage::from(b"hi").into()] {
            assert_eq!(&binary.as_frame()[..], b"\x82\x02hi");
        }
    }

    #[test]
    fn a_frame_with_a_prefix_is_that_of_the_whole_message() {
        for (prefix, rest) in [(0, 1), (1, 125), (3, 126), (1, 65_535), (70_000, 65_536)] {
            let (prefix, rest) = ("a".repeat(prefix), "b".repeat(rest));
            let (start, end) = with_prefix(prefix.as_bytes(), EncodedMessage::text(&rest).as_frame());
            assert!([&start[..], &end[..]].concat() == EncodedMessage::text(&(prefix + &rest)).as_frame()[..]);
        }
    }

    #[test]
    fn what_is_written_in_place_is_framed_as_what_was_there_before() {
        for len in [0, 1, 125, 126, 1000, 65_535, 65_536] {
            let text = "x".repeat(len);
            let write = |output: &mut Vec<u8>| {
                output.extend_from_slice(text.as_bytes());
                Ok::<_, ()>(())
            };
            let written = EncodedMessage::try_with(MessageKind::Text, write).unwrap();
            assert_eq!(written.as_frame(), EncodedMessage::text(&text).as_frame(), "{len} bytes");
            assert_eq!(written.frames.plain[written.frames.header_bytes..], *text.as_bytes(), "{len} bytes");
        }
        assert_eq!(EncodedMessage::try_with(MessageKind::Binary, |_| Err("nothing")).err(), Some("nothing"));
    }
}

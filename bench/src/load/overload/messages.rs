//! The messages of the overloads. A load encodes each of them once, and its clients share the bytes.

use flate2::{Compress, Compression, FlushCompress};
use serde_json::json;

use super::random;
use crate::load::frame::{Opcode, client_frame};
use crate::load::phoenix::push_frame;

/// The topic of all pushes.
pub(super) const TOPIC: &str = "files";
/// The topic of the broadcasts.
pub(super) const NEWS_TOPIC: &str = "news";

/// The size of the fragments in which Chromium sends a large message.
const FRAGMENT_BYTES: usize = 131_000;
/// The bit of a message's last frame (RFC 6455 §5.2).
const FIN: u8 = 0x80;
/// The bit of a compressed frame (RFC 7692 §6).
const RSV1: u8 = 0x40;

pub(super) fn heartbeat() -> Vec<u8> {
    push_frame("phoenix", "heartbeat", &json!({}))
}

/// The text of a push with this many bytes of data.
pub(super) fn text(event: &str, bytes: usize) -> Vec<u8> {
    text_with(event, &"x".repeat(bytes))
}

/// The same push in one frame.
pub(super) fn frame(event: &str, bytes: usize) -> Vec<u8> {
    client_frame(Opcode::Text, &text(event, bytes))
}

/// The same push in fragments, whose headers do not show the size of the message.
pub(super) fn fragments(event: &str, bytes: usize) -> Vec<u8> {
    let text = text(event, bytes);
    let mut frames: Vec<_> = text.chunks(FRAGMENT_BYTES).map(|part| client_frame(Opcode::Text, part)).collect();
    frames.iter_mut().skip(1).for_each(|frame| frame[0] &= FIN);
    frames.iter_mut().rev().skip(1).for_each(|frame| frame[0] &= !FIN);
    frames.concat()
}

/// A push of the same size in a compressed frame. The data shrinks by a little less than `ratio`.
pub(super) fn compressed(event: &str, bytes: usize, ratio: usize) -> Vec<u8> {
    // Each line has 64 random bytes, as 128 digits.
    let filling = "x".repeat(64 * ratio - 128);
    let mut data = String::new();
    while data.len() < bytes {
        for _ in 0..8 {
            data += &format!("{:016x}", random(data.len()));
        }
        data += &filling;
    }
    let text = text_with(event, &data[..bytes]);
    let mut deflated = Vec::with_capacity(text.len());
    let mut compressor = Compress::new(Compression::default(), false);
    compressor.compress_vec(&text, &mut deflated, FlushCompress::Sync).expect("any bytes can be compressed");
    // The message lacks the last four bytes of the flush (RFC 7692 §7.2.1).
    let mut frame = client_frame(Opcode::Text, &deflated[..deflated.len() - 4]);
    frame[0] |= RSV1;
    frame
}

fn text_with(event: &str, data: &str) -> Vec<u8> {
    format!(r#"["1","2","{TOPIC}","{event}",{{"data":"{data}"}}]"#).into_bytes()
}

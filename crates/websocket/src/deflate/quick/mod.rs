//! A DEFLATE encoder (RFC 1951) for messages that refer to no earlier one. Sections (§) in this folder are those of
//! that RFC.
//!
//! ```text
//! message ─► matcher (§4) ─► tokens (§3.2.5) ─► block (§3.2.3) ─► codes (§3.2.1) ─► bits (§3.1.1)
//!              │                                  │
//!            positions                          huffman (§3.2.2), header (§3.2.7)
//! ```
//!
//! # Why not use a library
//!
//! - zlib and its ports are made for long streams. They clear 128 KiB of tables for each message, copy it into their
//!   window, and take two to three times as long. Their fastest level makes JSON much larger.
//! - libdeflate is as fast as this encoder, but is written in C, supports only the largest window, and ends with a
//!   final block. RFC 7692 allows that, but several clients fail on it: Node's `WebSocket` delivers the next
//!   message empty, and OkHttp 4 hangs.
//! - sirocco, which inflates for this crate, also supports only the largest window. Its fastest level takes up to 1.5
//!   times as long, for output of about the same size.
//!
//! # Batches
//!
//! The hot loops load several values before they store any. A processor that does not speculate past stores, as under
//! the mitigation of Spectre v4, would otherwise hold each load until it knows the address of the previous store.
//!
//! # Bounds
//!
//! - **Time** is linear for any input: the matcher tries at most one earlier position for each byte, and compares
//!   little more than the longest match, 258 bytes, in both directions together.
//! - **Memory** is 96 KiB on the heap, apart from the output.
//! - **The output** exceeds the message by at most 5 bytes for each block and one for the end, because a block that
//!   does not shrink is stored. Each block but the last covers at least 16,000 bytes of the message.
//! - The output depends only on the message, its kind and the window, so its size reveals nothing about other messages.

mod bits;
mod block;
mod code;
mod header;
mod huffman;
mod matcher;
mod positions;
mod token;
mod token_buffer;

use alloc::vec::Vec;

use bits::BitWriter;
use matcher::Matcher;

use crate::message::MessageKind;

/// Compresses one whole message at a time, for any window.
#[derive(Debug)]
pub(crate) struct QuickDeflater {
    matcher: Matcher,
}

impl QuickDeflater {
    pub(crate) fn new() -> Self {
        Self { matcher: Matcher::new() }
    }

    /// Appends the compressed `message` to `output` (RFC 7692 §7.2.1). No block is final, and no distance exceeds
    /// 2^`window_bits` bytes.
    pub(crate) fn deflate(&mut self, message: &[u8], kind: MessageKind, window_bits: u8, output: &mut Vec<u8>) {
        self.matcher.begin(message.len(), kind, 1 << window_bits);
        let mut writer = BitWriter::new(output);
        let mut start = 0;
        while start < message.len() {
            let (tokens, end) = self.matcher.tokenize(message, start);
            block::write(tokens, &message[start..end], &mut writer);
            start = end;
        }
        block::write_end_of_message(writer);
    }
}

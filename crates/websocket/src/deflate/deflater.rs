//! Compresses messages with zlib (RFC 7692 §7.2.1), for context takeover and the higher levels. `deflater_bytes` must
//! cover what zlib allocates, because the `DeflateBudget` reserves this much for a connection.

use alloc::vec::Vec;

use flate2::{Compress, Compression, FlushCompress, Status};

/// The last bytes of a flush. They are removed from each message (RFC 7692 §7.2.1).
const TAIL: [u8; 4] = [0x00, 0x00, 0xFF, 0xFF];
/// The compressed form of an empty message: an empty uncompressed block, without the last four bytes that every message
/// omits (RFC 7692 §7.2.3.6).
const EMPTY: u8 = 0x00;
/// Smallest free space in the output buffer for zlib, in bytes: a flush needs some.
const MIN_SPACE_BYTES: usize = 64;

/// The maximum memory of a [`Deflater`], in bytes. zlib needs a buffer of twice the window size, a link of two bytes
/// for each byte of the window, and tables of fixed size.
pub(crate) const fn deflater_bytes(window_bits: u8) -> usize {
    (4 << window_bits) + DEFLATER_FIXED_BYTES
}

/// The memory of a [`Deflater`] that does not depend on its window: the hash table of 128 KiB, symbols, trees.
const DEFLATER_FIXED_BYTES: usize = 264 << 10;

/// Compresses one message at a time, with a window of fixed size.
#[derive(Debug)]
pub(crate) struct Deflater(Compress);

impl Deflater {
    /// A compressor of `level` 1 to 9 with a window of `window_bits` 9 to 15.
    pub(crate) fn new(level: u8, window_bits: u8) -> Self {
        Self(Compress::new_with_window_bits(Compression::new(u32::from(level)), false, window_bits))
    }

    /// Forgets all earlier messages.
    pub(crate) fn reset(&mut self) {
        self.0.reset();
    }

    /// Appends the compressed `message` to `output` (RFC 7692 §7.2.1). False if zlib fails; then call `reset`.
    #[must_use]
    pub(crate) fn deflate(&mut self, message: &[u8], output: &mut Vec<u8>) -> bool {
        if message.is_empty() {
            // zlib cannot compress an empty message, because it does not flush a second time without new data.
            output.push(EMPTY);
            return true;
        }
        let start = output.len();
        output.reserve(message.len() / 2 + MIN_SPACE_BYTES);
        let mut rest = message;
        loop {
            let before = self.0.total_in();
            let Ok(status) = self.0.compress_vec(rest, output, FlushCompress::Sync) else { return false };
            rest = &rest[(self.0.total_in() - before) as usize..];
            // The flush is complete if it did not fill the buffer.
            if rest.is_empty() && (output.len() < output.capacity() || status == Status::BufError) {
                break;
            }
            output.reserve((output.len() - start).max(MIN_SPACE_BYTES));
        }
        let is_flushed = output[start..].ends_with(&TAIL);
        if is_flushed {
            output.truncate(output.len() - TAIL.len());
        }
        is_flushed
    }
}

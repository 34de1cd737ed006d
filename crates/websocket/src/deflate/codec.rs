//! Compresses and inflates messages with zlib (RFC 7692 §7.2). The output of the decompressor never grows beyond its
//! limit, so a small message that inflates to gigabytes costs little memory. `deflater_bytes` must cover what zlib
//! allocates, because the `DeflateBudget` reserves this much for a connection.

use alloc::vec::Vec;

use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};

/// The last bytes of a flush. They are removed from each message (RFC 7692 §7.2.1).
const TAIL: [u8; 4] = [0x00, 0x00, 0xFF, 0xFF];
/// The bytes that are inflated after each message: the tail that the sender has removed, and an empty final block. The
/// DEFLATE stream ends exactly at the end of these bytes only if the message is complete.
pub(crate) const END: [u8; 9] = [0x00, 0x00, 0xFF, 0xFF, 0x01, 0x00, 0x00, 0xFF, 0xFF];
/// The compressed form of an empty message: an empty uncompressed block, without the last four bytes that every message
/// omits (RFC 7692 §7.2.3.6).
const EMPTY: u8 = 0x00;
/// Smallest free space in the output buffer for zlib, in bytes: a flush needs some.
const MIN_SPACE_BYTES: usize = 64;
/// The first output buffer for a whole message is sized as if the compressed message were this many bytes longer. zlib
/// inflates slowly into the last 260 bytes of its buffer, which would otherwise be a large part of a small message.
const SMALL_MESSAGE_EXTRA_BYTES: usize = 1 << 10;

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

/// Why a message did not inflate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InflateError {
    /// The message is not a DEFLATE stream.
    Invalid,
    /// The inflated message exceeds the limit.
    TooBig,
}

/// Inflates one message at a time. With context takeover, the caller keeps the data of earlier messages, and passes it
/// in for each message.
#[derive(Debug)]
pub(crate) struct Inflater(Decompress);

impl Inflater {
    /// A decompressor with the largest window, which can inflate data for all smaller ones.
    pub(crate) fn new() -> Self {
        Self(Decompress::new(false))
    }

    /// Inflates `message` to at most `max_bytes` (RFC 7692 §7.2.2). The message may refer to `history`, the data before
    /// it.
    ///
    /// The output buffer never grows beyond the limit, however large the message would become.
    pub(crate) fn inflate(
        &mut self,
        history: &[u8],
        message: &[u8],
        max_bytes: usize,
    ) -> Result<Vec<u8>, InflateError> {
        let mut output = Vec::new();
        // RFC 7692 §7.2.3.6 demands one byte for an empty message, but some peers send none: their zlib does not flush
        // a second time without new data.
        if message.is_empty() {
            return Ok(output);
        }
        self.restart(history, &[])?;
        reserve(&mut output, message.len() + SMALL_MESSAGE_EXTRA_BYTES, max_bytes)?;
        let mut is_whole = self.inflate_part(history, message, max_bytes, &mut output)?;
        // A message that ends with a final block is complete without `END`. It is accepted, although RFC 7692 §7.2.3.4
        // demands an empty block after the final one.
        if !is_whole {
            is_whole = self.inflate_part(history, &END, max_bytes, &mut output)?;
        }
        if !is_whole {
            return Err(InflateError::Invalid);
        }
        if output.len() > max_bytes {
            return Err(InflateError::TooBig);
        }
        if output.len() < output.capacity() / 2 {
            output.shrink_to_fit();
        }
        Ok(output)
    }

    /// Inflates all of `part`. True if a final block ended exactly at its end.
    pub(crate) fn inflate_part(
        &mut self,
        history: &[u8],
        part: &[u8],
        max_bytes: usize,
        output: &mut Vec<u8>,
    ) -> Result<bool, InflateError> {
        let mut rest = part;
        loop {
            reserve(output, part.len(), max_bytes)?;
            let before = self.0.total_in();
            let status = self.0.decompress_vec(rest, output, FlushDecompress::None);
            let status = status.map_err(|_| InflateError::Invalid)?;
            rest = &rest[(self.0.total_in() - before) as usize..];
            let is_space_left = output.len() < output.capacity();
            match status {
                Status::StreamEnd if rest.is_empty() => return Ok(true),
                // A final block does not end the message: later blocks may refer to the data before it (RFC 7692
                // §7.2.3.5).
                Status::StreamEnd => self.restart(history, output)?,
                Status::Ok | Status::BufError if rest.is_empty() && is_space_left => return Ok(false),
                Status::Ok => {}
                Status::BufError if !is_space_left => {}
                Status::BufError => return Err(InflateError::Invalid),
            }
        }
    }

    /// Begins a new stream that may refer to `history` and to the `output` after it.
    pub(crate) fn restart(&mut self, history: &[u8], output: &[u8]) -> Result<(), InflateError> {
        self.0.reset(false);
        for window in [history, output] {
            if !window.is_empty() {
                self.0.set_dictionary(window).map_err(|_| InflateError::Invalid)?;
            }
        }
        Ok(())
    }
}

/// Makes space for more output: at first four times the input, then twice the current size, up to `max_bytes` and one
/// more byte. If that byte is written, the output is too big.
fn reserve(output: &mut Vec<u8>, input_bytes: usize, max_bytes: usize) -> Result<(), InflateError> {
    if output.len() < output.capacity() {
        return Ok(());
    }
    if output.len() > max_bytes {
        return Err(InflateError::TooBig);
    }
    let wanted = output.len().saturating_mul(2).max(input_bytes.saturating_mul(4)).max(MIN_SPACE_BYTES);
    // Growing needs the old and the new buffer at the same time. So once more than a quarter of the limit is wanted,
    // grow to the whole limit in one step. Both buffers together then stay below 1.25 times the limit.
    let capacity = if wanted > max_bytes / 4 { max_bytes.saturating_add(1) } else { wanted };
    output.reserve_exact(capacity - output.len());
    Ok(())
}

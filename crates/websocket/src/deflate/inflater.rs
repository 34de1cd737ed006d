//! Inflates messages with sirocco (RFC 7692 §7.2.2), which takes about half the time of zlib. The output never grows
//! beyond its limit, so a small message that inflates to gigabytes costs little memory.
//!
//! The time is linear in the size of the message. The slowest known input alternates empty dynamic and static blocks,
//! for each of which sirocco builds its tables. It takes about five times as long as with zlib.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use sirocco::Format;
use sirocco::inflate::Decoder;

use super::DeflateConfig;
use crate::error::ProtocolError;

/// The bytes that are inflated after each message: the tail that the sender has removed, and an empty final block. The
/// DEFLATE stream ends exactly at the end of these bytes only if the message is complete.
const END: [u8; 9] = [0x00, 0x00, 0xFF, 0xFF, 0x01, 0x00, 0x00, 0xFF, 0xFF];
/// The longest distance of a match, in bytes.
const WINDOW_BYTES: usize = 1 << DeflateConfig::MAX_WINDOW_BITS;
/// The decoder's buffer holds a whole window, and as many new bytes.
const BUFFER_BYTES: usize = 2 * WINDOW_BYTES;
/// A final block can have two bytes, and continuing after it copies the window. So a message may continue only this
/// often, and once more for each [`BYTES_PER_RESTART`] that it has inflated to. Senders have at most one final block in
/// a fragment.
const FREE_RESTARTS: usize = 16;
const BYTES_PER_RESTART: usize = 256;

/// Why a message did not inflate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InflateError {
    /// The message is not a DEFLATE stream.
    Invalid,
    /// The inflated message exceeds the limit.
    TooBig,
    TooManyFinalBlocks,
}

impl InflateError {
    /// The error for the peer. `too_big` names the limit that applied.
    pub(crate) fn into_protocol_error(self, too_big: ProtocolError) -> ProtocolError {
        match self {
            Self::Invalid => ProtocolError::InvalidDeflate,
            Self::TooBig => too_big,
            Self::TooManyFinalBlocks => ProtocolError::TooManyFinalBlocks,
        }
    }
}

/// Inflates one message at a time, for any window. With context takeover, the caller keeps the data of earlier messages,
/// and passes it in for each message.
pub(crate) struct Inflater {
    decoder: Box<Decoder>,
    /// The first `filled` bytes are the latest data of this message and its history. The decoder rejects a match that
    /// reaches further back, so a message cannot read those of other connections.
    buffer: Box<[u8]>,
    filled: usize,
    position: Position,
    /// The inflated bytes of this message that have not paid for a restart yet.
    restart_credit: usize,
}

/// Where the input of the current message has ended so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Position {
    Start,
    InStream,
    /// Exactly at the end of a block that is marked as final.
    AfterFinalBlock,
}

impl Inflater {
    pub(crate) fn new() -> Self {
        let decoder = Box::new(Decoder::new(Format::Deflate));
        let buffer = alloc::vec![0; BUFFER_BYTES].into();
        Self { decoder, buffer, filled: 0, position: Position::Start, restart_credit: 0 }
    }

    /// Begins a message that may refer to `history`, the data before it.
    pub(crate) fn begin(&mut self, history: &[u8]) -> Result<(), InflateError> {
        let history = last_window(history);
        self.filled = history.len();
        self.position = Position::Start;
        self.restart_credit = FREE_RESTARTS * BYTES_PER_RESTART;
        restart(&mut self.decoder, history, &mut self.buffer)
    }

    /// Inflates the next `part` of the message to at most `max_bytes`.
    pub(crate) fn inflate(&mut self, part: &[u8], is_last: bool, max_bytes: usize) -> Result<Vec<u8>, InflateError> {
        let mut output = Vec::new();
        self.decode(part, max_bytes, &mut output)?;
        // Two kinds of message are complete without `END`, although RFC 7692 demands another byte for both. One ends
        // with a final block (§7.2.3.4). The other is empty, because zlib does not flush a second time without new data
        // (§7.2.3.6).
        if is_last && self.position == Position::InStream {
            self.decode(&END, max_bytes, &mut output)?;
            if self.position != Position::AfterFinalBlock {
                return Err(InflateError::Invalid);
            }
        }
        if output.len() < output.capacity() / 2 {
            output.shrink_to_fit();
        }
        Ok(output)
    }

    /// The end of the history and of the message so far, to which later data may refer.
    pub(crate) fn window(&self) -> &[u8] {
        last_window(&self.buffer[..self.filled])
    }

    /// Appends all that `input` inflates to.
    fn decode(&mut self, mut input: &[u8], max_bytes: usize, output: &mut Vec<u8>) -> Result<(), InflateError> {
        let mut is_full = false;
        while is_full || !input.is_empty() {
            if self.position == Position::AfterFinalBlock {
                self.continue_after_final_block()?;
            }
            // The decoder stops one byte beyond the limit.
            let space = max_bytes - output.len();
            let end = BUFFER_BYTES.min(self.filled.saturating_add(space).saturating_add(1));
            let progress = self.decoder.decompress(input, &mut self.buffer[..end], false);
            let progress = progress.map_err(|_| InflateError::Invalid)?;
            if progress.output.len() > space {
                return Err(InflateError::TooBig);
            }
            input = &input[progress.consumed..];
            is_full = progress.full;
            self.filled += progress.output.len();
            self.restart_credit = self.restart_credit.saturating_add(progress.output.len());
            self.position = if progress.done { Position::AfterFinalBlock } else { Position::InStream };
            append(output, progress.output, is_full, max_bytes);
            if is_full {
                self.filled -= self.decoder.make_room(&mut self.buffer);
            }
        }
        Ok(())
    }

    /// A final block does not end the message: later blocks may refer to the data before it (§7.2.3.5).
    fn continue_after_final_block(&mut self) -> Result<(), InflateError> {
        let credit = self.restart_credit.checked_sub(BYTES_PER_RESTART);
        self.restart_credit = credit.ok_or(InflateError::TooManyFinalBlocks)?;
        let window_bytes = self.window().len();
        self.buffer.copy_within(self.filled - window_bytes..self.filled, 0);
        self.filled = window_bytes;
        // The decoder's copy of the window is not needed, because the buffer already begins with the same bytes.
        let (window, unused) = self.buffer.split_at_mut(window_bytes);
        restart(&mut self.decoder, window, unused)
    }
}

/// Leaves out the buffer, which holds the text of messages.
impl fmt::Debug for Inflater {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inflater").field("position", &self.position).finish_non_exhaustive()
    }
}

/// Begins a stream that may refer to `window`, which this copies to `buffer`. The decoder takes no dictionary, so it gets
/// the window as a stored block (RFC 1951 §3.2.4).
fn restart(decoder: &mut Decoder, window: &[u8], buffer: &mut [u8]) -> Result<(), InflateError> {
    decoder.reset();
    if window.is_empty() {
        return Ok(());
    }
    let [low, high] = (window.len() as u16).to_le_bytes();
    for input in [&[0, low, high, !low, !high], window] {
        let _ = decoder.decompress(input, buffer, false).map_err(|_| InflateError::Invalid)?;
    }
    Ok(())
}

fn last_window(data: &[u8]) -> &[u8] {
    &data[data.len().saturating_sub(WINDOW_BYTES)..]
}

/// Appends `bytes`. The capacity of `output` never exceeds `max_bytes`, and is exact for a message that comes in one
/// piece.
fn append(output: &mut Vec<u8>, bytes: &[u8], has_more: bool, max_bytes: usize) {
    let needed = output.len() + bytes.len();
    if output.is_empty() && !has_more {
        output.reserve_exact(needed);
    } else if needed > output.capacity() {
        // Growing needs the old and the new buffer at the same time. So once more than a quarter of the limit is
        // wanted, grow to the whole limit in one step. Both buffers together then stay below 1.25 times the limit.
        let wanted = needed.saturating_mul(2);
        let capacity = if wanted > max_bytes / 4 { max_bytes } else { wanted };
        output.reserve_exact(capacity - output.len());
    }
    output.extend_from_slice(bytes);
}

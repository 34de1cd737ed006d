//! The *answers* of a handler: the messages that it sends to its own connection during a *run*, in which the worker
//! delivers received messages to it without a break.
//!
//! Most sent messages are answers. Their frames are appended to the cork, the turn's shared write buffer, and counted
//! here. So a small answer needs no change to the connection's output, and a large payload from the input is not
//! copied. The answers are added to the connection's output at the end of the run, or before the handler does anything
//! else.
//!
//! Such a payload is *lent*: only its frame header is in the cork, and the payload is written from the input buffer.

use std::ops::Range;

use wingbeat_websocket::hooks::{encode_server_frame_with, encode_server_header};
use wingbeat_websocket::{Message, MessageKind, encode_server_frame};

use crate::output::SHARED_FROM_BYTES;

/// Once a handler has sent this many bytes to its own connection, the worker interrupts the delivery of received
/// messages and writes these bytes, without waiting for the end of the turn.
const WRITE_FROM_BYTES: usize = 256 << 10;
/// If a handler sends back a received payload of at least this size, the payload is written from the input buffer
/// without a copy.
const LENT_FROM_BYTES: usize = 4 << 10;
/// The maximum size of a frame header.
pub(crate) const HEADER_BYTES: usize = 10;
/// Extra space for the one message that crosses [`WRITE_FROM_BYTES`]. It fits an echo of 65,535 bytes, the largest
/// payload that the fast decoder handles.
const ONE_MORE_BYTES: usize = (64 << 10) + HEADER_BYTES;

const _: () = assert!(LENT_FROM_BYTES <= SHARED_FROM_BYTES);

/// Collects the *answers* of a handler: the messages that it sends to its own connection while the worker delivers a
/// series of received messages to it. At other times, this is empty and accepts nothing.
#[derive(Debug, Default)]
pub(crate) struct AnswerBuffer {
    /// How many more bytes can be added without checking the limits of the connection's output.
    space: usize,
    /// The worker interrupts the delivery of received messages once `space` is below this value.
    low: usize,
    /// The position in the turn's shared write buffer where the collected messages begin.
    start: usize,
    messages: u32,
    lent: Vec<LentPayload>,
}

/// A received payload that the handler has sent back. It still lies in the input buffer, and was not copied.
#[derive(Debug)]
struct LentPayload {
    /// The position in the turn's shared write buffer where the payload belongs, right after its frame header.
    at: usize,
    payload: Range<usize>,
    /// The number of collected messages up to and including the one with this payload.
    messages: u32,
}

impl AnswerBuffer {
    /// Starts to collect the handler's messages, at the end of the write buffer `cork`. The connection's output accepts
    /// `space` bytes without further checks.
    #[inline]
    pub(crate) fn begin(&mut self, space: usize, cork: &[u8]) {
        self.space = space.min(WRITE_FROM_BYTES + ONE_MORE_BYTES);
        // `low` is at least 1, so that `have_space` is false without any space.
        self.low = self.space.saturating_sub(WRITE_FROM_BYTES).max(1);
        self.start = cork.len();
    }

    /// Adds a message that the handler sends to its own connection. Returns `false` if the caller must add it to the
    /// output itself: there is no space, or the payload is large and is not a part of `input`. A large payload from
    /// `input` is not copied.
    #[inline]
    pub(crate) fn push(&mut self, message: Message<'_>, input: &[u8], cork: &mut Vec<u8>) -> bool {
        let payload = message.as_bytes();
        let size = payload.len() + HEADER_BYTES;
        if size > self.space {
            return false;
        }
        if payload.len() >= LENT_FROM_BYTES {
            return self.lend(message, input, cork);
        }
        encode_server_frame(message.kind().into(), payload, cork);
        self.count(size);
        true
    }

    /// Whether [`push_with`](Self::push_with) may be called.
    #[inline]
    pub(crate) fn have_space_for_header(&self) -> bool {
        self.space >= HEADER_BYTES
    }

    /// Adds a message whose payload `write` appends. Its size is known only afterwards, so it may exceed `space`. The
    /// worker then interrupts the delivery of received messages.
    #[inline]
    pub(crate) fn push_with<E>(
        &mut self,
        kind: MessageKind,
        cork: &mut Vec<u8>,
        write: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<(), E> {
        let start = cork.len();
        try_append_frame(kind, cork, write)?;
        self.count(self.space.min(cork.len() - start));
        Ok(())
    }

    /// Adds a message without copying its payload. Returns `false` if the payload does not lie within `input`, which
    /// the addresses of the two slices show.
    #[inline(never)]
    fn lend(&mut self, message: Message<'_>, input: &[u8], cork: &mut Vec<u8>) -> bool {
        let payload = message.as_bytes();
        let Some(start) = (payload.as_ptr() as usize).checked_sub(input.as_ptr() as usize) else { return false };
        if start + payload.len() > input.len() {
            return false;
        }
        encode_server_header(message.kind().into(), payload.len(), cork);
        self.count(payload.len() + HEADER_BYTES);
        self.lent.push(LentPayload { at: cork.len(), payload: start..start + payload.len(), messages: self.messages });
        true
    }

    #[inline]
    fn count(&mut self, size: usize) {
        self.space -= size;
        self.messages += 1;
    }

    /// Whether the handler has space to send more, so that the worker may deliver the next received message.
    #[inline]
    pub(crate) fn have_space(&self) -> bool {
        self.space >= self.low
    }

    /// Whether all collected messages were moved to the connection's output.
    #[inline]
    pub(crate) fn are_settled(&self) -> bool {
        self.messages == 0
    }

    /// Whether the handler's messages are being collected, or some of them are not in the connection's output yet.
    #[inline]
    pub(crate) fn are_open(&self) -> bool {
        self.space > 0 || self.messages > 0
    }

    /// Whether some collected messages borrow their payload from the input buffer.
    #[inline]
    pub(crate) fn have_lent(&self) -> bool {
        !self.lent.is_empty()
    }

    /// Stops collecting messages, and copies the payloads that they borrow from `input` into `cork`. Returns the range
    /// of `cork` with the messages, and their number.
    #[inline]
    pub(crate) fn take(&mut self, input: &[u8], cork: &mut Vec<u8>) -> (Range<u32>, u32) {
        if !self.lent.is_empty() {
            self.copy_lent(input, cork);
        }
        let taken = (self.start as u32..cork.len() as u32, self.messages);
        self.clear();
        taken
    }

    #[cold]
    fn copy_lent(&mut self, input: &[u8], cork: &mut Vec<u8>) {
        let mut copy = Vec::with_capacity(self.len(cork));
        for piece in self.pieces(cork, input) {
            copy.extend_from_slice(piece);
        }
        cork.truncate(self.start);
        cork.extend_from_slice(&copy);
    }

    /// The frames of the collected messages, in order, as slices of `cork` and `input`.
    pub(crate) fn pieces<'a>(&'a self, cork: &'a [u8], input: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
        // Each stretch of `cork` is followed by the payload that belongs at its end. The last stretch has none.
        let starts = std::iter::once(self.start).chain(self.lent.iter().map(|lent| lent.at));
        let lent = self.lent.iter().map(|lent| (lent.at, &input[lent.payload.clone()]));
        let ends = lent.chain(std::iter::once((cork.len(), &[][..])));
        starts.zip(ends).flat_map(|(start, (end, lent))| [&cork[start..end], lent])
    }

    /// The size of the collected messages in bytes.
    pub(crate) fn len(&self, cork: &[u8]) -> usize {
        cork.len() - self.start + self.lent.iter().map(|lent| lent.payload.len()).sum::<usize>()
    }

    pub(crate) fn messages(&self) -> u32 {
        self.messages
    }

    /// How many collected messages are not completely written after the first `written` bytes. The result may be too
    /// high: this buffer knows only where the borrowed payloads end, so all messages after the last completely written
    /// such payload count as unwritten.
    pub(crate) fn messages_after(&self, written: usize) -> u32 {
        let mut end = 0;
        let mut begun = self.start;
        let mut messages = self.messages;
        for lent in &self.lent {
            end += lent.at - begun + lent.payload.len();
            begun = lent.at;
            if end <= written {
                messages = self.messages - lent.messages;
            }
        }
        messages
    }

    /// Removes the collected messages after they were written, and truncates `cork` to where they began.
    pub(crate) fn discard(&mut self, cork: &mut Vec<u8>) {
        cork.truncate(self.start);
        self.clear();
    }

    fn clear(&mut self) {
        self.lent.clear();
        self.space = 0;
        self.low = 1;
        self.messages = 0;
    }
}

/// Appends a frame with the payload that `write` appends. If `write` fails or panics, `cork` is restored, because an
/// incomplete frame would otherwise be sent with the earlier messages.
#[inline]
pub(crate) fn try_append_frame<E>(
    kind: MessageKind,
    cork: &mut Vec<u8>,
    write: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
) -> Result<(), E> {
    let mut guard = TruncateOnDrop { len: cork.len(), cork };
    let mut written = Ok(());
    encode_server_frame_with(kind.into(), guard.cork, |output| written = write(output));
    written?;
    guard.len = guard.cork.len();
    Ok(())
}

struct TruncateOnDrop<'a> {
    cork: &'a mut Vec<u8>,
    len: usize,
}

impl Drop for TruncateOnDrop<'_> {
    #[inline]
    fn drop(&mut self) {
        self.cork.truncate(self.len);
    }
}

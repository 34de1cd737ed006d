//! Joins the frames of one message (§5.4). Each frame may arrive in several pieces, one for each read.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use crate::error::ProtocolError;
use crate::limits::Limits;
use crate::message::{MessageKind, Received};
use crate::partial_frame::PartialFrame;
use crate::utf8::{NotUtf8, PayloadBuffer};

/// An incomplete message. It exists from the first byte of a message until the last.
#[derive(Debug)]
pub(crate) struct Assembler {
    kind: MessageKind,
    /// The payload is compressed. It is inflated when the message is complete (RFC 7692 §7.2.2).
    is_deflated: bool,
    payload: PayloadBuffer,
    fragments: u32,
    /// The size up to which the buffer may grow in advance for later fragments; 0 if the current frame is the last one
    /// of the message.
    max_bytes: usize,
    /// The incomplete frame; `None` between two fragments.
    frame: Option<PartialFrame>,
}

/// Once a message has this many bytes, more memory is reserved in advance for the rest of its frame; see
/// [`trusted_bytes`].
const TRUSTED_FROM_BYTES: usize = 64 << 10;

/// From this size on, in bytes, the caller provides the memory for a message.
const LENT_FROM_BYTES: usize = 128 << 10;

/// How far the message is complete after a piece of input.
pub(crate) enum AssemblyProgress {
    /// The frame is incomplete.
    Frame,
    /// The frame is complete, the message is not. A continuation must follow; control frames may arrive before it.
    Fragment,
    /// The message is complete.
    Message,
}

/// A complete message.
pub(crate) enum AssembledMessage {
    /// An uncompressed message, which can be returned to the caller as it is.
    Whole(Received<'static>),
    /// Compressed bytes, still to be inflated (RFC 7692 §7.2.2).
    Deflated(MessageKind, Vec<u8>),
}

impl Assembler {
    pub(crate) fn new(kind: MessageKind, is_deflated: bool) -> Self {
        let payload = PayloadBuffer::new(kind == MessageKind::Text && !is_deflated);
        Self { kind, is_deflated, payload, fragments: 0, max_bytes: 0, frame: None }
    }

    /// Whether a frame is incomplete: the next byte is payload, not a header.
    pub(crate) const fn is_inside_frame(&self) -> bool {
        self.frame.is_some()
    }

    pub(crate) fn buffer_bytes(&self) -> usize {
        self.payload.capacity()
    }

    pub(crate) fn received_bytes(&self) -> usize {
        self.payload.len()
    }

    pub(crate) fn is_in_last_frame(&self) -> bool {
        self.frame.as_ref().is_some_and(|frame| frame.fin)
    }

    /// The size that the message will have when its current frame is complete.
    pub(crate) fn announced_bytes(&self) -> usize {
        self.payload.len() + self.frame.as_ref().map_or(0, PartialFrame::remaining_bytes)
    }

    /// Begins the next frame of the message and checks the limits. No memory is reserved for its payload.
    pub(crate) fn begin(&mut self, frame: PartialFrame, limits: &Limits) -> Result<(), ProtocolError> {
        self.fragments += 1;
        if self.fragments > limits.max_fragments {
            return Err(ProtocolError::TooManyFragments { limit: limits.max_fragments });
        }
        if self.payload.len().saturating_add(frame.remaining_bytes()) > limits.max_message_bytes {
            return Err(ProtocolError::MessageTooBig { limit: limits.max_message_bytes });
        }
        self.max_bytes = if frame.fin { 0 } else { limits.max_message_bytes };
        self.frame = Some(frame);
        Ok(())
    }

    /// Takes the bytes of the incomplete frame from the start of `input` and returns the rest.
    pub(crate) fn take<'a>(
        &mut self,
        input: &'a mut [u8],
        lend: &mut dyn FnMut(usize) -> Vec<u8>,
    ) -> Result<(AssemblyProgress, &'a mut [u8]), ProtocolError> {
        let Some(frame) = &mut self.frame else { return Ok((AssemblyProgress::Fragment, input)) };
        let (piece, rest) = frame.take(input);
        let needed = self.payload.len() + piece.len();
        let remaining_bytes = frame.remaining_bytes();
        if needed > self.payload.capacity() {
            self.grow(needed.saturating_add(trusted_bytes(needed, remaining_bytes)), lend);
        }
        self.payload.push(piece).map_err(|NotUtf8| ProtocolError::InvalidUtf8)?;
        Ok((self.end_piece(), rest))
    }

    /// Grows the buffer to at least `bytes` in total. `lend` provides the memory for large buffers.
    fn grow(&mut self, mut bytes: usize, lend: &mut dyn FnMut(usize) -> Vec<u8>) {
        // If more fragments follow, double the buffer. Otherwise each fragment would grow the buffer again, and so copy
        // the whole message.
        if bytes > self.payload.capacity() {
            bytes = bytes.max(self.payload.len().saturating_mul(2).min(self.max_bytes));
        }
        let lent = if bytes < LENT_FROM_BYTES || self.is_deflated { Vec::new() } else { lend(bytes) };
        if lent.len() >= bytes {
            self.payload.move_to(lent);
        } else {
            self.payload.reserve_exact(bytes);
        }
    }

    /// Memory for the rest of the incomplete frame, if that is large. Reading into it saves a copy.
    pub(crate) fn space(&mut self, lend: &mut dyn FnMut(usize) -> Vec<u8>) -> Option<&mut [u8]> {
        let remaining = self.frame.as_ref()?.remaining_bytes();
        let len = self.payload.len();
        if self.is_deflated || len < TRUSTED_FROM_BYTES {
            return None;
        }
        if self.payload.space().is_empty() {
            if remaining < TRUSTED_FROM_BYTES {
                return None;
            }
            self.grow(len + trusted_bytes(len, remaining), lend);
        }
        let space = self.payload.space();
        let most = remaining.min(space.len());
        (most > 0).then_some(&mut space[..most])
    }

    /// Call this after `count` bytes were read into the [`space`](Self::space).
    pub(crate) fn take_read(&mut self, count: usize) -> Result<AssemblyProgress, ProtocolError> {
        let Some(frame) = &mut self.frame else { return Ok(AssemblyProgress::Fragment) };
        self.payload.take_read(count, frame).map_err(|NotUtf8| ProtocolError::InvalidUtf8)?;
        Ok(self.end_piece())
    }

    fn end_piece(&mut self) -> AssemblyProgress {
        match &self.frame {
            Some(frame) if frame.remaining_bytes() > 0 => AssemblyProgress::Frame,
            frame => {
                let is_last = frame.as_ref().is_some_and(|frame| frame.fin);
                self.frame = None;
                if is_last { AssemblyProgress::Message } else { AssemblyProgress::Fragment }
            }
        }
    }

    /// Converts the buffer into the complete message.
    pub(crate) fn finish(self) -> Result<AssembledMessage, ProtocolError> {
        if self.is_deflated {
            return Ok(AssembledMessage::Deflated(self.kind, self.payload.into_bytes()));
        }
        Ok(AssembledMessage::Whole(match self.kind {
            MessageKind::Binary => Received::Binary(Cow::Owned(self.payload.into_bytes())),
            MessageKind::Text => {
                let text = self.payload.into_text().map_err(|NotUtf8| ProtocolError::InvalidUtf8)?;
                Received::Text(Cow::Owned(text))
            }
        }))
    }
}

/// How much memory to reserve for the `announced` bytes, in addition to the `received` ones. An announced length alone
/// must not cost memory (§10.4). So the buffer is at most twice as large as the received data, or 16 times as large
/// once 64 KiB have arrived. The larger factor saves most of the copies while a large frame arrives.
fn trusted_bytes(received: usize, announced: usize) -> usize {
    let max_extra_bytes = if received < TRUSTED_FROM_BYTES { received } else { 15 * received };
    announced.min(max_extra_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::header::Header;
    use crate::mask::Mask;
    use crate::opcode::Opcode;

    #[test]
    fn many_fragments_cause_few_copies_and_no_memory_beyond_the_limit() {
        for fragment_bytes in [64, 16 << 10] {
            let limits = Limits::DEFAULT.with_max_message_bytes(3 << 20).with_max_fragments(u32::MAX);
            let (opcode, mask) = (Opcode::Continuation, Mask::new([0; 4]));
            let header = Header { fin: false, is_deflated: false, opcode, mask, payload_bytes: 0, header_bytes: 0 };
            let mut assembler = Assembler::new(MessageKind::Binary, false);
            let mut capacities = Vec::new();
            for _ in 0..limits.max_message_bytes / fragment_bytes {
                assembler.begin(PartialFrame::new(&header, fragment_bytes), &limits).expect("within the limits");
                let mut input = alloc::vec![7; fragment_bytes];
                assembler.take(&mut input, &mut |bytes| alloc::vec![0; bytes]).expect("any bytes are valid");
                capacities.push(assembler.payload.capacity());
            }
            capacities.dedup();
            assert!(capacities.len() < 20, "{} copies", capacities.len());
            assert_eq!(capacities.last(), Some(&limits.max_message_bytes));
        }
    }
}

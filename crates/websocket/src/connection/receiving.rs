//! Receives frames, checks them and joins them into messages.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::mem;

use super::{ClosingState, Connection, DirectInput as _};
use crate::assembler::{AssembledMessage, Assembler, AssemblyProgress};
use crate::close::CloseFrame;
use crate::encoder::encode_frame;
use crate::error::ProtocolError;
use crate::header::{self, Header, WholeFrame};
use crate::message::{MessageKind, Received};
use crate::opcode::Opcode;
use crate::partial_frame::PartialFrame;
use crate::utf8;

impl Connection {
    /// Reads the next message or control frame from the start of `input`.
    ///
    /// Returns the number of bytes consumed and what was received. Call it again with the rest of `input` until it
    /// returns `None`, and then read more from the socket. Keep any bytes that weren't consumed, and pass them in again
    /// ahead of the new ones. They're an incomplete header or control frame, at most 130 bytes long.
    ///
    /// A message that `input` contains as one complete frame is unmasked in place and borrowed. Other messages are
    /// copied. Invalid UTF-8 causes an error as soon as the first invalid byte arrives or, for a compressed message,
    /// once the message is complete.
    ///
    /// The only frames appended to `output` are Pongs (§5.5.2) and the response to a Close (§5.5.1). Pings aren't
    /// answered after [`close`](Self::close). All input is ignored once both sides have sent a Close, or after a
    /// failure (§7.1.7).
    ///
    /// If permessage-deflate was negotiated, use `handle_input_with` instead. This method allocates a new decompressor
    /// for each compressed message, and uses the default limit on the compression ratio.
    ///
    /// # Errors
    ///
    /// Returns an error if the peer violated the protocol or exceeded a limit. Call [`fail`](Self::fail), write the
    /// output, and close the TCP connection.
    #[inline]
    pub fn handle_input<'a>(
        &mut self,
        input: &'a mut [u8],
        output: &mut Vec<u8>,
    ) -> Result<(usize, Option<Received<'a>>), ProtocolError> {
        if self.may_be_whole()
            && let Some(frame) = WholeFrame::decode(input, self.role)
            && self.allows_whole(frame)
        {
            return self.take_whole(frame, input);
        }
        self.handle_any(input, output)
    }

    /// Handles all input that the fast path of `handle_input` does not. It is not inlined, so that the caller's loop
    /// over small frames needs no register for the closure that `handle_input_lending` takes.
    #[inline(never)]
    fn handle_any<'a>(
        &mut self,
        input: &'a mut [u8],
        output: &mut Vec<u8>,
    ) -> Result<(usize, Option<Received<'a>>), ProtocolError> {
        self.handle_input_lending(input, output, &mut |_| Vec::new())
    }

    /// Whether a message in one frame may arrive now: no other message is incomplete, and the connection has neither
    /// failed nor received a Close.
    #[inline]
    pub(super) fn may_be_whole(&self) -> bool {
        !self.is_gathering() && matches!(self.closing, ClosingState::Open | ClosingState::Sent)
    }

    /// Whether the payload of `frame` is within the limits.
    #[inline]
    pub(super) fn allows_whole(&self, frame: WholeFrame) -> bool {
        frame.payload_bytes <= self.limits.max_frame_bytes.min(self.limits.max_message_bytes)
    }

    /// Reads the `frame` at the start of `input`.
    #[inline]
    pub(super) fn take_whole<'a>(
        &mut self,
        frame: WholeFrame,
        input: &'a mut [u8],
    ) -> Result<(usize, Option<Received<'a>>), ProtocolError> {
        let payload = &mut input[frame.header_bytes..][..frame.payload_bytes];
        let payload = frame.mask.apply(payload);
        let message = match frame.kind {
            MessageKind::Binary => Some(Received::Binary(Cow::Borrowed(payload))),
            MessageKind::Text => utf8::check(payload).map(|text| Received::Text(Cow::Borrowed(text))),
        };
        match message {
            Some(message) => Ok((frame.header_bytes + frame.payload_bytes, Some(message))),
            None => Err(self.record_failure(ProtocolError::InvalidUtf8)),
        }
    }

    /// Never called: without the feature `deflate`, the header check refuses compressed frames.
    #[cfg(not(feature = "deflate"))]
    pub(super) fn inflate_without_pool(
        &mut self,
        _kind: MessageKind,
        _message: &[u8],
    ) -> Result<Received<'static>, ProtocolError> {
        Err(ProtocolError::InvalidDeflate)
    }

    /// Returns whether a message has started to arrive but isn't complete yet.
    #[inline]
    pub fn is_receiving(&self) -> bool {
        self.heap.as_ref().is_some_and(|heap| heap.message.is_some() || heap.streamed.is_some())
    }

    /// The same as [`is_receiving`](Self::is_receiving), but without messages that `handle_fragment` reads.
    #[inline]
    fn is_gathering(&self) -> bool {
        self.heap.as_ref().is_some_and(|heap| heap.message.is_some())
    }

    /// Removes the message when its last byte has arrived, and frees the heap state unless context takeover needs it.
    pub(super) fn take_message(&mut self) -> Option<Assembler> {
        let message = self.heap.as_mut()?.message.take();
        #[cfg(feature = "deflate")]
        if self.heap.as_ref().is_some_and(|heap| heap.contexts.is_some()) {
            return message;
        }
        self.heap = None;
        message
    }

    /// Whether the peer may send compressed messages.
    #[inline]
    pub(super) const fn has_deflate(&self) -> bool {
        #[cfg(feature = "deflate")]
        return self.deflate.is_some();
        #[cfg(not(feature = "deflate"))]
        false
    }

    /// Records that the connection has failed: all further input is ignored (§7.1.7). If this side has not sent a Close
    /// yet, [`fail`](Self::fail) still sends one. Returns `error`.
    #[cold]
    pub(super) fn record_failure(&mut self, error: ProtocolError) -> ProtocolError {
        self.closing = if self.closing == ClosingState::Open { ClosingState::Failed } else { ClosingState::Done };
        self.heap = None;
        error
    }

    /// Reads up to the end of a message, of a control frame or of the input. `inflate` decompresses messages.
    #[inline]
    pub(super) fn receive<'a>(
        &mut self,
        input: &'a mut [u8],
        output: &mut Vec<u8>,
        lend: &mut dyn FnMut(usize) -> Vec<u8>,
        inflate: impl FnOnce(&mut Self, MessageKind, &[u8]) -> Result<Received<'static>, ProtocolError>,
    ) -> Result<(usize, Option<Received<'a>>), ProtocolError> {
        let total = input.len();
        let mut input = input;
        loop {
            // First continue a data frame whose header was read earlier.
            if let Some(assembler) = self.heap.as_mut().and_then(|heap| heap.message.as_mut())
                && assembler.is_inside_frame()
            {
                let (progress, rest) = assembler.take(mem::take(&mut input), lend)?;
                input = rest;
                match progress {
                    AssemblyProgress::Frame => return Ok((total - input.len(), None)),
                    AssemblyProgress::Fragment => {}
                    AssemblyProgress::Message => return Ok((total - input.len(), self.finish_message(inflate)?)),
                }
            }

            // `input` now begins at a frame boundary.
            let frame_start = total - input.len();
            let Some(header) = Header::decode(input, self.role, self.has_deflate())? else {
                return Ok((frame_start, None));
            };
            let payload_bytes = self.check_frame(&header)?;
            let has_arrived = payload_bytes <= input.len() - header.header_bytes;

            // A control frame, or a message in one frame, is handled where it lies in the input.
            if has_arrived && (header.opcode.is_control() || (header.fin && !self.is_gathering())) {
                let frame_end = frame_start + header.header_bytes + payload_bytes;
                let payload = &mut mem::take(&mut input)[header.header_bytes..][..payload_bytes];
                let payload = header.mask.apply(payload);
                if header.is_deflated {
                    return Ok((frame_end, Some(inflate(self, MessageKind::of_first_frame(header.opcode), payload)?)));
                }
                return Ok((frame_end, Some(self.receive_whole(header.opcode, payload, output)?)));
            }
            // The caller keeps an incomplete control frame, and passes it again.
            if header.opcode.is_control() {
                return Ok((frame_start, None));
            }
            // The next pass of the loop copies the payload of any other frame.
            self.begin_frame(&header, payload_bytes)?;
            input = &mut mem::take(&mut input)[header.header_bytes..];
        }
    }

    /// Returns the message whose last byte has just been copied. `inflate` decompresses it if necessary.
    #[inline]
    fn finish_message(
        &mut self,
        inflate: impl FnOnce(&mut Self, MessageKind, &[u8]) -> Result<Received<'static>, ProtocolError>,
    ) -> Result<Option<Received<'static>>, ProtocolError> {
        let Some(assembler) = self.take_message() else { return Ok(None) };
        match assembler.finish()? {
            AssembledMessage::Whole(received) => Ok(Some(received)),
            AssembledMessage::Deflated(kind, message) => inflate(self, kind, &message).map(Some),
        }
    }

    /// Checks the order of frames and the limits (§5.4, §10.4). Returns the size of the payload.
    #[inline]
    fn check_frame(&self, header: &Header) -> Result<usize, ProtocolError> {
        self.check_frame_in(header, Self::is_gathering)
    }

    /// The same as [`check_frame`](Self::check_frame), but the caller's `is_inside` says whether an earlier message is
    /// still incomplete.
    #[inline]
    pub(super) fn check_frame_in(
        &self,
        header: &Header,
        is_inside: impl Fn(&Self) -> bool,
    ) -> Result<usize, ProtocolError> {
        match header.opcode {
            Opcode::Close | Opcode::Ping | Opcode::Pong => return Ok(header.payload_bytes as usize),
            Opcode::Continuation if !is_inside(self) => return Err(ProtocolError::UnexpectedContinuation),
            Opcode::Text | Opcode::Binary if is_inside(self) => return Err(ProtocolError::MessageNotFinished),
            Opcode::Continuation | Opcode::Text | Opcode::Binary => {}
        }
        let limits = &self.limits;
        // Compared as `u64`: on 32-bit targets, `usize` would truncate a length over 2^32.
        if header.payload_bytes > limits.max_frame_bytes as u64 {
            return Err(ProtocolError::FrameTooBig { limit: limits.max_frame_bytes });
        }
        if header.payload_bytes > limits.max_message_bytes as u64 {
            return Err(ProtocolError::MessageTooBig { limit: limits.max_message_bytes });
        }
        Ok(header.payload_bytes as usize)
    }

    /// Begins a data frame that is a fragment or has not arrived completely.
    #[cold]
    fn begin_frame(&mut self, header: &Header, payload_bytes: usize) -> Result<(), ProtocolError> {
        let heap = self.heap.get_or_insert_default();
        let begin = || {
            heap.has_begun = true;
            Assembler::new(MessageKind::of_first_frame(header.opcode), header.is_deflated)
        };
        let assembler = heap.message.get_or_insert_with(begin);
        assembler.begin(PartialFrame::new(header, payload_bytes), &self.limits)
    }

    /// Handles a control frame or a message in one frame, whose `payload` is complete in the input.
    #[inline]
    pub(super) fn receive_whole<'a>(
        &mut self,
        opcode: Opcode,
        payload: &'a [u8],
        output: &mut Vec<u8>,
    ) -> Result<Received<'a>, ProtocolError> {
        Ok(match opcode {
            Opcode::Text => Received::Text(Cow::Borrowed(utf8::check(payload).ok_or(ProtocolError::InvalidUtf8)?)),
            Opcode::Binary | Opcode::Continuation => Received::Binary(Cow::Borrowed(payload)),
            Opcode::Ping => {
                if self.can_send() {
                    encode_frame(self.role, header::FIN, Opcode::Pong, payload, output);
                }
                Received::Ping(Cow::Borrowed(payload))
            }
            Opcode::Pong => Received::Pong(Cow::Borrowed(payload)),
            Opcode::Close => Received::Close(self.receive_close(payload, output)?),
        })
    }

    /// Answers a Close with the same code, unless this side has sent its Close (§5.5.1).
    #[cold]
    fn receive_close(&mut self, payload: &[u8], output: &mut Vec<u8>) -> Result<Option<CloseFrame>, ProtocolError> {
        let frame = CloseFrame::decode(payload)?;
        if self.can_send() {
            self.append_close(frame.as_ref().map(|frame| CloseFrame::from(frame.code())).as_ref(), output);
        }
        self.closing = ClosingState::Done;
        self.heap = None;
        Ok(frame)
    }
}

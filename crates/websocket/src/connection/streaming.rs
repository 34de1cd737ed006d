//! Receives messages in parts, as they arrive. They are not stored, so their size needs no limit.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use super::{ClosingState, Connection};
#[cfg(feature = "deflate")]
use crate::deflate::{DeflateConfig, DeflatePool, InflateStream};
use crate::error::ProtocolError;
use crate::fragment::{Fragment, FragmentPayload, ReceivedFragment};
use crate::header::{Header, WholeFrame};
use crate::limits::Limits;
use crate::message::MessageKind;
use crate::partial_frame::PartialFrame;
use crate::utf8::{self, NotUtf8, PartialCharacter};

/// The maximum number of compressed bytes that are inflated for one part. Deflate expands them at most 1,032 times, so
/// this also limits the size of a part.
#[cfg(feature = "deflate")]
const MAX_DEFLATED_BYTES: usize = 1 << 10;

/// The pool of decompressors. Without the feature `deflate`, this type is `()`.
#[cfg(feature = "deflate")]
pub(super) type InflaterPool = DeflatePool;
#[cfg(not(feature = "deflate"))]
pub(super) type InflaterPool = ();

/// An incomplete message that is returned to the caller in parts. Its payload is not stored, except for the first bytes
/// of a UTF-8 character that is split between two parts.
#[derive(Debug)]
pub(super) struct StreamedMessage {
    kind: MessageKind,
    /// Whether a part of this message has already been returned to the caller.
    has_begun: bool,
    fragments: u32,
    /// The sum of the payload sizes of all frames so far.
    payload_bytes: usize,
    frame: Option<PartialFrame>,
    pending: PartialCharacter,
    #[cfg(feature = "deflate")]
    inflating: Option<InflateStream>,
}

impl Connection {
    /// Like [`handle_input`](Self::handle_input), but returns messages in parts, as they arrive. Use only one of the
    /// two functions for a connection.
    ///
    /// Between calls, the connection stores at most one incomplete character, so high limits cost no memory. With
    /// [`Limits`] of `usize::MAX` and `u32::MAX` a message may be endless.
    ///
    /// With `checks_text`, each part of a text has only complete characters, and invalid UTF-8 fails at its first
    /// invalid byte. Without it, text is not checked, and [`Fragment::text`] returns `None`.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`handle_input`](Self::handle_input).
    pub fn handle_fragment<'a>(
        &mut self,
        checks_text: bool,
        input: &'a mut [u8],
        output: &mut Vec<u8>,
    ) -> Result<(usize, Option<ReceivedFragment<'a>>), ProtocolError> {
        #[allow(clippy::let_unit_value, reason = "there is a pool where there is compression")]
        let mut pool = InflaterPool::default();
        self.handle_fragment_in(&mut pool, checks_text, input, output)
    }

    pub(super) fn handle_fragment_in<'a>(
        &mut self,
        pool: &mut InflaterPool,
        checks_text: bool,
        input: &'a mut [u8],
        output: &mut Vec<u8>,
    ) -> Result<(usize, Option<ReceivedFragment<'a>>), ProtocolError> {
        if matches!(self.closing, ClosingState::Failed | ClosingState::Done) {
            return Ok((input.len(), None));
        }
        if !self.is_streaming()
            && let Some(frame) = WholeFrame::decode(input, self.role)
            && self.allows_whole(frame)
        {
            let used = frame.header_bytes + frame.payload_bytes;
            let payload = frame.mask.apply(&mut input[frame.header_bytes..used]);
            return match complete_fragment(frame.kind, payload, checks_text) {
                Some(fragment) => Ok((used, Some(ReceivedFragment::Fragment(fragment)))),
                None => Err(self.record_failure(ProtocolError::InvalidUtf8)),
            };
        }
        self.receive_fragment(pool, checks_text, input, output).map_err(|error| self.record_failure(error))
    }

    fn is_streaming(&self) -> bool {
        self.heap.as_ref().is_some_and(|heap| heap.streamed.is_some())
    }

    fn receive_fragment<'a>(
        &mut self,
        pool: &mut InflaterPool,
        checks_text: bool,
        input: &'a mut [u8],
        output: &mut Vec<u8>,
    ) -> Result<(usize, Option<ReceivedFragment<'a>>), ProtocolError> {
        let total = input.len();
        let mut input = input;
        loop {
            if let Some(heap) = &mut self.heap
                && let Some(streamed) = &mut heap.streamed
                && streamed.frame.is_some()
            {
                let (fragment, rest) = streamed.take(mem::take(&mut input), checks_text, &self.limits, pool)?;
                input = rest;
                if fragment.as_ref().is_some_and(|fragment| fragment.is_final) {
                    self.end_streamed(pool);
                }
                if fragment.is_some() || input.is_empty() {
                    return Ok((total - input.len(), fragment.map(ReceivedFragment::Fragment)));
                }
                continue;
            }
            let Some(header) = Header::decode(input, self.role, self.has_deflate())? else {
                return Ok((total - input.len(), None));
            };
            let payload_bytes = self.check_frame_in(&header, Self::is_streaming)?;
            if header.opcode.is_control() {
                if payload_bytes > input.len() - header.header_bytes {
                    return Ok((total - input.len(), None));
                }
                let used = total - input.len() + header.header_bytes + payload_bytes;
                let payload = &mut mem::take(&mut input)[header.header_bytes..][..payload_bytes];
                let control = self.receive_whole(header.opcode, header.mask.apply(payload), output)?;
                return Ok((used, Some(ReceivedFragment::Control(control))));
            }
            self.begin_fragment(&header, payload_bytes, pool)?;
            input = &mut mem::take(&mut input)[header.header_bytes..];
        }
    }

    /// Begins the next frame of the message and checks the limits.
    fn begin_fragment(
        &mut self,
        header: &Header,
        payload_bytes: usize,
        pool: &mut InflaterPool,
    ) -> Result<(), ProtocolError> {
        let limits = self.limits;
        if !self.is_streaming() {
            let streamed = StreamedMessage {
                kind: MessageKind::of_first_frame(header.opcode),
                has_begun: false,
                fragments: 0,
                payload_bytes: 0,
                frame: None,
                pending: PartialCharacter::default(),
                #[cfg(feature = "deflate")]
                inflating: header.is_deflated.then(|| self.begin_inflating(pool)).transpose()?,
            };
            self.heap.get_or_insert_default().streamed = Some(streamed);
        }
        #[cfg(not(feature = "deflate"))]
        let () = *pool;
        let Some(streamed) = self.heap.as_mut().and_then(|heap| heap.streamed.as_mut()) else { return Ok(()) };
        // The counters saturate instead of overflowing. So they never exceed a limit of `u32::MAX` or `usize::MAX`,
        // which thus means "no limit".
        streamed.fragments = streamed.fragments.saturating_add(1);
        if streamed.fragments > limits.max_fragments {
            return Err(ProtocolError::TooManyFragments { limit: limits.max_fragments });
        }
        streamed.payload_bytes = streamed.payload_bytes.saturating_add(payload_bytes);
        if streamed.payload_bytes > limits.max_message_bytes {
            return Err(ProtocolError::MessageTooBig { limit: limits.max_message_bytes });
        }
        streamed.frame = Some(PartialFrame::new(header, payload_bytes));
        Ok(())
    }

    fn end_streamed(&mut self, pool: &mut InflaterPool) {
        let Some(heap) = &mut self.heap else { return };
        let streamed = heap.streamed.take();
        #[cfg(feature = "deflate")]
        {
            if let Some(inflating) = streamed.and_then(|streamed| streamed.inflating) {
                let window = inflating.finish(pool);
                if let Some(contexts) = &mut heap.contexts {
                    contexts.history = window;
                }
            }
            if heap.contexts.is_some() {
                return;
            }
        }
        #[cfg(not(feature = "deflate"))]
        let _ = (streamed, pool);
        self.heap = None;
    }
}

impl StreamedMessage {
    /// Takes at most one part of the incomplete frame from the start of `input`. Returns it with the rest of `input`.
    fn take<'a>(
        &mut self,
        input: &'a mut [u8],
        checks_text: bool,
        limits: &Limits,
        pool: &mut InflaterPool,
    ) -> Result<(Option<Fragment<'a>>, &'a mut [u8]), ProtocolError> {
        let most = self.max_piece_bytes();
        let Some(frame) = &mut self.frame else { return Ok((None, input)) };
        let (piece, rest) = frame.take_at_most(most, input);
        let is_over = frame.remaining_bytes() == 0;
        let is_final = is_over && frame.fin;
        if is_over {
            self.frame = None;
        }
        let data = self.read(piece, is_final, checks_text, limits, pool)?;
        let is_empty = match &data {
            FragmentPayload::Text(text) => text.is_empty(),
            FragmentPayload::Bytes(bytes) => bytes.is_empty(),
        };
        if is_empty && !is_final {
            return Ok((None, rest));
        }
        let is_first = !mem::replace(&mut self.has_begun, true);
        Ok((Some(Fragment { kind: self.kind, is_first, is_final, data }), rest))
    }

    /// The maximum number of payload bytes to take for the next part.
    fn max_piece_bytes(&self) -> usize {
        #[cfg(feature = "deflate")]
        if self.inflating.is_some() {
            return MAX_DEFLATED_BYTES;
        }
        // If a character is incomplete, take only its missing bytes. That character must be copied, but the text after
        // it can then be borrowed from the input as the next part.
        if self.pending.is_empty() { usize::MAX } else { self.pending.missing_bytes() }
    }

    #[cfg_attr(not(feature = "deflate"), allow(unused_variables))]
    fn read<'a>(
        &mut self,
        piece: &'a [u8],
        is_final: bool,
        checks_text: bool,
        limits: &Limits,
        pool: &mut InflaterPool,
    ) -> Result<FragmentPayload<'a>, ProtocolError> {
        let checks_text = checks_text && self.kind == MessageKind::Text;
        #[cfg(feature = "deflate")]
        if let Some(inflating) = &mut self.inflating {
            let bytes = inflating.push(piece, is_final, limits.max_message_bytes, pool.config())?;
            if checks_text {
                return self.check(&bytes, is_final).map(|text| FragmentPayload::Text(Cow::Owned(text)));
            }
            return Ok(FragmentPayload::Bytes(Cow::Owned(bytes)));
        }
        if !checks_text {
            return Ok(FragmentPayload::Bytes(Cow::Borrowed(piece)));
        }
        if !self.pending.is_empty() {
            return self.check(piece, is_final).map(|text| FragmentPayload::Text(Cow::Owned(text)));
        }
        let text = self.pending.take_whole(piece).map_err(|NotUtf8| ProtocolError::InvalidUtf8)?;
        self.check_end(is_final)?;
        Ok(FragmentPayload::Text(Cow::Borrowed(text)))
    }

    fn check(&mut self, bytes: &[u8], is_final: bool) -> Result<String, ProtocolError> {
        let mut text = String::with_capacity(bytes.len());
        let pushed = self.pending.push(bytes, |characters| text.push_str(characters));
        pushed.map_err(|NotUtf8| ProtocolError::InvalidUtf8)?;
        self.check_end(is_final)?;
        Ok(text)
    }

    /// A message must not end within a character.
    fn check_end(&self, is_final: bool) -> Result<(), ProtocolError> {
        if is_final && !self.pending.is_empty() { Err(ProtocolError::InvalidUtf8) } else { Ok(()) }
    }
}

/// A complete message as one part; `None` if it is text but not UTF-8.
fn complete_fragment(kind: MessageKind, payload: &[u8], checks_text: bool) -> Option<Fragment<'_>> {
    let data = match kind {
        MessageKind::Text if checks_text => FragmentPayload::Text(Cow::Borrowed(utf8::check(payload)?)),
        MessageKind::Text | MessageKind::Binary => FragmentPayload::Bytes(Cow::Borrowed(payload)),
    };
    Some(Fragment { kind, is_first: true, is_final: true, data })
}

#[cfg(feature = "deflate")]
impl Connection {
    /// Like [`handle_fragment`](Self::handle_fragment), but also inflates compressed messages while they arrive, at
    /// most 1 KiB of compressed data per part. The limits for message size and ratio apply. While a compressed message
    /// is incomplete, the connection holds a decompressor of about 94 KiB.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`handle_input`](Self::handle_input).
    pub fn handle_fragment_with<'a>(
        &mut self,
        pool: &mut DeflatePool,
        checks_text: bool,
        input: &'a mut [u8],
        output: &mut Vec<u8>,
    ) -> Result<(usize, Option<ReceivedFragment<'a>>), ProtocolError> {
        self.handle_fragment_in(pool, checks_text, input, output)
    }

    fn begin_inflating(&mut self, pool: &mut DeflatePool) -> Result<InflateStream, ProtocolError> {
        let peer = self.deflate.map(|params| params.sides(self.role).1);
        let history = self.heap.as_mut().and_then(|heap| heap.take_history());
        let window_bytes = match peer {
            Some(window) => window.bytes(),
            None => 1 << DeflateConfig::MAX_WINDOW_BITS,
        };
        InflateStream::new(pool, history.unwrap_or_default(), window_bytes)
    }
}

#[cfg(feature = "deflate")]
impl super::HeapState {
    fn take_history(&mut self) -> Option<Vec<u8>> {
        self.contexts.as_mut().map(|contexts| mem::take(&mut contexts.history))
    }
}

//! Sends and receives compressed messages (RFC 7692). Connections share the compressors of a pool. Only a connection
//! with context takeover has its own.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use super::{ClosingState, Connection};
use crate::deflate::{Compression, DeflateGrant, DeflateParams, DeflatePool, TakeoverState};
use crate::encoder::encode_frame;
use crate::error::{ProtocolError, SendError};
use crate::header::{self, WholeFrame};
use crate::message::{MessageKind, Received};
use crate::utf8;

impl Connection {
    /// Enables compression with the parameters from the opening handshake.
    ///
    /// Call this before the first message. With context takeover, the connection holds `grant` until it closes, fails
    /// or is dropped.
    pub fn set_deflate(&mut self, params: DeflateParams, grant: Option<DeflateGrant>) {
        self.deflate = Some(params);
        if params.has_server_takeover() || params.has_client_takeover() {
            self.heap.get_or_insert_default().contexts = Some(TakeoverState::new(grant));
        }
    }

    /// Returns the negotiated parameters of permessage-deflate, or `None` if messages are not compressed.
    pub const fn deflate(&self) -> Option<DeflateParams> {
        self.deflate
    }

    /// Returns the window size, in bits, of the shared compressed frames that can be sent on this connection. Pass it
    /// to [`DeflatePool::encode_server_frame`]. Returns `None` if only uncompressed frames can be sent.
    #[inline]
    pub fn send_window_bits(&self) -> Option<u8> {
        let (own, _) = self.deflate?.sides(self.role);
        own.can_deflate().then_some(own.bits())
    }

    /// Makes this connection's compressor forget earlier messages.
    ///
    /// Call this after you send a frame that was compressed once for many connections. The connection's own compressor
    /// hasn't seen that frame, so its references to earlier messages would be wrong. Without context takeover, this
    /// method does nothing.
    pub fn reset_deflater(&mut self) {
        if let Some(deflater) = self.contexts().and_then(|contexts| contexts.deflater.as_mut()) {
            deflater.reset();
        }
    }

    /// Like [`handle_input`](Self::handle_input), but also inflates compressed messages, with a decompressor of the
    /// `pool`.
    ///
    /// A compressed message is inflated when it is complete. The limit for messages applies to its compressed and to
    /// its inflated size. Text is checked after it was inflated.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`handle_input`](Self::handle_input).
    #[inline]
    pub fn handle_input_with<'a>(
        &mut self,
        pool: &mut DeflatePool,
        input: &'a mut [u8],
        output: &mut Vec<u8>,
    ) -> Result<(usize, Option<Received<'a>>), ProtocolError> {
        if self.may_be_whole()
            && let Some(frame) = WholeFrame::decode(input, self.role)
            && self.allows_whole(frame)
        {
            return self.take_whole(frame, input);
        }
        self.handle_any_with(pool, input, output)
    }

    #[inline(never)]
    fn handle_any_with<'a>(
        &mut self,
        pool: &mut DeflatePool,
        input: &'a mut [u8],
        output: &mut Vec<u8>,
    ) -> Result<(usize, Option<Received<'a>>), ProtocolError> {
        match self.closing {
            ClosingState::Open | ClosingState::Sent => self
                .receive(input, output, &mut |_| Vec::new(), |connection, kind, message| {
                    connection.inflate(kind, message, pool)
                })
                .map_err(|error| self.record_failure(error)),
            ClosingState::Failed | ClosingState::Done => Ok((input.len(), None)),
        }
    }

    /// Inflates a message with a new decompressor, because the caller has no pool.
    #[cold]
    #[inline(never)]
    pub(super) fn inflate_without_pool(
        &mut self,
        kind: MessageKind,
        message: &[u8],
    ) -> Result<Received<'static>, ProtocolError> {
        self.inflate(kind, message, &mut DeflatePool::default())
    }

    /// Inflates a complete message (RFC 7692 §7.2.2).
    #[inline(never)]
    fn inflate(
        &mut self,
        kind: MessageKind,
        message: &[u8],
        pool: &mut DeflatePool,
    ) -> Result<Received<'static>, ProtocolError> {
        let max_message_bytes = self.limits.max_message_bytes;
        let peer = self.deflate.map(|params| params.sides(self.role).1);
        let contexts = self.contexts();
        let history = contexts.as_ref().map_or(&[][..], |contexts| &contexts.history);
        let bytes = pool.inflate(history, message, max_message_bytes)?;
        if let Some(contexts) = contexts
            && let Some(window) = peer.filter(|window| window.has_takeover())
        {
            contexts.remember(&bytes, window.bytes());
        }
        Ok(match kind {
            MessageKind::Binary => Received::Binary(Cow::Owned(bytes)),
            MessageKind::Text => {
                let text = utf8::into_string(bytes).ok_or(ProtocolError::InvalidUtf8)?;
                Received::Text(Cow::Owned(text))
            }
        })
    }

    /// Appends a text message as one frame. It is compressed if permessage-deflate was negotiated and `compression`
    /// allows it.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`send_text`](Self::send_text).
    pub fn send_text_with(
        &mut self,
        text: &str,
        compression: Compression,
        pool: &mut DeflatePool,
        output: &mut Vec<u8>,
    ) -> Result<(), SendError> {
        self.check_message()?;
        self.append_message(MessageKind::Text, text.as_bytes(), compression, pool, output);
        Ok(())
    }

    /// Appends a binary message as one frame. It is compressed if permessage-deflate was negotiated and `compression`
    /// allows it.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`send_text`](Self::send_text).
    pub fn send_binary_with(
        &mut self,
        bytes: &[u8],
        compression: Compression,
        pool: &mut DeflatePool,
        output: &mut Vec<u8>,
    ) -> Result<(), SendError> {
        self.check_message()?;
        self.append_message(MessageKind::Binary, bytes, compression, pool, output);
        Ok(())
    }

    fn append_message(
        &mut self,
        kind: MessageKind,
        payload: &[u8],
        compression: Compression,
        pool: &mut DeflatePool,
        output: &mut Vec<u8>,
    ) {
        if self.deflate_payload(payload, kind, compression, pool) {
            encode_frame(self.role, header::FIN | header::RSV1, kind.into(), pool.deflated(), output);
        } else {
            encode_frame(self.role, header::FIN, kind.into(), payload, output);
        }
        pool.trim();
    }

    /// Compresses `payload` into the buffer of the pool. False if it must be sent uncompressed.
    fn deflate_payload(
        &mut self,
        payload: &[u8],
        kind: MessageKind,
        compression: Compression,
        pool: &mut DeflatePool,
    ) -> bool {
        let Some((own, _)) = self.deflate.map(|params| params.sides(self.role)) else { return false };
        let is_wanted = match compression {
            Compression::Auto => payload.len() >= pool.config().min_bytes(),
            Compression::Always => true,
            Compression::Never => false,
        };
        if !is_wanted || !own.can_deflate() {
            return false;
        }
        let context = if own.has_takeover() { self.contexts().map(|contexts| &mut contexts.deflater) } else { None };
        let is_deflated = pool.deflate(payload, kind, own.bits(), context)
            && (compression == Compression::Always || pool.deflated().len() < payload.len());
        if !is_deflated {
            // The peer does not receive the compressed form, so later messages must not refer to it (RFC 7692 §7.2.1).
            self.reset_deflater();
        }
        is_deflated
    }

    fn contexts(&mut self) -> Option<&mut TakeoverState> {
        self.heap.as_mut().and_then(|heap| heap.contexts.as_mut())
    }
}

const _: () = assert!(size_of::<Option<DeflateParams>>() == 2);

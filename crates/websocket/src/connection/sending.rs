//! Sends messages, fragments and control frames. A call that fails appends nothing to the output.

use alloc::vec::Vec;

use super::{Connection, OutgoingFragments, Role};
use crate::encoder::{encode_frame, encode_server_frame_with};
use crate::error::SendError;
use crate::header::{self, MAX_SHORT_BYTES};
use crate::message::MessageKind;
use crate::opcode::Opcode;
use crate::utf8::{self, PartialCharacter};

impl Connection {
    /// Appends a text message as one frame.
    ///
    /// # Errors
    ///
    /// Returns [`SendError::Closed`] after [`close`](Self::close) or a failure, or [`SendError::MessageNotFinished`]
    /// while a message started with [`send_fragment`](Self::send_fragment) is unfinished.
    #[inline]
    pub fn send_text(&mut self, text: &str, output: &mut Vec<u8>) -> Result<(), SendError> {
        self.check_message()?;
        encode_frame(self.role, header::FIN, Opcode::Text, text.as_bytes(), output);
        Ok(())
    }

    /// Appends a binary message as one frame.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`send_text`](Self::send_text).
    #[inline]
    pub fn send_binary(&mut self, bytes: &[u8], output: &mut Vec<u8>) -> Result<(), SendError> {
        self.check_message()?;
        encode_frame(self.role, header::FIN, Opcode::Binary, bytes, output);
        Ok(())
    }

    /// Appends a message as one frame, letting `write` append the payload directly to the buffer.
    ///
    /// This saves a copy on a server. `write` must not change what the buffer already contains.
    ///
    /// # Errors
    ///
    /// Returns [`SendError::InvalidUtf8`] if a text message isn't valid UTF-8, and otherwise the same errors as
    /// [`send_text`](Self::send_text).
    pub fn send_with(
        &mut self,
        kind: MessageKind,
        output: &mut Vec<u8>,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), SendError> {
        self.check_message()?;
        let start = output.len();
        let mut is_valid = true;
        let checked = |output: &mut Vec<u8>| {
            let payload = output.len();
            write(output);
            is_valid = kind == MessageKind::Binary || utf8::check(&output[payload..]).is_some();
        };
        match self.role {
            Role::Server => encode_server_frame_with(kind.into(), output, checked),
            Role::Client { .. } => {
                let mut payload = Vec::new();
                checked(&mut payload);
                encode_frame(self.role, header::FIN, kind.into(), &payload, output);
            }
        }
        if is_valid {
            return Ok(());
        }
        output.truncate(start);
        Err(SendError::InvalidUtf8)
    }

    /// Appends the next fragment of a message (§5.4).
    ///
    /// The first call starts the message, and a call with `is_last` ends it. All calls must use the same `kind`. A
    /// character can be split across two fragments, and control frames can be sent between fragments.
    ///
    /// ```
    /// use wingbeat_websocket::{Connection, Limits, MessageKind, Role};
    ///
    /// let mut connection = Connection::new(Role::Server, Limits::DEFAULT);
    /// let mut output = Vec::new();
    /// connection.send_fragment(MessageKind::Text, b"Hel", false, &mut output)?;
    /// connection.send_fragment(MessageKind::Text, b"lo", true, &mut output)?;
    /// assert_eq!(output, b"\x01\x03Hel\x80\x02lo");
    /// # Ok::<_, wingbeat_websocket::SendError>(())
    /// ```
    ///
    /// # Errors
    ///
    /// - Returns [`SendError::Closed`] after [`close`](Self::close) or a failure.
    /// - Returns [`SendError::MessageNotFinished`] if a message of the other kind is unfinished.
    /// - Returns [`SendError::InvalidUtf8`] if the text so far isn't valid UTF-8.
    pub fn send_fragment(
        &mut self,
        kind: MessageKind,
        payload: &[u8],
        is_last: bool,
        output: &mut Vec<u8>,
    ) -> Result<(), SendError> {
        if !self.can_send() {
            return Err(SendError::Closed);
        }
        let (opcode, mut pending) = match self.unfinished {
            None => (kind.into(), PartialCharacter::default()),
            Some(unfinished) if unfinished.kind == kind => (Opcode::Continuation, unfinished.pending),
            Some(_) => return Err(SendError::MessageNotFinished),
        };
        if kind == MessageKind::Text {
            let text = pending.push(payload, |_| {});
            if text.is_err() || (is_last && !pending.is_empty()) {
                return Err(SendError::InvalidUtf8);
            }
        }
        let bits = if is_last { header::FIN } else { 0 };
        encode_frame(self.role, bits, opcode, payload, output);
        self.unfinished = if is_last { None } else { Some(OutgoingFragments { kind, pending }) };
        Ok(())
    }

    /// Appends a Ping (§5.5.2), which the peer must answer with a Pong that has the same payload.
    ///
    /// You can send a Ping between the fragments of a message.
    ///
    /// # Errors
    ///
    /// Returns [`SendError::Closed`] after [`close`](Self::close) or a failure, or [`SendError::ControlTooLong`] if the
    /// payload is longer than 125 bytes.
    pub fn send_ping(&mut self, payload: &[u8], output: &mut Vec<u8>) -> Result<(), SendError> {
        self.send_control(Opcode::Ping, payload, output)
    }

    /// Appends an unsolicited Pong (§5.5.3). [`handle_input`](Self::handle_input) answers Pings itself.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`send_ping`](Self::send_ping).
    pub fn send_pong(&mut self, payload: &[u8], output: &mut Vec<u8>) -> Result<(), SendError> {
        self.send_control(Opcode::Pong, payload, output)
    }

    fn send_control(&mut self, opcode: Opcode, payload: &[u8], output: &mut Vec<u8>) -> Result<(), SendError> {
        if !self.can_send() {
            return Err(SendError::Closed);
        }
        if payload.len() > MAX_SHORT_BYTES {
            return Err(SendError::ControlTooLong);
        }
        encode_frame(self.role, header::FIN, opcode, payload, output);
        Ok(())
    }

    /// Checks that a new message may begin.
    #[inline]
    pub(super) fn check_message(&self) -> Result<(), SendError> {
        if !self.can_send() {
            return Err(SendError::Closed);
        }
        if self.unfinished.is_some() {
            return Err(SendError::MessageNotFinished);
        }
        Ok(())
    }
}

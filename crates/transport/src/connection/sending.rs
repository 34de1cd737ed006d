//! Adds messages to the output of a connection, and applies its limits if the peer does not read.
//!
//! Nothing here is on the wire yet: to *send* a message is to queue it, and `writing.rs` *writes* the queue to the
//! socket, usually at the end of the worker's turn. `touch` asks for that write. A frame is queued in one of two ways:
//!
//! - As a copy in the *cork*, the write buffer that all connections of the worker share during a turn. This is cheapest
//!   for small frames, but the frame can no longer be dropped.
//! - By reference (`push_shared`). This needs no copy, and the frame can be dropped until its first byte is written.
//!
//! The output is *blocked* while the socket accepts no data. A connection `is_streaming` while it sends a message in
//! fragments. It has a `pool` of compressors only if compression was negotiated.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use wingbeat_websocket::deflate::Compression;
use wingbeat_websocket::hooks::encode_server_header;
use wingbeat_websocket::{Message, Opcode, encode_server_frame};

use crate::connection::deadlines::ticks;
use crate::connection::{Connection, ConnectionMut};
use crate::message::{EncodedMessage, with_prefix};
use crate::output::SHARED_FROM_BYTES;
use crate::output::answers::HEADER_BYTES;
use crate::output::policy::{DropPolicy, Shedding, SpaceVerdict};
use crate::send_error::SendError;

/// The maximum payload of a control frame, in bytes (RFC 6455 §5.5).
pub(crate) const MAX_CONTROL_BYTES: usize = 125;

/// The size of the header of a control frame that the server sends.
const CONTROL_HEADER_BYTES: usize = 2;

/// Payloads of at least this size are usually not copied into the cork, the turn's shared write buffer.
const LARGE_BYTES: usize = 64 << 10;

/// How long a stream over HTTP may refuse output before its peer counts as slow; see `try_keep_for_http_stream`.
const HTTP_GRACE_TIME: Duration = Duration::from_secs(1);

/// The queue counts messages as well as bytes. This is the count for bytes that complete one message.
const ONE_MESSAGE: u32 = 1;

/// The count for bytes that add no message to the queue, such as a control frame or the first part of a message.
const NO_MESSAGE: u32 = 0;

/// Where the frames of a broadcast are in the cork, the turn's shared write buffer; `None` until a frame is copied
/// there. The ranges are valid only until the cork is cleared, so do not keep them beyond one broadcast.
#[derive(Default)]
pub(crate) struct CorkedFrames {
    plain: Option<Range<u32>>,
    /// The range of the compressed frame, for the window size in `bits`. One range is enough, because nearly all
    /// clients have the same window size.
    deflated: Option<Range<u32>>,
    bits: u8,
}

/// The sender of a message, which selects the policy for a peer that does not read. Keep this type within two
/// registers: a larger type costs extra instructions for each receiver of a broadcast.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SenderKind<'a> {
    /// The connection's own handler, or a task that replies for it.
    Handler,
    /// A task that waits for space before it sends again.
    Waiting,
    /// A sender that has given the message a group number. The queued messages of that group have limits of their own,
    /// see [`Shedding`].
    Group(&'a MessageGroup<'a>),
    /// Any other sender.
    Other,
}

/// A set of messages to one connection that share the limits of one [`Shedding`] while they are queued. The application
/// chooses the group's number.
pub(crate) struct MessageGroup<'a> {
    pub(crate) number: u32,
    /// Gets the group's limits from the application. Call it only if the limits are needed.
    pub(crate) shedding: &'a dyn Fn() -> Shedding,
}

impl fmt::Debug for MessageGroup<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group").field("number", &self.number).finish_non_exhaustive()
    }
}

impl SenderKind<'_> {
    /// Whether a message from this sender may be dropped if the peer does not read. Unlike `policy`, this never calls
    /// the application's `shedding` function.
    fn may_drop(self, connection: &Connection) -> bool {
        matches!(self, Self::Group(_)) || matches!(self.policy(connection), DropPolicy::Drop { .. })
    }

    pub(crate) fn policy(self, connection: &Connection) -> DropPolicy {
        match self {
            Self::Handler => DropPolicy::Keep,
            Self::Waiting => DropPolicy::Await,
            Self::Group(group) => DropPolicy::Drop { group: group.number, shedding: (group.shedding)() },
            Self::Other => connection.options.when_full.into(),
        }
    }
}

/// Methods that send already encoded messages, whose frames other connections may share.
impl ConnectionMut<'_> {
    /// Sends the message, compressed for the connection's window if that makes it smaller.
    #[inline(always)]
    pub(crate) fn send_encoded(
        &mut self,
        message: &EncodedMessage,
        sender: SenderKind<'_>,
        corked: &mut CorkedFrames,
    ) -> Result<(), SendError> {
        // The usual case in a broadcast: the connection has no compression, and the frame is small and was already
        // copied into the cork for an earlier receiver. Unlike `cork_frame`, this does not call `note_broadcast`,
        // because the socket is not blocked and will probably accept the frame. If it does not, and no receiver was
        // blocked before, the frame is stored in the private chunk of one receiver, which the others then keep.
        let bytes = message.as_frame().len();
        if let Some(range) = &corked.plain
            && self.connection.pool.is_none()
            && bytes < SHARED_FROM_BYTES
            && self.takes_at_once(bytes, sender)
        {
            self.connection.output.push_corked(range.clone(), ONE_MESSAGE);
            self.touch();
            return Ok(());
        }
        self.send_encoded_slowly(message, sender, corked)
    }

    #[inline(never)]
    fn send_encoded_slowly(
        &mut self,
        message: &EncodedMessage,
        sender: SenderKind<'_>,
        corked: &mut CorkedFrames,
    ) -> Result<(), SendError> {
        let Some((frame, bits)) = self.deflated(message) else {
            return self.send_frame(message.as_frame(), sender, &mut corked.plain);
        };
        // A frame in the cork that was compressed for another window size is of no use to this connection.
        if std::mem::replace(&mut corked.bits, bits) != bits {
            corked.deflated = None;
        }
        // This compressed frame does not refer to earlier messages. After the reset of the compressor below, later
        // messages do not refer to it either. So the output queue may drop the frame.
        self.send_frame(frame, sender, &mut corked.deflated)?;
        self.connection.protocol.reset_deflater();
        Ok(())
    }

    /// The compressed frame for this connection, and its window bits; `None` if it gets the plain frame.
    #[inline]
    fn deflated<'m>(&mut self, message: &'m EncodedMessage) -> Option<(&'m Bytes, u8)> {
        let connection = &*self.connection;
        let bits = connection.protocol.send_window_bits()?;
        if connection.compression == Compression::Never {
            return None;
        }
        let pool = self.turn.pools.get(connection.pool?);
        let frame = message.deflated(bits, pool)?;
        Some((frame, bits))
    }

    /// Sends `prefix` and the payload of `rest` as one message of the handler. Only the prefix is copied.
    pub(crate) fn send_with_prefix(&mut self, prefix: &[u8], rest: &EncodedMessage) -> Result<(), SendError> {
        let deflated = self.deflated(rest);
        let (start, end) = with_prefix(prefix, deflated.map_or(rest.as_frame(), |(frame, _)| frame));
        if self.connection.is_streaming || end.len() < SHARED_FROM_BYTES {
            self.send_frame(&[&start[..], &end[..]].concat().into(), SenderKind::Handler, &mut None)?;
        } else {
            self.make_space(start.len() + end.len(), SenderKind::Handler)?;
            // The message is counted once, with its end.
            self.write_corked(NO_MESSAGE, |_, cork| cork.extend_from_slice(&start));
            self.connection.output.push_shared(&end, DropPolicy::Keep, &mut self.turn.store);
        }
        if deflated.is_some() {
            self.connection.protocol.reset_deflater();
        }
        Ok(())
    }

    /// Adds a frame to the output, either as a copy in the cork (the turn's shared write buffer) or as a reference. A
    /// copy takes no memory of the connection. A reference takes less memory if the socket does not accept the frame,
    /// and can still be dropped.
    #[inline]
    pub(crate) fn send_frame(
        &mut self,
        frame: &Bytes,
        sender: SenderKind<'_>,
        corked: &mut Option<Range<u32>>,
    ) -> Result<(), SendError> {
        if self.connection.is_streaming {
            return self.hold_back(frame, sender);
        }
        if self.connection.output.is_blocked && self.try_keep_for_http_stream(frame, sender, corked) {
            return Ok(());
        }
        self.make_space(frame.len(), sender)?;

        let is_blocked = self.connection.output.is_blocked;
        let is_droppable = sender.may_drop(self.connection);
        // A frame of at least this size is queued by reference, and a smaller one is copied. The first arm that matches
        // decides.
        let shared_from_bytes = match sender {
            // Always by reference, because the frame may have to be dropped later.
            _ if is_blocked && is_droppable => 0,
            // A long-poll session keeps its output in memory until the client polls. It shares a referenced frame with
            // the other sessions, but would need its own copy of bytes from the cork.
            _ if self.connection.stream.is_long_poll() => SHARED_FROM_BYTES,
            // The socket will probably accept the frame in this turn, so copy all but the largest.
            SenderKind::Handler | SenderKind::Other if !is_blocked && !is_droppable => LARGE_BYTES,
            _ => SHARED_FROM_BYTES,
        };
        if frame.len() < shared_from_bytes {
            self.cork_frame(frame, ONE_MESSAGE, corked);
        } else {
            let policy = sender.policy(self.connection);
            self.connection.output.push_shared(frame, policy, &mut self.turn.store);
        }

        if is_blocked && is_droppable {
            // Nothing was added to the cork, and a write must wait for the socket, so `touch` is not needed.
            self.note_congestion();
        } else {
            self.touch();
        }
        Ok(())
    }

    /// Adds a frame to the output as a range of the cork. `corked` is that range, if an earlier receiver has the frame.
    #[inline]
    fn cork_frame(&mut self, frame: &Bytes, messages: u32, corked: &mut Option<Range<u32>>) {
        if let Some(range) = corked {
            // The frame has several receivers. If it has to be stored for slow ones, the store then keeps it apart from
            // their private messages, so that one receiver does not keep the messages of another in memory.
            self.turn.store.note_broadcast(range.start as usize..range.end as usize);
        }
        let cork = &mut self.turn.cork;
        let range = corked.get_or_insert_with(|| {
            let start = cork.len() as u32;
            cork.extend_from_slice(frame);
            start..cork.len() as u32
        });
        self.connection.output.push_corked(range.clone(), messages);
    }

    /// Queues a droppable frame as one that must be kept, if the stream goes over HTTP and has only just become
    /// blocked. Returns whether it has queued `frame`.
    ///
    /// If many messages come at once, a WebSocket's socket takes them into the kernel's buffer. Long polling,
    /// server-sent events and HTTP/2 have no such buffer: they take only a little in each turn, however fast their
    /// client is. Without this rule, even their fast clients would lose messages. The rule has nothing to do with
    /// `begin_burst`, which raises the limits of a full queue for messages that must not be dropped.
    #[cold]
    fn try_keep_for_http_stream(
        &mut self,
        frame: &Bytes,
        sender: SenderKind<'_>,
        corked: &mut Option<Range<u32>>,
    ) -> bool {
        let Connection { stream, output, options, life, .. } = &*self.connection;
        // Frames that are kept in this way cannot be dropped to make space. So they may fill only half of the queue's
        // limits, and the other half is left for later messages.
        let may_keep = stream.goes_over_http()
            && life.is_open()
            && sender.may_drop(self.connection)
            && output.blocked_at().is_none_or(|at| self.turn.deadlines.now.saturating_sub(at) < ticks(HTTP_GRACE_TIME))
            && output.held() + frame.len() <= options.max_output_bytes / 2
            && output.messages() < options.max_output_messages / 2;
        if !may_keep {
            return false;
        }
        if frame.len() < SHARED_FROM_BYTES {
            // The frame is not counted as a queued message, so it does not use up `max_output_messages`. The write will
            // then not count it in the statistics either. So count one message now; its bytes follow with the write.
            self.cork_frame(frame, NO_MESSAGE, corked);
            self.turn.stats.count_written(0, 1);
        } else {
            self.connection.output.push_shared(frame, DropPolicy::Keep, &mut self.turn.store);
        }
        self.touch();
        true
    }
}

/// Methods that make space for a message in the output queue.
impl ConnectionMut<'_> {
    /// Makes space for a message of `bytes`. If that is impossible, drops the message, or closes the connection if the
    /// message must not be dropped.
    #[inline]
    pub(crate) fn make_space(&mut self, bytes: usize, sender: SenderKind<'_>) -> Result<(), SendError> {
        if self.takes_at_once(bytes, sender) { Ok(()) } else { self.make_space_slowly(bytes, sender) }
    }

    /// Whether a message of `bytes` can be added without a write, and without a look at the sender's policy.
    #[inline(always)]
    fn takes_at_once(&self, bytes: usize, sender: SenderKind<'_>) -> bool {
        let connection = &*self.connection;
        let output = &connection.output;
        let limits = connection.options.output_limits();
        connection.life.is_open()
            && !connection.is_streaming
            && match sender {
                SenderKind::Group(_) => output.takes_grouped_at_once(bytes, limits),
                _ => output.takes_at_once(bytes, limits),
            }
    }

    /// Makes space with a write. If the socket does not accept all output, applies the sender's policy.
    #[cold]
    fn make_space_slowly(&mut self, bytes: usize, sender: SenderKind<'_>) -> Result<(), SendError> {
        self.check_open()?;
        if self.connection.is_streaming {
            return Err(SendError::MessageNotFinished);
        }
        let output = &self.connection.output;
        let limits = self.connection.output_limits();
        // Try a write first. If the socket is blocked, a write sends nothing: it only copies the output out of the
        // turn's shared buffer and checks for congestion. So skip the write then, if the message fits anyway or may be
        // dropped under a `Shedding`.
        let skips_write = output.is_blocked && (matches!(sender, SenderKind::Group(_)) || output.fits(bytes, limits));
        if !skips_write {
            self.write();
            self.check_open()?;
        }
        if !self.connection.output.is_blocked {
            return Ok(());
        }

        let policy = sender.policy(self.connection);
        let mut dropped = Vec::new();
        let mut verdict = self.connection.output.make_space(bytes, policy, self.output_limits(), &mut dropped);
        // Before giving up on the peer, try again with the higher limits that the options allow for a burst of
        // messages.
        if verdict == SpaceVerdict::Full && self.begin_burst() {
            verdict = self.connection.output.make_space(bytes, policy, self.output_limits(), &mut dropped);
        }
        for messages in dropped {
            self.count_dropped(messages);
        }
        match verdict {
            SpaceVerdict::Taken => Ok(()),
            SpaceVerdict::Dropped => Err(SendError::Dropped),
            SpaceVerdict::Full => {
                self.note_drop(1);
                self.close_as_too_slow();
                Err(SendError::Full)
            }
        }
    }

    /// Fails once the connection is closing: no message may follow a Close (RFC 6455 §5.5.1).
    pub(crate) fn check_open(&self) -> Result<(), SendError> {
        if self.connection.life.is_open() { Ok(()) } else { Err(SendError::Closed) }
    }
}

/// Methods that encode and send a message or control frame for this connection only.
impl ConnectionMut<'_> {
    /// Sends a message that must not be dropped.
    pub(crate) fn send(&mut self, message: Message<'_>, sender: SenderKind<'_>) -> Result<(), SendError> {
        let payload = message.as_bytes();
        self.make_space(payload.len() + HEADER_BYTES, sender)?;
        // Compression was negotiated.
        if self.connection.pool.is_some() {
            return self.send_compressed(message, self.connection.compression);
        }
        let opcode = message.kind().into();
        if payload.len() >= LARGE_BYTES {
            self.send_large(opcode, payload);
        } else {
            self.write_corked(ONE_MESSAGE, |_, cork| encode_server_frame(opcode, payload, cork));
        }
        Ok(())
    }

    /// Sends a message. The caller must have made space for it in the output. `compression` applies if compression was
    /// negotiated.
    pub(crate) fn send_compressed(&mut self, message: Message<'_>, compression: Compression) -> Result<(), SendError> {
        let start = self.turn.cork.len();
        let cork = &mut self.turn.cork;
        let protocol = &mut self.connection.protocol;
        match (self.connection.pool, message) {
            (None, _) => encode_server_frame(message.kind().into(), message.as_bytes(), cork),
            (Some(pool), Message::Text(text)) => {
                let sent = protocol.send_text_with(text, compression, self.turn.pools.get(pool), cork);
                sent.map_err(|_| SendError::Closed)?;
            }
            (Some(pool), Message::Binary(bytes)) => {
                let sent = protocol.send_binary_with(bytes, compression, self.turn.pools.get(pool), cork);
                sent.map_err(|_| SendError::Closed)?;
            }
        }
        self.take_corked(start, ONE_MESSAGE);
        Ok(())
    }

    /// Sends a large message after the queued output. Only the part that the socket does not accept is copied.
    #[cold]
    fn send_large(&mut self, opcode: Opcode, payload: &[u8]) {
        self.write();
        let mut frame = Vec::with_capacity(HEADER_BYTES);
        encode_server_header(opcode, payload.len(), &mut frame);
        let connection = &mut *self.connection;
        if !connection.output.is_empty() {
            frame.extend_from_slice(payload);
            connection.output.push_owned(frame, ONE_MESSAGE, &mut self.turn.store);
            return self.touch();
        }
        let pieces = [&frame[..], payload].into_iter();
        let length = frame.len() + payload.len();
        // If the socket accepts only a part, this one message stays queued, however large the part is.
        let messages_left = |_written_bytes| ONE_MESSAGE;
        let outcome = connection.output.write_through(
            &mut connection.stream,
            &mut self.turn.store,
            pieces,
            length,
            messages_left,
        );
        self.handle_write_outcome(outcome, length, ONE_MESSAGE as usize);

        // Show the observer the part of the frame that the socket has accepted.
        let accepted = self.accepted_bytes(length);
        self.turn.watcher.note_written(self.index, [&frame[..], payload], accepted);
    }

    /// Sends a Ping or a Pong. It may go between the fragments of a message.
    pub(crate) fn send_control(&mut self, opcode: Opcode, payload: &[u8]) -> Result<(), SendError> {
        if payload.len() > MAX_CONTROL_BYTES {
            return Err(SendError::ControlTooLong);
        }
        let bytes = payload.len() + CONTROL_HEADER_BYTES;
        if self.connection.is_streaming {
            self.make_space_in_message(|connection| connection.output.fits(bytes, connection.output_limits()))?;
        } else {
            self.make_space(bytes, SenderKind::Handler)?;
        }
        self.write_corked(NO_MESSAGE, |_, cork| encode_server_frame(opcode, payload, cork));
        Ok(())
    }
}

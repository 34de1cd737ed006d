//! Adds messages to the output of a connection, and applies its limits if the peer does not read.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use wingbeat_websocket::deflate::Compression;
use wingbeat_websocket::{Message, Opcode, encode_server_frame, encode_server_header};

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

/// How long a stream without a kernel's buffer may refuse output before its peer counts as slow.
const BURST_TIME: Duration = Duration::from_secs(1);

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
        // The usual case in a broadcast: the frame is small, and was already copied into the cork buffer for an earlier
        // receiver.
        let bytes = message.as_frame().len();
        if let Some(range) = &corked.plain
            && self.connection.pool.is_none()
            && bytes < SHARED_FROM_BYTES
            && self.takes_at_once(bytes, sender)
        {
            self.connection.output.push_corked(range.clone(), 1);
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
            self.write_corked(0, |_, cork| cork.extend_from_slice(&start));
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
        if self.connection.output.is_blocked && self.buffer_burst(frame, sender, corked) {
            return Ok(());
        }
        self.make_space(frame.len(), sender)?;

        let is_blocked = self.connection.output.is_blocked;
        let is_droppable = sender.may_drop(self.connection);
        // A frame of at least this size is queued by reference.
        let shared_from_bytes = match sender {
            _ if is_blocked && is_droppable => 0,
            _ if self.connection.stream.is_long_poll() => SHARED_FROM_BYTES,
            SenderKind::Handler | SenderKind::Other if !is_blocked && !is_droppable => LARGE_BYTES,
            _ => SHARED_FROM_BYTES,
        };
        if frame.len() < shared_from_bytes {
            self.cork_frame(frame, 1, corked);
        } else {
            let policy = sender.policy(self.connection);
            self.connection.output.push_shared(frame, policy, &mut self.turn.store);
        }

        if is_blocked && is_droppable {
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

    /// Stands in for the kernel's buffer, which lets a fast WebSocket get a whole burst of droppable messages. Long
    /// polling, server-sent events and HTTP/2 take only a little in each turn, however fast their client is. So the
    /// beginning of their queue is never dropped. Returns whether `frame` has become part of it.
    #[cold]
    fn buffer_burst(&mut self, frame: &Bytes, sender: SenderKind<'_>, corked: &mut Option<Range<u32>>) -> bool {
        let Connection { stream, output, options, life, .. } = &*self.connection;
        let is_buffered = stream.goes_over_http()
            && life.is_open()
            && sender.may_drop(self.connection)
            && output.blocked_at().is_none_or(|at| self.turn.deadlines.now.saturating_sub(at) < ticks(BURST_TIME))
            && output.held() + frame.len() <= options.max_output_bytes / 2
            && output.messages() < options.max_output_messages / 2;
        if !is_buffered {
            return false;
        }
        if frame.len() < SHARED_FROM_BYTES {
            // The message counts as sent, so that it leaves the limit on queued messages to those that follow.
            self.cork_frame(frame, 0, corked);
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
        if self.connection.pool.is_some() {
            return self.send_compressed(message, self.connection.compression);
        }
        let opcode = message.kind().into();
        if payload.len() >= LARGE_BYTES {
            self.send_large(opcode, payload);
        } else {
            self.write_corked(1, |_, cork| encode_server_frame(opcode, payload, cork));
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
        self.take_corked(start, 1);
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
            connection.output.push_owned(frame, 1, &mut self.turn.store);
            return self.touch();
        }
        let pieces = [&frame[..], payload].into_iter();
        let length = frame.len() + payload.len();
        let written =
            connection.output.write_through(&mut connection.stream, &mut self.turn.store, pieces, length, |_| 1);
        self.note_written(written, length, 1);
        let taken = self.taken_of(length);
        self.turn.watcher.note_written(self.index, [&frame[..], payload], taken);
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
        self.write_corked(0, |_, cork| encode_server_frame(opcode, payload, cork));
        Ok(())
    }
}

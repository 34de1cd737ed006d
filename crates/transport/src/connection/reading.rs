//! Reads from the socket of a connection, usually into a buffer that all connections of the worker share.

use std::io;

use wingbeat_websocket::hooks::{DirectInput, IncompleteMessage};

use crate::closed::Cause;
use crate::connection::life::{EndAction, InputEnd};
use crate::connection::{Connection, ConnectionMut, InputVolume};
use crate::system::ReadOutcome;

/// The size of the first read after a large message, because another large message may follow. The size is just over 64
/// KiB: once so much of a message has arrived, the decoder provides memory into which the rest is read directly,
/// without a copy from the shared read buffer.
const FIRST_READ_BYTES: usize = 72 << 10;

/// The size of a connection's first read. The size doubles after each full read, and returns to this value when reading
/// is paused. A pause makes the connection keep the unhandled rest of its last read, and the slow growth keeps that
/// rest hardly larger than the input that was handled before.
const SMALL_READ_BYTES: usize = 16 << 10;

/// The size from which a read counts as [`InputVolume::Bulk`].
const BULK_READ_BYTES: usize = 64 << 10;

impl Connection {
    /// How much to read while memory is short or the output is blocked. Reading may then pause at any message, and the
    /// connection keeps what was read. So the server reads only a little beyond the frame that was admitted.
    #[cold]
    fn careful_read_bytes(&self) -> usize {
        let missing_bytes = self.protocol.announced_bytes() - self.protocol.received_bytes();
        SMALL_READ_BYTES + if self.arrival().is_some() { missing_bytes } else { 0 }
    }
}

impl ConnectionMut<'_> {
    /// If a large message is arriving, reads its rest directly into its own memory.
    pub(crate) fn read_payload(&mut self) -> Option<io::Result<ReadOutcome>> {
        let connection = &mut *self.connection;
        // An observer and a rate limit must see all input, so with either of them, input has to pass through the shared
        // buffer.
        if !connection.protocol.is_receiving() || connection.life.is_metered() || self.turn.watcher.is_on() {
            return None;
        }
        // The path through the shared buffer also knows whether a closing connection may still deliver the message.
        if !connection.life.is_open() {
            return None;
        }
        let buffers = &mut self.turn.large_buffers;
        let space = connection.protocol.payload_space(&mut |bytes| buffers.take(bytes))?;
        connection.receives_large = true;
        Some(connection.stream.read(space))
    }

    /// Reads into the shared `buffer`, after the input that is left from the last read. `buffer` must be longer than
    /// that input: a read of no bytes would look like the end of the stream.
    pub(crate) fn read_shared(&mut self, buffer: &mut [u8]) -> io::Result<ReadOutcome> {
        let connection = &mut *self.connection;
        let (rest, space) = buffer.split_at_mut(connection.rest.len());
        rest.copy_from_slice(&connection.rest);

        let allowed = SMALL_READ_BYTES << connection.read_doublings;
        let follows_large = std::mem::take(&mut connection.receives_large);
        let mut most = if follows_large { FIRST_READ_BYTES } else { allowed };
        // The worker reads connections that have sent little so far before all others, and without a time limit. So
        // limit this read, in case the peer has begun an upload that would delay the other connections.
        if connection.volume <= InputVolume::Small {
            most = most.min(FIRST_READ_BYTES);
        }
        let is_careful = most > SMALL_READ_BYTES && (connection.output.is_blocked || self.turn.input_budget.is_short());
        if is_careful {
            most = most.min(connection.careful_read_bytes());
        }
        most = most.min(space.len());

        let input = connection.stream.read(&mut space[..most])?;
        let is_full_read = input.count == allowed;
        connection.read_doublings += u8::from(is_full_read);
        Ok(input)
    }

    /// Updates the statistics, the connection's flags and its idle timeout after a read.
    pub(crate) fn note_read(&mut self, input: ReadOutcome) {
        self.turn.stats.bytes_received += input.count as u64;
        let connection = &mut *self.connection;
        connection.readable = !input.is_drained || connection.hung_up;
        connection.volume = match input {
            ReadOutcome { count: BULK_READ_BYTES.., .. } => InputVolume::Bulk,
            ReadOutcome { is_drained: true, .. } => InputVolume::Small,
            _ => connection.volume.max(InputVolume::Medium),
        };
        connection.written_since_input = 0;
        if connection.life.is_open() {
            connection.life.restart_silence(self.turn.deadlines.now);
            if self.turn.is_shutting_down {
                connection.life.count_earlier_input(input.count, input.is_drained && is_read_conclusive());
            }
        } else if connection.life.is_closing() {
            self.change_life(|life| life.handle_late_input());
        }
    }

    /// Handles a read that would block.
    #[inline]
    pub(crate) fn handle_empty_socket(&mut self) {
        self.readable = false;
        if self.life.is_output_lost() && is_read_conclusive() {
            // No input is left either, so the connection is over.
            self.give_up(Cause::Lost, None);
        } else if self.life.is_spared() && is_read_conclusive() {
            self.life.count_earlier_input(0, true);
            self.change_life(|life| life.handle_decoded_input());
        }
    }

    /// Keeps the input that cannot be decoded yet. Returns whether the caller must count the connection's buffered
    /// input again in the server's memory budget.
    pub(crate) fn keep_input(&mut self, rest: &[u8]) -> bool {
        self.keep_rest(rest);
        // Only a connection with an incomplete message or with rarely needed state can have timers to update.
        if self.connection.protocol.is_receiving() || self.connection.rare.is_some() || self.life.has_timer_state() {
            self.life.end_silence();
            self.watch_message();
            if self.life.is_spared() && !self.left_over {
                self.change_life(|life| life.handle_decoded_input());
            }
            return true;
        }
        self.connection.left_over
    }

    /// Starts the timeout of an incomplete message, or ends it. A message is incomplete while the decoder is inside it,
    /// or while its parts are collected in `gathered`.
    #[cold]
    fn watch_message(&mut self) {
        let gathers = self.rare.as_ref().is_some_and(|rare| !rare.gathered.is_empty());
        if self.protocol.take_begun() || (gathers && !self.life.has_message_timeout()) {
            self.change_life(|life| life.start_message_timeout());
        } else if !self.protocol.is_receiving() && !gathers {
            self.life.end_message_timeout();
            self.trim_rare();
        }
    }

    /// Reads again after the budget has admitted the arriving message. The wait does not count towards its timeout.
    pub(crate) fn end_wait_for_memory(&mut self) {
        self.change_life(|life| life.start_message_timeout());
        self.read_again();
    }

    /// Counts `bytes` of input towards the rate limit.
    pub(crate) fn count_input(&mut self, bytes: usize) {
        let ends_message = bytes > 0 && !self.protocol.is_receiving();
        let messages = usize::from(ends_message);
        self.connection.life.count_input(messages, bytes, self.turn.deadlines.now);
    }

    /// Keeps the input that could not be decoded yet. Unless reading is paused, that is at most an incomplete head or
    /// frame.
    fn keep_rest(&mut self, rest: &[u8]) {
        let connection = &mut *self.connection;
        connection.left_over = !rest.is_empty() && !connection.may_read();
        if rest.is_empty() {
            if connection.rest.capacity() > 0 {
                connection.rest = Vec::new();
            }
            return;
        }
        connection.rest.clear();
        connection.rest.extend_from_slice(rest);
        if connection.left_over {
            connection.read_doublings = 0;
            connection.output.note_kept_input(connection.rest.capacity(), &self.turn.store);
        }
    }

    /// Handles the end of the input: the peer has closed its sending side, or a read has failed with `error`.
    #[cold]
    pub(crate) fn handle_end(&mut self, error: Option<io::Error>) -> Option<EndAction> {
        if let Some(error) = error {
            let connection = &mut *self.connection;
            let is_new = connection.life.awaits_request() && connection.rest.is_empty();
            if is_new && connection.stream.is_encrypted() && error.kind() == io::ErrorKind::InvalidData {
                self.turn.stats.tls_failures += 1;
            }
            return Some(connection.life.handle_read_error(error.kind()));
        }
        if self.change_life(|life| life.hold_end(InputEnd::Fin)) {
            return None;
        }
        self.write();
        self.readable = false;
        self.hung_up = true;
        Some(self.life.handle_fin(&self.queues()))
    }
}

/// Whether an empty read proves that the stream has no input. A stream of tokio also seems empty when the
/// task has used up its cooperative budget.
fn is_read_conclusive() -> bool {
    tokio::task::coop::has_budget_remaining()
}

//! Reads from the socket of a connection, usually into a buffer that all connections of the worker share.

use std::io;

use crate::connection::timers::EndAction;
use crate::connection::{ConnectionMut, ConnectionPhase, InputVolume};
use crate::system::ReadOutcome;

/// The size of the first read after a large message, because another large message may follow. After 64 KiB of a
/// message, the protocol provides memory for the rest, which then bypasses the shared buffer.
const FIRST_READ_BYTES: usize = 72 << 10;

/// The size of a connection's first read. The size doubles after each full read, and returns to this value when reading
/// is paused. So during a pause, a connection keeps hardly more input than it has handled before.
const SMALL_READ_BYTES: usize = 16 << 10;

/// The size from which a read counts as [`InputVolume::Bulk`].
const BULK_READ_BYTES: usize = 64 << 10;

impl ConnectionMut<'_> {
    /// If a large message is arriving, reads its rest directly into its own memory.
    pub(crate) fn read_payload(&mut self) -> Option<io::Result<ReadOutcome>> {
        let connection = &mut *self.connection;
        // With an observer, delivery in fragments or a rate limit, all input must pass through the shared buffer.
        if !connection.protocol.is_receiving() || connection.is_metered() || self.turn.watcher.is_on() {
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
        let most = if std::mem::take(&mut connection.receives_large) { FIRST_READ_BYTES } else { allowed };
        // The worker reads connections with little input before all others, so limit this read to keep the others from
        // waiting long.
        let most = if connection.volume == InputVolume::Small { most.min(FIRST_READ_BYTES) } else { most };
        let most = most.min(space.len());
        let input = connection.stream.read(&mut space[..most])?;
        connection.read_doublings += u8::from(input.count == allowed);
        Ok(input)
    }

    /// Records a read.
    pub(crate) fn note_read(&mut self, input: ReadOutcome) {
        self.turn.stats.bytes_received += input.count as u64;
        let connection = &mut *self.connection;
        connection.readable = !input.is_drained || connection.hung_up;
        connection.volume = match input {
            ReadOutcome { count: BULK_READ_BYTES.., .. } => InputVolume::Bulk,
            ReadOutcome { is_drained: true, .. } => InputVolume::Small,
            _ => connection.volume.max(InputVolume::Medium),
        };
        if connection.phase == ConnectionPhase::Open {
            connection.note_input(self.turn.deadlines.now);
        }
    }

    /// Keeps the input that cannot be decoded yet. Returns whether the caller must update the connection's count in the
    /// input budget.
    pub(crate) fn keep_input(&mut self, rest: &[u8]) -> bool {
        self.keep_rest(rest);
        if self.connection.protocol.is_receiving() || self.connection.rare.is_some() {
            self.watch_message();
            return true;
        }
        self.connection.left_over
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

    /// The peer has closed its sending side, or a read has failed with `error`.
    #[cold]
    pub(crate) fn handle_end(&mut self, error: Option<io::Error>) -> EndAction {
        if let Some(error) = error {
            let connection = &mut *self.connection;
            let is_new = matches!(connection.phase, ConnectionPhase::Preamble | ConnectionPhase::Head)
                && connection.rest.is_empty();
            if is_new && connection.stream.is_encrypted() && error.kind() == io::ErrorKind::InvalidData {
                self.turn.stats.tls_failures += 1;
            }
            connection.record_error(&error);
            return EndAction::Lose;
        }
        // The peer may have closed only its sending side, and can then still get the queued data.
        self.write();
        let connection = &mut *self.connection;
        if (connection.output.is_empty() && !connection.output.is_blocked) || connection.lost {
            return EndAction::Lose;
        }
        (connection.readable, connection.hung_up) = (false, true);
        EndAction::Finish
    }
}

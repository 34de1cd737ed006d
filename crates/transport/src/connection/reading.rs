//! Reads from the socket of a connection, usually into a buffer that all connections of the worker share.

use std::io;

use crate::connection::timers::End;
use crate::connection::{ConnectionMut, Phase, Volume};
use crate::system::Input;

/// The size of the first read after a large message, because another one may follow. It is enough for the protocol to
/// provide memory for the rest of the message, which then does not go through the shared buffer. The protocol does this
/// only after it has received 64 KiB.
const FIRST_READ_BYTES: usize = 72 << 10;

/// The size of a connection's first read. It doubles with each read that fills it, and starts again when reading is
/// paused. So the input that a connection has to keep during a pause is hardly more than it has handled before.
const SMALL_READ_BYTES: usize = 16 << 10;

/// The size from which a read counts as [`Volume::Bulk`].
const BULK_READ_BYTES: usize = 64 << 10;

impl ConnectionMut<'_> {
    /// If a large message is arriving, reads its rest directly into its own memory.
    pub(crate) fn read_payload(&mut self) -> Option<io::Result<Input>> {
        let connection = &mut *self.connection;
        // Observers, fragments and rate limits need all input in the shared buffer.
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
    pub(crate) fn read_shared(&mut self, buffer: &mut [u8]) -> io::Result<Input> {
        let connection = &mut *self.connection;
        let (rest, space) = buffer.split_at_mut(connection.rest.len());
        rest.copy_from_slice(&connection.rest);
        let allowed = SMALL_READ_BYTES << connection.read_doublings;
        let most = if std::mem::take(&mut connection.receives_large) { FIRST_READ_BYTES } else { allowed };
        // The worker reads a connection with little input before all others, so that read must be short.
        let most = if connection.volume == Volume::Small { most.min(FIRST_READ_BYTES) } else { most };
        let most = most.min(space.len());
        let input = connection.stream.read(&mut space[..most])?;
        connection.read_doublings += u8::from(input.count == allowed);
        Ok(input)
    }

    /// Records a read.
    pub(crate) fn note_read(&mut self, input: Input) {
        self.turn.stats.bytes_received += input.count as u64;
        let connection = &mut *self.connection;
        connection.readable = !input.is_drained || connection.hung_up;
        connection.volume = match input {
            Input { count: BULK_READ_BYTES.., .. } => Volume::Bulk,
            Input { is_drained: true, .. } => Volume::Small,
            _ => connection.volume.max(Volume::Medium),
        };
        if connection.phase == Phase::Open {
            connection.note_heard(self.turn.deadlines.now);
        }
    }

    /// Keeps the input that cannot be decoded yet. Returns whether its memory may have to be counted anew.
    pub(crate) fn keep_input(&mut self, rest: &[u8]) -> bool {
        self.keep_rest(rest);
        if self.connection.protocol.is_receiving() || self.connection.rare.is_some() {
            self.watch_message();
            return true;
        }
        self.connection.left_over
    }

    /// Keeps the input that could not be decoded yet. Only if reading is paused, this is more than an incomplete head
    /// or frame.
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
    pub(crate) fn handle_end(&mut self, error: Option<io::Error>) -> End {
        if let Some(error) = error {
            let connection = &mut *self.connection;
            let is_new = matches!(connection.phase, Phase::Preamble | Phase::Head) && connection.rest.is_empty();
            if is_new && connection.stream.is_encrypted() && error.kind() == io::ErrorKind::InvalidData {
                self.turn.stats.tls_failures += 1;
            }
            connection.record_error(&error);
            return End::Lose;
        }
        // The peer may have closed only its sending side, and can then still get the queued data.
        self.write();
        let connection = &mut *self.connection;
        if (connection.output.is_empty() && !connection.output.is_blocked) || connection.lost {
            return End::Lose;
        }
        (connection.readable, connection.hung_up) = (false, true);
        End::Finish
    }
}

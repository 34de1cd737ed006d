//! Reads from the socket of a connection, usually into a buffer that all connections of the worker share.

use std::io;

use crate::connection::timers::End;
use crate::connection::{ConnectionMut, Phase};
use crate::system::Input;

/// The size of the first read after a large message, because another one may follow. It is enough for the protocol to
/// provide memory for the rest of the message, which then does not go through the shared buffer. The protocol does this
/// only after it has received 64 KiB.
const FIRST_READ_BYTES: usize = 72 << 10;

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
        let (rest, mut space) = buffer.split_at_mut(connection.rest.len());
        rest.copy_from_slice(&connection.rest);
        if std::mem::take(&mut connection.receives_large) && space.len() > FIRST_READ_BYTES {
            space = &mut space[..FIRST_READ_BYTES];
        }
        connection.stream.read(space)
    }

    /// Records a read.
    pub(crate) fn note_read(&mut self, input: Input) {
        self.turn.stats.bytes_received += input.count as u64;
        let connection = &mut *self.connection;
        connection.readable = !input.is_drained || connection.hung_up;
        if connection.phase == Phase::Open {
            connection.note_heard(self.turn.deadlines.now);
        }
    }

    /// Keeps the input that cannot be decoded yet.
    pub(crate) fn keep_input(&mut self, rest: &[u8]) {
        self.connection.keep_rest(rest);
        if self.connection.protocol.is_receiving() || self.connection.rare.is_some() {
            self.watch_message();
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

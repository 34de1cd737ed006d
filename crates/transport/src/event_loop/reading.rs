//! Reads a ready connection, and passes its input to the handshake or to the decoder of messages.

use std::io::ErrorKind;

use crate::connection::InputVolume;
use crate::connection::life::{OpeningStep, Phase};
use crate::event_loop::EventLoop;
use crate::system::ReadOutcome;

/// When the worker should try to read a connection again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NextRead {
    AtOnce,
    /// After the next event, or in a later turn.
    Later,
}

impl EventLoop {
    /// Handles one connection: reads at most one buffer of input, delivers the messages, and writes the output.
    pub(super) fn serve_connection(&mut self, index: u32) {
        // What a pending `handle_drained` sends must not count as the answer to this input.
        self.turn.carry_out();
        while self.read(index) == NextRead::AtOnce {}
        self.turn.count_waiting_input(index);
        self.turn.carry_out();
        self.turn.flush_one(index);
    }

    /// Reads once from the connection, and handles the input.
    fn read(&mut self, index: u32) -> NextRead {
        self.take_left_over(index);
        let Some(mut connection) = self.turn.connection(index) else { return NextRead::Later };
        // After a failed write, even a paused connection is read once. It ends at once if no input is left.
        let may_read = connection.may_read() || connection.life.is_output_lost();
        if !may_read || !connection.readable || connection.left_over || connection.waits_for_memory() {
            return NextRead::Later;
        }

        let was_quiet = connection.volume <= InputVolume::Small;
        let kept = connection.rest.len();
        // The rest of a large message goes directly into its own memory, and all other input into the shared buffer.
        let payload = connection.read_payload();
        let is_payload = payload.is_some();
        let read = payload.unwrap_or_else(|| connection.read_shared(&mut self.buffer));
        let input = match read {
            Ok(input) if input.count > 0 => input,
            Err(error) if error.kind() == ErrorKind::Interrupted => return NextRead::AtOnce,
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                connection.handle_empty_socket();
                return NextRead::Later;
            }
            // The stream has ended, or the read has failed.
            read => {
                if let Some(end) = connection.handle_end(read.err())
                    && let Some(cx) = self.turn.context(index)
                {
                    cx.end(end);
                }
                return NextRead::Later;
            }
        };
        connection.note_read(input);

        let ReadOutcome { count, is_drained } = input;
        if is_payload {
            self.pass_on_payload(index, count);
        } else {
            self.take_shared_input(index, kept + count);
        }

        // If the peer has closed its side, the next read finds the end of the stream. Otherwise the connection is no
        // longer `readable`, and the next call returns without a read.
        if is_drained { NextRead::AtOnce } else { self.plan_next_read(index, was_quiet) }
    }

    /// Handles `bytes` that were read directly into the memory of a large message.
    #[inline]
    fn pass_on_payload(&mut self, index: u32, bytes: usize) {
        if let Some(mut cx) = self.turn.context(index) {
            cx.take_payload(bytes);
        }
        self.keep_input(index, &[]);
    }

    /// Handles the first `bytes` of the shared buffer. The connection keeps the part that cannot be handled yet.
    #[inline]
    fn take_shared_input(&mut self, index: u32, bytes: usize) {
        let mut buffer = std::mem::take(&mut self.buffer);
        let used = self.pass_on_input(index, &mut buffer[..bytes]);
        self.keep_input(index, &buffer[used..bytes]);
        self.buffer = buffer;
    }

    /// Decides when to read the input that the last read has left in the socket. `was_quiet` says that the client had
    /// sent little before that read.
    #[inline]
    fn plan_next_read(&mut self, index: u32, was_quiet: bool) -> NextRead {
        let Some(mut connection) = self.turn.connection(index) else { return NextRead::Later };
        // The rest of a quiet client's small message should not wait behind all uploads.
        if was_quiet && connection.arrival().is_some_and(|message| !message.is_large()) {
            return NextRead::AtOnce;
        }
        connection.read_again();
        NextRead::Later
    }

    /// Stores the undecoded `rest` in the connection, and counts it in the input budget if necessary.
    fn keep_input(&mut self, index: u32, rest: &[u8]) {
        if self.turn.connection(index).is_some_and(|mut connection| connection.keep_input(rest))
            && let Some(mut cx) = self.turn.context(index)
        {
            cx.count_kept_input();
        }
    }

    /// Handles the input that the connection has kept while reading was paused. Call this before reading new input.
    fn take_left_over(&mut self, index: u32) {
        let Some(mut connection) = self.turn.connection(index) else { return };
        if connection.left_over && connection.may_read() {
            connection.left_over = false;
            let mut rest = std::mem::take(&mut connection.rest);
            let used = self.pass_on_input(index, &mut rest);
            self.keep_input(index, &rest[used..]);
        }
    }

    /// Handles as much of `input` as possible now. Returns the number of bytes used.
    fn pass_on_input(&mut self, index: u32, input: &mut [u8]) -> usize {
        let mut used = 0;
        self.turn.state.watcher.begin_input();
        while used < input.len()
            && let Some(mut cx) = self.turn.context(index)
        {
            let connection = cx.connection_ref();
            let taken = match connection.life.phase() {
                Phase::Lingering(_) => return input.len(),
                Phase::Opening { step: OpeningStep::Deciding, .. } => None,
                Phase::Opening { step: OpeningStep::Preamble, .. } => self.handshakes.take_preamble(cx, &input[used..]),
                Phase::Opening { step: OpeningStep::Head, .. } => {
                    // The number of bytes of the head that were checked before. A PROXY header before the head does not
                    // count.
                    let seen = connection.rest.len().saturating_sub(used);
                    self.handshakes.take_head(cx, &input[used..], seen)
                }
                Phase::Open { .. } | Phase::Closing(_) => cx.take_input(&mut input[used..]),
            };
            match taken {
                Some(taken) => used += taken,
                None => break,
            }
        }
        used
    }
}

//! Writes the output of a connection. All messages of one turn usually leave in one write, at the end of the turn. If
//! a write fails, the connection stays until its input has ended.
//!
//! The queued output lies in the *cork*, the write buffer that all connections of the worker share during a turn, or in
//! the worker's store once the socket has refused it. The output is then *blocked* until the socket is writable again.
//! *Answers* are the messages that a handler sends to its own connection; see `output/answers.rs`. The `watcher` passes
//! the written frames to the application's observer, if there is one.

use std::io;

use crate::closed::Cause;
use crate::connection::{Connection, ConnectionMut};
use crate::output::WriteOutcome;

/// If more bytes than this are queued, they are written before the end of the turn.
const WRITE_EARLY_BYTES: usize = 256 << 10;

impl ConnectionMut<'_> {
    /// Makes the worker write the output at the end of the turn.
    #[inline]
    pub(crate) fn touch(&mut self) {
        debug_assert!(self.turn.answers.are_settled(), "the cork holds answers that no output knows of");
        if !std::mem::replace(&mut self.connection.touched, true) {
            self.turn.touched.push_back(self.index);
        }
    }

    /// Calls `write` to append frames to the turn's shared write buffer, and adds these frames to the output, as
    /// `messages` messages.
    #[inline]
    pub(crate) fn write_corked(&mut self, messages: u32, write: impl FnOnce(&mut Connection, &mut Vec<u8>)) {
        let start = self.turn.cork.len();
        write(self.connection, &mut self.turn.cork);
        self.take_corked(start, messages);
    }

    /// Adds the bytes of the turn's shared write buffer from `start` on to the output, as `messages` messages. Control
    /// frames do not count as messages.
    #[inline(always)]
    pub(crate) fn take_corked(&mut self, start: usize, messages: u32) {
        let end = self.turn.cork.len();
        if end > start {
            self.connection.output.push_corked(start as u32..end as u32, messages);
            self.touch();
        }
    }

    /// Starts to collect in the turn's `AnswerBuffer` the messages that the handler sends to its own connection. Call
    /// this before delivering received messages to the handler. The buffer must be empty.
    #[inline]
    pub(crate) fn begin_answers(&mut self) {
        let connection = &*self.connection;
        // A limit of 0 turns the collection off, and also makes the worker stop after each delivered message. A
        // connection with a rate limit needs that, because the rate is checked before each message.
        let may_collect = connection.life.is_open()
            && !(connection.output.is_blocked | connection.is_streaming)
            && connection.pool.is_none()
            && !connection.life.is_metered();
        let limit = if may_collect { connection.options.max_output_bytes } else { 0 };
        self.turn.answers.begin(limit.saturating_sub(connection.output.len()), &self.turn.cork);
    }

    /// Stops collecting the messages that the handler sends to its own connection. If some of them borrow their payload
    /// from `input`, which is about to change, all are written now. Otherwise they are written at the end of the turn.
    #[inline]
    pub(crate) fn end_answers(&mut self, input: &[u8]) {
        if self.turn.answers.have_lent() {
            self.write_answers(input);
        } else {
            self.settle_answers(input);
        }
    }

    /// Moves the messages that the handler has sent from the turn's `AnswerBuffer` to the connection's output. Payloads
    /// that they borrow from `input` are copied.
    #[inline]
    pub(crate) fn settle_answers(&mut self, input: &[u8]) {
        let (range, messages) = self.turn.answers.take(input, &mut self.turn.cork);
        if messages > 0 {
            self.connection.output.push_corked(range, messages);
            self.touch();
        }
    }

    /// Writes the messages in the turn's `AnswerBuffer` to the socket, without copying the payloads that they borrow
    /// from `input`.
    #[inline(never)]
    fn write_answers(&mut self, input: &[u8]) {
        if !self.connection.output.is_empty() {
            self.write();
        }
        if self.connection.output.is_blocked || self.connection.life.is_output_lost() {
            return self.settle_answers(input);
        }
        let mut answers = std::mem::take(&mut self.turn.answers);
        let length = answers.len(&self.turn.cork);
        let messages = answers.messages() as usize;
        let pieces = answers.pieces(&self.turn.cork, input);
        let messages_left = |written| answers.messages_after(written);
        let written = self.connection.output.write_through(
            &mut self.connection.stream,
            &mut self.turn.store,
            pieces,
            length,
            messages_left,
        );
        if written.is_ok() && self.turn.watcher.is_on() {
            let accepted = self.accepted_bytes(length);
            self.turn.watcher.note_written(self.index, answers.pieces(&self.turn.cork, input), accepted);
        }
        answers.discard(&mut self.turn.cork);
        self.turn.answers = answers;
        self.handle_write_outcome(written, length, messages);
        self.after_write();
    }

    /// Writes the output, unless the socket is known to accept no data.
    pub(crate) fn write(&mut self) {
        if self.turn.watcher.is_on() { self.write_watched() } else { self.write_now() }
    }

    /// Writes the output, unless it is large and the worker has written much already. Returns whether it has written.
    #[inline]
    pub(crate) fn write_or_postpone(&mut self) -> bool {
        if self.turn.postpones_writes() && self.postpone() {
            return false;
        }
        self.write();
        true
    }

    /// Leaves a large write to a later turn. Returns `false`, and does nothing, if the output has no large piece.
    #[cold]
    fn postpone(&mut self) -> bool {
        let output = &mut self.connection.output;
        if !output.has_large_write() {
            return false;
        }
        output.copy_from_cork(&self.turn.cork, &mut self.turn.store);
        if !std::mem::replace(&mut self.connection.is_postponed, true) {
            self.turn.postponed.push_back(self.index);
        }
        true
    }

    /// Writes the output before the end of the turn if it is large.
    #[inline]
    pub(crate) fn write_early(&mut self) {
        if self.connection.output.len() > WRITE_EARLY_BYTES {
            self.write();
        }
    }

    #[inline]
    fn write_now(&mut self) {
        let connection = &mut *self.connection;
        if connection.output.is_blocked {
            connection.output.copy_from_cork(&self.turn.cork, &mut self.turn.store);
            // A TLS stream can accept a whole write and be blocked afterwards. No output was left queued then, so the
            // time since which the peer reads nothing was not recorded. Record it now.
            return self.note_blocked(0);
        }
        if !connection.output.is_empty() || connection.stream.has_unsent() {
            let bytes = connection.output.len();
            let messages = connection.output.messages();
            let written = connection.output.write(&mut connection.stream, &self.turn.cork, &mut self.turn.store);
            self.handle_write_outcome(written, bytes, messages);
        }
        self.after_write();
    }

    /// Writes the output, and reports to the observer the frames that the socket has accepted.
    #[cold]
    fn write_watched(&mut self) {
        let output = &self.connection.output;
        if output.is_blocked {
            return self.write_now();
        }
        let offered = output.len();
        if let Some(range) = output.corked_only() {
            self.write_now();
            let accepted = self.accepted_bytes(offered);
            self.turn.watcher.note_written(self.index, [&self.turn.cork[range]], accepted);
        } else {
            // The write frees the queued bytes, so copy them first for the observer.
            let mut bytes = self.turn.watcher.take_buffer();
            output.for_each(&self.turn.cork, |slice| bytes.extend_from_slice(slice));
            self.write_now();
            let accepted = self.accepted_bytes(offered);
            self.turn.watcher.note_written(self.index, [&bytes[..]], accepted);
            self.turn.watcher.keep_buffer(bytes);
        }
    }

    /// How many of the `offered` bytes the socket has accepted: all that are not queued now. After a failure this is
    /// unknown, and 0 is returned.
    pub(crate) fn accepted_bytes(&self, offered: usize) -> usize {
        if self.connection.life.is_output_lost() { 0 } else { offered.saturating_sub(self.connection.output.len()) }
    }

    /// Counts a write in the statistics, and handles a blocked socket or an error. `bytes` and `messages` are the size
    /// of the output queue before the write.
    #[inline]
    pub(crate) fn handle_write_outcome(&mut self, written: io::Result<WriteOutcome>, bytes: usize, messages: usize) {
        match written {
            Ok(WriteOutcome::All) => self.count_written(bytes, messages),
            Ok(WriteOutcome::Blocked) => {
                let output = &mut self.connection.output;
                let bytes = bytes.saturating_sub(output.len());
                let messages = messages.saturating_sub(output.messages());
                self.count_written(bytes, messages);
                self.turn.stalled.push(self.index);
                self.note_blocked(bytes);
            }
            Err(error) => self.handle_write_error(&error),
        }
    }

    #[inline]
    fn count_written(&mut self, bytes: usize, messages: usize) {
        self.turn.stats.count_written(bytes, messages);
        let since_input = usize::from(self.written_since_input) + bytes;
        self.written_since_input = since_input.try_into().unwrap_or(u16::MAX);
        if self.life.watches_sending() && messages > 0 {
            self.note_sent_message();
        }
    }

    #[cold]
    fn note_sent_message(&mut self) {
        self.change_life(|life| life.handle_sent_message());
    }

    /// Records that the socket is full, after it has accepted `written_bytes`, which may be 0. Resumes reading if that
    /// had stopped only until the peer read more of its answers.
    pub(crate) fn note_blocked(&mut self, written_bytes: usize) {
        let limits = self.connection.options.output_limits();
        let was_held_back = self.connection.output.holds_back_requests();
        self.connection.output.note_blocked(
            written_bytes,
            self.turn.deadlines.now,
            limits,
            self.turn.is_output_short(),
        );
        if was_held_back && !self.connection.output.holds_back_requests() {
            self.read_again();
        }
        self.note_congestion();
        self.update_credit();
    }

    /// Does what had to wait for a write: wakes waiting senders, ends a congestion, or sends the FIN of a closed
    /// connection. Usually nothing waits.
    #[inline]
    fn after_write(&mut self) {
        let connection = &*self.connection;
        let is_plain = connection.life.is_open() && !connection.output.is_waited_for && !connection.congested;
        if !is_plain {
            self.after_write_slowly();
        }
    }

    #[inline(never)]
    fn after_write_slowly(&mut self) {
        let connection = &mut *self.connection;
        if connection.output.is_waited_for && connection.has_space() {
            connection.settle_waiting(Ok(()));
            self.change_life(|life| life.handle_space());
        }
        if self.connection.congested {
            self.note_drain();
        }
        let connection = &mut *self.connection;
        let is_written = connection.output.is_empty() && !connection.output.is_blocked;
        if is_written && connection.life.owes_fin() {
            self.send_fin();
        }
    }

    fn send_fin(&mut self) {
        if !self.stream.shutdown_write() {
            self.output.is_blocked = true;
            return;
        }
        self.life.note_fin_sent();
        // Both sides have sent their FIN, and all input is read, so the socket can be dropped.
        if self.hung_up && !self.readable {
            self.give_up(Cause::Lost, None);
        }
    }

    /// Writes output that has had to wait.
    fn write_again(&mut self) {
        self.write();
        self.update_credit();
    }

    /// Handles the event that the socket is writable again: writes the queued output, and resumes reading.
    pub(crate) fn handle_writable(&mut self) {
        if std::mem::take(&mut self.connection.output.is_blocked) || self.connection.stream.has_unsent() {
            self.write_again();
            self.note_progress();
            self.read_again();
        }
    }

    /// Handles the wake-up of a polled stream. A waker does not show the direction, so this tries both writing and
    /// reading.
    pub(crate) fn handle_wake(&mut self) {
        let connection = &mut *self.connection;
        connection.readable = true;
        if std::mem::take(&mut connection.output.is_blocked) || connection.stream.has_unsent() {
            let before = connection.output.len();
            self.write_again();
            if self.connection.output.len() < before {
                self.note_progress();
            }
        }
        self.read_again();
    }

    /// Tries a write to a socket that was full, or whose write is postponed. Returns whether the socket has accepted
    /// some output. This finds a slow reader's progress before any event does, because the operating system reports a
    /// socket as writable only when it has much free space.
    pub(crate) fn writes_more(&mut self) -> bool {
        let before = self.connection.output.len();
        if std::mem::take(&mut self.connection.output.is_blocked) || self.connection.is_postponed {
            self.write_again();
        }
        self.connection.output.len() < before && !self.connection.life.is_output_lost()
    }

    /// Call this when the socket has accepted some of the queued data. Restarts the idle or close timeout, because the
    /// peer is alive, even if it is slow.
    pub(crate) fn note_progress(&mut self) {
        self.change_life(|life| life.handle_progress());
    }
}

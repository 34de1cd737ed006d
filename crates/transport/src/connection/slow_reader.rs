//! The rules for a peer that is behind with reading: how much output may wait for it, and whether the server still
//! reads from it.
//!
//! A *burst* is a time in which the limits of a full output queue are raised, so that a peer that does read can catch
//! up with many messages at once. A *probe* is a trial write to a full socket, which shows whether the peer has read
//! anything.

use wingbeat_websocket::CloseCode;

use crate::budget::MessageState;
use crate::closed::{Cause, EndLimit};
use crate::connection::timers::PROBE_INTERVAL;
use crate::connection::{Connection, ConnectionMut};
use crate::output::policy::OutputLimits;

impl Connection {
    /// The current limits of the output queue: those of the options, or higher ones while a burst of messages is
    /// queued.
    pub(crate) fn output_limits(&self) -> OutputLimits {
        self.output.burst_limits().unwrap_or(self.options.output_limits())
    }

    /// Whether to read from the peer although senders have to wait. Long polling always needs this, because a client's
    /// POST cannot wait until the output is sent. So does a large message that was admitted, because others may wait
    /// for its memory.
    #[cold]
    pub(super) fn reads_while_behind(&self) -> bool {
        self.life.is_closing()
            || self.takes_more_answers()
            || self.arrival().is_some_and(|message| message.is_large() && message.state() == MessageState::Admitted)
            || (self.options.reads_during_bursts && self.output.burst_limits().is_some())
            || self.stream.transfer().is_some_and(|transfer| transfer.has_urgent_input)
    }

    /// Whether the queue of a peer that is behind can take the answer to another request. If not, the server stops
    /// reading, so that the peer is slowed down before a limit closes it. Two thirds of the queue stay free: for one
    /// large answer, and for the answers of tasks, which the server cannot tell from other output.
    pub(crate) fn takes_more_answers(&self) -> bool {
        let OutputLimits { max_bytes, max_messages } = self.output_limits();
        let is_mostly_free = self.output.held() <= max_bytes / 3 && self.output.messages() <= max_messages / 3;
        (is_mostly_free || self.may_begin_burst()) && !self.output.holds_back_requests()
    }

    fn may_begin_burst(&self) -> bool {
        self.output.burst_limits().is_none() && self.options.burst_bytes() > 0
    }
}

impl ConnectionMut<'_> {
    /// Raises the limits of a full output queue until the peer has caught up, so that it can hold a burst of messages.
    /// Returns `false` if they are raised already, or the options do not allow it.
    pub(crate) fn begin_burst(&mut self) -> bool {
        let may_begin = self.connection.may_begin_burst();
        if may_begin {
            // The limit is relative, because the queue may already hold one message of any size.
            let max_bytes = self.connection.output.held().saturating_add(self.options.burst_bytes());
            self.connection.output.begin_burst(OutputLimits { max_bytes, max_messages: usize::MAX });
            self.schedule(self.turn.deadlines.after(PROBE_INTERVAL));
        }
        may_begin
    }

    /// Tries to write to a socket that was full. Returns whether its peer has read something.
    pub(crate) fn probe_progress(&mut self) -> bool {
        let has_progressed = self.writes_more();
        if has_progressed {
            self.note_progress();
            self.read_again();
        }
        has_progressed
    }

    /// Closes the connection, because its output queue is full.
    #[cold]
    pub(crate) fn close_as_too_slow(&mut self) {
        self.note_end_limit(EndLimit::Output);
        self.close(Cause::SlowConsumer, CloseCode::TRY_AGAIN_LATER, "too slow");
    }
}

//! Lets the output of a connection exceed its limits for a burst, and closes the connection if its peer does not catch
//! up.

use wingbeat_websocket::CloseCode;

use crate::closed::Cause;
use crate::connection::{Connection, ConnectionMut};
use crate::output::burst::{Burst, CHECK_INTERVAL};
use crate::output::policy::OutputLimits;

impl Connection {
    /// The current limits of the output queue: those of the options, or higher ones while a burst of messages is
    /// queued.
    pub(crate) fn output_limits(&self) -> OutputLimits {
        self.output.burst().map_or(self.options.output_limits(), |burst| burst.limits)
    }
}

impl ConnectionMut<'_> {
    /// Raises the limits of a full output queue for a while, so that it can hold a burst of messages. Returns `false`
    /// if they are raised already, or the options do not allow it.
    pub(crate) fn begin_burst(&mut self) -> bool {
        let output = &mut self.connection.output;
        if output.burst().is_some() || !self.connection.options.allows_bursts() {
            return false;
        }
        output.begin_burst(Burst::new(output.held(), self.turn.deadlines.after(CHECK_INTERVAL)));
        self.schedule_timers();
        true
    }

    /// While the output queue exceeds its usual limits, checks at intervals that the peer is catching up, and closes
    /// the connection if not. Does nothing if no check is due.
    pub(crate) fn check_burst(&mut self) {
        if self.connection.output.burst().is_none_or(|burst| burst.check_at > self.turn.deadlines.now) {
            return;
        }
        self.probe_progress();
        let queued_bytes = self.connection.output.undroppable_bytes();
        let is_in_transfer = self.connection.stream.transfer().is_some();
        let Some(burst) = self.connection.output.burst_mut() else { return };
        burst.check_at = self.turn.deadlines.after(CHECK_INTERVAL);
        // Skip the check while a long-poll client is still receiving its last response, because it cannot take more
        // output in that time.
        let can_be_judged = burst.has_read || !is_in_transfer;
        if can_be_judged && !burst.check(queued_bytes) {
            self.close_as_too_slow();
        }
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

    /// Closes the connection, because its peer does not read enough of the output.
    #[cold]
    pub(crate) fn close_as_too_slow(&mut self) {
        self.note_limit("output");
        self.close(Cause::SlowConsumer, CloseCode::TRY_AGAIN_LATER, "too slow");
    }
}

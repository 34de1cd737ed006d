//! The timers of a connection, and the timeout of a message. Also the pauses of reading, by the rate limit or by the
//! application.

use wingbeat_websocket::CloseCode;

use crate::closed::{Cause, EndLimit};
use crate::connection::deadlines::{NEVER, Tick};
use crate::connection::rate_limit::RateVerdict;
use crate::connection::{Connection, ConnectionMut, ConnectionPhase};

/// How the worker has to end a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndAction {
    /// Call the handler's `handle_close`. The queued output is still written.
    Finish,
    /// Drop the socket.
    Lose,
}

impl Connection {
    /// The peer has sent something, so its timeout starts again.
    #[inline]
    pub(crate) fn note_input(&mut self, now: Tick) {
        if self.idle_ticks != NEVER {
            self.deadline = now.saturating_add(self.idle_ticks);
        }
    }
}

/// Methods for the connection's deadline and its other timers.
impl ConnectionMut<'_> {
    pub(crate) fn set_deadline(&mut self, at: Tick) {
        self.connection.deadline = at;
        self.schedule(at);
    }

    /// Makes the worker check the connection at `at` or earlier.
    pub(super) fn schedule(&mut self, at: Tick) {
        if at < self.connection.scheduled {
            self.connection.scheduled = at;
            self.turn.deadlines.insert(at, self.index);
        }
    }

    /// Sets how long the peer may be silent, counted from now.
    pub(crate) fn set_idle_ticks(&mut self, idle_ticks: Tick) {
        self.connection.idle_ticks = idle_ticks;
        // The idle timeout applies only to an open connection. Each other phase has its own deadline.
        if self.connection.phase == ConnectionPhase::Open {
            let now = self.turn.deadlines.now;
            self.set_deadline(if idle_ticks == NEVER { NEVER } else { now.saturating_add(idle_ticks) });
        }
    }

    /// Whether the connection's deadline or its message timeout has passed. Returns `false` if the connection's entry
    /// for `tick` in the deadline queue is outdated.
    pub(crate) fn is_timing_out(&self, tick: Tick) -> bool {
        let message_by = self.connection.rare.as_ref().and_then(|rare| rare.message_by).unwrap_or(NEVER);
        self.connection.scheduled == tick && self.connection.deadline.min(message_by) <= self.turn.deadlines.now
    }

    /// Call this when the deadline queue returns the connection for `tick`. Returns whether the connection's deadline
    /// is over, or `None` if the entry is outdated.
    pub(crate) fn take_due(&mut self, tick: Tick) -> Option<bool> {
        if self.connection.scheduled != tick {
            return None;
        }
        self.connection.scheduled = NEVER;
        if self.connection.rare.is_some() && self.connection.phase == ConnectionPhase::Open {
            self.end_pause(self.turn.deadlines.now);
            self.ping_if_due();
            self.end_overdue_message();
            self.end_overdue_hold();
        }
        if self.connection.has_default_timeout && self.connection.phase == ConnectionPhase::Open {
            self.ping_while_busy();
        }
        // A deadline that is over has its own check of the output.
        if self.connection.phase == ConnectionPhase::Open && self.connection.deadline > self.turn.deadlines.now
            || self.connection.stalls_at() <= self.turn.deadlines.now
        {
            self.check_stall();
        }
        if self.drops_input() {
            self.set_paused(false);
        }
        let deadline = self.connection.deadline;
        let is_over = deadline <= self.turn.deadlines.now;
        if !is_over && deadline != NEVER {
            self.schedule(deadline);
        }
        Some(is_over)
    }

    pub(crate) fn schedule_timers(&mut self) {
        let now = self.turn.deadlines.now;
        let next = match (self.connection.phase, &self.connection.rare) {
            (ConnectionPhase::Open, Some(rare)) => rare.next_timer(),
            (ConnectionPhase::Closing, Some(rare)) => rare.input_until.filter(|at| *at > now).unwrap_or(NEVER),
            _ => NEVER,
        };
        self.schedule(next.min(self.next_stall_check()).max(now + 1));
    }

    /// Handles an expired deadline of a connection whose opening handshake is done.
    pub(crate) fn handle_deadline(&mut self) -> Option<EndAction> {
        match self.connection.phase {
            ConnectionPhase::Open if self.connection.has_default_timeout => self.ping_or_give_up(),
            ConnectionPhase::Open if self.connection.keep_alive().is_some() => self.handle_silence(),
            ConnectionPhase::Open => {
                self.handle_idleness();
                None
            }
            _ => self.handle_overdue_close(),
        }
    }
}

/// Methods for the rate limit and the message timeout.
impl ConnectionMut<'_> {
    /// Call this after input was decoded. It starts the timeout of an incomplete message, or ends it.
    #[cold]
    pub(crate) fn watch_message(&mut self) {
        let connection = &mut *self.connection;
        let Some(timeout) = connection.options.message_timeout else { return };
        let rare = connection.rare.as_ref();
        let gathers = rare.is_some_and(|rare| !rare.gathered.is_empty());
        let is_watched = rare.is_some_and(|rare| rare.message_by.is_some());
        if connection.protocol.take_begun() || gathers && !is_watched {
            connection.rare_mut().message_by = Some(self.turn.deadlines.after(timeout));
            self.schedule_timers();
        } else if !connection.protocol.is_receiving()
            && !gathers
            && let Some(rare) = &mut connection.rare
        {
            rare.message_by = None;
            connection.trim_rare();
        }
    }

    /// Reads again after the budget has admitted the arriving message. The wait does not count towards its timeout.
    pub(crate) fn end_wait_for_memory(&mut self) {
        let timeout = self.connection.options.message_timeout;
        self.connection.rare_mut().message_by = timeout.map(|timeout| self.turn.deadlines.after(timeout));
        self.read_again();
    }

    fn end_overdue_message(&mut self) {
        let receives_messages = self.connection.receives_messages() && !self.connection.waits_for_memory();
        let timeout = self.connection.options.message_timeout;
        let Some(by) = self.connection.rare.as_deref_mut().and_then(|rare| rare.message_by.as_mut()) else { return };
        if *by > self.turn.deadlines.now {
            return;
        }
        // The server is not reading now, so the delay is not the peer's fault. Start the message timeout again.
        if let Some(timeout) = timeout.filter(|_| !receives_messages) {
            *by = self.turn.deadlines.after(timeout);
            return;
        }
        self.note_end_limit(EndLimit::MessageTimeout);
        self.close(Cause::Protocol, CloseCode::POLICY, "a message took too long");
    }

    /// Whether the rate limit allows the next message. If not, the server stops reading for a while, or closes the
    /// connection.
    pub(crate) fn is_within_rate(&mut self) -> Result<bool, EndAction> {
        let is_open = self.connection.phase == ConnectionPhase::Open;
        if !is_open && !self.drops_input() {
            return Ok(true);
        }
        let (is_paused, now) = (self.connection.paused, self.turn.deadlines.now);
        let Some(meter) = self.connection.meter_mut() else { return Ok(true) };
        if is_paused {
            return Ok(false);
        }
        match meter.judge(now) {
            RateVerdict::Within => Ok(true),
            RateVerdict::Paused if is_open => {
                self.note_limit("rate");
                self.connection.paused = true;
                self.schedule_timers();
                Ok(false)
            }
            RateVerdict::Paused | RateVerdict::Exceeded => {
                self.note_end_limit(EndLimit::Rate);
                self.close(Cause::Protocol, CloseCode::POLICY, "too many messages");
                Err(EndAction::Finish)
            }
        }
    }

    /// Counts `bytes` of input towards the rate limit.
    pub(crate) fn count_input(&mut self, bytes: usize) {
        let is_whole = !self.connection.protocol.is_receiving();
        if let Some(meter) = self.connection.meter_mut() {
            meter.take(usize::from(is_whole && bytes > 0), bytes);
        }
    }

    /// Reads from the peer again after a pause for its rate limit that is over at `now`.
    pub(super) fn end_pause(&mut self, now: Tick) {
        if let Some(paused) = self.connection.meter_mut().and_then(|meter| meter.end_pause(now)) {
            self.connection.paused = paused;
            if !paused {
                self.read_again();
            }
        }
    }

    /// Pauses or resumes reading at the request of the application.
    pub(crate) fn set_paused(&mut self, paused: bool) {
        if self.connection.meter_mut().is_some_and(|meter| meter.record_pause(paused)) {
            return;
        }
        if std::mem::replace(&mut self.connection.paused, paused) && !paused {
            self.read_again();
            // No more input can arrive, so the application may take any time, as long as it makes progress.
            if self.connection.lost {
                self.connection.rare_mut().delivered_by = None;
                self.prolong_closing();
            }
        }
    }
}

//! Runs the timers of a connection: plans its next check, and gathers the facts for the rules in `life`.

use std::time::Duration;

use crate::connection::deadlines::{NEVER, PackedTick, Tick};
use crate::connection::life::{EndAction, PeerProgress, Queues, StalledOutput, Timer};
use crate::connection::pending_line::ClientEvent;
use crate::connection::{Connection, ConnectionMut};

/// How often the server tries to write to a full socket, because no event reports a small progress.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(30);

impl Connection {
    /// Whether the entry for `tick` in the deadline queue is still this connection's next check.
    pub(crate) fn is_scheduled_for(&self, tick: Tick) -> bool {
        self.scheduled.get() == tick
    }

    pub(super) fn queues(&self) -> Queues {
        Queues {
            has_unread_input: self.readable || self.left_over,
            has_undelivered_input: self.left_over || self.protocol.is_receiving(),
            waits_for_memory: self.waits_for_memory(),
            waits_for_reader: self.waits_for_reader(),
            has_output: !self.output.is_empty(),
            is_blocked: self.output.is_blocked,
            is_full: !self.has_space(),
            has_waiting_sender: self.output.is_waited_for,
            is_congested: self.congested,
            stalled: self.stalled_output(),
        }
    }

    fn stalled_output(&self) -> Option<StalledOutput> {
        let since = self.output.progressed_at()?;
        if self.stream.transfer().is_some() {
            return None;
        }
        Some(StalledOutput { since, is_burst: self.output.burst_limits().is_some() })
    }
}

impl ConnectionMut<'_> {
    /// Makes the worker check the connection at `at` or earlier.
    pub(super) fn schedule(&mut self, at: Tick) {
        if at < self.connection.scheduled.get() {
            self.connection.scheduled = PackedTick::new(at);
            self.turn.deadlines.insert(at, self.index);
        }
    }

    /// Makes the worker check the connection when its next timer is due.
    pub(crate) fn schedule_timers(&mut self) {
        let probe_at = match self.life.stalls_at(self.stalled_output()) {
            NEVER => NEVER,
            at => at.min(self.turn.deadlines.after(PROBE_INTERVAL)),
        };
        let arrival_check_at = match &self.rare {
            Some(rare) if rare.arrival.is_some() && self.life.is_open() => rare.check_at.get(),
            _ => NEVER,
        };
        let next = self.life.next_timer().min(probe_at).min(arrival_check_at);
        // Never schedule for the current tick, even if a timer is overdue.
        self.schedule(next.max(self.turn.deadlines.now + 1));
    }

    /// Handles the timers that are due, and tries a write to a full socket. No other check is planned until
    /// [`end_check`](Self::end_check).
    pub(crate) fn check(&mut self) -> Option<EndAction> {
        let now = self.turn.deadlines.now;
        for &timer in self.life.timers() {
            if !self.life.is_due(timer, &self.queues(), now) {
                continue;
            }
            let peer = self.peer_progress(timer);
            let queues = self.queues();
            if let Some(end) = self.change_life(|life| life.handle_timer(timer, &queues, &peer)) {
                if tracing::enabled!(tracing::Level::DEBUG) {
                    self.log(ClientEvent::Timeout(timer));
                }
                return Some(end);
            }
        }
        // This comes last, because it may wake a sender. The rule for a held Close must see that this sender has
        // waited.
        if self.life.is_open() {
            self.probe_progress();
        }
        None
    }

    /// Call this after `check`. Plans the next check.
    pub(crate) fn end_check(&mut self) {
        self.connection.scheduled = PackedTick::new(NEVER);
        self.schedule_timers();
    }

    /// Finds out what the rule of `timer` needs to know about the peer. For some timers, this tries a write.
    fn peer_progress(&mut self, timer: Timer) -> PeerProgress {
        let is_taking_output = match timer {
            Timer::Stall | Timer::Silence | Timer::Close => self.probe_progress() || self.stream.transfer().is_some(),
            Timer::Link => false,
            _ => return PeerProgress::default(),
        };
        let sent = self.stream.sent();
        let delivery = if self.life.needs_delivery(sent) { self.stream.delivery() } else { None };
        PeerProgress { is_taking_output, sent, written_since_input: self.written_since_input, delivery }
    }
}

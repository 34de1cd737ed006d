//! Tests the connection after a hint that it may be dead. The regular heartbeats would take up to a minute to notice.
//!
//! A probe is an extra heartbeat, and any input ends it. It must not end a connection that is only slow. So its timeout
//! is short only if silence means something, and it grows with the output that may still be on its way.

use std::time::Duration;

use super::timers::DeadlineKey;
use super::{Deadline, ProtocolSession};
use crate::long_poll::upload_time;
use crate::system::{Instant, WebSocket};

/// The shortest time that the client waits for input after a probe, the extra heartbeat that tests the connection.
const MIN_TIMEOUT: Duration = Duration::from_secs(3);

/// Why the connection is tested.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Hint {
    /// The browser is online again, so the connection probably belongs to another network.
    NewNetwork,
    /// A page is visible again, or the server owes the reply to a join or a leave.
    Doubt,
    /// A push has timed out. That shows nothing, because many pushes get no reply by design. So the probe has the full
    /// timeout of a heartbeat.
    NoReply,
}

#[derive(Debug, Default)]
pub(super) struct Probe {
    /// When the current probe began, if there is one.
    begun_at: Option<Instant>,
    overdue: Option<DeadlineKey>,
    /// When the latest input arrived.
    heard_at: Option<Instant>,
    /// When a probe has ended a connection, unless a regular heartbeat has had its reply since.
    failed_at: Option<Instant>,
}

impl<A> ProtocolSession<A> {
    /// Sends a probe: an extra heartbeat that ends the connection if no input follows in time. It replaces a running
    /// probe only if it ends sooner.
    pub(crate) fn probe(&mut self, hint: Hint, now: Instant) {
        let Some(timeout) = self.timeout_after(hint, now) else { return };
        let output_time = self.unconfirmed.time_left(now).max(upload_time(self.waiting_bytes));
        let timeout = timeout.saturating_add(output_time);
        let is_sooner = self.probe.overdue.is_some_and(|(at, _)| timeout < at.saturating_duration_since(now));
        if self.probe.begun_at.is_some() && !is_sooner {
            return;
        }
        self.cancel_probe();
        self.probe.begun_at = Some(now);
        self.probe.overdue = self.timers.set_timeout(now, timeout, Deadline::ProbeOverdue);
        self.send_heartbeat(None);
    }

    /// How long a probe waits if no output is on its way. `None` if `hint` starts no probe.
    fn timeout_after(&self, hint: Hint, now: Instant) -> Option<Duration> {
        let is_old = |at| now.saturating_duration_since(at) >= self.heartbeat_cycle();
        // Probes pause after one of them has ended a connection. That connection may have been only slow, and the same
        // large message must get through on this one.
        let is_paused = self.probe.failed_at.is_some_and(|at| self.has_heartbeats || !is_old(at));
        if is_paused || !self.is_open() {
            return None;
        }

        // If the client sees only whole messages, silence may just mean that a large one is arriving.
        let sees_parts = WebSocket::SHOWS_PARTS || !self.has_heartbeats;
        let has_slept = self.probe.heard_at.is_some_and(is_old);
        match hint {
            Hint::NewNetwork => Some(self.probe_timeout()),
            Hint::Doubt if sees_parts || has_slept => Some(self.probe_timeout()),
            Hint::Doubt | Hint::NoReply => self.has_heartbeats.then_some(self.policy.heartbeat_timeout),
        }
    }

    /// Call this when a sent message has timed out. Starts a probe, unless input has arrived recently.
    pub(super) fn probe_after_timeout(&mut self, hint: Hint, now: Instant) {
        if self.probe.heard_at.is_none_or(|at| now.saturating_duration_since(at) >= self.probe_timeout()) {
            self.probe(hint, now);
        }
    }

    /// Call this for each message that is sent.
    pub(crate) fn note_output(&mut self, message_ref: u64, bytes: usize, now: Instant) {
        // With long poll, a message counts in `waiting_bytes` until the server has answered its POST.
        if self.has_heartbeats {
            self.unconfirmed.add(message_ref, bytes, now);
        }
    }

    /// Call this for the reply to a regular heartbeat.
    pub(super) fn resume_probes(&mut self) {
        self.probe.failed_at = None;
    }

    /// Call this before [`handle_due`](Self::handle_due), with the time at which the latest part of a long-poll
    /// response arrived.
    pub(crate) fn note_progress(&mut self, at: Option<Instant>) {
        self.probe.heard_at = self.probe.heard_at.max(at);
    }

    pub(super) fn pass_probe(&mut self, now: Instant) {
        self.probe.heard_at = Some(now);
        self.cancel_probe();
    }

    pub(super) fn cancel_probe(&mut self) {
        self.probe.begun_at = None;
        self.timers.cancel(&mut self.probe.overdue);
    }

    pub(super) fn handle_probe_overdue(&mut self, now: Instant) {
        if self.probe.heard_at > self.probe.begun_at {
            return self.cancel_probe();
        }
        self.probe.failed_at = Some(now);
        self.give_up_connection(now);
    }

    /// The short timeout of a probe. It grows with `heartbeat_timeout`, because an application that has raised that
    /// option expects a slow network.
    fn probe_timeout(&self) -> Duration {
        MIN_TIMEOUT.max(self.policy.heartbeat_timeout / 10)
    }

    /// How long the regular heartbeats take at most to detect a dead server.
    fn heartbeat_cycle(&self) -> Duration {
        self.policy.heartbeat_interval.saturating_add(self.policy.heartbeat_timeout)
    }
}

//! Tests the connection after a hint that it may be dead: a message has timed out, or a page is online or visible
//! again. The regular heartbeats would take up to a minute to notice.
//!
//! A probe is an extra heartbeat with a short timeout, and any input ends it. It must not end a connection that is only
//! slow, so it waits longer after much output, and after an earlier probe has failed.

use std::time::Duration;

use super::timers::DeadlineKey;
use super::{Deadline, ProtocolSession};
use crate::long_poll::upload_time;
use crate::system::Instant;

/// The shortest time that the client waits for input after a probe, the extra heartbeat that tests the connection.
const MIN_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct Probe {
    /// When the current probe began, if there is one.
    begun_at: Option<Instant>,
    overdue: Option<DeadlineKey>,
    /// When the latest input arrived.
    heard_at: Option<Instant>,
    /// Extra time for the timeout of a probe, because a slow network may still be carrying earlier output. Holds when
    /// the extra time was computed, and its length then. It shrinks as time passes.
    extra: Option<(Instant, Duration)>,
}

impl Probe {
    fn extra_at(&self, now: Instant) -> Duration {
        self.extra.map_or(Duration::ZERO, |(at, extra)| extra.saturating_sub(now.saturating_duration_since(at)))
    }
}

impl<A> ProtocolSession<A> {
    /// Sends a probe: an extra heartbeat that ends the connection if no input follows within a short timeout. Does
    /// nothing if a probe is running, or the connection is not open.
    pub(crate) fn probe(&mut self, now: Instant) {
        if !self.is_open() || self.probe.begun_at.is_some() {
            return;
        }
        let extra = self.probe.extra_at(now).max(upload_time(self.waiting_bytes));
        let timeout = self.probe_timeout().saturating_add(extra);
        self.probe.begun_at = Some(now);
        self.probe.overdue = self.timers.set_timeout(now, timeout, Deadline::ProbeOverdue);
        self.send_heartbeat(None);
    }

    /// Call this when a sent message has timed out. Starts a probe, unless input has arrived recently: many pushes get
    /// no reply by design, so a timeout alone does not mean that the server is dead.
    pub(super) fn probe_after_timeout(&mut self, now: Instant) {
        if self.probe.heard_at.is_none_or(|at| now.saturating_duration_since(at) >= self.probe_timeout()) {
            self.probe(now);
        }
    }

    /// Call this for each message that is sent. Extends the timeout of later probes by the time that the message needs
    /// on the slowest supported network. The time is an estimate, because the kernel does not show how much of the
    /// message has reached the server.
    pub(crate) fn note_output(&mut self, bytes: usize, now: Instant) {
        let extra = self.probe.extra_at(now).saturating_add(upload_time(bytes));
        self.probe.extra = Some((now, extra.min(self.heartbeat_cycle())));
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
        // The connection may have been slow and not dead. So a probe on the next connection gets as much time as the
        // regular heartbeats allow.
        self.probe.extra = Some((now, self.heartbeat_cycle()));
        self.give_up_connection(now);
    }

    /// The basic timeout of a probe. It grows with `heartbeat_timeout`, because an application that has raised that
    /// option expects a slow network.
    fn probe_timeout(&self) -> Duration {
        MIN_TIMEOUT.max(self.policy.heartbeat_timeout / 10)
    }

    /// How long the regular heartbeats take at most to detect a dead server.
    fn heartbeat_cycle(&self) -> Duration {
        self.policy.heartbeat_interval.saturating_add(self.policy.heartbeat_timeout)
    }
}

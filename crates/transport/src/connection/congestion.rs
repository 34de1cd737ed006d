//! Detects peers that read too slowly, notifies the handler when it can continue to send, and counts the messages that
//! were dropped for slow peers. Code that makes the handler wait must set `congested`: only then is `handle_drained`
//! called later.

use std::time::Duration;

use crate::connection::ConnectionMut;
use crate::connection::deadlines::PackedTick;
use crate::connection::pending_line::ClientEvent;
use crate::connection::turn_state::DeferredEvent;
use crate::output::policy::DroppedMessages;

/// While a connection stays congested, the worker notifies its handler of dropped messages at most once in this time.
const DROP_REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of message groups for which a connection counts dropped messages separately. The drops of further
/// groups count only in the total.
const MAX_MISSED_GROUPS: usize = 256;

/// The free space that the output queue needs, so that the handler can send the peer a report about dropped messages.
const DROP_REPORT_BYTES: usize = 2 << 10;

impl ConnectionMut<'_> {
    /// Whether the peer reads too slowly. If much output is queued, this first tries to write it, because only output
    /// that the socket refuses counts as congestion.
    pub(crate) fn is_congested(&mut self) -> bool {
        let connection = &*self.connection;
        if !connection.congested && connection.output.len() > connection.options.congested_bytes {
            self.write();
            self.note_congestion();
        }
        self.connection.congested
    }

    /// Call this when the socket accepts no more data. If much output is queued, the connection is congested.
    pub(crate) fn note_congestion(&mut self) {
        let connection = &mut *self.connection;
        if connection.output.is_blocked && connection.output.len() > connection.options.congested_bytes {
            connection.congested = true;
        }
    }

    /// Call this after a write to a congested connection. If enough was written, `handle_drained` is called.
    #[cold]
    pub(crate) fn note_drain(&mut self) {
        let connection = &mut *self.connection;
        if !connection.life.is_open() {
            return;
        }
        if connection.output.len() <= connection.options.congested_bytes / 2 {
            connection.congested = false;
        } else if !self.try_begin_drop_report() {
            return;
        }
        let id = self.id();
        self.turn.events.push_back(DeferredEvent::Drained(id));
    }

    /// Whether to notify the handler of dropped messages although the connection is still congested. Waiting for the
    /// end of the congestion is not enough: it never ends if broadcasts arrive faster than the peer reads.
    ///
    /// If this returns `true`, it also starts the interval until the next report.
    fn try_begin_drop_report(&mut self) -> bool {
        let connection = &mut *self.connection;
        let deadlines = &self.turn.deadlines;
        let drained_bytes = connection.options.congested_bytes / 2;
        let Some(rare) = &mut connection.rare else { return false };
        if rare.missed.is_empty()
            || connection.output.undroppable_bytes() > drained_bytes
            || deadlines.now < rare.report_drops_at.get()
        {
            return false;
        }
        rare.report_drops_at = PackedTick::new(deadlines.after(DROP_REPORT_INTERVAL));
        true
    }

    /// Reports to the log and the observer that messages were not sent because the output queue is full.
    #[cold]
    pub(crate) fn note_drop(&mut self, messages: u64) {
        let id = self.id();
        if tracing::enabled!(tracing::Level::TRACE) {
            self.log(ClientEvent::FullOutput { messages });
        }
        self.turn.watcher.tell(|observer| observer.handle_drop(id, messages));
    }

    /// Counts dropped messages. The first drop on a connection is also logged as a reached limit. If the messages were
    /// sent with a group number (see `Shedding`), `handle_drained` is called once the peer reads again.
    #[cold]
    pub(crate) fn count_dropped(&mut self, DroppedMessages { group, messages }: DroppedMessages) {
        self.note_drop(messages);
        self.turn.stats.messages_dropped += messages;
        if self.rare_mut().dropped == 0 {
            self.note_limit("dropped_messages");
        }
        let connection = &mut *self.connection;
        connection.rare_mut().dropped += messages;
        // Group 0 means that the messages were sent without a group, so the handler gets no report of them.
        if group == 0 {
            return;
        }
        connection.congested |= connection.output.is_blocked;
        let missed = &mut connection.rare_mut().missed;
        if let Some((_, sum)) = missed.iter_mut().find(|(other, _)| *other == group) {
            *sum += messages;
        } else if missed.len() < MAX_MISSED_GROUPS {
            missed.push((group, messages));
        }
        if let Some(listener) = &self.turn.drop_listener {
            listener(messages);
        }
    }

    /// Removes and returns the number of a message group (see `Shedding`), and how many of its messages were dropped.
    /// Returns `None` if there is none, or while the output has no space for a report to the peer about the drops.
    pub(crate) fn take_missed(&mut self) -> Option<(u32, u64)> {
        let connection = &mut *self.connection;
        if connection.rare.as_ref()?.missed.is_empty() {
            return None;
        }
        let limits = connection.output_limits();
        if connection.life.is_open() && !connection.output.fits(DROP_REPORT_BYTES, limits) {
            connection.congested = true;
            return None;
        }
        connection.rare.as_mut()?.missed.pop()
    }
}

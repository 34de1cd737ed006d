//! Holds back the peer's Close or FIN, so that a loop can answer the messages before it. Reading is paused meanwhile,
//! and the end stays unread, so the connection is open as before.

use std::time::Duration;

use crate::connection::deadlines::{NEVER, Tick};
use crate::connection::{Connection, ConnectionMut, ConnectionPhase, Recipient};

/// How long the loop may take no message. A loop that only sends never reaches the end.
const MAX_HOLD: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerEnd {
    Close,
    Fin,
}

#[derive(Debug)]
pub(crate) struct HeldEnd {
    end: PeerEnd,
    /// [`NEVER`] while the loop waits until the peer has read an answer.
    pub(crate) until: Tick,
    /// The number of messages that the loop has not taken yet.
    queued: usize,
    /// The loop may wait for the peer only once for each message, because a stream of output never stops waiting.
    may_wait: bool,
}

impl Connection {
    pub(crate) fn holds_end(&self) -> bool {
        self.rare.as_ref().is_some_and(|rare| rare.held_end.is_some())
    }

    pub(super) fn holds_close(&self) -> bool {
        self.rare.as_ref().and_then(|rare| rare.held_end.as_ref()).is_some_and(|held| held.end == PeerEnd::Close)
    }

    fn held_end_mut(&mut self) -> Option<&mut HeldEnd> {
        self.rare.as_mut()?.held_end.as_mut()
    }
}

impl ConnectionMut<'_> {
    /// Call this when the next input is the peer's Close or FIN. Returns whether it must stay unread for now.
    #[cold]
    pub(crate) fn hold_end(&mut self, end: PeerEnd) -> bool {
        if self.connection.recipient != Recipient::Loop || self.connection.phase != ConnectionPhase::Open {
            return false;
        }
        let until = self.turn.deadlines.after(MAX_HOLD);
        self.connection.rare_mut().held_end = Some(HeldEnd { end, until, queued: 0, may_wait: false });
        self.set_paused(true);
        self.schedule_timers();
        self.tell_loop();
        true
    }

    /// Gives the loop more time if the number of its `queued` messages has changed.
    pub(crate) fn note_queued(&mut self, queued: usize) {
        if let Some(held) = self.connection.held_end_mut().filter(|held| held.queued != queued) {
            *held = HeldEnd { until: self.turn.deadlines.after(MAX_HOLD), queued, may_wait: queued > 0, ..*held };
            self.schedule_timers();
        }
    }

    /// Call this when the senders that have waited for space can continue.
    pub(super) fn continue_hold(&mut self) {
        if let Some(held) = self.connection.held_end_mut().filter(|held| held.until == NEVER) {
            held.until = self.turn.deadlines.after(MAX_HOLD);
            self.schedule_timers();
        }
    }

    pub(super) fn end_overdue_hold(&mut self) {
        let is_sending = self.connection.is_waited_for;
        match self.connection.held_end_mut().filter(|held| held.until <= self.turn.deadlines.now) {
            Some(held) if is_sending && held.may_wait => *held = HeldEnd { until: NEVER, may_wait: false, ..*held },
            Some(_) => self.finish_loop(),
            None => {}
        }
    }

    /// Stops waiting for the loop, and reads on.
    pub(crate) fn finish_loop(&mut self) {
        self.connection.recipient = Recipient::FinishedLoop;
        self.connection.rare.iter_mut().for_each(|rare| rare.held_end = None);
        self.set_paused(false);
    }
}

//! What the callbacks of a room have ordered for later: tasks, the timer, and the end. Most rooms have no agenda.

use std::sync::Arc;
use std::time::Instant;

use tokio::task::AbortHandle;

use crate::Map;
use crate::request::Attendee;

/// Dropping it cancels the tasks.
#[derive(Default)]
pub(crate) struct Agenda {
    /// The tasks that run, by their ids.
    pub(crate) tasks: Map<u64, AbortHandle>,
    pub(crate) timer: Option<Instant>,
    /// How many requests still go before the timer. They were waiting when it had used up its turn, and a timer that
    /// overruns would otherwise starve them.
    pub(crate) ahead_of_timer: usize,
    /// The node has too many rooms, so the timer does not hold this one until its next use.
    pub(crate) is_evicted: bool,
    /// The members that the room has removed, and whose `handle_leave` is still to run.
    pub(crate) kicked: Vec<Arc<Attendee>>,
    /// The room ends after the current callback.
    pub(crate) is_finished: bool,
}

impl Agenda {
    /// Whether the room waits for something, so that it stays in memory without members.
    pub(crate) fn holds_room(&self) -> bool {
        !self.tasks.is_empty() || self.timer.is_some() && !self.is_evicted
    }

    pub(crate) fn set_timer(&mut self, at: Option<Instant>) {
        (self.timer, self.ahead_of_timer) = (at, 0);
    }

    /// Whether the timer must run before the next request.
    pub(crate) fn is_timer_due(&self, now: Instant) -> bool {
        self.ahead_of_timer == 0 && self.timer.is_some_and(|at| at <= now)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tasks.is_empty() && self.timer.is_none()
    }
}

impl Drop for Agenda {
    fn drop(&mut self) {
        self.tasks.values().for_each(AbortHandle::abort);
    }
}

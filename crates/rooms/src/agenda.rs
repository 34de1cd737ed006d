//! The agenda of a room: the tasks, the timer and the end that its callbacks have requested. Most rooms have no agenda.

use std::sync::Arc;
use std::time::Instant;

use tokio::task::AbortHandle;

use crate::Map;
use crate::request::LocatedMember;

/// The work that a room's callbacks have left for later. Dropping the agenda cancels its tasks.
#[derive(Default)]
pub(crate) struct Agenda {
    /// The tasks that run, by their ids.
    pub(crate) tasks: Map<u64, AbortHandle>,
    pub(crate) timer: Option<Instant>,
    /// How many requests must still run before the timer runs again. These requests were waiting when the timer reached
    /// its limit of runs in a row. Without this count, a timer that is always due would starve them.
    pub(crate) ahead_of_timer: usize,
    /// Whether the node is unloading the room early, because it has too many rooms. The timer then does not keep the
    /// room in memory. The next use of the room clears this flag.
    pub(crate) is_evicted: bool,
    /// The members that the room has removed, and whose `handle_leave` is still to run.
    pub(crate) kicked: Vec<Arc<LocatedMember>>,
    /// Whether the room has called `RoomContext::end`, and so ends after the current callback.
    pub(crate) is_finished: bool,
}

impl Agenda {
    /// Whether a task or the timer keeps the room in memory, even without members.
    pub(crate) fn holds_room(&self) -> bool {
        !self.tasks.is_empty() || (self.timer.is_some() && !self.is_evicted)
    }

    pub(crate) fn set_timer(&mut self, at: Option<Instant>) {
        self.timer = at;
        self.ahead_of_timer = 0;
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
        for task in self.tasks.values() {
            task.abort();
        }
    }
}

//! Decides when a task has kept its thread for too long, so that a send must let other tasks run.
//!
//! A send uses up tokio's cooperative budget, as a write to a socket does. But an empty budget does not suspend it,
//! because the task may hold a lock for which the thread's next task would block. The task goes into *overdraft*
//! instead, in which each socket takes one more message. So a broadcast to any number of sockets ends in one go, and
//! the task yields in its next `recv` or other operation of tokio. A loop that only sends yields when it returns to a
//! socket.

use std::cell::Cell;
use std::num::NonZeroU32;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Poll, Waker};

use tokio::task::coop;

use crate::recv_loop::websocket::WebSocket;

/// A message takes one more unit of the budget for each so many bytes, which cost about as much as a small write.
const UNIT_BYTES: usize = 16 << 10;

/// The units with which tokio polls a task.
const BUDGET_UNITS: usize = 128;

/// Tells one overdraft from the others, on any thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OverdraftId(NonZeroU32);

thread_local! {
    /// The overdraft of the running task. It ends with the next send that finds some budget.
    static OVERDRAFT: Cell<Option<OverdraftId>> = const { Cell::new(None) };
}

impl WebSocket {
    /// Whether this socket has had its one message of the overdraft.
    ///
    /// The task must then yield twice. In the poll between, the task's other futures have the budget to themselves.
    /// Otherwise the `recv` in a `select!` could starve.
    #[inline]
    pub(crate) fn must_yield(&self) -> bool {
        OVERDRAFT.get().is_some_and(|id| !coop::has_budget_remaining() && self.queue.lock().overdraft == Some(id))
    }

    /// Call this for each send, even if it has failed: a loop may ignore the error.
    #[inline]
    pub(crate) fn count_send(&self, bytes: usize) {
        if !spend(1 + bytes / UNIT_BYTES) {
            self.overdraw();
        }
    }

    #[cold]
    fn overdraw(&self) {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let new_id = || OverdraftId(NonZeroU32::MIN.saturating_add(COUNT.fetch_add(1, Ordering::Relaxed)));
        let id = OVERDRAFT.get().unwrap_or_else(new_id);
        OVERDRAFT.set(Some(id));
        self.queue.lock().overdraft = Some(id);
    }
}

/// Empties the budget of a task that has kept its thread for long with few sends.
#[cold]
pub(crate) fn use_up_budget() {
    spend(BUDGET_UNITS);
}

/// Takes `units` from the budget of the running task. Returns `false` if it had fewer.
#[inline]
fn spend(units: usize) -> bool {
    for _ in 0..units {
        if !coop::has_budget_remaining() {
            return false;
        }
        OVERDRAFT.set(None);
        if let Poll::Ready(unit) = coop::poll_proceed(&mut Context::from_waker(Waker::noop())) {
            unit.made_progress();
        }
    }
    true
}

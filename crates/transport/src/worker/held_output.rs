//! Output that waits for more output, so that both leave in one write.
//!
//! A write costs several times as much as a message. If tasks answer a peer's messages one after another, each answer
//! comes in a turn of its own, and would need its own write. So a handler can hold its output until the tasks that are
//! ready have run. Such a *hold* always ends after those tasks, and never waits for a timer or a socket.

use std::cell::RefCell;

use crate::connection::ConnectionMut;
use crate::worker::turn::Turn;

/// How many more times the runtime runs its ready tasks before the worker writes output that a handler has held back. A
/// task that sends a request to another task needs two more passes: one for the other task, and one to receive the
/// answer.
const MORE_PASSES: usize = 2;

/// A connection's output is held back at most this many times before it is written. So a peer gets its answers even if
/// it never stops sending requests.
const HOLDS_PER_WRITE: u8 = 32;

/// Output of more bytes than this is not held, because it is worth a write of its own.
const MAX_HELD_BYTES: usize = 16 << 10;

/// Tracks the connections of one worker whose output is held back for a later write. Connections are named by their
/// index in the slab. If a new connection has taken the index, the worst result is an early write.
#[derive(Default)]
pub(crate) struct Holds {
    /// For each connection, how often its output was held back, modulo 256. `release` uses the count to see whether the
    /// output was held back again in the meantime.
    counts: RefCell<Vec<u8>>,
    /// The connections whose output was held in this turn: the index of each, and its value in `counts`.
    new: RefCell<Vec<(u32, u8)>>,
}

impl Holds {
    /// Spawns a task that makes the worker write the output that was held back in this turn. Call this at the end of a
    /// turn.
    ///
    /// Tokio runs tasks in the order in which they became ready, so the new task runs after all tasks that this turn
    /// has started. The job that it posts therefore enters the inbox after the messages of those tasks. A different
    /// order would only cost extra writes.
    #[inline]
    pub(crate) fn release_later(&self, turn: &Turn) {
        if self.new.borrow().is_empty() {
            return;
        }
        let held = self.new.take();
        let workers = turn.workers.clone();
        let worker = turn.worker();
        tokio::spawn(async move {
            for _ in 0..MORE_PASSES {
                tokio::task::yield_now().await;
            }
            // This fails only if the worker has ended.
            let _ = workers.run_always(worker, move |turn| turn.local::<Self>().release(&held, turn));
        });
    }

    /// Holds back the connection's output, unless it is empty, large or urgent.
    pub(crate) fn add(&self, ConnectionMut { connection, turn, index }: ConnectionMut<'_>) {
        let is_under_pressure = connection.output.is_blocked || connection.congested || connection.output.is_waited_for;
        let is_small = (1..=MAX_HELD_BYTES).contains(&connection.output.len());
        if !connection.life.is_open() || is_under_pressure || !is_small {
            return;
        }
        // If all output is still in the turn's shared write buffer, none was held back since the last write.
        let is_first = connection.output.corked_only().is_some();
        let count = self.increment_count(index as usize, is_first);
        if count.is_multiple_of(HOLDS_PER_WRITE) {
            // The output was held often enough. `touch` makes the worker write it at the end of this turn.
            return ConnectionMut { connection, turn, index }.touch();
        }
        // Copy the output, because the shared write buffer (the "cork") is cleared at the end of the turn.
        connection.output.copy_from_cork(&turn.cork, &mut turn.store);
        // This is the hold itself: at the end of the turn, the worker writes only connections that are `touched`.
        connection.touched = false;
        self.new.borrow_mut().push((index, count));
    }

    /// Counts that a connection's output is held back once more, and returns the new count. After a write, the count
    /// continues from the next multiple of [`HOLDS_PER_WRITE`]. If it began at 0 again, it could equal the count that a
    /// pending `release` waits for, and the new output would be written early.
    fn increment_count(&self, index: usize, is_first: bool) -> u8 {
        let mut counts = self.counts.borrow_mut();
        if counts.len() <= index {
            counts.resize(index + 1, 0);
        }
        let count = &mut counts[index];
        if is_first {
            *count = count.checked_next_multiple_of(HOLDS_PER_WRITE).unwrap_or(0);
        }
        *count = count.wrapping_add(1);
        *count
    }

    /// Makes the worker write the output of the connections in `held` at the end of this turn, unless their output was
    /// held again since.
    fn release(&self, held: &[(u32, u8)], turn: &mut Turn) {
        let counts = self.counts.borrow();
        for &(index, count) in held {
            if counts[index as usize] == count
                && let Some(mut connection) = turn.connection(index)
                && !connection.output.is_empty()
            {
                connection.touch();
            }
        }
    }
}

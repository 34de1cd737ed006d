//! Keeps the output that waits in a worker within its budget, by dropping the connections that are furthest behind.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use wingbeat_websocket::CloseCode;

use crate::closed::Cause;
use crate::worker::turn::Turn;

impl Turn {
    /// Drops slow connections if the queued output exceeds the worker's budget. Call this after writes, because a write
    /// stores the output that the socket has not accepted.
    #[inline]
    pub(crate) fn keep_budget(&mut self) {
        if self.state.store.used_bytes() > self.state.budget_bytes / 2 {
            self.check_budget();
        }
    }

    /// Drops connections if the queued output exceeds the budget, after subtracting the copies of output that long
    /// polling makes. These copies reduce each worker's budget by at most half.
    #[cold]
    fn check_budget(&mut self) {
        let copies_bytes = self.workers.budgets().copies.used_bytes() / self.workers.len();
        let max_bytes = self.state.budget_bytes - copies_bytes.min(self.state.budget_bytes / 2);
        if self.state.store.used_bytes() > max_bytes {
            self.drop_furthest_behind(max_bytes);
        }
    }

    /// Cleans up the list of connections whose socket has refused data: removes duplicates, and connections that are
    /// gone or whose socket accepts data again.
    pub(crate) fn prune_stalled(&mut self) {
        let (stalled, slots) = (&mut self.state.stalled, &self.slots);
        stalled.sort_unstable();
        stalled.dedup();
        stalled.retain(|index| slots.get(*index as usize).is_some_and(|slot| slot.connection.output.is_blocked));
    }

    /// Drops connections until the queued output is well below `max_bytes`. It begins with the peers that have read
    /// nothing for the longest time, and among equals with the largest output. They get no Close, which would have to
    /// wait behind that output.
    ///
    /// The last connection with queued output is never dropped, because its own limits allow one message of any size.
    fn drop_furthest_behind(&mut self, max_bytes: usize) {
        self.prune_stalled();
        let mut ranking: BinaryHeap<_> = self.state.stalled.iter().filter_map(|index| self.rank(*index)).collect();
        self.state.store.forget_cork();
        // Free more than is needed, so that the next write does not have to rank the connections again.
        let (goal_bytes, now) = (max_bytes / 8 * 7, self.state.deadlines.now);
        while ranking.len() > 1
            && self.state.store.used_bytes() > goal_bytes
            && let Some((Reverse(progressed_at), _, index)) = ranking.pop()
        {
            let Some(mut connection) = self.connection(index) else { continue };
            // Try a write before dropping the connection: the operating system reports the progress of a slow reader
            // only after many seconds.
            if progressed_at < now && connection.probe_progress() {
                ranking.extend(self.rank(index));
                continue;
            }
            connection.note_limit("output_budget");
            connection.closing.get_or_insert((Cause::SlowConsumer, CloseCode::TRY_AGAIN_LATER));
            connection.mark_lost();
        }
    }

    /// A sort key that is greatest for the connection that is furthest behind. `None` if the connection has no stored
    /// output.
    fn rank(&self, index: u32) -> Option<(Reverse<u32>, usize, u32)> {
        let output = &self.slots[index as usize].connection.output;
        Some((Reverse(output.progressed_at()?), output.held(), index))
    }
}

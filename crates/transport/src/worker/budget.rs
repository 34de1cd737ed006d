//! Keeps the output that waits in a worker within its budget, by dropping the connections that are furthest behind.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use wingbeat_websocket::CloseCode;

use crate::closed::Cause;
use crate::worker::turn::Turn;

impl Turn {
    /// Call this after writes, because they store the output that sockets have not accepted.
    #[inline]
    pub(crate) fn keep_budget(&mut self) {
        if self.state.store.used_bytes() > self.state.budget_bytes / 2 {
            self.check_budget();
        }
    }

    /// The copies of long polling take up to half of each worker's budget.
    #[cold]
    fn check_budget(&mut self) {
        let copies_bytes = self.workers.budgets().copies.used_bytes() / self.workers.len();
        let max_bytes = self.state.budget_bytes - copies_bytes.min(self.state.budget_bytes / 2);
        if self.state.store.used_bytes() > max_bytes {
            self.drop_furthest_behind(max_bytes);
        }
    }

    /// Removes duplicates from the list of stalled connections, and those whose socket accepts data again.
    pub(crate) fn prune_stalled(&mut self) {
        let (stalled, slots) = (&mut self.state.stalled, &self.slots);
        stalled.sort_unstable();
        stalled.dedup();
        stalled.retain(|index| slots.get(*index as usize).is_some_and(|slot| slot.connection.output.is_blocked));
    }

    /// Drops first the connections whose peers have read nothing for the longest time, and among equals those with the
    /// most output. A Close would have to wait behind that output, so they get none.
    ///
    /// The last connection stays: its own limits allow one message of any size.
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
            // The system reports a slow reader only after many seconds.
            if progressed_at < now && connection.probe_progress() {
                ranking.extend(self.rank(index));
                continue;
            }
            connection.note_limit("output_budget");
            connection.closing.get_or_insert((Cause::SlowConsumer, CloseCode::TRY_AGAIN_LATER));
            connection.mark_lost();
        }
    }

    /// The greatest rank is furthest behind. `None` if no output of the connection is stored.
    fn rank(&self, index: u32) -> Option<(Reverse<u32>, usize, u32)> {
        let output = &self.slots[index as usize].connection.output;
        Some((Reverse(output.progressed_at()?), output.held(), index))
    }
}

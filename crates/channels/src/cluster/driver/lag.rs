//! The task that reports a node that stays behind the shared log.
//!
//! It asks the broker for its newest entry, and checks some seconds later whether the node has read that entry. So
//! neither the distance to the broker nor the number of entries matters, and no clocks are compared. The task does not
//! depend on the reader, which may be waiting for a worker or for a slow link.

use std::time::Duration;

use tokio::time::sleep;

use super::{SharedLogDriver, within};
use crate::cluster::health::Health as _;
use crate::history::{ClusterView as _, LogBounds};

/// A node is behind if it has not read an entry this long after the broker has named it.
const MAX_LAG: Duration = Duration::from_secs(5);

/// How long the broker may take to name the log's bounds. On a slow link, the answer waits behind entries.
const BOUNDS_TIMEOUT: Duration = Duration::from_secs(15);

impl SharedLogDriver {
    /// Logs when the node gets behind and when it has caught up, and keeps the statistic. Never returns.
    pub(super) async fn watch_lag(&self) {
        let mut was_behind = false;
        let mut earlier = None;
        loop {
            sleep(MAX_LAG).await;
            // A new node has to read the old entries, and the adapter reports a lost connection itself.
            if !self.has_been_ready() || !self.is_connected() {
                earlier = None;
                continue;
            }
            let present = within(BOUNDS_TIMEOUT, self.log.bounds()).await.ok();
            let read = self.feed.read_offset();
            if let Some(entries) = earlier.map(|earlier| overdue_entries(earlier, present, read)) {
                let is_behind = entries > 0;
                if is_behind != was_behind {
                    self.report_lag(entries);
                }
                was_behind = is_behind;
            }
            earlier = present.or(earlier);
        }
    }

    fn report_lag(&self, entries: u64) {
        self.telemetry.shared_tally().shared_log_behind.set(u64::from(entries > 0));
        if entries == 0 {
            return tracing::warn!("this node has caught up with the shared log");
        }
        tracing::warn!(
            entries,
            "this node is more than {MAX_LAG:?} behind the shared log: it delivers broadcasts late, and accepts a \
             revoked token until it has read the revocation. Check its CPU load, and the bandwidth to the broker"
        );
    }
}

/// How many entries within the `earlier` bounds come after the offset `read`. `present` is `None` if the broker has not
/// answered.
fn overdue_entries(earlier: LogBounds, present: Option<LogBounds>, read: u64) -> u64 {
    let is_replaced = present.is_some_and(|present| present.last < earlier.last);
    if is_replaced {
        return 0;
    }
    let dropped = earlier.first.saturating_sub(1);
    earlier.last.saturating_sub(read.max(dropped))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_that_the_same_log_had_earlier_are_overdue() {
        let bounds = |first, last| LogBounds { first, last };
        for (earlier, present, read, expected) in [
            (bounds(1, 10), Some(bounds(1, 9_000)), 10, 0),
            (bounds(1, 10), Some(bounds(1, 9_000)), 7, 3),
            (bounds(1, 10), None, 7, 3),
            (bounds(1, 10), Some(bounds(1, 2)), 1, 0),
            (bounds(11, 10), Some(bounds(11, 10)), 0, 0),
        ] {
            assert_eq!(overdue_entries(earlier, present, read), expected, "{earlier:?}, {present:?}, {read}");
        }
    }
}

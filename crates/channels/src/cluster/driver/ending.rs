//! The last work of a node in the shared log. There may be no other node that would do it.

use std::time::Instant;

use super::SharedLogDriver;
use crate::history::{Moment, StopWarning, now};

/// A shutdown in progress. When it is dropped, it logs the revocations that may end with the node. That also happens if
/// the shutdown runs out of time.
pub(crate) struct LogEnding<'a>(&'a SharedLogDriver);

impl SharedLogDriver {
    /// Call this before the last flush, so that the check of the log shares its round trips.
    pub(crate) fn begin_ending(&self) -> LogEnding<'_> {
        self.node.lock().begin_stop();
        self.filled.notify_one();
        LogEnding(self)
    }
}

impl LogEnding<'_> {
    /// Waits until the log has this node's checkpoint, its reports of broadcasts that are not in the log, and all
    /// that the broker has lost. Gives up if the broker stops confirming entries, unless the log lacks revocations.
    pub(crate) async fn finish(self) {
        let driver = self.0;
        driver.node.lock().handle_flushed(Instant::now());
        driver.upkeep_due.notify_one();
        loop {
            let settled = driver.settled.notified();
            // The node's times are those of the log's thread. In a test, this runtime may have a paused clock.
            let now = Moment { instant: Instant::now(), ..now() };
            if driver.node.lock().may_stop(driver, now) {
                return;
            }
            settled.await;
        }
    }
}

impl Drop for LogEnding<'_> {
    fn drop(&mut self) {
        let warning = self.0.node.lock().stop_warning();
        match warning {
            Some(StopWarning::Lost(revocations)) => tracing::error!(
                revocations,
                "this node ends before it has written back the revocations that the broker has lost, or before it could \
                 verify that write. Unless another running node knows them, the revoked tokens may be valid again: \
                 repeat these revocations"
            ),
            Some(StopWarning::Unchecked(revocations)) => tracing::warn!(
                revocations,
                "this node ends before it could check that the broker still has the revocations. If the broker has \
                 lost its data and no other node runs, repeat them"
            ),
            None => {}
        }
    }
}

//! The last work of a node in the shared log. There may be no other node that would do it.

use std::sync::atomic::Ordering;
use std::time::Instant;

use super::{FLUSH_PATIENCE, SharedLogDriver};
use crate::cluster::adapter::AdapterError;
use crate::history::{LogEntry, now};

/// A shutdown in progress. When it is dropped, it logs the revocations that may end with the node. That also happens if
/// the shutdown runs out of time.
pub(crate) struct LogEnding<'a>(&'a SharedLogDriver);

impl SharedLogDriver {
    /// Call this before the last flush, so that the check of the log shares its round trips.
    pub(crate) fn begin_ending(&self) -> LogEnding<'_> {
        self.upkeep.lock().begin_ending(&self.feed);
        self.filled.notify_one();
        LogEnding(self)
    }

    /// Reads from the log, unless the last check finds that this read may wait for a log that is gone.
    pub(super) async fn read_unless_interrupted(&self, after: u64) -> Result<Vec<LogEntry>, AdapterError> {
        tokio::select! {
            biased;
            entries = self.log.read(after) => entries,
            () = self.interrupted.notified() => Err(AdapterError::Engine("the log may have been replaced".into())),
        }
    }
}

impl LogEnding<'_> {
    /// Waits until the log has this node's checkpoint, its reports of broadcasts that have bypassed the log, and all
    /// that the broker has lost. Gives up if the broker stops confirming entries, unless the log lacks revocations.
    pub(crate) async fn finish(self) {
        let driver = self.0;
        let feed = &*driver.feed;
        driver.upkeep.lock().handle_ending(feed, driver.is_in_step.load(Ordering::Relaxed), Instant::now());
        driver.upkeep_due.notify_one();
        let begun = Instant::now();
        loop {
            let settled = driver.settled.notified();
            let is_closed = driver.outbox.lock().is_none();
            let is_answering = driver.confirmed_at.lock().max(begun).elapsed() < FLUSH_PATIENCE;
            let is_connected = driver.is_connected();
            if is_closed || !driver.upkeep.lock().delays_end(feed, is_connected, is_answering, now()) {
                return;
            }
            settled.await;
        }
    }
}

impl Drop for LogEnding<'_> {
    fn drop(&mut self) {
        let feed = &*self.0.feed;
        let upkeep = self.0.upkeep.lock();
        let lost = upkeep.lost_revocations(feed);
        let known = feed.revocation_count();
        if lost > 0 {
            tracing::error!(
                revocations = lost,
                "this node ends before it has written back the revocations that the broker has lost, or before it could \
                 verify that write. Unless another running node knows them, the revoked tokens may be valid again: \
                 repeat these revocations"
            );
        } else if known > 0 && upkeep.is_checking() {
            tracing::warn!(
                revocations = known,
                "this node ends before it could check that the broker still has the revocations. If the broker has \
                 lost its data and no other node runs, repeat them"
            );
        }
    }
}

//! The task that logs the *share*: how many bytes the shared log may take in the broker. The share depends on the
//! settings, on the broker's limits and on the histories of all nodes, so an operator cannot easily compute it.

use std::time::Duration;

use tokio::time::sleep;

use super::SharedLogDriver;

/// How often the task checks whether the share has changed.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// All histories and revocations must fit into one of this many equal parts of the share. It equals `WINDOWS_IN_LOG` in
/// `history/checkpoints/share.rs`, which explains the parts.
const WINDOWS_IN_SHARE: f64 = 4.0;

const MIB: f64 = 1024.0 * 1024.0;

impl SharedLogDriver {
    /// Logs the share once the node has asked the broker for its limits, and again whenever it changes. Never returns.
    pub(super) async fn report_share(&self) {
        let mut reported_bytes = None;
        loop {
            sleep(CHECK_INTERVAL).await;
            if !self.upkeep.lock().has_asked_capacity {
                continue;
            }
            let share_bytes = self.feed.share_bytes();
            if reported_bytes != Some(share_bytes) {
                reported_bytes = Some(share_bytes);
                let share = share_bytes as f64 / MIB;
                let window = share / WINDOWS_IN_SHARE;
                tracing::info!(
                    "the shared log may use {share:.2} MiB, and histories and revocations may hold {window:.2} MiB"
                );
            }
        }
    }
}

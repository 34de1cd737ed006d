//! Waits for a node's broker: until the node has read the shared log, or the broker has all broadcasts of the node.

use std::sync::atomic::Ordering;

use super::PubSub;
use crate::cluster::{LogEnding, SharedLogDriver};

impl PubSub {
    /// Waits until the node has read the old entries in the shared log. Returns `false` if the node uses no shared log.
    pub(crate) async fn ready(&self) -> bool {
        let Some(driver) = self.driver() else { return false };
        driver.ready().await;
        true
    }

    /// Whether the adapter is connected; `true` if there is none.
    pub(crate) fn is_connected(&self) -> bool {
        self.cluster().is_none_or(|cluster| cluster.adapter().is_connected())
    }

    /// Waits until the broker has all broadcasts of this node, or does not answer.
    pub(crate) async fn flush(&self) {
        if let Some(driver) = self.driver() {
            driver.flush().await;
        }
        if let Some(cluster) = self.cluster() {
            cluster.adapter().flush().await;
        }
    }

    /// Whether the last flush of a shutdown has begun, so that nothing waits for a further message to the broker.
    pub(super) fn has_left_cluster(&self) -> bool {
        self.has_left_cluster.load(Ordering::SeqCst)
    }

    /// Rejects further broadcasts for the broker, and begins the last work of this node in the shared log, if it uses
    /// one.
    pub(crate) fn begin_ending(&self) -> Option<LogEnding<'_>> {
        self.has_left_cluster.store(true, Ordering::SeqCst);
        self.driver().map(SharedLogDriver::begin_ending)
    }

    pub(crate) fn driver(&self) -> Option<&SharedLogDriver> {
        self.histories()?.driver()
    }
}

//! Waits for a node's broker: until the node has read the shared log, or the broker has all broadcasts of the node.

use super::PubSub;
use crate::cluster::SharedLogDriver;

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

    /// Waits until the shared log has the checkpoint that this node has begun to write, and this node's reports of
    /// broadcasts that have bypassed the log.
    pub(crate) async fn finish_notes(&self) {
        if let Some(driver) = self.driver() {
            driver.finish_notes().await;
        }
    }

    pub(super) fn driver(&self) -> Option<&SharedLogDriver> {
        self.histories()?.driver()
    }
}

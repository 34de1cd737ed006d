//! The absent nodes: they still own rooms, but do not answer.
//!
//! Every search for a room of such a node must wait until that node's lease ends. So only one search at a time asks the
//! broker. The other searches continue when the broker no longer names the absent node as the owner.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// The time between two requests that ask the broker whether an absent node still owns a room.
const INTERVAL: Duration = Duration::from_millis(200);

/// A node that owns rooms but does not answer is removed from `AbsentNodes` if no join or call has asked the broker
/// about it for this long.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// For each node that owns rooms but does not answer: when a waiting join or call has last asked the broker about it.
#[derive(Default)]
pub(crate) struct AbsentNodes(Mutex<BTreeMap<Arc<str>, Instant>>);

impl AbsentNodes {
    /// Waits until the caller may ask the broker again. Call this if the broker names `node` as the owner of a room,
    /// but `node` does not answer.
    pub(crate) async fn wait(&self, node: &Arc<str>) {
        self.note_absent(node);
        loop {
            sleep(INTERVAL).await;
            match self.0.lock().get_mut(node) {
                Some(asked_at) if asked_at.elapsed() < INTERVAL => {}
                Some(asked_at) => {
                    *asked_at = Instant::now();
                    return;
                }
                None => return,
            }
        }
    }

    /// Lets all joins and calls that wait for `node` continue. Call this if the broker no longer names `node` as an
    /// owner, or if `node` answers again.
    pub(crate) fn forget(&self, node: &str) {
        self.0.lock().remove(node);
    }

    fn note_absent(&self, node: &Arc<str>) {
        let mut nodes = self.0.lock();
        nodes.retain(|_, asked_at| asked_at.elapsed() < FORGET_AFTER);
        nodes.entry(node.clone()).or_insert_with(Instant::now);
    }
}

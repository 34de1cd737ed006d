//! Limits the pushes of clients that wait to be relayed to other clients. They use the same queues as the backend's
//! broadcasts and logouts, so that all keep their order. But they get only a small share of these queues.
//!
//! The queues do not know who has sent a message. So a task *flushes* them whenever the share begins to fill: it waits
//! until the broker and the workers have taken all earlier messages, and then frees the space of the earlier pushes.
//!
//! In a cluster, a broadcast that a history keeps is *logged*: it waits in the queue to the cluster's shared log. Any
//! other broadcast is *plain*, and waits in the queue of the adapter, which is the node's link to the broker.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use wingbeat_transport::workers::{WorkerId, Workers};

use super::PubSub;
use crate::refusal::Refusal;
use crate::worker::post;

/// The largest share of the adapter's queue. It delays the backend by one second on a link of 32 Mbit/s.
const MAX_ADAPTER_BYTES: usize = 4 << 20;

/// The largest share of the outbox of the shared log, which is a quarter of that outbox.
const MAX_LOG_BYTES: usize = 2 << 20;

/// A push's size beside its text. This keeps small pushes below the queues' limits for the number of messages.
const PUSH_OVERHEAD_BYTES: usize = 512;

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The shared log has a share of its own, because the broker can refuse the log and still carry other broadcasts.
#[derive(Default)]
pub(super) struct RelayShares {
    plain: Mutex<RelayShare>,
    logged: Mutex<RelayShare>,
}

/// The relayed pushes that may still be in a queue.
#[derive(Default)]
struct RelayShare {
    /// By the hash of the sender.
    senders: HashMap<u64, SenderBytes>,
    bytes: usize,
    is_flushing: bool,
}

#[derive(Default)]
struct SenderBytes {
    queued: usize,
    /// The part of `queued` that the current flush will free.
    flushing: usize,
}

impl PubSub {
    /// Counts a push with a payload of `bytes`, which the caller broadcasts next, or refuses it.
    pub(crate) fn admit_relay(
        self: &Arc<Self>,
        sender: impl Hash,
        worker: WorkerId,
        topic: &str,
        event: &str,
        bytes: usize,
    ) -> Result<(), Refusal> {
        let Some(workers) = self.workers() else { return Ok(()) };
        let is_logged = self.cluster().is_some() && self.history_keeping(topic, event).is_some();
        let max_bytes = self.max_relay_bytes(is_logged);
        let mut share = self.relay_share(is_logged).lock();
        let is_admitted = share.admit(sender, PUSH_OVERHEAD_BYTES + topic.len() + bytes, max_bytes);
        let begins_flush = share.begin_flush(max_bytes);
        drop(share);
        if begins_flush {
            post::task(workers, worker, self.clone().flush_relayed(workers.clone(), is_logged));
        }
        if !is_admitted {
            return Err(Refusal::rate_limited(RETRY_AFTER));
        }
        Ok(())
    }

    fn relay_share(&self, is_logged: bool) -> &Mutex<RelayShare> {
        if is_logged { &self.relayed.logged } else { &self.relayed.plain }
    }

    fn max_relay_bytes(&self, is_logged: bool) -> usize {
        let of_memory = self.memory().queue().max_bytes() / 4;
        match self.cluster() {
            None => of_memory,
            Some(_) => of_memory.min(if is_logged { MAX_LOG_BYTES } else { MAX_ADAPTER_BYTES }),
        }
    }

    async fn flush_relayed(self: Arc<Self>, workers: Workers, is_logged: bool) {
        loop {
            if is_logged && let Some(driver) = self.driver() {
                driver.wait_for_queued().await;
            } else if let Some(cluster) = self.cluster() {
                cluster.adapter().flush().await;
            }
            wait_for_inboxes(&workers).await;
            let mut share = self.relay_share(is_logged).lock();
            share.end_flush();
            if !share.begin_flush(self.max_relay_bytes(is_logged)) {
                return;
            }
        }
    }
}

/// Waits until each worker has handled what is in its inbox now, or has ended.
async fn wait_for_inboxes(workers: &Workers) {
    // Nothing is sent on this channel. `recv` returns once each worker has dropped its clone of the sender.
    let (guard, mut all_dropped) = mpsc::channel::<()>(1);
    for worker in workers.ids() {
        let guard = guard.clone();
        let _ = post::job(workers, worker, move |_| drop(guard));
    }
    drop(guard);
    all_dropped.recv().await;
}

impl RelayShare {
    /// Counts a push of `bytes` if it fits, and returns whether it does.
    ///
    /// A sender must leave as much of the share free as it holds itself. So heavy senders always leave space for
    /// lighter ones. A nearly empty share takes a push of any size.
    fn admit(&mut self, sender: impl Hash, bytes: usize, max_bytes: usize) -> bool {
        let sender = self.senders.hasher().hash_one(sender);
        let held_bytes = self.senders.get(&sender).map_or(0, |held| held.queued) + bytes;
        let fits = self.is_nearly_empty(max_bytes) || held_bytes <= max_bytes.saturating_sub(self.bytes + bytes);
        if fits {
            self.senders.entry(sender).or_default().queued = held_bytes;
            self.bytes += bytes;
        }
        fits
    }

    fn is_nearly_empty(&self, max_bytes: usize) -> bool {
        self.bytes < max_bytes / 16
    }

    /// Returns whether the caller must flush the queues, and then call [`end_flush`](Self::end_flush).
    fn begin_flush(&mut self, max_bytes: usize) -> bool {
        if self.is_flushing || self.is_nearly_empty(max_bytes) {
            return false;
        }
        for held in self.senders.values_mut() {
            held.flushing = held.queued;
        }
        self.is_flushing = true;
        true
    }

    fn end_flush(&mut self) {
        self.is_flushing = false;
        self.senders.retain(|_, held| {
            self.bytes -= held.flushing;
            held.queued -= std::mem::take(&mut held.flushing);
            held.queued > 0
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_number_of_heavy_senders_leaves_space_for_a_light_one() {
        for senders in [1, 10, 1_000] {
            let mut share = RelayShare::default();
            (0..1_000).for_each(|push| _ = share.admit(push % senders, 100, 10_000));
            assert!((5_000..10_000).contains(&share.bytes), "{}", share.bytes);
            assert!(share.admit("light", 10, 10_000));
        }
    }

    #[test]
    fn a_flush_frees_only_the_pushes_before_it() {
        let mut share = RelayShare::default();
        assert!(share.admit("ann", 200, 1_000) && share.begin_flush(1_000));
        assert!(share.admit("ann", 100, 1_000) && !share.begin_flush(1_000));
        share.end_flush();
        assert_eq!((share.bytes, share.begin_flush(1_000)), (100, true));
        share.end_flush();
        assert!(share.senders.is_empty() && share.admit("ann", 5_000, 1_000));
    }
}

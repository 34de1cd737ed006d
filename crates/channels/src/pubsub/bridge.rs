//! The place of Phoenix nodes in PubSub. They are not members of the cluster: they get a copy of each broadcast that
//! this node makes, and every node receives their broadcasts by itself. So no history keeps these: a packet of Phoenix
//! has no id by which the nodes could agree to log it once.

use wingbeat_phoenix::{Payload, PayloadRef, Topic, events};

use super::adapter::AdapterError;
use super::inbound::{Inbound, log};
use super::local::Local;
use super::{BroadcastError, PubSub, WorkerSet, sendable};

impl PubSub {
    /// Gives a broadcast to the bridge, if there is one. Counts it if it is lost.
    pub(super) fn forward(&self, topic: &str, event: &str, payload: PayloadRef<'_>) -> Result<(), AdapterError> {
        let Some(bridge) = self.adapter.get().and_then(|adapter| adapter.bridge()) else { return Ok(()) };
        let forwarded = bridge.forward(topic, event, payload);
        if !matches!(forwarded, Ok(true)) {
            self.local.count_phoenix_dropped();
        }
        forwarded.map(drop)
    }
}

/// For the crate `wingbeat-redis`. Applications must not use these: they may change in any release.
#[doc(hidden)]
impl Inbound {
    /// Whether a client or a task of this node needs a broadcast.
    pub fn needs(&self, topic: &str, event: &str) -> bool {
        // A socket with this id may be connecting.
        event == events::DISCONNECT
            || self.local.context.interests.workers(topic) != WorkerSet::NONE
            || self.local.subscribers.has(topic)
    }

    /// Whether a history would keep this broadcast if a node of the cluster made it.
    pub fn has_history(&self, topic: &str, event: &str) -> bool {
        let is_kept = self.histories.as_ref().is_some_and(|histories| histories.find_keeping(topic, event).is_some());
        is_kept && event != events::DISCONNECT
    }

    /// Delivers a broadcast of a Phoenix node on this node. Logs it if a worker has no room.
    ///
    /// # Errors
    /// The event is reserved, or the payload is neither an object nor bytes.
    pub fn deliver_from_phoenix(&self, topic: &str, event: &str, payload: Payload) -> Result<(), BroadcastError> {
        let broadcast = self.local.broadcast(Topic::from(topic), event, sendable(event, payload)?, None);
        let _ = self.local.deliver(&broadcast).map_err(log);
        Ok(())
    }

    /// Counts a packet of a Phoenix node that was dropped.
    pub fn count_phoenix_dropped(&self) {
        self.local.count_phoenix_dropped();
    }
}

impl Local {
    fn count_phoenix_dropped(&self) {
        self.context.telemetry.shared_tally().phoenix_dropped.increment();
        // The first worker publishes the shared counters, but not while it is idle.
        if let Some(workers) = self.workers.get()
            && let Some(first) = workers.ids().next()
        {
            let _ = workers.run(first, |_| {});
        }
    }
}

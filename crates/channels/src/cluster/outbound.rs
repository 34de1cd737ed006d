//! This node's side of a cluster: it puts messages into envelopes, and gives them to the adapter.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::PayloadRef;

use super::adapter::{Adapter, AdapterError};
use super::bridge;
use super::inbound::{COPY_ORIGIN, Inbound};
use super::leases::{ConnectedLeases, LEASE_DURATION, Leases};
use super::nodes::{Nodes, Profile};
use super::subsystem::{Subsystem, SubsystemHandlers};
use crate::delivery::{Confirmation, TopicBroker};
use crate::envelope::{Envelope, TooLarge};
use crate::worker::LocalDelivery;

/// This node's access to the other nodes. Only an endpoint with an adapter has a `Cluster`.
pub(crate) struct Cluster {
    adapter: Arc<dyn Adapter>,
    local: Arc<LocalDelivery>,
    inboxes: Arc<SubsystemHandlers>,
    nodes: Arc<Nodes>,
    leases: OnceLock<Option<Arc<dyn Leases>>>,
}

impl Cluster {
    pub(crate) fn new(adapter: Arc<dyn Adapter>, local: Arc<LocalDelivery>) -> Self {
        let nodes = Arc::new(Nodes::new(local.clone()));
        let cluster = Self { adapter, local, inboxes: Arc::default(), nodes: nodes.clone(), leases: OnceLock::new() };
        cluster.register(Subsystem::Nodes, move |envelope| nodes.handle_envelope(&envelope));
        cluster
    }

    pub(crate) fn nodes(&self) -> &Arc<Nodes> {
        &self.nodes
    }

    pub(crate) fn adapter(&self) -> &Arc<dyn Adapter> {
        &self.adapter
    }

    /// The adapter's interface for leases. The first call fetches it from the adapter, and must come before the adapter
    /// starts.
    pub(crate) fn leases(&self) -> Option<Arc<dyn Leases>> {
        let connected = |leases| Arc::new(ConnectedLeases { adapter: self.adapter.clone(), leases }) as Arc<dyn Leases>;
        self.leases.get_or_init(|| self.adapter.leases(LEASE_DURATION).map(connected)).clone()
    }

    /// Starts the adapter, which then passes the envelopes of other nodes to this node. `secret` is the fingerprint of
    /// a configured secret.
    pub(crate) fn start(&self, secret: Option<String>) -> Result<(), AdapterError> {
        let feed = self.nodes.feed();
        self.nodes.set_own(Profile {
            version: env!("CARGO_PKG_VERSION").into(),
            histories: feed.iter().flat_map(|feed| feed.patterns().summaries()).cloned().collect(),
            reads_log: feed.is_some(),
            sends_by_topic: self.adapter.routes_by_topic(),
            subscribes_by_topic: self.adapter.subscribes_by_topic(),
            secret,
            has_caught_up: false,
        });
        self.adapter.start(Inbound {
            local: self.local.clone(),
            inboxes: self.inboxes.clone(),
            nodes: self.nodes.clone(),
            node: self.adapter.node_name().into(),
            max_bytes: self.adapter.max_envelope_bytes(),
        })
    }

    /// Passes the envelopes of `subsystem` to `inbox`, which must not block. Called once for each subsystem.
    pub(crate) fn register(&self, subsystem: Subsystem, inbox: impl Fn(Envelope) + Send + Sync + 'static) {
        self.inboxes.register(subsystem, Box::new(inbox));
    }

    /// Encodes a message of this node.
    pub(crate) fn envelope(&self, topic: &str, event: &str, payload: PayloadRef<'_>) -> Result<Bytes, TooLarge> {
        Envelope::encode(self.adapter.node_name(), topic, event, payload, self.adapter.max_envelope_bytes())
    }

    /// Sends a message of `subsystem` to the node `to`, or to all other nodes.
    pub(crate) fn send(
        &self,
        subsystem: Subsystem,
        to: Option<&str>,
        topic: &str,
        payload: PayloadRef<'_>,
    ) -> Result<(), AdapterError> {
        let envelope = self.envelope(topic, subsystem.event(), payload)?;
        match to {
            Some(node) => self.adapter.direct_broadcast(node, topic, envelope),
            None => self.adapter.broadcast(topic, envelope),
        }
    }

    /// The size of the largest payload that [`send`](Self::send) takes with this topic, in bytes.
    pub(crate) fn max_payload_bytes(&self, subsystem: Subsystem, topic: &str) -> usize {
        let head = self.envelope(topic, subsystem.event(), PayloadRef::Binary(&[]));
        head.map_or(0, |head| self.adapter.max_envelope_bytes().saturating_sub(head.len()))
    }

    /// Sends copies of a broadcast for the shared log to the nodes that do not read the log: nodes without histories,
    /// and Phoenix nodes. Returns no error, because the log gets the broadcast even if a copy is lost, so the caller
    /// must not retry.
    pub(crate) fn send_copies(&self, topic: &str, event: &str, payload: PayloadRef<'_>) {
        let _ = self.forward(topic, event, payload);
        for node in self.nodes.without_log() {
            let copy = Envelope::encode(COPY_ORIGIN, topic, event, payload, self.adapter.max_envelope_bytes());
            if let Err(error) =
                copy.map_err(Into::into).and_then(|copy| self.adapter.direct_broadcast(&node, topic, copy))
            {
                warn_throttled!(node, topic, error = error.to_string(), "a node without histories misses a broadcast");
            }
        }
    }

    /// Gives a broadcast to the [bridge] to Phoenix nodes, if there is one. If the bridge drops the broadcast, counts
    /// that in the metrics.
    pub(crate) fn forward(&self, topic: &str, event: &str, payload: PayloadRef<'_>) -> Result<(), AdapterError> {
        let Some(bridge) = self.adapter.bridge() else { return Ok(()) };
        let forwarded = bridge.forward(topic, event, payload);
        if !matches!(forwarded, Ok(true)) {
            bridge::count_dropped(&self.local);
        }
        forwarded.map(drop)
    }

    /// Waits for the adapter to send its queue. Returns whether the broker has taken the envelopes for all nodes, and
    /// those that are routed by the topic `route`.
    pub(crate) async fn confirm_sent(&self, route: Option<&str>) -> bool {
        // Flush twice. A flush also ends when its envelopes are lost, a moment before the adapter reports the lost
        // connection. The second flush ends only after that report.
        for _ in 0..2 {
            self.adapter.flush().await;
            if !self.adapter.is_connected() || route.is_some_and(|topic| self.adapter.is_topic_down(topic)) {
                return false;
            }
        }
        true
    }
}

impl TopicBroker for Cluster {
    fn subscribe(&self, topic: &str) -> Option<Confirmation> {
        let confirmed = self.adapter.subscribe(topic)?;
        Some(Box::pin(async { confirmed.await.is_ok() }))
    }

    fn unsubscribe(&self, topic: &str) {
        self.adapter.unsubscribe(topic);
    }
}

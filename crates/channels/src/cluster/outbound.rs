//! This node's side of a cluster: it puts messages into envelopes, and gives them to the adapter.
//!
//! An *envelope* is the encoded form of a message between nodes. The *adapter* connects the node to its broker, such as
//! Redis. A *subsystem* is a part of Wingbeat with a protocol of its own between nodes, such as presence.

use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::PayloadRef;

use super::adapter::{Adapter, AdapterError};
use super::bridge::Bridge;
use super::bundle::{self, BatchMessage};
use super::delivered::DeliveredCalls;
use super::health::Health;
use super::inbound::{COPY_ORIGIN, Inbound};
use super::inbox::{Inbox, InboxSender};
use super::leases::{LeaseKeeper, Leases};
use super::nodes::{Nodes, Profile};
use super::subsystem::{Subsystem, SubsystemHandlers};
use crate::delivery::{Confirmation, TopicBroker};
use crate::envelope::{Envelope, TooLarge};
use crate::times::LEASE_DURATION;
use crate::worker::LocalDelivery;

/// This node's access to the other nodes. Only an endpoint with an adapter has a `Cluster`.
pub(crate) struct Cluster {
    adapter: Arc<dyn Adapter>,
    local: Arc<LocalDelivery>,
    handlers: Arc<SubsystemHandlers>,
    nodes: Arc<Nodes>,
    delivered: Arc<DeliveredCalls>,
    /// Set by an adapter that talks to Phoenix nodes, when it starts.
    bridge: Arc<OnceLock<Box<dyn Bridge>>>,
    leases: OnceLock<Option<Arc<dyn Leases>>>,
    pub(super) health: Mutex<Vec<Weak<dyn Health>>>,
}

impl Cluster {
    pub(crate) fn new(adapter: Arc<dyn Adapter>, local: Arc<LocalDelivery>) -> Self {
        let nodes = Arc::new(Nodes::new(local.clone()));
        let handlers = Arc::<SubsystemHandlers>::default();
        let receiver = nodes.clone();
        handlers.register(Subsystem::Nodes, Box::new(move |envelope| receiver.handle_envelope(&envelope)));
        Self {
            adapter,
            local,
            handlers,
            nodes,
            delivered: Arc::default(),
            bridge: Arc::default(),
            leases: OnceLock::new(),
            health: Mutex::default(),
        }
    }

    pub(crate) fn nodes(&self) -> &Arc<Nodes> {
        &self.nodes
    }

    pub(crate) fn delivered(&self) -> &DeliveredCalls {
        &self.delivered
    }

    pub(crate) fn adapter(&self) -> &Arc<dyn Adapter> {
        &self.adapter
    }

    /// The bridge to Phoenix nodes, if the adapter has started and has one.
    pub(crate) fn bridge(&self) -> Option<&dyn Bridge> {
        self.bridge.get().map(Box::as_ref)
    }

    /// Creates the keeper of a lease, without which the node is not ready; `None` if the adapter has no leases. Call
    /// this before the adapter starts. `purpose` names what needs the lease, such as "rooms".
    pub(crate) fn lease_keeper(&self, purpose: &'static str) -> Option<Arc<LeaseKeeper>> {
        let leases = self.leases.get_or_init(|| self.adapter.leases(LEASE_DURATION)).clone()?;
        let keeper = Arc::new(LeaseKeeper::new(purpose, self.adapter.clone(), leases));
        self.watch_health(&keeper);
        Some(keeper)
    }

    /// Starts the adapter, which then passes the envelopes of other nodes to this node. `secret` is the fingerprint of
    /// a configured secret.
    pub(crate) fn start(&self, secret: Option<String>, enforces_topic_revocations: bool) -> Result<(), AdapterError> {
        let feed = self.nodes.feed();
        self.nodes.set_own(Profile {
            version: env!("CARGO_PKG_VERSION").into(),
            histories: feed.iter().flat_map(|feed| feed.patterns().summaries()).cloned().collect(),
            reads_log: feed.is_some(),
            sends_by_topic: self.adapter.routes_by_topic(),
            subscribes_by_topic: self.adapter.subscribes_by_topic(),
            secret,
            has_caught_up: false,
            enforces_topic_revocations,
            enforces_session_revocations: self.local.access.has_revocations(),
            share_bytes: None,
        });
        // The HTTP API and the logs of the other nodes call this node by this name.
        tracing::info!(node = self.adapter.node_name(), "this node joins its cluster");
        self.adapter.start(Inbound {
            local: self.local.clone(),
            handlers: self.handlers.clone(),
            nodes: self.nodes.clone(),
            delivered: self.delivered.clone(),
            bridge: Arc::downgrade(&self.bridge),
            node: self.adapter.node_name().into(),
            max_bytes: self.adapter.max_envelope_bytes(),
        })
    }

    /// Passes the envelopes of `subsystem` to `handler`, which must not block. Called once for each subsystem.
    pub(crate) fn register(&self, subsystem: Subsystem, handler: impl Fn(Envelope) + Send + Sync + 'static) {
        self.handlers.register(subsystem, Box::new(handler));
    }

    /// As [`register`](Self::register), for a subsystem with one task that handles its envelopes.
    pub(crate) fn open_inbox(&self, subsystem: Subsystem) -> Inbox {
        let mut sender = InboxSender::new(subsystem, &self.local.context.memory);
        let inbox = sender.add_inbox();
        self.register(subsystem, move |envelope| {
            // 0 is the index of the only inbox.
            sender.send(0, envelope);
        });
        inbox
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
        self.send_copy_to(self.nodes.without_log(), topic, event, payload);
    }

    /// As [`send_copies`](Self::send_copies), for a call of the HTTP API with this `id`.
    pub(crate) fn send_batch_copies(&self, messages: &[BatchMessage], id: Option<u64>) {
        let Some(id) = id else {
            for BatchMessage { topic, event, payload } in messages {
                self.send_copies(topic, event, PayloadRef::Json(payload));
            }
            return;
        };
        self.forward_batch(messages);
        let nodes = self.nodes.without_log();
        if !nodes.is_empty() {
            let (topic, event, payload) = bundle::pack(messages, Some(id));
            self.send_copy_to(nodes, topic, event, payload.borrow());
        }
    }

    fn send_copy_to(&self, nodes: Vec<String>, topic: &str, event: &str, payload: PayloadRef<'_>) {
        for node in nodes {
            let copy = Envelope::encode(COPY_ORIGIN, topic, event, payload, self.adapter.max_envelope_bytes());
            let sent = match copy {
                Ok(copy) => self.adapter.direct_broadcast(&node, topic, copy),
                Err(too_large) => Err(too_large.into()),
            };
            if let Err(error) = sent {
                warn_throttled!(node, topic, error = error.to_string(), "a node without histories misses a broadcast");
            }
        }
    }

    /// Gives a broadcast to the [bridge](super::bridge) to Phoenix nodes, if there is one. If the bridge drops the broadcast, counts
    /// that in the metrics.
    pub(crate) fn forward(&self, topic: &str, event: &str, payload: PayloadRef<'_>) -> Result<(), AdapterError> {
        let Some(bridge) = self.bridge() else { return Ok(()) };
        let forwarded = bridge.forward(topic, event, payload);
        if !matches!(forwarded, Ok(true)) {
            self.local.context.telemetry.shared_tally().phoenix_dropped.increment();
        }
        forwarded.map(drop)
    }

    /// Sends `messages` to Phoenix nodes one by one, because Phoenix has no batches. Errors are ignored, because
    /// Wingbeat nodes never depend on Phoenix.
    pub(crate) fn forward_batch(&self, messages: &[BatchMessage]) {
        for BatchMessage { topic, event, payload } in messages {
            let _ = self.forward(topic, event, PayloadRef::Json(payload));
        }
    }

    /// Waits for the adapter to send its queue. Returns whether the broker has taken the envelopes for all nodes, and
    /// those that are routed by one of the topics `routes`.
    pub(crate) async fn confirm_sent(&self, routes: &[String]) -> bool {
        // Flush twice. A flush also ends when its envelopes are lost, a moment before the adapter reports the lost
        // connection. The second flush ends only after that report.
        for _ in 0..2 {
            self.adapter.flush().await;
            if !self.adapter.is_connected() || routes.iter().any(|topic| self.adapter.is_topic_down(topic)) {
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

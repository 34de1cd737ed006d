//! Runs the replication of one shard. It passes the time and the messages of other nodes to the state machine
//! `Replication`, then sends the resulting messages and publishes the resulting diffs.
//!
//! Each shard has a task on a worker of the endpoint. The task ends with the endpoint, and by default then sends a
//! goodbye message to the other nodes. Without an adapter there is no task, and no data is kept for other nodes.
//! Messages may be dropped at any time, because the periodic heartbeats between nodes show what is missing.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use wingbeat_base::{LogThrottle, random_u64, warn_throttled};
use wingbeat_phoenix::{Payload, PayloadRef};

use super::meta::Meta;
use super::publishing::CallSite;
use super::replication::{MessageTarget, Replication, ReplicationOptions, ReplicationOutput, WireMeta};
use super::service::PresenceService;
use crate::cluster::{Cluster, Health, Inbox, InboxSender, Subsystem};
use crate::pubsub::PubSub;

/// Presence messages between nodes have this prefix as their topic, followed by the number of the shard.
const TOPIC_PREFIX: &str = "phx_presence:";

/// The time between two warnings of the same kind about other nodes.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// How often a starting node checks whether it is connected to the broker, and whether it has received the presences of
/// the other nodes.
const GREET_EVERY: Duration = Duration::from_millis(50);

impl WireMeta for Meta {
    fn bytes(&self) -> &[u8] {
        self.as_json().as_bytes()
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        Self::read(std::str::from_utf8(bytes).ok()?)
    }
}

impl Health for PresenceService {
    /// Whether this node has connected to the broker, and has received the presences of the other nodes or given up
    /// waiting for them.
    fn has_been_ready(&self) -> bool {
        *self.greeting_shards.borrow() == Some(0)
    }
}

impl PresenceService {
    /// Waits until the first exchange of presences with the other nodes is over. Call this only on a node with an
    /// adapter.
    pub(crate) async fn greeted(&self) {
        // This cannot fail: `self` keeps the sender.
        let _ = self.greeting_shards.subscribe().wait_for(|shards| *shards == Some(0)).await;
    }

    /// Starts the replication with other nodes, if there is an adapter.
    pub(crate) fn start_replication(self: &Arc<Self>) {
        let options = self.replication.get_or_init(ReplicationOptions::default);
        let shards = self.shard_count();
        let Some(cluster) = self.pubsub.cluster() else { return };
        let max_bytes = max_message_bytes(cluster, shards);
        let replica = self.replica();
        let mut inboxes = InboxSender::new(Subsystem::Presence, self.pubsub.memory());
        let ignored_log = Arc::new(LogThrottle::new(WARN_EVERY));
        let mut nodes = Vec::new();
        self.greeting_shards.send_replace(Some(shards));
        for index in 0..shards {
            self.lock(index).state.replicate(replica.clone(), options.max_delta_size);
            let begun = Instant::now();
            let node = ReplicationTask {
                service: Arc::downgrade(self),
                pubsub: self.pubsub.clone(),
                index,
                inbox: inboxes.add_inbox(),
                alive: self.alive.subscribe(),
                begun,
                greet_at: Some(begun),
                ignored_log: ignored_log.clone(),
                goodbye: Replication::<Meta>::goodbye(shards, &replica),
                replication: Replication::new(options.clone(), shards, max_bytes, random_u64(), Duration::ZERO),
            };
            nodes.push(node);
        }
        // Start to receive before the shards' tasks start. Otherwise the answers to their first requests could be lost.
        self.receive(cluster, inboxes);
        if let Some(bridge) = cluster.bridge() {
            self.start_sharing(bridge);
        }
        for node in nodes {
            self.spawn(node.index, node.run());
        }
    }

    /// Ends the replication. When this returns, each shard has passed its goodbye message for the other nodes to the
    /// adapter.
    pub(crate) async fn end_replication(&self) {
        self.alive.send_replace(());
        // Each task drops its receiver after it has sent its goodbye.
        self.alive.closed().await;
    }

    /// Passes the messages of other nodes to the inboxes of their shards.
    fn receive(&self, cluster: &Cluster, inboxes: InboxSender) {
        let telemetry = self.pubsub.telemetry().clone();
        let shards = self.shard_count();
        let too_many_shards = LogThrottle::new(WARN_EVERY);
        cluster.register(Subsystem::Presence, move |envelope| {
            let shard = envelope.topic().strip_prefix(TOPIC_PREFIX).and_then(|shard| shard.parse::<usize>().ok());
            let shard = match shard {
                Some(shard) if matches!(envelope.payload(), Payload::Binary(_)) => shard,
                _ => {
                    warn_throttled!(
                        node = envelope.origin(),
                        "ignoring a malformed presence message from another node"
                    );
                    return;
                }
            };
            if shard >= shards
                && let Some(suppressed) = too_many_shards.admit()
            {
                let text = "ignoring presence messages: another node has more presence shards than this one";
                tracing::warn!(shard, shards, times = suppressed + 1, "{text}");
            }
            if shard >= shards || !inboxes.send(shard, envelope) {
                telemetry.shared_tally().presences_unheard.increment();
            }
        });
    }
}

/// The size of the longest message that each of the shards can send now.
fn max_message_bytes(cluster: &Cluster, shards: usize) -> usize {
    cluster.max_payload_bytes(Subsystem::Presence, &format!("{TOPIC_PREFIX}{shards}"))
}

/// The task that exchanges the presences of one shard with the other nodes; see the [module](self).
struct ReplicationTask {
    service: Weak<PresenceService>,
    pubsub: Arc<PubSub>,
    index: usize,
    inbox: Inbox,
    /// Reports when the service ends the replication, or is dropped.
    alive: watch::Receiver<()>,
    /// The start of the task. The times that `replication` gets and returns count from this instant.
    begun: Instant,
    /// When to check again whether the starting shard has received the presences of the other nodes. `None` once that
    /// wait is over.
    greet_at: Option<Instant>,
    replication: Replication<Meta>,
    /// Limits the warnings about ignored messages. Shared by all shards, because a node with another number of shards
    /// affects all of them.
    ignored_log: Arc<LogThrottle>,
    goodbye: Bytes,
}

impl ReplicationTask {
    /// Runs until the endpoint ends. Cancel-safe: a message is handled completely before the next wait.
    async fn run(mut self) {
        loop {
            let timeout = self.begun + self.replication.next_timeout();
            let timeout = self.greet_at.map_or(timeout, |at| at.min(timeout));
            // The timeout has priority over received messages: a flood of them must not keep this node from sending its
            // heartbeats to the other nodes.
            let envelope = tokio::select! {
                biased;
                _ = self.alive.changed() => return,
                () = sleep_until(timeout) => None,
                Some(envelope) = self.inbox.recv() => Some(envelope),
            };
            let Some(service) = self.service.upgrade() else { return };
            if let Some(cluster) = self.pubsub.cluster() {
                self.replication.set_max_message_bytes(max_message_bytes(cluster, service.shard_count()));
            }
            let message = envelope.as_ref().and_then(|envelope| envelope.payload().as_binary());
            self.handle(&service, message.map(|bytes| &bytes[..]));
            if self.greet_at.is_some_and(|at| at <= Instant::now()) {
                self.greet(&service);
            }
        }
    }

    /// Continues the *greeting*, in which a starting node asks the other nodes for their presences.
    fn greet(&mut self, service: &PresenceService) {
        let is_connected = self.pubsub.is_connected();
        let now = self.begun.elapsed();
        let travel_time = self.pubsub.cluster().map_or(Duration::ZERO, |cluster| cluster.nodes().travel_time());
        let (is_done, output) = self.replication.greet(&service.lock(self.index).state, is_connected, travel_time, now);
        for (to, message) in &output.messages {
            self.send(to, message);
        }
        self.greet_at = (!is_done).then(|| Instant::now() + GREET_EVERY);
        if is_done {
            service.greeting_shards.send_modify(|shards| *shards = shards.map(|shards| shards - 1));
        }
    }

    /// Handles a message of another node, or the timeout if `message` is `None`.
    fn handle(&mut self, service: &Arc<PresenceService>, message: Option<&[u8]>) {
        let now = self.begun.elapsed();
        let mut topics = Vec::new();
        let messages = {
            let mut shard = service.lock(self.index);
            let output = match message {
                None => self.replication.handle_timeout(&mut shard.state, now),
                Some(message) => match self.replication.handle_message(&mut shard.state, message, now) {
                    Ok(output) => output,
                    Err(error) => {
                        self.pubsub.telemetry().shared_tally().presences_unheard.increment();
                        if let Some(suppressed) = self.ignored_log.admit() {
                            let times = suppressed + 1;
                            tracing::warn!(%error, times, "ignoring presence messages from another node");
                        }
                        return;
                    }
                },
            };
            let ReplicationOutput { messages, diff, too_long, is_goodbye } = output;
            if too_long > 0 {
                tracing::error!(too_long, "presences are too long for the adapter: other nodes do not see them");
            }
            // During a shutdown, changes from other nodes are not published. The shutdown waits until the trackers are
            // idle, and further diffs would keep them busy.
            if !diff.is_empty() && !service.is_ending.load(Ordering::Relaxed) {
                topics = shard.handle_replicated(diff, is_goodbye, service.moment());
            }
            messages
        };
        // The shard must not be locked here, because publishing locks it again.
        for (to, message) in messages {
            self.send(&to, &message);
        }
        for topic in topics {
            service.publish_now(self.index, &topic, CallSite::Worker);
        }
        service.ensure_timer(self.index);
    }

    fn send(&self, to: &MessageTarget, message: &[u8]) {
        let Some(cluster) = self.pubsub.cluster() else { return };
        let topic = format!("{TOPIC_PREFIX}{}", self.index);
        if let Err(error) = cluster.send(Subsystem::Presence, to.node(), &topic, PayloadRef::Binary(message)) {
            // A failed send is like a lost message: the other nodes request the missing changes later.
            tracing::debug!(%error, "presence changes were not sent to other nodes");
        }
    }
}

/// Sends the goodbye message however the task ends. The other nodes then need no timeout to notice that this node has
/// left.
impl Drop for ReplicationTask {
    fn drop(&mut self) {
        // After the goodbye, the other nodes let this node's presences linger. So they must first get its latest
        // changes.
        if let Some(service) = self.service.upgrade().filter(|service| service.rules.has_linger()) {
            let output = self.replication.flush(&service.lock(self.index).state);
            for (to, message) in &output.messages {
                self.send(to, message);
            }
        }
        self.send(&MessageTarget::All, &self.goodbye.clone());
    }
}

//! Broadcasts to the members of a topic, on this node and on others.
//!
//! If you send broadcasts one after another, they arrive in that order everywhere, even if they were sent from
//! different threads. In a topic with [history](crate::Endpoint::with_history), concurrent broadcasts also arrive in
//! the same order on all workers and nodes.
//!
//! An [`Adapter`] carries broadcasts to other nodes as [`Envelope`]s. A node never waits for its adapter, and a node
//! without an adapter does no work for other nodes. Other nodes receive a broadcast even if one of the sending node's
//! workers has failed. If a broadcast is too large for an envelope, nobody receives it.

// This folder only connects the modules `worker`, `cluster` and `history`, and chooses which of them get a broadcast.

mod batch;
mod early;
mod error;
mod histories;
mod path;
mod readiness;
pub(crate) mod recent_calls;
mod relay;
mod removing;
#[cfg(feature = "metrics")]
mod reporting;
pub(crate) mod sending;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use wingbeat_base::random_u64;
use wingbeat_phoenix::Topic;
use wingbeat_phoenix::hooks::TopicPattern;
use wingbeat_transport::SendError;
use wingbeat_transport::hooks::ServerMemory;
use wingbeat_transport::workers::{WorkerId, Workers};

pub(crate) use self::batch::{BatchAttempt, BatchError};
use self::early::EarlyBroadcasts;
pub use self::error::BroadcastError;
pub(crate) use self::histories::{Histories, NoSharedLog};
use self::relay::RelayShares;
pub(crate) use self::sending::sendable;
use crate::access::Access;
pub use crate::cluster::{
    Adapter, AdapterError, BoxFuture, Claim, DEFAULT_MAX_ENVELOPE_BYTES, Envelope, EnvelopeError, Hub, HubNode,
    Inbound, InboundError, Leases, LogBounds, LogCapacity, LogEntry, LogLimits, NewEntry, SharedLog, TooLarge,
};
use crate::cluster::{Cluster, Extension, MemberCount, Subsystem, Surveys, UserSurvey, background};
pub use crate::delivery::{Broadcast, Delivery, Intercepted, Lagged, SubscriberId, Subscription, View};
use crate::delivery::{BroadcastContext, Interest, MemberId, SubscriptionsGuard, TopicBroker};
use crate::history::History;
use crate::serializers::Serializers;
use crate::telemetry::Telemetry;
use crate::worker::{ChannelSubscriptions, LocalDelivery, count_topics, post};
pub use crate::worker::{SubscribeError, TopicCount};

/// The broadcasts of one endpoint.
pub(crate) struct PubSub {
    local: Arc<LocalDelivery>,
    /// `cluster` and `surveys` are set if there is an adapter.
    cluster: OnceLock<Arc<Cluster>>,
    surveys: OnceLock<Arc<Surveys>>,
    /// Set if a topic has a history, or if the broker itself appends messages to the shared log, such as broadcasts
    /// from SQL.
    histories: OnceLock<Arc<Histories>>,
    /// The code of the crate `wingbeat-rooms`, if the endpoint has rooms. The reference is weak, because that code has
    /// a handle to the endpoint.
    extension: OnceLock<Weak<dyn Extension>>,
    /// The name of this node if there is no adapter.
    name: OnceLock<String>,
    /// Whether this node has warned of a broadcast that a broker would refuse.
    has_warned_of_size: AtomicBool,
    enforces_topic_revocations: AtomicBool,
    relayed: RelayShares,
    early: EarlyBroadcasts,
    /// Whether the last flush of a shutdown has begun. The process may exit before the broker has a later broadcast.
    has_left_cluster: AtomicBool,
}

impl PubSub {
    pub(crate) fn new(telemetry: Arc<Telemetry>, memory: ServerMemory) -> Self {
        let early = EarlyBroadcasts::new(&memory);
        let local = LocalDelivery::new(BroadcastContext {
            serializers: Arc::default(),
            interests: Arc::default(),
            telemetry,
            memory,
        });
        Self {
            local: Arc::new(local),
            cluster: OnceLock::new(),
            surveys: OnceLock::new(),
            histories: OnceLock::new(),
            extension: OnceLock::new(),
            name: OnceLock::new(),
            has_warned_of_size: AtomicBool::new(false),
            enforces_topic_revocations: AtomicBool::new(false),
            relayed: RelayShares::default(),
            early,
            has_left_cluster: AtomicBool::new(false),
        }
    }

    pub(crate) fn memory(&self) -> &ServerMemory {
        &self.local.context.memory
    }

    /// # Panics
    /// If there is an adapter already.
    pub(crate) fn set_adapter(&self, adapter: Box<dyn Adapter>) -> Arc<Cluster> {
        let cluster = Arc::new(Cluster::new(adapter.into(), self.local.clone()));
        assert!(self.cluster.set(cluster.clone()).is_ok(), "an endpoint has one adapter, and this one has it already");
        self.surveys.get_or_init(|| Surveys::new(cluster.clone(), self.local.clone()));
        self.local.subscribers.set_broker(&(cluster.clone() as Arc<dyn TopicBroker>));
        cluster
    }

    /// Sets up a history for each of these topic patterns. Called once, before the adapter starts.
    pub(crate) fn keep_histories(
        &self,
        histories: Vec<(TopicPattern, History)>,
        log_bytes: Option<usize>,
    ) -> Result<(), NoSharedLog> {
        if histories.is_empty() && !self.cluster().is_some_and(|cluster| cluster.adapter().has_messages_in_log()) {
            return Ok(());
        }
        let histories = Histories::new(histories, self.cluster().map(Arc::as_ref), log_bytes, self.local.clone())?;
        assert!(self.histories.set(Arc::new(histories)).is_ok(), "an endpoint starts once");
        Ok(())
    }

    /// Sets the extension that runs rooms. Called once, before the adapter starts. Returns `false` if there is an
    /// adapter without leases.
    pub(crate) fn set_extension(&self, extension: &Arc<dyn Extension>) -> bool {
        self.extension.get_or_init(|| Arc::downgrade(extension));
        let Some(cluster) = self.cluster() else { return true };
        let Some(keeper) = cluster.lease_keeper("rooms") else { return false };
        extension.connect(cluster.adapter(), keeper, cluster.open_inbox(Subsystem::Rooms));
        true
    }

    /// Records that the application's channels check the revocations of their topics. Called before the adapter starts.
    pub(crate) fn enforce_topic_revocations(&self) {
        self.enforces_topic_revocations.store(true, Ordering::Relaxed);
    }

    /// Whether this node keeps revocations, and its channels check those of their topics.
    pub(crate) fn enforces_topic_revocations(&self) -> bool {
        self.enforces_topic_revocations.load(Ordering::Relaxed) && self.access().has_revocations()
    }

    /// Starts the adapter and then calls `start`. Shuts the adapter down if `start` fails. `secret` is the fingerprint
    /// of a configured secret.
    pub(crate) fn with_adapter_started<R, E>(
        &self,
        secret: Option<String>,
        start: impl FnOnce() -> Result<R, E>,
    ) -> Result<R, E>
    where
        E: From<AdapterError>,
    {
        let Some(cluster) = self.cluster() else {
            self.handle_start();
            return start();
        };
        cluster.start(secret, self.enforces_topic_revocations())?;
        cluster.announce();
        self.handle_start();
        start().inspect_err(|_| cluster.adapter().shutdown())
    }

    /// Connects this `PubSub` to `workers`, and starts its background work. The first connection may call this before
    /// the endpoint does; later calls do nothing.
    pub(crate) fn start(&self, workers: &Workers) {
        let histories = self.histories();
        if self.local.start(workers, histories.map(|histories| &**histories.feed())) {
            post::task(workers, post::first(workers), self.local.subscribers.end_at_shutdown(workers.clone()));
            if let Some(histories) = histories {
                histories.start(workers);
            }
            if let Some(cluster) = self.cluster() {
                let announcing = Cluster::keep_announcing(Arc::downgrade(cluster), cluster.nodes().clone());
                background::start(workers, None, Box::pin(announcing));
            }
        }
        if self.telemetry().start(workers) {
            for worker in workers.ids() {
                let telemetry = self.telemetry().clone();
                // An error only means that the worker has ended.
                let _ = post::job(workers, worker, move |turn| telemetry.watch(turn));
            }
        }
    }

    pub(crate) fn local(&self) -> &Arc<LocalDelivery> {
        &self.local
    }

    pub(crate) fn access(&self) -> &Arc<Access> {
        &self.local.access
    }

    /// The other nodes, if there is an adapter.
    pub(crate) fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.cluster.get()
    }

    /// The interface through which this node subscribes to topics at the broker; `None` without an adapter.
    pub(crate) fn broker(&self) -> Option<Arc<dyn TopicBroker>> {
        Some(self.cluster()?.clone())
    }

    /// The topics with history, if there are any.
    pub(crate) fn histories(&self) -> Option<&Arc<Histories>> {
        self.histories.get()
    }

    pub(crate) fn extension(&self) -> Option<Arc<dyn Extension>> {
        self.extension.get()?.upgrade()
    }

    pub(crate) fn has_extension_ended(&self) -> bool {
        self.extension.get().is_some_and(|extension| extension.strong_count() == 0)
    }

    pub(crate) fn telemetry(&self) -> &Arc<Telemetry> {
        &self.local.context.telemetry
    }

    pub(crate) fn workers(&self) -> Option<&Workers> {
        self.local.workers()
    }

    /// Whether a drain or shutdown has ended the workers. They end together, so the first one stands for all.
    pub(crate) fn have_workers_ended(&self) -> bool {
        self.workers().is_some_and(|workers| workers.check(post::first(workers), 0) == Err(SendError::Closed))
    }

    pub(crate) fn serializers(&self) -> &Arc<Serializers> {
        &self.local.context.serializers
    }

    pub(crate) fn node_name(&self) -> &str {
        let random = || format!("node-{:016x}", random_u64());
        match self.cluster() {
            Some(cluster) => cluster.adapter().node_name(),
            None => self.name.get_or_init(random),
        }
    }

    /// Makes `worker` get the broadcasts of `topic` from now on.
    pub(crate) fn add_interest(&self, topic: &str, worker: WorkerId) -> Interest {
        self.local.context.interests.add(topic, worker.index())
    }

    pub(crate) fn subscribe(&self, topic: Topic) -> Subscription {
        Subscription::new(self.local.subscribers.clone(), topic)
    }

    pub(crate) fn guard_subscriptions(&self) -> SubscriptionsGuard {
        self.local.subscribers.guard()
    }

    /// Creates the empty list of the topics that the channel `me` subscribes to besides its own.
    pub(crate) fn channel_subscriptions(&self, me: MemberId) -> ChannelSubscriptions {
        ChannelSubscriptions::new(self.local.clone(), self.broker(), me)
    }

    /// All topics with members or subscriptions on this node.
    pub(crate) async fn topics(&self) -> Vec<TopicCount> {
        count_topics(&self.local).await
    }

    /// Counts the members of `topic` on all nodes; `None` while this node does not know the others.
    pub(crate) async fn members_everywhere(&self, topic: &Topic) -> Option<MemberCount> {
        match self.surveys.get() {
            Some(surveys) => surveys.members(topic).await,
            None => Some(MemberCount::on_this_node(&self.local, self.node_name(), topic).await),
        }
    }

    /// Lists the connections of the user `id` on all nodes; `None` while this node does not know the others.
    pub(crate) async fn connections_everywhere(&self, id: &Topic) -> Option<UserSurvey> {
        match self.surveys.get() {
            Some(surveys) => surveys.connections(id).await,
            None => Some(UserSurvey::on_this_node(&self.local, self.node_name(), id).await),
        }
    }

    /// Like [`topics`](Self::topics), summed over all nodes that answer in time.
    pub(crate) async fn topics_everywhere(&self) -> Vec<TopicCount> {
        match self.surveys.get() {
            Some(surveys) => surveys.topics().await,
            None => self.topics().await,
        }
    }
}

impl Drop for PubSub {
    fn drop(&mut self) {
        if let Some(cluster) = self.cluster() {
            cluster.adapter().shutdown();
        }
    }
}

impl std::fmt::Debug for PubSub {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let node = self.cluster().map(|cluster| cluster.adapter().node_name());
        f.debug_struct("PubSub").field("node", &node).finish_non_exhaustive()
    }
}

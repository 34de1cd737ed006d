//! The interface for connecting nodes. An [`Adapter`] carries envelopes and does not look into them. Applications can
//! implement it for their own brokers, so a new method needs a default.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::inbound::Inbound;
use super::leases::Leases;
use super::shared_log::SharedLog;
use crate::envelope::TooLarge;
use crate::history::LogLimits;

/// The largest envelope of an adapter without a limit of its own, in bytes.
pub const DEFAULT_MAX_ENVELOPE_BYTES: usize = 1 << 20;

/// Carries broadcasts between nodes, usually through a broker: a server such as NATS or Redis, or a database.
///
/// Each thread passes its broadcasts to the adapter in order. The adapter must deliver the broadcasts of one thread to
/// every other node in the same order, across all topics. It may also deliver them to the node that sent them, because
/// [`Inbound`] drops these.
///
/// No method may block, because workers call them. If the broker is slow or unreachable, the adapter keeps broadcasts
/// in a bounded queue, and returns an error once the queue is full. It must never return `Ok` for a broadcast that it
/// drops. `wingbeat_channels::testing::adapter_suite` tests all of this.
///
/// An `Arc` of an adapter is an adapter, too, so an application can keep a reference to its adapter.
pub trait Adapter: Send + Sync + 'static {
    /// The name of this node: unique among the nodes, the same for as long as the adapter lives. At most 255 bytes.
    fn node_name(&self) -> &str;

    /// Starts to pass broadcasts of other nodes to `inbound`. Called once, before the endpoint accepts connections, and
    /// not always inside a tokio runtime.
    ///
    /// # Errors
    /// The broker cannot be used. The endpoint then does not start.
    fn start(&self, inbound: Inbound) -> Result<(), AdapterError>;

    /// Sends an envelope to all other nodes. A broker that distributes load by topic can use `topic`.
    ///
    /// # Errors
    /// The broker did not accept the envelope. `Ok` does not mean that any node got it: delivery is at most once.
    fn broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError>;

    /// Sends an envelope to one node. If there is no such node, this is not an error, because many brokers cannot tell.
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast).
    fn direct_broadcast(&self, node: &str, topic: &str, envelope: Bytes) -> Result<(), AdapterError>;

    /// Closes the adapter. Later broadcasts return [`AdapterError::Closed`], and nothing is delivered to this node any
    /// more. Called at the latest when the last [`EndpointHandle`](crate::EndpointHandle) is dropped. A second call
    /// does nothing. An adapter that no endpoint has used may ignore the call.
    fn shutdown(&self);

    /// The largest envelope that the broker carries, in bytes. Default: 1 MiB. A larger broadcast is an error, and no
    /// client gets it. The answer may change when the adapter learns the limits of its broker.
    fn max_envelope_bytes(&self) -> usize {
        DEFAULT_MAX_ENVELOPE_BYTES
    }

    /// The shared log, for topics with [history](crate::Endpoint::with_history). Called once, before
    /// [`start`](Self::start), and only if the node has such topics, or the broker
    /// [adds broadcasts](Self::has_messages_in_log). The limits include space for checkpoints of the histories, which
    /// running nodes append for nodes that start later. Default: `None`; an endpoint with histories then does not start.
    fn log(&self, limits: LogLimits) -> Option<Arc<dyn SharedLog>> {
        let _ = limits;
        None
    }

    /// The leases of the cluster, which last for `duration`. Rooms and [online reports](crate::online) need them.
    /// Called once, before [`start`](Self::start), and only if the endpoint has one of these. Default: `None`; such an
    /// endpoint then does not start.
    ///
    /// An adapter with leases must keep the order of all envelopes that are passed to it one after the other, whichever
    /// threads pass them, and whether they are for one node or for all.
    fn leases(&self, duration: Duration) -> Option<Arc<dyn Leases>> {
        let _ = duration;
        None
    }

    /// Whether the adapter is connected to the broker now. Default: `true`. While it is not, the node renews no
    /// [lease](Self::leases), so that other nodes can take over its rooms.
    fn is_connected(&self) -> bool {
        true
    }

    /// Waits until the broker has all broadcasts and subscriptions so far, or they are lost. Default: does not wait.
    fn flush(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Sends an envelope to the other nodes that have [subscribed](Self::subscribe) to `topic`. The envelopes of one
    /// thread to one topic must keep their order. Default: sends it to all, with [`broadcast`](Self::broadcast).
    ///
    /// # Errors
    /// As [`broadcast`](Self::broadcast).
    fn topic_broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.broadcast(topic, envelope)
    }

    /// Whether [`topic_broadcast`](Self::topic_broadcast) reaches only the nodes that have subscribed. If so, rooms
    /// also send their broadcasts only to the nodes that need them. Default: `false`.
    fn routes_by_topic(&self) -> bool {
        false
    }

    /// Whether this node receives the broadcasts of [`topic_broadcast`](Self::topic_broadcast) from nodes that route by
    /// topic. If not, those nodes send it all their broadcasts. Default: [`routes_by_topic`](Self::routes_by_topic).
    ///
    /// To change the routing of a running cluster, first let all nodes subscribe by topic without routing by it.
    fn subscribes_by_topic(&self) -> bool {
        self.routes_by_topic()
    }

    /// Subscribes this node to the [broadcasts of `topic`](Self::topic_broadcast). The endpoint calls this for each
    /// join and each subscription, even before [`start`](Self::start). Count the calls: the node needs the topic until
    /// [`unsubscribe`](Self::unsubscribe) has been called as many times.
    ///
    /// Returns `None` if there is nothing to wait for, which is the default. Otherwise the join waits for the future.
    /// The future completes when the broker has the subscription, or is unreachable. Dropping the future must not
    /// cancel the subscription.
    ///
    /// Server code that subscribes does not wait for the future. Its later broadcasts should reach the broker after the
    /// subscription, or the code can miss the answers to them.
    ///
    /// The future yields an error if the broker refuses the subscription. The join is then refused with the reason
    /// `unavailable`. The adapter logs the error, and tries again until `unsubscribe` is called.
    fn subscribe(&self, topic: &str) -> Option<BoxFuture<'static, Result<(), AdapterError>>> {
        let _ = topic;
        None
    }

    /// Ends one call of [`subscribe`](Self::subscribe). Default: does nothing.
    fn unsubscribe(&self, topic: &str) {
        let _ = topic;
    }

    /// Whether the part of the broker that carries `topic`, such as one shard, is down although the adapter is
    /// connected. The node then does not count a kick from that topic as sent. Default: `false`.
    fn is_topic_down(&self, topic: &str) -> bool {
        let _ = topic;
        false
    }

    /// Whether the broker itself adds broadcasts of any topic to the [shared log](Self::log), as PostgreSQL does for
    /// broadcasts from SQL. A node then opens the log even without histories. Encode such entries with
    /// [`LogEntry::encode_broadcasts`](super::LogEntry::encode_broadcasts). Default: `false`.
    fn has_messages_in_log(&self) -> bool {
        false
    }
}

/// A type that is an [`Adapter`] because it contains one. The orphan rule lets only this crate implement `Adapter` for
/// the types of several other crates at once.
pub trait AdapterWrapper: Send + Sync + 'static {
    /// The type of the adapter.
    type Inner: Adapter + ?Sized;

    /// The adapter that gets all calls.
    fn inner(&self) -> &Self::Inner;
}

impl<T: Adapter + ?Sized> AdapterWrapper for Arc<T> {
    type Inner = T;

    fn inner(&self) -> &T {
        self
    }
}

/// The adapters for NATS, Redis and PostgreSQL, and an `Arc` of any adapter.
#[deny(clippy::missing_trait_methods, reason = "a default method would hide that of the inner adapter")]
#[diagnostic::do_not_recommend]
impl<T: AdapterWrapper> Adapter for T {
    fn node_name(&self) -> &str {
        self.inner().node_name()
    }

    fn start(&self, inbound: Inbound) -> Result<(), AdapterError> {
        self.inner().start(inbound)
    }

    fn broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.inner().broadcast(topic, envelope)
    }

    fn direct_broadcast(&self, node: &str, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.inner().direct_broadcast(node, topic, envelope)
    }

    fn shutdown(&self) {
        self.inner().shutdown();
    }

    fn max_envelope_bytes(&self) -> usize {
        self.inner().max_envelope_bytes()
    }

    fn log(&self, limits: LogLimits) -> Option<Arc<dyn SharedLog>> {
        self.inner().log(limits)
    }

    fn leases(&self, duration: Duration) -> Option<Arc<dyn Leases>> {
        self.inner().leases(duration)
    }

    fn is_connected(&self) -> bool {
        self.inner().is_connected()
    }

    fn flush(&self) -> BoxFuture<'_, ()> {
        self.inner().flush()
    }

    fn topic_broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.inner().topic_broadcast(topic, envelope)
    }

    fn routes_by_topic(&self) -> bool {
        self.inner().routes_by_topic()
    }

    fn subscribes_by_topic(&self) -> bool {
        self.inner().subscribes_by_topic()
    }

    fn subscribe(&self, topic: &str) -> Option<BoxFuture<'static, Result<(), AdapterError>>> {
        self.inner().subscribe(topic)
    }

    fn unsubscribe(&self, topic: &str) {
        self.inner().unsubscribe(topic);
    }

    fn is_topic_down(&self, topic: &str) -> bool {
        self.inner().is_topic_down(topic)
    }

    fn has_messages_in_log(&self) -> bool {
        self.inner().has_messages_in_log()
    }
}

/// The broker did not accept a broadcast, or cannot be used at all.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum AdapterError {
    /// The adapter was shut down, or its connection is lost for good.
    #[error("the adapter is closed")]
    Closed,
    /// The queue of broadcasts for the broker is full.
    #[error("the adapter's queue is full")]
    Full,
    /// The broadcast is too large for the broker.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// Another node has this name already.
    #[error("there is a node {0:?} already")]
    NodeTaken(String),
    /// An error of the broker.
    #[error(transparent)]
    Engine(Box<dyn std::error::Error + Send + Sync>),
    /// The broker has no space for an entry of the shared log. Contains the broker's own error.
    #[error("the broker is full: {0}")]
    BrokerFull(Box<dyn std::error::Error + Send + Sync>),
}

wingbeat_base::debug_as_sentence!(AdapterError);

/// A future for the answer of a broker.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

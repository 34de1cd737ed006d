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

/// The default maximum size of an envelope, in bytes. It applies to adapters that don't set their own limit.
pub const DEFAULT_MAX_ENVELOPE_BYTES: usize = 1 << 20;

/// Carries broadcasts between nodes, usually through a broker such as NATS, Redis or a database.
///
/// Implement this trait to use a broker that Wingbeat doesn't support. Add [`log`](Self::log) to support histories, and
/// [`leases`](Self::leases) to support rooms and online reports. `Arc<A>` is an adapter whenever `A` is, so your
/// application can keep a reference to its adapter.
///
/// # Requirements
/// - Deliver each thread's broadcasts to every other node in the order the thread sent them, across all topics. You may
///   also deliver them to the sending node, because [`Inbound`] drops them there.
/// - Never block in any method, because workers call them.
/// - If the broker is slow or unreachable, keep broadcasts in a bounded queue, and return an error once the queue is
///   full.
/// - Never return `Ok` for a broadcast that you drop.
///
/// Use `wingbeat_channels::testing::adapter_suite` to test these requirements.
pub trait Adapter: Send + Sync + 'static {
    /// Returns this node's name. The name must be unique in the cluster, be at most 255 bytes long, and stay the same
    /// for the adapter's lifetime.
    fn node_name(&self) -> &str;

    /// Starts passing broadcasts from other nodes to `inbound`.
    ///
    /// The endpoint calls this method once, before it accepts connections. The call isn't always made inside a tokio
    /// runtime.
    ///
    /// # Errors
    /// Returns an error if the broker can't be used. The endpoint then fails to start.
    fn start(&self, inbound: Inbound) -> Result<(), AdapterError>;

    /// Sends an envelope to all other nodes. If the broker distributes load by topic, it can use `topic` to do so.
    ///
    /// # Errors
    /// Returns an error if the broker didn't accept the envelope. Delivery is at most once, so `Ok` doesn't guarantee
    /// that any node received it.
    fn broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError>;

    /// Sends an envelope to one node. An unknown node isn't an error, because many brokers can't detect one.
    ///
    /// # Errors
    /// Returns the same errors as [`broadcast`](Self::broadcast).
    fn direct_broadcast(&self, node: &str, topic: &str, envelope: Bytes) -> Result<(), AdapterError>;

    /// Closes the adapter. After this call, broadcasts return [`AdapterError::Closed`] and the node receives nothing
    /// more.
    ///
    /// The endpoint calls this method no later than when the last [`EndpointHandle`](crate::EndpointHandle) is dropped.
    /// Calling it again does nothing. An adapter that was never used by an endpoint may ignore the call.
    fn shutdown(&self);

    /// Returns the size of the largest envelope the broker can carry, in bytes. Default: 1 MiB.
    ///
    /// A larger broadcast fails, and no client receives it. The value can change once the adapter learns its broker's
    /// limits.
    fn max_envelope_bytes(&self) -> usize {
        DEFAULT_MAX_ENVELOPE_BYTES
    }

    /// Opens the shared log, which topics with [history](crate::Endpoint::with_history) require. The default returns
    /// `None`, in which case an endpoint with histories fails to start.
    ///
    /// The endpoint calls this method once, before [`start`](Self::start), and only if it has such topics or the broker
    /// [adds its own broadcasts](Self::has_messages_in_log) to the log. `limits` includes space for checkpoints, which
    /// are copies of the histories that running nodes append for nodes that start later.
    fn log(&self, limits: LogLimits) -> Option<Arc<dyn SharedLog>> {
        let _ = limits;
        None
    }

    /// Opens the cluster's leases, which rooms and [online reports](crate::online) require. Each lease lasts for
    /// `duration`. The default returns `None`, in which case an endpoint that uses either feature fails to start.
    ///
    /// The endpoint calls this method once, before [`start`](Self::start), and only if it uses one of those features.
    ///
    /// An adapter that supports leases has a stricter ordering requirement. Envelopes passed to it one after another
    /// must arrive in that order, even if they come from different threads, and whether they're addressed to one node
    /// or to all.
    fn leases(&self, duration: Duration) -> Option<Arc<dyn Leases>> {
        let _ = duration;
        None
    }

    /// Returns `true` if the adapter is currently connected to the broker. Default: `true`.
    ///
    /// A disconnected node doesn't renew its [leases](Self::leases), so that other nodes can take over its rooms.
    fn is_connected(&self) -> bool {
        true
    }

    /// Waits until all earlier broadcasts and subscriptions have either reached the broker or been lost. The default
    /// returns immediately.
    fn flush(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }

    /// Sends an envelope to the other nodes that have [subscribed](Self::subscribe) to `topic`. The default sends it to
    /// all nodes with [`broadcast`](Self::broadcast).
    ///
    /// Envelopes that one thread sends to one topic must arrive in order.
    ///
    /// # Errors
    /// Returns the same errors as [`broadcast`](Self::broadcast).
    fn topic_broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.broadcast(topic, envelope)
    }

    /// Returns `true` if [`topic_broadcast`](Self::topic_broadcast) reaches only the nodes that have subscribed. In
    /// that case, rooms also send their broadcasts only to the nodes that need them. Default: `false`.
    fn routes_by_topic(&self) -> bool {
        false
    }

    /// Returns `true` if this node receives the [topic broadcasts](Self::topic_broadcast) of nodes that route by topic.
    /// If it returns `false`, those nodes send it all of their broadcasts. The default is the value of
    /// [`routes_by_topic`](Self::routes_by_topic).
    ///
    /// To change the routing mode of a running cluster, first have all nodes subscribe by topic without routing by
    /// topic.
    fn subscribes_by_topic(&self) -> bool {
        self.routes_by_topic()
    }

    /// Subscribes this node to the [broadcasts in `topic`](Self::topic_broadcast).
    ///
    /// The endpoint calls this method for every join and every subscription, even before [`start`](Self::start). Count
    /// the calls, because the node needs the topic until [`unsubscribe`](Self::unsubscribe) has been called the same
    /// number of times.
    ///
    /// Return `None` if there's nothing to wait for, as the default does. Otherwise, return a future that completes
    /// when the broker has registered the subscription or is unreachable. A join waits for this future. Dropping the
    /// future must not cancel the subscription.
    ///
    /// Server code that subscribes doesn't wait for the future. Make sure its later broadcasts reach the broker after
    /// the subscription does, or the code can miss the responses to them.
    ///
    /// If the broker rejects the subscription, the future must return an error, and the server then rejects the join
    /// with the reason `unavailable`. The adapter should log the error and keep retrying until `unsubscribe` is called.
    fn subscribe(&self, topic: &str) -> Option<BoxFuture<'static, Result<(), AdapterError>>> {
        let _ = topic;
        None
    }

    /// Undoes one call to [`subscribe`](Self::subscribe). The default does nothing.
    fn unsubscribe(&self, topic: &str) {
        let _ = topic;
    }

    /// Returns `true` if the adapter is connected but the part of the broker that carries `topic`, such as a shard, is
    /// down. In that case, the node doesn't count a kick from that topic as sent. Default: `false`.
    fn is_topic_down(&self, topic: &str) -> bool {
        let _ = topic;
        false
    }

    /// Returns `true` if the broker adds its own broadcasts, for any topic, to the [shared log](Self::log). For
    /// example, PostgreSQL does this for broadcasts from SQL. Default: `false`.
    ///
    /// If this method returns `true`, a node opens the log even if it has no histories. Encode the broker's entries
    /// with [`LogEntry::encode_broadcasts`](super::LogEntry::encode_broadcasts).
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

/// The error returned when the broker didn't accept a broadcast or can't be used at all.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum AdapterError {
    /// The adapter was shut down, or it has permanently lost its connection.
    #[error("the adapter is closed")]
    Closed,
    /// The outgoing queue to the broker is full.
    #[error("the adapter's queue is full")]
    Full,
    /// The broadcast is too large for the broker.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// Another node already has this name.
    #[error("there is a node {0:?} already")]
    NodeTaken(String),
    /// An error from the broker.
    #[error(transparent)]
    Engine(Box<dyn std::error::Error + Send + Sync>),
    /// The broker has no space for a new entry in the shared log. Contains the broker's own error.
    #[error("the broker is full: {0}")]
    BrokerFull(Box<dyn std::error::Error + Send + Sync>),
}

wingbeat_base::debug_as_sentence!(AdapterError);

/// A boxed future that resolves to the broker's response.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

//! A wrapper that stands for a faulty network between a node and its broker. It forwards every method of an adapter,
//! and a test can make it cut, mute, delay, hold, echo and count the traffic.
//!
//! The tests of other crates include this folder with `#[path]`. It is not part of `wingbeat-testkit`, because the tests
//! of the lower crates would then wait for `wingbeat-channels` to compile.
#![allow(dead_code, unreachable_pub, reason = "each test program uses its own part")]

mod faults;
mod leases;
mod sending;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use wingbeat_channels::pubsub::{Adapter, AdapterError, BoxFuture, Inbound, Leases, LogLimits, SharedLog};

#[allow(unused_imports, reason = "each test program uses its own part")]
pub use self::faults::{Faults, Flush, Scope};
use self::leases::FaultyLeases;
use self::sending::Waiting;
pub use self::sending::{Outgoing, Recipient};

/// An adapter with faults. Its clones share them, so a test keeps one clone and gives another to the endpoint.
#[derive(Clone)]
pub struct FaultyAdapter(Arc<Shared>);

struct Shared {
    inner: Box<dyn Adapter>,
    inbound: OnceLock<Inbound>,
    watcher: OnceLock<Watcher>,
    faults: Mutex<Faults>,
    traffic: Mutex<Traffic>,
    waiting: Mutex<Waiting>,
}

type Watcher = Box<dyn Fn(Call<'_>) + Send + Sync>;

/// A call of the node that a test can [watch](FaultyAdapter::watch).
pub enum Call<'a> {
    Send(&'a Outgoing),
    Flush,
    Shutdown,
}

/// The counters of an adapter.
#[derive(Default)]
pub struct Traffic {
    /// The envelopes and the requests about leases, including those that were lost.
    pub requests: usize,
    /// The longest time that an envelope has to wait because of [`FaultyAdapter::slow_down`].
    pub longest_wait: Duration,
    /// The calls of [`Adapter::leases`].
    pub calls_for_leases: usize,
    pub claims: usize,
    pub most_claims_at_once: usize,
    claims_now: usize,
}

impl FaultyAdapter {
    /// Wraps `inner`, without any fault yet.
    pub fn new(inner: impl Adapter) -> Self {
        Self(Arc::new(Shared {
            inner: Box::new(inner),
            inbound: OnceLock::new(),
            watcher: OnceLock::new(),
            faults: Mutex::default(),
            traffic: Mutex::default(),
            waiting: Mutex::default(),
        }))
    }

    /// The faults, which a test may change at any time.
    pub fn faults(&self) -> MutexGuard<'_, Faults> {
        self.0.faults.lock()
    }

    pub fn traffic(&self) -> MutexGuard<'_, Traffic> {
        self.0.traffic.lock()
    }

    /// Where the broker delivers to this node.
    pub fn inbound(&self) -> &Inbound {
        self.0.inbound.get().expect("the adapter has started")
    }

    /// From now on, `watcher` sees each call before a fault hits it.
    pub fn watch(&self, watcher: impl Fn(Call<'_>) + Send + Sync + 'static) {
        assert!(self.0.watcher.set(Box::new(watcher)).is_ok(), "an adapter has one watcher");
    }

    /// While the network is cut, the node's envelopes are lost, and its requests about leases get no answer. The node
    /// still receives, and seems connected.
    pub fn cut(&self, is_cut: bool) {
        let mut faults = self.faults();
        faults.is_mute = is_cut;
        faults.ignores_lease_requests = is_cut;
    }

    /// Takes the node off its hub, and lets it notice that.
    pub fn disconnect(&self) {
        self.faults().seems_disconnected = true;
        self.0.inner.shutdown();
    }

    /// Puts the node back on its hub. Only a `HubNode` can start again.
    pub fn reconnect(&self) {
        self.faults().seems_disconnected = false;
        self.0.inner.start(self.inbound().clone()).expect("the node's name is free");
    }

    fn report(&self, call: Call<'_>) {
        if let Some(watcher) = self.0.watcher.get() {
            watcher(call);
        }
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default method would hide that of the inner adapter")]
impl Adapter for FaultyAdapter {
    fn node_name(&self) -> &str {
        self.0.inner.node_name()
    }

    fn start(&self, inbound: Inbound) -> Result<(), AdapterError> {
        self.0.inbound.get_or_init(|| inbound.clone());
        self.0.inner.start(inbound)
    }

    fn broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.send(Outgoing { to: Recipient::All, topic: topic.into(), envelope })
    }

    fn direct_broadcast(&self, node: &str, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.send(Outgoing { to: Recipient::Node(node.into()), topic: topic.into(), envelope })
    }

    fn topic_broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.send(Outgoing { to: Recipient::Subscribers, topic: topic.into(), envelope })
    }

    fn flush(&self) -> BoxFuture<'_, ()> {
        self.report(Call::Flush);
        let flush = self.faults().flush;
        Box::pin(async move {
            match flush {
                Flush::Prompt => {}
                Flush::Takes(time) => tokio::time::sleep(time).await,
                Flush::Hangs => std::future::pending().await,
            }
            self.release_held();
            self.0.inner.flush().await;
        })
    }

    fn shutdown(&self) {
        self.report(Call::Shutdown);
        self.0.inner.shutdown();
    }

    fn max_envelope_bytes(&self) -> usize {
        self.faults().max_envelope_bytes.unwrap_or_else(|| self.0.inner.max_envelope_bytes())
    }

    fn log(&self, limits: LogLimits) -> Option<Arc<dyn SharedLog>> {
        self.0.inner.log(limits)
    }

    fn leases(&self, duration: Duration) -> Option<Arc<dyn Leases>> {
        self.traffic().calls_for_leases += 1;
        if self.faults().lacks_leases {
            return None;
        }
        Some(Arc::new(FaultyLeases { inner: self.0.inner.leases(duration)?, adapter: self.clone() }))
    }

    fn is_connected(&self) -> bool {
        !self.faults().seems_disconnected && self.0.inner.is_connected()
    }

    fn routes_by_topic(&self) -> bool {
        self.faults().seems_to_route_by_topic || self.0.inner.routes_by_topic()
    }

    fn subscribes_by_topic(&self) -> bool {
        self.faults().seems_to_route_by_topic || self.0.inner.subscribes_by_topic()
    }

    fn subscribe(&self, topic: &str) -> Option<BoxFuture<'static, Result<(), AdapterError>>> {
        self.0.inner.subscribe(topic)
    }

    fn unsubscribe(&self, topic: &str) {
        self.0.inner.unsubscribe(topic);
    }

    fn is_topic_down(&self, topic: &str) -> bool {
        self.0.inner.is_topic_down(topic)
    }

    fn has_messages_in_log(&self) -> bool {
        !self.faults().hides_messages_in_log && self.0.inner.has_messages_in_log()
    }
}

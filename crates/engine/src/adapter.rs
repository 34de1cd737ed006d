//! The [`Adapter`] of NATS, Redis and PostgreSQL. It keeps the settings until the endpoint needs the broker, then
//! creates a [`Link`], and forwards each call to that link.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use wingbeat_channels::hooks::Bridge;
use wingbeat_channels::pubsub::{
    Adapter, AdapterError, BoxFuture, DEFAULT_MAX_ENVELOPE_BYTES, Inbound, Leases, LogLimits, SharedLog,
};

use crate::names::random_node_name;
use crate::unusable::UnusableLog;
use crate::{Calls, Engine, Fault, Link, Outgoing, QueueLimits, Routing};

/// The settings that only one kind of broker has, such as its addresses. From them, the methods of this trait create
/// the engine, the shared log and the leases of an adapter.
pub trait Broker: Send + Sync + 'static {
    /// The code that talks to the broker.
    type Engine: Engine;

    /// See [`Adapter::has_messages_in_log`].
    const HAS_MESSAGES_IN_LOG: bool = false;

    /// Checks the settings and creates the engine, without connecting.
    fn engine(&self, settings: &Settings) -> Result<Self::Engine, Fault>;

    /// See [`Adapter::log`].
    fn log(&self, calls: Calls<Self::Engine>, limits: LogLimits) -> Arc<dyn SharedLog>;

    /// See [`Adapter::leases`].
    fn leases(&self, calls: Calls<Self::Engine>, duration: Duration) -> Arc<dyn Leases>;

    /// The largest envelope that the broker has allowed at the last connection, in bytes.
    fn max_envelope_bytes(_: &Self::Engine) -> usize {
        usize::MAX
    }

    /// The bridge to Phoenix nodes, if the application wants one.
    fn bridge(_: &Arc<Link<Self::Engine>>) -> Option<Box<dyn Bridge>> {
        None
    }
}

/// The settings that every kind of broker has.
#[derive(Debug)]
pub struct Settings {
    /// The name of the cluster, not yet checked.
    pub cluster: String,
    /// The name of this node.
    pub node: String,
    /// Which nodes receive the broadcasts of a topic.
    pub routing: Routing,
    /// The limits of the queue to the broker, if the application has set them.
    pub queue: Option<QueueLimits>,
    /// See [`Adapter::max_envelope_bytes`].
    pub max_envelope_bytes: usize,
    /// How long [`Adapter::start`] waits for the first connection.
    pub connect_timeout: Duration,
}

/// An adapter for the broker `B`.
pub struct BrokerAdapter<B: Broker> {
    /// The settings that every broker has. Changing them has no effect once the adapter has created its `Link`.
    pub settings: Settings,
    /// The settings of this kind of broker. Changing them has no effect once the adapter has created its `Link`.
    pub broker: B,
    link: OnceLock<Arc<Link<B::Engine>>>,
}

impl<B: Broker> BrokerAdapter<B> {
    /// Creates an adapter with the default settings.
    pub fn new(broker: B) -> Self {
        let settings = Settings {
            cluster: "default".into(),
            node: random_node_name(),
            routing: Routing::default(),
            queue: None,
            max_envelope_bytes: DEFAULT_MAX_ENVELOPE_BYTES,
            connect_timeout: Duration::from_secs(5),
        };
        Self { settings, broker, link: OnceLock::new() }
    }

    /// Returns the link, and creates it at the first call. If the settings are wrong, [`Adapter::start`] reports the
    /// error.
    fn try_link(&self) -> Result<&Arc<Link<B::Engine>>, Fault> {
        if let Some(link) = self.link.get() {
            return Ok(link);
        }
        let link = Arc::new(Link::with_limits(self.broker.engine(&self.settings)?, self.settings.queue));
        Ok(self.link.get_or_init(|| link))
    }

    /// Returns the link, and creates it if needed, so that it can record a subscription before the start. An adapter
    /// with wrong settings counts as closed.
    fn link(&self) -> Result<&Link<B::Engine>, AdapterError> {
        self.try_link().map(Arc::as_ref).map_err(|_| AdapterError::Closed)
    }

    /// Returns the link if it exists. A query such as `is_connected` must not create the link, because later changes of
    /// the settings would then have no effect.
    fn existing_link(&self) -> Option<&Link<B::Engine>> {
        self.link.get().map(Arc::as_ref)
    }
}

impl<B: Broker> Adapter for BrokerAdapter<B> {
    fn node_name(&self) -> &str {
        &self.settings.node
    }

    fn start(&self, inbound: Inbound) -> Result<(), AdapterError> {
        let link = self.try_link().map_err(AdapterError::Engine)?;
        if let Some(bridge) = B::bridge(link) {
            inbound.set_bridge(bridge);
        }
        link.start(inbound, self.settings.connect_timeout)
    }

    fn broadcast(&self, _: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.link()?.send(Outgoing { node: None, envelope })
    }

    fn direct_broadcast(&self, node: &str, _: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.link()?.send(Outgoing { node: Some(node.into()), envelope })
    }

    fn shutdown(&self) {
        if let Some(link) = self.existing_link() {
            link.close();
        }
    }

    fn max_envelope_bytes(&self) -> usize {
        let of_broker = self.existing_link().map_or(usize::MAX, |link| B::max_envelope_bytes(link.engine()));
        self.settings.max_envelope_bytes.min(of_broker)
    }

    fn log(&self, limits: LogLimits) -> Option<Arc<dyn SharedLog>> {
        Some(match self.try_link() {
            Ok(link) => link.after_subscriptions(self.broker.log(link.calls(), limits)),
            Err(error) => Arc::new(UnusableLog::new(&error)),
        })
    }

    fn leases(&self, duration: Duration) -> Option<Arc<dyn Leases>> {
        Some(match self.try_link() {
            Ok(link) => {
                link.expect_leases();
                self.broker.leases(link.calls(), duration)
            }
            Err(error) => Arc::new(UnusableLog::new(&error)),
        })
    }

    fn is_connected(&self) -> bool {
        self.existing_link().is_some_and(Link::is_connected)
    }

    fn flush(&self) -> BoxFuture<'_, ()> {
        match self.existing_link() {
            Some(link) => link.flush(),
            None => Box::pin(std::future::ready(())),
        }
    }

    fn topic_broadcast(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        self.link()?.send_to_topic(topic, envelope)
    }

    fn routes_by_topic(&self) -> bool {
        self.settings.routing == Routing::ByTopic
    }

    fn subscribes_by_topic(&self) -> bool {
        self.settings.routing != Routing::AllNodes
    }

    fn subscribe(&self, topic: &str) -> Option<BoxFuture<'static, Result<(), AdapterError>>> {
        self.link().ok()?.subscribe(topic)
    }

    fn unsubscribe(&self, topic: &str) {
        if let Some(link) = self.existing_link() {
            link.unsubscribe(topic);
        }
    }

    fn is_topic_down(&self, topic: &str) -> bool {
        self.existing_link().is_some_and(|link| link.is_topic_down(topic))
    }

    fn has_messages_in_log(&self) -> bool {
        B::HAS_MESSAGES_IN_LOG
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_channels::{Config, Endpoint, not_found};

    use super::*;
    use crate::Cluster;
    use crate::link::tests::NoEngine;

    struct NoBroker;

    impl Broker for NoBroker {
        type Engine = NoEngine;

        fn engine(&self, settings: &Settings) -> Result<NoEngine, Fault> {
            Ok(Cluster::parse(&settings.cluster).map(|_| NoEngine)?)
        }

        fn log(&self, _: Calls<NoEngine>, _: LogLimits) -> Arc<dyn SharedLog> {
            unreachable!("the tests have no histories")
        }

        fn leases(&self, _: Calls<NoEngine>, _: Duration) -> Arc<dyn Leases> {
            unreachable!("the tests have no rooms")
        }
    }

    fn start(adapter: impl Adapter) -> Result<(), String> {
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
        Endpoint::new(config).with_adapter(adapter).start(not_found()).map(drop).map_err(|error| error.to_string())
    }

    #[test]
    fn an_adapter_is_not_closed_before_its_start() {
        let adapter = BrokerAdapter::new(NoBroker);
        assert!(matches!(adapter.broadcast("t", Bytes::new()), Err(AdapterError::Engine(_))));
        assert_eq!(start(adapter), Ok(()));
    }

    #[test]
    fn an_adapter_that_no_endpoint_has_used_starts_after_a_shutdown() {
        let adapter = BrokerAdapter::new(NoBroker);
        adapter.shutdown();
        assert_eq!(start(adapter), Ok(()));
    }

    #[test]
    fn an_adapter_whose_link_was_shut_down_does_not_start() {
        let adapter = BrokerAdapter::new(NoBroker);
        assert!(adapter.subscribe("t").is_none());
        adapter.shutdown();
        assert!(matches!(adapter.broadcast("t", Bytes::new()), Err(AdapterError::Closed)));
        let error = start(adapter).unwrap_err();
        assert!(error.contains("the adapter is closed"), "{error}");
    }

    #[tokio::test]
    async fn a_question_does_not_freeze_the_settings() {
        let mut adapter = BrokerAdapter::new(NoBroker);
        assert!(!adapter.is_connected());
        adapter.flush().await;
        adapter.settings.cluster = "a b".into();
        let error = start(adapter).unwrap_err();
        assert!(error.contains("expected a cluster name"), "{error}");
    }
}

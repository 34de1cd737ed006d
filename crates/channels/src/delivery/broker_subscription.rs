//! Subscribes at the broker to the topics that this node needs. Most brokers ignore these subscriptions, and send all
//! topics to all nodes.

use std::pin::Pin;
use std::sync::Arc;

use wingbeat_phoenix::Topic;

/// The calls to a broker that this folder needs. The methods follow the rules of
/// [`Adapter::subscribe`](crate::Adapter::subscribe).
pub(crate) trait TopicBroker: Send + Sync {
    /// Subscribes this node to `topic` at the broker. If the broker does not have the subscription yet, returns a
    /// future that waits for it.
    fn subscribe(&self, topic: &str) -> Option<Confirmation>;

    /// Ends one call of [`subscribe`](Self::subscribe).
    fn unsubscribe(&self, topic: &str);
}

/// A future that waits for the broker to answer a subscription. It yields `false` if the broker refuses.
pub(crate) type Confirmation = Pin<Box<dyn Future<Output = bool> + Send>>;

/// A guard for one call of [`TopicBroker::subscribe`]. Dropping it unsubscribes. Without a broker it holds `None`.
#[must_use = "dropping a subscription ends it"]
pub(crate) struct BrokerSubscription(Option<(Arc<dyn TopicBroker>, Topic)>);

impl BrokerSubscription {
    /// Subscribes to `topic`. If the broker does not have the subscription yet, also returns a future that waits for
    /// it.
    pub(crate) fn new(broker: Option<Arc<dyn TopicBroker>>, topic: &Topic) -> (Self, Option<Confirmation>) {
        let Some(broker) = broker else { return (Self(None), None) };
        let confirmed = broker.subscribe(topic);
        (Self(Some((broker, topic.clone()))), confirmed)
    }

    /// Consumes the guard without unsubscribing; the caller must call [`TopicBroker::unsubscribe`] later. Storing the
    /// guard would make each channel larger.
    pub(crate) fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for BrokerSubscription {
    fn drop(&mut self) {
        if let Some((broker, topic)) = &self.0 {
            broker.unsubscribe(topic);
        }
    }
}

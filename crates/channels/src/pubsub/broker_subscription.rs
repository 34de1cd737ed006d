//! Tells the adapter which topics this node needs. Most adapters receive all topics, and ignore it.

use std::sync::Arc;

use wingbeat_phoenix::Topic;

use super::PubSub;
use super::adapter::{Adapter, AdapterError, BoxFuture};

/// The broker's answer to a subscription.
type Confirmation = BoxFuture<'static, Result<(), AdapterError>>;

/// One call of [`Adapter::subscribe`]. Dropping this unsubscribes. Without an adapter it is empty.
#[must_use = "dropping a subscription ends it"]
pub(crate) struct BrokerSubscription(Option<(Arc<dyn Adapter>, Topic)>);

impl BrokerSubscription {
    /// Also returns a future if the broker does not have the subscription yet.
    pub(super) fn new(adapter: Option<&Arc<dyn Adapter>>, topic: &Topic) -> (Self, Option<Confirmation>) {
        let Some(adapter) = adapter else { return (Self(None), None) };
        let confirmed = adapter.subscribe(topic);
        (Self(Some((adapter.clone(), topic.clone()))), confirmed)
    }

    /// Lets the subscription last until [`PubSub::unsubscribe_at_broker`], without a value that would make each
    /// channel larger.
    pub(crate) fn keep(mut self) {
        self.0 = None;
    }
}

impl Drop for BrokerSubscription {
    fn drop(&mut self) {
        if let Some((adapter, topic)) = &self.0 {
            adapter.unsubscribe(topic);
        }
    }
}

impl PubSub {
    /// See [`BrokerSubscription::new`].
    pub(crate) fn subscribe_at_broker(&self, topic: &Topic) -> (BrokerSubscription, Option<Confirmation>) {
        BrokerSubscription::new(self.adapter.get(), topic)
    }

    /// Ends a subscription that was [kept](BrokerSubscription::keep).
    pub(crate) fn unsubscribe_at_broker(&self, topic: &Topic) {
        if let Some(adapter) = self.adapter.get() {
            adapter.unsubscribe(topic);
        }
    }
}

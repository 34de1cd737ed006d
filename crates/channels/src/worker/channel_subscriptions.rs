//! The topics that a channel has subscribed to, besides its own. The registry of the channel's worker delivers their
//! broadcasts. This module adds the subscriptions to that registry, and removes them at the latest when the channel
//! ends.

use std::sync::Arc;

use wingbeat_phoenix::Topic;
use wingbeat_transport::SendError;

use super::event::WorkerEvent;
use super::local::LocalDelivery;
use crate::delivery::{BrokerSubscription, Interest, MemberId, TopicBroker};

/// The error returned when a channel can't subscribe to a topic.
#[derive(Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubscribeError {
    /// The channel has reached its [subscription limit](crate::MountOptions::with_max_subscriptions).
    #[error("a channel may have {0} subscriptions, and has them already")]
    TooMany(usize),
    /// The worker has stopped, or its inbox is full.
    #[error("the worker takes no subscription: {0}")]
    Worker(#[from] SendError),
}

wingbeat_base::debug_as_sentence!(SubscribeError);

/// The subscriptions of one channel. Dropping this ends them.
pub(crate) struct ChannelSubscriptions {
    local: Arc<LocalDelivery>,
    broker: Option<Arc<dyn TopicBroker>>,
    me: MemberId,
    subscriptions: Vec<SubscribedTopic>,
}

/// A topic with at least one subscription of the channel.
struct SubscribedTopic {
    topic: Topic,
    /// How often the channel has subscribed. It gets each broadcast that many times.
    copies: usize,
    /// The registry holds a `Weak` of this `Arc`, and delivers only while the `Arc` exists. A subscription therefore
    /// ends even if the event that removes it overtakes the event that adds it.
    wanted: Arc<()>,
    _interest: Interest,
    _at_broker: BrokerSubscription,
}

impl ChannelSubscriptions {
    pub(crate) fn new(local: Arc<LocalDelivery>, broker: Option<Arc<dyn TopicBroker>>, me: MemberId) -> Self {
        Self { local, broker, me, subscriptions: Vec::new() }
    }

    /// Subscribes the channel to `topic`, unless it has `max` subscriptions already. The subscription is active before
    /// the channel's next message is handled.
    pub(crate) fn subscribe(&mut self, topic: Topic, max: usize) -> Result<(), SubscribeError> {
        if self.subscriptions.iter().map(|subscribed| subscribed.copies).sum::<usize>() >= max {
            return Err(SubscribeError::TooMany(max));
        }
        let found = self.subscriptions.iter().position(|subscribed| subscribed.topic == topic);
        let index = found.unwrap_or_else(|| {
            self.subscriptions.push(SubscribedTopic {
                _interest: self.local.context.interests.add(&topic, self.me.connection.worker().index()),
                _at_broker: BrokerSubscription::new(self.broker.clone(), &topic).0,
                topic,
                copies: 0,
                wanted: Arc::new(()),
            });
            self.subscriptions.len() - 1
        });
        let subscribed = &mut self.subscriptions[index];
        let listen = WorkerEvent::Listen(subscribed.topic.clone(), self.me, Arc::downgrade(&subscribed.wanted));
        let listens = self.local.post_for(self.me, listen);
        match listens {
            Ok(()) => subscribed.copies += 1,
            Err(_) if subscribed.copies == 0 => {
                self.subscriptions.swap_remove(index);
            }
            Err(_) => {}
        }
        Ok(listens?)
    }

    /// Ends every subscription to `topic`.
    pub(crate) fn unsubscribe(&mut self, topic: &str) {
        if let Some(index) = self.subscriptions.iter().position(|subscribed| *subscribed.topic == *topic) {
            let subscribed = self.subscriptions.swap_remove(index);
            self.forget(subscribed);
        }
    }

    fn forget(&self, subscribed: SubscribedTopic) {
        let SubscribedTopic { topic, wanted, .. } = subscribed;
        // An error only means that the worker has ended.
        let _ = self.local.post_for(self.me, WorkerEvent::Unlisten(topic, self.me, wanted));
    }
}

impl Drop for ChannelSubscriptions {
    fn drop(&mut self) {
        while let Some(subscribed) = self.subscriptions.pop() {
            self.forget(subscribed);
        }
    }
}

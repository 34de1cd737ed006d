//! The subscriptions of one connection to the topics of its node.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use wingbeat_engine::{Fault, Session, TopicKey};

use crate::feed::{MessageHandler, OrderedSubscription};
use crate::subjects::Subjects;

/// How many of the server's `max_subscriptions` the topics must leave free: one for the reader of the shared log, and
/// one for a topic that the node tries to add and then refuses.
const SPARE_SUBSCRIPTIONS: usize = 2;

/// One subscription for each topic.
#[derive(Clone)]
pub(crate) struct TopicSubscriptions {
    feeds: Arc<Mutex<HashMap<TopicKey, OrderedSubscription>>>,
    deliver: MessageHandler,
}

impl fmt::Debug for TopicSubscriptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Topics").finish_non_exhaustive()
    }
}

impl TopicSubscriptions {
    pub(crate) fn new(session: &Session) -> Self {
        let receiver = session.clone();
        Self { feeds: Arc::default(), deliver: Arc::new(move |message| receiver.deliver(&message.payload)) }
    }

    pub(crate) fn keys(&self) -> Vec<TopicKey> {
        self.feeds.lock().keys().copied().collect()
    }

    /// Subscribes to topics, without waiting for the server. It also adds and removes [`SPARE_SUBSCRIPTIONS`] more
    /// subscriptions, so the server refuses at least one subscription if the topics leave no space for that many.
    pub(crate) async fn add(
        &self,
        client: &async_nats::Client,
        subjects: &Subjects,
        keys: &[TopicKey],
    ) -> Result<(), Fault> {
        for key in keys {
            let feed = OrderedSubscription::new(client.subscribe(subjects.members(*key)).await?, self.deliver.clone());
            self.feeds.lock().insert(*key, feed);
        }
        let mut spares = Vec::new();
        for _ in 0..SPARE_SUBSCRIPTIONS {
            // The spare subscriptions use the topic key 0, to which each connection is already subscribed. So the
            // server need not announce them to the other servers of a NATS cluster.
            spares.push(client.subscribe(subjects.members(TopicKey(0))).await?);
        }
        for mut spare in spares {
            spare.unsubscribe().await?;
        }
        Ok(())
    }

    /// Ends subscriptions. It does not wait for the server.
    pub(crate) async fn remove(&self, keys: &[TopicKey]) -> Result<(), Fault> {
        for key in keys {
            let feed = self.feeds.lock().remove(key);
            if let Some(feed) = feed {
                feed.unsubscribe().await?;
            }
        }
        Ok(())
    }
}

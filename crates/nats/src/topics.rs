//! The subscriptions of one connection to the topics of its node.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use wingbeat_engine::{Fault, Session, TopicChanges, TopicKey};

use crate::feed::{Feed, Handler};
use crate::subjects::Subjects;

/// One subscription for each topic. They end with the session: the client outlives it, and would subscribe again.
#[derive(Clone)]
pub(crate) struct Topics {
    feeds: Arc<Mutex<HashMap<TopicKey, Feed>>>,
    deliver: Handler,
}

impl fmt::Debug for Topics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Topics").finish_non_exhaustive()
    }
}

impl Topics {
    pub(crate) fn new(session: &Session) -> Self {
        let receiver = session.clone();
        let topics =
            Self { feeds: Arc::default(), deliver: Arc::new(move |message| receiver.deliver(&message.payload)) };
        let (session, own) = (session.clone(), topics.clone());
        tokio::spawn(async move {
            session.ended().await;
            own.feeds().clear();
        });
        topics
    }

    /// Passes the changes to the client. It does not wait for the server.
    pub(crate) async fn change(
        &self,
        client: &async_nats::Client,
        subjects: &Subjects,
        changes: &TopicChanges,
    ) -> Result<(), Fault> {
        for key in &changes.removed {
            let feed = self.feeds().remove(key);
            if let Some(feed) = feed {
                feed.unsubscribe().await?;
            }
        }
        for key in &changes.added {
            let feed = Feed::new(client.subscribe(subjects.members(*key)).await?, self.deliver.clone());
            self.feeds().insert(*key, feed);
        }
        Ok(())
    }

    fn feeds(&self) -> MutexGuard<'_, HashMap<TopicKey, Feed>> {
        self.feeds.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

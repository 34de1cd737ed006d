//! Shares the topics of a node between the workers, which join and leave, and the link's thread, which passes the
//! changes to the engine.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::{Notify, watch};
use wingbeat_channels::pubsub::BoxFuture;

use crate::interest::Interest;
use crate::routing::{TopicChanges, TopicKey};
use crate::{ConnectError, Engine};

/// Each connection subscribes to this key. So a missing permission shows when the node connects, not at the first join.
const PROBE: TopicKey = TopicKey(0);

/// The subscriptions of a link that does not receive all broadcasts.
#[derive(Debug)]
pub(crate) struct Subscriptions {
    interest: Mutex<Interest>,
    changed: Notify,
    /// The number of the latest round that has ended.
    ended: watch::Sender<u64>,
}

impl Subscriptions {
    pub(crate) fn new() -> Self {
        let mut interest = Interest::default();
        interest.add(PROBE);
        Self { interest: Mutex::new(interest), changed: Notify::new(), ended: watch::Sender::new(0) }
    }

    /// Adds a user of a topic. The future ends when the engine has the subscription, or is unreachable.
    pub(crate) fn add(&self, key: TopicKey) -> Option<BoxFuture<'static, ()>> {
        self.change(|interest| interest.add(key)).map(|round| self.wait_for(round))
    }

    pub(crate) fn remove(&self, key: TopicKey) {
        self.change(|interest| interest.remove(key));
    }

    pub(crate) fn handle_unsubscribed(&self, key: TopicKey) {
        self.change(|interest| interest.handle_unsubscribed(key));
    }

    /// Waits until the engine has all changes so far, or is unreachable.
    pub(crate) async fn flush(&self) {
        let round = self.lock().last_round();
        if let Some(round) = round {
            self.wait_for(round).await;
        }
    }

    /// Subscribes a new connection to all topics.
    pub(crate) async fn restore<E: Engine>(&self, engine: &E, connection: &E::Connection) -> Result<(), ConnectError> {
        self.lock().handle_new_connection();
        // Joins do not wait for the first round: it can be long, and may fail at each attempt. The second round has
        // their topics.
        for is_last in [false, true] {
            if is_last {
                self.lock().handle_connected();
            }
            let changes = self.lock().begin_round();
            engine.subscribe(connection, &changes).await?;
            self.end_round(Interest::end_round);
        }
        Ok(())
    }

    /// Passes changes to the engine until that fails.
    pub(crate) async fn follow<E: Engine>(&self, engine: &E, connection: &E::Connection) -> ConnectError {
        loop {
            self.changed.notified().await;
            let topics = self.lock().take_lost();
            if topics > 0 {
                tracing::warn!(
                    topics,
                    "{} has ended subscriptions; broadcasts may be lost, subscribing again",
                    E::NAME
                );
            }
            let changes = self.lock().begin_round();
            if changes != TopicChanges::default()
                && let Err(error) = engine.subscribe(connection, &changes).await
            {
                return error;
            }
            self.end_round(Interest::end_round);
        }
    }

    /// Lets all joins go on without their subscriptions, until the next [`restore`](Self::restore).
    pub(crate) fn handle_disconnected(&self) {
        self.end_round(Interest::handle_disconnected);
    }

    fn end_round(&self, end: fn(&mut Interest) -> u64) {
        let round = end(&mut self.lock());
        self.ended.send_replace(round);
    }

    /// Changes the topics, and wakes the link's thread if it needs to begin a round.
    fn change<T>(&self, change: impl FnOnce(&mut Interest) -> T) -> T {
        let mut interest = self.lock();
        let had_changes = interest.has_changes();
        let result = change(&mut interest);
        let is_first = !had_changes && interest.has_changes();
        drop(interest);
        if is_first {
            self.changed.notify_one();
        }
        result
    }

    fn wait_for(&self, round: u64) -> BoxFuture<'static, ()> {
        let mut ended = self.ended.subscribe();
        Box::pin(async move {
            // An error means that the link was dropped.
            let _ = ended.wait_for(|ended| *ended >= round).await;
        })
    }

    fn lock(&self) -> MutexGuard<'_, Interest> {
        self.interest.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

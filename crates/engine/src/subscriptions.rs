//! Shares the topics of a node between the workers, which join and leave, and the link's thread, which passes the
//! changes to the broker.
//!
//! The changes go to the broker in numbered batches, called *rounds*. `interest.rs` decides what each round contains.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};
use wingbeat_channels::pubsub::{AdapterError, BoxFuture};

use crate::interest::TopicInterest;
use crate::routing::{TopicChanges, TopicKey};
use crate::{ConnectError, Engine};

/// A topic key to which each connection subscribes as a test. A missing permission then shows when the node connects,
/// and not at the first join.
const PROBE: TopicKey = TopicKey(0);

/// How long after the broker has refused a subscription the link tries again, for the topics that still have members or
/// subscribers.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The shortest time between two log lines about refusals.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The subscriptions of a link that does not receive all broadcasts.
#[derive(Debug)]
pub(crate) struct Subscriptions {
    interest: Mutex<TopicInterest>,
    changed: Notify,
    /// The number of the latest round of subscription changes that has ended.
    ended: watch::Sender<u64>,
    /// The latest round of changes with a subscription whose subscriber is not waiting for it. Later broadcasts wait
    /// for this round.
    unawaited: AtomicU64,
}

/// A guard for one subscriber's wait until the broker has its subscription. If the guard is dropped before that, later
/// broadcasts wait for the subscription instead.
struct SubscriptionWait {
    subscriptions: Weak<Subscriptions>,
    round: u64,
}

impl SubscriptionWait {
    fn is_refused(&self, key: TopicKey) -> bool {
        self.subscriptions
            .upgrade()
            .is_some_and(|subscriptions| subscriptions.interest.lock().is_refused(key, self.round))
    }
}

impl Drop for SubscriptionWait {
    fn drop(&mut self) {
        if let Some(subscriptions) = self.subscriptions.upgrade() {
            subscriptions.unawaited.fetch_max(self.round, Ordering::Relaxed);
        }
    }
}

impl Subscriptions {
    pub(crate) fn new() -> Self {
        let mut interest = TopicInterest::default();
        interest.add(PROBE);
        let ended = watch::Sender::new(0);
        let unawaited = AtomicU64::new(0);
        Self { interest: Mutex::new(interest), changed: Notify::new(), ended, unawaited }
    }

    /// Adds a member or subscriber of a topic. The future ends when the broker has the subscription, refuses it, or is
    /// unreachable.
    pub(crate) fn add(self: &Arc<Self>, key: TopicKey) -> Option<BoxFuture<'static, Result<(), AdapterError>>> {
        let round = self.change(|interest| interest.add(key))?;
        let ended = self.wait_for(round);
        let waiting = SubscriptionWait { subscriptions: Arc::downgrade(self), round };
        Some(Box::pin(async move {
            ended.await;
            if waiting.is_refused(key) {
                return Err(AdapterError::Engine("the broker has refused the subscription".into()));
            }
            Ok(())
        }))
    }

    pub(crate) fn handle_refused(&self, keys: &[TopicKey]) {
        let mut interest = self.interest.lock();
        for key in keys {
            interest.handle_refused(*key);
        }
    }

    /// Waits until the broker has all changes so far, or is unreachable.
    pub(crate) async fn flush(&self) {
        let round = self.interest.lock().last_round();
        if let Some(round) = round {
            self.wait_for(round).await;
        }
    }

    /// Waits until the broker has the subscriptions whose subscribers do not wait for them, or until it is unreachable.
    ///
    /// Call this before a broadcast is sent: code that subscribes and then broadcasts a request must not miss the
    /// answer. A join waits for its own subscription, so joins delay no broadcast.
    pub(crate) async fn wait_for_unawaited(&self) {
        let round = self.unawaited.load(Ordering::Relaxed);
        if round > *self.ended.borrow() {
            self.wait_for(round).await;
        }
    }

    /// Subscribes a new connection to all topics.
    pub(crate) async fn restore<E: Engine>(&self, engine: &E, connection: &E::Connection) -> Result<(), ConnectError> {
        self.interest.lock().handle_new_connection();
        // There are two rounds of changes. Joins do not wait for the first round, because it can be long, and may fail
        // at each attempt. The second round subscribes to the topics that were joined meanwhile.
        for is_last in [false, true] {
            if is_last {
                self.interest.lock().handle_connected();
            }
            let changes = self.interest.lock().begin_round();
            engine.subscribe(connection, &changes).await?;
            self.end_round(TopicInterest::end_round);
        }
        Ok(())
    }

    /// Passes each change of the subscriptions to the broker. Returns only if the broker fails, with the error.
    pub(crate) async fn follow<E: Engine>(&self, engine: &E, connection: &E::Connection) -> ConnectError {
        let mut retry_at = None;
        let mut log_at = Instant::now();
        loop {
            let refusals = self.interest.lock().refusals();
            if refusals == 0 {
                self.changed.notified().await;
            } else {
                if Instant::now() >= log_at {
                    log_at = Instant::now() + LOG_INTERVAL;
                    log_refusals::<E>(refusals);
                }
                // Wait for a change, but only until the refused topics are due for another attempt.
                let due = *retry_at.get_or_insert_with(|| Instant::now() + RETRY_DELAY);
                let _ = timeout_at(due, self.changed.notified()).await;
                if retry_at.take_if(|due| Instant::now() >= *due).is_some() {
                    self.interest.lock().retry_refused();
                }
            }
            self.log_lost::<E>();

            let changes = self.interest.lock().begin_round();
            if changes != TopicChanges::default()
                && let Err(error) = engine.subscribe(connection, &changes).await
            {
                return error;
            }
            self.end_round(TopicInterest::end_round);
        }
    }

    /// Logs how many subscriptions the broker has ended by itself since the last call, if any.
    fn log_lost<E: Engine>(&self) {
        let topics = self.interest.lock().take_lost();
        if topics > 0 {
            tracing::warn!(topics, "{} has ended subscriptions; broadcasts may be lost, subscribing again", E::NAME);
        }
    }

    /// Handles a lost connection: until the next [`restore`](Self::restore), no join waits for its subscription at the
    /// broker.
    pub(crate) fn handle_disconnected(&self) {
        self.end_round(TopicInterest::handle_disconnected);
    }

    fn end_round(&self, end: fn(&mut TopicInterest) -> u64) {
        let round = end(&mut self.interest.lock());
        self.ended.send_replace(round);
    }

    /// Applies `change` to the topics in use. Wakes the link's thread if the broker's subscriptions now need an update.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut TopicInterest) -> T) -> T {
        let mut interest = self.interest.lock();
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
}

fn log_refusals<E: Engine>(refusals: usize) {
    tracing::error!(
        refusals,
        "{} refuses subscriptions: joins of new topics fail, and refused topics miss the broadcasts of other nodes; \
         raise its limit of subscriptions",
        E::NAME
    );
}

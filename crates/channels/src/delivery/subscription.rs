//! Subscriptions of tasks. Each has a bounded queue, which the sender of a broadcast fills. A full queue drops its
//! oldest broadcasts, so a slow task never blocks a sender. A shutdown ends all subscriptions.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fmt;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, Waker};

use futures_util::{Stream, StreamExt as _};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;
use wingbeat_phoenix::Topic;
use wingbeat_transport::workers::Workers;

use super::broadcast::{Broadcast, SubscriberId};
use super::broker_subscription::TopicBroker;

/// The number of broadcasts that may wait for one subscription. Beyond it the oldest are dropped.
const MAX_MESSAGES: usize = 1024;

/// The size of the broadcasts that may wait for one subscription: topics, events and payloads, in bytes. Beyond it the
/// oldest are dropped, but one broadcast of any size may always wait.
const MAX_BYTES: usize = 16 << 20;

/// Receives a topic's broadcasts outside a channel, such as in a background task, an HTTP handler or a test.
///
/// ```
/// use wingbeat_channels::{EndpointHandle, Lagged};
///
/// async fn print_orders(endpoint: EndpointHandle) {
///     let mut orders = endpoint.subscribe("orders");
///     while let Some(next) = orders.recv().await {
///         match next {
///             Ok(broadcast) => println!("{}", broadcast.event()),
///             Err(Lagged(count)) => println!("missed {count} broadcasts"),
///         }
///     }
///     println!("the server is shutting down");
/// }
/// ```
///
/// Create one with [`EndpointHandle::subscribe`](crate::EndpointHandle::subscribe), and drop it to unsubscribe. A
/// subscription is also a [`Stream`] of the same items that [`recv`](Self::recv) returns.
///
/// A subscription buffers up to 1,024 broadcasts or 16 MiB. When the buffer is full, it drops the oldest broadcasts,
/// and `recv` reports how many were dropped.
///
/// # Shutdown
/// During a drain or shutdown, a subscription receives broadcasts until the connections have closed and the last
/// callbacks of their channels have finished, including `terminate`. It then returns the ones in its buffer, and ends.
/// A subscription that you create after that point ends immediately. So neither a task nor an HTTP response that waits
/// on a subscription delays the shutdown.
///
/// A subscription doesn't wait for tasks or rooms that are still finishing, so it can miss their last broadcasts.
///
/// # Send only the newest message
/// This task throttles a busy topic by forwarding only its newest broadcast every 2 seconds. Spawn it on each node. It
/// uses `local_broadcast` so that clients don't receive a copy from every node.
///
/// ```
/// use std::time::Duration;
/// use wingbeat_channels::EndpointHandle;
///
/// async fn send_newest(endpoint: EndpointHandle) {
///     let mut feed = endpoint.subscribe("feed");
///     let mut timer = tokio::time::interval(Duration::from_secs(2));
///     let mut newest = None;
///     loop {
///         tokio::select! {
///             price = feed.recv() => match price {
///                 Some(price) => newest = price.ok(),
///                 None => return,
///             },
///             _ = timer.tick() => if let Some(price) = newest.take() {
///                 let payload = price.payload().clone();
///                 let _ = endpoint.local_broadcast("prices", price.event(), payload);
///             },
///         }
///     }
/// }
/// ```
pub struct Subscription {
    subscribers: Arc<Subscribers>,
    topic: Topic,
    id: u64,
    queue: Arc<SubscriptionQueue>,
    /// A subscription keeps the workers of a service running if its `EndpointHandle` does.
    _hold: Option<Arc<OnceLock<Workers>>>,
}

/// The error returned when a subscription has fallen behind. It holds the number of broadcasts that were dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} broadcasts were lost: the subscription did not keep up")]
pub struct Lagged(pub u64);

impl Subscription {
    pub(crate) fn new(subscribers: Arc<Subscribers>, topic: Topic) -> Self {
        let queue = Arc::new(SubscriptionQueue { waiting: Mutex::default() });
        let id = subscribers.insert(&topic, queue.clone());
        Self { subscribers, topic, id, queue, _hold: None }
    }

    pub(crate) fn with_hold(mut self, hold: Option<Arc<OnceLock<Workers>>>) -> Self {
        self._hold = hold;
        self
    }

    /// Returns the topic of the subscription.
    pub fn topic(&self) -> &Topic {
        &self.topic
    }

    /// Waits for the next broadcast. Returns `None` once the server has [shut down](Self#shutdown) and the buffer is
    /// empty.
    ///
    /// Broadcasts from one sender arrive in order. This method is cancel-safe.
    ///
    /// # Errors
    /// Returns [`Lagged`] if broadcasts were dropped. The next call returns the oldest remaining broadcast.
    pub async fn recv(&mut self) -> Option<Result<Broadcast, Lagged>> {
        self.next().await
    }

    /// Returns the next broadcast if one is available, without waiting.
    ///
    /// # Errors
    /// Returns the same errors as [`recv`](Self::recv).
    pub fn try_recv(&mut self) -> Result<Option<Broadcast>, Lagged> {
        self.queue.with(QueuedBroadcasts::pop).transpose()
    }
}

impl Stream for Subscription {
    type Item = Result<Broadcast, Lagged>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.queue.with(|waiting| match waiting.pop() {
            Some(next) => Poll::Ready(Some(next)),
            None if waiting.has_ended => Poll::Ready(None),
            None => {
                waiting.waker = Some(cx.waker().clone());
                Poll::Pending
            }
        })
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.subscribers.remove(&self.topic, self.id);
    }
}

impl From<&Subscription> for SubscriberId {
    fn from(subscription: &Subscription) -> Self {
        Self::task(subscription.id)
    }
}

impl fmt::Debug for Subscription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscription").field("topic", &self.topic.as_str()).finish_non_exhaustive()
    }
}

/// The queue of one subscription.
struct SubscriptionQueue {
    waiting: Mutex<QueuedBroadcasts>,
}

#[derive(Default)]
struct QueuedBroadcasts {
    broadcasts: VecDeque<Broadcast>,
    bytes: usize,
    lost: u64,
    waker: Option<Waker>,
    /// An ended queue takes no more broadcasts. Otherwise, a busy topic could keep a slow task reading forever.
    has_ended: bool,
}

impl SubscriptionQueue {
    fn with<R>(&self, change: impl FnOnce(&mut QueuedBroadcasts) -> R) -> R {
        change(&mut self.waiting.lock())
    }

    fn push(&self, broadcast: &Broadcast) {
        self.change_and_wake(|waiting| waiting.push(broadcast.clone()));
    }

    fn end(&self) {
        self.change_and_wake(|waiting| waiting.has_ended = true);
    }

    fn change_and_wake(&self, change: impl FnOnce(&mut QueuedBroadcasts)) {
        let waker = self.with(|waiting| {
            change(waiting);
            waiting.waker.take()
        });
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

impl QueuedBroadcasts {
    fn push(&mut self, broadcast: Broadcast) {
        if self.has_ended {
            return;
        }
        self.bytes += broadcast.len();
        self.broadcasts.push_back(broadcast);
        while self.broadcasts.len() > MAX_MESSAGES || (self.bytes > MAX_BYTES && self.broadcasts.len() > 1) {
            let Some(oldest) = self.broadcasts.pop_front() else { break };
            self.bytes -= oldest.len();
            self.lost += 1;
        }
    }

    fn pop(&mut self) -> Option<Result<Broadcast, Lagged>> {
        if self.lost > 0 {
            return Some(Err(Lagged(std::mem::take(&mut self.lost))));
        }
        let next = self.broadcasts.pop_front()?;
        self.bytes -= next.len();
        Some(Ok(next))
    }
}

/// All subscriptions of tasks. If `count` is 0, a broadcast does not take the lock.
#[derive(Default)]
pub(crate) struct Subscribers {
    count: AtomicUsize,
    table: RwLock<SubscriptionTable>,
    /// Has one receiver for each [`SubscriptionsGuard`].
    guards: watch::Sender<()>,
}

/// Keeps a shutdown from ending the subscriptions, because a channel's callback may still broadcast.
#[derive(Clone)]
pub(crate) struct SubscriptionsGuard {
    _receiver: watch::Receiver<()>,
}

#[derive(Default)]
struct SubscriptionTable {
    ids: u64,
    /// The queues by topic and subscription id. Ids ascend, so the oldest subscription gets a broadcast first.
    topics: HashMap<Topic, BTreeMap<u64, Arc<SubscriptionQueue>>>,
    /// The broker, at which the node has one subscription for each of `topics`. The reference is weak to avoid a cycle:
    /// the broker delivers to this table.
    broker: Option<Weak<dyn TopicBroker>>,
    /// Whether the server has shut down, so that new subscriptions end at once.
    has_ended: bool,
}

impl SubscriptionTable {
    fn broker(&self) -> Option<Arc<dyn TopicBroker>> {
        self.broker.as_ref()?.upgrade()
    }
}

impl Subscribers {
    /// Sets the broker, and subscribes there to all current topics. An application may subscribe before it sets the
    /// adapter.
    pub(crate) fn set_broker(&self, broker: &Arc<dyn TopicBroker>) {
        let mut table = self.table.write();
        for topic in table.topics.keys() {
            // Nobody waits for the broker's confirmation.
            drop(broker.subscribe(topic));
        }
        table.broker = Some(Arc::downgrade(broker));
    }

    pub(crate) fn guard(&self) -> SubscriptionsGuard {
        SubscriptionsGuard { _receiver: self.guards.subscribe() }
    }

    /// Returns a task that ends all subscriptions once `workers` have closed their connections and no guard is left. It
    /// also ends them if it is dropped, which happens when its worker stops without a shutdown.
    pub(crate) fn end_at_shutdown(self: &Arc<Self>, workers: Workers) -> impl Future<Output = ()> + use<> {
        let ending = EndOnDrop(self.clone());
        async move {
            workers.closed().await;
            ending.0.guards.closed().await;
            drop(ending);
        }
    }

    fn insert(&self, topic: &Topic, queue: Arc<SubscriptionQueue>) -> u64 {
        let mut table = self.table.write();
        table.ids += 1;
        let id = table.ids;
        if table.has_ended {
            queue.end();
            return id;
        }
        if let Some(broker) = table.broker()
            && !table.topics.contains_key(topic)
        {
            drop(broker.subscribe(topic));
        }
        table.topics.entry(topic.clone()).or_default().insert(id, queue);
        self.count.fetch_add(1, Ordering::Release);
        id
    }

    fn remove(&self, topic: &Topic, id: u64) {
        let mut table = self.table.write();
        let Some(queues) = table.topics.get_mut(topic) else { return };
        if queues.remove(&id).is_some() {
            self.count.fetch_sub(1, Ordering::Release);
        }
        if queues.is_empty() {
            table.topics.remove(topic);
            if let Some(broker) = table.broker() {
                broker.unsubscribe(topic);
            }
        }
    }

    pub(crate) fn has(&self, topic: &str) -> bool {
        self.table.read().topics.contains_key(topic)
    }

    /// Adds `broadcast` to the queues of its topic's subscriptions.
    pub(crate) fn enqueue(&self, broadcast: &Broadcast) {
        if self.count.load(Ordering::Acquire) == 0 {
            return;
        }
        let table = self.table.read();
        let Some(queues) = table.topics.get(broadcast.topic()) else { return };
        for (id, queue) in queues {
            if !broadcast.is_not_for(SubscriberId::task(*id)) {
                queue.push(broadcast);
            }
        }
    }

    /// The number of subscriptions for each topic.
    pub(crate) fn counts(&self) -> Vec<(Topic, usize)> {
        let table = self.table.read();
        table.topics.iter().map(|(topic, queues)| (topic.clone(), queues.len())).collect()
    }
}

/// Ends all current and later subscriptions when it is dropped.
struct EndOnDrop(Arc<Subscribers>);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        let mut table = self.0.table.write();
        table.has_ended = true;
        for queue in table.topics.values().flat_map(BTreeMap::values) {
            queue.end();
        }
    }
}

impl fmt::Debug for Subscribers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscribers").field("count", &self.count).finish_non_exhaustive()
    }
}

//! Subscriptions of tasks. Each has a bounded queue, which the sender of a broadcast fills. A full queue drops its
//! oldest broadcasts, so a slow task never blocks a sender.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::fmt;
use std::future::poll_fn;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll, Waker};

use parking_lot::{Mutex, RwLock};
use wingbeat_phoenix::Topic;
use wingbeat_transport::hooks::note_endless_wait;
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
/// Create one with [`EndpointHandle::subscribe`](crate::EndpointHandle::subscribe), and drop it to unsubscribe.
///
/// A subscription buffers up to 1,024 broadcasts or 16 MiB. When the buffer is full, it drops the oldest broadcasts,
/// and [`recv`](Self::recv) reports how many were dropped.
///
/// # Streaming a subscription in an HTTP response
/// A subscription never ends on its own, so it keeps receiving broadcasts during a drain. If a response body waits
/// directly on a subscription, Wingbeat's server ends the response once the drain has closed the connections.
///
/// If you use another HTTP server, or if a task forwards the broadcasts to the body through a queue, end the response
/// yourself when [`Workers::closed`](wingbeat_transport::workers::Workers::closed) returns. Otherwise, the response
/// delays the drain.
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
///             price = feed.recv() => newest = price.ok(),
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

    /// Waits for the next broadcast.
    ///
    /// Broadcasts from one sender arrive in order. This method is cancel-safe.
    ///
    /// # Errors
    /// Returns [`Lagged`] if broadcasts were dropped. The next call returns the oldest remaining broadcast.
    pub async fn recv(&mut self) -> Result<Broadcast, Lagged> {
        poll_fn(|cx| self.poll_recv(cx)).await
    }

    /// Polls for the next broadcast. See [`recv`](Self::recv).
    ///
    /// To turn a subscription into an endless stream, call this from `futures::stream::poll_fn`.
    pub fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Result<Broadcast, Lagged>> {
        self.queue.with(|waiting| match waiting.pop() {
            Some(next) => Poll::Ready(next),
            None => {
                waiting.waker = Some(cx.waker().clone());
                note_endless_wait();
                Poll::Pending
            }
        })
    }

    /// Returns the next broadcast if one is available, without waiting.
    ///
    /// # Errors
    /// Returns the same errors as [`recv`](Self::recv).
    pub fn try_recv(&mut self) -> Result<Option<Broadcast>, Lagged> {
        self.queue.with(QueuedBroadcasts::pop).transpose()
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
}

impl SubscriptionQueue {
    fn with<R>(&self, change: impl FnOnce(&mut QueuedBroadcasts) -> R) -> R {
        change(&mut self.waiting.lock())
    }

    fn push(&self, broadcast: &Broadcast) {
        let waker = self.with(|waiting| {
            waiting.push(broadcast.clone());
            waiting.waker.take()
        });
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

impl QueuedBroadcasts {
    fn push(&mut self, broadcast: Broadcast) {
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
}

#[derive(Default)]
struct SubscriptionTable {
    ids: u64,
    /// The queues by topic and subscription id. Ids ascend, so the oldest subscription gets a broadcast first.
    topics: HashMap<Topic, BTreeMap<u64, Arc<SubscriptionQueue>>>,
    /// The broker, at which the node has one subscription for each of `topics`. The reference is weak to avoid a cycle:
    /// the broker delivers to this table.
    broker: Option<Weak<dyn TopicBroker>>,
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

    fn insert(&self, topic: &Topic, queue: Arc<SubscriptionQueue>) -> u64 {
        let mut table = self.table.write();
        table.ids += 1;
        let id = table.ids;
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

impl fmt::Debug for Subscribers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Subscribers").field("count", &self.count).finish_non_exhaustive()
    }
}

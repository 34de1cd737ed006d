//! The endpoint's interface to a broker: it queues broadcasts, and makes other requests over the same connection.
//! Workers use [`Link`], so none of its functions blocks, except [`Link::start`], which waits for the first connection.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, Inbound, SharedLog};

use crate::Engine;
use crate::ordered_log::OrderedLog;
use crate::outbox::{LinkOutbox, NotConnected, OutboxReceiver, OutboxState, QueueLimits};
use crate::packet::Outgoing;
use crate::routing::{Routing, TopicKey};
use crate::session::{Fault, LinkDriver, LinkOutage};
use crate::subscriptions::Subscriptions;

/// The connection of one node to its broker. A thread of its own maintains it. Dropping the link closes it.
#[derive(Debug)]
pub struct Link<E: Engine> {
    shared: Arc<LinkState<E>>,
    /// The receiving half of the queue, until the thread takes it.
    receiver: Mutex<Option<OutboxReceiver>>,
}

/// The state that a link shares with its thread and its `Calls`.
#[derive(Debug)]
pub(crate) struct LinkState<E: Engine> {
    pub(crate) engine: E,
    pub(crate) outbox: LinkOutbox,
    /// `None` if the node receives all broadcasts.
    pub(crate) subscriptions: Option<Arc<Subscriptions>>,
    pub(crate) closed: watch::Sender<bool>,
    pub(crate) has_leases: AtomicBool,
    /// `None` while the broker is not connected.
    current: watch::Sender<Option<OpenConnection<E::Connection>>>,
}

/// The open connection, and the runtime that its calls must run in.
#[derive(Clone, Debug)]
pub(crate) struct OpenConnection<C> {
    connection: Arc<C>,
    runtime: Handle,
}

impl<C> OpenConnection<C> {
    /// Must be called in the connection's runtime, because it stores the handle of the current runtime.
    pub(crate) fn new(connection: C) -> Self {
        Self { connection: Arc::new(connection), runtime: Handle::current() }
    }
}

impl<E: Engine> LinkState<E> {
    pub(crate) fn set_current(&self, current: Option<OpenConnection<E::Connection>>) {
        let is_open = current.is_some();
        if !is_open && let Some(subscriptions) = &self.subscriptions {
            subscriptions.handle_disconnected();
        }
        // The queue is open only while there is a connection. Otherwise `flush` would not wait for a broadcast that is
        // already queued, and a link that reports no connection would accept a broadcast.
        if !is_open {
            self.outbox.set_open(false);
        }
        self.current.send_replace(current);
        self.outbox.set_open(is_open);
    }

    fn is_down(&self, key: TopicKey) -> bool {
        self.current.borrow().as_ref().is_some_and(|open| self.engine.is_topic_down(&open.connection, key))
    }
}

impl<E: Engine> Link<E> {
    /// Creates a link. It connects when it [starts](Self::start).
    #[must_use]
    pub fn new(engine: E, limits: QueueLimits) -> Self {
        Self::with_limits(engine, Some(limits))
    }

    /// As [`new`](Self::new). Without `limits`, the queue follows the memory of the server.
    pub(crate) fn with_limits(engine: E, limits: Option<QueueLimits>) -> Self {
        let (outbox, receiver) = LinkOutbox::new(limits);
        let subscriptions = (engine.routing() != Routing::AllNodes).then(|| Arc::new(Subscriptions::new()));
        let closed = watch::Sender::new(false);
        let current = watch::Sender::new(None);
        let shared = LinkState { engine, outbox, subscriptions, closed, has_leases: false.into(), current };
        Self { shared: Arc::new(shared), receiver: Mutex::new(Some(receiver)) }
    }

    /// Starts the thread, which connects. Waits for the first attempt, at most for `patience`, because an endpoint
    /// should not serve before it receives the broadcasts of other nodes. If the attempt fails, the endpoint serves
    /// without them, and the link tries again.
    ///
    /// # Errors
    /// The link was started or closed before, or the thread cannot be created.
    pub fn start(&self, inbound: Inbound, patience: Duration) -> Result<(), AdapterError> {
        let receiver = self.receiver.lock().take();
        let Some(receiver) = receiver else { return Err(AdapterError::Closed) };
        if self.shared.outbox.state() == OutboxState::Closed {
            return Err(AdapterError::Closed);
        }

        self.shared.outbox.count_in(inbound.memory());
        let driver = LinkDriver { shared: self.shared.clone(), receiver, inbound, outage: LinkOutage::default() };
        let (attempt_sender, first_attempt) = mpsc::sync_channel(1);
        let attempted = move || {
            // Only the first attempt is awaited, so it does not matter that later signals fail.
            let _ = attempt_sender.try_send(());
        };
        let thread = thread::Builder::new().name(format!("wingbeat-{}", E::NAME.to_lowercase()));
        thread.spawn(move || driver.run(attempted)).map_err(|error| AdapterError::Engine(error.into()))?;
        if let Err(mpsc::RecvTimeoutError::Timeout) = first_attempt.recv_timeout(patience) {
            tracing::warn!("{} has not answered within {patience:?}; serving without other nodes", E::NAME);
        }
        Ok(())
    }

    /// Queues a broadcast for the broker. Never blocks.
    ///
    /// # Errors
    /// The broker cannot be reached, the queue is full, or the link is closed. No other node receives the broadcast.
    pub fn send(&self, message: Outgoing) -> Result<(), AdapterError> {
        self.shared.outbox.push(None, message, E::NAME)
    }

    /// Queues a broadcast for the nodes that the [routing](Engine::routing) selects for `topic`. Never blocks.
    ///
    /// # Errors
    /// As [`send`](Self::send).
    pub fn send_to_topic(&self, topic: &str, envelope: Bytes) -> Result<(), AdapterError> {
        let key = self.route(topic);
        if key.is_some_and(|key| self.shared.is_down(key)) {
            return Err(AdapterError::Engine(Box::new(NotConnected("the shard of this topic"))));
        }
        self.shared.outbox.push(key, Outgoing { node: None, envelope }, E::NAME)
    }

    /// Implements `Adapter::is_topic_down`.
    pub(crate) fn is_topic_down(&self, topic: &str) -> bool {
        self.route(topic).is_some_and(|key| self.shared.is_down(key))
    }

    /// The routing key of `topic`. `None` if its broadcasts go to all nodes.
    fn route(&self, topic: &str) -> Option<TopicKey> {
        (self.shared.engine.routing() == Routing::ByTopic).then(|| TopicKey::of(topic))
    }

    /// Queues a packet for [`Engine::send_foreign`]. Never blocks.
    pub fn send_foreign(&self, packet: Bytes) -> Result<(), AdapterError> {
        self.shared.outbox.push_foreign(packet, E::NAME)
    }

    /// Implements [`Adapter::subscribe`](wingbeat_channels::pubsub::Adapter::subscribe). Never blocks.
    #[must_use]
    pub fn subscribe(&self, topic: &str) -> Option<BoxFuture<'static, Result<(), AdapterError>>> {
        self.shared.subscriptions.as_ref()?.add(TopicKey::of(topic))
    }

    /// Ends one call of [`subscribe`](Self::subscribe). Never blocks.
    pub fn unsubscribe(&self, topic: &str) {
        if let Some(subscriptions) = &self.shared.subscriptions {
            let key = TopicKey::of(topic);
            subscriptions.change(|interest| interest.remove(key));
        }
    }

    /// Waits until the broker has all earlier broadcasts and subscriptions, or cannot be reached.
    pub fn flush(&self) -> BoxFuture<'static, ()> {
        let shared = self.shared.clone();
        Box::pin(async move {
            if let Some(subscriptions) = &shared.subscriptions {
                subscriptions.flush().await;
            }
            let mut current = shared.current.subscribe();
            let flushed = async {
                match shared.outbox.flush() {
                    Some(flushed) => {
                        let _ = flushed.await;
                    }
                    // The queue is closed, but its last batch may still be on its way. The other branch of the
                    // `select!` below waits for the end of the connection.
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = flushed => {}
                _ = current.wait_for(Option::is_none) => {}
            }
        })
    }

    /// Whether the broker is connected. Unless the link is closed, it then accepts broadcasts.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        // Both checks are needed, because `set_current` sets the connection before it opens the queue.
        self.shared.outbox.state() != OutboxState::Disconnected && self.shared.current.borrow().is_some()
    }

    /// Closes the link: it accepts and delivers no more broadcasts. It still sends its queue, for up to two seconds.
    /// Does not block.
    pub fn close(&self) {
        self.shared.outbox.close();
        self.shared.closed.send_replace(true);
    }

    /// Wraps `log` so that each append waits until the broker has this node's earlier subscriptions, as the broadcasts
    /// of this link do.
    pub(crate) fn after_subscriptions(&self, log: Arc<dyn SharedLog>) -> Arc<dyn SharedLog> {
        match self.shared.subscriptions.clone() {
            Some(subscriptions) => Arc::new(OrderedLog { log, subscriptions }),
            None => log,
        }
    }

    /// Records that the node uses leases, so that the engine opens a separate connection for them whenever it connects
    /// from now on.
    pub(crate) fn expect_leases(&self) {
        self.shared.has_leases.store(true, Ordering::Relaxed);
    }

    pub(crate) fn engine(&self) -> &E {
        &self.shared.engine
    }

    /// Returns a handle for other requests to the broker, such as those of the shared log.
    #[must_use]
    pub fn calls(&self) -> Calls<E> {
        Calls(self.shared.clone())
    }
}

impl<E: Engine> Drop for Link<E> {
    fn drop(&mut self) {
        self.close();
    }
}

/// Wraps the error of a call in `AdapterError::Engine`. `BrokerFull` and `TooLarge` stay as they are.
fn to_adapter_error(fault: Fault) -> AdapterError {
    match fault.downcast() {
        Ok(error) if matches!(*error, AdapterError::BrokerFull(_) | AdapterError::TooLarge(_)) => *error,
        Ok(error) => AdapterError::Engine(error),
        Err(fault) => AdapterError::Engine(fault),
    }
}

/// Sends other requests to the broker over the connection of a [`Link`].
#[derive(Debug)]
pub struct Calls<E: Engine>(Arc<LinkState<E>>);

impl<E: Engine> Calls<E> {
    /// The [`Engine`] that the link was created with.
    #[must_use]
    pub fn engine(&self) -> &E {
        &self.0.engine
    }

    /// Runs `call` in the runtime of the connection, so that it ends with the connection. The tasks that it spawns end
    /// with the runtime. Dropping the future cancels the call.
    ///
    /// # Errors
    /// [`AdapterError::Closed`] if the link is closed. [`AdapterError::Engine`] if there is no connection, if it is
    /// lost during the call, or if the call fails. A call can also fail with [`AdapterError::BrokerFull`] or
    /// [`AdapterError::TooLarge`], which stay as they are.
    pub async fn call<T, F>(&self, call: impl FnOnce(E::Connection) -> F) -> Result<T, AdapterError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Fault>> + Send + 'static,
    {
        self.while_connected(|OpenConnection { connection, runtime }| {
            // With the box, calls with the same type of result share the code of tokio's task.
            let call: BoxFuture<'static, _> = Box::pin(call(Arc::unwrap_or_clone(connection)));
            let mut task = AbortOnDrop(runtime.spawn(call));
            async move { (&mut task.0).await.map_err(|_| self.no_connection())?.map_err(to_adapter_error) }
        })
        .await
    }

    /// As [`call`](Self::call), but runs `call` in the caller's task, so the link's thread need not wake for it. The
    /// caller's runtime gets the timers, sockets and tasks of `call`, and these do not end with the connection.
    pub async fn call_in_place<T, F>(&self, call: impl FnOnce(Arc<E::Connection>) -> F) -> Result<T, AdapterError>
    where
        F: Future<Output = Result<T, Fault>>,
    {
        self.while_connected(|open| async move { call(open.connection).await.map_err(to_adapter_error) }).await
    }

    /// Runs `call` with the current connection, and cancels it when that connection ends.
    async fn while_connected<T, F>(
        &self,
        call: impl FnOnce(OpenConnection<E::Connection>) -> F,
    ) -> Result<T, AdapterError>
    where
        F: Future<Output = Result<T, AdapterError>>,
    {
        let mut changes = self.0.current.subscribe();
        let current = changes.borrow_and_update().clone().ok_or_else(|| self.no_connection())?;
        tokio::select! {
            biased;
            result = call(current) => result,
            _ = changes.changed() => Err(self.no_connection()),
        }
    }

    fn no_connection(&self) -> AdapterError {
        match self.0.outbox.state() {
            OutboxState::Closed => AdapterError::Closed,
            _ => AdapterError::Engine(Box::new(NotConnected(E::NAME))),
        }
    }
}

/// Aborts the task when it is dropped, because nothing waits for its result any more.
struct AbortOnDrop<T>(JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;
    use crate::{ConnectError, Packet, Session};

    #[derive(Debug)]
    pub(crate) struct NoEngine;

    impl Engine for NoEngine {
        const NAME: &'static str = "test";

        type Connection = ();

        async fn connect(&self, _: Session) -> Result<(), ConnectError> {
            Ok(())
        }

        async fn send(&self, (): &(), _: &[Packet]) -> Result<(), Fault> {
            Ok(())
        }

        async fn confirm(&self, (): &()) -> Result<(), Fault> {
            Ok(())
        }
    }

    fn message() -> Outgoing {
        Outgoing { node: None, envelope: "hello".into() }
    }

    #[tokio::test]
    async fn a_connected_link_accepts_broadcasts() {
        let link = Link::new(NoEngine, QueueLimits::default());
        // Performs the two steps of `set_current` separately, to check the state between them.
        link.shared.current.send_replace(Some(OpenConnection::new(())));
        assert!(link.send(message()).is_err() && !link.is_connected());
        link.shared.outbox.set_open(true);
        assert!(link.send(message()).is_ok() && link.is_connected());
    }

    #[tokio::test]
    async fn a_call_ends_with_its_connection_in_a_runtime_that_stays() {
        let link = Link::new(NoEngine, QueueLimits::default());
        link.shared.set_current(Some(OpenConnection::new(())));
        let (calls, mut context) = (link.calls(), Context::from_waker(Waker::noop()));
        let mut call = Box::pin(calls.call(|()| std::future::pending::<Result<(), Fault>>()));
        assert!(call.as_mut().poll(&mut context).is_pending());
        link.shared.set_current(None);
        assert!(matches!(call.as_mut().poll(&mut context), Poll::Ready(Err(AdapterError::Engine(_)))));
    }

    #[tokio::test]
    async fn a_call_in_place_needs_no_other_task_and_ends_with_its_connection() {
        let link = Link::new(NoEngine, QueueLimits::default());
        link.shared.set_current(Some(OpenConnection::new(())));
        let calls = link.calls();
        let mut context = Context::from_waker(Waker::noop());
        let mut answered = Box::pin(calls.call_in_place(|_| std::future::ready(Ok(7))));
        assert!(matches!(answered.as_mut().poll(&mut context), Poll::Ready(Ok(7))));
        let mut waiting = Box::pin(calls.call_in_place(|_| std::future::pending::<Result<(), Fault>>()));
        assert!(waiting.as_mut().poll(&mut context).is_pending());
        link.shared.set_current(None);
        assert!(matches!(waiting.as_mut().poll(&mut context), Poll::Ready(Err(AdapterError::Engine(_)))));
    }

    #[tokio::test]
    async fn a_flush_after_the_end_waits_for_the_last_broadcasts() {
        let link = Link::new(NoEngine, QueueLimits::default());
        link.shared.set_current(Some(OpenConnection::new(())));
        link.send(message()).unwrap();
        link.close();
        let mut receiver = link.receiver.lock().take().unwrap();
        let _sending = receiver.next_batch().await;
        let mut flushed = link.flush();
        assert!(flushed.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        link.shared.set_current(None);
        flushed.await;
    }
}

//! Passes the messages of many subscriptions to the endpoint, in the order in which NATS has sent them.
//!
//! The NATS client puts the messages of each subscription into a queue of its own, and a task that reads these queues
//! later cannot restore the order between them. So no task reads them: the waker of a queue takes each message out
//! immediately, before the client handles the next message. All of this runs on the thread of the engine's `Link`.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use async_nats::{Message, Subscriber};
use futures_util::StreamExt as _;
use parking_lot::Mutex;
use tokio::task::unconstrained;

/// Handles the messages of subscriptions.
pub(crate) type MessageHandler = Arc<dyn Fn(Message) + Send + Sync>;

/// A subscription whose messages go to a handler. Dropping it unsubscribes.
pub(crate) struct OrderedSubscription(Arc<SubscriptionWaker>);

struct SubscriptionWaker {
    subscriber: Mutex<Option<Subscriber>>,
    handle: MessageHandler,
}

impl OrderedSubscription {
    pub(crate) fn new(subscriber: Subscriber, handle: MessageHandler) -> Self {
        let queue = Arc::new(SubscriptionWaker { subscriber: Mutex::new(Some(subscriber)), handle });
        queue.wake_by_ref();
        Self(queue)
    }

    /// Unsubscribes. Unlike dropping, this waits while the client's queue of commands is full.
    pub(crate) async fn unsubscribe(self) -> Result<(), async_nats::UnsubscribeError> {
        match self.take() {
            Some(mut subscriber) => subscriber.unsubscribe().await,
            None => Ok(()),
        }
    }

    fn take(&self) -> Option<Subscriber> {
        self.0.subscriber.lock().take()
    }
}

/// The subscriber and its waker hold each other. Dropping the subscriber here ends that reference cycle.
impl Drop for OrderedSubscription {
    fn drop(&mut self) {
        self.take();
    }
}

impl Wake for SubscriptionWaker {
    fn wake(self: Arc<Self>) {
        // If the lock is taken, a function further up in this thread's stack has it. That function reads until the
        // queue is empty, so this call can return.
        let Some(mut subscriber) = self.subscriber.try_lock() else { return };
        let Some(subscriber) = subscriber.as_mut() else { return };
        let waker = Waker::from(self.clone());
        // Without `unconstrained`, tokio would return `Pending` once the client's task has used up its cooperative
        // budget, and the message would be delivered later, out of order.
        while let Poll::Ready(Some(message)) =
            pin!(unconstrained(subscriber.next())).poll(&mut Context::from_waker(&waker))
        {
            (self.handle)(message);
        }
    }
}

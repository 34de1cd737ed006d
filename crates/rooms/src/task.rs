//! The tasks of a room. They run beside its callbacks, and change it through its queue.

use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::oneshot;
use tokio::task::AbortHandle;
use wingbeat_transport::hooks::OwnTask;

use crate::audience::Audience;
use crate::context::RoomContext;
use crate::random_id;
use crate::request::{RoomAddress, RoomRequest, TaskEnd};
use crate::room::Room;

/// The closure of [`RoomHandle::update`], as it waits in the queue.
pub(crate) type Update<R> = Box<dyn FnOnce(&mut R, &mut RoomContext<R>) + Send>;

/// A handle that lets a [task](RoomContext::spawn) read and change its room.
///
/// ```
/// # use std::time::Duration;
/// # use serde_json::json;
/// # use wingbeat_rooms::*;
/// # async fn example(cx: &mut RoomContext<impl Room>) {
/// cx.spawn(async |room: RoomHandle<_>| {
///     for seconds in [3, 2, 1] {
///         room.update(move |_, cx| cx.broadcast("countdown", json!({ "seconds": seconds }))).await;
///         tokio::time::sleep(Duration::from_secs(1)).await;
///     }
/// });
/// # }
/// ```
pub struct RoomHandle<R> {
    address: Arc<dyn RoomAddress>,
    is_cancelled: Arc<AtomicBool>,
    room: PhantomData<fn() -> R>,
}

impl<R: Room> RoomHandle<R> {
    /// Runs `update` as a callback of the room, through the same queue as its joins and calls, and returns its value.
    /// It counts as a change, unless it calls [`RoomContext::skip_save`].
    ///
    /// If the task is canceled or the room has ended, `update` does not run, and this method never returns, because the
    /// task is dropped at this `await`. For this reason, don't pass the handle to a task that the room didn't spawn.
    pub async fn update<T: Send + 'static>(
        &self,
        update: impl FnOnce(&mut R, &mut RoomContext<R>) -> T + Send + 'static,
    ) -> T {
        let (sender, value) = oneshot::channel();
        let is_cancelled = self.is_cancelled.clone();
        let update: Update<R> = Box::new(move |room, cx| {
            if is_cancelled.load(Ordering::Relaxed) {
                cx.skip_save();
            } else {
                let _ = sender.send(update(room, cx));
            }
        });
        self.address.send(RoomRequest::Update(Box::new(update)));
        match value.await {
            Ok(value) => value,
            // The update was dropped without running, so there is no value. Wait until the task is aborted.
            Err(_) => std::future::pending().await,
        }
    }
}

/// A handle that can cancel a [task](RoomContext::spawn) of a room. Dropping the handle does not cancel the task.
///
/// ```
/// # use std::time::Duration;
/// # use wingbeat_rooms::*;
/// # async fn example(cx: &mut RoomContext<impl Room>) {
/// let closing: RoomTask = cx.spawn(async |room| {
///     tokio::time::sleep(Duration::from_secs(60)).await;
///     room.update(|_, cx| cx.end()).await;
/// });
///
/// // Keep `closing` in the room. A later callback can then stop the task:
/// closing.cancel();
/// # }
/// ```
#[derive(Debug)]
pub struct RoomTask {
    abort: AbortHandle,
    is_cancelled: Arc<AtomicBool>,
}

impl RoomTask {
    /// Drops the task at its next `await`, unless it has finished. If a callback of the room calls this, no further
    /// [update](RoomHandle::update) of the task runs, not even one that is already queued.
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
        self.abort.abort();
    }
}

pub(crate) fn spawn<R, F>(audience: &mut Audience, task: impl FnOnce(RoomHandle<R>) -> F) -> RoomTask
where
    F: Future<Output = ()> + Send + 'static,
{
    let id = random_id();
    let address = audience.address.clone();
    let is_cancelled = Arc::<AtomicBool>::default();
    let task = task(RoomHandle { address: address.clone(), is_cancelled: is_cancelled.clone(), room: PhantomData });
    let guard = TaskEndGuard { address, id, end: TaskEnd::Normal };
    let lease = audience.cluster.as_ref().map(|(lease, _)| lease.clone());
    let running = tokio::spawn(OwnTask::new(async move {
        // Move the whole guard into the task, so that it is dropped when the task ends.
        let mut guard = guard;
        let Some(lease) = lease else { return task.await };
        // The task watches the lease itself. The runner cannot cancel the task while the runner waits for `load` or
        // `save`, and these may take longer than the lease lasts.
        tokio::select! {
            biased;
            () = lease.lost() => guard.end = TaskEnd::LeaseLost,
            () = task => {}
        }
    }));
    audience.agenda().tasks.insert(id, running.abort_handle());
    RoomTask { abort: running.abort_handle(), is_cancelled }
}

/// A guard that sends `RoomRequest::TaskEnd` to the room when a task has finished, was cancelled or has panicked.
struct TaskEndGuard {
    address: Arc<dyn RoomAddress>,
    id: u64,
    end: TaskEnd,
}

impl Drop for TaskEndGuard {
    fn drop(&mut self) {
        let end = if std::thread::panicking() { TaskEnd::Panic } else { self.end };
        self.address.send(RoomRequest::TaskEnd(self.id, end));
    }
}

impl<R> std::fmt::Debug for RoomHandle<R> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RoomHandle").field("topic", self.address.topic()).finish_non_exhaustive()
    }
}

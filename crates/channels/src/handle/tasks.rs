//! Starts the tasks of the application that a shutdown waits for.

use std::fmt;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use wingbeat_transport::workers::Workers;

use crate::cluster::BoxFuture;
use crate::pubsub::PubSub;
use crate::worker::post;

/// The tasks that were spawned before the endpoint started. They wait for the start, because a shutdown waits only for
/// tasks that a worker has counted.
#[derive(Default)]
pub(super) struct EarlyTasks(Mutex<Vec<BoxFuture<'static, ()>>>);

impl EarlyTasks {
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static, pubsub: &PubSub) {
        if let Some(workers) = pubsub.workers() {
            return spawn(task, workers);
        }
        self.0.lock().push(Box::pin(task));
        // Check again. If the endpoint has started since the first check, it may already have spawned the waiting
        // tasks, and would never spawn the one that was just added.
        if let Some(workers) = pubsub.workers() {
            self.start(workers);
        }
    }

    pub(super) fn start(&self, workers: &Workers) {
        let early = std::mem::take(&mut *self.0.lock());
        for task in early {
            spawn(task, workers);
        }
    }
}

fn spawn(task: impl Future<Output = ()> + Send + 'static, workers: &Workers) {
    let worker = post::first(workers);
    let guard = workers.task_guard(worker);
    if Handle::try_current().is_ok() {
        guard.spawn(task);
    } else if post::job(workers, worker, move |_| guard.spawn(task)).is_err() {
        tracing::warn!("a task cannot start: the server has ended");
    }
}

impl fmt::Debug for EarlyTasks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tasks").finish_non_exhaustive()
    }
}

//! The task that runs when all workers have ended, for example to send what their callbacks and tasks have queued for
//! another server. The worker that ends last runs it, so it does not depend on how the application awaits the shutdown.

use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::clock;

/// The most time that the workers leave to the last task.
const MAX_RESERVE: Duration = Duration::from_secs(1);

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

/// See the [module](self). By default there is no task.
#[derive(Default)]
pub(crate) struct LastTask {
    task: Mutex<Option<Task>>,
    ended_workers: AtomicUsize,
    /// When the time of the shutdown is over.
    deadline: watch::Sender<Option<Instant>>,
}

impl LastTask {
    pub(crate) fn new(task: Task) -> Self {
        Self { task: Mutex::new(Some(task)), ..Self::default() }
    }

    /// A drain or shutdown begins, which may take `within`. Returns when the workers must end. If there is a task, they
    /// end a little earlier, so that it has some time even if another task never finishes.
    pub(crate) fn begin_shutdown(&self, within: Duration) -> Instant {
        let end = clock::now() + within;
        self.deadline.send_modify(|deadline| *deadline = Some(deadline.map_or(end, |earlier| earlier.min(end))));
        if self.task.lock().is_some() { end - MAX_RESERVE.min(within / 10) } else { end }
    }

    /// Each of the `workers` calls this when it has ended. The last one gets a future, which runs the task until the
    /// time of the shutdown is over.
    pub(crate) fn handle_worker_end(&self, workers: usize) -> Option<impl Future<Output = ()>> {
        let is_last = self.ended_workers.fetch_add(1, Ordering::AcqRel) + 1 == workers;
        let mut task = self.task.lock().take_if(|_| is_last)?;
        let mut deadline = self.deadline.subscribe();
        Some(async move {
            loop {
                let end = deadline.borrow_and_update().unwrap_or_else(clock::now);
                tokio::select! {
                    biased;
                    () = &mut task => return,
                    () = tokio::time::sleep_until(end.into()) => return,
                    // A shutdown has cut the drain short.
                    Ok(()) = deadline.changed() => {}
                }
            }
        })
    }
}

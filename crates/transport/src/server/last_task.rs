//! The task that runs when all workers have ended, for example to send the messages that their callbacks and tasks have
//! queued for a remote server. The worker that ends last runs the task, so the task does not depend on how the
//! application awaits the shutdown.

use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;

use crate::clock;

type BoxedTask = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The task that runs after all workers have ended, for example to send their last broadcasts to the broker. By default
/// there is no task.
#[derive(Default)]
pub(crate) struct LastTask {
    task: Mutex<Option<BoxedTask>>,
    /// How long the task may run even if the deadline of the shutdown has passed.
    min_time: Duration,
    ended_workers: AtomicUsize,
    /// When the time of the shutdown is over.
    deadline: watch::Sender<Option<Instant>>,
}

impl LastTask {
    pub(crate) fn new(task: BoxedTask, min_time: Duration) -> Self {
        Self { task: Mutex::new(Some(task)), min_time, ..Self::default() }
    }

    /// Records that a drain begins, with the deadline `by`. The deadline of an earlier drain or shutdown stays, as it
    /// does for the workers.
    pub(crate) fn handle_drain(&self, by: Instant) {
        self.deadline.send_modify(|deadline| *deadline = deadline.or(Some(by)));
    }

    /// Records that a shutdown begins, with the deadline `by`, which replaces the deadline of a drain.
    pub(crate) fn handle_shutdown(&self, by: Instant) {
        self.deadline.send_replace(Some(by));
    }

    /// Each worker calls this when it has ended; `workers` is their number. The last worker gets a future, which runs
    /// the task until the deadline of the shutdown at the latest.
    pub(crate) fn handle_worker_end(&self, workers: usize) -> Option<impl Future<Output = ()>> {
        let is_last = self.ended_workers.fetch_add(1, Ordering::AcqRel) + 1 == workers;
        if !is_last {
            return None;
        }
        let mut task = self.task.lock().take()?;
        let mut deadline = self.deadline.subscribe();
        let earliest_end = clock::now() + self.min_time;
        Some(async move {
            loop {
                let end = deadline.borrow_and_update().map_or(earliest_end, |end| end.max(earliest_end));
                tokio::select! {
                    biased;
                    () = &mut task => return,
                    () = tokio::time::sleep_until(end.into()) => return,
                    // A shutdown has replaced the deadline of the drain, so compute `end` again.
                    Ok(()) = deadline.changed() => {}
                }
            }
        })
    }
}

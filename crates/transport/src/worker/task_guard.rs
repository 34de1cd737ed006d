//! Counts the tasks that a shutdown waits for. Each worker has its own counts, so that workers share no cache line.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::Poll;

use crate::worker::own_task::OwnTask;

/// A guard that makes a drain or shutdown wait for an unfinished task.
///
/// The server waits until the guard and all its clones are dropped, or until the drain times out. To get a guard, call
/// [`Workers::task_guard`](crate::workers::Workers::task_guard).
#[derive(Clone, Debug)]
#[must_use = "the server waits only while the guard exists"]
pub struct TaskGuard(Arc<CountedTask>);

#[derive(Debug)]
struct CountedTask(Arc<TaskCounts>);

/// How many tasks of one worker have begun and ended. Both counts only grow, and wrap around.
#[derive(Debug, Default)]
pub(crate) struct TaskCounts {
    begun: AtomicUsize,
    ended: AtomicUsize,
    /// The worker has ended, so its remaining tasks must stop.
    are_cancelled: AtomicBool,
}

impl TaskGuard {
    pub(crate) fn new(tasks: &Arc<TaskCounts>) -> Self {
        tasks.note_begin();
        Self(Arc::new(CountedTask(tasks.clone())))
    }

    /// Spawns `task` on the current tokio runtime, and holds the guard until it finishes.
    ///
    /// If the shutdown times out first, the task is canceled at its current `await`. If the server has already stopped,
    /// nothing waits for the task, and a warning is logged.
    ///
    /// # Panics
    /// Panics if called outside a tokio runtime.
    pub fn spawn(self, task: impl Future<Output = ()> + Send + 'static) {
        let is_late = self.is_cancelled();
        if is_late {
            tracing::warn!("a task starts after the server has ended, so nothing waits for it");
        }
        tokio::spawn(OwnTask::new(async move {
            let mut task = pin!(task);
            // Check for cancellation at each poll, because a worker that ends drops only the tasks of its own runtime.
            poll_fn(|cx| if !is_late && self.is_cancelled() { Poll::Ready(()) } else { task.as_mut().poll(cx) }).await;
        }));
    }

    fn is_cancelled(&self) -> bool {
        let CountedTask(counts) = &*self.0;
        counts.are_cancelled.load(Ordering::Relaxed)
    }
}

impl Drop for CountedTask {
    fn drop(&mut self) {
        self.0.note_end();
    }
}

impl TaskCounts {
    pub(crate) fn note_begin(&self) {
        self.begun.fetch_add(1, Ordering::SeqCst);
    }

    pub(crate) fn note_end(&self) {
        self.ended.fetch_add(1, Ordering::SeqCst);
    }

    /// The number of unfinished tasks of several workers. The result is 0 only if there was a moment without any task,
    /// even if tasks start new tasks meanwhile, because all `ended` counts are read before all `begun` counts.
    pub(crate) fn unfinished<W>(workers: &[W], tasks: fn(&W) -> &Self) -> usize {
        let sum = |count: fn(&Self) -> &AtomicUsize| {
            workers.iter().map(|worker| count(tasks(worker)).load(Ordering::SeqCst)).fold(0, usize::wrapping_add)
        };
        let ended = sum(|tasks| &tasks.ended);
        sum(|tasks| &tasks.begun).wrapping_sub(ended)
    }

    /// Cancels the tasks, because their worker ends. Returns the number of unfinished tasks.
    pub(crate) fn cancel(&self) -> usize {
        self.are_cancelled.store(true, Ordering::Relaxed);
        Self::unfinished(std::slice::from_ref(self), |tasks| tasks)
    }
}

//! Counts the tasks that a shutdown waits for. Each worker has its own counts, so that workers share no cache line.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;

use tokio::runtime::Handle;

use crate::worker::inbox::{Command, Inbox};

/// Stands for one unfinished task; see [`Workers::task_guard`](crate::Workers::task_guard). A drain or shutdown waits,
/// within its time, until the guard and all its clones are dropped.
#[derive(Clone, Debug)]
#[must_use = "the server waits only while the guard exists"]
pub struct TaskGuard(Arc<Counted>);

#[derive(Debug)]
struct Counted(Inbox);

/// The tasks of one worker. Both counts only grow, and wrap around.
#[derive(Debug, Default)]
pub(crate) struct TaskCounts {
    begun: AtomicUsize,
    ended: AtomicUsize,
}

impl TaskGuard {
    pub(crate) fn new(inbox: &Inbox) -> Self {
        inbox.tasks().begun.fetch_add(1, Ordering::SeqCst);
        Self(Arc::new(Counted(inbox.clone())))
    }

    /// Runs `task` on the current tokio runtime, or else on the guard's worker, and keeps the guard until it has
    /// finished. If the time of the shutdown is over before that, the task is cancelled at its `await`. If the server
    /// has ended already, nothing waits for the task, and a warning says so.
    pub fn spawn(self, task: impl Future<Output = ()> + Send + 'static) {
        let is_late = self.0.0.is_closed();
        if is_late {
            tracing::warn!("a task starts after the server has ended, so nothing waits for it");
        }
        let Ok(runtime) = Handle::try_current() else {
            let inbox = self.0.0.clone();
            let _ = inbox.post_always(Command::Run(Box::new(|_| self.spawn(task))));
            return;
        };
        runtime.spawn(async move {
            let mut task = pin!(task);
            // A worker that ends drops the tasks of its own runtime, but not those of others.
            poll_fn(|cx| if !is_late && self.0.0.is_closed() { Poll::Ready(()) } else { task.as_mut().poll(cx) }).await;
        });
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.tasks().ended.fetch_add(1, Ordering::SeqCst);
    }
}

/// The number of unfinished tasks of these workers. It is 0 only if there was a moment without any, even if tasks start
/// others meanwhile, because all ends are read before all beginnings.
pub(crate) fn unfinished_tasks(inboxes: &[Inbox]) -> usize {
    let sum = |count: fn(&TaskCounts) -> &AtomicUsize| {
        inboxes.iter().map(|inbox| count(inbox.tasks()).load(Ordering::SeqCst)).fold(0, usize::wrapping_add)
    };
    let ended = sum(|tasks| &tasks.ended);
    sum(|tasks| &tasks.begun).wrapping_sub(ended)
}

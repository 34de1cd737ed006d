//! The handle through which any thread reaches the workers of a server.

use std::sync::Arc;

use tokio::sync::watch;

use crate::budget::{InputBudgets, ServerMemory};
use crate::connection::quota::ConnectionQuota;
use crate::handle::ConnectionHandle;
use crate::id::{ConnectionId, WorkerId};
use crate::observer::stats::Stats;
use crate::send_error::SendError;
use crate::worker::command::Command;
use crate::worker::inbox::Inbox;
use crate::worker::task_guard::{TaskCounts, TaskGuard};
use crate::worker::turn::Turn;

/// A handle to all of a server's workers, usable from any thread. Cloning is cheap.
///
/// If Wingbeat runs [inside your own server](crate::Server::into_service), a clone from [`Running`](crate::Running) or
/// [`Mounted`](crate::service::Mounted) keeps the workers running. A clone that a callback takes from its arguments
/// doesn't.
#[derive(Clone, Debug)]
pub struct Workers {
    inboxes: Arc<[Inbox]>,
    quota: Arc<ConnectionQuota>,
    budgets: Arc<InputBudgets>,
    pub(crate) closing: Arc<watch::Sender<ClosingProgress>>,
    /// The `ServiceHold`, if this handle keeps the workers of a service running. It is only ever dropped.
    pub(crate) hold: Option<Arc<dyn std::fmt::Debug + Send + Sync>>,
}

/// How far a shutdown has come.
#[derive(Debug)]
pub(crate) struct ClosingProgress {
    /// The number of workers that have not closed all their connections.
    serving: usize,
    /// Whether a spread has begun, which comes before the drain and its deadline.
    pub(crate) has_spread: bool,
    /// When the time of the shutdown is over.
    pub(crate) by: Option<std::time::Instant>,
}

impl Workers {
    pub(crate) fn new(inboxes: Vec<Inbox>, quota: ConnectionQuota) -> Self {
        Self {
            closing: Arc::new(watch::Sender::new(ClosingProgress {
                serving: inboxes.len(),
                has_spread: false,
                by: None,
            })),
            inboxes: inboxes.into(),
            budgets: Arc::new(InputBudgets::new(quota.memory())),
            quota: Arc::new(quota),
            hold: None,
        }
    }

    pub(crate) fn memory(&self) -> &ServerMemory {
        self.quota.memory()
    }

    pub(crate) fn budgets(&self) -> &InputBudgets {
        &self.budgets
    }

    /// Counts the connections of all workers.
    pub(crate) fn quota(&self) -> &ConnectionQuota {
        &self.quota
    }

    /// Returns the number of workers, at least one.
    #[must_use]
    #[allow(clippy::len_without_is_empty)]
    pub fn len(&self) -> usize {
        self.inboxes.len()
    }

    /// Returns the statistics summed over all workers. The values are at most 100 ms old.
    #[must_use]
    pub fn stats(&self) -> Stats {
        let mut sum = Stats::default();
        for inbox in self.inboxes.iter() {
            sum.add(&inbox.stats());
        }
        sum
    }

    /// Returns whether a callback or task has been blocking a worker for at least 5 s.
    ///
    /// All of that worker's clients are stalled. A liveness probe should fail in this case, because only a restart
    /// resolves a deadlock.
    #[must_use]
    pub fn is_any_stuck(&self) -> bool {
        self.inboxes.iter().any(|inbox| inbox.observed().is_stuck())
    }

    /// Returns the IDs of the workers.
    pub fn ids(&self) -> impl Iterator<Item = WorkerId> + use<> {
        (0..self.inboxes.len() as u16).map(WorkerId)
    }

    pub(crate) fn inbox(&self, worker: WorkerId) -> &Inbox {
        &self.inboxes[worker.index()]
    }

    /// Returns a handle to a connection, even if the connection has ended.
    #[must_use]
    pub fn handle(&self, id: ConnectionId) -> ConnectionHandle {
        ConnectionHandle { id, inbox: self.inbox(id.worker).clone() }
    }

    /// Returns a guard that makes a drain or shutdown wait for a task on `worker`.
    ///
    /// All workers keep running until every guard is dropped or the drain times out.
    #[doc(hidden)]
    pub fn task_guard(&self, worker: WorkerId) -> TaskGuard {
        TaskGuard::new(self.inbox(worker).tasks())
    }

    /// Waits until a drain or shutdown has closed all WebSockets.
    ///
    /// If a shutdown waits for one of your tasks, that task should leave its loop when this method returns.
    /// This method is cancel-safe.
    pub async fn closed(&self) {
        // This cannot fail: `self` keeps the sender.
        let _ = self.closing.subscribe().wait_for(|closing| closing.serving == 0).await;
    }

    /// Records that a spread begins.
    pub(crate) fn note_spread(&self) {
        self.closing.send_modify(|closing| closing.has_spread = true);
    }

    /// Records that a drain or shutdown begins, with the deadline `by`.
    pub(crate) fn note_deadline(&self, by: std::time::Instant) {
        self.closing.send_modify(|closing| closing.by = Some(by));
    }

    /// Each worker calls this once, when it has closed all its connections for a shutdown.
    pub(crate) fn note_closed(&self) {
        self.closing.send_modify(|closing| closing.serving -= 1);
    }

    /// Whether all workers have closed their connections, and all tasks have finished.
    pub(crate) fn are_finished(&self) -> bool {
        self.closing.borrow().serving == 0 && TaskCounts::unfinished(&self.inboxes, |inbox| inbox.tasks()) == 0
    }

    /// Runs `job` on the given worker's thread.
    ///
    /// If you call this from that worker, the job runs right after the current callback. Otherwise, it runs when the
    /// worker reads its inbox.
    ///
    /// # Errors
    /// Returns [`SendError::Busy`] if the worker's inbox is full, or [`SendError::Closed`] if the worker has stopped.
    pub fn run(&self, worker: WorkerId, job: impl FnOnce(&mut Turn) + Send + 'static) -> Result<(), SendError> {
        self.inbox(worker).post(Command::Run(Box::new(job)))
    }

    /// Like [`run`](Self::run), but runs `job` on every worker.
    ///
    /// # Errors
    /// Tries every worker, and then returns the first error.
    pub fn run_everywhere(&self, job: impl Fn(&mut Turn) + Send + Sync + 'static) -> Result<(), SendError> {
        let job = Arc::new(job);
        let mut result = Ok(());
        for worker in self.ids() {
            let job = job.clone();
            let posted = self.run(worker, move |turn| job(turn));
            result = result.and(posted);
        }
        result
    }
}

//! Runs a callback that has to wait as a task, with its time limits. The multiplexer gets exactly one report about each
//! such callback, however it ends: without it, the topic would stay busy forever.
//!
//! A new task costs more than a short callback. So a task stays until its report is handled, and takes the channel's
//! next callback if that has waited in the mailbox.

use std::cell::Cell;
use std::collections::VecDeque;
use std::future::{pending, poll_fn, ready};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use wingbeat_phoenix::Topic;
use wingbeat_transport::{Claim, ConnectionHandle, timeout};

use super::actor::{Activation, Done};
use super::command::ChannelCommand;
use super::grace::{Grace, QueuedWork};
use super::right::Right;
use crate::callback::{discard, poll_once};
use crate::reason::Reason;
use crate::socket::Client;
use crate::worker::post;

tokio::task_local! {
    static IS_DISMISSED: Arc<AtomicBool>;
    static SPARE: Cell<Option<SpareTask>>;
}

/// Whether the current callback finishes its work for a client that was [dismissed](Reason::is_dismissal) or logged out
/// meanwhile. The callback has borrowed its context, so only its task can tell it. A callback that never waits is not
/// concerned: the worker runs it in order with the removal.
#[inline]
pub(super) fn is_dismissed(client: &Client, topic: &Topic) -> bool {
    let check = |flag: &Arc<AtomicBool>| flag.load(Ordering::Relaxed) || client.removal(Some(topic)).is_some();
    IS_DISMISSED.try_with(check).unwrap_or(false)
}

/// As [`Task::dismiss`], from inside the task.
pub(super) fn dismiss_current() {
    let _ = IS_DISMISSED.try_with(|flag| flag.store(true, Ordering::Relaxed));
}

/// What a task reports to the multiplexer that started it.
pub(crate) struct Finished {
    pub(crate) instance: u32,
    /// `None` if the task was dropped before it ended.
    done: Option<Done>,
    /// Receives the reason if the callback has to end. The reason may come after the callback has ended.
    cancelled: oneshot::Receiver<Cancel>,
    /// Its guard makes a shutdown wait until the report is handled.
    grace: Grace,
    /// Gives the task another callback, and this report for it. Dropping this ends the task.
    next: Option<oneshot::Sender<(Activation, Box<Self>)>>,
}

/// Why a channel has to end, and what it should handle before.
struct Cancel {
    reason: Reason,
    queued: VecDeque<QueuedWork>,
    /// Counts the client's messages that the channel still holds.
    claim: Option<Box<Claim>>,
    /// Set if the connection has ended.
    right: Option<Box<Right>>,
}

impl Cancel {
    const CLOSED: Self = Self { reason: Reason::Closed, queued: VecDeque::new(), claim: None, right: None };
}

impl Finished {
    pub(crate) fn take_done(&mut self) -> Done {
        self.done.take().unwrap_or(Done::Terminated)
    }
}

/// If the connection is closed, nobody takes the channel out of the report, so it is terminated here.
impl Drop for Finished {
    fn drop(&mut self) {
        let Some(done) = self.done.take().filter(|done| !matches!(done, Done::Subscribed { .. } | Done::Terminated))
        else {
            return;
        };
        let (cancel, grace) = (self.cancelled.try_recv().unwrap_or(Cancel::CLOSED), self.grace.clone());
        let mut ending = Box::pin(async move { end(Box::pin(ready(done)), cancel, &grace).await });
        if poll_once(&mut ending).is_pending() && Handle::try_current().is_ok() {
            self.grace.guard.clone().spawn(ending);
        }
    }
}

/// Sends the report to the multiplexer even if the task is dropped. Without it, the topic would wait forever.
struct Report {
    connection: ConnectionHandle,
    finished: Option<Box<Finished>>,
}

impl Drop for Report {
    fn drop(&mut self) {
        self.send();
    }
}

impl Report {
    fn send(&mut self) {
        if let Some(finished) = self.finished.take() {
            // If the worker has stopped, the report is dropped, which ends the channel.
            post::report(&self.connection, ChannelCommand::Finish(finished));
        }
    }
}

/// A waiting callback that runs as a task. Dropping this ends the callback in the same way as a closed connection.
pub(crate) struct Task {
    cancel: Option<oneshot::Sender<Cancel>>,
    is_dismissed: Arc<AtomicBool>,
    /// Set if the task waits only for the client to read. Dropping it ends the wait.
    pub(crate) wait: Option<oneshot::Sender<()>>,
}

/// How long a waiting callback may take if its channel is not told to end.
#[derive(Clone, Copy)]
pub(crate) enum TimeLimit {
    None,
    /// For `join`. Telemetry reports a join that takes longer.
    Join(Duration),
    /// For `terminate`.
    Grace,
}

impl Task {
    /// Continues `activation` as a task that reports to the channel's connection.
    pub(crate) fn spawn(
        activation: Activation,
        connection: ConnectionHandle,
        instance: u32,
        limit: TimeLimit,
        grace: Grace,
    ) -> Self {
        let (cancel, cancelled) = oneshot::channel();
        let guard = grace.guard.clone();
        let finished = Box::new(Finished { instance, done: None, cancelled, grace, next: None });
        let report = Report { connection, finished: Some(finished) };
        let is_dismissed = Arc::<AtomicBool>::default();
        guard.spawn(IS_DISMISSED.scope(is_dismissed.clone(), run_all(activation, report, limit)));
        Self { cancel: Some(cancel), is_dismissed, wait: None }
    }

    /// From now on, what the callback pushes or tracks has no effect.
    pub(crate) fn dismiss(&self) {
        self.is_dismissed.store(true, Ordering::Relaxed);
    }

    /// Tells the callback to end within its grace period, then terminates the channel with `reason`. The task then
    /// reports `Terminated`. It holds `claim` until then, and loses its grace period if the budget needs the memory.
    pub(crate) fn cancel(&mut self, reason: Reason, claim: Option<Claim>) {
        self.send(Cancel { reason, claim: claim.map(Box::new), ..Cancel::CLOSED });
    }

    /// As [`cancel`](Self::cancel), for a connection that has ended. The channel also handles `queued` within its grace
    /// period, for as long as `right` lasts.
    pub(crate) fn cancel_after(
        &mut self,
        queued: VecDeque<QueuedWork>,
        claim: Option<Claim>,
        right: Right,
        reason: Reason,
    ) {
        self.send(Cancel { reason, queued, claim: claim.map(Box::new), right: Some(Box::new(right)) });
    }

    fn send(&mut self, cancel: Cancel) {
        if let Some(sender) = self.cancel.take() {
            let _ = sender.send(cancel);
        }
        self.wait = None;
    }
}

/// A task whose callback has returned. Only the same join may use it again: if the task was cancelled or dismissed,
/// that join runs no further callback.
pub(crate) struct SpareTask {
    pub(crate) task: Task,
    pub(crate) finished: Box<Finished>,
}

impl SpareTask {
    /// Lets [`resume`](Self::resume) use this task during `handle`, which must handle only its connection. An unused task
    /// ends. As a field of the socket, this would make every idle client larger.
    pub(crate) fn offer(self, handle: impl FnOnce()) {
        SPARE.sync_scope(Cell::new(Some(self)), handle);
    }

    /// Continues `activation` in the offered task, or returns it if the channel `instance` has no such task.
    pub(crate) fn resume(instance: u32, activation: Activation) -> Result<Task, Activation> {
        let Ok(Some(Self { task, mut finished })) = SPARE.try_with(Cell::take) else { return Err(activation) };
        let Some(next) = finished.next.take().filter(|_| finished.instance == instance) else { return Err(activation) };
        next.send((activation, finished)).map(|()| task).map_err(|(activation, _)| activation)
    }
}

/// Runs a callback, and then those that [`SpareTask::resume`] passes on.
async fn run_all(mut activation: Activation, mut report: Report, limit: TimeLimit) {
    while let Some(finished) = &mut report.finished {
        finished.done = {
            let mut running = pin!(run(activation, &mut finished.cancelled, limit, &finished.grace));
            Some(poll_fn(|cx| report.connection.continue_callback(|| running.as_mut().poll(cx))).await)
        };
        if !matches!((limit, &finished.done), (TimeLimit::None, Some(Done::Handled(..)))) {
            return;
        }
        let (sender, next) = oneshot::channel();
        finished.next = Some(sender);
        report.send();
        let Ok((callback, finished)) = next.await else { return };
        (activation, report.finished) = (callback, Some(finished));
    }
}

async fn run(
    mut activation: Activation,
    cancelled: &mut oneshot::Receiver<Cancel>,
    limit: TimeLimit,
    grace: &Grace,
) -> Done {
    let too_late = async {
        match limit {
            TimeLimit::None => pending().await,
            TimeLimit::Join(limit) => drop(timeout(limit, pending::<()>()).await),
            TimeLimit::Grace => {
                let _ = timeout(grace.period, pending::<()>()).await;
                grace.log_cancelled_terminate();
            }
        }
    };
    let cancel = tokio::select! {
        biased;
        done = &mut activation => return done,
        cancel = cancelled => cancel.unwrap_or(Cancel::CLOSED),
        () = too_late => {
            discard(activation);
            return Done::JoinTimedOut;
        }
    };
    if let TimeLimit::Grace = limit {
        Box::pin(Right::watch_during(cancel.right.as_deref(), grace.terminate(activation))).await;
        return Done::Terminated;
    }
    // Few callbacks get here, so the others need no space for this future.
    Box::pin(end(activation, cancel, grace)).await;
    Done::Terminated
}

/// Lets the channel finish its work, and terminates it.
async fn end(activation: Activation, Cancel { reason, queued, claim, right }: Cancel, grace: &Grace) {
    let right = right.as_deref();
    let work = async {
        let done = grace.run_with(activation, queued, right, claim.as_deref()).await;
        drop(claim);
        if let Some(actor) = done.and_then(Done::into_actor) {
            let reason = match right {
                Some(_) if actor.has_expired() => Reason::Expired,
                _ => right.and_then(Right::loss).cloned().unwrap_or(reason),
            };
            // `terminate` knows the reason, so it may push its last words.
            IS_DISMISSED.scope(Arc::default(), grace.terminate(actor.terminate(reason))).await;
        }
    };
    Right::watch_during(right, work).await;
}

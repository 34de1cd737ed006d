//! Runs a callback that has to wait as a task, with its time limits. However the callback ends, the task sends exactly
//! one `TaskReport` to the multiplexer, which is the handler of the client's connection. Without that report, the
//! client's further messages for the topic would wait forever.
//!
//! Starting a task costs more than a short callback, so a task can run several callbacks of one channel:
//!
//! 1. `CallbackTask::spawn` starts the task, which owns a `TaskReport`. The multiplexer keeps the `CallbackTask`.
//! 2. When the callback ends, the task puts the result into the report, sends the report, and waits.
//! 3. While the multiplexer handles the report, it offers the task for reuse as a `SpareTask`.
//! 4. If the channel's next callback has to wait, too, `SpareTask::resume` sends it to the task together with the
//!    report, and step 2 follows. Otherwise the report is dropped, which ends the task.
//!
//! To end the channel, the multiplexer sends a `CancelRequest` through the `CallbackTask`.
//!
//! An `Activation` is the future of one callback, and owns the channel while it runs. An *instance* is the number that
//! identifies a channel on its connection. The *grace period* is how long a callback may continue once its channel has
//! to end. A client is *dismissed* if it has lost its access to the topic, for example by a kick.

use std::cell::Cell;
use std::future::{pending, poll_fn, ready};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tracing::{Instrument as _, Span};
use wingbeat_phoenix::Topic;
use wingbeat_transport::ConnectionHandle;
use wingbeat_transport::hooks::timeout;

use super::actor::{Activation, CallbackEnd};
use super::command::ChannelCommand;
use super::grace::ShutdownGrace;
use super::last_work::LastWork;
use super::right::AccessRight;
use crate::callback::{discard, poll_once};
use crate::reason::Reason;
use crate::socket::Client;
use crate::worker::post;

tokio::task_local! {
    /// Whether the client of this task's callback has lost its access to the topic; see `is_dismissed`.
    static IS_DISMISSED: Arc<AtomicBool>;
    /// The task that the next waiting callback may reuse; see `SpareTask::offer`.
    static SPARE: Cell<Option<SpareTask>>;
}

/// Whether the client of the current callback was [kicked, has expired](Reason::is_dismissal) or was logged out while
/// the callback waited.
///
/// The flag is a task-local, because the callback has borrowed its context, so the worker cannot set a flag there. For
/// a callback that never waits, the result is `false`: the worker runs it entirely before or after the removal.
#[inline]
pub(super) fn is_dismissed(client: &Client, topic: &Topic) -> bool {
    let check = |flag: &Arc<AtomicBool>| flag.load(Ordering::Relaxed) || client.removal(Some(topic)).is_some();
    IS_DISMISSED.try_with(check).unwrap_or(false)
}

/// Records, from inside a callback's task, that the client has lost its access to the topic. The effect is that of
/// [`CallbackTask::dismiss`].
pub(super) fn dismiss_current() {
    let _ = IS_DISMISSED.try_with(|flag| flag.store(true, Ordering::Relaxed));
}

/// The message with which a task returns a callback's result and its channel to the handler of the connection.
pub(crate) struct TaskReport {
    pub(crate) instance: u32,
    /// How the callback ended; `None` if the task was dropped before that.
    done: Option<CallbackEnd>,
    /// Receives the request to end the channel. That request may arrive after the callback has already ended.
    cancelled: oneshot::Receiver<CancelRequest>,
    /// How long the channel's callbacks may continue once it has to end. It holds a guard that makes a shutdown of the
    /// server wait until this `TaskReport` is handled.
    grace: ShutdownGrace,
    /// Sends the task its next callback. Dropping the sender ends the task.
    next_callback: Option<oneshot::Sender<NextCallback>>,
}

/// A further callback for a task that has sent its report, and that report for reuse.
struct NextCallback {
    activation: Activation,
    report: Box<TaskReport>,
}

/// A request to end a channel: the reason, and the queued messages that the channel should handle first.
struct CancelRequest {
    reason: Reason,
    work: Option<Box<LastWork>>,
    terminator: Terminator,
    /// Lets the channel notice a logout, a kick or an expiry by itself. Set only if the connection has ended.
    right: Option<Box<AccessRight>>,
}

/// Who calls `terminate` once the last callback of a cancelled channel has ended.
#[derive(Clone, Copy)]
enum Terminator {
    Task,
    /// The task only reports the callback's result, together with the channel.
    Multiplexer,
}

impl CancelRequest {
    /// The span that names the client in the log lines of its last callbacks. An `AccessRight` brings its own.
    fn span(&self, grace: &ShutdownGrace) -> Span {
        if self.right.is_some() { Span::none() } else { grace.client.span() }
    }

    /// Takes the place of a request if the `CallbackTask` was dropped without sending one.
    const CLOSED: Self = Self { reason: Reason::Closed, work: None, terminator: Terminator::Task, right: None };
}

impl TaskReport {
    pub(crate) fn take_done(&mut self) -> CallbackEnd {
        self.done.take().unwrap_or(CallbackEnd::Terminated)
    }
}

/// Terminates the channel if this value still owns it. That happens if the connection has closed, because its handler
/// then no longer exists to take the channel back.
impl Drop for TaskReport {
    fn drop(&mut self) {
        let Some(done) = self.done.take() else { return };
        if matches!(done, CallbackEnd::Subscribed { .. } | CallbackEnd::Terminated) {
            return;
        }
        let cancel = self.cancelled.try_recv().unwrap_or(CancelRequest::CLOSED);
        let grace = self.grace.clone();
        // `drop` cannot wait. So poll `terminate` once, and continue it as a task if it waits and a runtime exists.
        let span = cancel.span(&grace);
        let mut ending =
            Box::pin(async move { end_channel(Box::pin(ready(done)), cancel, &grace).instrument(span).await });
        if poll_once(&mut ending).is_pending() && Handle::try_current().is_ok() {
            self.grace.guard.clone().spawn(ending);
        }
    }
}

/// Sends the `TaskReport` to the connection's handler even if the task is dropped. Otherwise the handler would wait
/// forever for the callback, and would handle no further message for its topic.
struct ReportGuard {
    connection: ConnectionHandle,
    /// The report, while the task has it. `None` once it is sent, until the next callback brings it back.
    report: Option<Box<TaskReport>>,
}

impl Drop for ReportGuard {
    fn drop(&mut self) {
        self.send();
    }
}

impl ReportGuard {
    fn send(&mut self) {
        if let Some(report) = self.report.take() {
            // If the worker has stopped, the report is dropped instead of delivered, and its `Drop` terminates the
            // channel.
            post::report(&self.connection, ChannelCommand::Finish(report));
        }
    }
}

/// The handle to a waiting callback that runs as a task. Dropping the handle ends the callback's channel as if its
/// connection had closed.
pub(crate) struct CallbackTask {
    cancel: Option<oneshot::Sender<CancelRequest>>,
    is_dismissed: Arc<AtomicBool>,
    /// Set if the task runs no callback, and only waits until the client has read enough of its output. Dropping the
    /// sender ends that wait.
    pub(crate) output_wait: Option<oneshot::Sender<()>>,
}

/// How long a waiting callback may take, unless its channel is cancelled earlier.
#[derive(Clone, Copy)]
pub(crate) enum TimeLimit {
    None,
    /// The time limit of `join`. Telemetry reports a join that takes longer.
    Join(Duration),
    /// The channel's grace period, which is the time limit of `terminate`.
    Grace,
}

impl CallbackTask {
    /// Continues a waiting callback as a task, which sends the result to the handler of `connection`.
    pub(crate) fn spawn(
        activation: Activation,
        connection: ConnectionHandle,
        instance: u32,
        limit: TimeLimit,
        grace: ShutdownGrace,
    ) -> Self {
        let (cancel, cancelled) = oneshot::channel();
        let task_guard = grace.guard.clone();
        let report = Box::new(TaskReport { instance, done: None, cancelled, grace, next_callback: None });
        let reporter = ReportGuard { connection, report: Some(report) };
        let is_dismissed = Arc::<AtomicBool>::default();
        task_guard.spawn(IS_DISMISSED.scope(is_dismissed.clone(), run_callbacks(activation, reporter, limit)));
        Self { cancel: Some(cancel), is_dismissed, output_wait: None }
    }

    /// Records that the client has lost its access to the topic, as after a kick or an expiry. The callback's later
    /// pushes and presences then have no effect.
    pub(crate) fn dismiss(&self) {
        self.is_dismissed.store(true, Ordering::Relaxed);
    }

    /// Gives the callback its grace period to finish, then terminates the channel with `reason`. The task then reports
    /// `Terminated`.
    pub(crate) fn cancel(&mut self, reason: Reason, work: LastWork) {
        self.send(CancelRequest { reason, work: Some(Box::new(work)), terminator: Terminator::Task, right: None });
    }

    /// Gives the callback its grace period to finish. The task then reports its result, or `Terminated` if the time
    /// was not enough. The task must not run another callback.
    pub(crate) fn limit_to_grace(&mut self, work: LastWork) {
        let work = Some(Box::new(work));
        self.send(CancelRequest { reason: Reason::Closed, work, terminator: Terminator::Multiplexer, right: None });
    }

    /// As [`cancel`](Self::cancel), for a connection that has ended. The channel first handles its queued `work`,
    /// unless `right` shows that the client was logged out, was kicked or has expired.
    pub(crate) fn cancel_after(&mut self, work: LastWork, right: AccessRight, reason: Reason) {
        let right = Some(Box::new(right));
        self.send(CancelRequest { reason, work: Some(Box::new(work)), terminator: Terminator::Task, right });
    }

    fn send(&mut self, cancel: CancelRequest) {
        if let Some(sender) = self.cancel.take() {
            let _ = sender.send(cancel);
        }
        // If the task only waits for the client to read its output, end that wait.
        self.output_wait = None;
    }
}

/// A task whose callback has returned, and which can run another one. Only the same channel may reuse it: the task may
/// have been cancelled, or have recorded a kick or an expiry, and that must not affect the callback of another channel.
pub(crate) struct SpareTask {
    pub(crate) task: CallbackTask,
    /// The report of the callback that has returned.
    pub(crate) finished: Box<TaskReport>,
}

impl SpareTask {
    /// Calls `handle`, during which [`resume`](Self::resume) may reuse this task for another callback. `handle` must
    /// start callbacks only for this task's connection. If the task is not reused, it ends.
    ///
    /// `resume` finds the task in a task-local, because a field of the socket would make every idle client larger.
    pub(crate) fn offer(self, handle: impl FnOnce()) {
        SPARE.sync_scope(Cell::new(Some(self)), handle);
    }

    /// Continues a waiting callback in the task that [`offer`](Self::offer) has made available. Returns the callback as
    /// the error if there is no such task, or if the task belongs to another channel than `instance`.
    pub(crate) fn resume(instance: u32, activation: Activation) -> Result<CallbackTask, Activation> {
        let Ok(Some(Self { task, finished: mut report })) = SPARE.try_with(Cell::take) else { return Err(activation) };
        let Some(sender) = report.next_callback.take() else { return Err(activation) };
        if report.instance != instance {
            return Err(activation);
        }
        match sender.send(NextCallback { activation, report }) {
            Ok(()) => Ok(task),
            Err(NextCallback { activation, .. }) => Err(activation),
        }
    }
}

/// Runs a callback, and then each further callback that [`SpareTask::resume`] sends to this task.
async fn run_callbacks(mut activation: Activation, mut reporter: ReportGuard, limit: TimeLimit) {
    while let Some(report) = &mut reporter.report {
        report.done = {
            let mut running = pin!(run_callback(activation, &mut report.cancelled, limit, &report.grace));
            Some(poll_fn(|cx| reporter.connection.continue_callback(|| running.as_mut().poll(cx))).await)
        };
        if !is_reusable(limit, report) {
            // Returning drops `reporter`, which sends the report.
            return;
        }

        let (sender, receiver) = oneshot::channel();
        report.next_callback = Some(sender);
        reporter.send();
        let Ok(next) = receiver.await else { return };
        activation = next.activation;
        reporter.report = Some(next.report);
    }
}

/// Whether a task may run another callback. That is so only after an ordinary callback has returned: not after `join`
/// or `terminate`, which have a time limit, and not after a panic.
#[inline]
fn is_reusable(limit: TimeLimit, report: &TaskReport) -> bool {
    matches!(limit, TimeLimit::None) && matches!(report.done, Some(CallbackEnd::Handled(..)))
}

/// Runs one callback until it returns, reaches its time `limit`, or its channel has to end.
async fn run_callback(
    mut activation: Activation,
    cancelled: &mut oneshot::Receiver<CancelRequest>,
    limit: TimeLimit,
    grace: &ShutdownGrace,
) -> CallbackEnd {
    // Completes when the time limit is over: a timeout around a future that never completes is a sleep.
    let too_late = async {
        match limit {
            TimeLimit::None => pending().await,
            TimeLimit::Join(limit) => {
                let _ = timeout(limit, pending::<()>()).await;
            }
            TimeLimit::Grace => {
                let _ = timeout(grace.period, pending::<()>()).await;
                grace.client.span().in_scope(|| grace.log_cancelled_terminate());
            }
        }
    };
    let cancel = tokio::select! {
        biased;
        done = &mut activation => return done,
        cancel = cancelled => cancel.unwrap_or(CancelRequest::CLOSED),
        () = too_late => {
            discard(activation);
            // This is also the result if `terminate` is too late. For an ending channel, the multiplexer treats it like
            // `Terminated`, because neither returns the channel.
            return CallbackEnd::JoinTimedOut;
        }
    };

    // The channel has to end. Few callbacks are cancelled, so these futures are boxed to keep all other tasks small.
    let span = cancel.span(grace);
    if let TimeLimit::Grace = limit {
        // The running callback is `terminate` itself.
        Box::pin(AccessRight::watch_during(cancel.right.as_deref(), grace.terminate(activation)).instrument(span))
            .await;
        return CallbackEnd::Terminated;
    }
    match cancel.terminator {
        Terminator::Multiplexer => {
            let done =
                Box::pin(grace.run_with(activation, *cancel.work.unwrap_or_default(), None).instrument(span)).await;
            done.unwrap_or(CallbackEnd::Terminated)
        }
        Terminator::Task => {
            Box::pin(end_channel(activation, cancel, grace).instrument(span)).await;
            CallbackEnd::Terminated
        }
    }
}

/// Lets the running callback and the queued messages finish within their time, and then calls `terminate`.
async fn end_channel(
    activation: Activation,
    CancelRequest { reason, work, right, .. }: CancelRequest,
    grace: &ShutdownGrace,
) {
    let right = right.as_deref();
    let finish_and_terminate = async {
        let done = grace.run_with(activation, *work.unwrap_or_default(), right).await;
        if let Some(actor) = done.and_then(CallbackEnd::into_actor) {
            // If the client has lost its access meanwhile, `terminate` gets that as the reason.
            let reason = match right {
                Some(_) if actor.has_expired() => Reason::Expired,
                Some(right) => right.loss().cloned().unwrap_or(reason),
                None => reason,
            };
            // `terminate` runs with `IS_DISMISSED` cleared, so that it can push last messages even to a client that was
            // kicked or has expired. It gets the reason, and so can decide whether to push.
            IS_DISMISSED.scope(Arc::default(), grace.terminate(actor.terminate(reason))).await;
        }
    };
    AccessRight::watch_during(right, finish_and_terminate).await;
}

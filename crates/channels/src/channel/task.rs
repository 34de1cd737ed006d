//! Runs a callback that has to wait as a task, with its time limits. The multiplexer gets exactly one report about each
//! task, however it ends: without it, the topic would stay busy forever.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use wingbeat_transport::ConnectionHandle;

use super::actor::{Activation, Done};
use super::command::ChannelCommand;
use crate::callback::{discard, poll_once};
use crate::reason::Reason;

tokio::task_local! {
    static IS_DISMISSED: Arc<AtomicBool>;
}

/// Whether the current callback finishes its work for a client that was [dismissed](Reason::is_dismissal) meanwhile.
/// The callback has borrowed its context, so only its task can tell it.
#[inline]
pub(super) fn is_dismissed() -> bool {
    IS_DISMISSED.try_with(|is_dismissed| is_dismissed.load(Ordering::Relaxed)).unwrap_or(false)
}

/// What a task reports to the multiplexer that started it.
pub(crate) struct Finished {
    pub(crate) instance: u32,
    /// `None` if the task was dropped before it ended.
    done: Option<Done>,
    /// Receives the reason if the callback has to end. The reason may come after the callback has ended.
    cancelled: oneshot::Receiver<Reason>,
    grace: Duration,
}

impl Finished {
    pub(crate) fn take(mut self) -> (u32, Done) {
        (self.instance, self.done.take().unwrap_or(Done::Terminated))
    }
}

/// If the connection is closed, nobody takes the channel out of the report, so it is terminated here.
impl Drop for Finished {
    fn drop(&mut self) {
        if let Some(actor) = self.done.take().and_then(Done::into_actor) {
            let reason = self.cancelled.try_recv().unwrap_or(Reason::Closed);
            detach(actor.terminate(reason), self.grace);
        }
    }
}

/// Sends the report to the multiplexer even if the task is dropped. Without it, the topic would wait forever.
struct Report {
    connection: ConnectionHandle,
    finished: Option<Finished>,
}

impl Drop for Report {
    fn drop(&mut self) {
        if let Some(finished) = self.finished.take() {
            // Sent even if the worker's inbox is full: there is only one report per activation. If the worker has
            // stopped, the report is dropped, which ends the channel.
            let _ = self.connection.info_always(ChannelCommand::Finish(finished));
        }
    }
}

/// A waiting callback that runs as a task. Dropping this ends the callback in the same way as a closed connection.
pub(crate) struct Task {
    cancel: Option<oneshot::Sender<Reason>>,
    is_dismissed: Arc<AtomicBool>,
}

/// The time limits of a waiting callback.
#[derive(Clone, Copy)]
pub(crate) struct TimeLimits {
    /// From the start; `None` for no limit.
    pub(crate) limit: Option<Duration>,
    /// From when it is told to end.
    pub(crate) grace: Duration,
}

impl Task {
    /// Continues `activation` as a task that reports to `connection`.
    pub(crate) fn spawn(
        activation: Activation,
        instance: u32,
        connection: ConnectionHandle,
        limits: TimeLimits,
    ) -> Self {
        let (cancel, cancelled) = oneshot::channel();
        let finished = Finished { instance, done: None, cancelled, grace: limits.grace };
        let mut report = Report { connection, finished: Some(finished) };
        let is_dismissed = Arc::<AtomicBool>::default();
        tokio::spawn(IS_DISMISSED.scope(is_dismissed.clone(), async move {
            if let Some(finished) = &mut report.finished {
                finished.done = Some(run(activation, &mut finished.cancelled, limits).await);
            }
        }));
        Self { cancel: Some(cancel), is_dismissed }
    }

    /// From now on, what the callback pushes or tracks has no effect.
    pub(crate) fn dismiss(&self) {
        self.is_dismissed.store(true, Ordering::Relaxed);
    }

    /// Tells the callback to end within its grace period, then terminates the channel with `reason`. The task then
    /// reports `Terminated`.
    pub(crate) fn cancel(&mut self, reason: Reason) {
        if let Some(cancel) = self.cancel.take() {
            let _ = cancel.send(reason);
        }
    }
}

async fn run(mut activation: Activation, cancelled: &mut oneshot::Receiver<Reason>, limits: TimeLimits) -> Done {
    let limit = async {
        match limits.limit {
            Some(limit) => sleep(limit).await,
            None => std::future::pending().await,
        }
    };
    let reason = tokio::select! {
        biased;
        done = &mut activation => return done,
        reason = cancelled => reason.unwrap_or(Reason::Closed),
        () = limit => {
            discard(activation);
            return Done::JoinTimedOut;
        }
    };
    if let Some(actor) = run_within(activation, limits.grace).await.and_then(Done::into_actor) {
        // `terminate` knows the reason, so it may push its last words.
        IS_DISMISSED.scope(Arc::default(), run_within(actor.terminate(reason), limits.grace)).await;
    }
    Done::Terminated
}

/// Lets a callback run for at most `grace`, then drops it at its `await`.
pub(crate) async fn run_within(mut activation: Activation, grace: Duration) -> Option<Done> {
    let done = timeout(grace, &mut activation).await.ok();
    discard(activation);
    done
}

/// Runs the last callback of a channel, without waiting for it. Returns whether it still runs.
pub(crate) fn detach(mut terminate: Activation, grace: Duration) -> bool {
    let is_running = poll_once(&mut terminate).is_pending();
    if is_running && let Ok(runtime) = tokio::runtime::Handle::try_current() {
        runtime.spawn(run_within(terminate, grace));
    }
    is_running
}

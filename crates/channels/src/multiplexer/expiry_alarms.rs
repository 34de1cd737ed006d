//! The expiry alarms of all sockets on one worker. The alarms share one task, because a task for each socket would take
//! a fifth of an idle client's memory.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until};
use wingbeat_transport::{self as transport, ConnectionId, Workers};

use crate::channel::ChannelCommand;
use crate::worker::post;

/// Sends [`ChannelCommand::HandleExpiryAlarm`] to a socket at a set time. Dropping this value cancels the alarm.
pub(super) struct ExpiryAlarm {
    queue: SharedQueue,
    entry: ExpiryEntry,
}

/// The alarms of one worker. Only the worker's thread uses them; the lock exists because handlers and tasks must be
/// `Send`.
type SharedQueue = Arc<Mutex<ExpiryQueue>>;

#[derive(Default)]
struct ExpiryQueue {
    entries: BTreeSet<ExpiryEntry>,
    /// The `serial` of the most recently added entry. Each new entry gets the next number.
    serial: u32,
    /// The task that fires the alarms. It runs while there are entries, and wakes no later than the first entry is due.
    task: Option<AbortHandle>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ExpiryEntry {
    due: Instant,
    connection: ConnectionId,
    /// Distinguishes an alarm from the alarm that replaces it, which may be due at the same time.
    serial: u32,
}

impl ExpiryAlarm {
    pub(super) fn set(due: Instant, cx: &mut transport::Context<'_>) -> Self {
        let shared = cx.turn().local::<SharedQueue>();
        let mut queue = shared.lock();
        queue.serial = queue.serial.wrapping_add(1);
        let entry = ExpiryEntry { due, connection: cx.id(), serial: queue.serial };
        if queue.entries.first().is_none_or(|first| due < first.due) {
            queue.stop();
            queue.task = Some(tokio::spawn(run(Arc::clone(&shared), cx.turn().workers().clone())).abort_handle());
        }
        queue.entries.insert(entry);
        Self { queue: Arc::clone(&shared), entry }
    }

    /// Whether the time of this alarm has come. If not, a `HandleExpiryAlarm` that the socket has received is from an
    /// earlier alarm, which this alarm has replaced.
    pub(super) fn is_due(&self) -> bool {
        self.entry.due <= Instant::now()
    }
}

impl Drop for ExpiryAlarm {
    fn drop(&mut self) {
        let mut queue = self.queue.lock();
        queue.entries.remove(&self.entry);
        if queue.entries.is_empty() {
            queue.stop();
        }
    }
}

impl ExpiryQueue {
    fn stop(&mut self) {
        self.task.take().iter().for_each(AbortHandle::abort);
    }
}

async fn run(queue: SharedQueue, workers: Workers) {
    let first = || queue.lock().entries.first().copied();
    while let Some(entry) = first() {
        // If many entries are due at once, tokio's cooperative scheduling makes some of these calls yield, so the loop
        // does not block the worker.
        sleep_until(entry.due).await;
        if queue.lock().entries.remove(&entry) {
            post::report(&workers.handle(entry.connection), ChannelCommand::HandleExpiryAlarm);
        }
    }
}

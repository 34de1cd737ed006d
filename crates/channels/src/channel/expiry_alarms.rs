//! The alarms for all credentials that expire on one worker. An alarm has no task of its own: it waits in a queue of the
//! worker, and then sends a command to its connection. The connection's handler sets the next alarm, if there is one.

use std::cell::RefCell;
use std::sync::Arc;

use tokio::task::JoinSet;
use wingbeat_base::ExpiryTime;
use wingbeat_base::alarms::{AlarmTime, Alarms};
use wingbeat_transport as transport;
use wingbeat_transport::workers::ConnectionId;

use super::command::ChannelCommand;
use crate::worker::post;

/// Sends a `T` to a connection at a set time, as a [`ChannelCommand`]. Dropping this value cancels the alarm.
pub(crate) struct ExpiryAlarm<T> {
    alarms: Arc<Alarms<(ConnectionId, T), ExpiryTime>>,
    /// The alarm's key in `alarms`: the time at which it is due, and its serial number.
    key: (ExpiryTime, u64),
}

/// The alarms of one worker. Each `T` has its own queue, so that the entries of sockets stay smaller than those of
/// channels.
struct ExpiryQueue<T> {
    alarms: Arc<Alarms<(ConnectionId, T), ExpiryTime>>,
    /// The number of the most recently set alarm.
    serial: u64,
    /// The task that fires the alarms. It starts with the first alarm, and ends with the worker.
    task: JoinSet<()>,
}

impl<T> Default for ExpiryQueue<T> {
    fn default() -> Self {
        Self { alarms: Arc::default(), serial: 0, task: JoinSet::new() }
    }
}

impl<T: Into<ChannelCommand> + Send + 'static> ExpiryAlarm<T> {
    pub(crate) fn set(due: ExpiryTime, command: T, cx: &mut transport::Context<'_>) -> Self {
        let queue = cx.turn().local::<RefCell<ExpiryQueue<T>>>();
        let mut queue = queue.borrow_mut();
        if queue.task.is_empty() {
            let alarms = queue.alarms.clone();
            let workers = cx.turn().workers().clone();
            let ring = move |(connection, command): (_, T)| post::report(&workers.handle(connection), command.into());
            queue.task.spawn(async move { alarms.run(ring).await });
        }
        queue.serial += 1;
        let key = (due, queue.serial);
        queue.alarms.set(key, (cx.id(), command));
        Self { alarms: queue.alarms.clone(), key }
    }

    /// Whether the time of this alarm has come. If not, a command that the connection has received is from an earlier
    /// alarm, which this alarm has replaced.
    pub(crate) fn is_due(&self) -> bool {
        let (due, _) = self.key;
        due.has_passed()
    }
}

impl<T> Drop for ExpiryAlarm<T> {
    fn drop(&mut self) {
        self.alarms.cancel(self.key);
    }
}

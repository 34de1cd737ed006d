//! The expiry alarms of all sockets on one worker, which share one task.

use std::cell::RefCell;
use std::sync::Arc;

use tokio::task::JoinSet;
use wingbeat_base::ExpiryTime;
use wingbeat_base::alarms::{AlarmTime, Alarms};
use wingbeat_transport::{self as transport, ConnectionId};

use super::command::ChannelCommand;
use crate::worker::post;

/// Sends [`ChannelCommand::HandleExpiryAlarm`] to a socket at a set time. Dropping this value cancels the alarm.
pub(crate) struct ExpiryAlarm {
    alarms: Arc<Alarms<ConnectionId, ExpiryTime>>,
    /// The alarm's key in `alarms`: the time at which it is due, and its serial number.
    key: (ExpiryTime, u64),
}

/// The alarms of one worker.
#[derive(Default)]
struct ExpiryQueue {
    alarms: Arc<Alarms<ConnectionId, ExpiryTime>>,
    /// The number of the most recently set alarm.
    serial: u64,
    /// The task that fires the alarms. It starts with the first alarm, and ends with the worker.
    task: JoinSet<()>,
}

impl ExpiryAlarm {
    pub(crate) fn set(due: ExpiryTime, cx: &mut transport::Context<'_>) -> Self {
        let queue = cx.turn().local::<RefCell<ExpiryQueue>>();
        let mut queue = queue.borrow_mut();
        if queue.task.is_empty() {
            let alarms = queue.alarms.clone();
            let workers = cx.turn().workers().clone();
            let ring = move |connection| post::report(&workers.handle(connection), ChannelCommand::HandleExpiryAlarm);
            queue.task.spawn(async move { alarms.run(ring).await });
        }
        queue.serial += 1;
        let key = (due, queue.serial);
        queue.alarms.set(key, cx.id());
        Self { alarms: queue.alarms.clone(), key }
    }

    /// Whether the time of this alarm has come. If not, a `HandleExpiryAlarm` that the socket has received is from an
    /// earlier alarm, which this alarm has replaced.
    pub(crate) fn is_due(&self) -> bool {
        let (due, _) = self.key;
        due.has_passed()
    }
}

impl Drop for ExpiryAlarm {
    fn drop(&mut self) {
        self.alarms.cancel(self.key);
    }
}

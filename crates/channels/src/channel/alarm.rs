//! The timers of a channel, called alarms: one for `Context::set_timeout`, and one for the expiry of the client's
//! credentials.
//!
//! A fired alarm is sent to the multiplexer, which is the handler of the client's connection. The channel may cancel
//! the alarm before it arrives there, so the multiplexer checks [`FiredAlarm::is_current`] first.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};
use wingbeat_transport::{ConnectionHandle, timeout};

use super::command::ChannelCommand;
use crate::worker::post;

/// The timers of one channel. Most channels have none.
#[derive(Default)]
pub(crate) struct ChannelAlarms {
    /// Fires when the channel has received no message for the time that `Context::set_timeout` has set. Every event or
    /// info cancels this timer.
    pub(crate) silence: Option<Alarm>,
    /// Fires when the client's credentials expire.
    pub(crate) expiry: Option<Alarm>,
}

/// A running timer. Dropping the value cancels the timer.
pub(crate) struct Alarm {
    task: AbortHandle,
    /// When the alarm fires; `None` for never. [`FiredAlarm::alive`] is a weak reference to this value.
    due: Arc<Option<Instant>>,
}

/// Which kind of alarm has fired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AlarmKind {
    /// A channel has received no message within its timeout, or a pause in reading from a client has reached its time
    /// limit.
    Silence,
    Expiry,
}

/// The message that reports a fired timer to the handler of the client's connection.
pub(crate) struct FiredAlarm {
    pub(crate) instance: u32,
    pub(crate) kind: AlarmKind,
    /// A weak reference into the [`Alarm`], which shows whether the alarm still exists or was cancelled.
    pub(crate) alive: Weak<Option<Instant>>,
}

impl Alarm {
    pub(crate) fn set(connection: ConnectionHandle, instance: u32, kind: AlarmKind, after: Duration) -> Self {
        let due = Arc::new(Instant::now().checked_add(after));
        let fired = FiredAlarm { instance, kind, alive: Arc::downgrade(&due) };
        let task = tokio::spawn(async move {
            match kind {
                // Unlike `sleep`, this `timeout` waits a little longer if the process was paused. The client's message
                // may have arrived during the pause, and still be unread in the TCP socket.
                AlarmKind::Silence => drop(timeout(after, std::future::pending::<()>()).await),
                AlarmKind::Expiry => sleep(after).await,
            }
            post::report(&connection, ChannelCommand::HandleAlarm(fired));
        });
        Self { task: task.abort_handle(), due }
    }

    pub(crate) fn is_due(&self) -> bool {
        self.due.is_some_and(|due| due <= Instant::now())
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl FiredAlarm {
    /// Whether the alarm is still set, and was not cancelled after it fired.
    pub(crate) fn is_current(&self) -> bool {
        self.alive.strong_count() > 0
    }
}

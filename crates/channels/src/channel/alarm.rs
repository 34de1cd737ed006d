//! The timers of a channel: for silence, and for the expiry of its client's credentials. A timer that has gone off may
//! be cancelled before the multiplexer handles it, so the multiplexer asks [`FiredAlarm::is_current`] first.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};
use wingbeat_transport::{ConnectionHandle, timeout};

use super::command::ChannelCommand;
use crate::worker::post;

/// The alarms of one join. Most have none.
#[derive(Default)]
pub(crate) struct Alarms {
    /// Goes off when the channel has got no message for a while. Every event or info cancels it.
    pub(crate) silence: Option<Alarm>,
    /// Goes off when the client's credentials expire.
    pub(crate) expiry: Option<Alarm>,
}

/// A running alarm. Dropping it cancels it.
pub(crate) struct Alarm {
    task: AbortHandle,
    /// When it goes off; `None` for never. [`FiredAlarm::alive`] refers to this.
    due: Arc<Option<Instant>>,
}

/// Which alarm went off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AlarmKind {
    /// A channel has got no message for a while, or the server has not read from a socket.
    Silence,
    Expiry,
}

/// An alarm that went off, on its way to the multiplexer.
pub(crate) struct FiredAlarm {
    pub(crate) instance: u32,
    pub(crate) kind: AlarmKind,
    /// Belongs to the [`Alarm`], and shows whether it still exists.
    pub(crate) alive: Weak<Option<Instant>>,
}

impl Alarm {
    pub(crate) fn set(connection: ConnectionHandle, instance: u32, kind: AlarmKind, after: Duration) -> Self {
        let due = Arc::new(Instant::now().checked_add(after));
        let fired = FiredAlarm { instance, kind, alive: Arc::downgrade(&due) };
        let task = tokio::spawn(async move {
            match kind {
                // After a pause of the process, the client's message may wait in its socket.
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
    /// Whether the alarm has not been cancelled since it went off.
    pub(crate) fn is_current(&self) -> bool {
        self.alive.strong_count() > 0
    }
}

//! The timers of a channel, called alarms: one for `Context::set_timeout`, and one for the expiry of the client's
//! credentials.
//!
//! A fired alarm is sent to the multiplexer, which is the handler of the client's connection. The channel may cancel
//! the alarm before it arrives there, so the multiplexer checks [`FiredAlarm::is_current`] first.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::task::AbortHandle;
use wingbeat_transport::ConnectionHandle;
use wingbeat_transport::hooks::timeout;

use super::command::ChannelCommand;
use super::expiry::ChannelExpiry;
use crate::worker::post;

/// The timers of one channel. Most channels have none.
#[derive(Default)]
pub(crate) struct ChannelAlarms {
    /// Fires when the channel has received no message for the time that `Context::set_timeout` has set. Every event or
    /// info cancels this timer.
    pub(crate) silence: Option<Alarm>,
    /// Fires when the client's credentials expire.
    pub(crate) expiry: Option<Arc<ChannelExpiry>>,
}

/// A running timer for a silence. Dropping the value cancels the timer.
pub(crate) struct Alarm {
    task: AbortHandle,
    /// [`FiredAlarm::Silence`] has a weak reference to this value.
    _alive: Arc<()>,
}

/// Reports a fired timer. The weak reference shows whether the alarm still exists or was cancelled.
pub(crate) enum FiredAlarm {
    /// A channel has received no message within its timeout, or a pause in reading from a client has reached its time
    /// limit.
    Silence(Weak<()>),
    Expiry(Weak<ChannelExpiry>),
}

impl Alarm {
    pub(crate) fn silence(connection: ConnectionHandle, instance: u32, after: Duration) -> Self {
        let alive = Arc::new(());
        let fired = FiredAlarm::Silence(Arc::downgrade(&alive));
        let task = tokio::spawn(async move {
            // Unlike `sleep`, this `timeout` waits a little longer if the process was paused. The client's message may
            // have arrived during the pause, and still be unread in the TCP socket.
            let _ = timeout(after, std::future::pending::<()>()).await;
            post::report(&connection, ChannelCommand::HandleAlarm(instance, fired));
        });
        Self { task: task.abort_handle(), _alive: alive }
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
        match self {
            Self::Silence(alive) => alive.strong_count() > 0,
            Self::Expiry(expiry) => expiry.strong_count() > 0,
        }
    }
}

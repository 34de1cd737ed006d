//! The timers of a channel, called alarms: one for `Context::set_timeout`, and one for the expiry of the client's
//! credentials.
//!
//! A fired alarm is sent to the multiplexer, which is the handler of the client's connection. The channel may cancel
//! the alarm before it arrives there, so the multiplexer checks [`FiredAlarm::is_current`] first.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::sleep;
use wingbeat_base::ExpiryTime;
use wingbeat_base::alarms::AlarmTime;
use wingbeat_transport::{ConnectionHandle, timeout};

use super::command::ChannelCommand;
use crate::worker::post;

/// How long before an expiry a client is first asked to renew its credentials. If their lifetime is less than twice
/// this time, the client is asked after half of the lifetime.
const FIRST_REMINDER_LEAD: Duration = Duration::from_secs(150);

/// The shortest time between two reminders that ask a client to renew its credentials.
const MIN_PAUSE: Duration = Duration::from_millis(500);

/// The longest time between two reminders for credentials that have already expired.
const MAX_OVERDUE_PAUSE: Duration = Duration::from_secs(3600);

/// The time of the next reminder that asks a client to renew a socket or a channel, or else the `expiry`. The client
/// is asked again each time the remaining time has halved, because the SDKs of identity providers return their cached
/// token until shortly before it expires.
pub(crate) fn next_reminder(expiry: ExpiryTime) -> ExpiryTime {
    let remaining = expiry.remaining();
    let until_first_reminder = remaining.saturating_sub(FIRST_REMINDER_LEAD);
    let pause = until_first_reminder.max(remaining / 2).max(MIN_PAUSE);
    expiry - remaining.saturating_sub(pause)
}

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
    /// When the credentials expire, if they do. [`FiredAlarm::alive`] is a weak reference to this value.
    due: Arc<Option<ExpiryTime>>,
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
#[derive(Clone)]
pub(crate) struct FiredAlarm {
    pub(crate) instance: u32,
    pub(crate) kind: AlarmKind,
    /// A weak reference into the [`Alarm`], which shows whether the alarm still exists or was cancelled.
    pub(crate) alive: Weak<Option<ExpiryTime>>,
}

impl Alarm {
    pub(crate) fn silence(connection: ConnectionHandle, instance: u32, after: Duration) -> Self {
        let due = Arc::new(None);
        let fired = FiredAlarm { instance, kind: AlarmKind::Silence, alive: Arc::downgrade(&due) };
        let task = tokio::spawn(async move {
            // Unlike `sleep`, this `timeout` waits a little longer if the process was paused. The client's message may
            // have arrived during the pause, and still be unread in the TCP socket.
            let _ = timeout(after, std::future::pending::<()>()).await;
            post::report(&connection, ChannelCommand::HandleAlarm(fired));
        });
        Self { task: task.abort_handle(), due }
    }

    /// Sets an expiry. With `asks_to_renew`, the client is asked for new credentials before it.
    pub(crate) fn expiry(connection: ConnectionHandle, instance: u32, after: Duration, asks_to_renew: bool) -> Self {
        let expiry = ExpiryTime::now().checked_add(after);
        let due = Arc::new(expiry);
        let fired = FiredAlarm { instance, kind: AlarmKind::Expiry, alive: Arc::downgrade(&due) };
        let task = tokio::spawn(async move {
            let Some(expiry) = &expiry else { return };
            loop {
                let next = if asks_to_renew { next_reminder(*expiry) } else { *expiry };
                next.wait().await;
                if expiry.has_passed() {
                    break;
                }
                post::report(&connection, ChannelCommand::AskToRenew(fired.clone()));
            }
            post::report(&connection, ChannelCommand::HandleAlarm(fired));
        });
        Self { task: task.abort_handle(), due }
    }

    /// Sets an expiry that never comes, and asks the client for new credentials with pauses that double.
    pub(crate) fn overdue(connection: ConnectionHandle, instance: u32) -> Self {
        let due = Arc::new(None);
        let fired = FiredAlarm { instance, kind: AlarmKind::Expiry, alive: Arc::downgrade(&due) };
        let task = tokio::spawn(async move {
            let mut pause = MIN_PAUSE;
            loop {
                sleep(pause).await;
                post::report(&connection, ChannelCommand::AskToRenew(fired.clone()));
                pause = (pause * 2).min(MAX_OVERDUE_PAUSE);
            }
        });
        Self { task: task.abort_handle(), due }
    }

    pub(crate) fn is_due(&self) -> bool {
        self.due.is_some_and(ExpiryTime::has_passed)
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

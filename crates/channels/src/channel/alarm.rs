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

/// How long before an expiry a client is first asked to renew its credentials. If their lifetime is less than twice
/// this time, the client is asked after half of the lifetime.
const FIRST_NOTICE_LEAD: Duration = Duration::from_secs(150);

/// The shortest time between two notices that ask a client to renew its credentials.
const MIN_PAUSE: Duration = Duration::from_millis(500);

/// The longest time between two notices for credentials that have already expired.
const MAX_OVERDUE_PAUSE: Duration = Duration::from_secs(3600);

/// The time until the next notice that asks a client to renew a socket or a channel, or else until the expiry. The client
/// is asked again each time the remaining time has halved, because the SDKs of identity providers return their cached
/// token until shortly before it expires.
pub(crate) fn notice_pause(remaining: Duration) -> Duration {
    let until_first_notice = remaining.saturating_sub(FIRST_NOTICE_LEAD);
    let pause = until_first_notice.max(remaining / 2).max(MIN_PAUSE);
    pause.min(remaining)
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
#[derive(Clone)]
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
                AlarmKind::Silence => {
                    let _ = timeout(after, std::future::pending::<()>()).await;
                }
                AlarmKind::Expiry => sleep(after).await,
            }
            post::report(&connection, ChannelCommand::HandleAlarm(fired));
        });
        Self { task: task.abort_handle(), due }
    }

    /// Sets an expiry, before which the client is asked for new credentials.
    pub(crate) fn with_notices(connection: ConnectionHandle, instance: u32, after: Duration) -> Self {
        let start = Instant::now();
        let due = Arc::new(start.checked_add(after));
        let fired = FiredAlarm { instance, kind: AlarmKind::Expiry, alive: Arc::downgrade(&due) };
        let task = tokio::spawn(async move {
            loop {
                sleep(notice_pause(after.saturating_sub(start.elapsed()))).await;
                if start.elapsed() >= after {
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

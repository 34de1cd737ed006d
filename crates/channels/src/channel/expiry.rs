//! The expiry of one channel's credentials, and the times at which a client is asked to renew credentials.
//!
//! A callback may run in a task, where it cannot reach the worker's queue of alarms. So the channel owns its
//! [`ChannelExpiry`], and the multiplexer gets a weak reference, through which it sets each alarm.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use wingbeat_base::ExpiryTime;
use wingbeat_base::alarms::AlarmTime;
use wingbeat_transport::{self as transport, ConnectionHandle};

use super::command::ChannelCommand;
use super::expiry_alarms::ExpiryAlarm;
use crate::worker::post;

/// How long before an expiry a client is first asked to renew its credentials. If their lifetime is less than twice
/// this time, the client is asked after half of the lifetime.
const FIRST_REMINDER_LEAD: Duration = Duration::from_secs(150);

/// The shortest time between two reminders that ask a client to renew its credentials.
const MIN_PAUSE: Duration = Duration::from_millis(500);

/// The longest time between two reminders for credentials that have already expired.
const MAX_OVERDUE_PAUSE: Duration = Duration::from_hours(1);

/// The time of the next reminder that asks a client to renew a socket or a channel, or else the `expiry`. The client
/// is asked again each time the remaining time has halved, because the SDKs of identity providers return their cached
/// token until shortly before it expires.
pub(crate) fn next_reminder(expiry: ExpiryTime) -> ExpiryTime {
    let remaining = expiry.remaining();
    let until_first_reminder = remaining.saturating_sub(FIRST_REMINDER_LEAD);
    let pause = until_first_reminder.max(remaining / 2).max(MIN_PAUSE);
    expiry - remaining.saturating_sub(pause)
}

/// The action that an expiry triggers, and its time.
#[derive(Clone, Copy)]
pub(crate) enum ExpiryPlan {
    /// The channel ends at this time.
    End(ExpiryTime),
    /// The same, and the client is asked for new credentials before.
    AskThenEnd(ExpiryTime),
    /// The channel gets an info at this time, so that it can send a last message and end itself.
    Inform(ExpiryTime),
    /// The channel stays, and the client is asked for new credentials with pauses that double.
    Overdue { since: Instant },
    /// The clock never reaches the expiry.
    Never,
}

/// The expiry of a channel. Dropping it cancels its alarm.
pub(crate) struct ChannelExpiry {
    pub(crate) instance: u32,
    pub(crate) plan: ExpiryPlan,
    alarm: Mutex<Option<ExpiryAlarm<Weak<Self>>>>,
}

impl ChannelExpiry {
    /// Creates the expiry, and asks the multiplexer to set its first alarm.
    pub(crate) fn start(connection: &ConnectionHandle, instance: u32, plan: ExpiryPlan) -> Arc<Self> {
        let expiry = Arc::new(Self { instance, plan, alarm: Mutex::new(None) });
        post::report(connection, ChannelCommand::WatchExpiry(Arc::downgrade(&expiry)));
        expiry
    }

    /// Whether the credentials have expired, even if the alarm for this has not arrived yet.
    pub(crate) fn has_passed(&self) -> bool {
        self.deadline().is_some_and(ExpiryTime::has_passed)
    }

    /// The time that a reminder tells the client.
    pub(crate) fn remaining(&self) -> Duration {
        self.deadline().map_or(Duration::ZERO, ExpiryTime::remaining)
    }

    fn deadline(&self) -> Option<ExpiryTime> {
        match self.plan {
            ExpiryPlan::End(at) | ExpiryPlan::AskThenEnd(at) | ExpiryPlan::Inform(at) => Some(at),
            ExpiryPlan::Overdue { .. } | ExpiryPlan::Never => None,
        }
    }

    /// Sets the alarm for the next reminder, or for the deadline.
    pub(crate) fn set_next_alarm(self: &Arc<Self>, cx: &mut transport::Context<'_>) {
        let due = match self.plan {
            ExpiryPlan::End(at) | ExpiryPlan::Inform(at) => at,
            ExpiryPlan::AskThenEnd(at) => next_reminder(at),
            // A pause that is as long as all earlier ones plus the first is twice as long as the previous one.
            ExpiryPlan::Overdue { since } => ExpiryTime::now() + (since.elapsed() + MIN_PAUSE).min(MAX_OVERDUE_PAUSE),
            ExpiryPlan::Never => return,
        };
        *self.alarm.lock() = Some(ExpiryAlarm::set(due, Arc::downgrade(self), cx));
    }
}

impl From<Weak<ChannelExpiry>> for ChannelCommand {
    fn from(expiry: Weak<ChannelExpiry>) -> Self {
        Self::HandleChannelExpiryAlarm(expiry)
    }
}

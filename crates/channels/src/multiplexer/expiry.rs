//! The expiry of a whole socket, and its renewal (protocol.md). The server notifies the client when it
//! should renew its credentials. So the client needs no clock, and no timer, which a browser would delay in a hidden
//! page.

use std::num::NonZero;
use std::sync::Weak;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use tokio::task::AbortHandle;
use tracing::Level;
use wingbeat_base::alarms::AlarmTime;
use wingbeat_base::bucket::Bucket;
use wingbeat_base::{ExpiryTime, LogThrottle, wall_time};
use wingbeat_phoenix::{Message, Name, Outgoing, Payload, Ref, Topic, events};
use wingbeat_transport as transport;

use super::mailbox::Notification;
use super::open_socket::OpenSocket;
use super::slots::TopicSlot;
use crate::access::renewal::{RenewalEffect, Renewed};
use crate::channel::{
    ChannelCommand, ChannelExpiry, ExpiryAlarm, ExpiryPlan, FiredAlarm, RenewalResult, next_reminder,
};
use crate::info::Info;
use crate::limits::{Rate, rate};
use crate::refusal::{Refusal, to_millis};
use crate::socket::{KeptRequest, MountState, story};
use crate::telemetry::{enabled, log_at};
use crate::worker::post;

/// The longest lifetime of a socket. A later expiry is cut to this time, so that the deadline cannot overflow an
/// `ExpiryTime`.
const MAX_LIFETIME: Duration = Duration::from_hours(30 * 365 * 24);

/// How often one socket may renew its credentials. Each renewal runs `connect` again.
const RENEWALS: Rate = Rate::per_second(1).with_burst(10);

/// How long a reconnect waits for running pushes. After this time, clients stop waiting for a reply by default.
const MAX_RECONNECT_DELAY: Duration = Duration::from_secs(10);

/// The state of a socket that expires.
pub(super) struct Expiry {
    pub(super) deadline: ExpiryTime,
    /// Fires when the client must next be asked to renew its credentials, and finally at the deadline.
    alarm: ExpiryAlarm<SocketAlarm>,
    /// The parts of the client's first request that `connect` needs again for a renewal.
    request: KeptRequest,
    /// The token bucket for `RENEWALS`.
    renewals: Bucket,
    renewal: RenewalStage,
}

enum RenewalStage {
    Idle,
    /// This task checks the new credentials.
    Checking(AbortHandle),
    /// The client must reconnect. The connection closes when no callback is running, or else when the alarm fires.
    Reconnecting,
}

/// The alarm of a socket needs no data: its connection has only one.
struct SocketAlarm;

impl From<SocketAlarm> for ChannelCommand {
    fn from(_: SocketAlarm) -> Self {
        Self::HandleExpiryAlarm
    }
}

impl Expiry {
    pub(super) fn new(expires_at: SystemTime, request: KeptRequest, cx: &mut transport::Context<'_>) -> Self {
        let deadline = deadline_of(Some(expires_at));
        let alarm = next_alarm(deadline, cx);
        Self { deadline, alarm, request, renewals: Bucket::default(), renewal: RenewalStage::Idle }
    }

    /// Counts a renewal towards its rate limit. Refuses the renewal if it exceeds the limit, or if an earlier one has
    /// not ended.
    fn admit(&mut self, mounted: &MountState) -> Result<(), Refusal> {
        if !matches!(self.renewal, RenewalStage::Idle) {
            return Err(Refusal::reason("busy"));
        }
        self.renewals.take(RENEWALS.refill(), 1, rate::now(mounted.started_at)).map_err(Refusal::rate_limited)
    }

    fn remaining(&self) -> Value {
        json!({ "expires_in_ms": to_millis(self.deadline.remaining()) })
    }
}

impl Drop for Expiry {
    fn drop(&mut self) {
        if let RenewalStage::Checking(check) = &self.renewal {
            check.abort();
        }
    }
}

impl OpenSocket<'_> {
    /// Whether the credentials have expired, even if the alarm for this has not arrived yet.
    #[inline]
    pub(super) fn has_expired(&self) -> bool {
        self.expiry().is_some_and(|expiry| expiry.deadline.has_passed())
    }

    #[inline]
    pub(super) fn expiry(&self) -> Option<&Expiry> {
        self.rare.as_ref()?.expiry.as_deref()
    }

    /// Sends `phx_expiring`, which asks the client to renew its credentials, and sets the next timer.
    pub(super) fn handle_expiry_alarm(&mut self, cx: &mut transport::Context<'_>) {
        let Some(expiry) = self.rare.as_mut().and_then(|rare| rare.expiry.as_mut()) else { return };
        if !expiry.alarm.is_due() || matches!(expiry.renewal, RenewalStage::Reconnecting) {
            return;
        }
        expiry.alarm = next_alarm(expiry.deadline, cx);
        // A socket without an id cannot be renewed, so its client is not asked to renew.
        if let Ok(payload) = &Payload::json(&expiry.remaining())
            && self.client.id.is_some()
        {
            let topic = &Topic::from(events::PHOENIX);
            self.send(&Outgoing::Push { join_ref: Ref::NULL, topic, event: events::EXPIRING, payload }, cx);
        }
    }

    /// Tells a channel that it has expired. Before that time, asks its client to renew, and sets the next timer.
    pub(super) fn handle_channel_expiry_alarm(&mut self, fired: Weak<ChannelExpiry>, cx: &mut transport::Context<'_>) {
        // The upgrade fails if the expiry was cancelled after its alarm fired.
        let Some(expiry) = fired.upgrade() else { return };
        if !expiry.has_passed() {
            expiry.set_next_alarm(cx);
            return self.ask_to_renew(&expiry, cx);
        }
        let notification = match expiry.plan {
            ExpiryPlan::Inform(_) => Notification::Info(Info::new(())),
            _ => Notification::Alarm(FiredAlarm::Expiry(fired)),
        };
        let instance = expiry.instance;
        // Only the channel may keep the expiry alive, because `FiredAlarm::is_current` counts the references.
        drop(expiry);
        self.notify(instance, notification, cx);
    }

    /// Sends `phx_channel_expiring`. Its topic is `phoenix`, because a client that does not know the event would pass it
    /// to the listeners of the channel.
    fn ask_to_renew(&mut self, expiry: &ChannelExpiry, cx: &mut transport::Context<'_>) {
        if self.client.is_sse() {
            return;
        }
        let Some(index) = self.slots.find_instance(expiry.instance) else { return };
        let remaining = expiry.remaining();
        let reminder = json!({ "topic": self.slots[index].topic.as_str(), "expires_in_ms": to_millis(remaining) });
        if let Ok(payload) = &Payload::json(&reminder) {
            let topic = &Topic::from(events::PHOENIX);
            self.send(&Outgoing::Push { join_ref: Ref::NULL, topic, event: events::CHANNEL_EXPIRING, payload }, cx);
        }
    }

    /// Begins to check the credentials in a `reauth`. Other messages do not wait for the check.
    #[cold]
    pub(super) fn reauth(&mut self, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        let Some(expiry) = self.rare.as_mut().and_then(|rare| rare.expiry.as_mut()) else { return };
        if let Err(refusal) = expiry.admit(&self.client.mounted) {
            return self.reply(&Ref::NULL, message, "error", refusal.payload(), cx);
        }
        let check = match self.socket.renew(message.payload, &expiry.request) {
            Ok(check) => check,
            Err(refusal) => return self.reply(&Ref::NULL, message, "error", refusal.payload(), cx),
        };
        let connection = self.client.connection.clone();
        let message_ref = message.message_ref.to_buf();
        // The reason of a refusal may quote the credentials, so the log needs them to mask it.
        let for_story = story::is_enabled().then(|| (self.socket.downgrade(), message.payload.to_payload()));
        let task = tokio::spawn(async move {
            let checked = RenewalResult { message_ref, renewed: check.await };
            if let Err(refusal) = &checked.renewed
                && let Some((client, sent)) = for_story
            {
                client.visit(|client| story::refused_renewal(client, None, refusal, &sent));
            }
            post::report(&connection, ChannelCommand::Checked(Box::new(checked)));
        });
        expiry.renewal = RenewalStage::Checking(task.abort_handle());
    }

    /// Ends a `reauth` whose credentials have been checked. If they were refused, or the client must reconnect, the
    /// socket keeps its old expiry time.
    pub(super) fn finish_reauth(&mut self, checked: RenewalResult, cx: &mut transport::Context<'_>) {
        let Some(expiry) = self.rare.as_mut().and_then(|rare| rare.expiry.as_mut()) else { return };
        expiry.renewal = RenewalStage::Idle;
        let (status, payload) = match checked.renewed {
            // The `reauth` gets no reply. After an `ok`, the client would rely on its new rights, and send further pushes
            // into a connection that is about to close.
            Ok(Renewed { effect: RenewalEffect::Reconnect, .. }) => {
                expiry.renewal = RenewalStage::Reconnecting;
                let due = expiry.deadline.min(ExpiryTime::now() + MAX_RECONNECT_DELAY);
                expiry.alarm = ExpiryAlarm::set(due, SocketAlarm, cx);
                return;
            }
            Ok(Renewed { expires_at, effect, session, login_time }) => {
                let deadline = deadline_of(expires_at);
                if effect == RenewalEffect::Unchanged {
                    self.client.mounted.reconnects.note_unchanged(expiry.deadline, deadline);
                }
                expiry.deadline = deadline;
                expiry.alarm = next_alarm(deadline, cx);
                story::renewed(self.client);
                let mut response = expiry.remaining();
                if self.client.mounted.options.renews_channels {
                    response["renews_channels"] = true.into();
                }
                self.change_session(session, login_time, cx);
                if self.has_ended {
                    return;
                }
                if effect == RenewalEffect::Applied {
                    self.notify_channels_of_renewal(cx);
                }
                ("ok", Payload::json(&response).ok())
            }
            Err(refusal) => {
                self.log_refused_renewal(&refusal);
                ("error", refusal.payload().cloned())
            }
        };
        let message_ref = checked.message_ref.as_ref();
        let topic = &Name::from(events::PHOENIX);
        self.send(&Outgoing::Reply { join_ref: Ref::NULL, message_ref, topic, status, payload: payload.as_ref() }, cx);
    }

    /// Whether a renewal has found that the client must reconnect.
    #[inline]
    pub(super) fn must_reconnect(&self) -> bool {
        self.expiry().is_some_and(|expiry| matches!(expiry.renewal, RenewalStage::Reconnecting))
    }

    /// Closes the connection of a client that must reconnect, once its pushes have their replies or have taken too long.
    /// The client does not know of the reconnect yet, so its channels handle further pushes until then.
    #[cold]
    pub(super) fn close_when_answered(&mut self, cx: &mut transport::Context<'_>) {
        let is_overdue = self.expiry().is_some_and(|expiry| expiry.alarm.is_due());
        if cx.is_open() && (is_overdue || self.slots.are_idle()) {
            self.close_for_renewal(cx);
        }
    }

    fn notify_channels_of_renewal(&mut self, cx: &mut transport::Context<'_>) {
        let instances: Vec<u32> = self.slots.iter().filter_map(TopicSlot::instance).collect();
        for instance in instances {
            self.notify(instance, Notification::Renewal, cx);
        }
    }

    /// Logs a refused renewal. The line explains why a connection closes at its expiry. So it has at least the level
    /// info, even if the mount logs each connecting client only for debugging.
    fn log_refused_renewal(&self, refusal: &Refusal) {
        static THROTTLE: LogThrottle = LogThrottle::per_second();
        let mounted = &self.client.mounted;
        let Some(level) = enabled(mounted.options.log.map(|level| level.min(Level::INFO))) else { return };
        let Some(suppressed) = THROTTLE.admit() else { return };
        let _client = self.client.name_in_log();
        log_at!(
            level,
            socket = mounted.routes.socket_name(),
            reason = refusal.to_string(),
            suppressed = NonZero::new(suppressed),
            "refused to renew a socket"
        );
    }
}

fn deadline_of(expires_at: Option<SystemTime>) -> ExpiryTime {
    // Read `ExpiryTime` before the wall time. If the thread pauses between the two reads, the deadline then becomes
    // earlier, never later.
    let now = ExpiryTime::now();
    let lifetime = expires_at.map_or(MAX_LIFETIME, |at| at.duration_since(wall_time()).unwrap_or_default());
    now + lifetime.min(MAX_LIFETIME)
}

/// Sets the alarm for the next request to renew, or for the deadline.
fn next_alarm(deadline: ExpiryTime, cx: &mut transport::Context<'_>) -> ExpiryAlarm<SocketAlarm> {
    ExpiryAlarm::set(next_reminder(deadline), SocketAlarm, cx)
}

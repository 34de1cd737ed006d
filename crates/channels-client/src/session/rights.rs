//! Gets a channel the rights that it needs: renews the token in its payload before that expires, and the socket's token
//! when a join lacks a right. A join that stays refused calls the application's backend less and less often. The browser
//! client has the same rules in `rights.js`.

use std::time::Duration;

use wingbeat_phoenix::{Payload, events};

use super::renewal::ExpiryNotice;
use super::{ChannelId, Deadline, PendingMessage, ProtocolSession, Purpose, SessionAction};
use crate::error::{PushError, SocketError};
use crate::state::ChannelState;
use crate::system::Instant;

/// The longest pause between two joins. A refused channel then costs the backend about as much as a joined one.
const MAX_PAUSE: Duration = Duration::from_secs(256);
/// This many failures cause no pause, so that a channel is back soon after a short outage of the backend.
const FREE_FAILURES: u32 = 6;

#[derive(Default)]
pub(super) struct ChannelRights {
    /// Whether a function makes the payload of the join.
    has_function: bool,
    /// Whether the latest token of the channel was refused, or is about to expire.
    is_stale: bool,
    /// Whether the socket was renewed for this channel since it last joined.
    has_renewed: bool,
    /// The socket's latest round of renewals when the channel asked for the payload of its join.
    pub(super) round: u64,
    /// How many joins in a row have lacked the right.
    refusals: u32,
    /// How many joins have called the function in vain for another cause, since the channel last joined.
    failures: u32,
    /// The JWT in the latest payload from the function, unless its renewal has failed.
    jwt: Option<String>,
}

/// The refusal of a join, which the application gets only if the socket cannot be renewed.
pub(super) struct HeldRefusal {
    channel: ChannelId,
    join_ref: u64,
    error: PushError,
}

impl ChannelRights {
    /// Counts a failed join, and returns the extra time before the next one, if each join calls the application's
    /// function. A missing right gives 1 s, 4 s, 16 s and so on. Other pauses grow slowly, because a function that fails
    /// may mean a denial or an outage.
    pub(super) fn pause_after(&mut self, error: &PushError) -> Option<Duration> {
        if !self.has_function {
            return None;
        }
        let has_too_many = error.reason().is_some_and(|reason| reason == "too many channels joined");
        let seconds = if lacks_right(error) {
            4_u64.saturating_pow(self.refusals.saturating_sub(1))
        } else if matches!(error, PushError::Params(_)) || blames_token(error) || has_too_many {
            self.failures = self.failures.saturating_add(1);
            4 * u64::from(self.failures.saturating_sub(FREE_FAILURES))
        } else {
            return None;
        };
        Some(Duration::from_secs(seconds).min(MAX_PAUSE))
    }

    /// Call this before a payload is sent. Returns whether it repeats the JWT of the previous one.
    pub(super) fn note_payload(&mut self, payload: &Payload) -> bool {
        #[derive(serde::Deserialize)]
        struct TokenField {
            token: String,
        }
        if !self.has_function {
            return false;
        }
        let jwt = payload.parse().ok().map(|TokenField { token }| token).filter(|token| token.starts_with("eyJ"));
        let is_repeated = jwt.is_some() && jwt == self.jwt;
        self.jwt = jwt;
        is_repeated
    }
}

impl<A> ProtocolSession<A> {
    /// Call this for a channel whose payload comes from a function.
    pub(crate) fn note_payload_function(&mut self, channel: ChannelId) {
        if let Some(record) = self.channels.get_mut(&channel) {
            record.rights.has_function = true;
        }
    }

    /// Whether that function must skip its cache.
    pub(crate) fn has_stale_token(&self, channel: ChannelId) -> bool {
        self.channels.get(&channel).is_some_and(|record| record.rights.is_stale)
    }

    pub(super) fn handle_channel_expiring(&mut self, notice: &ExpiryNotice) {
        if let Some(&channel) = notice.topic.as_deref().and_then(|topic| self.topics.get(topic))
            && let Some(join_ref) = self.accepted_join(channel)
            && let Some(record) = self.channels.get_mut(&channel).filter(|record| record.rights.has_function)
        {
            record.rights.is_stale |= notice.is_urgent();
            self.actions.push_back(SessionAction::RequestRenewal { channel, join_ref });
        }
    }

    /// Sends the payload that [`SessionAction::RequestRenewal`] has requested, unless its join has ended.
    pub(crate) fn reauth_channel(
        &mut self,
        channel: ChannelId,
        join_ref: u64,
        payload: Result<Payload, PushError>,
        now: Instant,
    ) {
        if !self.is_open() || self.accepted_join(channel) != Some(join_ref) {
            return;
        }
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let unsent = match payload {
            // The same JWT cannot extend the expiry, and would replace a later one that the application has pushed itself.
            Ok(payload) if record.rights.note_payload(&payload) => return,
            Ok(payload) => Some((events::REAUTH.into(), payload)),
            Err(error) => return self.finish_channel_reauth(channel, Some(error)),
        };
        let message_ref = self.next_ref();
        let overdue = self.timers.set_timeout(now, self.policy.timeout, Deadline::Overdue(message_ref));
        let pending = PendingMessage { channel: Some(channel), purpose: Purpose::ChannelReauth, unsent, overdue };
        self.messages.insert(message_ref, pending);
        self.send_push(message_ref);
    }

    pub(super) fn finish_channel_reauth(&mut self, channel: ChannelId, error: Option<PushError>) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let Some(error) = error else {
            record.rights.is_stale = false;
            return;
        };
        record.rights.jwt = None;
        record.rights.is_stale |= error.response().is_some();
        let topic = record.topic.as_str().to_owned();
        self.actions.push_back(SessionAction::Report(SocketError::ChannelReauth { topic, error }));
    }

    /// Gives the reply to a join to the application, unless a new token of the socket may change it.
    pub(super) fn handle_join_reply(&mut self, channel: ChannelId, answer: Result<Payload, PushError>, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let rights = &mut record.rights;
        let Err(error) = answer else {
            *rights =
                ChannelRights { has_function: rights.has_function, jwt: rights.jwt.take(), ..ChannelRights::default() };
            return self.handle_join_answer(channel, answer, now);
        };
        let lacks_right = lacks_right(&error);
        rights.is_stale = lacks_right || blames_token(&error);
        rights.refusals = if lacks_right { rights.refusals.saturating_add(1) } else { 0 };
        // A renewal that fails is repeated after the refusals number 2, 4, 8 and so on.
        let is_due = !rights.has_renewed && rights.refusals.is_power_of_two();
        let can_renew = self.policy.can_renew && self.login.has_token;
        let round = rights.round;
        match record.join_ref {
            Some(join_ref) if is_due && can_renew && record.state == ChannelState::Joining => {
                self.renew_for_join(HeldRefusal { channel, join_ref, error }, round, now);
            }
            _ => self.handle_join_answer(channel, Err(error), now),
        }
    }

    /// Call this when the renewal for a refused join has ended.
    pub(super) fn release_refusal(&mut self, held: HeldRefusal, is_renewed: bool, now: Instant) {
        let HeldRefusal { channel, join_ref, error } = held;
        let Some(record) = self.channels.get_mut(&channel) else { return };
        if is_renewed {
            record.rights.has_renewed = true;
            record.rights.refusals = 0;
        }
        if record.state != ChannelState::Joining || record.join_ref != Some(join_ref) {
            return;
        }
        if is_renewed {
            self.begin_join(channel, now);
        } else {
            self.handle_join_answer(channel, Err(error), now);
        }
    }

    /// Call this when the socket has a new token, which may give the missing rights, and shows that the backend is up.
    pub(super) fn rejoin_refused(&mut self, now: Instant) {
        let mut refused = Vec::new();
        for (channel, record) in &mut self.channels {
            if record.state == ChannelState::Errored && (record.rights.refusals > 0 || record.rights.failures > 0) {
                self.timers.cancel(&mut record.rejoin.timer);
                refused.push(*channel);
            }
        }
        for channel in refused {
            self.handle_rejoin(channel, now);
        }
    }
}

fn blames_token(error: &PushError) -> bool {
    error.reason().is_some_and(|reason| reason.starts_with("token is ") || reason.starts_with("token has "))
}

/// Whether a refusal has `"right": "join"`, as those of the standalone server have.
fn lacks_right(error: &PushError) -> bool {
    #[derive(serde::Deserialize)]
    struct RightField {
        right: String,
    }
    error.response().is_some_and(|response| response.parse().is_ok_and(|RightField { right }| right == "join"))
}

//! Brings a channel back after the server has revoked the user's tokens for its topic, because the next token may allow
//! the topic again.
//!
//! | Stage      | The channel waits for                                   | Next stage                                |
//! |------------|---------------------------------------------------------|-------------------------------------------|
//! | `Paused`   | the end of the revocation's second, or a retry's delay  | `Renewing`; `Ready` if the token is fixed |
//! | `Renewing` | the server's reply to a fresh token of the socket       | `Ready`; `Paused` after a failure         |
//! | `Ready`    | the reply to a join with a fresh payload                | joined, or closed for good                |
//!
//! A temporary failure doesn't use up that join.

use std::time::Duration;

use wingbeat_phoenix::{Incoming, Payload};

use super::refusal::{RefusalKind, is_temporary_for_join, temporary_delay};
use super::{ChannelId, Deadline, ProtocolSession, SessionAction};
use crate::error::{ChannelError, PushError};
use crate::state::ChannelState;
use crate::system::Instant;

/// A token's `iat` is in whole seconds, so a revocation also covers the tokens that are signed later in its second.
const COVERED: Duration = Duration::from_secs(1);
/// The range of the further delay, which spreads the requests for tokens of all revoked clients.
const MIN_JITTER: Duration = Duration::from_millis(100);
const JITTER_SPAN: Duration = Duration::from_millis(400);
/// How many fresh tokens a channel tries if they are revoked, too. A second revocation may have hit the first of them,
/// but the application's function may also return the same token forever.
const MAX_TOKENS: u8 = 3;

pub(super) struct Revocation {
    stage: RevocationStage,
    /// From this time on, a fresh token is not revoked.
    covers_until: Instant,
    /// The number of the token that the channel tries, from 1.
    token_number: u8,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RevocationStage {
    Paused,
    Renewing,
    Ready,
}

impl Revocation {
    pub(super) fn awaits_socket(&self) -> bool {
        self.stage == RevocationStage::Renewing
    }

    /// The next connection may use a token that has been revoked meanwhile.
    pub(super) fn handle_connection_loss(&mut self) {
        self.stage = RevocationStage::Paused;
    }
}

impl<A> ProtocolSession<A> {
    /// Handles `phx_close`.
    pub(super) fn handle_channel_close(&mut self, channel: ChannelId, incoming: &Incoming<'_>, now: Instant) {
        if self.channels.get(&channel).is_none_or(|record| record.state == ChannelState::Leaving) {
            return self.close(channel, now);
        }
        let payload = incoming.payload.to_payload().unwrap_or(Payload::empty());
        if payload.parse::<serde_json::Value>().is_ok_and(|close| close["reason"] == "revoked") {
            self.fail(channel, ChannelError::Revoked, now);
            self.pause_revoked(channel, 1, now);
        } else {
            self.actions.push_back(SessionAction::Dismissed(channel, payload));
            self.close(channel, now);
        }
    }

    /// Takes the next step of a revoked channel that wants to join. Returns whether it may do so now.
    pub(super) fn prepare_revoked_join(&mut self, channel: ChannelId, now: Instant) -> bool {
        let Some(record) = self.channels.get_mut(&channel) else { return true };
        let Some(revocation) = &mut record.revocation else { return true };
        match revocation.stage {
            RevocationStage::Paused if now < revocation.covers_until => self.await_revocation_end(channel, now),
            RevocationStage::Paused if self.policy.can_renew => self.renew_for_revoked(now),
            RevocationStage::Renewing => {}
            RevocationStage::Paused | RevocationStage::Ready => {
                revocation.stage = RevocationStage::Ready;
                record.rights.token.require_fresh();
                return true;
            }
        }
        false
    }

    /// Call this when a renewal of the socket has ended. `is_fresh` says whether it has sent a fresh token.
    pub(super) fn resume_revoked(&mut self, answer: &Result<Payload, PushError>, is_fresh: bool, now: Instant) {
        let retry_after = answer.as_ref().err().and_then(temporary_delay);
        // After a final refusal, the join still goes out, because its own token may allow the topic.
        let has_verdict = match answer {
            Ok(_) => true,
            Err(error) => error.response().is_some() && retry_after.is_none(),
        };
        for channel in Vec::from_iter(self.channels.keys().copied()) {
            let Some(record) = self.channels.get_mut(&channel) else { continue };
            let Some(revocation) = &mut record.revocation else { continue };
            if !revocation.awaits_socket() {
                continue;
            }
            if is_fresh && has_verdict {
                revocation.stage = RevocationStage::Ready;
                self.begin_join(channel, now);
            } else {
                revocation.stage = RevocationStage::Paused;
                self.schedule_rejoin(channel, retry_after, now);
            }
        }
    }

    /// Handles the failed join of a revoked channel.
    pub(super) fn handle_revoked_join_error(&mut self, channel: ChannelId, error: PushError, now: Instant) {
        let Some(record) = self.channels.get(&channel) else { return };
        let Some(Revocation { token_number, .. }) = record.revocation else { return };
        let may_token_change = match RefusalKind::of(&error) {
            RefusalKind::RevokedSocket => self.policy.can_renew,
            RefusalKind::RevokedToken => record.rights.has_function,
            _ => false,
        };
        let refusal = if is_temporary_for_join(&error) { None } else { error.response().cloned() };
        self.handle_join_answer(channel, Err(error), now);

        let Some(refusal) = refusal else { return };
        if may_token_change && token_number < MAX_TOKENS {
            self.pause_revoked(channel, token_number + 1, now);
        } else {
            self.actions.push_back(SessionAction::Dismissed(channel, refusal));
            self.close(channel, now);
        }
    }

    fn pause_revoked(&mut self, channel: ChannelId, token_number: u8, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let stage = RevocationStage::Paused;
        record.revocation = Some(Revocation { stage, covers_until: now + COVERED, token_number });
        self.await_revocation_end(channel, now);
    }

    fn await_revocation_end(&mut self, channel: ChannelId, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let Some(revocation) = &record.revocation else { return };
        let jitter = MIN_JITTER + JITTER_SPAN.mul_f64(self.random.fraction());
        let delay = revocation.covers_until.saturating_duration_since(now) + jitter;
        self.timers.cancel(&mut record.rejoin.timer);
        record.rejoin.timer = self.timers.set(now, delay, Deadline::Rejoin(channel));
    }

    /// Renews the socket once for all channels whose revocation doesn't cover a fresh token.
    fn renew_for_revoked(&mut self, now: Instant) {
        for record in self.channels.values_mut() {
            if let Some(revocation) = &mut record.revocation
                && revocation.stage == RevocationStage::Paused
                && revocation.covers_until <= now
            {
                revocation.stage = RevocationStage::Renewing;
                self.timers.cancel(&mut record.rejoin.timer);
            }
        }
        self.token.require_fresh();
        self.begin_renewal(now);
    }
}

//! Gets fresh tokens for a channel that lacks a right, such as the right to join.
//!
//! The server grants rights by two tokens: the one in the payload of the join, and the one of the socket. To renew a
//! token means to get a fresh one from the application, and to send it in a `reauth`. This file renews the channel's
//! token, and `renewal.rs` the socket's. If a renewal of the socket may help a refused join, the refusal is held back
//! until that renewal has ended; see `join_attempt.rs`. `token.rs` explains the pauses of a token.

use std::mem;

use serde_json::Value;
use wingbeat_phoenix::{Payload, events};

use super::join_attempt::JoinAttempt;
use super::refusal::RefusalKind;
use super::token::{Phase, TokenFault, TokenState};
use super::{ChannelId, Deadline, PendingMessage, ProtocolSession, Purpose, SessionAction};
use crate::error::{PushError, SocketError};
use crate::state::ChannelState;
use crate::system::Instant;

#[derive(Default)]
pub(crate) struct ChannelRights {
    pub(crate) token: TokenState,
    /// Whether a function makes the payload of the join.
    pub(crate) has_function: bool,
    pub(super) sent_token: SentToken,
    pub(super) attempt: JoinAttempt,
}

/// The token in the latest payload of a channel.
#[derive(Default, PartialEq, Eq)]
pub(super) enum SentToken {
    #[default]
    None,
    Text(String),
    /// The payload had a token, but its renewal has failed. So the next renewal may send the same token again.
    Failed,
}

impl SentToken {
    pub(super) fn of(payload: &Payload) -> Self {
        let fields: Value = payload.parse().unwrap_or_default();
        match fields["token"].as_str() {
            None | Some("") => Self::None,
            Some(token) => Self::Text(token.to_owned()),
        }
    }
}

/// A call of the application's function for a fresh payload, to renew the token of a joined channel.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChannelRenewal {
    pub(crate) channel: ChannelId,
    pub(crate) skip_cache: bool,
    join_ref: u64,
    /// Whether the server has asked for the payload. If not, the client sends the payload only if it has a token.
    is_asked: bool,
}

impl ChannelRights {
    /// Tells the channel's token of a refused join.
    fn handle_refused(&mut self, kind: RefusalKind, now: Instant) {
        match kind {
            RefusalKind::NoRight if self.token.is_fresh() => self.token.back_off(TokenFault::NoRight, now),
            RefusalKind::NoRight | RefusalKind::RevokedToken | RefusalKind::RevokedSocket => {
                self.token.handle_refusal(TokenFault::NoRight, now);
            }
            RefusalKind::InvalidToken => {
                self.token.handle_refusal(TokenFault::Invalid, now);
            }
            RefusalKind::TooManyChannels | RefusalKind::OtherUser | RefusalKind::Other => {}
        }
    }
}

impl<A> ProtocolSession<A> {
    pub(crate) fn rights(&mut self, channel: ChannelId) -> Option<&mut ChannelRights> {
        Some(&mut self.channels.get_mut(&channel)?.rights)
    }

    /// Asks the application for a new payload for a joined channel, if a function makes its payload. `is_asked` says
    /// whether the server has asked for it.
    pub(super) fn renew_channel(&mut self, channel: ChannelId, is_asked: bool, now: Instant) {
        let Some(join_ref) = self.accepted_join(channel) else { return };
        let Some(rights) = self.rights(channel).filter(|rights| rights.has_function) else { return };
        let renewal = ChannelRenewal { channel, skip_cache: rights.token.take_skip_cache(now), join_ref, is_asked };
        self.actions.push_back(SessionAction::RequestRenewal(renewal));
    }

    /// Repeats the renewal of a joined channel whose function has failed, unless a later one has succeeded.
    pub(super) fn renew_channel_again(&mut self, channel: ChannelId, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        record.rejoin.succeeded_at = Some(now);
        if record.rights.token.backoff.is_some() && self.renews_channels {
            record.rights.token.require_fresh();
            let has_server_asked = false;
            self.renew_channel(channel, has_server_asked, now);
        }
    }

    /// Sends the payload that [`SessionAction::RequestRenewal`] has requested, unless its join has ended.
    pub(crate) fn reauth_channel(&mut self, call: ChannelRenewal, payload: Result<Payload, PushError>, now: Instant) {
        let ChannelRenewal { channel, join_ref, is_asked, .. } = call;
        let is_current = self.is_open() && self.accepted_join(channel) == Some(join_ref);
        if !is_current {
            return;
        }
        let Some(rights) = self.rights(channel) else { return };
        let payload = match payload {
            Ok(payload) => payload,
            Err(error) if is_asked => return self.finish_channel_reauth(channel, Some(error), now),
            // The server repeats only its own requests, so the channel plans the next call as it would plan a rejoin.
            Err(error) => {
                rights.token.handle_failure(now);
                self.schedule_rejoin(channel, None, now);
                return self.finish_channel_reauth(channel, Some(error), now);
            }
        };
        rights.token.handle_fetched();
        let token = SentToken::of(&payload);
        match &token {
            SentToken::None if !is_asked => return,
            SentToken::None => {}
            // The same JWT (which begins with `eyJ`) cannot extend the expiry, and would replace a later one that the
            // application has pushed.
            SentToken::Text(text) if text.starts_with("eyJ") && rights.sent_token == token => return,
            _ => rights.sent_token = token,
        }
        let message_ref = self.next_ref();
        let unsent = Some((events::REAUTH.into(), payload));
        let overdue = self.timers.set_timeout(now, self.policy.timeout, Deadline::Overdue(message_ref));
        let pending = PendingMessage { channel: Some(channel), purpose: Purpose::ChannelReauth, unsent, overdue };
        self.messages.insert(message_ref, pending);
        self.send_push(message_ref);
    }

    /// Ends the renewal of a channel's token, and reports its `error`. `None` means that the server has accepted it.
    pub(super) fn finish_channel_reauth(&mut self, channel: ChannelId, error: Option<PushError>, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let Some(error) = error else { return record.rights.token.reset() };
        if record.rights.sent_token != SentToken::None {
            record.rights.sent_token = SentToken::Failed;
        }
        if error.response().is_some() {
            record.rights.token.handle_refusal(TokenFault::Invalid, now);
        }
        let topic = record.topic.as_str().to_owned();
        self.actions.push_back(SessionAction::Report(SocketError::ChannelReauth { topic, error }));
    }

    /// Gives the reply to a join to the application, unless a new token of the socket may change it.
    pub(super) fn handle_join_reply(&mut self, channel: ChannelId, answer: Result<Payload, PushError>, now: Instant) {
        if !self.is_joining(channel) {
            return;
        }
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let rights = &mut record.rights;
        match answer {
            Ok(response) => {
                rights.token.reset();
                let is_socket_renewed = mem::take(&mut rights.attempt).is_after_renewal();
                self.handle_join_answer(channel, Ok(response), now);
                // If a fresh token of the channel was demanded during the join, fetch it now.
                let ends_pause = true;
                self.handle_renewal(channel, is_socket_renewed, ends_pause, now);
            }
            Err(error) => self.handle_join_error(channel, error, now),
        }
    }

    /// Holds the error of a join back and renews the socket, if that may help. Otherwise the join fails.
    fn handle_join_error(&mut self, channel: ChannelId, error: PushError, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        if record.revocation.is_some() {
            return self.handle_revoked_join_error(channel, error, now);
        }
        let rights = &mut record.rights;
        let kind = RefusalKind::of(&error);
        rights.handle_refused(kind, now);

        let is_renewal_running = self.renewal.is_some();
        if self.policy.can_renew && rights.attempt.may_renewal_help(kind, is_renewal_running) {
            // The first fresh token of the socket needs no pause, but each further one does.
            if rights.attempt.is_first() {
                self.token.expire();
            } else if !is_renewal_running {
                self.token.handle_refusal(TokenFault::NoRight, now);
            }
            if is_renewal_running || self.token.is_due(now) {
                let is_renewed = rights.attempt.is_after_renewal();
                rights.attempt = JoinAttempt::AwaitsSocket { refusal: error, is_renewed };
                return self.begin_renewal(now);
            }
        }
        self.handle_join_answer(channel, Err(error), now);
    }

    /// Call this when a renewal of the socket has ended. `is_renewed` says whether the server has accepted it. With
    /// `ends_pause`, a channel that needs a fresh token of its own gets one now, without waiting for its pause.
    pub(super) fn handle_renewal(&mut self, channel: ChannelId, is_renewed: bool, ends_pause: bool, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let ChannelRights { token, attempt, .. } = &mut record.rights;
        let needs_fresh_token = token.phase == Phase::Stale || token.backoff.is_some();
        // A revoked channel plans its own attempts.
        let must_fetch = is_renewed && ends_pause && needs_fresh_token && record.revocation.is_none();
        match (record.state, attempt.take_refusal()) {
            (ChannelState::Joining, Some(_)) if is_renewed => self.begin_join(channel, now),
            (ChannelState::Joining, Some(error)) => self.handle_join_answer(channel, Err(error), now),
            (ChannelState::Errored, _) if must_fetch => self.begin_join(channel, now),
            (ChannelState::Joined, _) if must_fetch && self.renews_channels => {
                let has_server_asked = false;
                self.renew_channel(channel, has_server_asked, now);
            }
            _ => {}
        }
    }
}

//! Gets fresh tokens for a channel that lacks a right, such as the right to join.
//!
//! The server grants rights by two tokens: the one in the payload of the join, and the one of the socket. To renew a
//! token means to get a fresh one from the application, and to send it in a `reauth`. This file renews the channel's
//! token, and `renewal.rs` the socket's. If a renewal of the socket may help a refused join, the refusal is held back
//! until that renewal has ended. `token.rs` explains the rounds and pauses of a token.

use serde_json::Value;
use wingbeat_phoenix::{Payload, events};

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
    /// The token in the latest payload; empty if its renewal has failed.
    pub(super) sent_token: Option<String>,
    /// The ref and the refusal of a join that waits for the socket's renewal.
    pub(super) held: Option<(u64, PushError)>,
    /// The round of the socket's token when the channel began its attempts to join.
    pub(super) round: Option<u64>,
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
            RefusalKind::TooManyChannels => self.token.handle_failure(now),
            RefusalKind::OtherUser | RefusalKind::Other => {}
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
            Err(error) => return self.finish_channel_reauth(channel, Some(error), now),
        };
        rights.token.handle_fetched();
        match text_field(&payload, "token") {
            None if !is_asked => return,
            None => {}
            // The same JWT (which begins with `eyJ`) cannot extend the expiry, and would replace a later one that the
            // application has pushed.
            Some(token) if token.starts_with("eyJ") && rights.sent_token.as_ref() == Some(&token) => return,
            token => rights.sent_token = token,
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
        if let Some(token) = &mut record.rights.sent_token {
            // Forget the token's text, so that the next renewal may send the same token again.
            token.clear();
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
        // Whether the server has accepted a fresh token of the socket since the channel began its attempts to join.
        let is_socket_renewed = rights.round.is_none_or(|round| self.accepted_round > round);

        match answer {
            Ok(response) => {
                rights.token.reset();
                rights.round = None;
                self.handle_join_answer(channel, Ok(response), now);
                // If a fresh token of the channel was demanded during the join, fetch it now.
                let ends_pause = true;
                self.handle_renewal(channel, is_socket_renewed, ends_pause, now);
            }
            Err(error) => self.handle_join_error(channel, error, is_socket_renewed, now),
        }
    }

    /// Holds the error of a join back and renews the socket, if that may help. Otherwise the join fails.
    fn handle_join_error(&mut self, channel: ChannelId, error: PushError, is_socket_renewed: bool, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let rights = &mut record.rights;
        let kind = RefusalKind::of(&error);
        rights.handle_refused(kind, now);

        // True if the client has not asked for a fresh token of the socket during these attempts.
        let is_renewal_untried = rights.round == Some(self.token.round);
        let is_renewal_running = self.renewal.is_some();
        let may_renewal_help = match kind {
            RefusalKind::NoRight => is_renewal_untried || !is_socket_renewed,
            RefusalKind::RevokedToken => is_renewal_untried || (is_renewal_running && !is_socket_renewed),
            RefusalKind::RevokedSocket => true,
            RefusalKind::InvalidToken | RefusalKind::TooManyChannels | RefusalKind::OtherUser | RefusalKind::Other => {
                false
            }
        };
        if may_renewal_help && self.policy.can_renew {
            self.demand_fresh_token(is_renewal_untried, now);
            if is_renewal_running || self.token.is_due(now) {
                self.hold_refusal(channel, error);
                return self.begin_renewal(now);
            }
        }
        self.handle_join_answer(channel, Err(error), now);
    }

    /// Demands a fresh token of the socket. If one was tried already, the next may have to wait for a pause.
    fn demand_fresh_token(&mut self, is_untried: bool, now: Instant) {
        if is_untried {
            self.token.expire();
        } else if self.renewal.is_none() {
            self.token.handle_refusal(TokenFault::NoRight, now);
        }
    }

    /// Keeps the refusal of a join from the application until `handle_renewal`.
    fn hold_refusal(&mut self, channel: ChannelId, error: PushError) {
        if let Some(record) = self.channels.get_mut(&channel) {
            record.rights.held = record.join_ref.map(|join_ref| (join_ref, error));
        }
    }

    /// Call this when a renewal of the socket has ended. `is_renewed` says whether the server has accepted it. With
    /// `ends_pause`, a channel that needs a fresh token of its own gets one now, without waiting for its pause.
    pub(super) fn handle_renewal(&mut self, channel: ChannelId, is_renewed: bool, ends_pause: bool, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let ChannelRights { token, held, .. } = &mut record.rights;
        let needs_fresh_token = token.phase == Phase::Stale || token.backoff.is_some();
        let must_fetch = is_renewed && ends_pause && needs_fresh_token;
        // The refusal of an earlier join no longer counts.
        let held_refusal = held.take().filter(|(join_ref, _)| record.join_ref == Some(*join_ref));
        match (record.state, held_refusal) {
            (ChannelState::Joining, Some(_)) if is_renewed => self.begin_join(channel, now),
            (ChannelState::Joining, Some((_, error))) => self.handle_join_answer(channel, Err(error), now),
            (ChannelState::Errored, _) if must_fetch => self.begin_join(channel, now),
            (ChannelState::Joined, _) if must_fetch && self.renews_channels => {
                let has_server_asked = false;
                self.renew_channel(channel, has_server_asked, now);
            }
            _ => {}
        }
    }
}

/// Returns the field `name` of a JSON payload, if it is a string that is not empty.
pub(super) fn text_field(payload: &Payload, name: &str) -> Option<String> {
    payload.parse::<Value>().ok()?.get(name)?.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
}

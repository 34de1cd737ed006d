//! Renews a socket: gets fresh credentials from the application, and sends them over the open connection in a `reauth`.
//! A token is *fresh* if the application was told to skip its cache for it. Each such request begins a new, numbered
//! *round*. To *expire* a token is to make the next request skip the cache. `token.rs` has the details.
//!
//! A renewal begins when the server asks, when a join lacks a right or is revoked, and when the application wants it.
//! Requests that come together share one renewal, because a server checks only one at a time.
//! A connection cannot change its user, so the credentials of another user lead to a new connection.
//!
//! | State      | `renewal` | The session waits for       | The wait ends in      |
//! |------------|-----------|-----------------------------|-----------------------|
//! | Idle       | `None`    | a reason to renew           | `request_credentials` |
//! | Fetching   | `Some`    | the application's function  | `reauth`              |
//! | Confirming | `Some`    | the reply to the `reauth`   | `handle_reauth_reply` |
//!
//! `finish_renewal` returns to the idle state, after the reply, an error or a timeout. If a newer token is needed by
//! then, the renewal goes back to fetching instead. `demand.rs` repeats a failed renewal after `Socket::reauth`.

use wingbeat_phoenix::{Incoming, Payload, events};
use wingbeat_websocket::CloseCode;

use super::refusal::RefusalKind;
use super::revocation::Revocation;
use super::rights::SentToken;
use super::timers::DeadlineKey;
use super::token::{Phase, TokenCall, TokenFault};
use super::{ChannelRecord, Deadline, ProtocolSession, Purpose, SessionAction};
use crate::error::{PushError, SocketError};
use crate::system::Instant;

/// The close reason with which the client drops the connection of a former user.
pub(crate) const USER_CHANGED: &str = "user changed";

/// If a token expires within this time, the application must skip its cache. The cache might otherwise return the same
/// token until it has expired.
const URGENT_MILLIS: u64 = 20_000;

/// The payload of `phx_expiring` and `phx_channel_expiring`.
#[derive(Default, serde::Deserialize)]
struct ExpiryReminder {
    topic: Option<String>,
    expires_in_ms: Option<u64>,
}

/// A running renewal of the socket.
pub(super) struct Renewal<A> {
    /// The calls of `Socket::reauth` that wait for the result.
    callers: Vec<A>,
    /// The timeout of the renewal.
    overdue: Option<DeadlineKey>,
}

/// Who waits for a renewal.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RenewalMotive {
    /// Channels whose joins were refused or revoked, and no call of `Socket::reauth`.
    RefusedJoins,
    /// A call of `Socket::reauth`, or nobody, as when the server has asked for the renewal.
    Other,
}

impl<A> ProtocolSession<A> {
    /// Renews all tokens for `Socket::reauth`.
    pub(crate) fn renew(&mut self, caller: A, now: Instant) {
        if !self.is_open() || self.pending_close.is_some() {
            self.close_left_channels(now);
        }
        self.begin_demand();
        self.expire_tokens();
        self.begin_renewal(now);
        match &mut self.renewal {
            Some(renewal) => renewal.callers.push(caller),
            None => self.actions.push_back(SessionAction::Answer(caller, Err(PushError::Disconnected))),
        }
    }

    /// Demands fresh tokens for the socket and for all channels.
    fn expire_tokens(&mut self) {
        self.token.expire();
        for record in self.channels.values_mut() {
            record.rights.token.expire();
        }
    }

    /// Handles the server's reminder that the token of the socket, or of one channel, expires soon.
    pub(super) fn handle_expiring(&mut self, incoming: &Incoming<'_>, now: Instant) {
        let reminder = incoming.payload.to_payload().ok().and_then(|payload| payload.parse().ok());
        let ExpiryReminder { topic, expires_in_ms } = reminder.unwrap_or_default();
        let is_urgent = expires_in_ms.is_some_and(|millis| millis < URGENT_MILLIS);
        if incoming.event == events::EXPIRING {
            if is_urgent {
                self.token.expire();
            }
            // Call the application again even during a renewal, because its earlier call may hang.
            return self.request_credentials(now);
        }

        let Some(&channel) = topic.and_then(|topic| self.topics.get(&*topic)) else { return };
        let Some(record) = self.channels.get_mut(&channel) else { return };
        // If a channel has no token of its own and no time left, the socket's token was revoked for the channel's topic.
        // So the socket needs the new token.
        if expires_in_ms == Some(0) && record.rights.sent_token == SentToken::None {
            self.token.expire();
            return self.begin_renewal(now);
        }
        if is_urgent {
            record.rights.token.expire();
        }
        let has_server_asked = true;
        self.renew_channel(channel, has_server_asked, now);
    }

    /// Handles the credentials that the application has returned for `call`, even if their renewal has timed out.
    ///
    /// Usually this sends them in a `reauth`. If a guest (a user without a token) has logged in, it hangs up instead,
    /// to reconnect. It sends nothing if the connection is not open, or the newest token still waits for its reply.
    pub(crate) fn reauth(&mut self, call: TokenCall, payload: Payload, has_token: bool, now: Instant) {
        if call.round == self.token.round {
            self.token.handle_fetched();
        }
        let lacks_token = self.login.has_token && !has_token;
        self.demand.handle_fetched(call, lacks_token);
        if self.is_open() && has_token && !self.login.has_token {
            // A connection cannot change its user, so a guest who now has a token needs a new connection.
            self.token.expire();
            self.hang_up(CloseCode::NORMAL, "", now);
        } else if self.is_open() && !self.awaits_reply_to_newest_token() {
            // Stop waiting for earlier `reauth` messages. They would pile up if the server never replied.
            self.messages.retain(|_, message| !matches!(message.purpose, Purpose::Reauth(_)));
            self.send_to_socket(events::REAUTH, payload, Some(Purpose::Reauth(call)));
        }
    }

    /// Whether the `reauth` with the newest token still waits for its reply. That reply says who the user is, so a
    /// cached or late token must not replace that `reauth`.
    fn awaits_reply_to_newest_token(&self) -> bool {
        self.messages.values().any(|sent| matches!(sent.purpose, Purpose::Reauth(call) if self.token.is_newest(call)))
    }

    /// Handles the reply to the `reauth` that carried the credentials from `call`.
    pub(super) fn handle_reauth_reply(&mut self, call: TokenCall, answer: &Result<Payload, PushError>, now: Instant) {
        if answer.is_ok() {
            self.handle_accepted(call);
        }
        let is_other_user = answer.as_ref().is_err_and(|error| RefusalKind::of(error) == RefusalKind::OtherUser);
        if !is_other_user || !self.is_open() {
            // The usual case: the server has accepted the token, or there is an error that needs no reconnect.
            self.finish_renewal(call.round, answer, now);
        } else if self.token.is_newest(call) {
            // The newest fresh token belongs to another user, so the user has really changed.
            self.change_user(now);
        } else if call.round == self.token.round {
            // The token may be an earlier user's, from the application's cache. Ask for a fresh one before changing the
            // user.
            self.token.expire();
            self.request_credentials(now);
        }
        // Otherwise another user's token from an earlier round was refused. Ignore that: a later call has begun.
    }

    /// Reconnects with fresh tokens. The usual delays apply, in case the application keeps changing between users.
    fn change_user(&mut self, now: Instant) {
        self.answer_callers(&Err(PushError::UserChanged));
        self.expire_tokens();
        self.hang_up(CloseCode::NORMAL, USER_CHANGED, now);
        self.fail_buffered(&PushError::UserChanged, now);
    }

    /// Ends the running renewal, if there is one, and gives `answer` to the calls of `Socket::reauth` that wait.
    fn answer_callers(&mut self, answer: &Result<Payload, PushError>) {
        if let Some(Renewal { callers, mut overdue }) = self.renewal.take() {
            self.timers.cancel(&mut overdue);
            for caller in callers {
                self.actions.push_back(SessionAction::Answer(caller, answer.clone()));
            }
        }
    }

    /// Handles the result of the renewal with the token of `round`: the server's reply, or an error such as a timeout.
    pub(crate) fn finish_renewal(&mut self, round: u64, answer: &Result<Payload, PushError>, now: Instant) {
        let motive = self.renewal_motive();
        self.note_server_support(answer);
        self.report_refusal(answer, motive);

        if round != self.token.round {
            // A later call of the application's function has begun, and its result ends the renewal.
            return;
        }
        if self.token.phase == Phase::Stale && self.is_open() {
            // An even newer token was demanded meanwhile.
            return self.request_credentials(now);
        }

        let is_fresh = self.token.is_fresh();
        self.record_token_result(answer, motive, now);
        self.answer_callers(answer);
        self.schedule_renewal(answer, now);
        self.resume_channels(answer.is_ok(), motive, now);
        self.resume_revoked(answer, is_fresh, now);
    }

    fn renewal_motive(&self) -> RenewalMotive {
        let runs_without_callers = self.renewal.as_ref().is_some_and(|renewal| renewal.callers.is_empty());
        let awaits_socket = |record: &ChannelRecord<A>| {
            record.rights.attempt.awaits_socket() || record.revocation.as_ref().is_some_and(Revocation::awaits_socket)
        };
        if runs_without_callers && self.channels.values().any(awaits_socket) {
            RenewalMotive::RefusedJoins
        } else {
            RenewalMotive::Other
        }
    }

    /// Records whether the server accepts the token of a channel without having asked for it. Another server might
    /// broadcast the token. So any error clears the flag: after a lost connection, the server may differ.
    fn note_server_support(&mut self, answer: &Result<Payload, PushError>) {
        let response = answer.as_ref().ok().and_then(|response| response.parse::<serde_json::Value>().ok());
        self.renews_channels = response.is_some_and(|response| response["renews_channels"] == true);
    }

    /// Tells the application if the server has refused the renewal.
    fn report_refusal(&mut self, answer: &Result<Payload, PushError>, motive: RenewalMotive) {
        let Some(error) = refusal_in(answer) else { return };
        // A guest has no token to renew, so the refusal of a renewal for its joins is expected.
        let is_guest = !self.login.has_token;
        if is_guest && motive == RenewalMotive::RefusedJoins {
            return;
        }
        self.actions.push_back(SessionAction::Report(SocketError::Reauth(error.clone())));
    }

    /// Records whether the server has refused or accepted the token of the current round.
    fn record_token_result(&mut self, answer: &Result<Payload, PushError>, motive: RenewalMotive, now: Instant) {
        if refusal_in(answer).is_some() {
            let fault = match motive {
                RenewalMotive::RefusedJoins => TokenFault::NoRight,
                RenewalMotive::Other => TokenFault::Invalid,
            };
            self.token.handle_refusal(fault, now);
        } else if answer.is_ok() && self.token.is_fresh() {
            for record in self.channels.values_mut() {
                record.rights.attempt.handle_fresh_token_accepted();
            }
        }
    }

    /// Tells each channel that the renewal has ended.
    fn resume_channels(&mut self, is_renewed: bool, motive: RenewalMotive, now: Instant) {
        // After failures, a channel pauses before it fetches its own token again. A renewal for joins does not end
        // these pauses. Otherwise each refused channel would make all others call the application's backend again.
        let ends_pause = motive == RenewalMotive::Other;
        for channel in Vec::from_iter(self.channels.keys().copied()) {
            self.handle_renewal(channel, is_renewed, ends_pause, now);
        }
    }

    /// Starts a renewal, unless one is running or the connection is not open.
    pub(super) fn begin_renewal(&mut self, now: Instant) {
        if self.renewal.is_none() && self.is_open() {
            self.request_credentials(now);
        }
    }

    /// Asks the application for credentials, and starts the timeout again. Starts a renewal if none is running.
    fn request_credentials(&mut self, now: Instant) {
        let renewal = self.renewal.get_or_insert(Renewal { callers: Vec::new(), overdue: None });
        self.timers.cancel(&mut renewal.overdue);
        renewal.overdue = self.timers.set_timeout(now, self.policy.timeout, Deadline::RenewalOverdue);
        let call = self.begin_token_call(now);
        if self.demand.begins_with(call) {
            self.actions.push_back(SessionAction::CancelCredentials);
        }
        self.actions.push_back(SessionAction::RequestCredentials(call));
    }

    /// Call this before each call of the application's function for the socket's credentials.
    pub(crate) fn begin_token_call(&mut self, now: Instant) -> TokenCall {
        if self.demand.forbids_cache() {
            self.token.require_fresh();
        }
        let skip_cache = self.token.take_skip_cache(now);
        if skip_cache {
            for record in self.channels.values_mut() {
                record.rights.attempt.handle_fresh_token_requested();
            }
        }
        let may_be_outdated = !skip_cache && self.demand.is_cache_outdated();
        TokenCall { round: self.token.round, skip_cache, may_be_outdated }
    }
}

/// The error in `answer` if the server has sent it, unlike a timeout or a lost connection.
fn refusal_in(answer: &Result<Payload, PushError>) -> Option<&PushError> {
    answer.as_ref().err().filter(|error| error.response().is_some())
}

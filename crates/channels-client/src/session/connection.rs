//! Decides when to connect and reconnect, detects a dead server with heartbeats, and tells the channels when the
//! connection opens or ends.
//!
//! The trial is the test of a new WebSocket, after which the client may use long poll instead; see `fallback.rs`.
//! `token.rs` explains the phases of the socket's token.

use std::time::Duration;

use wingbeat_phoenix::{Payload, Topic, events};
use wingbeat_websocket::CloseCode;

use super::fallback::{Fallback, NextAttempt};
use super::join_queue::JoinQueue;
use super::login::is_refusal;
use super::token::{Phase, TokenCall, TokenFault};
use super::unconfirmed::UnconfirmedOutput;
use super::{ConnectionState, Deadline, OutgoingMessage, PendingMessage, ProtocolSession, Purpose, SessionAction};
use crate::error::{ChannelError, PushError, SocketError};
use crate::options::Transport;
use crate::retry_after;
use crate::state::{ChannelState, SocketState};
use crate::system::Instant;

impl<A> ProtocolSession<A> {
    /// Connects and stays connected until [`disconnect`](Self::disconnect).
    pub(crate) fn connect(&mut self, now: Instant) {
        // If a `disconnect` still waits for pushes, close its connection now, because the application expects a new
        // connection. Pushes that still wait for their join are sent on the new one, unless their channel has left.
        self.close_connection(now);
        if self.is_wanted && matches!(self.connection, ConnectionState::Opening | ConnectionState::Open) {
            return;
        }
        self.is_wanted = true;
        Self::reset(&mut self.timers, &mut self.reconnect);
        self.open(now);
    }

    /// Disconnects without reconnecting. The channels stay, and rejoin after the next [`connect`](Self::connect). If
    /// earlier pushes still wait for a join, [`finish_disconnect`](Self::finish_disconnect) closes the connection
    /// later.
    pub(crate) fn disconnect(&mut self, code: CloseCode, reason: String, now: Instant) {
        self.is_wanted = false;
        let is_attempt = !self.is_open();
        self.end_token(is_attempt);
        self.suspend_demand();
        Self::reset(&mut self.timers, &mut self.reconnect);
        self.pending_close.get_or_insert((code, reason));
        self.finish_disconnect(now);
    }

    /// Closes the connection after a `disconnect`, unless pushes wait for a join that has no reply yet. A server drops
    /// such a join when the connection ends, and the pushes would be lost. Call this each time that all queued
    /// `SessionAction`s are carried out.
    pub(crate) fn finish_disconnect(&mut self, now: Instant) {
        if self.pending_close.is_none() {
            return;
        }
        let is_live = matches!(self.connection, ConnectionState::Opening | ConnectionState::Open);
        let holds_pushes = |(channel, record): (&super::ChannelId, &super::ChannelRecord<A>)| {
            let is_unanswered = record.join_ref.is_none_or(|join_ref| self.messages.contains_key(&join_ref));
            matches!(record.state, ChannelState::Joining | ChannelState::Leaving)
                && is_unanswered
                && self.has_pushes(*channel)
        };
        if !is_live || !self.channels.iter().any(holds_pushes) {
            self.close_connection(now);
        }
    }

    /// Carries out the `disconnect` that waits in `pending_close`. Does nothing if there is none.
    fn close_connection(&mut self, now: Instant) {
        let Some((code, reason)) = self.pending_close.take() else { return };
        self.close_left_channels(now);
        self.stop_watching();
        if let Some(fallback) = &mut self.fallback {
            fallback.end_trial();
        }
        match self.connection {
            ConnectionState::Open => {
                self.connection = ConnectionState::Closing;
                self.actions.push_back(SessionAction::Close(code, reason));
            }
            ConnectionState::Opening => self.hang_up(code, "", now),
            ConnectionState::Down => self.fail_joiners(),
            ConnectionState::Closing => {}
        }
    }

    /// Call this when the application has returned the credentials for an attempt to connect.
    pub(crate) fn handle_login_fetched(&mut self, call: TokenCall) {
        self.token.handle_fetched();
        let lacks_token = false;
        self.demand.handle_fetched(call, lacks_token);
        self.login.call = Some(call);
    }

    /// Call this when the application has provided its params, and the client starts to connect. The time limit for the
    /// fallback to long poll starts only now, because a slow function of the application says nothing about the
    /// transport.
    pub(crate) fn handle_dialing(&mut self, now: Instant) {
        if let Some(fallback) = &mut self.fallback {
            fallback.handle_dialing();
        }
        if self.is_on_trial() {
            self.await_trial(now);
        }
    }

    /// Call this before [`handle_open`](Self::handle_open). Returns whether the session has begun another attempt, which
    /// replaces the new connection without the application's knowledge.
    pub(crate) fn retry_websocket(&mut self, now: Instant) -> bool {
        let must_retry =
            self.connection == ConnectionState::Opening && self.fallback.as_mut().is_some_and(Fallback::take_retry);
        if must_retry {
            self.open(now);
        }
        must_retry
    }

    /// Call this when the connection is open. `needs_heartbeat` says whether only heartbeats can detect a dead server.
    pub(crate) fn handle_open(&mut self, needs_heartbeat: bool, now: Instant) {
        if self.connection != ConnectionState::Opening {
            return;
        }
        self.connection = ConnectionState::Open;
        self.failure = None;
        self.reconnect.succeeded_at = Some(now);
        self.has_heartbeats = needs_heartbeat;
        self.unconfirmed = UnconfirmedOutput::default();
        self.join_queue = JoinQueue::new(now);
        if needs_heartbeat {
            self.await_heartbeat(now);
        }
        if let Some(fallback) = &mut self.fallback {
            fallback.handle_open();
        }
        if self.is_on_trial() {
            self.await_trial(now);
            self.send_heartbeat(Some(Purpose::Trial));
        }
        if let Some(call) = self.login.call {
            self.handle_accepted(call);
        }
        // Renew at once if a fresh token was demanded too late for this attempt to connect (`Stale`), or if the
        // application's function has not delivered one (`Failed`).
        let may_repeat_call = self.token.phase == Phase::Failed && self.token.backoff.is_none();
        if self.token.phase == Phase::Stale || may_repeat_call || !self.demand.is_met() {
            self.token.expire();
            self.begin_renewal(now);
        }
        let channels: Vec<_> = self.channels.keys().copied().collect();
        for channel in channels {
            self.handle_channel_open(channel, now);
        }
    }

    /// Call this before [`handle_closed`](Self::handle_closed), with the time that the server asks the client to wait.
    pub(crate) fn note_retry_after(&mut self, retry_after: Option<Duration>) {
        self.retry_after = retry_after;
    }

    /// Call this when the connection has ended, or the attempt to connect has failed.
    pub(crate) fn handle_closed(&mut self, code: CloseCode, now: Instant) {
        let reason = if self.connection == ConnectionState::Opening {
            ChannelError::ConnectionFailed
        } else {
            ChannelError::ConnectionClosed
        };
        self.handle_down(code, &reason, now);
    }

    /// Handles the end of a connection or attempt: updates the token's state, fails the channels and the waiting
    /// messages, and then reconnects if a connection is still wanted.
    fn handle_down(&mut self, code: CloseCode, reason: &ChannelError, now: Instant) {
        let retry_after = self.retry_after.take();
        self.update_token_after_end(code, retry_after, now);

        self.connection = ConnectionState::Down;
        self.stop_watching();
        let channels: Vec<_> = self.channels.keys().copied().collect();
        for channel in channels {
            self.handle_channel_down(channel, reason, now);
        }
        self.fail_sent(None);
        self.finish_renewal(self.token.round, &Err(PushError::Lost), now);

        // This includes the close code 1000, as in phoenix.js since 1.8.16, because proxies and load balancers send it
        // too.
        if self.is_wanted {
            self.reconnect_after_end(code, retry_after, now);
        } else {
            self.fail_joiners();
        }
    }

    /// Tells the socket's token whether the server has refused it, and reports a final refusal. Call this while
    /// `self.connection` still has the state in which the connection ended.
    fn update_token_after_end(&mut self, code: CloseCode, retry_after: Option<Duration>, now: Instant) {
        let has_opened = self.connection != ConnectionState::Opening;
        // A proxy that blocks WebSockets may answer 403, as a server does for a bad token. So during the trial the
        // token is not blamed yet: long poll tries the same token first.
        let may_be_blocked = retry_after.is_none() && self.is_on_trial();
        let is_refused = self.login.handle_end(code, has_opened, may_be_blocked);
        if is_refused {
            let fault = if retry_after.is_some() { TokenFault::Temporary } else { TokenFault::Invalid };
            let is_final = self.token.handle_refusal(fault, now);
            if is_final {
                self.actions.push_back(SessionAction::Report(SocketError::TokenRefused));
            }
        } else if has_opened {
            let is_attempt = false;
            self.end_token(is_attempt);
        }
    }

    /// Tries long poll at once if a WebSocket has failed its trial. Otherwise connects again after a delay.
    fn reconnect_after_end(&mut self, code: CloseCode, retry_after: Option<Duration>, now: Instant) {
        if let Some(fallback) = &mut self.fallback {
            // A refusal with a delay for retrying, or in a Close frame, comes from the server. It does not show that the
            // network blocks WebSockets, so do not fall back to long poll.
            if retry_after.is_some() || is_refusal(code) {
                fallback.end_trial();
            }
            if fallback.handle_close() == NextAttempt::AtOnce {
                return self.open(now);
            }
        }
        self.schedule_reconnect(retry_after, now);
    }

    fn schedule_reconnect(&mut self, retry_after: Option<Duration>, now: Instant) {
        let random = self.random.fraction();
        let attempt = self.reconnect.next_attempt(now);
        let delay = self.policy.reconnect.delay(attempt, random);
        let delay = self.token.limit(delay, now);
        let delay = delay.saturating_add(retry_after::delay(retry_after.unwrap_or_default(), random));
        self.timers.cancel(&mut self.reconnect.timer);
        self.reconnect.timer = self.timers.set(now, delay, Deadline::Reconnect);
    }

    /// Updates the token's state when a connection ends without a refusal. `is_attempt` means that it was not open. The
    /// end of an attempt, or of a running renewal, may have cut off a fresh token on its way to the server.
    fn end_token(&mut self, is_attempt: bool) {
        if is_attempt || self.renewal.is_some() {
            self.token.handle_interruption();
        }
        self.token.handle_end();
    }

    pub(super) fn handle_reconnect(&mut self, now: Instant) {
        self.reconnect.timer = None;
        self.open(now);
    }

    fn open(&mut self, now: Instant) {
        if self.connection == ConnectionState::Closing {
            // A new connection replaces the closing one. Let the closing connection send its remaining output in the
            // background.
            self.actions.push_back(SessionAction::Release);
            self.handle_closed(CloseCode::ABNORMAL, now);
            // The application has closed the old connection, so its end does not count as a failed attempt.
            self.reconnect.tries = 0;
        }
        self.timers.cancel(&mut self.reconnect.timer);
        self.reconnect.succeeded_at = None;
        self.connection = ConnectionState::Opening;
        let by_long_poll = self.by_long_poll
            || self.fallback.as_mut().is_some_and(|fallback| fallback.begin_attempt() == Transport::LongPoll);
        self.actions.push_back(SessionAction::Connect { by_long_poll });
    }

    /// Drops the current connection at once and treats it as lost.
    pub(crate) fn hang_up(&mut self, code: CloseCode, reason: &'static str, now: Instant) {
        self.actions.push_back(SessionAction::HangUp(code, reason));
        self.handle_closed(CloseCode::ABNORMAL, now);
    }

    /// Schedules the next heartbeat, after a connect and after each reply.
    pub(super) fn await_heartbeat(&mut self, now: Instant) {
        self.timers.cancel(&mut self.heartbeat);
        self.heartbeat = self.timers.set(now, self.policy.heartbeat_interval, Deadline::Heartbeat);
    }

    /// Call this when input has arrived, even if it is only part of a message.
    pub(crate) fn note_heard(&mut self, now: Instant) {
        self.has_received = true;
        self.has_received_in_trial = true;
        self.pass_probe(now);
    }

    /// Records how many bytes of output the connection has sent so far, and how many still wait. Call this before
    /// [`handle_due`](Self::handle_due) and [`probe`](Self::probe).
    pub(crate) fn note_backlog(&mut self, sent_bytes: u64, waiting_bytes: usize) {
        // Sent output shows that the server is alive only if output was already waiting when the heartbeat was sent.
        // Other output proves nothing, because the kernel accepts it even if the server is dead.
        self.has_received |= self.sent_before_heartbeat.is_some_and(|before| sent_bytes > before);
        self.sent_bytes = sent_bytes;
        self.waiting_bytes = waiting_bytes;
    }

    pub(super) fn handle_heartbeat_due(&mut self, now: Instant) {
        self.has_received = false;
        self.sent_before_heartbeat = (self.waiting_bytes > 0).then_some(self.sent_bytes);
        self.heartbeat = self.timers.set_timeout(now, self.policy.heartbeat_timeout, Deadline::HeartbeatOverdue);
        self.send_heartbeat(Some(Purpose::Heartbeat));
    }

    pub(super) fn handle_heartbeat_overdue(&mut self, now: Instant) {
        // The server has sent or read something, so it is alive: on a slow network the heartbeat or its reply waits
        // behind other messages. Send a new heartbeat, so that the server does not close the connection as idle.
        if self.has_received {
            self.messages.retain(|_, message| !matches!(message.purpose, Purpose::Heartbeat));
            return self.handle_heartbeat_due(now);
        }
        self.give_up_connection(now);
    }

    /// Drops a connection on which the server has not answered a heartbeat.
    pub(super) fn give_up_connection(&mut self, now: Instant) {
        self.actions.push_back(SessionAction::HangUp(CloseCode::NORMAL, "heartbeat timeout"));
        self.handle_down(CloseCode::ABNORMAL, &ChannelError::HeartbeatTimeout, now);
    }

    /// Sends a heartbeat for `Socket::ping`. `answer` gets the reply, and computes the round-trip time from it.
    pub(crate) fn ping(&mut self, answer: A) {
        if self.state() == SocketState::Open {
            self.send_heartbeat(Some(Purpose::Ping(answer)));
        } else {
            self.actions.push_back(SessionAction::Answer(answer, Err(PushError::Disconnected)));
        }
    }

    /// Sends a heartbeat. `purpose` decides what happens when the reply arrives; with `None`, the reply is ignored.
    pub(super) fn send_heartbeat(&mut self, purpose: Option<Purpose<A>>) {
        self.send_to_socket(events::HEARTBEAT, Payload::empty(), purpose);
    }

    pub(super) fn send_to_socket(&mut self, event: &str, payload: Payload, purpose: Option<Purpose<A>>) {
        let message_ref = self.next_ref();
        if let Some(purpose) = purpose {
            self.messages.insert(message_ref, PendingMessage { channel: None, purpose, unsent: None, overdue: None });
        }
        self.actions.push_back(SessionAction::Send(OutgoingMessage {
            join_ref: None,
            message_ref,
            topic: Topic::from(events::PHOENIX),
            event: event.into(),
            payload,
        }));
    }

    pub(super) fn handle_trial_overdue(&mut self, now: Instant) {
        // Input has arrived, so the WebSocket works, and the reply to the test heartbeat may only wait behind other
        // messages. Wait once more before falling back to long poll.
        if self.has_received_in_trial {
            return self.await_trial(now);
        }
        self.hang_up(CloseCode::GOING_AWAY, "", now);
    }

    fn is_on_trial(&self) -> bool {
        self.fallback.as_ref().is_some_and(super::Fallback::is_on_trial)
    }

    fn await_trial(&mut self, now: Instant) {
        self.has_received_in_trial = false;
        self.timers.cancel(&mut self.trial);
        if let Some(fallback) = &self.fallback {
            self.trial = self.timers.set_timeout(now, fallback.time_limit(), Deadline::TrialOverdue);
        }
    }

    /// Call this when the server has replied to the heartbeat that tests a new WebSocket. Then no fallback to long poll
    /// is necessary.
    pub(super) fn handle_trial_passed(&mut self) {
        self.timers.cancel(&mut self.trial);
        if let Some(fallback) = &mut self.fallback {
            fallback.pass_trial();
        }
    }

    /// Cancels all checks of whether the connection works: the heartbeat, the trial and the probe.
    fn stop_watching(&mut self) {
        self.timers.cancel(&mut self.heartbeat);
        self.timers.cancel(&mut self.trial);
        self.cancel_probe();
    }
}

//! Moves a channel through its states: closed → joining → joined → leaving → closed. A lost or refused channel is
//! errored, and rejoins after a delay. Before each new join, the session forgets the ref of the old one: otherwise a
//! late reply or close of the old join would count for the new one.

use std::collections::VecDeque;
use std::time::Duration;

use wingbeat_phoenix::{Payload, Topic, events};

use super::cursor::HistoryCursor;
use super::refusal::RefusalKind;
use super::rights::{ChannelRights, SentToken};
use super::{
    ChannelId, ChannelRecord, Deadline, Hint, OutgoingMessage, PendingMessage, ProtocolSession, Purpose, RetryCounter,
    SessionAction,
};
use crate::error::{ChannelError, PushError};
use crate::retry_after;
use crate::state::ChannelState;
use crate::system::Instant;

impl<A> ProtocolSession<A> {
    /// Adds a channel of the application. It is not joined yet.
    pub(crate) fn add(&mut self, channel: ChannelId, topic: Topic) {
        let record = ChannelRecord {
            topic,
            state: ChannelState::Closed,
            timeout: self.policy.timeout,
            has_begun: false,
            joins: 0,
            join_ref: None,
            replaced_ref: None,
            response: None,
            join_failure: None,
            joiners: Vec::new(),
            leavers: Vec::new(),
            overdue: None,
            rejoin: RetryCounter::default(),
            buffer: VecDeque::new(),
            unsent_leave: None,
            has_overflowed: false,
            cursor: self.policy.catches_up.then(HistoryCursor::implicit),
            rights: ChannelRights::default(),
            revocation: None,
        };
        self.channels.insert(channel, record);
    }

    /// Joins a channel. From now on it rejoins automatically, also after a refusal, until [`leave`](Self::leave). A
    /// further call gets the response to the current join, or waits for the next one. Each call waits for at most
    /// its `timeout`, also while there is no connection.
    ///
    /// The server allows only one channel per topic and socket. If another channel uses the topic, this one closes.
    pub(crate) fn join(&mut self, channel: ChannelId, answer: A, timeout: Duration, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else {
            return self.actions.push_back(SessionAction::Answer(answer, Err(PushError::Closed)));
        };
        let immediate_answer = match record.state {
            ChannelState::Joined | ChannelState::Errored if !self.is_wanted => Some(Err(PushError::Disconnected)),
            ChannelState::Joined => Some(Ok(record.response.clone().unwrap_or(Payload::empty()))),
            ChannelState::Leaving => Some(Err(PushError::Closed)),
            _ => None,
        };
        if let Some(result) = immediate_answer {
            return self.actions.push_back(SessionAction::Answer(answer, result));
        }
        if !record.has_begun {
            if self.topics.contains_key(&record.topic) {
                let error = PushError::AlreadyJoined(record.topic.as_str().into());
                self.actions.push_back(SessionAction::Joined(channel, Err(error.clone())));
                self.close(channel, now);
                return self.actions.push_back(SessionAction::Answer(answer, Err(error)));
            }
            record.has_begun = true;
            record.timeout = timeout;
            self.begin_join(channel, now);
        }
        // Start the timeout of this call only after `begin_join` has started the timeout of the join. If both are due
        // at the same time, the join then times out first, so the channel is already errored when the caller gets its
        // timeout.
        if let Some(record) = self.channels.get_mut(&channel) {
            record.joiners.push((answer, self.timers.set_timeout(now, timeout, Deadline::JoinerOverdue(channel))));
        }
    }

    /// Sends the join, with the payload that [`SessionAction::RequestPayload`] has requested from the application.
    pub(crate) fn handle_join_payload(
        &mut self,
        channel: ChannelId,
        join: u64,
        payload: Result<Payload, PushError>,
        now: Instant,
    ) {
        let is_open = self.is_open();
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let is_leaving = record.unsent_leave.is_some();
        let is_latest_attempt = join == record.joins;
        let needs_payload = record.state == ChannelState::Joining || is_leaving;
        if !is_latest_attempt || !needs_payload || !is_open {
            return;
        }
        let payload = match payload {
            Ok(payload) => payload,
            Err(_) if is_leaving => return self.close(channel, now),
            Err(error) => {
                record.rights.token.handle_failure(now);
                return self.handle_join_answer(channel, Err(error), now);
            }
        };
        record.rights.token.handle_fetched();
        record.rights.sent_token = SentToken::of(&payload);
        let payload = match &mut record.cursor {
            Some(cursor) => cursor.begin(payload),
            None => payload,
        };
        self.refs += 1;
        record.join_ref = Some(self.refs);
        let outgoing = OutgoingMessage {
            join_ref: record.join_ref,
            message_ref: self.refs,
            topic: record.topic.clone(),
            event: events::JOIN.into(),
            payload,
        };
        let pending = PendingMessage { channel: Some(channel), purpose: Purpose::Join, unsent: None, overdue: None };
        self.messages.insert(self.refs, pending);
        self.actions.push_back(SessionAction::Send(outgoing));
        // If the application has left meanwhile, its buffered pushes and its leave can follow the join now.
        self.finish_leave(channel);
    }

    /// Ends an attempt to join, and tells the application. After a success the buffered pushes are sent; after an error
    /// a rejoin is scheduled.
    pub(super) fn handle_join_answer(&mut self, channel: ChannelId, answer: Result<Payload, PushError>, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        if record.state != ChannelState::Joining {
            return;
        }
        self.timers.cancel(&mut record.overdue);
        let joiners = std::mem::take(&mut record.joiners);
        record.join_failure = answer.as_ref().err().cloned();
        match &answer {
            Ok(response) => {
                record.rejoin.succeeded_at = Some(now);
                record.replaced_ref = None;
                record.revocation = None;
                if let Some(cursor) = &mut record.cursor {
                    cursor.accepted_joins += 1;
                }
                record.response = Some(response.clone());
                self.set_state(channel, ChannelState::Joined);
                self.send_buffer(channel);
            }
            Err(error) => self.retry_join(channel, error, now),
        }
        self.answer_waiters(joiners, &answer);
        self.actions.push_back(SessionAction::Joined(channel, answer));
    }

    /// Makes a channel whose join has failed errored, and plans its next attempt.
    fn retry_join(&mut self, channel: ChannelId, error: &PushError, now: Instant) {
        let retry_after = retry_after::of_refusal(error);
        let is_too_fast = error.reason().is_some_and(|reason| reason == "rate_limited");
        if is_too_fast && let Some(retry_after) = retry_after {
            self.join_queue.handle_rate_limit(channel, retry_after, now);
        }
        self.leave_replaced(channel);
        self.set_state(channel, ChannelState::Errored);

        if RefusalKind::of(error) == RefusalKind::TooManyChannels {
            if self.join_queue.handle_no_room(channel) {
                return;
            }
        } else if !is_too_fast {
            // This join may have held the place that another one was denied.
            self.handle_vacancy(now);
        }
        self.schedule_rejoin(channel, retry_after, now);
    }

    /// Call this when the server may have room for one more channel. The usual delay gives it time to end the old one.
    fn handle_vacancy(&mut self, now: Instant) {
        if let Some(channel) = self.join_queue.take_surplus() {
            self.schedule_rejoin(channel, None, now);
        }
    }

    pub(super) fn handle_join_overdue(&mut self, channel: ChannelId, now: Instant) {
        // Forget the ref of the join that has timed out, so that later messages with this ref are ignored. The server
        // confirms the leave below with a `phx_close`, which must not close the channel. The server may also still
        // reply to the old join while the next join waits for its reply.
        if let Some(join_ref) = self.channels.get_mut(&channel).and_then(|record| record.join_ref.take()) {
            self.messages.remove(&join_ref);
            // The server may still accept this join after its timeout. The leave cancels it.
            if self.is_open() {
                let message_ref = self.next_ref();
                self.send_leave(channel, Some(join_ref), message_ref);
            }
            self.probe_after_timeout(Hint::Doubt, now);
        }
        self.handle_join_answer(channel, Err(self.timeout_error(None)), now);
    }

    /// Fails one call of `join` whose own timeout has passed. The channel keeps trying to join.
    pub(super) fn handle_joiner_overdue(&mut self, channel: ChannelId) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        if let Some(index) = record.joiners.iter().position(|(_, timeout)| self.timers.has_fired(*timeout)) {
            let (joiner, _) = record.joiners.remove(index);
            self.actions.push_back(SessionAction::Answer(joiner, Err(self.timeout_error(None))));
        }
    }

    pub(super) fn handle_rejoin(&mut self, channel: ChannelId, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        record.rejoin.timer = None;
        if record.state == ChannelState::Joined {
            self.renew_channel_again(channel, now);
        } else if self.is_open() {
            self.begin_join(channel, now);
        }
    }

    /// Call this for each channel when the connection has opened. Starts the channel's join or rejoin, if it needs one.
    pub(super) fn handle_channel_open(&mut self, channel: ChannelId, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        Self::reset(&mut self.timers, &mut record.rejoin);
        match record.state {
            // Attempts with the socket's token have been failing, and this connection has no token. The server will
            // probably refuse the join, so wait for the rejoin delay before fetching a payload.
            ChannelState::Errored if self.token.backoff.is_some() && !self.login.has_token => {
                self.schedule_rejoin(channel, None, now);
            }
            ChannelState::Errored => self.begin_join(channel, now),
            ChannelState::Joining | ChannelState::Leaving => self.request_payload(channel),
            _ => {}
        }
    }

    /// Call this for each channel when the connection is lost. A leaving channel closes; a joining or joined channel
    /// becomes errored.
    pub(super) fn handle_channel_down(&mut self, channel: ChannelId, reason: &ChannelError, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        record.rights.token.handle_interruption();
        if let Some(revocation) = &mut record.revocation {
            revocation.handle_connection_loss();
        }
        match record.state {
            ChannelState::Leaving => self.close(channel, now),
            ChannelState::Joining | ChannelState::Joined => self.fail(channel, reason.clone(), now),
            _ => {}
        }
    }

    /// Call this when the channel has crashed on the server, or has lost its connection. The channel becomes errored
    /// and rejoins later; a leaving channel closes instead.
    pub(super) fn fail(&mut self, channel: ChannelId, reason: ChannelError, now: Instant) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        if record.state == ChannelState::Leaving {
            return self.close(channel, now);
        }
        self.timers.cancel(&mut record.overdue);
        self.set_state(channel, ChannelState::Errored);
        self.fail_sent(Some(channel));
        self.end_overflow(channel, now);
        self.schedule_rejoin(channel, None, now);
        self.actions.push_back(SessionAction::Errored(channel, reason));
    }

    /// Closes the channel permanently and tells the application.
    pub(super) fn close(&mut self, channel: ChannelId, now: Instant) {
        let Some(mut record) = self.channels.remove(&channel) else { return };
        Self::reset(&mut self.timers, &mut record.rejoin);
        self.timers.cancel(&mut record.overdue);
        if self.topics.get(&record.topic) == Some(&channel) {
            self.topics.remove(&record.topic);
        }
        let may_free_place = record.has_begun && !self.join_queue.is_surplus(channel);
        self.join_queue.handle_state(channel, ChannelState::Closed);
        if may_free_place {
            self.handle_vacancy(now);
        }
        self.fail_all(channel, &PushError::Closed);
        self.answer_waiters(record.joiners, &Err(PushError::Closed));
        self.state_changes.push((channel, ChannelState::Closed));
        self.actions.push_back(SessionAction::Closed(channel));
        for leaver in record.leavers {
            self.actions.push_back(SessionAction::Answer(leaver, Ok(Payload::empty())));
        }
        if record.unsent_leave.is_some() {
            self.start_next_join(&record.topic);
        }
    }

    /// Fails the calls that wait for a join, because no connection will follow.
    pub(super) fn fail_joiners(&mut self) {
        let mut joiners = Vec::new();
        for record in self.channels.values_mut().filter(|record| record.state == ChannelState::Errored) {
            joiners.append(&mut record.joiners);
        }
        self.answer_waiters(joiners, &Err(PushError::Disconnected));
    }

    /// Begins a new attempt to join: forgets the earlier one, starts the timeout, and requests the payload.
    pub(super) fn begin_join(&mut self, channel: ChannelId, now: Instant) {
        if !self.prepare_revoked_join(channel, now) {
            return;
        }
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let topic = record.topic.clone();
        let timeout = record.timeout;
        if let Some(join_ref) = record.join_ref.take() {
            self.messages.remove(&join_ref);
        }
        self.timers.cancel(&mut record.overdue);
        self.timers.cancel(&mut record.rejoin.timer);
        record.overdue = self.timers.set_timeout(now, timeout, Deadline::JoinOverdue(channel));
        let holder = self.topics.insert(topic, channel);
        debug_assert!(holder.is_none_or(|holder| holder == channel), "a topic has only one channel");
        self.set_state(channel, ChannelState::Joining);
        self.request_payload(channel);
    }

    /// Asks the application for the payload of the join, if the connection is open. Otherwise
    /// [`handle_channel_open`](Self::handle_channel_open) asks later, because a payload from before the connect could
    /// be outdated. The join may also have to wait for its turn in the queue.
    pub(super) fn request_payload(&mut self, channel: ChannelId) {
        // An older channel of this topic may still have to send its leave. This join waits until it has done so.
        let earlier = self.channels.get(&channel).and_then(|record| self.first_unsent_leave(&record.topic));
        let can_send = self.is_open() && earlier.is_none_or(|earlier| earlier == channel);
        let Some(record) = self.channels.get_mut(&channel) else { return };
        record.joins += 1;
        if !can_send {
            return;
        }
        record.rights.attempt.handle_join();
        if self.join_queue.admit(channel, record.join_failure.is_some()) {
            self.actions.push_back(SessionAction::RequestPayload { channel, join: record.joins });
        } else {
            self.timers.cancel(&mut record.overdue);
        }
    }

    /// Starts the joins whose turn has come, each with its full timeout.
    pub(super) fn start_queued_joins(&mut self, now: Instant) {
        while self.is_open()
            && let Some(channel) = self.join_queue.take_due(now)
        {
            let Some(record) = self.channels.get_mut(&channel) else { continue };
            if record.state == ChannelState::Joining {
                record.overdue = self.timers.set_timeout(now, record.timeout, Deadline::JoinOverdue(channel));
            }
            self.actions.push_back(SessionAction::RequestPayload { channel, join: record.joins });
        }
    }

    pub(super) fn schedule_rejoin(&mut self, channel: ChannelId, retry_after: Option<Duration>, now: Instant) {
        let is_open = self.is_open();
        let Some(record) = self.channels.get_mut(&channel) else { return };
        self.timers.cancel(&mut record.rejoin.timer);
        if is_open {
            let random = self.random.fraction();
            let delay = self.policy.rejoin.delay(record.rejoin.next_attempt(now), random);
            // After failures of the channel's token, also wait for the rest of its pause, with up to 25 % of jitter.
            let pause = if record.rights.has_function { record.rights.token.pause_left(now) } else { Duration::ZERO };
            let delay = delay.saturating_add(pause.mul_f64(1.0 + random / 4.0));
            let delay = record.rights.token.limit(delay, now);
            let delay = self.token.limit(delay, now);
            let delay = delay.saturating_add(retry_after::delay(retry_after.unwrap_or_default(), random));
            record.rejoin.timer = self.timers.set(now, delay, Deadline::Rejoin(channel));
        }
    }
}

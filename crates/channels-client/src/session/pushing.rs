//! Sends pushes, or queues them until the channel is joined. Also ends the wait for the reply to any message,
//! heartbeats and joins included: with the reply, after the timeout, or when the connection or channel is lost. A push
//! that was sent is never sent again, because the server may have handled it.

use std::sync::Arc;

use wingbeat_phoenix::{Incoming, Payload, events};

use super::{
    ChannelId, Deadline, Hint, OutgoingMessage, PendingMessage, ProtocolSession, Purpose, PushMessage, SessionAction,
    parse_ref,
};
use crate::error::PushError;
use crate::state::ChannelState;
use crate::system::Instant;

/// What happens to a push that the session accepts.
enum PushRoute {
    Send,
    /// The push waits in its channel's buffer until the channel is joined.
    Buffer,
}

impl<A> ProtocolSession<A> {
    /// Sends an event, or queues it until the channel is joined. If it times out in the queue, it is not sent.
    pub(crate) fn push(&mut self, channel: ChannelId, message: PushMessage, answer: A, now: Instant) {
        let route = match self.route_push(channel) {
            Ok(route) => route,
            Err(refusal) => return self.actions.push_back(SessionAction::Answer(answer, Err(refusal))),
        };
        let message_ref = self.next_ref();
        let pending = PendingMessage {
            channel: Some(channel),
            purpose: Purpose::Push(answer),
            unsent: Some((message.event, message.payload)),
            overdue: self.timers.set_timeout(now, message.timeout, Deadline::Overdue(message_ref)),
        };
        self.messages.insert(message_ref, pending);
        match route {
            PushRoute::Send => self.send_push(message_ref),
            PushRoute::Buffer => {
                if let Some(record) = self.channels.get_mut(&channel) {
                    record.buffer.push_back(message_ref);
                }
            }
        }
    }

    /// Decides whether a new push of `channel` is sent, has to wait, or is refused.
    fn route_push(&self, channel: ChannelId) -> Result<PushRoute, PushError> {
        match self.channels.get(&channel) {
            None => Err(PushError::Closed),
            Some(record) if record.state == ChannelState::Leaving => Err(PushError::Closed),
            Some(record) if !record.has_begun => Err(PushError::NotJoined),
            Some(record) if record.has_overflowed => Err(PushError::BufferFull),
            Some(record) if record.state == ChannelState::Joined && self.is_open() => Ok(PushRoute::Send),
            Some(record) if record.buffer.len() >= self.policy.max_buffered_pushes => Err(PushError::BufferFull),
            Some(_) => Ok(PushRoute::Buffer),
        }
    }

    /// Sends the answer to a question that the server asked during the join `join_ref`, unless that join has ended. The
    /// server's reply to the answer is ignored.
    pub(crate) fn answer(&mut self, channel: ChannelId, join_ref: u64, payload: Payload) {
        let is_current = self.is_open() && self.accepted_join(channel) == Some(join_ref);
        if !is_current {
            return;
        }
        let Some(record) = self.channels.get(&channel) else { return };
        let topic = record.topic.clone();
        let join_ref = Some(join_ref);
        let message_ref = self.next_ref();
        let event = events::ANSWER.into();
        self.actions.push_back(SessionAction::Send(OutgoingMessage { join_ref, message_ref, topic, event, payload }));
    }

    /// Sends the pushes that have waited for the join.
    pub(super) fn send_buffer(&mut self, channel: ChannelId) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        for message_ref in std::mem::take(&mut record.buffer) {
            self.send_push(message_ref);
        }
    }

    /// Fails the pushes of all channels that wait for a join.
    pub(super) fn fail_buffered(&mut self, error: &PushError, now: Instant) {
        let buffered = Vec::from_iter(self.channels.values().flat_map(|record| record.buffer.iter().copied()));
        for message_ref in buffered {
            self.settle(message_ref, Err(error.clone()), now);
        }
    }

    /// Whether a push of `channel` waits for its reply or to be sent.
    pub(super) fn has_pushes(&self, channel: ChannelId) -> bool {
        self.messages.values().any(|pending| pending.is_push_of(channel))
    }

    /// Sends the message that waits in `messages` under this ref, unless it was sent already.
    pub(super) fn send_push(&mut self, message_ref: u64) {
        let Some(pending) = self.messages.get_mut(&message_ref) else { return };
        let record = pending.channel.and_then(|channel| self.channels.get(&channel));
        if let Some(record) = record
            && let Some((event, payload)) = pending.unsent.take()
        {
            let join_ref = record.join_ref;
            let topic = record.topic.clone();
            self.actions.push_back(SessionAction::Send(OutgoingMessage {
                join_ref,
                message_ref,
                topic,
                event,
                payload,
            }));
        }
    }

    /// Call this when a message could not be added to the output. The message fails with `error`. A regular or test
    /// heartbeat does not fail: it gets no reply, so its timeout ends the connection.
    pub(crate) fn handle_unsent(&mut self, message_ref: u64, error: PushError, now: Instant) {
        let Some(pending) = self.messages.get(&message_ref) else { return };
        match (&pending.purpose, pending.channel, error) {
            (Purpose::Heartbeat | Purpose::Trial, ..) => {}
            (Purpose::Push(_), Some(channel), PushError::BufferFull) => self.refuse_from(message_ref, channel, now),
            (.., error) => self.settle(message_ref, Err(error), now),
        }
    }

    /// Fails a message whose timeout has passed. If it was sent, the connection may be dead, so this may also test the
    /// connection; see `probe.rs`.
    pub(super) fn handle_overdue(&mut self, message_ref: u64, now: Instant) {
        let Some(pending) = self.messages.get(&message_ref) else { return };
        let error = if pending.unsent.is_some() {
            self.timeout_error(pending.channel)
        } else {
            let hint = if matches!(pending.purpose, Purpose::Push(_)) { Hint::NoReply } else { Hint::Doubt };
            self.probe_after_timeout(hint, now);
            PushError::Timeout
        };
        self.settle(message_ref, Err(error), now);
    }

    /// The error for a message that has timed out, with the last failure of the connection or of the join that it has
    /// waited for.
    pub(super) fn timeout_error(&self, awaited_join: Option<ChannelId>) -> PushError {
        if let Some(failure) = &self.failure {
            return PushError::NotSent(failure.clone());
        }
        match awaited_join.and_then(|channel| self.channels.get(&channel)?.join_failure.clone()) {
            None | Some(PushError::Timeout | PushError::NotSent(_)) => PushError::Timeout,
            Some(failure) => PushError::NotSent(Arc::new(failure)),
        }
    }

    pub(super) fn handle_reply(&mut self, incoming: &Incoming<'_>, now: Instant) {
        let Some(message_ref) = incoming.message_ref.as_deref().and_then(parse_ref) else { return };
        self.unconfirmed.handle_reply(message_ref, now);
        if !self.messages.contains_key(&message_ref) {
            return;
        }
        let answer = match (incoming.payload.to_payload(), incoming.status.as_deref()) {
            (Ok(response), Some("ok")) => Ok(response),
            (Ok(response), status) => Err(PushError::Refused { status: status.unwrap_or_default().into(), response }),
            (Err(error), _) => Err(PushError::Unreadable(error.into())),
        };
        self.settle(message_ref, answer, now);
    }

    /// Ends the wait for the reply to the message `message_ref`. `answer` is the server's reply, or an error such as a
    /// timeout.
    pub(super) fn settle(&mut self, message_ref: u64, answer: Result<Payload, PushError>, now: Instant) {
        let Some(mut pending) = self.messages.remove(&message_ref) else { return };
        self.timers.cancel(&mut pending.overdue);
        let channel = pending.channel;
        if pending.unsent.is_some()
            && let Some(record) = channel.and_then(|channel| self.channels.get_mut(&channel))
        {
            record.buffer.retain(|buffered| *buffered != message_ref);
        }
        if channel.is_none()
            && let Ok(response) = &answer
        {
            self.handle_heartbeat_response(response);
        }
        match (pending.purpose, channel) {
            (Purpose::Push(to), Some(channel)) => {
                self.actions.push_back(SessionAction::Answer(to, answer));
                self.end_overflow(channel, now);
            }
            (Purpose::Push(to) | Purpose::Ping(to), _) => self.actions.push_back(SessionAction::Answer(to, answer)),
            (Purpose::Join, Some(channel)) => self.handle_join_reply(channel, answer, now),
            (Purpose::Leave, Some(channel)) => self.close(channel, now),
            (Purpose::Heartbeat, _) => {
                self.resume_probes();
                self.await_heartbeat(now);
            }
            (Purpose::Trial, _) => self.handle_trial_passed(),
            (Purpose::Reauth(call), _) => self.handle_reauth_reply(call, &answer, now),
            (Purpose::ChannelReauth, Some(channel)) => self.finish_channel_reauth(channel, answer.err(), now),
            (Purpose::Join | Purpose::Leave | Purpose::ChannelReauth, None) => {}
        }
    }

    /// Call this when the connection or the channel is lost. Fails all messages of `channel` that were sent and have no
    /// reply. `None` means the messages of the socket itself.
    pub(super) fn fail_sent(&mut self, channel: Option<ChannelId>) {
        self.give_up(&PushError::Lost, |pending| pending.channel == channel && pending.unsent.is_none());
    }

    /// Fails all messages of `channel`, including those that wait to be sent.
    pub(super) fn fail_all(&mut self, channel: ChannelId, error: &PushError) {
        self.give_up(error, |pending| pending.channel == Some(channel));
    }

    /// Forgets the messages for which `must_fail` is true. Callers of pushes and pings get `error`.
    fn give_up(&mut self, error: &PushError, must_fail: impl Fn(&PendingMessage<A>) -> bool) {
        let failing = self.messages.iter().filter(|(_, pending)| must_fail(pending));
        let failing_refs: Vec<_> = failing.map(|(message_ref, _)| *message_ref).collect();
        for message_ref in failing_refs {
            let Some(mut pending) = self.messages.remove(&message_ref) else { continue };
            self.timers.cancel(&mut pending.overdue);
            if let Purpose::Push(to) | Purpose::Ping(to) = pending.purpose {
                self.actions.push_back(SessionAction::Answer(to, Err(error.clone())));
            }
        }
    }
}

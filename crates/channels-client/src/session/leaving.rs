//! Leaves a channel, after the pushes that the application has made before.

use std::time::Duration;

use wingbeat_phoenix::{Payload, Topic, events};

use super::{ChannelId, Deadline, OutgoingMessage, PendingMessage, ProtocolSession, Purpose, SessionAction};
use crate::state::ChannelState;
use crate::system::Instant;

impl<A> ProtocolSession<A> {
    /// Leaves a channel permanently. Its listeners get no further events. `answer` gets a reply when the server has
    /// confirmed, after the timeout, or at once if the server does not know the channel.
    ///
    /// Pushes that wait for a running join are sent before the leave. They need not wait for the reply to the join,
    /// because a server handles the messages of a topic in order.
    pub(crate) fn leave(&mut self, channel: ChannelId, answer: Option<A>, timeout: Duration, now: Instant) {
        self.leave_replaced(channel);
        let is_open = self.is_open();
        let Some(record) = self.channels.get_mut(&channel) else {
            if let Some(answer) = answer {
                self.actions.push_back(SessionAction::Answer(answer, Ok(Payload::empty())));
            }
            return;
        };
        if let Some(answer) = answer {
            record.leavers.push(answer);
        }
        if record.state == ChannelState::Leaving {
            return;
        }
        let is_active = matches!(record.state, ChannelState::Joining | ChannelState::Joined);
        let is_known_to_server = is_open && is_active && record.join_ref.is_some();
        let has_pushes_to_send = record.state == ChannelState::Joining && !record.buffer.is_empty();
        Self::reset(&mut self.timers, &mut record.rejoin);
        self.timers.cancel(&mut record.overdue);
        if self.topics.get(&record.topic) == Some(&channel) {
            self.topics.remove(&record.topic);
        }
        if !is_known_to_server && !has_pushes_to_send {
            return self.close(channel, now);
        }
        self.refs += 1;
        let message_ref = self.refs;
        record.unsent_leave = Some(message_ref);
        self.set_state(channel, ChannelState::Leaving);
        let overdue = self.timers.set_timeout(now, timeout, Deadline::Overdue(message_ref));
        let pending = PendingMessage { channel: Some(channel), purpose: Purpose::Leave, unsent: None, overdue };
        self.messages.insert(message_ref, pending);
        if is_known_to_server {
            self.finish_leave(channel);
        }
    }

    /// If the channel has a leave that is not sent yet, sends the buffered pushes and then the leave. Call this once
    /// the join is sent.
    pub(super) fn finish_leave(&mut self, channel: ChannelId) {
        let Some(record) = self.channels.get_mut(&channel) else { return };
        let Some(message_ref) = record.unsent_leave.take() else { return };
        let topic = record.topic.clone();
        self.send_buffer(channel);
        self.send_leave(channel, self.join_ref(channel), message_ref);
        self.start_next_join(&topic);
    }

    /// Closes the channels that have left and still wait to send their pushes, which fail. Call this when the next
    /// connection may be another user's.
    pub(super) fn close_left_channels(&mut self, now: Instant) {
        let left = self.channels.iter().filter(|(_, record)| record.unsent_leave.is_some());
        for channel in Vec::from_iter(left.map(|(channel, _)| *channel)) {
            self.close(channel, now);
        }
    }

    /// Of the channels that have left this topic before their join was sent, returns the one that left first.
    pub(super) fn first_unsent_leave(&self, topic: &Topic) -> Option<ChannelId> {
        let of_topic = self.channels.iter().filter(|(_, record)| record.topic == *topic);
        let leaves = of_topic.filter_map(|(channel, record)| Some((record.unsent_leave?, *channel)));
        // Refs grow, so the earliest leave has the lowest one.
        let (_leave_ref, first) = leaves.min()?;
        Some(first)
    }

    /// Starts the join of the next channel that waits for `topic`. Call this when an earlier channel of the topic has
    /// sent its join, pushes and leave, or has closed. The next channel must wait for that, because on the server a
    /// later join of a topic replaces the earlier one.
    pub(super) fn start_next_join(&mut self, topic: &Topic) {
        let latest = self.topics.get(topic).copied().filter(|channel| self.is_joining(*channel));
        if let Some(next) = self.first_unsent_leave(topic).or(latest) {
            self.request_payload(next);
        }
    }

    pub(super) fn send_leave(&mut self, channel: ChannelId, join_ref: Option<u64>, message_ref: u64) {
        if let Some(record) = self.channels.get(&channel) {
            self.actions.push_back(SessionAction::Send(OutgoingMessage {
                join_ref,
                message_ref,
                topic: record.topic.clone(),
                event: events::LEAVE.into(),
                payload: Payload::empty(),
            }));
        }
    }
}

//! Adds channels to the members of their topics, and removes them.

use wingbeat_phoenix::Topic;
use wingbeat_transport as transport;

use super::open_socket::OpenSocket;
use super::recovery::HistoryChannel;
use super::slots::{ActiveJoin, JoinRef, Joining};
use crate::delivery::{Interest, Member, MemberId, TopicBroker as _};
use crate::reason::Reason;
use crate::socket::story;
use crate::worker::Deliveries;

/// The memory of a joined channel besides its names and the application's state, roughly.
const JOIN_BYTES: usize = 344;

/// The memory of a join that waits in a task, besides its message, roughly.
const WAITING_JOIN_BYTES: usize = 2048;

/// The size of a waiting join in the server's memory. The cluster's adapter may keep copies of the topic, so the topic
/// counts three times, as it does for a joined channel.
pub(super) fn waiting_join_bytes(topic: &str) -> usize {
    WAITING_JOIN_BYTES + 3 * topic.len()
}

impl OpenSocket<'_> {
    /// The size of a joined channel in the server's memory. An adapter keeps further copies of the topic.
    pub(super) fn join_bytes(&self, topic: &str, join_ref: &JoinRef) -> usize {
        let topic_copies = if self.pubsub().cluster().is_some() { 3 } else { 1 };
        let bytes = JOIN_BYTES + topic_copies * topic.len() + join_ref.stamp().as_ref().as_json().len();
        // Add half, because small blocks that live long keep the allocator from returning the free memory between them.
        bytes * 3 / 2
    }

    /// Registers this worker for the broadcasts of `topic`. Call this before the `join` callback, so that a broadcast
    /// made during the callback is queued for this worker and reaches the new member.
    pub(super) fn add_interest(&self, topic: &str) -> Interest {
        self.pubsub().add_interest(topic, self.client.connection.id().worker())
    }

    /// Adds a channel to the members of its topic, once its join has its reply. The client then gets the messages that
    /// it has requested from the history, and the changes that a room has made since the snapshot.
    pub(super) fn enter_topic(
        &self,
        topic: &Topic,
        Joining { join_ref, instance, history, interest, at_broker, .. }: Joining,
        intercepts: &'static [&'static str],
        deaf_to: &'static [&'static str],
        cx: &mut transport::Context<'_>,
    ) -> ActiveJoin {
        let id = MemberId { connection: self.client.connection.id(), instance };
        let deliveries = Deliveries::of(cx.turn());
        let lane = deliveries.lane(intercepts, deaf_to, self.client.mounted.routes.slow(self.socket.unscope(topic)));
        let member = Member::new(id, self.serializer_for(history.as_deref()), lane);
        if self.gets_positions(&member) {
            self.history_count.update(|count| count + 1);
        }
        let index = match history {
            Some(asked) => self.recover(HistoryChannel { topic, join_ref: &join_ref, member }, &asked, interest, cx),
            None => deliveries.add_member(topic, member, interest),
        };
        at_broker.keep();
        self.pubsub().memory().keep(self.join_bytes(topic, &join_ref));
        deliveries.send_backlog(topic, id, index, cx.turn());
        ActiveJoin { join_ref, instance, member_index: Some(index) }
    }

    /// Call this when a channel ends while its connection stays. The client gets no more broadcasts and questions.
    pub(super) fn unsubscribe(
        &mut self,
        index: usize,
        join: &ActiveJoin,
        reason: &Reason,
        cx: &mut transport::Context<'_>,
    ) {
        self.note_channel_end(index, join, reason);
        self.leave_topic(&self.slots[index].topic, join, cx);
    }

    /// As [`unsubscribe`](Self::unsubscribe), but the client still gets broadcasts.
    pub(super) fn note_channel_end(&mut self, index: usize, join: &ActiveJoin, reason: &Reason) {
        story::left(self.client, &self.slots[index].topic, reason);
        self.end_questions(join.instance);
    }

    /// Removes the channel from the members of its topic.
    pub(super) fn leave_topic(&self, topic: &Topic, join: &ActiveJoin, cx: &mut transport::Context<'_>) {
        let Some(member_index) = join.member_index else { return };
        let id = MemberId { connection: self.client.connection.id(), instance: join.instance };
        let removed = Deliveries::of(cx.turn()).remove_member(topic, id, member_index);
        if removed.is_some_and(|member| self.gets_positions(&member)) {
            self.history_count.update(|count| count - 1);
        }
        self.pubsub().memory().release(self.join_bytes(topic, &join.join_ref));
        if let Some(cluster) = self.pubsub().cluster() {
            cluster.unsubscribe(topic);
        }
    }
}

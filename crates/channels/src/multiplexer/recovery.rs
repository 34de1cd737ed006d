//! Connects a client to the [`Replay`](crate::history::Replay) of its topics with history, and encodes the messages
//! that the replay sends.
//!
//! A client that joins again names the last *position* that it has seen in the topic's history. The *replay* then
//! sends it the messages that it has missed, or reports a *gap* if the history no longer has them.
//!
//! The `Feed` passes the messages of all histories to the workers. `Deliveries` is this worker's state of delivery.

use serde::Serialize;
use serde_json::json;
use tokio::time::Instant;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::{Outgoing, Payload, Topic, events};
use wingbeat_transport as transport;

use super::open_socket::OpenSocket;
use super::slots::{ActiveJoin, JoinRef};
use crate::cluster::Health;
use crate::delivery::{Broadcast, Interest, Member, MemberId, MemberIndex, Position};
use crate::history::{Feed, HistoryAnswer, HistoryId, HistoryRequest, RecoveryState, ReplayClient, gap, not_kept};
use crate::serializers::SerializerId;
use crate::worker::Deliveries;

/// A joining client's request for the history of a topic, with the id of that history.
pub(super) struct RecoveryRequest {
    /// `None` if the topic has no history.
    pub(super) history: Option<HistoryId>,
    pub(super) request: HistoryRequest,
}

/// A channel whose client gets its positions in the topic's history.
#[derive(Clone, Copy)]
pub(super) struct HistoryChannel<'a> {
    pub(super) topic: &'a Topic,
    pub(super) join_ref: &'a JoinRef,
    pub(super) member: Member,
}

impl OpenSocket<'_> {
    /// The serializer of a new member. With a history, this is the variant of the client's serializer that also sends
    /// the position of each broadcast.
    pub(super) fn serializer_for(&self, request: Option<&RecoveryRequest>) -> SerializerId {
        let own = self.client.serializer;
        match request.and_then(|request| request.history) {
            Some(_) => self.client.mounted.serializers.with_positions(own).unwrap_or(own),
            None => own,
        }
    }

    pub(super) fn gets_positions(&self, member: &Member) -> bool {
        self.client.mounted.serializers.sends_positions(member.serializer)
    }

    /// Adds a member to its topic, and answers its history request.
    pub(super) fn recover(
        &self,
        channel @ HistoryChannel { topic, member, .. }: HistoryChannel<'_>,
        RecoveryRequest { history, request }: &RecoveryRequest,
        interest: Interest,
        cx: &mut transport::Context<'_>,
    ) -> MemberIndex {
        let Some(history) = history else {
            // Clients of server-sent events request the history of every topic, so their request is no mistake and gets
            // no warning. Neither does a position, which a client that catches up may have got from another node.
            let is_mistake = !self.client.is_sse() && (!self.client.catches_up || request.is_new());
            if is_mistake {
                let _client = self.client.name_in_log();
                warn_throttled!(
                    topic = topic.as_str(),
                    "a client asks for the history of a topic that has none; see --history or Endpoint::with_history"
                );
            }
            let index = Deliveries::of(cx.turn()).add_member(topic, member, interest);
            ReplayOutput { socket: self, channel, cx }.send_history(not_kept(request));
            return index;
        };
        let histories = self.pubsub().histories().expect("the topic has a history");
        let feed = histories.feed();
        let deliveries = Deliveries::of(cx.turn());
        deliveries.catch_up(feed, cx.turn());
        let replay = deliveries.replay(feed, topic, member);
        let mut client = ReplayOutput { socket: self, channel, cx };
        let index = replay.join(*history, request, interest, &mut client, Instant::now().into_std());
        deliveries.start_timer(feed, cx.turn());
        histories.free_replays_later();
        index
    }

    /// Whether clients can recover messages now. In a cluster, the node must first have read the old entries of the
    /// shared log, and the checkpoints that replace the entries which the log has dropped.
    pub(super) fn can_recover(&self, cx: &mut transport::Context<'_>) -> bool {
        let Some(histories) = self.pubsub().histories() else { return true };
        let feed = histories.feed();
        let has_been_ready = histories.driver().is_none_or(Health::has_been_ready);
        has_been_ready && Deliveries::of(cx.turn()).catch_up(feed, cx.turn()).delivered(feed).is_some()
    }

    /// Continues to send missed messages, because the client has read the earlier ones.
    pub(super) fn continue_recovery(&self, cx: &mut transport::Context<'_>) {
        let Some(histories) = self.pubsub().histories() else { return };
        let feed = histories.feed();
        let deliveries = Deliveries::of(cx.turn());
        if deliveries.catch_up(feed, cx.turn()).are_in_step(MemberId::channels_of(cx.id())) {
            return;
        }
        for channel @ HistoryChannel { topic, member, .. } in self.history_channels(&deliveries) {
            deliveries.replay(feed, topic, member).resume(&mut ReplayOutput { socket: self, channel, cx });
        }
        histories.free_replays_later();
    }

    /// Whether `join` is still a member of `topic`, and its client is owed neither a message nor a gap. The end of the
    /// membership would drop what it is owed.
    pub(super) fn has_missed_nothing(&self, topic: &Topic, join: &ActiveJoin, cx: &mut transport::Context<'_>) -> bool {
        let deliveries = Deliveries::of(cx.turn());
        let Some(member) = join.member_index.and_then(|index| deliveries.member(topic, index)) else { return false };
        match self.feed() {
            Some(feed) if self.gets_positions(&member) => {
                deliveries.catch_up(feed, cx.turn()).has_missed_nothing(feed, topic, member.id)
            }
            _ => true,
        }
    }

    /// The payload of the reply to a heartbeat: the position up to which the client has got all messages of its topics
    /// with history. `None` if it has no such topic, or messages are still missing.
    pub(super) fn position(&self, cx: &mut transport::Context<'_>) -> Option<Payload> {
        Payload::json(&json!({ "at": self.position_text(cx)? })).ok()
    }

    /// The `at` field of [`position`](Self::position).
    pub(super) fn position_text(&self, cx: &mut transport::Context<'_>) -> Option<String> {
        let feed = self.feed()?;
        if self.history_count.get() == 0 {
            return None;
        }
        let deliveries = Deliveries::of(cx.turn());
        let at = deliveries.catch_up(feed, cx.turn()).position(feed, MemberId::channels_of(cx.id()))?;
        Some(at.to_string())
    }

    /// Sends the [position](Self::position) to each topic with history, for clients without heartbeats.
    pub(super) fn send_positions(&self, cx: &mut transport::Context<'_>) {
        let Some(payload) = &self.position(cx) else { return };
        let deliveries = Deliveries::of(cx.turn());
        for channel in self.history_channels(&deliveries) {
            self.send_history(channel, payload, cx);
        }
    }

    fn feed(&self) -> Option<&Feed> {
        Some(self.pubsub().histories()?.feed())
    }

    /// The client's channels in which it gets each broadcast with its position in the history.
    fn history_channels<'a>(&'a self, deliveries: &'a Deliveries) -> impl Iterator<Item = HistoryChannel<'a>> {
        self.slots.iter().filter_map(|slot| {
            let join = slot.join()?;
            let member = deliveries.member(&slot.topic, join.member_index?)?;
            self.gets_positions(&member).then_some(HistoryChannel {
                topic: &slot.topic,
                join_ref: &join.join_ref,
                member,
            })
        })
    }

    fn send_history(
        &self,
        HistoryChannel { topic, join_ref, .. }: HistoryChannel<'_>,
        payload: &Payload,
        cx: &mut transport::Context<'_>,
    ) {
        self.send(&Outgoing::Push { join_ref: join_ref.stamp().as_ref(), topic, event: events::HISTORY, payload }, cx);
    }
}

/// A [`HistoryAnswer`] as the client gets it.
#[derive(Serialize)]
struct AnswerPayload {
    at: String,
    missed: usize,
    #[serde(rename = "self")]
    author: String,
    state: &'static str,
}

/// Sends the messages of a history's replay to the client of one channel.
struct ReplayOutput<'a, 'turn> {
    socket: &'a OpenSocket<'a>,
    channel: HistoryChannel<'a>,
    cx: &'a mut transport::Context<'turn>,
}

impl ReplayOutput<'_, '_> {
    fn send_history(&mut self, payload: impl Serialize) {
        if let Ok(payload) = Payload::json(&payload) {
            self.socket.send_history(self.channel, &payload, self.cx);
        }
    }
}

impl ReplayClient for ReplayOutput<'_, '_> {
    fn send_answer(&mut self, HistoryAnswer { state, missed, at, author }: HistoryAnswer) {
        let tally = self.socket.client.tally();
        match state {
            RecoveryState::New => {}
            RecoveryState::Recovered => tally.joins_recovered.increment(),
            RecoveryState::Gap => tally.joins_with_gap.increment(),
        }
        self.send_history(AnswerPayload {
            at: at.to_string(),
            missed,
            author: author.to_string(),
            state: state.name(),
        });
    }

    fn send(&mut self, broadcast: &Broadcast) -> bool {
        let serializer = self.channel.member.serializer;
        let position = broadcast.position_message(serializer);
        let mut messages = broadcast.encoded(serializer).into_iter().chain(&position);
        let is_sent = messages.all(|message| self.cx.send_encoded(message).is_ok());
        if is_sent {
            self.socket.client.tally().recovered_messages.increment();
        }
        is_sent
    }

    fn send_gap(&mut self, at: Position) {
        self.socket.client.tally().gaps.increment();
        self.send_history(gap(at));
    }

    fn is_congested(&mut self) -> bool {
        self.cx.is_congested()
    }
}

//! Sends the messages and gaps of histories to the members of one worker, when its
//! [`WorkerProgress`](crate::history::WorkerProgress) asks for that.
//!
//! A *gap* tells a client that it has missed messages which the history no longer has. A member is *congested* if its
//! client reads too slowly. A *replay* later sends such a member the messages that it has skipped, from the history.

use std::collections::HashMap;

use wingbeat_phoenix::Topic;
use wingbeat_transport::workers::Turn;

use crate::delivery::{self, Broadcast, DeliveryPath, Member, MemberId, Position, Registry, fastlane};
use crate::history::{Excluded, Feed, ListedMember, MemberSink, gap};
use crate::serializers::SerializerSet;

/// Gives the code for histories access to the members of one worker.
pub(super) struct HistoryMembers<'a> {
    pub(super) feed: &'a Feed,
    pub(super) registry: &'a Registry,
    pub(super) turn: &'a mut Turn,
}

impl MemberSink for HistoryMembers<'_> {
    fn send(&mut self, broadcast: &Broadcast, excluded: Option<&Excluded<'_>>) -> Vec<Member> {
        let registry = self.registry;
        let congested = registry.visit(broadcast.topic(), |members| self.send_in_order(members, broadcast, excluded));
        if let Some(cause) = broadcast.logout_in_log() {
            fastlane::close_sockets(broadcast.topic(), None, cause, registry, self.turn);
        }
        fastlane::notify_listeners(broadcast, registry, self.turn);
        congested.unwrap_or_default()
    }

    fn send_gap(&mut self, topic: &Topic, members: &[Member], at: Position) {
        let context = self.feed.context();
        let mut serializers = SerializerSet::default();
        for member in members {
            serializers.insert(member.serializer);
        }
        for serializer in serializers {
            if let Some(message) = context.position_message(topic, serializer, &gap(at)) {
                let to = members.iter().filter(|member| member.serializer == serializer);
                let sent = self.turn.send_many(to.map(|member| member.id.connection), &message);
                context.telemetry.tally(self.turn.worker()).gaps.add(sent as u64);
            }
        }
    }

    fn with_positions(&self) -> Vec<ListedMember> {
        let mut members = Vec::new();
        self.registry.for_each(|topic, member| {
            if self.gets_positions(member) {
                members.push(ListedMember { topic: topic.clone(), member: *member });
            }
        });
        members
    }

    fn with_positions_in(&self, topic: &Topic) -> Vec<Member> {
        let select = |members: &delivery::TopicMembers| {
            members.iter().filter(|member| self.gets_positions(member)).copied().collect()
        };
        self.registry.visit(topic, select).unwrap_or_default()
    }
}

impl HistoryMembers<'_> {
    fn gets_positions(&self, member: &Member) -> bool {
        self.feed.context().serializers.sends_positions(member.serializer)
    }

    /// Sends `broadcast` to `members`, and returns the congested members that must get it later from a replay.
    ///
    /// A route may drop broadcasts for slow clients. But a client that gets positions must not miss a message, because
    /// a later position would hide the loss.
    fn send_in_order(
        &mut self,
        members: &delivery::TopicMembers,
        broadcast: &Broadcast,
        excluded: Option<&Excluded<'_>>,
    ) -> Vec<Member> {
        let registry = self.registry;
        let serializers = &self.feed.context().serializers;
        if excluded.is_none() && registry.is_direct_for_all(members, broadcast.event()) {
            fastlane::send_to_all(broadcast, members, registry, self.turn);
            return Vec::new();
        }

        let usual_path = |member: &Member| {
            if excluded.is_some_and(|excluded| excluded.contains(member.id)) {
                DeliveryPath::Nowhere
            } else {
                registry.path(member.lane, broadcast.event())
            }
        };
        let gets_position =
            |member: &Member| broadcast.stamp().is_some() && serializers.sends_positions(member.serializer);
        let may_wait = |member: &&Member| {
            gets_position(member)
                && usual_path(member) == DeliveryPath::Droppable
                && Some(member.id) != broadcast.except()
        };

        // Find the slow members that must not lose this message. They skip it now, and get it from a replay.
        let mut congested = HashMap::<MemberId, Member>::new();
        if members.any_special() {
            let slow = members.iter().filter(may_wait).filter(|member| self.turn.is_congested(member.id.connection));
            congested.extend(slow.map(|member| (member.id, *member)));
        }

        // All other members that get positions must get the message for certain, so it is not droppable for them.
        let path = |member: &Member| match usual_path(member) {
            DeliveryPath::Droppable if congested.contains_key(&member.id) => DeliveryPath::Nowhere,
            DeliveryPath::Droppable if gets_position(member) => DeliveryPath::Direct,
            path => path,
        };
        fastlane::send_along(path, broadcast, members, registry, self.turn);
        congested.into_values().collect()
    }
}

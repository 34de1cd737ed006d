//! Handles all messages from other nodes, in one task. Joins, calls and leaves go to the rooms of this node. Messages
//! from the owners of other rooms go to `cluster::guest`.

use std::sync::Arc;

use tokio::time::{Instant, MissedTickBehavior, interval};
use wingbeat_channels::hooks::ROOMS_HEARTBEAT;
use wingbeat_channels::pubsub::Envelope;
use wingbeat_channels::{Payload, Topic};

use crate::Map;
use crate::call::Call;
use crate::cluster::RoomCluster;
use crate::cluster::fair_queue::SendLane;
use crate::cluster::message::WireMessage;
use crate::cluster::wire::SessionId;
use crate::member::Member;
use crate::node::NodeRooms;
use crate::queue::QueueTicket;
use crate::refused::warn_of_dropped_request;
use crate::request::{CallOrigin, ChannelLocation, LocatedMember, RoomRequest, WaitingCaller};
use crate::runner::Runner;
use crate::slot::{OfferResult, RoomSlot};

/// Handles messages from other nodes and sends heartbeats, until the workers end. Returns at once if there is no
/// cluster.
pub(crate) async fn serve(node: Arc<NodeRooms>) {
    let Some(cluster) = node.cluster.get() else { return };
    let Some(mut inbox) = cluster.inbox.lock().take() else { return };
    let mut host = EnvelopeHandler { node: &node, cluster, members: Map::default(), queued: Vec::new() };
    let mut heartbeats = interval(ROOMS_HEARTBEAT);
    heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            _ = heartbeats.tick() => {
                cluster.wire.beat().into_iter().for_each(|session| host.end(session));
                host.drop_late_requests();
                cluster.wire.snapshots.forget_expired();
                cluster.guest.forget_old_failures();
            }
            Some(envelope) = inbox.recv() => host.handle_envelope(&envelope),
        }
    }
}

struct EnvelopeHandler<'a> {
    node: &'a Arc<NodeRooms>,
    cluster: &'a RoomCluster,
    /// For each session, the topics of its members by their ids. These members leave their rooms when the session ends.
    members: Map<SessionId, Map<u64, Topic>>,
    /// The requests of other nodes that may still be in the queue of a room, each with its deadline.
    queued: Vec<(Instant, Arc<RoomSlot>, QueueTicket)>,
}

impl EnvelopeHandler<'_> {
    fn handle_envelope(&mut self, envelope: &Envelope) {
        let received = self.cluster.wire.receive(envelope);
        received.ended.into_iter().for_each(|session| self.end(session));
        let guest = &self.cluster.guest;
        received.kicked.into_iter().for_each(|member| guest.handle_late_kick(member));
        let Some((message, body)) = received.message else { return };
        let is_owned =
            |topic: &str, generation| self.node.find(topic).is_some_and(|slot| slot.is_owned_despite(generation));
        match (message, received.session, body) {
            (WireMessage::Join { id, topic, socket_id }, Some(session), Some(meta)) => {
                let member = Member { id, socket_id: socket_id.map(Into::into), meta };
                self.handle_join(session, Topic::from(&*topic), member);
            }
            (WireMessage::Call { id, topic, member, if_loaded }, Some(session), Some(call)) => {
                let route = if if_loaded { CallOrigin::RouteIfLoaded } else { CallOrigin::Route };
                self.handle_call(session, id, &topic, member.map_or(route, CallOrigin::Member), call);
            }
            (WireMessage::Fetch { member }, Some(session), _) => self.handle_fetch(session, member),
            (WireMessage::Leave { member }, Some(session), _) => {
                if let Some(topic) = self.members.get_mut(&session).and_then(|members| members.remove(&member)) {
                    self.cluster.wire.cancel_snapshot(session, SendLane::of(&topic), member);
                    self.leave(&topic, member);
                }
            }
            (message, session, body) => guest.handle_message(message, session, body, is_owned),
        }
    }

    fn handle_join(&mut self, session: SessionId, topic: Topic, member: Member) {
        let (id, attendee) = (member.id, LocatedMember::new(member, ChannelLocation::Guest(session)));
        if self.open(&topic, RoomRequest::Join(attendee, self.caller(session, SendLane::of(&topic), id))) {
            self.members.entry(session).or_default().insert(id, topic);
        }
    }

    fn handle_call(&mut self, session: SessionId, id: u64, topic: &str, origin: CallOrigin, call: Payload) {
        let request = RoomRequest::Call(origin, Call::Serialized(call), self.caller(session, SendLane::of(topic), id));
        if origin.member().is_none() {
            self.open(&topic.into(), request);
        } else if let Some(slot) = self.node.find(topic) {
            self.note_offer(slot.post(request), slot);
        } else {
            request.miss(None);
        }
    }

    fn handle_fetch(&self, session: SessionId, member: u64) {
        if self.cluster.wire.snapshots.ask(member) {
            let topic = self.members.get(&session).and_then(|members| members.get(&member));
            self.caller(session, SendLane::of(topic.map_or("", |topic| topic)), member).send_snapshot();
        }
    }

    /// Passes a request of another node to the room of `topic`, and returns whether the room has accepted it.
    ///
    /// If the room is not in memory, this loads it, because the broker has told the other node that this node is the
    /// owner. That happens, for example, while this node's release of the room is still queued. A draining node loads
    /// no room, but its rooms with tasks still accept requests.
    fn open(&mut self, topic: &Topic, request: RoomRequest) -> bool {
        let (offered, slot) = if let Some(slot) = self.node.find(topic) {
            (slot.post(request), slot)
        } else if let Some(kind) = self.node.kind(topic).filter(|_| !self.node.is_draining()) {
            self.node.offer(topic, &kind, request, Runner::start_on_worker)
        } else {
            request.miss(None);
            return false;
        };
        self.note_offer(offered, slot);
        offered != OfferResult::Refused
    }

    fn note_offer(&mut self, offered: OfferResult, slot: Arc<RoomSlot>) {
        if let OfferResult::Queued(ticket) = offered {
            self.queued.push((Instant::now() + slot.kind.options.timeout, slot, ticket));
        }
    }

    /// Drops the queued requests whose deadline has passed, because their callers have given up.
    fn drop_late_requests(&mut self) {
        let now = Instant::now();
        self.queued.retain(|(deadline, slot, ticket)| {
            if let Some(request) = (*deadline <= now).then(|| slot.withdraw(*ticket)).flatten() {
                warn_of_dropped_request(&slot.topic, "it timed out in the room's queue");
                request.miss(None);
            }
            now < *deadline && slot.is_queued(*ticket)
        });
        self.queued.shrink_to(2 * self.queued.len());
    }

    fn caller(&self, session: SessionId, lane: SendLane, id: u64) -> WaitingCaller {
        WaitingCaller::Guest { wire: self.cluster.wire.clone(), session, lane, id }
    }

    fn leave(&self, topic: &str, member: u64) {
        if let Some(slot) = self.node.find(topic) {
            slot.post(RoomRequest::Leave(member));
        }
    }

    fn end(&mut self, session: SessionId) {
        self.cluster.guest.end_session(session);
        for (member, topic) in self.members.remove(&session).filter(|_| !planted!(KeepsGhosts)).unwrap_or_default() {
            self.leave(&topic, member);
        }
    }
}

//! Handles all messages from other nodes, in one task. Joins, calls and leaves go to the rooms of this node. Messages
//! from the owners of other rooms go to `guest`.
//!
//! A member on another node may send calls *in line*: without waiting for the answers to its earlier calls. This task
//! holds them (`held_calls`), and passes one at a time to the room (`running_calls`).
//!
//! A *session* is this node's exchange of messages with one other node. To *miss* a request is to tell its caller that
//! it has not run.

use std::sync::Arc;

use tokio::time::{Instant, MissedTickBehavior, interval};
use wingbeat_channels::hooks::{ROOMS_HEARTBEAT, RemovalCheck};
use wingbeat_channels::pubsub::Envelope;
use wingbeat_channels::{Payload, Topic};

use super::caller::GuestCaller;
use super::fair_queue::SendLane;
use super::held_calls::HeldCalls;
use super::message::WireMessage;
use super::running_calls::RunningCalls;
use super::wire::SessionId;
use super::{HostInput, RoomCluster};
use crate::Map;
use crate::call::Call;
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
    let Some(HostInput { mut inbox, mut answers }) = cluster.input.lock().take() else { return };
    let mut host = EnvelopeHandler {
        node: &node,
        cluster,
        members: Map::default(),
        running_calls: RunningCalls::default(),
        queued: Vec::new(),
    };
    let mut heartbeats = interval(ROOMS_HEARTBEAT);
    heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            _ = heartbeats.tick() => {
                // `beat` sends the heartbeats, and returns the sessions that have ended.
                let ended = cluster.wire.beat();
                cluster.owner.repeat_kicks();
                for session in ended {
                    host.end(session);
                }
                host.drop_late_requests();
                // A call that was just dropped must stop its member's calls before the next one is released.
                while let Ok(report) = answers.try_recv() {
                    host.handle_answer(report);
                }
                host.end_late_calls();
                cluster.owner.snapshots.forget_expired();
                cluster.guest.forget_old_failures();
            }
            Some(report) = answers.recv() => host.handle_answer(report),
            Some(envelope) = inbox.recv() => host.handle_envelope(&envelope),
        }
    }
}

pub(super) struct EnvelopeHandler<'a> {
    pub(super) node: &'a Arc<NodeRooms>,
    pub(super) cluster: &'a RoomCluster,
    /// For each session, its members by their ids. They leave their rooms when the session ends.
    pub(super) members: Map<SessionId, Map<u64, HostedMember>>,
    pub(super) running_calls: RunningCalls,
    /// The requests of other nodes that may still be in the queue of a room.
    pub(super) queued: Vec<QueuedRequest>,
}

/// A request of another node that was put into the queue of a room.
pub(super) struct QueuedRequest {
    /// When its caller gives up.
    pub(super) deadline: Instant,
    pub(super) slot: Arc<RoomSlot>,
    pub(super) ticket: QueueTicket,
}

/// A member on another node, of a room on this one.
pub(super) struct HostedMember {
    pub(super) topic: Topic,
    /// `None` if the client's socket has no id, so that it cannot be logged out or kicked.
    pub(super) removal: Option<RemovalCheck>,
    /// `None` until the member sends a call in line.
    pub(super) held: Option<Box<HeldCalls>>,
}

impl EnvelopeHandler<'_> {
    fn handle_envelope(&mut self, envelope: &Envelope) {
        let received = self.cluster.wire.receive(envelope, &|| self.cluster.owner.has_space_for_calls());
        if received.has_opened {
            // The kicks of the guest's earlier sessions must arrive before its clients have joined again.
            self.cluster.owner.repeat_kicks();
        }
        for session in received.ended {
            self.end(session);
        }
        let guest = &self.cluster.guest;
        for member in received.kicked {
            guest.handle_late_kick(member);
        }
        let Some((message, body)) = received.message else { return };
        let is_owned =
            |topic: &str, generation| self.node.find(topic).is_some_and(|slot| slot.is_owned_despite(generation));
        match (message, received.session, body) {
            (WireMessage::Join { id, topic, socket_id }, Some(session), Some(meta)) => {
                let member = Member { id, socket_id: socket_id.map(Into::into), meta };
                self.handle_join(session, Topic::from(&*topic), member);
            }
            (
                WireMessage::Call { id, topic, member: Some(member), in_line: true, .. },
                Some(session),
                Some(payload),
            ) => {
                self.hold(session, &topic, member, id, payload);
            }
            (WireMessage::Delivered { member, bytes }, Some(session), _) => {
                self.handle_delivered(session, member, bytes);
            }
            (WireMessage::GaveUp { member, call }, Some(session), _) => {
                self.handle_giving_up(session, member, call);
            }
            (WireMessage::Call { id, topic, member, if_loaded, .. }, Some(session), Some(call)) => {
                let origin = match member {
                    Some(member) => CallOrigin::Member(member),
                    None if if_loaded => CallOrigin::RouteIfLoaded,
                    None => CallOrigin::Route,
                };
                self.handle_call(session, id, &topic, origin, call);
            }
            (WireMessage::Fetch { member }, Some(session), _) => self.handle_fetch(session, member),
            (WireMessage::Leave { member }, Some(session), _) => self.handle_leave(session, member),
            (message, session, body) => guest.handle_message(message, session, body, is_owned),
        }
    }

    fn handle_join(&mut self, session: SessionId, topic: Topic, member: Member) {
        let id = member.id;
        let removal = member.socket_id().map(|socket_id| RemovalCheck::new(&self.node.endpoint, socket_id));
        let attendee = LocatedMember::new(member, ChannelLocation::Guest(session));
        let caller = WaitingCaller::Guest(self.caller(session, SendLane::of(&topic), id));
        if self.open(&topic, RoomRequest::Join(attendee, caller)) {
            self.members.entry(session).or_default().insert(id, HostedMember { topic, removal, held: None });
        }
    }

    fn handle_leave(&mut self, session: SessionId, member: u64) {
        self.refuse_held_calls(session, member);
        if let Some(members) = self.members.get_mut(&session)
            && let Some(HostedMember { topic, .. }) = members.remove(&member)
        {
            self.cluster.wire.cancel_answer(session, SendLane::of(&topic).for_snapshots(), member);
            self.leave(&topic, member);
        }
    }

    fn handle_call(&mut self, session: SessionId, id: u64, topic: &str, origin: CallOrigin, call: Payload) {
        let caller = WaitingCaller::Guest(self.caller(session, SendLane::of(topic), id));
        let request = RoomRequest::Call(origin, Call::Serialized(call), caller);
        if origin.member().is_none() {
            self.open(&topic.into(), request);
        } else if let Some(slot) = self.node.find(topic) {
            self.note_offer(slot.post(request), slot);
        } else {
            request.miss(None);
        }
    }

    fn handle_fetch(&self, session: SessionId, member: u64) {
        if self.cluster.owner.snapshots.ask(member) {
            let hosted = self.members.get(&session).and_then(|members| members.get(&member));
            self.caller(session, SendLane::of(hosted.map_or("", |hosted| &hosted.topic)), member).send_snapshot();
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
        } else if let Some(kind) = self.node.kind(topic)
            && !self.node.is_draining()
        {
            self.node.offer(topic, &kind, request, Runner::start_on_worker)
        } else {
            request.miss(None);
            return false;
        };
        self.note_offer(offered, slot);
        offered != OfferResult::Refused
    }

    /// If the request was queued, remembers its deadline for `drop_late_requests`.
    fn note_offer(&mut self, offered: OfferResult, slot: Arc<RoomSlot>) {
        if let OfferResult::Queued(ticket) = offered {
            let deadline = Instant::now() + slot.kind.options.timeout;
            self.queued.push(QueuedRequest { deadline, slot, ticket });
        }
    }

    /// Drops the queued requests whose deadline has passed, because their callers have given up.
    fn drop_late_requests(&mut self) {
        let now = Instant::now();
        self.queued.retain(|QueuedRequest { deadline, slot, ticket }| {
            if now < *deadline {
                return slot.is_queued(*ticket);
            }
            if let Some(request) = slot.withdraw(*ticket) {
                request
                    .client_span()
                    .in_scope(|| warn_of_dropped_request(&slot.topic, "it timed out in the room's queue"));
                request.miss(None);
            }
            false
        });
        self.queued.shrink_to(2 * self.queued.len());
    }

    pub(super) fn caller(&self, session: SessionId, lane: SendLane, id: u64) -> GuestCaller {
        GuestCaller { owner: self.cluster.owner.clone(), session, lane, id }
    }

    fn leave(&self, topic: &str, member: u64) {
        if let Some(slot) = self.node.find(topic) {
            slot.post(RoomRequest::Leave(member));
        }
    }

    /// Cleans up after a session that has ended: its members leave their rooms on this node.
    fn end(&mut self, session: SessionId) {
        self.cluster.guest.end_session(session);
        self.running_calls.end_session(session);
        let Some(members) = self.members.remove(&session) else { return };
        for (member, hosted) in members {
            self.leave(&hosted.topic, member);
        }
    }
}

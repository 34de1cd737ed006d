//! Handles all messages of other nodes, in one task. Their joins and calls go to the rooms here; all else is for the
//! members here, and goes to the guest.

use std::collections::HashMap;
use std::sync::Arc;

use tokio::time::{MissedTickBehavior, interval};
use wingbeat_channels::pubsub::Envelope;
use wingbeat_channels::{Outcome, Payload, Topic};

use crate::cluster::Cluster;
use crate::cluster::message::Message;
use crate::cluster::wire::{HEARTBEAT_INTERVAL, SessionId};
use crate::member::Member;
use crate::node::Node;
use crate::request::{Attendee, Call, Caller, Place, Request};
use crate::runner::Runner;
use crate::slot::Offered;

/// Runs until the workers end. Returns at once if there is no cluster.
pub(crate) async fn serve(node: Arc<Node>) {
    let Some(cluster) = node.cluster.get() else { return };
    let Some(mut inbox) = cluster.take_inbox() else { return };
    let mut host = Host { node: &node, cluster, members: HashMap::new() };
    let mut heartbeats = interval(HEARTBEAT_INTERVAL);
    heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            _ = heartbeats.tick() => cluster.wire.beat().into_iter().for_each(|session| host.end(session)),
            Some((envelope, _counted)) = inbox.recv() => host.handle_envelope(&envelope),
        }
    }
}

struct Host<'a> {
    node: &'a Arc<Node>,
    cluster: &'a Cluster,
    /// For each session, the topics of its members by their ids. They leave when it ends.
    members: HashMap<SessionId, HashMap<u64, Topic>>,
}

impl Host<'_> {
    fn handle_envelope(&mut self, envelope: &Envelope) {
        let received = self.cluster.wire.receive(envelope);
        received.ended.into_iter().for_each(|session| self.end(session));
        let Some((message, body)) = received.message else { return };
        let guest = &self.cluster.guest;
        let is_owned =
            |topic: &str, generation| self.node.find(topic).is_some_and(|slot| slot.is_owned_despite(generation));
        match (message, received.session, body) {
            (Message::Join { id, topic, socket_id }, Some(session), Some(meta)) => {
                self.handle_join(
                    session,
                    Topic::from(&*topic),
                    Member { id, socket_id: socket_id.map(Into::into), meta },
                );
            }
            (Message::Call { id, topic, member }, Some(session), Some(call)) => {
                self.handle_call((session, id), &topic, member, call);
            }
            (Message::Fetch { member }, Some(session), _) => match self.cluster.wire.snapshots.take_part(member) {
                Some(part) => self.caller(session, member).answer(Outcome::ok(Payload::Binary(part))),
                None => drop(self.cluster.wire.send(session, &Message::Miss { id: member }, None)),
            },
            (Message::Leave { member }, Some(session), _) => {
                if let Some(topic) = self.members.get_mut(&session).and_then(|members| members.remove(&member)) {
                    self.leave(&topic, member);
                }
            }
            (message, session, body) => guest.handle_message(message, session, body, is_owned),
        }
    }

    fn handle_join(&mut self, session: SessionId, topic: Topic, member: Member) {
        let (id, attendee) = (member.id, Arc::new(Attendee { member, place: Place::Guest(session) }));
        if self.open(&topic, Request::Join(attendee, self.caller(session, id))) {
            self.members.entry(session).or_default().insert(id, topic);
        }
    }

    fn handle_call(&self, (session, id): (SessionId, u64), topic: &str, member: Option<u64>, call: Payload) {
        let request = Request::Call(member, Call::Json(call), self.caller(session, id));
        if member.is_none() {
            self.open(&topic.into(), request);
        } else if let Some(slot) = self.node.find(topic) {
            slot.post(request);
        } else {
            request.miss(None);
        }
    }

    /// Loads the room if it is not here: the broker has named this node, perhaps because a release was lost. Returns
    /// whether the room has taken the request.
    fn open(&self, topic: &Topic, request: Request) -> bool {
        let Some(kind) = self.node.kind(topic).filter(|_| !self.node.is_draining()) else {
            request.miss(None);
            return false;
        };
        self.node.offer((topic, &kind), request, Runner::start_on_worker).0 != Offered::Refused
    }

    fn caller(&self, session: SessionId, id: u64) -> Caller {
        Caller::Guest { wire: self.cluster.wire.clone(), session, id }
    }

    fn leave(&self, topic: &str, member: u64) {
        if let Some(slot) = self.node.find(topic) {
            slot.post(Request::Leave(member));
        }
    }

    fn end(&mut self, session: SessionId) {
        self.cluster.guest.end_session(session);
        for (member, topic) in self.members.remove(&session).filter(|_| !planted!(KeepsGhosts)).unwrap_or_default() {
            self.leave(&topic, member);
        }
    }
}

//! The members of a room that this node owns, and the messages to them.
//!
//! A member's channel is either on this node, or on a *guest*: another node, which talks to this one in a session. An
//! *attendee* is a member together with that location.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use wingbeat_channels::{EndpointHandle, Outcome, Payload, hooks};

use crate::Map;
use crate::agenda::Agenda;
use crate::cluster::fair_queue::SendLane;
use crate::cluster::message::{Dismissal, WireMessage};
use crate::cluster::owner::Owner;
use crate::cluster::snapshots::Snapshots;
use crate::cluster::wire::SessionId;
use crate::member::Member;
use crate::refused::ServerRefusal;
use crate::request::{ChannelLocation, LocatedMember, RoomAddress, RoomReply};

/// The part of a `RoomContext` that does not depend on the room's type, such as its members, its agenda and its lease.
pub(crate) struct Audience {
    pub(crate) endpoint: EndpointHandle,
    pub(crate) address: Arc<dyn RoomAddress>,
    pub(crate) agenda: Option<Box<Agenda>>,
    /// The generation with which the room was loaded. Messages to other nodes carry this number.
    pub(crate) generation: u64,
    /// The number of failed saves. The store gets the generation plus this number, so that it can refuse a failed save
    /// that arrives after its retry. Generations are times in microseconds, so the next load still gets a greater one.
    pub(crate) failed_saves: u32,
    /// In a cluster: the lease under which this node owns the room, and the node's state for its guests.
    pub(crate) cluster: Option<(Arc<hooks::Lease>, Arc<Owner>)>,
    /// Whether a `handle_*` callback may have changed the room. It is set while such a callback runs, and after one was
    /// cancelled, unless the callback has called `skip_save`.
    pub(crate) is_changing: bool,
    /// The size of the payloads that the room has broadcast or pushed since its last call began, in bytes.
    pub(crate) sent_bytes: usize,
    /// Whether the room has stopped sending. Once it has dropped a message for lack of a lease, it sends nothing more,
    /// even if a late renewal succeeds. Its members would otherwise miss that message.
    is_silent: bool,
    attendees: Map<u64, Arc<LocatedMember>>,
    /// The number of members on each other node.
    guests: BTreeMap<SessionId, usize>,
}

impl Audience {
    pub(crate) fn new(endpoint: EndpointHandle, address: Arc<dyn RoomAddress>) -> Self {
        Self {
            endpoint,
            address,
            agenda: None,
            generation: 0,
            failed_saves: 0,
            cluster: None,
            is_changing: false,
            sent_bytes: 0,
            is_silent: false,
            attendees: Map::default(),
            guests: BTreeMap::new(),
        }
    }

    /// The work that callbacks have left for later, such as tasks and the timer. Creates an empty agenda if needed.
    pub(crate) fn agenda(&mut self) -> &mut Agenda {
        self.agenda.get_or_insert_default()
    }

    pub(crate) fn has_tasks(&self) -> bool {
        self.agenda.as_ref().is_some_and(|agenda| !agenda.tasks.is_empty())
    }

    pub(crate) fn timer(&self) -> Option<Instant> {
        self.agenda.as_ref()?.timer
    }

    /// Whether the room may still answer and broadcast. In a cluster, that ends for good once this check finds the
    /// node's lease invalid.
    pub(crate) fn serves(&mut self) -> bool {
        self.is_silent |= self.cluster.as_ref().is_some_and(|(lease, _)| !lease.serves());
        !self.is_silent
    }

    pub(crate) fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.attendees.values().map(|attendee| &attendee.member)
    }

    pub(crate) fn attendee(&self, id: u64) -> Option<&Arc<LocatedMember>> {
        self.attendees.get(&id)
    }

    pub(crate) fn has_members_here(&self) -> bool {
        self.attendees.len() > self.guests.values().sum()
    }

    /// Adds a member. The snapshot reaches the member's node through the same queue as the broadcasts, so the member
    /// gets exactly the broadcasts that are made after the snapshot. If this function refuses the join, the member
    /// stays in the list until its leave arrives.
    ///
    /// Returns the reply that the caller must send. A member on another node needs a reply in only two cases: the join
    /// is refused, or the snapshot `is_unsaved`. The guest must fetch an unsaved snapshot, and gets it only when the
    /// reply is sent, after the save.
    pub(crate) fn add(
        &mut self,
        attendee: Arc<LocatedMember>,
        snapshot: Payload,
        is_unsaved: bool,
    ) -> Option<RoomReply> {
        let id = attendee.member.id;
        let generation = self.generation;
        self.attendees.insert(id, attendee.clone());
        let busy = || attendee.member.span().in_scope(|| RoomReply::Outcome(ServerRefusal::Busy.into()));
        let session = match &attendee.place {
            ChannelLocation::Here(recipient) if recipient.begin() => {
                return Some(RoomReply::Outcome(Outcome::ok(snapshot)));
            }
            ChannelLocation::Here(_) => return Some(busy()),
            ChannelLocation::Guest(session) => *session,
        };
        *self.guests.entry(session).or_default() += 1;
        if Snapshots::is_small(&snapshot) && !is_unsaved {
            self.send(session, &WireMessage::Entered { id, generation, bytes: None, binary: false }, Some(&snapshot));
            return None;
        }

        let Some(bytes) = self.snapshots().and_then(|snapshots| snapshots.keep(id, &snapshot, is_unsaved)) else {
            return Some(busy());
        };
        let binary = snapshot.as_binary().is_some();
        let entered = WireMessage::Entered { id, generation, bytes: Some(bytes), binary };
        self.send(session, &entered, None);
        is_unsaved.then_some(RoomReply::HeldSnapshot)
    }

    /// Removes a member from the list. `stop` is the reason if the room has dismissed the member for good.
    pub(crate) fn remove(&mut self, id: u64, stop: Option<Dismissal>) -> Option<Arc<LocatedMember>> {
        let attendee = self.attendees.remove(&id)?;
        if let ChannelLocation::Guest(session) = attendee.place {
            self.forget_snapshot(id, stop);
            self.guests.entry(session).and_modify(|members| *members -= 1);
            self.guests.retain(|_, members| *members > 0);
        }
        // Give memory back after most members have left.
        if self.attendees.capacity() > 4 * self.attendees.len() + 16 {
            self.attendees.shrink_to_fit();
        }
        Some(attendee)
    }

    /// Removes a member, and ends its channel. If `stop` is `None`, the client gets `phx_error` and joins again. The
    /// runner calls `handle_leave` afterwards.
    pub(crate) fn kick(&mut self, id: u64, stop: Option<Dismissal>) {
        let Some(attendee) = self.remove(id, stop) else { return };
        match &attendee.place {
            ChannelLocation::Here(recipient) => Dismissal::apply(stop, recipient),
            ChannelLocation::Guest(session) => {
                self.end_members_in(*session, Some(id), stop);
                if stop.is_some()
                    && let Some((_, owner)) = &self.cluster
                {
                    owner.note_kick(*session, id);
                }
            }
        }
        self.agenda().kicked.push(attendee);
    }

    pub(crate) fn broadcast(&mut self, event: &str, payload: Payload, except: Option<u64>) {
        if !self.serves() {
            return;
        }
        self.note_sent(&payload);
        hooks::note_broadcast(&self.endpoint, self.address.topic(), event, &payload);
        if let Some((_, owner)) = &self.cluster {
            let topic = self.address.topic().as_str().into();
            let event = event.into();
            let generation = self.generation;
            let message = WireMessage::Broadcast { topic, generation, event, except };
            let missed = owner.wire.broadcast(self.guests.keys().copied(), self.address.topic(), &message, &payload);
            // These guests have not got the broadcast. End their members' channels, so that they join again.
            for session in missed {
                self.end_members_in(session, None, None);
            }
        }
        let except = match except.and_then(|id| self.attendees.get(&id)).map(|attendee| &attendee.place) {
            Some(ChannelLocation::Here(recipient)) => Some(recipient),
            _ => None,
        };
        if !hooks::broadcast_change(&self.endpoint, self.address.topic(), event, payload, except) {
            self.end_members_here(None);
        }
    }

    pub(crate) fn push(&mut self, member: u64, event: &str, payload: Payload) {
        if !self.serves() {
            return;
        }
        self.note_sent(&payload);
        match self.attendees.get(&member).map(|attendee| &attendee.place) {
            Some(ChannelLocation::Here(recipient)) => recipient.push(event, payload),
            Some(ChannelLocation::Guest(session)) => {
                let topic = self.address.topic().as_str().into();
                let event = event.into();
                if !self.send(*session, &WireMessage::Push { topic, member, event }, Some(&payload)) {
                    self.end_members_in(*session, None, None);
                }
            }
            None => {}
        }
    }

    fn note_sent(&mut self, payload: &Payload) {
        self.sent_bytes = self.sent_bytes.saturating_add(payload.borrow().len());
    }

    /// Ends the channels of all members, so that they join again. The room sends nothing more.
    pub(crate) fn dismiss(&mut self) {
        self.is_silent = true;
        self.end_members(None);
    }

    /// Ends the channels of all members. If `stop` is `None`, their clients get `phx_error` and join again.
    pub(crate) fn end_members(&mut self, stop: Option<Dismissal>) {
        self.end_members_here(stop);
        for id in std::mem::take(&mut self.attendees).into_keys() {
            self.forget_snapshot(id, stop);
        }
        for session in std::mem::take(&mut self.guests).into_keys() {
            self.end_members_in(session, None, stop);
        }
    }

    /// Tells a guest to end the channel of `member`, or with `None` of all its members in this room. `stop` is as for
    /// `end_members`.
    fn end_members_in(&self, session: SessionId, member: Option<u64>, stop: Option<Dismissal>) {
        let topic = self.address.topic().as_str().into();
        let generation = self.generation;
        self.send(session, &WireMessage::Ended { topic, generation, member, stop }, None);
    }

    fn snapshots(&self) -> Option<&Snapshots> {
        self.cluster.as_ref().map(|(_, owner)| &owner.snapshots)
    }

    fn forget_snapshot(&self, member: u64, stop: Option<Dismissal>) {
        let Some(snapshots) = self.snapshots() else { return };
        if stop.is_some() {
            snapshots.forget_later(member);
        } else {
            snapshots.forget(member);
        }
    }

    fn end_members_here(&self, stop: Option<Dismissal>) {
        for attendee in self.attendees.values() {
            if let ChannelLocation::Here(recipient) = &attendee.place {
                Dismissal::apply(stop, recipient);
            }
        }
    }

    /// Sends a message to a guest, and returns `false` if that fails. If the message is lost later, the guest detects
    /// the missing sequence number, and ends the channels of its members.
    fn send(&self, session: SessionId, message: &WireMessage<'_>, body: Option<&Payload>) -> bool {
        self.cluster
            .as_ref()
            .is_some_and(|(_, owner)| owner.wire.send(session, SendLane::of(self.address.topic()), message, body))
    }
}

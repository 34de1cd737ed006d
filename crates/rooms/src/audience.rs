//! The members of a room that this node owns, and the messages to them.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use wingbeat_channels::hooks;
use wingbeat_channels::{EndpointHandle, Outcome, Payload, Topic};

use crate::cluster::lease::Lease;
use crate::cluster::message::Message;
use crate::cluster::snapshots::Snapshots;
use crate::cluster::wire::{SessionId, Wire};
use crate::member::Member;
use crate::refused::Refused;
use crate::request::{Attendee, Caller, Place};

/// The part of a room's context that does not depend on its type.
pub(crate) struct Audience {
    pub(crate) endpoint: EndpointHandle,
    pub(crate) topic: Topic,
    /// The generation of the load, by which other nodes know the room.
    pub(crate) generation: u64,
    /// Added to the generation for the store, because a failed save may still land after the next one. Generations are
    /// times in microseconds, so that of the next load is greater all the same.
    pub(crate) failed_saves: u64,
    /// In a cluster: the lease under which this node owns the room, and the way to other nodes.
    pub(crate) cluster: Option<(Arc<Lease>, Arc<Wire>)>,
    /// The current callback has changed nothing that must be saved.
    pub(crate) skips_save: bool,
    /// Once a message was withheld, the room stays silent, even if its lease is renewed after all.
    is_silent: bool,
    attendees: HashMap<u64, Arc<Attendee>>,
    /// The number of members on each other node.
    guests: BTreeMap<SessionId, usize>,
}

impl Audience {
    pub(crate) fn new(endpoint: EndpointHandle, topic: Topic) -> Self {
        let (attendees, guests) = Default::default();
        Self {
            endpoint,
            topic,
            generation: 0,
            failed_saves: 0,
            cluster: None,
            skips_save: false,
            is_silent: false,
            attendees,
            guests,
        }
    }

    /// Whether the room may still answer and broadcast.
    pub(crate) fn serves(&mut self) -> bool {
        self.is_silent |= self.cluster.as_ref().is_some_and(|(lease, _)| !lease.serves());
        !self.is_silent
    }

    pub(crate) fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.attendees.values().map(|attendee| &attendee.member)
    }

    pub(crate) fn attendee(&self, id: u64) -> Option<&Arc<Attendee>> {
        self.attendees.get(&id)
    }

    pub(crate) fn has_members_here(&self) -> bool {
        self.attendees.len() > self.guests.values().sum()
    }

    /// Adds a member. The place of its snapshot goes the same way as broadcasts, between the earlier and the later ones.
    /// A member that is refused here leaves as any other.
    pub(crate) fn add(&mut self, attendee: Arc<Attendee>, snapshot: Payload, caller: Caller) {
        match (&attendee.place, caller) {
            (Place::Here(follower), caller) if follower.begin() => caller.answer(Outcome::ok(snapshot)),
            (Place::Here(_), caller) => caller.answer(Refused::Busy),
            (Place::Guest(session), caller) => {
                *self.guests.entry(*session).or_default() += 1;
                let (id, generation) = (attendee.member.id, self.generation);
                if Snapshots::is_small(&snapshot) {
                    self.send(*session, &Message::Entered { id, generation, bytes: None }, Some(&snapshot));
                } else if let bytes @ Some(_) = self.snapshots().and_then(|snapshots| snapshots.keep(id, &snapshot)) {
                    self.send(*session, &Message::Entered { id, generation, bytes }, None);
                } else {
                    caller.answer(Refused::Busy);
                }
            }
        }
        self.attendees.insert(attendee.member.id, attendee);
    }

    pub(crate) fn remove(&mut self, id: u64) -> Option<Arc<Attendee>> {
        let attendee = self.attendees.remove(&id)?;
        if let Place::Guest(session) = attendee.place {
            self.snapshots().inspect(|snapshots| snapshots.forget(id));
            self.guests.entry(session).and_modify(|members| *members -= 1);
            self.guests.retain(|_, members| *members > 0);
        }
        if self.attendees.capacity() > 4 * self.attendees.len() + 16 {
            self.attendees.shrink_to_fit();
        }
        Some(attendee)
    }

    pub(crate) fn broadcast(&mut self, event: &str, payload: Payload, except: Option<u64>) {
        if !self.serves() {
            return;
        }
        hooks::note_broadcast(&self.endpoint, &self.topic, event, &payload);
        if let Some((_, wire)) = &self.cluster {
            let (topic, event, generation) = (self.topic.as_str().into(), event.into(), self.generation);
            wire.send_to_all(
                self.guests.keys().copied(),
                &Message::Broadcast { topic, generation, event, except },
                &payload,
            );
        }
        let except = match except.and_then(|id| self.attendees.get(&id)).map(|attendee| &attendee.place) {
            Some(Place::Here(follower)) => Some(follower),
            _ => None,
        };
        if !hooks::deliver(&self.endpoint, &self.topic, (event, payload), except) {
            self.fail_members_here();
        }
    }

    pub(crate) fn push(&mut self, member: u64, event: &str, payload: Payload) {
        if !self.serves() {
            return;
        }
        match self.attendees.get(&member).map(|attendee| &attendee.place) {
            Some(Place::Here(follower)) => follower.push(event, payload),
            Some(Place::Guest(session)) => {
                let (topic, event) = (self.topic.as_str().into(), event.into());
                self.send(*session, &Message::Push { topic, member, event }, Some(&payload));
            }
            None => {}
        }
    }

    /// Ends the channels of all members, so that they join again.
    pub(crate) fn dismiss(&mut self) {
        self.is_silent = true;
        self.fail_members_here();
        for id in std::mem::take(&mut self.attendees).into_keys() {
            self.snapshots().inspect(|snapshots| snapshots.forget(id));
        }
        for session in std::mem::take(&mut self.guests).into_keys() {
            self.send(
                session,
                &Message::Ended { topic: self.topic.as_str().into(), generation: self.generation },
                None,
            );
        }
    }

    fn snapshots(&self) -> Option<&Snapshots> {
        self.cluster.as_ref().map(|(_, wire)| &wire.snapshots)
    }

    fn fail_members_here(&self) {
        for attendee in self.attendees.values() {
            if let Place::Here(follower) = &attendee.place {
                follower.fail();
            }
        }
    }

    /// If the message is lost, the guest notices the hole and ends its members.
    fn send(&self, session: SessionId, message: &Message<'_>, body: Option<&Payload>) {
        if let Some((_, wire)) = &self.cluster {
            wire.send(session, message, body);
        }
    }
}

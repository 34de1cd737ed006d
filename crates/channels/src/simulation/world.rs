//! Sends the application's messages, and records them. The room is only a list of members here, which uses the same
//! hooks as the crate `wingbeat-rooms`.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;

use serde_json::json;
use tokio::sync::oneshot;
use wingbeat_base::SeededRandom;
use wingbeat_phoenix::{Payload, Topic};

use crate::handle::EndpointHandle;
use crate::hooks::{self, Recipient};
use crate::reason::Reason;

pub(super) const CLIENTS: usize = 3;

/// The event of all messages.
pub(super) const EVENT: &str = "numbered";

/// There is one topic of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SimulatedTopic {
    Plain,
    History,
    Room,
}

impl SimulatedTopic {
    pub(super) const ALL: [Self; 3] = [Self::Plain, Self::History, Self::Room];

    pub(super) fn topic(self) -> &'static str {
        ["topic:plain", "topic:history", "topic:room"][self as usize]
    }

    pub(super) fn of(topic: &str) -> Self {
        Self::ALL.into_iter().find(|kind| kind.topic() == topic).expect("there are no other topics")
    }
}

/// One join of a client. The simulation numbers its messages, and gives each time in this struct as the number of the
/// next message to be sent.
#[derive(Default)]
pub(super) struct JoinRecord {
    /// The first message that the client must get, if the server has promised one before its reply.
    pub(super) first: Option<usize>,
    /// When the client has read the reply.
    pub(super) answered_at: Option<usize>,
    /// When the application has kicked the client, or the room has ended its channel.
    pub(super) ended_at: Option<usize>,
    pub(super) recipient: Option<Recipient>,
    /// Resumes a join that waits for its snapshot.
    pub(super) waiting: Option<oneshot::Sender<()>>,
}

pub(super) struct OrderWorld {
    pub(super) random: SeededRandom,
    /// By number: the topic of each message, and its only receiver if it is a push.
    pub(super) sent: Vec<(SimulatedTopic, Option<usize>)>,
    /// The current joins, by the index of the client and by topic.
    pub(super) joins: BTreeMap<(usize, SimulatedTopic), JoinRecord>,
    pub(super) reached: BTreeSet<&'static str>,
}

impl OrderWorld {
    pub(super) fn new(seed: u64) -> Self {
        Self { random: SeededRandom::new(seed), sent: Vec::new(), joins: BTreeMap::new(), reached: BTreeSet::new() }
    }

    /// Returns a random number below 100, which selects an action, and the index of a random client.
    pub(super) fn choose_step(&mut self) -> (u64, usize) {
        (self.random.within(0..100), self.random.index(CLIENTS))
    }

    pub(super) fn choose_kind(&mut self) -> SimulatedTopic {
        SimulatedTopic::ALL[self.random.index(SimulatedTopic::ALL.len())]
    }

    /// Performs up to three random actions of the application, such as a broadcast or a kick. Each runs on this thread
    /// or on another one.
    pub(super) fn act_anywhere(&mut self, endpoint: &EndpointHandle) {
        for _ in 0..self.random.index(4) {
            if self.random.chance(50) {
                self.act(endpoint);
                continue;
            }
            thread::scope(|scope| drop(scope.spawn(|| self.act(endpoint))));
        }
    }

    fn act(&mut self, endpoint: &EndpointHandle) {
        let ((step, client), kind) = (self.choose_step(), self.choose_kind());
        match step {
            0..65 => drop(self.broadcast(kind, endpoint)),
            65..77 => self.push(client),
            77..82 => self.end_member(client),
            82..90 => self.kick(client, kind, endpoint),
            _ if self.joins.get(&(client, SimulatedTopic::Room)).is_some_and(|join| join.waiting.is_some()) => {
                self.admit(client);
            }
            _ => {}
        }
    }

    /// Broadcasts the next message to the topic of this kind. Returns the number of the message.
    pub(super) fn broadcast(&mut self, kind: SimulatedTopic, endpoint: &EndpointHandle) -> usize {
        let payload = self.next_message(kind, None);
        match kind {
            SimulatedTopic::Room => {
                assert!(hooks::broadcast_change(endpoint, &Topic::from(kind.topic()), EVENT, payload, None));
            }
            _ => endpoint.broadcast(kind.topic(), EVENT, payload).expect("the inbox has space"),
        }
        self.sent.len() - 1
    }

    /// The room makes the snapshot for a joining client.
    pub(super) fn admit(&mut self, client: usize) {
        let join = self.joins.get_mut(&(client, SimulatedTopic::Room)).expect("the client joins");
        assert!(join.recipient.as_ref().is_some_and(Recipient::begin));
        join.first = Some(self.sent.len());
        join.waiting.take().map(|waiting| waiting.send(()));
    }

    fn push(&mut self, client: usize) {
        if let Some(recipient) = self.room_member(client).and_then(|join| join.recipient.clone()) {
            recipient.push(EVENT, self.next_message(SimulatedTopic::Room, Some(client)));
            self.reached.insert("a room pushes");
        }
    }

    fn end_member(&mut self, client: usize) {
        let now = self.sent.len();
        let Some(join) = self.room_member(client) else { return };
        join.recipient.iter().for_each(|recipient| recipient.end(&Reason::Kicked));
        join.ended_at = Some(now);
        let case = if join.answered_at.is_some() { "a room ends a member" } else { "a room ends a joiner" };
        self.reached.insert(case);
    }

    /// Kicks the client only if its join is answered, because a kick may miss a join that the server has not handled
    /// yet.
    fn kick(&mut self, client: usize, kind: SimulatedTopic, endpoint: &EndpointHandle) {
        let is_member = |join: &&mut JoinRecord| join.answered_at.is_some() && join.ended_at.is_none();
        if let Some(join) = self.joins.get_mut(&(client, kind)).filter(is_member) {
            endpoint.kick(&client.to_string(), kind.topic()).expect("the inbox has space");
            join.ended_at = Some(self.sent.len());
            self.reached.insert("a client is kicked");
        }
    }

    fn room_member(&mut self, client: usize) -> Option<&mut JoinRecord> {
        self.joins
            .get_mut(&(client, SimulatedTopic::Room))
            .filter(|join| join.first.is_some() && join.ended_at.is_none())
    }

    fn next_message(&mut self, kind: SimulatedTopic, only: Option<usize>) -> Payload {
        self.sent.push((kind, only));
        Payload::json(&json!({ "number": self.sent.len() - 1 })).expect("a number is JSON")
    }
}

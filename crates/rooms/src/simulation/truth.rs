//! The record of everything that the rooms have done in one schedule, and the rules that the rooms must keep.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::DefaultHasher;

/// The topics of the simulated rooms. Clients join the first topic, or the first two. The room of the last topic has no
/// members: only simulated HTTP routes call it.
pub(super) const TOPICS: [&str; 3] = ["board:0", "board:1", "board:2"];

/// The index of a node in `World::links`. A node that starts under an old name gets a new index.
pub(super) type NodeId = usize;

/// An index of [`ScheduleRecord::calls`]. It also identifies the change that this call has made to its room.
pub(super) type CallId = usize;

/// An index of [`ScheduleRecord::rooms`].
pub(super) type RoomId = usize;

/// Identifies a connection of a client. It is also the id of its socket.
pub(super) type SocketNumber = u64;

/// How often each of the [`CASES`](super::CASES) has happened.
pub(super) type CaseCounts = BTreeMap<&'static str, u64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RoomRule {
    /// No answer, snapshot or broadcast leaves a room once a newer generation has begun to load.
    OneOwner,
    /// A member gets its snapshot, and then all that the room sends to it, once and in order, up to the last message.
    View,
    /// A saved change is in every later snapshot. If replies wait for saves, no reply and no snapshot reports an
    /// unsaved change. A room that ends while the store works, as in a drain or without a broker, has saved all its
    /// changes. It saves them early while renewals fail, and tries to save those of a callback that hangs.
    Saved,
    /// No join or call begins while the room's timer is due, unless `handle_timer` itself has set the timer without a
    /// delay.
    Timer,
    /// A call runs at most once, and not at all if its refusal says so.
    AtMostOnce,
    /// If a call of a member has not run, no later call of that member runs. The exception is a call that the
    /// application's own limit of waiting calls has refused.
    NoSkippedCall,
    /// The calls of a member run in the order in which its client has made them, and get their replies in that order.
    Order,
    /// Soon after the last fault all clients are members and get answers, and nobody else is a member. Rooms without
    /// members are unloaded, and released at the broker.
    Recovery,
    /// The server's own code does not panic.
    NoPanic,
}

/// The first rule that a schedule has broken, and how.
#[derive(Debug)]
pub(super) struct BrokenRule(pub(super) RoomRule, pub(super) String);

#[derive(Default)]
pub(super) struct ScheduleRecord {
    pub(super) saves_before_reply: bool,
    /// Whether the application has set the limit of waiting calls, so that later calls run after a refused one.
    pub(super) has_own_call_limit: bool,
    /// The members that have several calls under way, by the number of their socket.
    pub(super) ahead: BTreeMap<SocketNumber, MemberAhead>,
    /// The number of the newest socket.
    pub(super) sockets: SocketNumber,
    /// Whether two owners are allowed in this schedule, because the broker has lost its data and a node could not
    /// detect that.
    pub(super) allows_two_owners: bool,
    pub(super) rooms: Vec<RoomRecord>,
    pub(super) calls: Vec<CallRecord>,
    pub(super) reach: CaseCounts,
    pub(super) broken: Option<BrokenRule>,
    /// The hash of all envelopes, answers of the broker and messages to clients, with their times.
    pub(super) trace: DefaultHasher,
    /// For each topic: the greatest generation that has begun to load, and all changes that were ever stored.
    topics: [(u64, BTreeSet<CallId>); TOPICS.len()],
}

/// A member whose node has sent several calls to the room's node, none of which has a reply yet.
pub(super) struct MemberAhead {
    pub(super) member: u64,
    pub(super) node: NodeId,
    pub(super) room: RoomId,
}

/// One generation of a room.
#[derive(Debug, Default)]
pub(super) struct RoomRecord {
    pub(super) node: NodeId,
    pub(super) topic: usize,
    pub(super) generation: u64,
    pub(super) changes: Vec<CallId>,
    /// The room's broadcasts and pushes. The flag is whether a newer generation had begun to load when the message was
    /// sent.
    pub(super) sent: Vec<(Recipients, bool)>,
    /// The members that `handle_join` has admitted, and for which `handle_leave` has not run.
    pub(super) members: BTreeSet<u64>,
    /// The time of the first change since the last save has begun.
    pub(super) unsaved_since: Option<u64>,
    pub(super) has_panicked: bool,
    pub(super) has_hung: bool,
    pub(super) has_ended: bool,
    /// Whether a member had several calls under way when the room ended.
    pub(super) has_left_calls: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Recipients {
    All,
    Except(u64),
    Only(u64),
}

impl Recipients {
    pub(super) fn include(self, member: u64) -> bool {
        match self {
            Self::All => true,
            Self::Except(other) => other != member,
            Self::Only(one) => one == member,
        }
    }
}

#[derive(Default)]
pub(super) struct CallRecord {
    /// Whether the channel's filter has let the call pass, which happens right before it is sent.
    pub(super) is_sent: bool,
    pub(super) ran_in: Option<RoomId>,
    /// Whether a newer generation of the room had begun to load when the call's answer was due.
    pub(super) is_outdated: bool,
    /// The number of changes that the room had when the call ended. For the rule `Saved`, the call's reply counts as a
    /// confirmation of all these changes.
    pub(super) changes: usize,
    /// Whether the caller got a refusal that means that the call has not run.
    is_denied: bool,
    is_refused_as_busy: bool,
    /// The call that the client has made before this one, in the same channel.
    pub(super) previous: Option<CallId>,
}

impl ScheduleRecord {
    pub(super) fn fail(&mut self, rule: RoomRule, how: String) {
        tracing::error!(?rule, how, "BROKEN");
        self.broken.get_or_insert(BrokenRule(rule, how));
    }

    pub(super) fn reach(&mut self, case: &'static str) {
        *self.reach.entry(case).or_default() += 1;
    }

    pub(super) fn reach_if(&mut self, is_reached: bool, case: &'static str) {
        if is_reached {
            self.reach(case);
        }
    }

    pub(super) fn note_load(&mut self, node: NodeId, topic: usize, generation: u64) {
        let newest = &mut self.topics[topic].0;
        *newest = generation.max(*newest);
        if let Some(&RoomRecord { node: last, has_ended, has_left_calls, .. }) =
            self.rooms.iter().rfind(|room| room.topic == topic)
        {
            self.reach_if(last != node, "a room moves to another node");
            self.reach_if(last != node && has_left_calls, "calls ahead: the room moves to another node");
            self.reach_if(!has_ended, "a room is loaded while an older generation is in memory");
        }
    }

    /// Whether a newer generation has begun to load.
    pub(super) fn is_outdated(&self, room: RoomId) -> bool {
        self.rooms[room].generation < self.topics[self.rooms[room].topic].0
    }

    /// Checks that an outdated room has sent nothing. Call this for each message that a client or a route gets from a
    /// room.
    pub(super) fn check_owner(&mut self, was_outdated: bool, room: RoomId, what: &str) {
        if was_outdated && !self.allows_two_owners {
            let generation = self.rooms[room].generation;
            self.fail(
                RoomRule::OneOwner,
                format!("{what} has left generation {generation} after a newer one began to load"),
            );
        }
    }

    pub(super) fn note_saved(&mut self, topic: usize, changes: &[CallId]) {
        self.topics[topic].1.extend(changes);
    }

    pub(super) fn check_has_saved_changes(&mut self, topic: usize, changes: &[CallId]) {
        if let Some(lost) = self.topics[topic].1.iter().find(|saved| !changes.contains(saved)) {
            self.fail(RoomRule::Saved, format!("the saved change {lost} is not in {changes:?}"));
        }
    }

    pub(super) fn new_call(&mut self) -> CallId {
        self.calls.push(CallRecord::default());
        self.calls.len() - 1
    }

    pub(super) fn note_run(&mut self, call: CallId, room: RoomId) {
        if self.calls[call].ran_in.replace(room).is_some() || self.calls[call].is_denied {
            self.fail(RoomRule::AtMostOnce, format!("call {call} runs again, or after its refusal"));
        }
        if self.calls[call..].iter().any(|later| later.previous == Some(call) && later.ran_in.is_some()) {
            self.fail(RoomRule::Order, format!("call {call} runs after the next call of its member"));
        }
        if !self.has_own_call_limit {
            self.check_no_hole(call);
        }
    }

    /// Whether a member on one of the two nodes has several calls under way to the other.
    pub(super) fn has_calls_ahead_between(&self, one: NodeId, other: NodeId) -> bool {
        self.ahead
            .values()
            .any(|ahead| [(one, other), (other, one)].contains(&(ahead.node, self.rooms[ahead.room].node)))
    }

    /// Checks that the call before `call` has run. Call this when the client has the reply to `call`, and so to all
    /// earlier ones. If no refusal can excuse a hole, call it as soon as `call` runs.
    pub(super) fn check_no_hole(&mut self, call: CallId) {
        let Some(previous) = self.calls[call].previous else { return };
        if self.calls[previous].ran_in.is_none() && !self.calls[previous].is_refused_as_busy {
            self.fail(RoomRule::NoSkippedCall, format!("call {call} has run, but not {previous} before it"));
        }
    }

    /// Checks the `ok` reply to `call`.
    pub(super) fn check_confirmed(&mut self, call: CallId) {
        let CallRecord { ran_in: Some(room), is_outdated, changes, .. } = self.calls[call] else {
            return self.fail(RoomRule::AtMostOnce, format!("call {call} is confirmed, but has not run"));
        };
        self.check_owner(is_outdated, room, "an answer");
        self.reach_if(self.saves_before_reply && self.rooms[room].changes.contains(&call), "a reply waits for a save");
        self.check_reported(room, changes);
    }

    /// Checks a reply that reports the first `changes` of `room`: if replies wait for saves, these changes must be
    /// saved.
    pub(super) fn check_reported(&mut self, room: RoomId, changes: usize) {
        if let Some(change) = self.unsaved_change(room, changes).filter(|_| self.saves_before_reply) {
            self.fail(RoomRule::Saved, format!("a reply reports the change {change}, which is not saved"));
        }
    }

    /// One of the first `changes` of `room` that the store has never had.
    pub(super) fn unsaved_change(&self, room: RoomId, changes: usize) -> Option<CallId> {
        let RoomRecord { topic, changes: all, .. } = &self.rooms[room];
        all[..changes].iter().copied().find(|change| !self.topics[*topic].1.contains(change))
    }

    /// Checks the `error` reply to `call`.
    pub(super) fn check_refused(&mut self, call: CallId, reason: &str) {
        const NOT_RUN: [&str; 3] = ["room unavailable", "room busy", "too many rooms"];
        if let Some(case) = super::CASES.iter().find(|case| **case == reason) {
            self.reach(case);
        }
        self.calls[call].is_refused_as_busy = reason == "room busy" && self.has_own_call_limit;
        self.calls[call].is_denied = NOT_RUN.contains(&reason);
        if self.calls[call].is_denied && self.calls[call].ran_in.is_some() {
            self.fail(RoomRule::AtMostOnce, format!("call {call} has run, but is refused with {reason:?}"));
        }
    }
}

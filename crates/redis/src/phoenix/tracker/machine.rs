//! The protocol of `Phoenix.Tracker` for one node. Callers pass in the time, the messages of other replicas
//! and the changes of this node. Each call returns what to send, to list and to log. This file does no IO.
//!
//! A *replica* is the Tracker of one node, and a *peer* is the replica of another node. Each replica sends heartbeats,
//! which carry its recent changes as a *delta*. A replica that has missed changes requests the sender's whole state.

use std::mem::take;
use std::time::Duration;

use wingbeat_channels::hooks::SharedChanges;
use wingbeat_token::hooks::etf::Term;

use super::AtomKeys;
use super::convert::SkippedPresence;
use super::message::{TrackerBody, TrackerMessage, TrackerReplica};
use super::own::OwnReplica;
use super::peer::{RemotePresences, RemoteReplica};
use crate::phoenix::format::StructFields;

/// The shortest time between two deltas (messages with the changes of this node's presences), as in Phoenix. It is also
/// the shortest time between two answers with this node's whole state. For each of these messages, Phoenix reads all
/// its entries.
const PERIOD: Duration = Duration::from_millis(1_500);
/// The longest time between two heartbeats that this node sends to the Trackers of Phoenix. By default, a Tracker waits
/// 30 s for a heartbeat.
const IDLE_PERIOD: Duration = Duration::from_secs(5);
/// A new node sends a probe, a request that makes each Tracker of Phoenix answer at once. It waits `MIN_GREETING` for
/// these answers, and at most `MAX_GREETING` for the presences of those Trackers.
const MIN_GREETING: Duration = Duration::from_secs(1);
const MAX_GREETING: Duration = Duration::from_secs(10);
/// If no Tracker has sent anything for this long after the node has connected to Redis, the node logs a warning: the
/// name of the presence module is probably wrong.
const LONELY_AFTER: Duration = Duration::from_secs(30);
/// If another node's Tracker leaves this many requests for its state unanswered, this node logs a warning that names
/// the other node.
const MAX_UNANSWERED: u32 = 4;
/// The most Trackers of other nodes whose presences this node keeps. It ignores further Trackers, with a warning.
pub(super) const MAX_PEERS: usize = 256;

/// The names of Wingbeat nodes begin with this.
const WINGBEAT: &str = "wingbeat:";

/// The state machine with which this node takes part in the protocol of `Phoenix.Tracker`. It does no IO. All its times
/// are durations since the same starting point.
#[derive(Debug)]
pub(super) struct TrackerMachine {
    own: OwnReplica,
    peers: Vec<RemoteReplica>,
    pub(super) listing: RemotePresences,
    /// The earliest time for the next delta.
    next_delta_at: Duration,
    /// When the next heartbeat is due.
    next_heartbeat_at: Duration,
    last_heartbeat_at: Duration,
    connected_at: Option<Duration>,
    answer: Option<QueuedAnswer>,
    /// The earliest time at which `answer` may be sent.
    next_answer_at: Duration,
    loneliness: NoTrackerTimer,
    is_off: bool,
    output: TrackerOutput,
}

/// An answer with all of this node's presences that waits to be sent.
#[derive(Debug)]
struct QueuedAnswer {
    to: TrackerDestination,
    /// The reference term of the latest request, which the answer repeats.
    reference: Term,
}

/// The timer for the warning that no Tracker has sent anything. It is `Over` after the first message or the warning.
#[derive(Debug, PartialEq)]
enum NoTrackerTimer {
    NotConnected,
    WarnAt(Duration),
    Over,
}

/// The receivers of a message.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum TrackerDestination {
    All,
    Node(Term),
    /// The second process (shard) of the Tracker on all nodes. Only a Tracker with a `pool_size` above 1 has a second
    /// process.
    SecondShard,
}

/// What the caller must do after a call of `TrackerMachine`: send messages, update the presence lists, and log
/// warnings.
#[derive(Debug, Default)]
pub(super) struct TrackerOutput {
    /// The messages to send, in this order. The protocol tolerates their loss.
    pub(super) messages: Vec<(TrackerDestination, Term)>,
    /// The joins and leaves that the Trackers of other nodes have reported.
    pub(super) changes: SharedChanges,
    pub(super) warnings: Vec<TrackerWarning>,
}

/// A problem with sharing presences, which the caller logs as a warning.
#[derive(Debug, PartialEq)]
pub(super) enum TrackerWarning {
    /// Sharing presences with Phoenix has stopped, for the reason in the string. The machine does nothing from now on.
    Off(String),
    NotListed(SkippedPresence),
    NotSent(SkippedPresence),
    /// The named node sends heartbeats, but does not answer the requests for its state.
    NoAnswer(String),
    TooManyNodes,
    NoTracker,
}

impl TrackerMachine {
    pub(super) fn new(replica: TrackerReplica, structs: StructFields, atom_keys: AtomKeys, random: u32) -> Self {
        Self {
            own: OwnReplica::new(replica, atom_keys, random),
            peers: Vec::new(),
            listing: RemotePresences::new(structs),
            next_delta_at: Duration::ZERO,
            next_heartbeat_at: Duration::ZERO,
            last_heartbeat_at: Duration::ZERO,
            connected_at: None,
            answer: None,
            next_answer_at: Duration::ZERO,
            loneliness: NoTrackerTimer::NotConnected,
            is_off: false,
            output: TrackerOutput::default(),
        }
    }

    /// The message `graceful_permdown`, which tells Phoenix that this replica has ended. Nothing may be sent after it.
    pub(super) fn goodbye(&self) -> Term {
        self.own.goodbye()
    }

    pub(super) fn is_off(&self) -> bool {
        self.is_off
    }

    /// Whether the wait after connecting is over: this node has the presences of all Trackers that have answered it, or
    /// has waited for `MAX_GREETING`.
    pub(super) fn has_greeted(&self, now: Duration) -> bool {
        let wait = if self.peers.iter().all(RemoteReplica::is_up_to_date) { MIN_GREETING } else { MAX_GREETING };
        self.connected_at.is_some_and(|at| now >= at + wait)
    }

    /// Handles a new connection to Redis: asks all Trackers to answer, and requests the state of the known Trackers
    /// again.
    pub(super) fn handle_connected(&mut self, now: Duration) -> TrackerOutput {
        self.run(now, |machine| {
            for peer in &mut machine.peers {
                peer.handle_outage();
            }
            machine.next_heartbeat_at = now;
            machine.connected_at = Some(now);
            for to in [TrackerDestination::All, TrackerDestination::SecondShard] {
                machine.output.messages.push((to, machine.own.probe()));
            }
            if machine.loneliness != NoTrackerTimer::Over {
                machine.loneliness = NoTrackerTimer::WarnAt(now + LONELY_AFTER);
            }
        })
    }

    /// Runs the timers; call this several times a second. If it is time to send the changes of this node's presences,
    /// it gets them from `own_changes`.
    pub(super) fn handle_tick(&mut self, now: Duration, own_changes: impl FnOnce() -> SharedChanges) -> TrackerOutput {
        self.run(now, |machine| {
            machine.send_delta(now, own_changes);
            for peer in machine.peers.extract_if(.., |peer| peer.is_down(now)) {
                peer.forget(&mut machine.listing);
            }
            if matches!(machine.loneliness, NoTrackerTimer::WarnAt(at) if at <= now) {
                machine.loneliness = NoTrackerTimer::Over;
                machine.output.warnings.push(TrackerWarning::NoTracker);
            }
        })
    }

    /// Handles a message of another node's Tracker. `shard` is the number of the process in that Tracker's pool. The
    /// caller filters out the messages from nodes of the same Wingbeat cluster, whose presences arrive by the cluster's
    /// own replication.
    pub(super) fn handle_message(&mut self, shard: u32, message: &[u8], now: Duration) -> TrackerOutput {
        self.run(now, |machine| match TrackerMessage::read(message, machine.own.replica()) {
            Err(error) => machine.switch_off(format!("a message of its Tracker has an unknown format: {error}")),
            Ok(message) if shard == 0 => machine.handle(message, now),
            // A node of another Wingbeat cluster sends this message only to test whether any Tracker has a `pool_size`
            // above 1. So the message does not show that such a Tracker exists.
            Ok(message) if message.from.node().starts_with(WINGBEAT) => {}
            Ok(message) => {
                let node = message.from.node();
                machine.switch_off(format!("expected a Tracker with pool_size 1, but node {node:?} has shard {shard}"));
            }
        })
    }

    /// Runs `step`, and returns its output together with the messages that are now due. Skips both if sharing presences
    /// has stopped.
    fn run(&mut self, now: Duration, step: impl FnOnce(&mut Self)) -> TrackerOutput {
        if !self.is_off {
            step(self);
        }
        if !self.is_off {
            self.send_due(now);
        }
        self.output.changes = take(&mut self.listing.changes);
        self.output.warnings.extend(take(&mut self.listing.left_out).into_iter().map(TrackerWarning::NotListed));
        take(&mut self.output)
    }

    fn switch_off(&mut self, reason: String) {
        self.is_off = true;
        for peer in self.peers.drain(..) {
            peer.forget(&mut self.listing);
        }
        self.output.warnings.push(TrackerWarning::Off(reason));
    }

    fn handle(&mut self, TrackerMessage { from, body }: TrackerMessage<'_>, now: Duration) {
        self.loneliness = NoTrackerTimer::Over;
        if body == TrackerBody::Goodbye {
            for peer in self.peers.extract_if(.., |peer| peer.replica == from) {
                peer.forget(&mut self.listing);
            }
            return;
        }
        let Some(index) = self.note_sender(&from, now) else { return };
        let peer = &mut self.peers[index];
        match body {
            TrackerBody::Heartbeat { counter, changes } => {
                if let Some(changes) = changes {
                    peer.apply(changes, &mut self.listing);
                }
                peer.handle_counter(counter);
                // A Tracker removes a node's users after about two of its own idle periods without a heartbeat. So this
                // node sends heartbeats at least as often as that Tracker does. It does not adapt to Wingbeat nodes,
                // because they would only speed each other up.
                if !from.node().starts_with(WINGBEAT) {
                    let peer_period = peer.handle_heartbeat(now);
                    self.next_heartbeat_at = self.next_heartbeat_at.min(self.last_heartbeat_at + peer_period);
                }
            }
            TrackerBody::Answer(changes) => {
                if let Some(changes) = changes
                    && peer.apply(changes, &mut self.listing)
                {
                    peer.handle_repaired();
                }
            }
            TrackerBody::Request { reference, names_receiver: true } => self.queue_answer(from.name, reference),
            TrackerBody::Request { reference, .. } => {
                self.output.messages.push((TrackerDestination::Node(from.name), self.own.empty_answer(reference)));
            }
            TrackerBody::Goodbye => {}
        }
    }

    /// Records that the sender of a message is alive, and returns its index. `None` if the message is to be ignored.
    fn note_sender(&mut self, from: &TrackerReplica, now: Duration) -> Option<usize> {
        if let Some(index) = self.peers.iter().position(|peer| peer.replica.name == from.name) {
            let known = &mut self.peers[index];
            if known.replica == *from {
                known.handle_heard(now);
                return Some(index);
            }
            // The sender has a known name but another incarnation: it has restarted, or the message is from before a
            // restart. The higher incarnation wins. A lower one is accepted only after the known incarnation has gone
            // silent, in case the sender's clock was set back.
            if from.incarnation < known.replica.incarnation && !known.is_overdue(now) {
                return None;
            }
            self.peers.swap_remove(index).forget(&mut self.listing);
        }
        if self.peers.len() >= MAX_PEERS {
            self.output.warnings.push(TrackerWarning::TooManyNodes);
            return None;
        }
        self.peers.push(RemoteReplica::new(from.clone(), now));
        // The new replica gets a heartbeat at once, and then this node's state. A Tracker ignores the entries of a
        // replica until it has got a heartbeat from that replica, and would ask for them only three seconds later.
        self.next_heartbeat_at = now;
        if self.own.has_changed() {
            self.queue_answer(from.name.clone(), Term::Integer(0));
        }
        Some(self.peers.len() - 1)
    }

    /// Queues an answer with this node's state for `node`. If another node is waiting too, one answer goes to all
    /// nodes, which receive every packet of the Redis channel anyway.
    fn queue_answer(&mut self, node: Term, reference: Term) {
        let requester = TrackerDestination::Node(node);
        let to = match &self.answer {
            Some(queued) if queued.to != requester => TrackerDestination::All,
            _ => requester,
        };
        self.answer = Some(QueuedAnswer { to, reference });
    }

    fn send_delta(&mut self, now: Duration, own_changes: impl FnOnce() -> SharedChanges) {
        if now < self.next_delta_at {
            return;
        }
        let mut left_out = Vec::new();
        if let Some(heartbeat) = self.own.change(own_changes(), &mut left_out) {
            self.output.messages.push((TrackerDestination::All, heartbeat));
            // The next Tracker heartbeat follows after one `PERIOD`. It carries this node's counter of changes, so the
            // other Trackers soon notice if the message with these changes is lost.
            self.next_delta_at = now + PERIOD;
            self.next_heartbeat_at = now + PERIOD;
            self.last_heartbeat_at = now;
        }
        self.output.warnings.extend(left_out.into_iter().map(TrackerWarning::NotSent));
    }

    fn send_due(&mut self, now: Duration) {
        let TrackerOutput { messages, warnings, .. } = &mut self.output;
        if now >= self.next_heartbeat_at {
            messages.push((TrackerDestination::All, self.own.heartbeat()));
            self.last_heartbeat_at = now;
            self.next_heartbeat_at = now + IDLE_PERIOD;
        }
        if now >= self.next_answer_at
            && let Some(QueuedAnswer { to, reference }) = self.answer.take()
        {
            messages.push((to, self.own.answer(reference)));
            self.next_answer_at = now + PERIOD;
        }
        for peer in &mut self.peers {
            if peer.poll_probe(now) {
                messages.push((TrackerDestination::Node(peer.replica.name.clone()), self.own.probe()));
            }
            if let Some(unanswered) = peer.poll_request(now) {
                messages.push((TrackerDestination::Node(peer.replica.name.clone()), self.own.request(&peer.replica)));
                if unanswered >= MAX_UNANSWERED && !peer.is_overdue(now) {
                    warnings.push(TrackerWarning::NoAnswer(peer.replica.node().into()));
                }
            }
        }
    }
}

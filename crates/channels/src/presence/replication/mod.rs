//! Replicates the presences of one shard between nodes. This is a state machine without IO: callers pass in the time
//! and the messages of other nodes, and get messages and diffs.
//!
//! - **Heartbeats contain the changes.** Once a period, a node sends its changes to all others, and how far it has seen
//!   each of them.
//! - **A node requests what it has missed.** The clocks of the next heartbeat show that a message was lost. The node
//!   requests the changes from the replica itself or, if that does not answer, from another node that has seen more.
//! - **A silent replica is first down, then forgotten.** A replica that says that it leaves is forgotten at once, and
//!   its late messages are ignored.
//!
//! This file has the period and all that the node sends. `peers` has what it knows of the other nodes.

mod greeting;
mod message;
mod options;
mod parts;
mod peer;
mod peers;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use greeting::Greeting;
use message::{Body, Message, Part, clock_bytes, head_bytes};
pub(crate) use message::{MessageError, WireMeta};
pub use options::{ReplicationOptions, ReplicationOptionsError};
use peers::Peers;

use super::clock::Replica;
use super::delta::{Diff, Section};
use super::state::State;

/// See the [module](self). All times are counted from the same moment before the first call.
#[derive(Debug)]
pub(crate) struct Replication<M> {
    options: ReplicationOptions,
    shards: u64,
    max_message_bytes: usize,
    peers: Peers<M>,
    next_period: Duration,
    /// The clock up to which this replica's changes were sent.
    sent: u64,
    silent_periods: u32,
    sampled_periods: u32,
    last_id: u64,
    greeting: Option<Greeting>,
}

/// The receiver of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum To {
    All,
    Node(Arc<str>),
}

/// What the caller has to send and publish.
#[derive(Debug)]
pub(crate) struct Output<M> {
    /// To be sent, in this order.
    pub(crate) messages: Vec<(To, Bytes)>,
    /// To be published to clients and trackers.
    pub(crate) diff: Diff<M>,
    /// The number of presences that are too long for the adapter. Other nodes do not see them.
    pub(crate) too_long: usize,
    /// The presences in `diff` leave because their node has shut down.
    pub(crate) is_goodbye: bool,
}

/// A message of another node was ignored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum IgnoredMessage {
    #[error(transparent)]
    Message(#[from] MessageError),
    /// The nodes have different numbers of shards, so the same topic may be in different shards.
    #[error("node {node:?} has {theirs} shards of presence, expected as many as here, {ours}")]
    Shards { node: Arc<str>, theirs: u64, ours: u64 },
    #[error("another node has this node's name, {0:?}")]
    SameName(Arc<str>),
}

impl To {
    /// The name of the receiver; `None` for all nodes.
    pub(crate) fn node(&self) -> Option<&str> {
        match self {
            Self::All => None,
            Self::Node(name) => Some(name),
        }
    }
}

impl<M> Output<M> {
    fn new() -> Self {
        Self { messages: Vec::new(), diff: Diff::default(), too_long: 0, is_goodbye: false }
    }
}

impl<M: WireMeta> Replication<M> {
    /// `random` determines the time of the first heartbeat. `max_message_bytes` is the longest message that the adapter
    /// can send.
    pub(crate) fn new(
        options: ReplicationOptions,
        shards: usize,
        max_message_bytes: usize,
        random: u64,
        now: Duration,
    ) -> Self {
        let quarter = u64::try_from(options.broadcast_period.as_nanos() / 4).unwrap_or(u64::MAX).max(1);
        let next_period = now + Duration::from_nanos(random % quarter);
        // Other nodes do not know this one yet, so it sends a heartbeat after the first period.
        let silent_periods = options.max_silent_periods;
        Self {
            options,
            shards: shards as u64,
            max_message_bytes,
            peers: Peers::new(),
            next_period,
            sent: 0,
            silent_periods,
            sampled_periods: 0,
            last_id: 0,
            greeting: None,
        }
    }

    /// When to call [`handle_timeout`](Self::handle_timeout).
    pub(crate) fn next_timeout(&self) -> Duration {
        self.next_period
    }

    /// Call this when a period is over.
    pub(crate) fn handle_timeout(&mut self, state: &mut State<M>, now: Duration) -> Output<M> {
        let mut output = Output::new();
        if now < self.next_period {
            return output;
        }
        // If this node itself was paused, it skips the missed periods.
        let slept = now - self.next_period;
        if slept > self.options.broadcast_period {
            self.peers.note_pause(slept);
        }
        self.next_period = now + self.options.broadcast_period;
        self.peers.detect_down(state, &self.options, now, &mut output.diff);
        self.heartbeat(state, &mut output);
        self.sampled_periods += 1;
        if self.sampled_periods >= self.options.clock_sample_periods {
            self.sampled_periods = 0;
            self.request(state, now, &mut output);
        }
        output
    }

    /// Handles a message of another node.
    pub(crate) fn handle_message(
        &mut self,
        state: &mut State<M>,
        message: &[u8],
        now: Duration,
    ) -> Result<Output<M>, IgnoredMessage> {
        let Message { shards, from, body } = Message::decode(message)?;
        if from.name == state.replica().name {
            return match from.vsn == state.replica().vsn {
                true => Ok(Output::new()),
                false => Err(IgnoredMessage::SameName(from.name)),
            };
        }
        if shards != self.shards {
            return Err(IgnoredMessage::Shards { node: from.name, theirs: shards, ours: self.shards });
        }
        let mut output = Output::new();
        if let Body::Permdown = body {
            output.is_goodbye = true;
            self.peers.permdown(state, &from, now, &mut output.diff);
            return Ok(output);
        }
        let Some((peer, is_new)) = self.peers.note_sender(state, &from, now, &mut output.diff) else {
            return Ok(output);
        };
        if is_new {
            // The new peer does not know this node, either, so send a heartbeat.
            self.silent_periods = self.options.max_silent_periods;
        }
        match body {
            Body::Heartbeat { part, clocks, sections } => {
                peer.handle_heartbeat(part, clocks, sections, state, &mut output.diff);
            }
            Body::Request { id, clocks } => self.answer(state, &from, id, clocks, &mut output),
            Body::Answer { vsn, part, sections } => {
                if vsn == state.replica().vsn {
                    peer.handle_answer(part, sections, now, state, &mut output.diff);
                }
            }
            Body::Permdown => {}
        }
        self.request_if_greeting(state, &from, now, &mut output);
        Ok(output)
    }

    /// Sends the changes that wait for the next period now, because this node is about to leave.
    pub(crate) fn flush(&mut self, state: &State<M>) -> Output<M> {
        let mut output = Output::new();
        if state.context(state.replica()) > Some(self.sent) {
            self.heartbeat(state, &mut output);
        }
        output
    }

    /// The time up to which this node has the changes of all nodes that are up. `None` if it has missed some.
    pub(crate) fn complete_until(&self, state: &State<M>, now: Duration) -> Option<Duration> {
        self.peers.complete_until(state, now)
    }

    /// The message that tells all other nodes that `replica` leaves. They forget it at once.
    pub(crate) fn goodbye(shards: usize, replica: &Replica) -> Bytes {
        Message::<M> { shards: shards as u64, from: replica.clone(), body: Body::Permdown }.encode().into()
    }

    /// Sends the changes since the last heartbeat. Without changes, sends a heartbeat only now and then.
    fn heartbeat(&mut self, state: &State<M>, output: &mut Output<M>) {
        let changes = state.section(state.replica(), self.sent);
        self.silent_periods += 1;
        if changes.is_none() && self.silent_periods < self.options.max_silent_periods {
            return;
        }
        // Also send a heartbeat in the period after a change: if this message gets lost, the others notice it soon.
        self.silent_periods = match changes {
            Some(_) => self.options.max_silent_periods - 1,
            None => 0,
        };
        self.sent = changes.as_ref().map_or(self.sent, |changes| changes.to);
        let clocks: Vec<_> = self.clocks(state).collect();
        let clock_bytes = clocks.iter().map(|(replica, _)| clock_bytes(replica)).sum();
        let parts = self.parts(state, changes.into_iter().collect(), clock_bytes, output);
        for (part, sections) in parts {
            let clocks = if part.is_last { clocks.clone() } else { Vec::new() };
            let heartbeat = Body::Heartbeat { part, clocks, sections };
            output.messages.push(self.message(To::All, state, heartbeat));
        }
    }

    /// How far this node has seen the replicas, for as many of them as fit into half a message.
    fn clocks(&self, state: &State<M>) -> impl Iterator<Item = (Replica, u64)> {
        let mut bytes = 0;
        let max = self.max_message_bytes / 2;
        state.clocks().map(|(replica, clock)| (replica.clone(), clock)).take_while(move |(replica, _)| {
            bytes += clock_bytes(replica);
            bytes <= max
        })
    }

    fn parts(
        &mut self,
        state: &State<M>,
        sections: Vec<Section<M>>,
        more_bytes: usize,
        output: &mut Output<M>,
    ) -> Vec<(Part, Vec<Section<M>>)> {
        let max_bytes = self.max_message_bytes.saturating_sub(head_bytes(state.replica()) + more_bytes);
        let (parts, left_out) = parts::split(sections, max_bytes);
        output.too_long += left_out;
        self.last_id += 1;
        let (id, last) = (self.last_id, parts.len() - 1);
        let numbered = parts.into_iter().enumerate();
        numbered.map(|(index, sections)| (Part { id, index: index as u64, is_last: index == last }, sections)).collect()
    }

    fn message(&self, to: To, state: &State<M>, body: Body<M>) -> (To, Bytes) {
        let message = Message { shards: self.shards, from: state.replica().clone(), body };
        (to, message.encode().into())
    }

    /// Requests changes that other nodes have seen and this node has not.
    fn request(&mut self, state: &State<M>, now: Duration, output: &mut Output<M>) {
        for (name, clocks) in self.peers.plan_requests(state, &self.options, now) {
            self.send_request(state, name, clocks, now, output);
        }
    }

    /// Asks a node for the changes after these clocks, unless it has not answered an earlier request yet.
    fn send_request(
        &mut self,
        state: &State<M>,
        name: Arc<str>,
        clocks: Vec<(Replica, u64)>,
        now: Duration,
        output: &mut Output<M>,
    ) {
        let Some(peer) = self.peers.get_mut(&name).filter(|peer| !peer.owes_answer()) else { return };
        self.last_id += 1;
        peer.expect_answer(self.last_id, now);
        output.messages.push(self.message(To::Node(name), state, Body::Request { id: self.last_id, clocks }));
    }

    /// Sends the changes after the requested clocks. These are only of replicas that the other node knows, because it
    /// requests no others.
    fn answer(
        &mut self,
        state: &State<M>,
        from: &Replica,
        id: u64,
        clocks: Vec<(Replica, u64)>,
        output: &mut Output<M>,
    ) {
        // Each replica is answered once, even if the request names it several times: a short request must not cause
        // many long answers.
        let mut asked = HashSet::new();
        let clocks = clocks.iter().filter(|(replica, _)| asked.insert(replica));
        let sections = clocks.filter_map(|(replica, since)| state.section(replica, *since)).collect();
        for (part, sections) in self.parts(state, sections, 0, output) {
            let answer = Body::Answer { vsn: from.vsn, part: Part { id, ..part }, sections };
            output.messages.push(self.message(To::Node(from.name.clone()), state, answer));
        }
    }
}

#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;

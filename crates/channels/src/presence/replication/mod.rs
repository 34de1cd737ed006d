//! Replicates the presences of one shard between nodes. This is a state machine: callers pass in the time
//! and the messages of other nodes, and get messages and diffs. This file does no IO.
//!
//! - **Heartbeats contain the changes.** Once a period, a node sends its changes to all other nodes. It adds its
//!   clocks: for each replica (one run of a node), the number up to which it has seen that replica's changes.
//! - **A node requests the changes that it has missed.** The clocks of the next heartbeat show that a message was lost.
//!   The node requests the changes from the replica that made them. If that replica does not answer, the node asks
//!   another node that has seen the changes.
//! - **A silent replica is first down, then forgotten.** A replica that sends a goodbye message is forgotten at once,
//!   and its late messages are ignored.
//!
//! This file has the periodic work and the messages that this node sends. The module `peers` keeps the state of the
//! other nodes.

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
pub(crate) use message::{MessageError, WireMeta};
use message::{MessagePart, ReplicationBody, ReplicationMessage, clock_bytes, head_bytes};
pub use options::{ReplicationOptions, ReplicationOptionsError};
use peers::PeerNodes;

use super::clock::Replica;
use super::delta::{Section, ShardDiff};
use super::state::PresenceSet;

/// The state machine that replicates one shard; see the [module](self). The caller counts all times from one fixed
/// moment before its first call.
#[derive(Debug)]
pub(crate) struct Replication<M> {
    options: ReplicationOptions,
    shards: u64,
    max_message_bytes: usize,
    peers: PeerNodes<M>,
    next_period: Duration,
    /// The clock value up to which this node has sent its own changes in heartbeats.
    sent: u64,
    /// The periods since the last heartbeat. It is also set higher, to make the next period send one.
    silent_periods: u32,
    /// The periods since this node has last looked for missed changes.
    sampled_periods: u32,
    /// The last id that this node has given to a request or to a message with parts.
    last_id: u64,
    /// The state of a new node's first exchange of presences with the other nodes.
    greeting: Option<Greeting>,
}

/// The receiver of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MessageTarget {
    All,
    Node(Arc<str>),
}

/// The result of a call of the state machine: messages that the caller must send, and a diff that it must publish.
#[derive(Debug)]
pub(crate) struct ReplicationOutput<M> {
    /// The messages for other nodes. The caller must send them in this order.
    pub(crate) messages: Vec<(MessageTarget, Bytes)>,
    /// The joins and leaves that the caller must publish to clients and trackers.
    pub(crate) diff: ShardDiff<M>,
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

impl MessageTarget {
    /// The name of the receiver; `None` for all nodes.
    pub(crate) fn node(&self) -> Option<&str> {
        match self {
            Self::All => None,
            Self::Node(name) => Some(name),
        }
    }
}

impl<M> ReplicationOutput<M> {
    fn new() -> Self {
        Self { messages: Vec::new(), diff: ShardDiff::default(), too_long: 0, is_goodbye: false }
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
        // Other nodes do not know this node yet. Starting `silent_periods` at its maximum makes the first timeout send
        // them a heartbeat, even without changes.
        let silent_periods = options.max_silent_periods;
        Self {
            options,
            shards: shards as u64,
            max_message_bytes,
            peers: PeerNodes::new(),
            next_period,
            sent: 0,
            silent_periods,
            sampled_periods: 0,
            last_id: 0,
            greeting: None,
        }
    }

    /// Follows the adapter's limit, which can change with each connection to the broker.
    pub(crate) fn set_max_message_bytes(&mut self, bytes: usize) {
        self.max_message_bytes = bytes;
    }

    /// When to call [`handle_timeout`](Self::handle_timeout).
    pub(crate) fn next_timeout(&self) -> Duration {
        self.next_period
    }

    /// Does the periodic work: finds silent nodes, sends a heartbeat, and requests missed changes. Call this when a
    /// broadcast period is over.
    pub(crate) fn handle_timeout(&mut self, state: &mut PresenceSet<M>, now: Duration) -> ReplicationOutput<M> {
        let mut output = ReplicationOutput::new();
        if now < self.next_period {
            return output;
        }
        // If this node itself was paused, it skips the missed periods, and does not count the pause as silence of the
        // other nodes.
        let slept = now - self.next_period;
        if slept > self.options.broadcast_period {
            self.peers.note_pause(slept);
        }
        self.next_period = now + self.options.broadcast_period;
        self.peers.detect_down(state, &self.options, now, &mut output.diff);
        self.heartbeat(state, &mut output);
        self.sampled_periods += 1;
        if self.sampled_periods >= options::CLOCK_SAMPLE_PERIODS {
            self.sampled_periods = 0;
            self.request(state, now, &mut output);
        }
        output
    }

    /// Handles a message of another node.
    pub(crate) fn handle_message(
        &mut self,
        state: &mut PresenceSet<M>,
        message: &[u8],
        now: Duration,
    ) -> Result<ReplicationOutput<M>, IgnoredMessage> {
        let ReplicationMessage { shards, from, body } = ReplicationMessage::decode(message)?;
        // `vsn` is the start time of a run. With this node's name and `vsn`, the message is its own, and is ignored.
        if from.name == state.replica().name {
            if from.vsn != state.replica().vsn {
                return Err(IgnoredMessage::SameName(from.name));
            }
            return Ok(ReplicationOutput::new());
        }
        if shards != self.shards {
            return Err(IgnoredMessage::Shards { node: from.name, theirs: shards, ours: self.shards });
        }
        let mut output = ReplicationOutput::new();
        // `Permdown` ("permanently down", as in Phoenix) is the goodbye message.
        if let ReplicationBody::Permdown = body {
            output.is_goodbye = true;
            self.peers.permdown(state, &from, now, &mut output.diff);
            return Ok(output);
        }
        let Some((peer, is_new)) = self.peers.note_sender(state, &from, now, &mut output.diff) else {
            return Ok(output);
        };
        if is_new {
            // The new peer may not know this node yet, so make the next period send a heartbeat.
            self.silent_periods = self.options.max_silent_periods;
        }
        match body {
            ReplicationBody::Heartbeat { part, clocks, sections } => {
                peer.handle_heartbeat(part, clocks, sections, state, &mut output.diff);
            }
            ReplicationBody::Request { id, clocks } => self.answer(state, &from, id, clocks, &mut output),
            ReplicationBody::Answer { vsn, part, sections } => {
                // Ignore an answer to an earlier run of this node.
                if vsn == state.replica().vsn {
                    peer.handle_answer(part, sections, now, state, &mut output.diff);
                }
            }
            ReplicationBody::Permdown => {}
        }
        self.request_if_greeting(state, &from, now, &mut output);
        Ok(output)
    }

    /// Sends this node's unsent changes now, without waiting for the next period, because the node is about to shut
    /// down.
    pub(crate) fn flush(&mut self, state: &PresenceSet<M>) -> ReplicationOutput<M> {
        let mut output = ReplicationOutput::new();
        if state.context(state.replica()) > Some(self.sent) {
            self.heartbeat(state, &mut output);
        }
        output
    }

    /// The time up to which this node has received all changes of all nodes that are up. `None` if this node may have
    /// missed some changes.
    pub(crate) fn complete_until(&self, state: &PresenceSet<M>, now: Duration) -> Option<Duration> {
        self.peers.complete_until(state, now)
    }

    /// The goodbye message, which announces that `replica` shuts down. The other nodes forget the replica as soon as
    /// they receive it.
    pub(crate) fn goodbye(shards: usize, replica: &Replica) -> Bytes {
        ReplicationMessage::<M> { shards: shards as u64, from: replica.clone(), body: ReplicationBody::Permdown }
            .encode()
            .into()
    }

    /// Sends the other nodes a heartbeat with the changes since the last one. Without changes, sends a heartbeat only
    /// once in `max_silent_periods`.
    fn heartbeat(&mut self, state: &PresenceSet<M>, output: &mut ReplicationOutput<M>) {
        let changes = state.section(state.replica(), self.sent);
        self.silent_periods += 1;
        if changes.is_none() && self.silent_periods < self.options.max_silent_periods {
            return;
        }
        // After a heartbeat with changes, send another one in the next period. If the first is lost, the second shows
        // the other nodes that they have missed changes.
        self.silent_periods = match changes {
            Some(_) => self.options.max_silent_periods - 1,
            None => 0,
        };
        if let Some(changes) = &changes {
            self.sent = changes.to;
        }

        let clocks: Vec<_> = self.clocks(state).collect();
        let clock_bytes = clocks.iter().map(|(replica, _)| clock_bytes(replica)).sum();
        let parts = self.parts(state, changes.into_iter().collect(), clock_bytes, output);
        for (part, sections) in parts {
            let clocks = if part.is_last { clocks.clone() } else { Vec::new() };
            let heartbeat = ReplicationBody::Heartbeat { part, clocks, sections };
            output.messages.push(self.message(MessageTarget::All, state, heartbeat));
        }
    }

    /// For each replica, the clock value up to which this node has seen its changes. Stops when the entries fill half a
    /// message.
    fn clocks(&self, state: &PresenceSet<M>) -> impl Iterator<Item = (Replica, u64)> {
        let mut bytes = 0;
        let max = self.max_message_bytes / 2;
        state.clocks().map(|(replica, clock)| (replica.clone(), clock)).take_while(move |(replica, _)| {
            bytes += clock_bytes(replica);
            bytes <= max
        })
    }

    /// Splits `sections` into numbered parts with a new id. Each part fits into a message that has `more_bytes` of
    /// other content. Presences that fit into no part are counted in `output.too_long`.
    fn parts(
        &mut self,
        state: &PresenceSet<M>,
        sections: Vec<Section<M>>,
        more_bytes: usize,
        output: &mut ReplicationOutput<M>,
    ) -> Vec<(MessagePart, Vec<Section<M>>)> {
        let max_bytes = self.max_message_bytes.saturating_sub(head_bytes(state.replica()) + more_bytes);
        let (parts, left_out) = parts::split(sections, max_bytes);
        output.too_long += left_out;
        self.last_id += 1;
        let id = self.last_id;
        let last = parts.len() - 1;
        let numbered = parts.into_iter().enumerate();
        numbered
            .map(|(index, sections)| (MessagePart { id, index: index as u64, is_last: index == last }, sections))
            .collect()
    }

    fn message(&self, to: MessageTarget, state: &PresenceSet<M>, body: ReplicationBody<M>) -> (MessageTarget, Bytes) {
        let message = ReplicationMessage { shards: self.shards, from: state.replica().clone(), body };
        (to, message.encode().into())
    }

    /// Requests changes that other nodes have seen and this node has not.
    fn request(&mut self, state: &PresenceSet<M>, now: Duration, output: &mut ReplicationOutput<M>) {
        for (name, clocks) in self.peers.plan_requests(state, &self.options, now) {
            self.send_request(state, name, clocks, now, output);
        }
    }

    /// Asks the node `name` for the changes of each replica in `clocks` after the given clock value. Does nothing while
    /// that node's answer to an earlier request is outstanding.
    fn send_request(
        &mut self,
        state: &PresenceSet<M>,
        name: Arc<str>,
        clocks: Vec<(Replica, u64)>,
        now: Duration,
        output: &mut ReplicationOutput<M>,
    ) {
        let Some(peer) = self.peers.get_mut(&name).filter(|peer| !peer.owes_answer()) else { return };
        self.last_id += 1;
        peer.expect_answer(self.last_id, now);
        let request = ReplicationBody::Request { id: self.last_id, clocks };
        output.messages.push(self.message(MessageTarget::Node(name), state, request));
    }

    /// Answers a request with the changes of each replica in `clocks` after the given clock value. The answer has no
    /// replica that the requesting node does not know, because that node names only replicas that it knows.
    fn answer(
        &mut self,
        state: &PresenceSet<M>,
        from: &Replica,
        id: u64,
        clocks: Vec<(Replica, u64)>,
        output: &mut ReplicationOutput<M>,
    ) {
        // Each replica is answered once, even if the request names it several times: a short request must not cause
        // many long answers.
        let mut asked = HashSet::new();
        let clocks = clocks.iter().filter(|(replica, _)| asked.insert(replica));
        let sections = clocks.filter_map(|(replica, since)| state.section(replica, *since)).collect();
        for (part, sections) in self.parts(state, sections, 0, output) {
            let answer = ReplicationBody::Answer { vsn: from.vsn, part: MessagePart { id, ..part }, sections };
            output.messages.push(self.message(MessageTarget::Node(from.name.clone()), state, answer));
        }
    }
}

#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;

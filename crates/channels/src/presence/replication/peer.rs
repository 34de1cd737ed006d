//! This node's record of one other node: whether it is up, which changes of each replica it has seen, and which
//! parts of its split heartbeat or answer must arrive next. This file does no IO.
//!
//! A *replica* is one run of a node, from its start to its end. Its *clock* counts its joins and leaves. A *section*
//! has the changes of one replica in a range of that clock.

use std::collections::BTreeMap;
use std::time::Duration;

use super::message::{MessagePart, WireMeta};
use super::options::{CLOCK_SAMPLE_PERIODS, ReplicationOptions};
use crate::presence::clock::Replica;
use crate::presence::delta::{Section, ShardDiff};
use crate::presence::state::PresenceSet;

/// The number of parts of one answer that may wait for earlier parts.
const MAX_EARLY: usize = 64;

/// One run of another node. If that node restarts, it gets a new `PeerNode`.
#[derive(Debug)]
pub(super) struct PeerNode<M> {
    pub(super) replica: Replica,
    pub(super) last_heard: Duration,
    pub(super) is_up: bool,
    /// Whether a request to this peer has just timed out. The next request then goes to another node, if there is one.
    pub(super) did_not_answer: bool,
    /// For each replica, the clock value up to which the peer has seen its changes, according to the peer's last
    /// heartbeat.
    clocks: Vec<(Replica, u64)>,
    /// When `clocks` arrived. Other messages show that the peer is alive, but not whether a change was lost.
    pub(super) clocks_at: Duration,
    heartbeat: ExpectedPart,
    pending: Option<PendingRequest<M>>,
    /// The number of requests in a row that the peer did not answer in time. Each doubles the timeout of the next
    /// request.
    missed: u32,
}

/// A request whose answer is not complete yet.
#[derive(Debug)]
struct PendingRequest<M> {
    parts: ExpectedPart,
    /// The parts of the answer that have arrived while an earlier part is missing, by their index.
    early: BTreeMap<u64, (MessagePart, Vec<Section<M>>)>,
    /// When the request was sent, or the last part arrived.
    since: Duration,
}

/// Which part of a peer's split heartbeat or answer must arrive next: the id that all its parts share, and the index of
/// the part.
#[derive(Debug, Default)]
struct ExpectedPart {
    id: u64,
    next: u64,
}

impl<M: WireMeta> PeerNode<M> {
    /// A peer that is not up yet.
    pub(super) fn new(replica: Replica, now: Duration) -> Self {
        Self {
            replica,
            last_heard: now,
            is_up: false,
            did_not_answer: false,
            clocks: Vec::new(),
            clocks_at: now,
            heartbeat: ExpectedPart::default(),
            pending: None,
            missed: 0,
        }
    }

    /// Marks the peer as down, and stops waiting for its answer to a request.
    pub(super) fn set_down(&mut self) {
        self.is_up = false;
        self.clocks.clear();
        self.pending = None;
    }

    /// Whether the peer is up, and has seen changes of `replica` after the clock value `seen`.
    pub(super) fn is_ahead(&self, replica: &Replica, seen: u64) -> bool {
        self.is_up && self.clocks.iter().any(|(other, clock)| other == replica && *clock > seen)
    }

    /// Whether the peer has sent a heartbeat since it came up, and `state` has all the peer's own changes up to its
    /// last heartbeat.
    pub(super) fn is_merged_into(&self, state: &PresenceSet<M>) -> bool {
        !self.clocks.is_empty() && !self.is_ahead(&self.replica, state.context(&self.replica).unwrap_or(0))
    }

    /// Whether the answer to a request is not complete yet.
    pub(super) fn owes_answer(&self) -> bool {
        self.pending.is_some()
    }

    /// Records that the request `id` is sent to the peer.
    pub(super) fn expect_answer(&mut self, id: u64, now: Duration) {
        self.pending = Some(PendingRequest { parts: ExpectedPart { id, next: 0 }, early: BTreeMap::new(), since: now });
    }

    /// Gives up a request whose answer is overdue. An answer is not overdue while its parts still arrive.
    pub(super) fn expire_request(&mut self, options: &ReplicationOptions, now: Duration) {
        let ReplicationOptions { broadcast_period, down_period, .. } = *options;
        let patience = broadcast_period * (CLOCK_SAMPLE_PERIODS + 1) * 2_u32.pow(self.missed.min(16));
        if self.pending.take_if(|pending| now.saturating_sub(pending.since) >= patience.min(down_period)).is_some() {
            self.did_not_answer = true;
            self.missed += 1;
        }
    }

    /// Merges the changes in one part of the peer's heartbeat into `state`, unless an earlier part is missing.
    pub(super) fn handle_heartbeat(
        &mut self,
        part: MessagePart,
        clocks: Vec<(Replica, u64)>,
        sections: Vec<Section<M>>,
        state: &mut PresenceSet<M>,
        diff: &mut ShardDiff<M>,
    ) {
        if part.is_last {
            self.clocks = clocks;
            self.clocks_at = self.last_heard;
        }
        if self.heartbeat.admit(part) && !merge(state, sections, diff) {
            self.heartbeat.refuse_rest();
        }
    }

    /// Merges a part of an answer, and then the following parts that have arrived early. If an earlier part is still
    /// missing, stores this part instead.
    pub(super) fn handle_answer(
        &mut self,
        part: MessagePart,
        sections: Vec<Section<M>>,
        now: Duration,
        state: &mut PresenceSet<M>,
        diff: &mut ShardDiff<M>,
    ) {
        let Some(pending) = self.pending.as_mut().filter(|pending| pending.parts.id == part.id) else {
            // This node no longer waits for this answer, but its first part is still valid. Later parts are not merged,
            // because an earlier part may be missing.
            if part.index == 0 {
                merge(state, sections, diff);
            }
            return;
        };
        pending.since = now;
        self.did_not_answer = false;
        self.missed = 0;
        if part.index > pending.parts.next && pending.early.len() < MAX_EARLY {
            pending.early.insert(part.index, (part, sections));
            return;
        }
        let mut next = Some((part, sections));
        while let Some((part, sections)) = next {
            // Ignore a part that was merged before, or an early part for which there was no space.
            if part.index != pending.parts.next {
                return;
            }
            let is_merged = merge(state, sections, diff);
            pending.parts.next += 1;
            // The request ends with its last part, or with a part that could not be merged. The missing changes are
            // then requested again later.
            if part.is_last || !is_merged {
                self.pending = None;
                return;
            }
            next = pending.early.remove(&pending.parts.next);
        }
    }
}

impl ExpectedPart {
    /// Whether this part of a split heartbeat may be merged. Accepts a first part, and the part that follows the last
    /// accepted one. Refuses all other parts, because an earlier part is missing.
    fn admit(&mut self, part: MessagePart) -> bool {
        let is_next = part.id == self.id && part.index == self.next;
        if part.index != 0 && !is_next {
            return false;
        }
        *self = Self { id: part.id, next: part.index + 1 };
        true
    }

    /// Makes `admit` refuse the remaining parts of the current heartbeat: none of them has the index 0.
    fn refuse_rest(&mut self) {
        self.next = 0;
    }
}

/// Merges the changes in `sections` in order, and stops at the first [`Section`] that `state` refuses. Returns whether
/// all were merged.
fn merge<M: WireMeta>(state: &mut PresenceSet<M>, sections: Vec<Section<M>>, diff: &mut ShardDiff<M>) -> bool {
    for section in sections {
        if !state.can_merge(&section) {
            return false;
        }
        diff.append(state.merge(section));
    }
    true
}

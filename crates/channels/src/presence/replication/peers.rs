//! The other nodes: which of them are up, which have left, and which of them to ask for missed changes.
//! This file does no IO.
//!
//! A *replica* is one run of a node, and its `vsn` is the time at which that run began. Its *clock* counts its joins
//! and leaves. As in Phoenix, *permdown* means "permanently down": the replica and its presences are forgotten.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use super::message::WireMeta;
use super::options::ReplicationOptions;
use super::peer::PeerNode;
use crate::presence::clock::Replica;
use crate::presence::delta::ShardDiff;
use crate::presence::state::PresenceSet;

/// The most nodes that are remembered after their goodbye message, so that their late messages can be ignored.
const MAX_DEPARTED: usize = 1_000;

/// The other nodes, by name. A method with a `diff` argument appends to it the presences that join or leave because a
/// node is up, down or forgotten.
#[derive(Debug)]
pub(super) struct PeerNodes<M> {
    known: BTreeMap<Arc<str>, PeerNode<M>>,
    /// The nodes that have sent a goodbye message, by name. Late messages from their ended runs are ignored.
    departed: HashMap<Arc<str>, Goodbye>,
}

#[derive(Debug)]
struct Goodbye {
    /// The `vsn` of the latest run that has ended.
    vsn: u64,
    arrived_at: Duration,
}

/// A replica of whose changes another node has seen more than this node.
struct MissedChanges {
    replica: Replica,
    /// The clock value up to which this node has seen the replica's changes.
    seen: u64,
}

impl<M: WireMeta> PeerNodes<M> {
    pub(super) fn new() -> Self {
        Self { known: BTreeMap::new(), departed: HashMap::new() }
    }

    pub(super) fn get_mut(&mut self, name: &str) -> Option<&mut PeerNode<M>> {
        self.known.get_mut(name)
    }

    /// Whether the answers to all requests are complete.
    pub(super) fn have_answered(&self) -> bool {
        !self.known.values().any(PeerNode::owes_answer)
    }

    /// See [`Replication::complete_until`](super::Replication::complete_until).
    pub(super) fn complete_until(&self, state: &PresenceSet<M>, now: Duration) -> Option<Duration> {
        let mut until = now;
        for peer in self.known.values().filter(|peer| peer.is_up) {
            if !peer.is_merged_into(state) {
                return None;
            }
            until = until.min(peer.clocks_at);
        }
        Some(until)
    }

    /// Records that this node itself did not run for the time `pause`. That time does not count as silence of the other
    /// nodes.
    pub(super) fn note_pause(&mut self, pause: Duration) {
        for peer in self.known.values_mut() {
            peer.last_heard += pause;
        }
    }

    /// Records that `from`, the sender of a message, is alive. Returns its peer, and whether the peer is new. Returns
    /// `None` if that run of the node has ended: its messages are ignored.
    pub(super) fn note_sender(
        &mut self,
        state: &mut PresenceSet<M>,
        from: &Replica,
        now: Duration,
        diff: &mut ShardDiff<M>,
    ) -> Option<(&mut PeerNode<M>, bool)> {
        if self.departed.get(&from.name).is_some_and(|goodbye| from.vsn <= goodbye.vsn) {
            return None;
        }
        if let Some(peer) = self.known.get(&from.name)
            && peer.replica.vsn != from.vsn
        {
            // The message is from another run of a known node, and the run with the later start time wins. But the
            // node's system clock may have been set back, so a run with an earlier start time wins once the known run
            // is down.
            if from.vsn < peer.replica.vsn && peer.is_up {
                return None;
            }
            diff.append(state.replica_permdown(&peer.replica));
            self.known.remove(&from.name);
        }
        let is_new = !self.known.contains_key(&from.name);
        let peer = self.known.entry(from.name.clone()).or_insert_with(|| PeerNode::new(from.clone(), now));
        peer.last_heard = now;
        if !peer.is_up {
            peer.is_up = true;
            diff.append(state.replica_up(from));
        }
        Some((peer, is_new))
    }

    /// Handles the goodbye message of `from`. Forgets the known run of that node, unless it is a later run, and
    /// remembers the goodbye so that late messages are ignored.
    pub(super) fn permdown(
        &mut self,
        state: &mut PresenceSet<M>,
        from: &Replica,
        now: Duration,
        diff: &mut ShardDiff<M>,
    ) {
        if self.known.get(&from.name).is_some_and(|peer| peer.replica.vsn <= from.vsn) {
            let peer = self.known.remove(&from.name).expect("it is there");
            diff.append(state.replica_permdown(&peer.replica));
        }

        let goodbye = self.departed.entry(from.name.clone()).or_insert(Goodbye { vsn: from.vsn, arrived_at: now });
        goodbye.vsn = goodbye.vsn.max(from.vsn);
        goodbye.arrived_at = now;
        if self.departed.len() > MAX_DEPARTED
            && let Some((oldest, _)) = self.departed.iter().min_by_key(|(_, goodbye)| goodbye.arrived_at)
        {
            let oldest = oldest.clone();
            self.departed.remove(&oldest);
        }
    }

    /// Marks silent peers as down, and forgets those that stay silent.
    pub(super) fn detect_down(
        &mut self,
        state: &mut PresenceSet<M>,
        options: &ReplicationOptions,
        now: Duration,
        diff: &mut ShardDiff<M>,
    ) {
        let ReplicationOptions { down_period, permdown_period, .. } = *options;
        self.known.retain(|_, peer| {
            let silence = now.saturating_sub(peer.last_heard);
            if silence > permdown_period {
                diff.append(state.replica_permdown(&peer.replica));
                return false;
            }
            if silence > down_period && peer.is_up {
                peer.set_down();
                diff.append(state.replica_down(&peer.replica));
            }
            true
        });
        self.departed.retain(|_, goodbye| now.saturating_sub(goodbye.arrived_at) <= down_period);
    }

    /// Returns the nodes to ask for changes that this node has missed. Each comes with the replicas to ask about, and
    /// the clock value up to which this node has seen each replica.
    pub(super) fn plan_requests(
        &mut self,
        state: &PresenceSet<M>,
        options: &ReplicationOptions,
        now: Duration,
    ) -> BTreeMap<Arc<str>, Vec<(Replica, u64)>> {
        for peer in self.known.values_mut() {
            peer.expire_request(options, now);
        }
        let mut wanted = BTreeMap::<Arc<str>, Vec<(Replica, u64)>>::new();
        for MissedChanges { replica, seen } in self.missed_changes(state) {
            let source = self.node_to_ask(&replica, seen).clone();
            wanted.entry(source).or_default().push((replica, seen));
        }
        // A peer that did not answer may be asked again next time.
        for peer in self.known.values_mut() {
            peer.did_not_answer = false;
        }
        wanted
    }

    /// Finds the changes that this node has missed, of the replicas that are up.
    fn missed_changes(&self, state: &PresenceSet<M>) -> Vec<MissedChanges> {
        let mut missed = Vec::new();
        for peer in self.known.values().filter(|peer| peer.is_up) {
            if let Some(seen) = state.context(&peer.replica)
                && self.ahead(&peer.replica, seen).next().is_some()
            {
                missed.push(MissedChanges { replica: peer.replica.clone(), seen });
            }
        }
        missed
    }

    /// The name of the node to ask for the changes of `replica` after the clock value `seen`.
    fn node_to_ask<'a>(&'a self, replica: &'a Replica, seen: u64) -> &'a Arc<str> {
        let candidates = || self.ahead(replica, seen).filter(|peer| !peer.did_not_answer);
        // Prefer the node that has made the changes, because only that node can send just the missing ones.
        if candidates().any(|peer| peer.replica.name == replica.name) {
            return &replica.name;
        }
        // That node did not answer, or only other nodes have reported the changes. Ask it only as a last resort.
        match candidates().next() {
            Some(other) => &other.replica.name,
            None => &replica.name,
        }
    }

    /// The peers that have seen changes of `replica` after the clock value `seen`.
    fn ahead(&self, replica: &Replica, seen: u64) -> impl Iterator<Item = &PeerNode<M>> {
        self.known.values().filter(move |peer| peer.is_ahead(replica, seen))
    }
}

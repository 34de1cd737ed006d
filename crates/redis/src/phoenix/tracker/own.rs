//! This node as a replica of the Tracker: its entries, and the messages that it sends. This file does no IO.
//!
//! Every heartbeat and every answer describes only this replica, in each of the Tracker's fields `clocks`, `context`
//! and `clouds`. So Phoenix asks this node only for its own entries, one answer is enough, and no message can remove an
//! entry of another replica.

use std::collections::{BTreeMap, HashMap};

use wingbeat_channels::hooks::{SharedChanges, SharedPresence};
use wingbeat_token::hooks::etf::{Term, encode};

use super::AtomKeys;
use super::convert::{self, SkippedPresence};
use super::message::{MAP_SET, STATE, TrackerReplica};

/// The limit for all entries of this node together, as encoded. They travel in one packet, and by default Redis
/// disconnects a subscriber that is 32 MiB behind.
pub(super) const MAX_STATE_BYTES: usize = 16 << 20;

/// The Erlang node name in the pids of this node's entries. All Wingbeat nodes use the same name, because Phoenix keeps
/// each atom in memory for ever.
const PID_NODE: &str = "wingbeat@invalid";
const NEW_PID_TAG: u8 = 88;

/// A counter value that no replica ever reaches. A Tracker has no delta for a request with this value, so it answers
/// with its whole state.
const HIGHEST_COUNTER: u64 = 1 << 62;

/// This node's presences in the form of Phoenix's Tracker. It builds the messages that this node sends to the Trackers
/// of other nodes.
#[derive(Debug)]
pub(super) struct OwnReplica {
    replica: TrackerReplica,
    atom_keys: AtomKeys,
    /// Distinguishes the pids of this replica from those of other Wingbeat nodes.
    creation: u32,
    counter: u64,
    /// Each presence as an encoded term, by the value that `counter` had when the presence was added.
    values: BTreeMap<u64, Vec<u8>>,
    /// For the id of each presence, its key in `values`.
    counters: HashMap<u64, u64>,
    tag_bytes: usize,
    bytes: usize,
}

impl OwnReplica {
    pub(super) fn new(replica: TrackerReplica, atom_keys: AtomKeys, random: u32) -> Self {
        let tag_bytes = encode(&tag(&replica, HIGHEST_COUNTER)).len();
        let values = BTreeMap::new();
        let counters = HashMap::new();
        // Erlang reserves the value 0 for the field `creation` of a pid.
        Self { replica, atom_keys, creation: random.max(1), counter: 0, values, counters, tag_bytes, bytes: 0 }
    }

    pub(super) fn replica(&self) -> &TrackerReplica {
        &self.replica
    }

    /// Whether this node has ever had a presence to share.
    pub(super) fn has_changed(&self) -> bool {
        self.counter > 0
    }

    /// Applies joins and leaves of this node, and returns the Tracker heartbeat that carries them to Phoenix. `None` if
    /// nothing has changed for Phoenix.
    pub(super) fn change(&mut self, changes: SharedChanges, left_out: &mut Vec<SkippedPresence>) -> Option<Term> {
        let from = self.counter;
        let removed: Vec<u64> = changes.leaves.iter().filter_map(|id| self.counters.remove(id)).collect();
        for counter in &removed {
            self.bytes -= self.values.remove(counter).map_or(0, |value| self.tag_bytes + value.len());
        }
        // If presences were removed, the counter advances by one, although no presence gets that value. A Tracker that
        // misses this message then notices that its copy of the counter is behind, and asks for this node's state.
        if !removed.is_empty() {
            self.counter += 1;
        }
        for (id, presence) in changes.joins {
            if let Err(reason) = self.join(id, &presence) {
                left_out.push(SkippedPresence::new(&presence.topic, reason));
            }
        }
        if self.counter == from {
            return None;
        }
        let tags = removed.into_iter().chain(from + 1..=self.counter);
        let tags = tags.map(|counter| (tag(&self.replica, counter), Term::List(Vec::new())));
        let cloud = Term::structure(MAP_SET, [("map", Term::Map(tags.collect()))]);
        let delta = self.state(
            "delta",
            [
                ("context", Term::Map(Vec::new())),
                ("clouds", Term::Map(vec![(replica(&self.replica), cloud)])),
                ("values", self.values_after(from)),
                ("range", Term::Tuple(vec![context(&self.replica, from), context(&self.replica, self.counter)])),
            ],
        );
        Some(self.heartbeat_with(delta))
    }

    fn join(&mut self, id: u64, presence: &SharedPresence) -> Result<(), String> {
        let [topic, key, meta] = convert::to_terms(presence, &self.atom_keys)?;
        let counter = self.counter + 1;
        let mut value = encode(&Term::Tuple(vec![self.pid(counter), topic, key, meta]));
        // `encode` begins with a version byte, which belongs only at the start of a whole packet.
        value.remove(0);
        let bytes = self.bytes + self.tag_bytes + value.len();
        if bytes > MAX_STATE_BYTES {
            return Err(format!("the presences of this node take more than {MAX_STATE_BYTES} bytes"));
        }
        value.shrink_to_fit();
        self.counter = counter;
        self.bytes = bytes;
        self.values.insert(counter, value);
        self.counters.insert(id, counter);
        Ok(())
    }

    /// Builds the pid of the entry with this `counter`. Each entry needs its own pid, because Phoenix keeps only one
    /// entry for each topic, pid and key. The counter is split into 15 and 13 bits, which is all that old versions of
    /// Erlang accept in a pid's two numbers.
    fn pid(&self, counter: u64) -> Term {
        let numbers = [(counter & 0x7FFF) as u32, (counter >> 15 & 0x1FFF) as u32, self.creation];
        let mut pid = encode(&Term::atom(PID_NODE));
        pid[0] = NEW_PID_TAG;
        pid.extend(numbers.into_iter().flat_map(u32::to_be_bytes));
        Term::Opaque(pid)
    }

    /// Builds a Tracker heartbeat that carries no changes of presences.
    pub(super) fn heartbeat(&self) -> Term {
        self.heartbeat_with(Term::atom("empty"))
    }

    fn heartbeat_with(&self, delta: Term) -> Term {
        let clocks = self.clocks(context(&self.replica, self.counter));
        message("heartbeat", [replica(&self.replica), delta, clocks])
    }

    /// Asks for all entries of `peer`.
    pub(super) fn request(&self, peer: &TrackerReplica) -> Term {
        self.request_with(context(peer, HIGHEST_COUNTER))
    }

    /// Builds a probe: a request that asks for no entries. Each Tracker that gets it answers at once, with its name and
    /// incarnation.
    pub(super) fn probe(&self) -> Term {
        self.request_with(Term::Map(Vec::new()))
    }

    fn request_with(&self, context: Term) -> Term {
        message("transfer_req", [Term::Integer(0), replica(&self.replica), self.clocks(context)])
    }

    /// Builds the answer to the request with this `reference`, with all presences of this node.
    pub(super) fn answer(&self, reference: Term) -> Term {
        self.answer_with(reference, context(&self.replica, self.counter), self.values_after(0))
    }

    /// Builds the answer to a request that does not ask for this node's presences.
    pub(super) fn empty_answer(&self, reference: Term) -> Term {
        self.answer_with(reference, Term::Map(Vec::new()), Term::Map(Vec::new()))
    }

    fn answer_with(&self, reference: Term, context: Term, values: Term) -> Term {
        let empty = || Term::Map(Vec::new());
        let range = Term::Tuple(vec![empty(), empty()]);
        let fields = [("context", context), ("clouds", empty()), ("values", Term::atom("nil")), ("range", range)];
        let state = Term::Tuple(vec![self.state("normal", fields), values]);
        message("transfer_ack", [reference, replica(&self.replica), state])
    }

    pub(super) fn goodbye(&self) -> Term {
        message("graceful_permdown", [replica(&self.replica)])
    }

    fn clocks(&self, context: Term) -> Term {
        Term::Tuple(vec![replica(&self.replica), context])
    }

    fn values_after(&self, counter: u64) -> Term {
        let values = self.values.range(counter + 1..);
        Term::Map(values.map(|(counter, value)| (tag(&self.replica, *counter), Term::Opaque(value.clone()))).collect())
    }

    fn state(&self, mode: &str, fields: [(&'static str, Term); 4]) -> Term {
        let [context, clouds, values, range] = fields;
        let replica = ("replica", replica(&self.replica));
        let mode = ("mode", Term::atom(mode));
        let pids = ("pids", Term::atom("nil"));
        let delta = ("delta", Term::atom("unset"));
        let replicas = ("replicas", Term::Map(Vec::new()));
        Term::structure(STATE, [replica, mode, context, clouds, values, range, pids, delta, replicas])
    }
}

fn message<const N: usize>(kind: &str, elements: [Term; N]) -> Term {
    Term::Tuple([Term::atom("pub"), Term::atom(kind)].into_iter().chain(elements).collect())
}

fn replica(replica: &TrackerReplica) -> Term {
    Term::Tuple(vec![replica.name.clone(), Term::Integer(replica.incarnation)])
}

fn tag(of: &TrackerReplica, counter: u64) -> Term {
    Term::Tuple(vec![replica(of), Term::Integer(counter.into())])
}

fn context(of: &TrackerReplica, counter: u64) -> Term {
    Term::Map(vec![(replica(of), Term::Integer(counter.into()))])
}

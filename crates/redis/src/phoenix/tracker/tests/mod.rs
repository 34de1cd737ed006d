//! Tests of `TrackerMachine`: with packets that real Phoenix nodes have sent, and with a model of their Tracker.

mod model;
mod pace;
mod recorded;
mod rules;
mod schedules;

use std::collections::BTreeMap;
use std::time::Duration;

use wingbeat_channels::hooks::{SharedChanges, SharedPresence};
use wingbeat_token::hooks::etf::{Limits, Reader, Term, encode};

use super::AtomKeys;
use super::machine::{TrackerDestination, TrackerMachine, TrackerOutput, TrackerWarning};
use super::message::TrackerReplica;
use crate::phoenix::format::StructFields;

/// A Wingbeat node for tests: its `TrackerMachine`, with the presences, messages and warnings that the machine has
/// returned.
struct TestReplica {
    machine: TrackerMachine,
    now: Duration,
    /// The changes of this node's presences that the machine has not taken yet.
    changes: SharedChanges,
    listed: BTreeMap<u64, SharedPresence>,
    sent: Vec<(TrackerDestination, Term)>,
    warnings: Vec<TrackerWarning>,
}

impl TestReplica {
    fn new(name: &str, incarnation: i128) -> Self {
        let structs = StructFields::from([("Elixir.User".into(), vec!["id".into()])]);
        let machine = TrackerMachine::new(
            TrackerReplica { name: Term::text(name), incarnation },
            structs,
            AtomKeys::default(),
            incarnation as u32,
        );
        let (changes, listed) = (SharedChanges::default(), BTreeMap::new());
        Self { machine, now: Duration::ZERO, changes, listed, sent: Vec::new(), warnings: Vec::new() }
    }

    fn connect(&mut self) {
        let output = self.machine.handle_connected(self.now);
        self.carry_out(output);
    }

    fn tick(&mut self, elapsed: Duration) {
        self.now += elapsed;
        let output = self.machine.handle_tick(self.now, || std::mem::take(&mut self.changes));
        self.carry_out(output);
    }

    fn receive(&mut self, message: &Term) {
        self.receive_on(0, &encode(message)[1..]);
    }

    fn receive_on(&mut self, shard: u32, message: &[u8]) {
        let output = self.machine.handle_message(shard, message, self.now);
        self.carry_out(output);
    }

    fn carry_out(&mut self, output: TrackerOutput) {
        for id in output.changes.leaves {
            assert!(self.listed.remove(&id).is_some(), "only a listed presence leaves");
        }
        for (id, presence) in output.changes.joins {
            assert!(self.listed.insert(id, presence).is_none(), "an id is used once");
        }
        self.sent.extend(output.messages.into_iter().map(|(to, message)| (to, decode(&encode(&message)[1..]))));
        self.warnings.extend(output.warnings);
    }

    /// The key of each listed presence, in order.
    fn keys(&self) -> Vec<String> {
        let mut keys = Vec::from_iter(self.listed.values().map(|presence| presence.key.to_string()));
        keys.sort();
        keys
    }
}

fn presence(key: &str, json: &str) -> SharedPresence {
    SharedPresence { topic: "t".into(), key: key.into(), phx_ref: key.into(), phx_ref_prev: None, json: json.into() }
}

fn decode(bytes: &[u8]) -> Term {
    Reader::new(bytes, Limits { max_depth: 300, max_terms: usize::MAX, keeps_all: true }).term().expect("a term")
}

fn items(term: &Term) -> &[Term] {
    let Term::Tuple(items) = term else { panic!("expected a tuple, got {term:?}") };
    items
}

/// Returns the kind of a Tracker's message, such as `heartbeat` or `transfer_req`.
fn kind(message: &Term) -> &str {
    items(message)[1].as_atom().expect("a message has a kind")
}

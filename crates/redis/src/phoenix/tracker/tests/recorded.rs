//! Tests with recorded packets: from real Trackers of Phoenix, and from a replica that those Trackers have accepted.

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{Config, RngSeed};
use serde_json::{Value, json};
use wingbeat_channels::hooks::{SharedChanges, SharedPresence};
use wingbeat_token::hooks::etf::{Term, encode};

use super::super::message::{TrackerMessage, TrackerReplica};
use super::super::own::OwnReplica;
use super::{TestReplica, TrackerWarning, decode, items};
use crate::phoenix::format::{PhoenixPacket, open};

/// A recorded message of a Tracker, and the diffs that a client of Phoenix got in the same step of the recording.
struct Recorded {
    name: String,
    message: Vec<u8>,
    diffs: Vec<Value>,
}

static RECORDED: std::sync::LazyLock<Vec<Recorded>> = std::sync::LazyLock::new(|| {
    let file: Value = serde_json::from_str(include_str!("../../../../tests/phoenix/packets.json")).unwrap();
    let read = |vector: &Value| {
        let (name, hex) = (vector["name"].as_str()?, vector["hex"].as_str()?);
        let frames = vector["v2_client_received_during_step"].as_array()?.iter();
        let frames = frames.map(|frame| serde_json::from_str::<Value>(frame["text"].as_str().unwrap()).unwrap());
        let diffs = frames.filter(|frame| frame[3] == "presence_diff").map(|frame| frame[4].clone()).collect();
        let bytes =
            Vec::from_iter((0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()));
        let message = PhoenixPacket::read(&open(&bytes, usize::MAX).unwrap()).unwrap().message.to_vec();
        Some(Recorded { name: name.into(), message, diffs })
    };
    let is_of_tracker =
        |vector: &&Value| ["tracker_", "replica_"].iter().any(|it| vector["name"].as_str().unwrap().starts_with(it));
    file["vectors"].as_array().unwrap().iter().filter(is_of_tracker).map(|vector| read(vector).unwrap()).collect()
});

fn recorded(name: &str) -> &'static [u8] {
    &RECORDED.iter().find(|recorded| recorded.name == name).expect("it was recorded").message
}

fn listed<'a>(presences: impl Iterator<Item = (&'a u64, &'a SharedPresence)>) -> Value {
    let listed = presences.map(|(_, presence)| {
        let mut meta: Value = serde_json::from_str(&presence.json).unwrap();
        meta["phx_ref"] = presence.phx_ref.clone().into();
        if let Some(prev) = &presence.phx_ref_prev {
            meta["phx_ref_prev"] = prev.clone().into();
        }
        (presence.key.to_string(), json!({ "metas": [meta] }))
    });
    Value::Object(listed.collect())
}

#[test]
fn the_recorded_packets_give_the_diffs_that_the_client_of_phoenix_got() {
    let (mut node, mut diffs) = (TestReplica::new("wingbeat:default:w", 1), 0);
    for Recorded { name, message, diffs: expected } in RECORDED.iter() {
        let before = node.listed.clone();
        node.receive_on(0, message);
        let joins = listed(node.listed.iter().filter(|(id, _)| !before.contains_key(id)));
        let leaves = listed(before.iter().filter(|(id, _)| !node.listed.contains_key(id)));
        if before != node.listed {
            assert_eq!(expected, &[json!({ "joins": joins, "leaves": leaves })], "{name}");
            diffs += 1;
        }
    }
    assert_eq!((diffs, node.keys(), node.warnings), (9, vec!["bob".into()], vec![]));
}

/// Normalizes a term for a comparison. It removes the differences that have no meaning: the order in maps, pids, and
/// whether the key `status` is an atom or a string.
fn normal(term: &Term) -> Term {
    match term {
        Term::Opaque(_) => Term::atom("pid"),
        Term::Atom(name) if name == "status" => Term::text(name),
        Term::Tuple(items) => Term::Tuple(items.iter().map(normal).collect()),
        Term::Map(pairs) => {
            let mut pairs = Vec::from_iter(pairs.iter().map(|(key, value)| (normal(key), normal(value))));
            pairs.sort_by_key(|(key, _)| format!("{key:?}"));
            Term::Map(pairs)
        }
        other => other.clone(),
    }
}

#[test]
fn this_node_sends_the_terms_that_phoenix_sends_for_the_same_changes() {
    let started = decode(recorded("tracker_start.1.heartbeat_empty"));
    let [name, Term::Integer(incarnation)] = items(&items(&started)[2]) else { panic!("a replica") };
    let mut own = OwnReplica::new(
        TrackerReplica { name: name.clone(), incarnation: *incarnation },
        super::AtomKeys::default(),
        1,
    );
    assert_eq!(own.heartbeat(), started);

    let mut phoenix = TestReplica::new("wingbeat:default:w", 1);
    for (id, name) in
        (1..).zip(["tracker_track.1.heartbeat", "tracker_update.1.heartbeat", "tracker_untrack.1.heartbeat"])
    {
        phoenix.receive_on(0, recorded(name));
        let joins = phoenix.listed.values().map(|presence| (id, presence.clone())).collect();
        let ours = own.change(SharedChanges { joins, leaves: vec![id - 1] }, &mut Vec::new()).unwrap();
        let (ours, theirs) = (decode(&encode(&ours)[1..]), decode(recorded(name)));
        // Compares only the part of the two heartbeats that has the changes of presences. Their vector clocks differ,
        // because the recorded one also names the second Phoenix node.
        assert_eq!(normal(&items(&ours)[3]), normal(&items(&theirs)[3]), "{name}");
    }
}

proptest! {
    #![proptest_config(Config {
        cases: 3_000, rng_seed: RngSeed::Fixed(34), failure_persistence: None, ..Config::default()
    })]

    #[test]
    fn a_damaged_message_is_read_or_switches_presence_off(
        which in any::<Index>(),
        damages in prop::collection::vec((any::<Index>(), any::<u8>()), 1..4),
        length in prop::option::weighted(0.1, any::<Index>()),
    ) {
        let mut message = which.get(&RECORDED).message.clone();
        for (at, byte) in damages {
            *at.get_mut(&mut message) = byte;
        }
        message.truncate(length.map_or(usize::MAX, |length| length.index(message.len())));
        let mut node = TestReplica::new("wingbeat:default:w", 1);
        node.receive_on(0, recorded("tracker_track.1.heartbeat"));
        node.receive_on(0, &message);
        let is_unknown = TrackerMessage::read(&message, &TrackerReplica { name: Term::text("w"), incarnation: 1 }).is_err();
        prop_assert!(is_unknown || length.is_none(), "a message that ends too early is unknown");
        prop_assert_eq!(is_unknown, matches!(node.warnings[..], [TrackerWarning::Off(_)]));
        prop_assert!(!is_unknown || node.listed.is_empty());
    }
}

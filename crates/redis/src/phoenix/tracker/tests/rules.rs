//! One test for each rule of `TrackerMachine`.

use std::mem::take;
use std::time::Duration;

use wingbeat_token::hooks::etf::{Term, encode};

use super::super::convert::SkippedPresence;
use super::super::machine::MAX_PEERS;
use super::super::own::MAX_STATE_BYTES;
use super::super::warnings::WarningThrottle;
use super::model::{ModelTracker, PERIOD};
use super::{TestReplica, TrackerDestination, TrackerWarning, kind, presence};

const SECOND: Duration = Duration::from_secs(1);

/// Delivers messages in both directions until there are none, without time passing.
fn exchange(node: &mut TestReplica, phoenix: &mut ModelTracker) {
    while !node.sent.is_empty() || !phoenix.sent.is_empty() {
        take(&mut node.sent)
            .iter()
            .filter(|(to, _)| *to != TrackerDestination::SecondShard)
            .for_each(|(_, it)| phoenix.receive(it));
        take(&mut phoenix.sent).iter().for_each(|(_, message)| node.receive(message));
    }
}

/// A node that has started beside a Phoenix node with the user `ann`.
pub(super) fn pair() -> (TestReplica, ModelTracker) {
    let (mut node, mut phoenix) = (TestReplica::new("wingbeat:default:w", 5), ModelTracker::new("a", 5));
    phoenix.track("ann");
    phoenix.tick();
    phoenix.sent.clear();
    node.connect();
    exchange(&mut node, &mut phoenix);
    (node, phoenix)
}

pub(super) fn count(node: &TestReplica, wanted: &str) -> usize {
    node.sent.iter().filter(|(_, message)| kind(message) == wanted).count()
}

fn reasons(node: &TestReplica) -> Vec<&str> {
    let reasons = node.warnings.iter().map(|warning| match warning {
        TrackerWarning::NotListed(left_out) | TrackerWarning::NotSent(left_out) => left_out.reason.as_str(),
        TrackerWarning::Off(reason) => reason,
        other => panic!("{other:?}"),
    });
    reasons.collect()
}

#[test]
fn a_node_that_starts_gets_the_users_of_the_other_side_without_a_wait() {
    let (mut node, _) = pair();
    assert_eq!(node.keys(), ["ann"]);
    node.changes.joins.push((1, presence("wes", "{}")));
    node.tick(SECOND);
    node.sent.clear();
    let mut late = ModelTracker::new("b", 1);
    late.tick();
    exchange(&mut node, &mut late);
    assert_eq!(late.keys(), ["wes"]);
}

#[test]
fn a_lost_delta_is_repaired_in_both_directions() {
    let (mut node, mut phoenix) = pair();
    phoenix.untrack("ann");
    node.changes.joins.push((1, presence("wes", "{}")));
    phoenix.tick();
    node.tick(PERIOD);
    phoenix.sent.clear();
    node.sent.clear();
    phoenix.track("bob");
    for _ in 0..3 {
        phoenix.tick();
        node.tick(PERIOD);
        exchange(&mut node, &mut phoenix);
        assert_eq!(node.keys(), ["bob"]);
    }
    assert_eq!(phoenix.keys(), ["bob", "wes"]);
}

#[test]
fn a_new_connection_asks_for_the_changes_of_the_outage() {
    let (mut node, mut phoenix) = pair();
    phoenix.untrack("ann");
    phoenix.tick();
    phoenix.sent.clear();
    node.connect();
    exchange(&mut node, &mut phoenix);
    assert_eq!(node.keys(), [""; 0]);
}

#[test]
fn a_silent_node_leaves_after_30_seconds_unless_it_answers_probes() {
    let (mut node, mut phoenix) = pair();
    for _ in 0..100 {
        node.tick(SECOND);
        exchange(&mut node, &mut phoenix);
        assert_eq!(node.keys(), ["ann"]);
    }
    (0..29).for_each(|_| node.tick(SECOND));
    assert_eq!(node.keys(), ["ann"]);
    node.tick(SECOND);
    assert_eq!(node.keys(), [""; 0]);
}

#[test]
fn a_pause_of_this_node_removes_nobody() {
    let (mut node, mut phoenix) = pair();
    node.tick(100 * SECOND);
    node.tick(SECOND);
    assert_eq!(node.keys(), ["ann"]);
    exchange(&mut node, &mut phoenix);
}

#[test]
fn a_later_run_of_a_node_replaces_it_at_once_and_an_earlier_one_after_a_silence() {
    for (incarnation, silence, expected) in [(6, 0, "bob"), (4, 0, "ann"), (4, 20, "bob")] {
        let (mut node, _) = pair();
        let mut restarted = ModelTracker::new("a", incarnation);
        restarted.track("bob");
        restarted.tick();
        node.tick(silence * SECOND);
        node.receive(&restarted.sent[0].1);
        assert_eq!(node.keys(), [expected], "{incarnation} after {silence} s");
    }
}

#[test]
fn an_unknown_message_switches_presence_off_with_one_warning() {
    let (mut node, mut phoenix) = pair();
    let unknown = Term::Tuple(vec![Term::atom("pub"), Term::atom("gossip"), Term::text("secret")]);
    node.receive(&unknown);
    node.receive(&unknown);
    phoenix.track("bob");
    phoenix.tick();
    exchange(&mut node, &mut phoenix);
    node.tick(100 * SECOND);
    let expected = "a message of its Tracker has an unknown format: expected a heartbeat, transfer_req, transfer_ack \
                    or graceful_permdown, got the atom \"gossip\"";
    assert_eq!(reasons(&node), [expected]);
    assert!(node.listed.is_empty() && node.sent.is_empty());
}

#[test]
fn a_second_shard_switches_presence_off_but_the_probe_of_another_cluster_does_not() {
    let ((mut node, mut phoenix), mut other) = (pair(), TestReplica::new("wingbeat:other:w", 1));
    other.connect();
    let (_, probe) = other.sent.iter().find(|(to, _)| *to == TrackerDestination::SecondShard).unwrap();
    node.receive_on(1, &encode(probe)[1..]);
    assert_eq!(node.keys(), ["ann"]);
    phoenix.receive(probe);
    node.receive_on(1, &encode(&phoenix.sent[0].1)[1..]);
    assert_eq!(reasons(&node), ["expected a Tracker with pool_size 1, but node \"a\" has shard 1"]);
    assert_eq!(node.keys(), [""; 0]);
}

#[test]
fn two_clusters_share_their_presences_with_each_other() {
    let [mut one, mut other] = ["wingbeat:one:w", "wingbeat:other:w"].map(|name| TestReplica::new(name, 1));
    one.changes.joins.push((1, presence("wes", "{}")));
    one.tick(SECOND);
    one.sent.clear();
    other.connect();
    for _ in 0..3 {
        take(&mut other.sent).iter().for_each(|(_, message)| one.receive(message));
        take(&mut one.sent).iter().for_each(|(_, message)| other.receive(message));
    }
    assert_eq!((other.keys(), other.sent), (vec!["wes".into()], vec![]));
}

#[test]
fn a_presence_of_phoenix_that_cannot_be_converted_is_left_out_alone() {
    let (mut node, mut phoenix) = pair();
    let meta = |value| Term::Map(vec![(Term::atom("phx_ref"), Term::text("r")), (Term::atom("v"), value)]);
    let fields = || [("id", Term::Integer(1)), ("password_hash", Term::text("secret")), ("phx_ref", Term::text("r"))];
    let deep = (0..300).fold(Term::Integer(1), |inner, _| Term::List(vec![inner]));
    for (key, meta) in [
        (Term::text("inner"), meta(Term::structure("Elixir.Account", fields()))),
        (Term::text("outer"), Term::structure("Elixir.Account", fields())),
        (Term::text("tuple"), meta(Term::Tuple(Vec::new()))),
        (Term::text("deep"), meta(deep)),
        (Term::text("large"), meta(Term::Binary(vec![b'x'; 1 << 20]))),
        (Term::Tuple(Vec::new()), meta(Term::Integer(1))),
        (Term::Integer(7), meta(Term::structure("Elixir.User", fields()))),
        (Term::atom("guest"), Term::structure("Elixir.User", fields())),
    ] {
        phoenix.track_terms(key, meta);
    }
    phoenix.tick();
    exchange(&mut node, &mut phoenix);
    let listed = node.listed.values().map(|presence| (&*presence.key, &*presence.json));
    assert_eq!(Vec::from_iter(listed), [("ann", "{}"), ("7", r#"{"v":{"id":1}}"#), ("guest", r#"{"id":1}"#)]);
    let expected = ["struct Account", "struct Account", "a tuple", "256 levels", "1048576 bytes", "as the key"];
    assert_eq!(reasons(&node).len(), expected.len());
    for (reason, expected) in reasons(&node).into_iter().zip(expected) {
        assert!(reason.contains(expected), "{reason}");
    }
}

#[test]
fn a_client_gives_phoenix_neither_atoms_nor_terms_that_crash_it() {
    let (mut node, mut phoenix) = pair();
    let mut on_tracker_topic = presence("tracker", "{}");
    on_tracker_topic.topic = "phx_presence:Elixir.MyAppWeb.Presence_shard0".into();
    let deep = format!(r#"{{"a":{}{}}}"#, "[".repeat(300), "]".repeat(300));
    let odd = presence("odd", r#"{"a":1,"a":"\ud83d","__struct__":"Elixir.File"}"#);
    node.changes.joins =
        (1..).zip([on_tracker_topic, presence("deep", &deep), presence("big", r#"{"a":1e999}"#), odd]).collect();
    node.tick(SECOND);
    let sent = format!("{:?}", node.sent);
    let meta =
        [("__struct__", "Elixir.File"), ("a", "\u{FFFD}")].map(|(key, value)| (Term::text(key), Term::text(value)));
    let meta = Term::Map([(Term::atom("phx_ref"), Term::text("odd"))].into_iter().chain(meta).collect());
    assert!(sent.contains(&format!("{meta:?}")), "{sent}");
    exchange(&mut node, &mut phoenix);
    assert_eq!((phoenix.keys(), reasons(&node).len()), (vec!["ann".into(), "odd".into()], 3));
}

#[test]
fn the_presences_of_both_sides_have_a_limit_and_leaves_make_space() {
    let (mut node, mut phoenix) = pair();
    let large = format!(r#"{{"a":"{}"}}"#, "x".repeat(MAX_STATE_BYTES / 2));
    node.machine.listing.max_bytes = 500;
    for (id, key) in [(1, "wes"), (2, "too many"), (3, "wyn")] {
        if id == 3 {
            node.changes.leaves.push(1);
            phoenix.untrack("ann");
        }
        node.changes.joins.push((id, presence(key, &large)));
        phoenix.track(&id.to_string());
        node.tick(PERIOD);
        phoenix.tick();
        exchange(&mut node, &mut phoenix);
    }
    assert_eq!((node.keys(), phoenix.keys()), (vec!["3".into()], ["1", "2", "3", "wyn"].map(String::from).into()));
    let (theirs, ours) = (
        "the presences of Phoenix take more than 500 bytes",
        "the presences of this node take more than 16777216 bytes",
    );
    assert_eq!(reasons(&node), [theirs, ours, theirs]);
}

#[test]
fn many_nodes_share_an_answer_and_their_number_has_a_limit() {
    let (mut node, _) = pair();
    node.changes.joins.push((1, presence("wes", "{}")));
    node.tick(SECOND);
    for number in 0..MAX_PEERS {
        let mut phoenix = ModelTracker::new(&number.to_string(), 1);
        phoenix.tick();
        node.receive(&phoenix.sent[0].1);
    }
    node.tick(PERIOD);
    let answers = node.sent.iter().filter(|(_, message)| kind(message) == "transfer_ack").map(|(to, _)| to.clone());
    assert_eq!(Vec::from_iter(answers), [TrackerDestination::Node(Term::text("0")), TrackerDestination::All]);
    assert_eq!(node.warnings, [TrackerWarning::TooManyNodes]);
}

#[test]
fn requests_without_an_answer_become_rare_and_cause_a_warning() {
    let (mut node, mut phoenix) = pair();
    phoenix.track("lost");
    phoenix.tick();
    phoenix.sent.clear();
    for _ in 0..400 {
        phoenix.tick();
        take(&mut phoenix.sent).iter().for_each(|(_, message)| node.receive(message));
        node.tick(PERIOD);
    }
    // The node sends six requests within the first minute, and then one a minute.
    assert_eq!(count(&node, "transfer_req"), 15);
    assert_eq!(node.warnings[0], TrackerWarning::NoAnswer("a".into()));
}

#[test]
fn a_module_without_a_tracker_causes_one_warning() {
    let (mut lonely, (mut node, _)) = (TestReplica::new("wingbeat:default:w", 1), pair());
    lonely.connect();
    for _ in 0..100 {
        lonely.tick(SECOND);
        node.tick(SECOND);
    }
    assert_eq!((lonely.warnings, node.warnings), (vec![TrackerWarning::NoTracker], vec![]));
}

#[test]
fn each_reason_is_logged_once_a_minute() {
    let mut warnings = WarningThrottle::default();
    let mut admit =
        |reason: &str, now| warnings.admit(&TrackerWarning::NotListed(SkippedPresence::new("t", reason.into())), now);
    let reasons = [("5000 bytes", 0), ("6000 bytes", 1), ("a tuple", 2), ("a tuple", 59), ("a tuple", 60)];
    assert_eq!(reasons.map(|(reason, seconds)| admit(reason, seconds * SECOND)), [true, false, true, false, true]);
}

//! Runs whole endpoints with rooms in one thread, each with its own runtime and clock. Only their surroundings are
//! simulated: the network, the broker, the store and the clients. All of these fail, and nodes are paused, killed,
//! drained and started. No [`RoomRule`](truth::RoomRule) may be broken. The patches `xtask/planted/rooms-*` break these
//! rules on purpose, to prove that the simulation notices.
//!
//! A schedule is one random sequence of events, which its seed determines completely. `ROOMS_SCHEDULES=n` runs n
//! schedules. `ROOMS_SEED=n` runs only the schedule with this seed, and prints its log.

mod application;
mod broker;
mod client;
mod network;
mod node;
mod script;
mod store;
mod truth;
mod world;

use std::hash::Hasher as _;

use truth::{BrokenRule, CaseCounts};
pub(crate) use world::seeded_u64;

const SCHEDULES: u64 = 200;

/// If at least this many schedules (random sequences of events) run, each of the `PARTS` tests must reach all
/// [`CASES`].
const ENOUGH_SCHEDULES: u64 = 2_000;

/// The schedules are divided among this many tests.
const PARTS: u64 = 4;

/// The situations that must occur in some schedule. A situation that never occurs would not be tested.
const CASES: &[&str] = &[
    "a member gets a broadcast from another node",
    "a member gets a push",
    "a member is left out of a broadcast",
    "a broadcast waits for the reply to a join",
    "a body is split",
    "a snapshot is fetched",
    "a channel ends with phx_error",
    "a route gets an answer from another node",
    "a room moves to another node",
    "a room is loaded while an older generation is in memory",
    "a room panics",
    "a drain saves a room",
    "a reply waits for a save",
    "a save of an earlier owner is refused",
    "a save is overtaken by a later one",
    "a lease expires",
    "a node sees a new epoch",
    "a node's first epoch is new",
    "the broker loses a lease and keeps its epoch",
    "a callback hangs",
    "a callback hangs after the only unsaved change",
    "a retry finds its change while saves fail",
    "a snapshot for another node waits for a save",
    "a timer becomes due during a save",
    "a body is sent in a stream of parts",
    "a session has a broadcast of its own",
    "a node starts under an old name",
    "a request takes effect after its failure",
    "an envelope is lost",
    "an envelope is overtaken",
    "an envelope is refused",
    "a member is behind after the last fault",
    "a room has a ghost after the last fault",
    "room unavailable",
    "room busy",
    "too many rooms",
    "no answer",
    "room crashed",
    "not saved",
];

/// The situations that must occur while a member has several calls under way to another node.
const CASES_WITH_CALLS_AHEAD: &[&str] = &[
    "calls ahead: an envelope is lost",
    "calls ahead: the room moves to another node",
    "calls ahead: the room kicks the member",
    "calls ahead: the client is kicked or logged out",
    "calls ahead: the client disconnects",
    "calls ahead: a filter refuses a call",
];

fn env(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("expected a number in {name}, got {text:?}")))
}

fn run_part(part: u64) {
    if let Some(seed) = env("ROOMS_SEED") {
        if part == 0 {
            let log = tracing_subscriber::fmt().with_max_level(tracing::Level::DEBUG).without_time().with_target(false);
            let _log = tracing::subscriber::set_default(log.with_ansi(false).with_test_writer().finish());
            println!("{:#?}", script::run(seed).unwrap_or_else(|broken| panic!("{broken:?}")));
        }
        return;
    }
    let schedules = env("ROOMS_SCHEDULES").unwrap_or(SCHEDULES);
    let (mut reach, mut failures) = (CaseCounts::new(), Vec::new());
    for seed in (part..schedules).step_by(PARTS as usize) {
        match script::run(seed) {
            Ok(cases) => cases.into_iter().for_each(|(case, count)| *reach.entry(case).or_default() += count),
            Err(BrokenRule(rule, how)) => failures.push(format!("ROOMS_SEED={seed}: {rule:?}: {how}")),
        }
    }
    println!("{reach:#?}");
    assert!(failures.is_empty(), "{} schedules fail:\n{}", failures.len(), failures.join("\n"));
    let missed: Vec<_> = CASES.iter().filter(|case| !reach.contains_key(*case)).collect();
    assert!(missed.is_empty() || schedules < ENOUGH_SCHEDULES, "no schedule reaches {missed:?}");
}

#[test]
fn no_schedule_breaks_a_rule_1_of_4() {
    run_part(0);
}

#[test]
fn no_schedule_breaks_a_rule_2_of_4() {
    run_part(1);
}

#[test]
fn no_schedule_breaks_a_rule_3_of_4() {
    run_part(2);
}

#[test]
fn no_schedule_breaks_a_rule_4_of_4() {
    run_part(3);
}

#[test]
fn faults_hit_members_that_have_several_calls_under_way() {
    let mut missed = CASES_WITH_CALLS_AHEAD.to_vec();
    for seed in 0..SCHEDULES {
        let reach = script::play(seed).reach;
        missed.retain(|case| !reach.contains_key(case));
        if missed.is_empty() {
            return;
        }
    }
    panic!("no schedule reaches {missed:?}");
}

#[test]
fn a_schedule_repeats_itself_exactly_from_its_seed() {
    let trace = |seed| script::play(seed).trace.finish();
    let first: Vec<_> = (0..150).map(trace).collect();
    // The second run is on another thread, where the standard library's hash maps have other random keys.
    let second: Vec<_> = std::thread::spawn(move || (0..150).map(trace).collect()).join().unwrap();
    let differing: Vec<_> = (0..first.len()).filter(|seed| first[*seed] != second[*seed]).collect();
    assert!(differing.is_empty() && first[0] != first[1], "these seeds differ: {differing:?}");
}

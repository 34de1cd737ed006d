//! Runs whole endpoints with rooms in one thread, each with its own runtime and clock. Only their surroundings are
//! simulated: the network, the broker, the store and the clients. All of these fail, and nodes are paused, killed,
//! drained and started. No [`RoomRule`] may be broken. Each [`PlantedBug`] breaks a rule on purpose, and the simulation
//! must detect that.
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

use std::cell::Cell;
use std::hash::Hasher as _;

use truth::{BrokenRule, CaseCounts, RoomRule};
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

/// A mistake that `planted!` switches on in the server's code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlantedBug {
    /// A node relies on its lease for longer than the broker keeps it.
    ServesPastLease,
    /// A node acquires rooms right after the broker has lost its data.
    IgnoresEpoch,
    /// A session goes on after a lost message.
    IgnoresLostMessage,
    /// A session goes on although a heartbeat shows that its last message was lost.
    IgnoresHeartbeatNumber,
    /// A reply does not wait for the save, although the options say so.
    RepliesBeforeSave,
    /// A call that changes nothing, such as a retry, is answered although earlier changes are not saved.
    ConfirmsRetryAtOnce,
    /// The snapshot for a member on another node does not wait for the save.
    SendsUnsavedSnapshot,
    /// The changes that a cancelled callback has made are not saved.
    ForgetsCancelledCallback,
    /// A timer that is due runs only when its alarm has rung.
    WaitsForAlarm,
    /// A drain ends rooms without a save.
    NoSaveInDrain,
    /// The call of a route is sent again when its session has ended.
    RepeatsCall,
    /// A call without an answer is refused as if it had not run.
    DeniesUnansweredCall,
    /// The members of a session stay in their rooms when it ends.
    KeepsGhosts,
    /// Rooms delay their saves for the usual time, although renewals of the lease fail.
    NoSaveInDoubt,
    /// If the broker fails to release a room, the node does not try again.
    GivesUpRelease,
    /// A callback may wait for ever.
    WaitsForCallback,
    /// A member's later calls run after one was withdrawn.
    IgnoresWithdrawnCall,
    /// A broadcast overtakes the earlier messages of its room that are still in the session's send queue.
    BroadcastOvertakes,
    /// The owner runs the calls that a member has sent ahead, although the room's queue has refused the one before.
    RunsCallsAfterRefusal,
}

thread_local! {
    static PLANTED: Cell<Option<PlantedBug>> = const { Cell::new(None) };
}

impl PlantedBug {
    pub(crate) fn is_planted(self) -> bool {
        PLANTED.get() == Some(self)
    }
}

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

/// Switches on `fault`, and expects a schedule that breaks `rule`. Some faults show in only one of a thousand
/// schedules, so only `cargo xtask test --all` searches for them.
fn assert_noticed(fault: PlantedBug, rule: RoomRule) {
    PLANTED.set(Some(fault));
    let found = (0..10_000).find(|seed| matches!(script::run(*seed), Err(BrokenRule(broken, _)) if broken == rule));
    PLANTED.set(None);
    let seed = found.unwrap_or_else(|| panic!("{fault:?} does not break {rule:?} in any schedule"));
    script::run(seed).expect("the schedule breaks no rule without the fault");
}

#[test]
#[ignore = "searches for a rare schedule"]
fn a_second_owner_is_noticed() {
    assert_noticed(PlantedBug::ServesPastLease, RoomRule::OneOwner);
    assert_noticed(PlantedBug::IgnoresEpoch, RoomRule::OneOwner);
}

#[test]
#[ignore = "searches for a rare schedule"]
fn a_wrong_view_is_noticed() {
    assert_noticed(PlantedBug::IgnoresLostMessage, RoomRule::View);
    assert_noticed(PlantedBug::IgnoresHeartbeatNumber, RoomRule::View);
    assert_noticed(PlantedBug::BroadcastOvertakes, RoomRule::View);
}

#[test]
#[ignore = "searches for a rare schedule"]
fn a_lost_change_is_noticed() {
    assert_noticed(PlantedBug::RepliesBeforeSave, RoomRule::Saved);
    assert_noticed(PlantedBug::NoSaveInDrain, RoomRule::Saved);
    assert_noticed(PlantedBug::NoSaveInDoubt, RoomRule::Saved);
}

#[test]
#[ignore = "searches for a rare schedule"]
fn a_reply_that_reports_an_unsaved_change_is_noticed() {
    assert_noticed(PlantedBug::ConfirmsRetryAtOnce, RoomRule::Saved);
    assert_noticed(PlantedBug::SendsUnsavedSnapshot, RoomRule::Saved);
}

#[test]
fn a_hung_callback_without_a_save_is_noticed() {
    assert_noticed(PlantedBug::ForgetsCancelledCallback, RoomRule::Saved);
}

#[test]
fn a_call_that_gets_past_the_timer_is_noticed() {
    assert_noticed(PlantedBug::WaitsForAlarm, RoomRule::Timer);
}

#[test]
fn a_call_that_runs_too_often_is_noticed() {
    assert_noticed(PlantedBug::RepeatsCall, RoomRule::AtMostOnce);
    assert_noticed(PlantedBug::DeniesUnansweredCall, RoomRule::AtMostOnce);
}

#[test]
#[ignore = "searches for a rare schedule"]
fn a_hole_in_the_calls_of_a_member_is_noticed() {
    assert_noticed(PlantedBug::IgnoresWithdrawnCall, RoomRule::NoSkippedCall);
    assert_noticed(PlantedBug::RunsCallsAfterRefusal, RoomRule::NoSkippedCall);
}

#[test]
#[ignore = "searches for a rare schedule"]
fn a_member_or_room_that_stays_for_ever_is_noticed() {
    assert_noticed(PlantedBug::KeepsGhosts, RoomRule::Recovery);
    assert_noticed(PlantedBug::GivesUpRelease, RoomRule::Recovery);
    assert_noticed(PlantedBug::WaitsForCallback, RoomRule::Recovery);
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

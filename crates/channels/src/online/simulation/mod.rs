//! Runs the state machines of up to four nodes through deploys, crashes and outages, on a network that delays and loses
//! messages. Users come, go and move meanwhile, and the backend is slow or fails. The `world` stands in for
//! everything that does IO; the tests in `tests/online` cover the driver, the election and the lease.
//!
//! `ONLINE_SEED=n` runs only the schedule with this seed, and `ONLINE_SCHEDULES=n` runs n schedules. The patches
//! `xtask/planted/online-*` break the rules on purpose, to prove that the simulation notices.

mod backend;
mod script;
mod world;

const SCHEDULES: u64 = 200;

/// A promise of the manual that the simulation checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OnlineRule {
    /// The reports of a user come one at a time, alternate between online and offline, and have growing times.
    /// Only a crash of all nodes repeats a state with a new key.
    Order,
    /// Only a failure repeats a report, which then has the same key.
    Once,
    /// A user is reported offline only after `offline_after` without a socket that other nodes could see.
    Absence,
    /// Only a failure hides a visit.
    Visit,
    /// After each incident, the backend, the broker's records and the list of each node come to have exactly the connected users.
    Truth,
}

/// A rule, and how it was broken.
type Broken = (OnlineRule, String);

fn number(variable: &str) -> Option<u64> {
    Some(std::env::var(variable).ok()?.parse().expect("a number"))
}

#[test]
fn no_schedule_breaks_a_rule() {
    let seeds = number("ONLINE_SEED").map_or(0..number("ONLINE_SCHEDULES").unwrap_or(SCHEDULES), |it| it..it + 1);
    let failure = |seed| script::run(seed).err().map(|(rule, how)| format!("ONLINE_SEED={seed}: {rule:?}: {how}"));
    let failures: Vec<_> = seeds.filter_map(failure).collect();
    assert!(failures.is_empty(), "{} schedules fail:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn a_schedule_repeats_itself_from_its_seed() {
    assert!((0..10).all(|seed| script::run(seed) == script::run(seed)));
    assert_ne!(script::run(0), script::run(1));
}

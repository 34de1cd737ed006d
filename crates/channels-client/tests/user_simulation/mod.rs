//! Bob and Cleo take turns on one socket, while the token function is slow or fails, and connections are lost. The
//! application follows the manual. These rules must hold:
//!
//! - No push goes out as another user than the one who made it.
//! - No message for the former user arrives.
//! - Every future settles, and those of joins, pushes and leaves do so within their timeout.
//! - Each call sees the effect of the calls before it, although the socket's task has not run since.
//! - When all faults are over, the socket is connected as the current user, unless the application has disconnected it.
//!
//! A failure prints its seed, and the steps that are needed for it. `USERS_SEED=n` runs only the schedule with this
//! seed, and `USERS_SCHEDULES=n` runs n schedules. The seed does not decide the order of two events in the same
//! millisecond.

mod application;
mod backend;
mod server;
mod step;
mod world;

use std::time::Duration;

use tokio::time::sleep;
use wingbeat_base::SeededRandom;

use self::application::Application;
use self::step::Step;
use self::world::{Fault, World};

const SCHEDULES: u64 = 200;
const STEPS: usize = 60;
/// Longer than a hanging function, the longest delay before a retry, and a timeout together.
const RECOVERY: Duration = Duration::from_secs(90);
/// How many failures are shortened and printed.
const MAX_PRINTED: usize = 20;

struct Outcome {
    fault: Option<Fault>,
    /// How many pushes the server has handled, and how often the user of its connection has changed.
    pushes: usize,
    changes: usize,
}

fn run(seed: u64, steps: &[Step]) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let world = World::new();
        let mut application = Application::start(&world, seed);
        for step in steps.iter().chain(&Step::REPAIRS) {
            match *step {
                Step::Wait(millis) => sleep(Duration::from_millis(millis)).await,
                Step::Application(action) => application.act(action),
                Step::World(event) => world.handle_event(event),
            }
        }
        sleep(RECOVERY).await;
        application.check_end();
        let state = world.lock();
        Outcome { fault: state.fault.clone(), pushes: state.pushes, changes: state.changes }
    })
}

fn schedule(seed: u64) -> Vec<Step> {
    let mut random = SeededRandom::new(seed);
    Vec::from_iter((0..STEPS).map(|_| Step::random(&mut random)))
}

/// Removes each step without which the schedule still breaks the same rule.
fn shorten(seed: u64, mut steps: Vec<Step>, mut fault: Fault) -> (Vec<Step>, Fault) {
    loop {
        let length = steps.len();
        for index in (0..length).rev() {
            let removed = steps.remove(index);
            match run(seed, &steps).fault {
                Some(same) if same.rule == fault.rule => fault = same,
                _ => steps.insert(index, removed),
            }
        }
        if steps.len() == length {
            return (steps, fault);
        }
    }
}

fn number(variable: &str) -> Option<u64> {
    Some(std::env::var(variable).ok()?.parse().expect("a number"))
}

#[test]
fn nothing_of_one_user_reaches_the_next_and_every_future_settles() {
    let seeds = number("USERS_SEED").map_or(0..number("USERS_SCHEDULES").unwrap_or(SCHEDULES), |it| it..it + 1);
    let failures = Vec::from_iter(seeds.filter_map(|seed| Some((seed, run(seed, &schedule(seed)).fault?))));
    let describe = |(seed, fault): &(u64, Fault)| {
        let (steps, Fault { rule, detail }) = shorten(*seed, schedule(*seed), fault.clone());
        format!("USERS_SEED={seed}: {rule:?}: {detail}, after {steps:?}")
    };
    let printed = Vec::from_iter(failures.iter().take(MAX_PRINTED).map(describe));
    assert!(
        failures.is_empty(),
        "{} schedules fail. Repeat one with `USERS_SEED=n cargo test -p wingbeat-channels-client nothing_of_one`.\n{}",
        failures.len(),
        printed.join("\n")
    );
}

#[test]
fn the_schedules_deliver_pushes_and_change_the_user() {
    let outcomes = Vec::from_iter((0..50).map(|seed| run(seed, &schedule(seed))));
    let pushes: usize = outcomes.iter().map(|outcome| outcome.pushes).sum();
    let changes: usize = outcomes.iter().map(|outcome| outcome.changes).sum();
    assert!(pushes >= 25, "{pushes} pushes");
    assert!(changes >= 25, "{changes} changes of the user");
}

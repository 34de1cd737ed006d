//! One program runs on axum's WebSockets and on Wingbeat's, and follows a plan that a seed chooses. axum is the judge:
//! Wingbeat may do worse only where a row in `coming-from-axum.md` or in the docs of `AxumSocket` says so.
//!
//! Server and clients share one thread and its paused clock, and talk over real sockets. Other threads take turns with
//! that one; see `threads.rs`. This is a program of its own, because some plans send it a signal.
//! `TWINS_SEED=n` runs only the plan with this seed.
#![cfg(target_os = "linux")]

mod client;
mod judge;
mod on_axum;
mod on_wingbeat;
mod plan;
mod run;
mod session;
mod threads;
#[path = "../support/wrapping.rs"]
mod wrapping;

use std::ops::Range;
use std::panic::catch_unwind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use wingbeat_testkit::link::Link;

use self::plan::{Answer, Callback, Clients, Elsewhere, End, Leaving, Plan, Reading, Shape, StreamKind, Work};

/// The guide lists the common differences from axum, and the API docs list the rest.
const PAGE: &str = concat!(
    include_str!("../../../../docs/guide/coming-from-axum.md"),
    include_str!("../../src/recv_loop/axum_socket.rs")
);

const STREAMS: [StreamKind; 3] = [StreamKind::Tcp, StreamKind::StaysWithAxum, StreamKind::Http2];

#[test]
fn generated_plans_do_no_worse_than_on_axum() {
    match std::env::var("TWINS_SEED") {
        Ok(seed) => {
            let seed: u64 = seed.parse().expect("TWINS_SEED is a number");
            follow_seeds(seed..seed + 1);
        }
        Err(_) => follow_seeds(0..48),
    }
}

/// `TWINS_PLANS=n` runs so many plans instead.
#[test]
fn a_thousand_plans_do_no_worse_than_on_axum_under_load() {
    let count = std::env::var("TWINS_PLANS").map_or(1_000, |count| count.parse().expect("TWINS_PLANS is a number"));
    follow_seeds(0..count);
}

// Few seeds reach the following rules, so each has plans of its own.

#[test]
fn a_stalled_store_slows_a_crowd_down() {
    for stream in STREAMS {
        for message_bytes in [plan::LARGE, plan::HUGE] {
            let work = Work::Stalled { at: 0, time: seconds(20) };
            follow(Plan {
                callback: Callback { work, ..Callback::default() },
                clients: Clients { count: plan::CROWD, messages: 8, message_bytes, ..Clients::default() },
                stream,
                ..Plan::default()
            });
        }
    }
}

#[test]
fn a_crowd_waits_for_callbacks_that_start_late() {
    follow(Plan {
        callback: Callback { start: seconds(20), ..Callback::default() },
        clients: Clients { count: plan::CROWD, messages: 2, message_bytes: plan::HUGE, ..Clients::default() },
        ..Plan::default()
    });
}

#[test]
fn a_callback_that_starts_late_answers_the_messages_before_a_close() {
    for greets in [false, true] {
        follow(Plan {
            callback: Callback { greets, start: seconds(3), ..Callback::default() },
            clients: Clients { leaving: Leaving::Close, ..Clients::default() },
            ..Plan::default()
        });
    }
}

#[test]
fn a_slow_loop_answers_the_last_message_before_a_close() {
    follow(Plan {
        callback: Callback { work: Work::Slow(seconds(2)), ..Callback::default() },
        clients: Clients { leaving: Leaving::Close, ..Clients::default() },
        ..Plan::default()
    });
}

#[test]
fn a_drain_spares_a_loop_that_takes_earlier_input() {
    for stream in STREAMS {
        follow(Plan {
            callback: Callback { work: Work::Slow(millis(50)), ..Callback::default() },
            clients: Clients { messages: 50, interval: millis(5), ..Clients::default() },
            stream,
            end: End::Signal(millis(500)),
            ..Plan::default()
        });
    }
}

#[test]
fn a_drain_spares_a_loop_that_works_on_its_only_message() {
    follow(Plan {
        callback: Callback { work: Work::Slow(millis(600)), ..Callback::default() },
        clients: Clients { messages: 1, ..Clients::default() },
        end: End::OwnFuture(millis(300)),
        ..Plan::default()
    });
}

#[test]
fn a_feed_answers_a_close_soon_although_messages_wait() {
    follow(Plan {
        callback: Callback { shape: Shape::Feed, events: 20, ..Callback::default() },
        clients: Clients { leaving: Leaving::Close, ..Clients::default() },
        ..Plan::default()
    });
}

#[test]
fn a_drain_names_its_limit_if_a_loop_is_too_slow() {
    follow(Plan {
        callback: Callback { work: Work::Slow(seconds(2)), ..Callback::default() },
        end: End::OwnFuture(millis(500)),
        is_observed: true,
        ..Plan::default()
    });
}

#[test]
fn a_slow_reader_stays_where_the_kernel_cannot_be_asked() {
    follow(Plan {
        callback: Callback { shape: Shape::Feed, events: 20, event_bytes: 10_000, ..Callback::default() },
        clients: Clients { messages: 0, reading: Reading::Slow, ..Clients::default() },
        stream: StreamKind::StaysWithAxum,
        ..Plan::default()
    });
}

#[test]
fn a_stuck_select_ends_before_docker_kills_the_process() {
    for end in [End::Signal(seconds(1)), End::OwnFuture(seconds(1)), End::Return(seconds(1))] {
        let callback = Callback { shape: Shape::Select, answer: Answer::Echo, ..Callback::default() };
        follow(Plan { callback, end, ..Plan::default() });
    }
}

#[test]
fn a_long_feed_through_shared_sinks_never_suspends() {
    for elsewhere in [Elsewhere::Nothing, Elsewhere::SpawnedTasks] {
        let events = plan::LONG_FEED;
        follow(Plan {
            callback: Callback { shape: Shape::SharedSinks, events, elsewhere, ..Callback::default() },
            clients: Clients { count: 3, ..Clients::default() },
            end: End::Return(seconds(40)),
            ..Plan::default()
        });
    }
}

#[test]
fn a_shutdown_of_the_programs_own_keeps_the_running_answer_and_the_goodbye() {
    for stream in STREAMS {
        for elsewhere in [Elsewhere::Nothing, Elsewhere::Callback] {
            follow(Plan {
                callback: Callback { work: Work::Slow(millis(3_500)), elsewhere, ..Callback::default() },
                clients: Clients { messages: 1, ..Clients::default() },
                stream,
                end: End::OwnShutdown(seconds(2)),
                ..Plan::default()
            });
        }
    }
}

/// Runs `plan` on both servers, and panics with its words if Wingbeat does worse.
fn follow(plan: Plan) {
    if Link::is_available() {
        let faults = find_faults(plan);
        assert!(faults.is_empty(), "{plan}\n  {}", faults.join("\n  "));
    }
}

/// Runs the plans of `seeds` side by side, and reports each that fails.
fn follow_seeds(seeds: Range<u64>) {
    if !Link::is_available() {
        return;
    }
    let next = AtomicU64::new(seeds.start);
    let failures = Mutex::new(Vec::new());
    let follow_next = || {
        while let seed = next.fetch_add(1, Ordering::Relaxed)
            && seed < seeds.end
        {
            let plan = Plan::of_seed(seed);
            let faults = catch_unwind(|| find_faults(plan)).unwrap_or_else(|_| vec!["the run has panicked".to_owned()]);
            if !faults.is_empty() {
                let command = "cargo test -p wingbeat-transport --test generated_twins generated_plans";
                failures.lock().push(format!("TWINS_SEED={seed} {command}\n{plan}\n  {}\n", faults.join("\n  ")));
            }
        }
    };
    // A plan with a crowd needs about 100 descriptors, and many systems allow 1,024.
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(4);
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(follow_next))));
    let failures = failures.into_inner();
    assert!(failures.is_empty(), "{} plans fail:\n\n{}", failures.len(), failures.join("\n"));
}

fn find_faults(plan: Plan) -> Vec<String> {
    let _ = wingbeat_transport::listen::raise_open_files_limit();
    judge::find_faults(&plan, &on_axum::run(plan), &on_wingbeat::run(plan))
}

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

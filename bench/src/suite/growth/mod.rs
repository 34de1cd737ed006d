//! Whether ten times the clients cost ten times as much, also when they all act at once. Each load runs on new
//! standalone servers, alternately at one size and at ten times that size.

mod histories;
mod stage;
mod users;

use std::io::{self, Error};

use serde_json::json;

use super::measurements::median;
use super::programs::{self, Kind, Program};
use super::server::Placement;
use super::table::Table;
use super::{Format, Suite};
use crate::load::growth::Crowd;
use crate::process::raise_open_files;
use histories::Missed;
use stage::{Sample, Stage};
use users::Revoked;

const FACTOR: usize = 10;
const TEAM_MEMBERS: usize = 100;
/// The messages that more users miss would not fit into a history of the default size.
const MAX_USERS: usize = 20_000;
/// The descriptors that stay free for the server's reserves, the backend and the broker.
const SPARE_DESCRIPTORS: usize = 1_000;

/// The goals: the cost of a unit at the large size relative to the small one, and the longest wait of a bystander.
const MAX_RATIO: f64 = 1.5;
const MAX_WAIT_MS: f64 = 100.0;

/// How users share topics. They take the topics in turn, so the members of a topic do not arrive together.
#[derive(Clone, Copy)]
enum Topics {
    Inboxes,
    Teams,
    One,
}

impl Topics {
    fn names(self, users: usize) -> Vec<String> {
        let count = match self {
            Self::Inboxes => users,
            Self::Teams => users / TEAM_MEMBERS,
            Self::One => 1,
        };
        (0..count).map(|number| format!("topic:{number}")).collect()
    }
}

type RunAtSize = dyn Fn(&Stage, usize) -> io::Result<Sample>;

struct Load {
    name: String,
    small_size: usize,
    run: Box<RunAtSize>,
}

impl Load {
    fn new(name: &str, small_size: usize, run: impl Fn(&Stage, usize) -> io::Result<Sample> + 'static) -> Self {
        Self { name: name.into(), small_size, run: Box::new(run) }
    }
}

/// All loads, for a small size of `count` users.
fn loads(count: usize) -> Vec<Load> {
    let mut loads = Vec::new();
    for (name, topics, messages, bytes) in [
        ("inboxes, 5 small messages", Topics::Inboxes, 5, 200),
        ("inboxes, 1 large message", Topics::Inboxes, 1, 2000),
        ("teams, 20 small messages", Topics::Teams, 20, 200),
        ("teams, 20 large messages", Topics::Teams, 20, 2000),
    ] {
        for (suffix, is_compressed) in [("", false), (", compressed", true)] {
            let missed = Missed { topics, messages, bytes, is_compressed };
            let name = format!("restart: {name}{suffix}");
            loads.push(Load::new(&name, count, move |stage, size| histories::restart(stage, size, missed)));
        }
    }
    loads.extend([
        Load::new("lagging node: inboxes", count, |stage, size| histories::lag(stage, size, Topics::Inboxes)),
        Load::new("lagging node: teams", count, |stage, size| histories::lag(stage, size, Topics::Teams)),
        Load::new("presence and webhook: all arrive", count, users::arrive),
        Load::new("presence and webhook: all leave", count, users::leave),
        Load::new("presence and webhook: all expire", count, users::expire),
        Load::new("all are revoked", count, |stage, size| users::revoke(stage, size, Revoked::Login)),
        Load::new("all are revoked in one topic", count, |stage, size| users::revoke(stage, size, Revoked::Topic)),
        Load::new("a heartbeat, by its client's topics", 100, histories::heartbeats),
        Load::new("a kilobyte of presence, by its topic's members", count.min(300), users::gather),
    ]);
    loads
}

/// Returns whether all loads have met the goals.
pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<bool> {
    let loads = loads(small_size(raise_open_files()?)?);
    let program = Program::new(Kind::Ours, "wingbeat", programs::wingbeat(suite)?);
    let stage = Stage { program, placement, crowd: Crowd::new()? };
    if suite.format != Format::Json {
        println!("| load | size | µs for each | ratio | peak MiB | longest wait, ms |\n| --- |{}", " --: |".repeat(5));
    }
    let mut has_succeeded = true;
    for load in loads.iter().filter(|load| suite.selects(&load.name)) {
        let round = |_| Ok([(load.run)(&stage, load.small_size)?, (load.run)(&stage, load.small_size * FACTOR)?]);
        let rounds = (0..suite.rounds).map(round).collect::<io::Result<Vec<_>>>();
        if let Err(error) = rounds.and_then(|rounds| report(load, &rounds, suite.format)) {
            eprintln!("{}: {error}", load.name);
            has_succeeded = false;
        }
    }
    Ok(has_succeeded)
}

/// A tenth of the users that fit into this many descriptors, in whole teams.
fn small_size(descriptors: u64) -> io::Result<usize> {
    let users = usize::try_from(descriptors).unwrap_or(usize::MAX).saturating_sub(SPARE_DESCRIPTORS).min(MAX_USERS);
    match users / FACTOR / TEAM_MEMBERS {
        0 => Err(Error::other(format!("expected at least 2000 open files, found {descriptors}; raise `ulimit -Hn`"))),
        teams => Ok(teams * TEAM_MEMBERS),
    }
}

/// Prints the row of a load, and fails if it misses a goal. Each round has a sample of both sizes.
fn report(load: &Load, rounds: &[[Sample; 2]], format: Format) -> io::Result<()> {
    let samples = |size: usize| rounds.iter().map(move |round| round[size]);
    let medians =
        |of: fn(Sample) -> f64| [0, 1].map(|size| median(samples(size).map(of).collect()).unwrap_or_default());
    let sizes = [load.small_size, load.small_size * FACTOR];
    let cpu_us = medians(|sample| sample.cpu_us);
    let peak_mib = medians(|sample| sample.peak_mib);
    let wait_ms = [0, 1].map(|size| samples(size).map(|sample| sample.wait_ms).fold(0.0, f64::max));
    let ratio = median(rounds.iter().map(|[small, large]| large.cpu_us / small.cpu_us).collect()).unwrap_or_default();

    if format == Format::Json {
        Table::without_header("growth", format).print_json(&json!({
            "cell": load.name, "sizes": sizes, "cpu_us": cpu_us, "ratio": ratio, "peak_mib": peak_mib, "wait_ms": wait_ms,
        }));
    } else {
        let both = |[small, large]: [f64; 2], digits| format!("{small:.digits$} → {large:.digits$}");
        let figures = [both(cpu_us, 1), format!("{ratio:.2}"), both(peak_mib, 0), both(wait_ms, 0)];
        println!("| {} | {} → {} | {} |", load.name, sizes[0], sizes[1], figures.join(" | "));
    }
    if ratio > MAX_RATIO || wait_ms.iter().any(|wait| *wait > MAX_WAIT_MS) {
        return Err(Error::other(format!("expected at most a ratio of {MAX_RATIO}, and a wait of {MAX_WAIT_MS} ms")));
    }
    Ok(())
}

//! 1,000 clients join one topic with presence, and then 5,000. Each round starts the reference app and each other
//! server anew.

use std::io;

use super::markdown::print_line;
use super::measurements::median;
use super::programs::{self, Kind, Program};
use super::server::{Placement, Server};
use super::table::{Table, number};
use super::verdict::{self, Goal};
use super::{Format, Suite};
use crate::load::channels::SOCKET_PATH;
use crate::load::presence::{PresenceLoad, PresenceResult};

const MEMBERS: usize = 1000;
/// The limit of the server's CPU time until each member sees all others.
const MAX_CPU_SECONDS: f64 = 1.0;
/// The limit of messages that all members receive together.
const MAX_MESSAGES: f64 = 100_000.0;

/// The number of clients in the second, larger measurement.
const CROWD: usize = 5000;
/// The limit of the server's memory growth with 5,000 clients. This is the default output budget in a process
/// without a memory limit.
const MAX_GROWN_MIB: f64 = 256.0;
/// The goal for the baseline's CPU time divided by ours. It applies only to a baseline that builds a presence list for
/// each client.
const MIN_CPU_RATIO: f64 = 3.0;
/// The limit of the time that another client waits for a broadcast.
const MAX_WAIT_MS: f64 = 100.0;

const MIB: f64 = 1_048_576.0;

/// Reads one value of a round.
type PresenceFigure = fn(&PresenceResult) -> Option<f64>;

const GROWN_MIB: PresenceFigure = |round| Some(round.grown_bytes? as f64 / MIB);
const WAIT_MS: PresenceFigure = |round| Some(round.longest_wait_seconds * 1000.0);

/// The columns of the table: heading, digits after the point, and value.
const COLUMNS: [(&str, usize, PresenceFigure); 6] = [
    ("all see all after s", 2, |round| Some(round.seconds)),
    ("CPU s", 2, |round| round.cpu_seconds),
    ("messages", 0, |round| Some(round.messages as f64)),
    ("MiB", 1, |round| Some(round.bytes as f64 / MIB)),
    ("more memory MiB", 0, GROWN_MIB),
    ("another client waits ms", 0, WAIT_MS),
];

pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<()> {
    let ours = Program::new(Kind::Ours, "wingbeat", programs::reference_app(suite)?);
    let versions = [ours].into_iter().chain(programs::baseline(suite, "reference-app"));
    let programs: Vec<_> = versions.chain(programs::others(suite)).collect();
    let (table, mut all_goals) = (Table::without_header("presence", suite.format), Vec::new());
    for members in [MEMBERS, CROWD].into_iter().filter(|members| suite.selects(&cell(*members))) {
        let mut servers: Vec<_> = programs.iter().map(|program| (program.clone(), Vec::new())).collect();
        let load = PresenceLoad { path: SOCKET_PATH.into(), members };
        for _ in 0..suite.rounds {
            for (program, rounds) in &mut servers {
                let result = match load.run(&Server::start(program, placement)?.target()) {
                    Ok(result) => result,
                    // A server other than ours may drop clients under this load. Its failure is printed, and the
                    // benchmark goes on.
                    Err(error) if program.kind != Kind::Ours => {
                        table.fail(&format!("{}: {}", cell(members), program.name), &error);
                        continue;
                    }
                    Err(error) => return Err(error),
                };
                match suite.format {
                    Format::Table => println!("{}: {result}", program.name),
                    Format::Json => table.print_json(&Round { server: &program.name, result }),
                    Format::Markdown => {}
                }
                rounds.push(result);
            }
        }
        if suite.format == Format::Markdown {
            print_markdown(members, &servers);
        }
        all_goals.extend(if members == CROWD { crowd_goals(&servers[0].1) } else { goals(&servers[0].1) });
        let baseline = servers.iter().find(|(program, _)| program.kind == Kind::Baseline && members == CROWD);
        all_goals.extend(baseline.map(|(_, rounds)| cpu_goal(rounds, &servers[0].1)));
    }
    table.judge(&all_goals, &verdict::summary(&all_goals));
    Ok(())
}

fn cell(members: usize) -> String {
    format!("{members} join at once")
}

/// A line of `--json`.
#[derive(serde::Serialize)]
struct Round<'a> {
    server: &'a str,
    #[serde(flatten)]
    result: PresenceResult,
}

/// Prints the medians of each server, and then the ratios of the other servers to ours. Our server must be the first in
/// `servers`.
fn print_markdown(members: usize, servers: &[(Program, Vec<PresenceResult>)]) {
    let line = |first: String, rest: [String; COLUMNS.len()]| print_line([first].into_iter().chain(rest));
    println!();
    line(cell(members), COLUMNS.map(|(heading, ..)| heading.into()));
    line("---".into(), COLUMNS.map(|_| "---".into()));
    for (program, rounds) in servers {
        let median_of = |figure| median(rounds.iter().filter_map(figure).collect());
        line(program.name.clone(), COLUMNS.map(|(_, digits, figure)| number(median_of(figure), digits)));
    }
    for (program, rounds) in &servers[1..] {
        let ratios = COLUMNS.map(|(.., figure)| number(ratio(rounds, &servers[0].1, figure), 1));
        line(format!("{} / ours", program.name), ratios);
    }
}

/// The median of the ratios within each round.
fn ratio(other: &[PresenceResult], ours: &[PresenceResult], figure: PresenceFigure) -> Option<f64> {
    median(other.iter().zip(ours).filter_map(|(other, ours)| Some(figure(other)? / figure(ours)?)).collect())
}

fn goals(rounds: &[PresenceResult]) -> Vec<Goal> {
    let (cpu, messages) = (cpu_seconds(rounds), messages(rounds));
    let what = format!("{MEMBERS} clients that join one topic see each other");
    vec![
        Goal::new(
            format!("{what} within {MAX_CPU_SECONDS} s of CPU"),
            format!("{} s", number(cpu, 2)),
            cpu.is_some_and(|cpu| cpu <= MAX_CPU_SECONDS),
        ),
        Goal::new(
            format!("{what} with fewer than {MAX_MESSAGES:.0} messages"),
            format!("{messages:.0}"),
            messages < MAX_MESSAGES,
        ),
    ]
}

fn crowd_goals(rounds: &[PresenceResult]) -> Vec<Goal> {
    let goal = |what: &str, figure: PresenceFigure, limit: f64, unit: &str| {
        let measured = median(rounds.iter().filter_map(figure).collect());
        Goal::new(
            format!("while {CROWD} clients join one topic, {what} less than {limit} {unit}"),
            format!("{} {unit}", number(measured, 0)),
            measured.is_some_and(|measured| measured < limit),
        )
    };
    vec![
        goal("the memory grows by", GROWN_MIB, MAX_GROWN_MIB, "MiB"),
        goal("another client waits", WAIT_MS, MAX_WAIT_MS, "ms"),
    ]
}

fn cpu_goal(baseline: &[PresenceResult], ours: &[PresenceResult]) -> Goal {
    let ratio = ratio(baseline, ours, |round| round.cpu_seconds);
    let what = format!("for {CROWD} clients that join one topic, the baseline takes {MIN_CPU_RATIO} times the CPU");
    Goal::new(what, number(ratio, 1), ratio.is_some_and(|ratio| ratio >= MIN_CPU_RATIO))
}

fn cpu_seconds(rounds: &[PresenceResult]) -> Option<f64> {
    median(rounds.iter().filter_map(|round| round.cpu_seconds).collect())
}

/// The largest count of all rounds. A count has no noise, so no median is needed.
fn messages(rounds: &[PresenceResult]) -> f64 {
    rounds.iter().map(|round| round.messages as f64).fold(0.0, f64::max)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND: PresenceResult = PresenceResult {
        members: 1000,
        seconds: 1.0,
        cpu_seconds: None,
        grown_bytes: None,
        longest_wait_seconds: 0.0,
        messages: 1,
        bytes: 1,
    };

    #[test]
    fn the_goals_of_a_crowd_can_be_met_and_missed() {
        for (mib, longest_wait_seconds, expected) in [(255, 0.1, [true, false]), (256, 0.099, [false, true])] {
            let goals = crowd_goals(&[PresenceResult { grown_bytes: Some(mib << 20), longest_wait_seconds, ..ROUND }]);
            assert_eq!(goals.iter().map(|goal| goal.is_met).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn both_goals_can_be_met_and_missed() {
        let round = |cpu_seconds, messages| PresenceResult { cpu_seconds, messages, ..ROUND };
        let met = |rounds: &[PresenceResult]| goals(rounds).iter().map(|goal| goal.is_met).collect::<Vec<_>>();
        assert_eq!(met(&[round(Some(1.0), 99_999), round(Some(1.1), 10), round(Some(0.9), 10)]), [true, true]);
        assert_eq!(met(&[round(Some(1.1), 100_000)]), [false, false]);
        assert_eq!(met(&[round(None, 10)]), [false, true]);
    }
}

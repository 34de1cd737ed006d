//! The cost of a `handle_in` that awaits, compared with a plain one on the same server. This is the second table of the
//! benchmark of channels.

use std::io;

use serde::Serialize;

use super::channels::ECHO_BYTES;
use super::measurements::median;
use super::programs::{self, Kind, Program};
use super::server::{Placement, Server};
use super::table::{Table, number};
use super::verdict::{self, Goal};
use super::{Format, Suite};
use crate::load::channels::{ChannelEchoLoad, SOCKET_PATH};
use crate::load::target::Target;
use crate::load::windows::Pace;

const CONNECTIONS: usize = 100;
/// The pushes in flight on each connection.
const WINDOWS: [usize; 2] = [1, 16];

/// A callback of the reference app that awaits.
struct Callback {
    awaits: &'static str,
    event: &'static str,
    /// The limit of this callback's CPU time, as a multiple of that of a callback that does not await.
    most: Option<f64>,
}

/// The callbacks to measure. The one that awaits a timer has no limit for its CPU time: each of its replies needs a
/// separate write, because a reply must not wait for the timer of the next push.
const CALLBACKS: [Callback; 3] = [
    Callback { awaits: "a yield", event: "echo_yield", most: Some(3.0) },
    Callback { awaits: "a task", event: "echo_task", most: Some(3.0) },
    Callback { awaits: "a timer", event: "echo_timer", most: None },
];

/// The medians of one cell. Times are the server's CPU time for a push and its reply.
#[derive(Serialize)]
struct AwaitingRow {
    cell: String,
    plain_cpu_ns: Option<f64>,
    cpu_ns: Option<f64>,
    /// The median of the ratios within each round.
    cpu_ratio: Option<f64>,
    most: Option<f64>,
}

pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<()> {
    let selected = |window| CALLBACKS.iter().filter(move |callback| suite.selects(&callback.cell(window)));
    let windows: Vec<_> = WINDOWS.into_iter().filter(|window| selected(*window).next().is_some()).collect();
    if windows.is_empty() {
        return Ok(());
    }
    let server = Server::start(&Program::new(Kind::Ours, "wingbeat", programs::reference_app(suite)?), placement)?;
    let table = Table::without_header("awaiting", suite.format);
    match suite.format {
        Format::Markdown => println!("\n| cell | plain: CPU us | CPU us | CPU x | at most |\n|{}", " --- |".repeat(5)),
        Format::Table => {
            println!("\n{:<26} {:>13} {:>7} {:>7} {:>7}", "", "plain: CPU us", "CPU us", "CPU x", "at most");
        }
        Format::Json => {}
    }
    let mut goals = Vec::new();
    for window in windows {
        for row in measure(&selected(window).collect::<Vec<_>>(), window, suite, &server.target())? {
            row.print(&table, suite.format);
            goals.extend(row.goal());
        }
    }
    table.judge(&goals, &verdict::summary(&goals));
    Ok(())
}

/// In each round, measures the plain callback and then each of `callbacks`.
fn measure(callbacks: &[&Callback], window: usize, suite: &Suite, target: &Target) -> io::Result<Vec<AwaitingRow>> {
    let pace = Pace { window, duration: suite.duration, rate: None };
    let load = ChannelEchoLoad { path: SOCKET_PATH.into(), size: ECHO_BYTES, connections: CONNECTIONS, pace };
    let mut rounds = vec![Vec::new(); callbacks.len()];
    for _ in 0..suite.rounds {
        let plain = load.run(target)?.cpu_ns;
        for (callback, rounds) in callbacks.iter().zip(&mut rounds) {
            rounds.extend(plain.zip(load.run_event(callback.event, target)?.cpu_ns));
        }
    }
    Ok(callbacks.iter().zip(rounds).map(|(callback, rounds)| callback.row(window, &rounds)).collect())
}

impl Callback {
    fn cell(&self, window: usize) -> String {
        format!("await {} x {CONNECTIONS} x {window}", self.awaits)
    }

    /// Computes the medians. For each round, `rounds` has the CPU time of the callback that does not await, and that of
    /// this callback.
    fn row(&self, window: usize, rounds: &[(f64, f64)]) -> AwaitingRow {
        let median_of = |figure: fn(&(f64, f64)) -> f64| median(rounds.iter().map(figure).collect());
        AwaitingRow {
            cell: self.cell(window),
            plain_cpu_ns: median_of(|(plain, _)| *plain),
            cpu_ns: median_of(|(_, own)| *own),
            cpu_ratio: median_of(|(plain, own)| own / plain),
            most: self.most,
        }
    }
}

impl AwaitingRow {
    fn goal(&self) -> Option<Goal> {
        let (ratio, most) = self.cpu_ratio.zip(self.most)?;
        let what = format!("{}: at most {most} times a plain callback", self.cell);
        Some(Goal::new(what, format!("{ratio:.2}"), ratio <= most))
    }

    fn print(&self, table: &Table, format: Format) {
        let [plain, own] = [self.plain_cpu_ns, self.cpu_ns].map(|ns| number(ns.map(|ns| ns / 1e3), 2));
        let (cell, ratio, most) = (&self.cell, number(self.cpu_ratio, 2), number(self.most, 0));
        match format {
            Format::Json => table.print_json(self),
            Format::Markdown => println!("| {cell} | {plain} | {own} | {ratio} | {most} |"),
            Format::Table => println!("{cell:<26} {plain:>13} {own:>7} {ratio:>7} {most:>7}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_goal_judges_the_ratios_within_rounds() {
        let is_met = |rounds: &[(f64, f64)]| CALLBACKS[0].row(16, rounds).goal().map(|goal| goal.is_met);
        assert_eq!(is_met(&[(1.0, 3.0), (1.0, 9.0), (4.0, 8.0)]), Some(true));
        assert_eq!(is_met(&[(1.0, 3.1), (2.0, 6.2), (4.0, 4.0)]), Some(false));
        assert_eq!(is_met(&[]), None);
    }
}

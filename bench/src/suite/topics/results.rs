//! The measurements of one cell: a row for each number of workers, and the goals.

use serde::Serialize;

use super::{ScalingGoal, TopicsCell, WORKERS};
use crate::load::topics::TopicReport;
use crate::suite::Format;
use crate::suite::measurements::median;
use crate::suite::programs::Kind;
use crate::suite::table::{Table, number};
use crate::suite::verdict::Goal;

/// CPU times are compared with those of a server with this number of workers. It is the smallest server that passes
/// messages between threads.
const FEW_WORKERS: usize = 2;
const MOST_WORKERS: usize = WORKERS[WORKERS.len() - 1];
/// The additional wake-ups per broadcast that are tolerated, because timers also wake idle workers.
const TIMER_WAKE_UPS: f64 = 0.2;
/// The largest CPU time relative to another version of Wingbeat.
const MAX_BASELINE_RATIO: f64 = 1.03;

const COLUMNS: [&str; 9] =
    ["cell", "workers", "per second", "core", "CPU us", "x 2 workers", "p50 us", "wake-ups", "x baseline"];

#[derive(Debug)]
pub(super) struct Results {
    cell: TopicsCell,
    /// The server, its number of workers, and its report, in the order of the rounds.
    reports: Vec<(Kind, usize, TopicReport)>,
}

/// The medians of one cell with one number of workers. Ratios are medians of the ratios within each round.
#[derive(Debug, Serialize)]
struct TopicsRow {
    cell: &'static str,
    workers: usize,
    /// Deliveries or commands per second.
    rate: Option<f64>,
    /// The number of cores that the server used.
    utilisation: Option<f64>,
    /// CPU time per delivery or command.
    cpu_us: Option<f64>,
    /// CPU time relative to [`FEW_WORKERS`].
    cpu_ratio: Option<f64>,
    p50_us: Option<f64>,
    /// Wake-ups of the server's threads per broadcast or command.
    wake_ups: Option<f64>,
    /// CPU time relative to the other version with the same number of workers.
    baseline_ratio: Option<f64>,
}

impl Results {
    pub(super) fn new(cell: TopicsCell) -> Self {
        Self { cell, reports: Vec::new() }
    }

    pub(super) fn push(&mut self, kind: Kind, workers: usize, report: TopicReport) {
        self.reports.push((kind, workers, report));
    }

    pub(super) fn print(&self, table: &Table, format: Format) {
        for row in WORKERS.map(|workers| self.row(workers)) {
            if format == Format::Json {
                table.print_json(&row);
            }
            let columns = [
                row.cell.to_owned(),
                row.workers.to_string(),
                number(row.rate, 0),
                number(row.utilisation, 2),
                number(row.cpu_us, 1),
                number(row.cpu_ratio, 2),
                number(row.p50_us, 0),
                number(row.wake_ups, 2),
                number(row.baseline_ratio, 2),
            ];
            print_line(format, &columns);
        }
    }

    pub(super) fn goals(&self) -> impl Iterator<Item = Goal> {
        let most = self.row(MOST_WORKERS);
        let goal = |what: String, figure: Option<f64>, limit: f64| {
            let is_met = figure.is_some_and(|figure| figure <= limit);
            Goal::new(format!("{}: {what}", self.cell.name), number(figure, 2), is_met)
        };
        let own = match self.cell.limit {
            ScalingGoal::None => None,
            ScalingGoal::CpuRatio(limit) => {
                let what = format!("{MOST_WORKERS} workers take at most {limit} times the CPU of {FEW_WORKERS}");
                Some(goal(what, most.cpu_ratio, limit))
            }
            ScalingGoal::NoWakeUp => {
                let what = format!("{MOST_WORKERS} workers have at most {TIMER_WAKE_UPS} wake-ups more than one");
                let more = most.wake_ups.zip(self.row(1).wake_ups).map(|(most, one)| most - one);
                Some(goal(what, more, TIMER_WAKE_UPS))
            }
        };
        let worst = WORKERS.into_iter().filter_map(|workers| self.row(workers).baseline_ratio).reduce(f64::max);
        let what = format!("at most {MAX_BASELINE_RATIO} times the CPU of the baseline");
        own.into_iter().chain(worst.map(|worst| goal(what, Some(worst), MAX_BASELINE_RATIO)))
    }

    fn row(&self, workers: usize) -> TopicsRow {
        let ours = || self.rounds(Kind::Ours, workers);
        let of = |figure: fn(&TopicReport) -> Option<f64>| median(ours().filter_map(figure).collect());
        let cpu_ratio_to = |kind, workers| {
            let rounds = ours().zip(self.rounds(kind, workers));
            median(rounds.filter_map(|(ours, other)| Some(ours.report.cpu_ns? / other.report.cpu_ns?)).collect())
        };
        TopicsRow {
            cell: self.cell.name,
            workers,
            rate: of(|round| Some(round.report.rate)),
            utilisation: of(|round| round.report.utilisation),
            cpu_us: of(|round| Some(round.report.cpu_ns? / 1000.0)),
            cpu_ratio: cpu_ratio_to(Kind::Ours, FEW_WORKERS),
            p50_us: of(|round| Some(round.report.latency?.p50)),
            wake_ups: of(|round| round.wake_ups),
            baseline_ratio: cpu_ratio_to(Kind::Baseline, workers),
        }
    }

    fn rounds(&self, kind: Kind, workers: usize) -> impl Iterator<Item = &TopicReport> {
        self.reports.iter().filter(move |found| (found.0, found.1) == (kind, workers)).map(|found| &found.2)
    }
}

pub(super) fn print_header(format: Format) {
    print_line(format, &COLUMNS.map(String::from));
    if format == Format::Markdown {
        println!("|{}", " --- |".repeat(COLUMNS.len()));
    }
}

fn print_line(format: Format, columns: &[String; COLUMNS.len()]) {
    match format {
        Format::Json => {}
        Format::Markdown => println!("| {} |", columns.join(" | ")),
        Format::Table => {
            let [cell, figures @ ..] = columns;
            println!("{cell:<20} {}", figures.each_ref().map(|figure| format!("{figure:>11}")).join(" "));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::CELLS;
    use super::*;
    use crate::load::report::Report;

    #[test]
    fn each_goal_can_be_met_and_missed() {
        // The cell, the CPU time and wake-ups of 32 workers, the CPU time of the baseline, and the verdicts.
        for (name, cpu_ns, wake_ups, baseline_ns, expected) in [
            ("plain, fixed rate", 150.0, 9.0, None, &[true][..]),
            ("plain, fixed rate", 151.0, 1.0, None, &[false]),
            ("history, fixed rate", 200.0, 1.0, Some(195.0), &[true, true]),
            ("presence, fixed rate", 201.0, 1.0, Some(195.0), &[false, false]),
            ("no members", 900.0, 1.1, None, &[true]),
            ("no members", 100.0, 2.0, None, &[false]),
            ("kick", 900.0, 9.0, None, &[]),
        ] {
            let report = |cpu_ns, wake_ups| TopicReport {
                report: Report { cpu_ns: Some(cpu_ns), ..Report::default() },
                wake_ups: Some(wake_ups),
            };
            let mut results = Results::new(CELLS.into_iter().find(|cell| cell.name == name).expect("a cell"));
            results.push(Kind::Ours, 1, report(50.0, 1.0));
            results.push(Kind::Ours, 2, report(100.0, 2.0));
            results.push(Kind::Ours, 32, report(cpu_ns, wake_ups));
            if let Some(cpu_ns) = baseline_ns {
                results.push(Kind::Baseline, 32, report(cpu_ns, 32.0));
            }
            assert_eq!(results.goals().map(|goal| goal.is_met).collect::<Vec<_>>(), expected, "{name}, {cpu_ns} ns");
        }
    }
}

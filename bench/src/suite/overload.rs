//! Overloads: checks that a server whose clients ask for too much still finishes work, stays within its memory, and
//! goes on serving its other clients.

use std::io;
use std::process::Command;
use std::thread::scope;

use super::programs::{self, Kind, Program};
use super::server::{Placement, Server};
use super::table::Table;
use super::verdict::{self, Goal};
use super::{Format, Suite};
use crate::load::overload::{Crowd, FACTOR, Overload, OverloadResult, Stall, Work};

/// The smallest rate of work under overload, relative to the rate at the load that fits.
const MIN_RATIO: f64 = 0.8;
/// The smallest rate at the load that fits, relative to the ideal rate. A low rate would make [`MIN_RATIO`] easy.
const MIN_OF_IDEAL: f64 = 0.8;
const MAX_P99_MS: f64 = 100.0;

/// A rate is measured for this many times `--seconds`.
const WINDOW_FACTOR: u32 = 20;

/// Prints the results, and collects their goals.
struct OverloadReport {
    table: Table,
    format: Format,
    goals: Vec<Goal>,
    has_succeeded: bool,
}

/// Runs each load once, on a new server. Returns `false` if a server finishes too little or exceeds its memory, or if a
/// bystander misses a reply.
pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<bool> {
    let path = suite.app.clone().map_or_else(|| programs::build("overloaded", &["wingbeat-bench/overload"]), Ok)?;
    let program = Program::new(Kind::Ours, "wingbeat", path);
    let measure = |load: Overload| {
        let mut command = Command::new(&program.path);
        command.env("WINGBEAT_MEMORY", load.memory_bytes().to_string());
        let server = Server::start_as(&mut command, &program, placement)?;
        load.run(server.target(), suite.duration * WINDOW_FACTOR)
    };
    let mut report = OverloadReport::begin(suite.format);
    // These loads take long, but need little CPU time, so their servers run side by side.
    scope(|scope| {
        let crowds = scope.spawn(|| {
            let crowds = selected(suite, "1 GiB", Crowd::ALL);
            crowds.map(|(name, crowd)| (name, crowd, measure(Overload::Crowd(crowd)))).collect::<Vec<_>>()
        });
        for (name, work) in selected(suite, "work", Work::ALL) {
            let fitting = scope.spawn(move || measure(Overload::Fitting(work)));
            let excessive = measure(Overload::Excessive(work));
            report.add_work(&name, work, fitting.join().expect("a load does not panic"), excessive);
        }
        for (name, crowd, result) in crowds.join().expect("a load does not panic") {
            if let Some(done) = report.add(&name, Overload::Crowd(crowd), result) {
                report.require(Goal::new(
                    format!("{name}: all finish"),
                    done.to_string(),
                    done as usize == crowd.clients(),
                ));
            }
        }
    });
    for (name, stall) in selected(suite, "stalled", Stall::ALL) {
        report.add(&name, Overload::Stalled(stall), measure(Overload::Stalled(stall)));
    }
    for (name, load) in [("5,000 TLS handshakes", Overload::Handshakes), ("all together", Overload::Together)] {
        if suite.selects(name) {
            report.add(name, load, measure(load));
        }
    }
    report.table.judge(&report.goals, &verdict::summary(&report.goals));
    Ok(report.has_succeeded)
}

/// The cells of a group that `--only` selects, with their full names.
fn selected<T>(
    suite: &Suite,
    group: &str,
    cells: impl IntoIterator<Item = (&'static str, T)>,
) -> impl Iterator<Item = (String, T)> {
    cells.into_iter().map(move |(name, load)| (format!("{group}: {name}"), load)).filter(|cell| suite.selects(&cell.0))
}

impl OverloadReport {
    fn begin(format: Format) -> Self {
        if format != Format::Json {
            println!("| load | finished | failed attempts | cores | peak, MiB | failed bystanders | p99, ms |");
            println!("| --- | --: | --: | --: | --: | --: | --: |");
        }
        Self { table: Table::without_header("overload", format), format, goals: Vec::new(), has_succeeded: true }
    }

    fn add_work(
        &mut self,
        name: &str,
        work: Work,
        fitting: io::Result<OverloadResult>,
        excessive: io::Result<OverloadResult>,
    ) {
        let clients = work.fitting_clients();
        let fitting = self.add(&format!("{name} x {clients}"), Overload::Fitting(work), fitting);
        let excessive = self.add(&format!("{name} x {}", FACTOR * clients), Overload::Excessive(work), excessive);
        let Some((fitting, excessive)) = fitting.zip(excessive) else { return };
        let goal = |what, ratio: f64, least| {
            Goal::new(
                format!("{name}: {what} at least {least}"),
                format!("{ratio:.2}"),
                ratio.is_finite() && ratio >= least,
            )
        };
        self.goals.push(goal("fitting / ideal", fitting / (clients as f64 * work.ideal_rate()), MIN_OF_IDEAL));
        self.require(goal("overload / fitting", excessive / fitting, MIN_RATIO));
    }

    /// Prints the row of one server, and returns how much it has finished.
    fn add(&mut self, name: &str, load: Overload, result: io::Result<OverloadResult>) -> Option<f64> {
        self.has_succeeded &= result.is_ok();
        let result = result.inspect_err(|error| self.table.fail(name, error)).ok()?;
        let OverloadResult { done, seconds, cores, failed_bystanders, p99_ms, .. } = result;
        let peak_mib = result.peak_bytes >> 20;
        let most_mib = load.memory_bytes() as u64 >> 20;
        let failures: usize = result.failures.values().sum();
        let finished = match load {
            Overload::Fitting(work) | Overload::Excessive(work) => format!("{done:.1} {}/s", work.unit()),
            Overload::Crowd(crowd) => format!("{done} of {} in {seconds:.0} s", crowd.clients()),
            _ => String::new(),
        };
        if self.format == Format::Json {
            self.table.print_json(&serde_json::json!({ "cell": name, "figures": result }));
        } else {
            println!(
                "| {name} | {finished} | {failures} | {cores:.2} | {peak_mib} | {failed_bystanders} | {p99_ms:.1} |"
            );
        }
        self.require(Goal::new(
            format!("{name}: below {most_mib} MiB"),
            format!("{peak_mib} MiB"),
            peak_mib < most_mib,
        ));
        self.require(Goal::new(
            format!("{name}: no bystander fails"),
            failed_bystanders.to_string(),
            failed_bystanders == 0,
        ));
        self.goals.push(Goal::new(
            format!("{name}: p99 below {MAX_P99_MS} ms"),
            format!("{p99_ms:.1} ms"),
            p99_ms < MAX_P99_MS,
        ));
        Some(done)
    }

    /// Adds a goal without which the command fails.
    fn require(&mut self, goal: Goal) {
        self.has_succeeded &= goal.is_met;
        self.goals.push(goal);
    }
}

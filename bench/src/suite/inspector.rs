//! The cost of the inspector: our echo server with and without a full recorder, and whether its memory stays within the
//! limit.

use std::io;
use std::time::Duration;

use serde::Serialize;

use super::measurements::median;
use super::programs::{self, Kind, Program};
use super::server::{Placement, Server};
use super::table::{Table, number};
use super::verdict::{self, Goal};
use super::{Format, Suite};
use crate::load::echo::EchoLoad;
use crate::load::payload::Payload;
use crate::load::report::Report;
use crate::load::windows::Pace;
use crate::process::resident_bytes;

/// Message size, connections, and messages in flight on each.
const CELLS: [(usize, usize, usize); 6] =
    [(20, 1, 1), (20, 100, 1), (128, 100, 1), (1024, 100, 1), (16 << 10, 100, 1), (20, 100, 16)];

/// The limit of the recorder in MiB. It is small, so that the recorder is soon full.
const RING_MIB: u64 = 16;
/// Echoes per second while memory is measured. Each echo records two frames.
const ECHOES: f64 = 25_000.0;
/// The duration of the memory measurement.
const MEMORY_DURATION: Duration = Duration::from_secs(60);
/// How much memory may grow in addition to the recording: buffers, and pages that the allocator keeps.
const MAX_EXTRA_BYTES: u64 = 8 << 20;

#[derive(Serialize)]
struct InspectorRow {
    cell: String,
    /// Echoes per second without and with a recorder.
    plain: f64,
    recorded: f64,
    rate_ratio: Option<f64>,
    /// The median of the ratios of CPU time.
    cpu_ratio: Option<f64>,
}

pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<bool> {
    let path = programs::build("echo", &["wingbeat-bench/inspector"])?;
    let plain = Program::new(Kind::Ours, "nobody looks", path);
    let recorded = plain.with("recorded", &["--inspect", &RING_MIB.to_string()]);
    let table = Table::without_header("inspector", suite.format);
    match suite.format {
        Format::Markdown => println!("| cell | per second | recorded | rate x | CPU x |\n|{}", " --- |".repeat(5)),
        Format::Table => println!("{:<16} {:>11} {:>11} {:>7} {:>7}", "", "per second", "recorded", "rate x", "CPU x"),
        Format::Json => {}
    }
    let mut goals = Vec::new();
    for (size, connections, window) in CELLS {
        let cell = format!("{size} x {connections} x {window}");
        if !suite.selects(&cell) {
            continue;
        }
        let row = row(cell, suite, size, connections, window, [&plain, &recorded], placement)?;
        print(&table, suite.format, &row);
    }
    if suite.only.is_empty() || suite.only.iter().any(|text| text == "memory") {
        goals.push(memory(&recorded, placement)?);
    }
    table.judge(&goals, &verdict::summary(&goals));
    Ok(true)
}

fn load(size: usize, connections: usize, pace: Pace) -> EchoLoad {
    EchoLoad { path: "/".into(), size, payload: Payload::Binary, connections, pace }
}

/// Measures both servers alternately.
fn row(
    cell: String,
    suite: &Suite,
    size: usize,
    connections: usize,
    window: usize,
    programs: [&Program; 2],
    placement: Placement,
) -> io::Result<InspectorRow> {
    let [plain, recorded] = programs.map(|program| Server::start(program, placement));
    let servers = [plain?, recorded?];
    let load = load(size, connections, Pace { window, duration: suite.duration, rate: None });
    let mut rounds: Vec<[Report; 2]> = Vec::new();
    for _ in 0..suite.rounds {
        rounds.push([load.run(&servers[0].target())?, load.run(&servers[1].target())?]);
    }
    let ratio = |figure: fn(&Report) -> Option<f64>| {
        let ratios = rounds.iter().filter_map(|[plain, recorded]| Some(figure(recorded)? / figure(plain)?));
        median(ratios.collect())
    };
    let rate = |index: usize| median(rounds.iter().map(|round| round[index].rate).collect()).unwrap_or(f64::NAN);
    Ok(InspectorRow {
        cell,
        plain: rate(0),
        recorded: rate(1),
        rate_ratio: ratio(|report| Some(report.rate)),
        cpu_ratio: ratio(|report| report.cpu_ns),
    })
}

fn print(table: &Table, format: Format, row: &InspectorRow) {
    let InspectorRow { cell, plain, recorded, rate_ratio, cpu_ratio } = row;
    let [rate_ratio, cpu_ratio] = [rate_ratio, cpu_ratio].map(|ratio| number(*ratio, 2));
    match format {
        Format::Json => table.print_json(row),
        Format::Markdown => println!("| {cell} | {plain:.0} | {recorded:.0} | {rate_ratio} | {cpu_ratio} |"),
        Format::Table => println!("{cell:<16} {plain:>11.0} {recorded:>11.0} {rate_ratio:>7} {cpu_ratio:>7}"),
    }
}

/// Records frames for a minute, many times more than the recorder can keep.
fn memory(recorded: &Program, placement: Placement) -> io::Result<Goal> {
    let server = Server::start(recorded, placement)?;
    let target = server.target();
    let resident = || target.pid.map_or(Ok(0), resident_bytes);
    let before = resident()?;
    let report = load(128, 100, Pace { window: 1, duration: MEMORY_DURATION, rate: Some(ECHOES) }).run(&target)?;
    let grown = resident()?.saturating_sub(before);
    let mib = |bytes: u64| bytes as f64 / 1_048_576.0;
    let what = format!(
        "{:.0} frames a second for a minute: at most {RING_MIB} MiB kept, and {:.0} beside",
        2.0 * report.rate,
        mib(MAX_EXTRA_BYTES)
    );
    Ok(Goal::new(what, format!("{:.1} MiB", mib(grown)), grown <= (RING_MIB << 20) + MAX_EXTRA_BYTES))
}

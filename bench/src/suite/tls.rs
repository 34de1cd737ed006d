//! The cells over TLS: echo, fan-out, compressed fan-out and handshakes. The floor does not speak TLS, so the goals
//! compare Wingbeat with the servers from the command line.

use std::time::Duration;

use super::cells::{Cell, Outcome};
use super::markdown::{names, print_line};
use super::measurements::{CellResult, Row, ServerResult};
use super::programs::Kind;
use super::raw::{name, raw_echo, raw_fanout};
use super::table::number;
use super::verdict::Goal;
use crate::load::fanout::FanoutLoad;
use crate::load::payload::Payload;
use crate::load::tls::HandshakeLoad;

/// Message size, connections and window.
const ECHO: [(usize, usize, usize); 7] =
    [(20, 1, 1), (20, 100, 1), (20, 100, 16), (1024, 100, 1), (1024, 100, 16), (16_384, 100, 1), (16_384, 100, 16)];
/// Message size, subscribers and window.
const FANOUT: [(usize, usize, usize); 4] = [(64, 1000, 1), (64, 100, 16), (16_384, 100, 1), (16_384, 100, 16)];
/// Fan-out of JSON, which is measured with and without compression.
const JSON: [(usize, usize, usize); 2] = [(1024, 100, 1), (4096, 100, 16)];

/// The smallest rate and the largest CPU time, relative to another server.
const MIN_RATE: f64 = 0.97;
const MAX_CPU: f64 = 1.0;

pub(super) fn cells(duration: Duration) -> Vec<Cell> {
    let echo = ECHO.map(|(size, connections, window)| {
        let load = raw_echo(size, Payload::Binary, connections, window, duration);
        let name = format!("echo {}", name(size, "", connections, window));
        Cell::new(name, move |target| load.run_over_tls(target).map(Outcome::Load))
    });
    let fanout = |kind: &str, payload, is_compressed, (size, subscribers, window)| {
        let load = FanoutLoad { payload, ..raw_fanout(size, subscribers, window, duration) };
        let name = format!("{kind} {}", name(size, "", subscribers, window));
        Cell::new(name, move |target| load.run_over_tls(target, is_compressed).map(Outcome::Load))
    };
    let binary = FANOUT.map(|cell| fanout("fan-out", Payload::Binary, false, cell));
    let json =
        JSON.map(|cell| [fanout("JSON", Payload::Json, false, cell), fanout("deflate", Payload::Json, true, cell)]);
    let load = HandshakeLoad { path: "/".into(), duration };
    let handshakes = Cell::new("handshakes".into(), move |target| load.run(target).map(Outcome::Load));
    echo.into_iter().chain(binary).chain(json.into_iter().flatten()).chain([handshakes]).collect()
}

/// One goal for each cell and each server from the command line.
pub(super) fn goals(measured: &[CellResult]) -> Vec<Goal> {
    let goal = |measured: &CellResult, other: &ServerResult| {
        let (rate, cpu) = ratios(measured, other)?;
        let what = format!("{}: {MIN_RATE} of {}, no more CPU", measured.cell, other.server);
        Some(Goal::new(what, format!("rate {rate:.3}, CPU {cpu:.3}"), rate >= MIN_RATE && cpu <= MAX_CPU))
    };
    let pairs = measured.iter().flat_map(|cell| cell.of_kind(Kind::CommandLine).map(move |other| (cell, other)));
    pairs.filter_map(|(cell, other)| goal(cell, other)).collect()
}

/// Prints our figures, and their ratios to each server from the command line.
pub(super) fn print_markdown(measured: &[CellResult]) {
    let mut head = ["cell", "per second", "CPU ns", "core"].map(String::from).to_vec();
    for other in names(measured, Kind::CommandLine) {
        head.extend([format!("to {other}: rate"), "CPU".into(), "its core".into()]);
    }
    let rule = vec!["---".to_owned(); head.len()];
    print_line(head);
    print_line(rule);
    for measured in measured {
        let Some(ours) = Row::of(measured, Kind::Ours) else { continue };
        let mut columns = vec![ours.cell, number(ours.rate, 0), number(ours.cpu_ns, 0), number(ours.utilisation, 2)];
        for other in measured.of_kind(Kind::CommandLine) {
            let (rate, cpu) = ratios(measured, other).unzip();
            columns.extend([rate, cpu, measured.row(other).utilisation].map(|figure| number(figure, 2)));
        }
        print_line(columns);
    }
}

/// Our rate and CPU time, relative to those of `other`.
fn ratios(measured: &CellResult, other: &ServerResult) -> Option<(f64, f64)> {
    let ours = measured.of_kind(Kind::Ours).next()?;
    measured.ratio(ours, other, |figures| figures.rate).zip(measured.ratio(ours, other, |figures| figures.cpu_ns))
}

#[cfg(test)]
mod tests {
    use super::super::cells::Criteria;
    use super::super::measurements::tests::server_result;
    use super::*;

    #[test]
    fn a_cell_needs_the_rate_and_the_cpu_time() {
        for (ours, is_met) in [((98.0, 10.0), true), ((96.0, 9.0), false), ((120.0, 10.1), false)] {
            let servers = vec![
                server_result("ours", Kind::Ours, &[ours]),
                server_result("other", Kind::CommandLine, &[(100.0, 10.0)]),
            ];
            let goals = goals(&[CellResult { cell: "cell".into(), criteria: Criteria::default(), servers }]);
            assert_eq!(goals.iter().map(|goal| goal.is_met).collect::<Vec<_>>(), [is_met], "{ours:?}");
        }
    }
}

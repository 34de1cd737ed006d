//! An echo in a loop of `recv` and `send`, compared with our callback and with the loops of other crates. Also a
//! broadcast over a `Mutex` of sinks, compared with the same program on axum.

use std::time::Duration;

use super::cells::{Cell, Criteria, Outcome};
use super::measurements::CellResult;
use super::programs::{Kind, Program};
use super::raw::{name, raw_echo, raw_fanout};
use super::verdict::Goal;
use crate::load::fanout::FanoutLoad;
use crate::load::payload::Payload;

/// Message size, connections and window.
const CELLS: [(usize, usize, usize); 5] =
    [(128, 1, 1), (128, 100, 1), (128, 100, 16), (16_384, 100, 1), (1 << 20, 4, 1)];

/// The clients of a broadcast.
const SINKS: usize = 300;

pub(super) fn broadcast_cells(duration: Duration) -> Vec<Cell> {
    let cell = |sender| {
        let load = FanoutLoad { publish_path: format!("/{sender}"), ..raw_fanout(128, SINKS, 1, duration) };
        Cell::new(format!("{SINKS} sinks, from a {sender}"), move |target| load.run(target).map(Outcome::Load))
            .with_criteria(Criteria { has_peers: true, ..Criteria::default() })
    };
    ["callback", "task"].map(cell).into()
}

pub(super) fn cells(duration: Duration) -> Vec<Cell> {
    let cell = |(size, connections, window)| {
        let load = raw_echo(size, Payload::Binary, connections, window, duration);
        Cell::new(format!("loop {}", name(size, "", connections, window)), move |target| {
            load.run(target).map(Outcome::Load)
        })
        .with_criteria(Criteria { has_peers: true, ..Criteria::default() })
    };
    CELLS.map(cell).into()
}

/// The ways in which an echo server is measured. The plain loop of another crate flushes after each message.
pub(super) fn styles(program: &Program) -> Vec<Program> {
    let beside = |name, arguments| Program { kind: Kind::CommandLine, ..program.with(name, arguments) };
    match (program.kind, program.name.as_str()) {
        (Kind::Ours, _) => {
            vec![
                program.with("loop", &["--lane", "loop"]),
                beside("split", &["--lane", "split"]),
                beside("AxumSocket", &["--lane", "axum-socket"]),
                beside("callback", &[]),
            ]
        }
        (Kind::Baseline, _) => vec![
            beside("old loop", &["--lane", "loop"]),
            beside("old split", &["--lane", "split"]),
            beside("old AxumSocket", &["--lane", "axum-socket"]),
            beside("old callback", &[]),
        ],
        (Kind::Peer, name @ ("axum" | "tungstenite")) => {
            vec![program.with(name, &["--plain"]), program.with(format!("{name} feed"), &[])]
        }
        (Kind::CommandLine, _) => vec![program.clone()],
        _ => Vec::new(),
    }
}

pub(super) fn goals(measured: &[CellResult]) -> Vec<Goal> {
    let mut goals = Vec::new();
    for cell in measured {
        let server = |name| cell.servers.iter().find(|result| result.server == name);
        let limits: &[_] = if cell.cell.contains("sinks") {
            &[("wingbeat", "axum", 1.5)]
        } else if cell.cell.ends_with(" x 16") {
            &[("loop", "axum", 1.0 / 3.0), ("loop", "callback", 2.0)]
        } else {
            &[("loop", "axum", 1.0)]
        };
        goals.extend(limits.iter().chain(&[("AxumSocket", "loop", 1.15)]).filter_map(|&(ours, other, most)| {
            let ratio = cell.ratio(server(ours)?, server(other)?, |round| round.cpu_ns)?;
            let what = format!("{}: {ours} takes at most {most:.2} of the CPU of {other}", cell.cell);
            Some(Goal::new(what, format!("{ratio:.2}"), ratio <= most))
        }));
    }
    goals
}

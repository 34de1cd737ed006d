//! An echo of JSON with permessage-deflate, beside Bun and ws: each server inflates a message, and compresses it again.

use std::io::{self, Error};

use super::costs::{Results, Series};
use super::programs::{self, Kind, Program};
use super::raw::bytes;
use super::server::{Placement, Server};
use super::{Peers, Suite};
use crate::load::compressed_echo::CompressedEchoLoad;
use crate::load::documents::Document;

const CONNECTIONS: usize = 20;
const BUN_ECHO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/bun/echo.js");
const WS_ECHO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/socket-io/ws-echo.js");

pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<()> {
    let mut programs =
        vec![Program::new(Kind::Ours, "wingbeat", programs::build("echo", &["wingbeat-bench/servers"])?)];
    programs.extend(programs::baseline(suite, "echo"));
    if suite.peers != Peers::None {
        for (name, path, script) in [("Bun", programs::bun(), BUN_ECHO), ("ws", "node".into(), WS_ECHO)] {
            programs.push(Program::new(Kind::Peer, name, path).with(name, &[script]));
        }
    }
    let servers = programs.iter().map(|program| Server::start(program, placement)).collect::<io::Result<Vec<_>>>()?;
    let results = Results::begin("compression", suite.format);
    let mut cells = Vec::new();
    for document in Document::ALL {
        for size in Document::SIZES {
            let name = format!("{}, {}", document.name(), bytes(size));
            if suite.selects(&name) {
                let cell = measure(suite, &programs, &servers, document, size)?;
                results.push(&name, "µs", &cell.costs);
                results.push(&format!("{name}: the echo's frame"), "bytes", &cell.frames);
                cells.push(cell.costs);
            }
        }
    }
    results.push("geometric mean", "µs", &geometric_means(&programs, &cells));
    Ok(())
}

/// The CPU time and the frame size of each server, for one kind and size of message.
struct Cell {
    costs: Vec<Series>,
    /// The mean size of an echo.
    frames: Vec<Series>,
}

fn measure(
    suite: &Suite,
    programs: &[Program],
    servers: &[Server],
    document: Document,
    size: usize,
) -> io::Result<Cell> {
    let named = |index: usize, error: Error| Error::other(format!("{}: {error}", programs[index].name));
    let mut costs = Vec::from_iter(programs.iter().map(Series::new));
    let mut frames = costs.clone();
    let mut loads = Vec::new();
    for (index, server) in servers.iter().enumerate() {
        let prepared = server.measure(|target| CompressedEchoLoad::prepare(target, "/deflate", document, size));
        let load = prepared.map_err(|error| named(index, error))?;
        frames[index].rounds.push(load.echo_bytes().sum::<usize>() as f64 / load.echo_bytes().len() as f64);
        loads.push(load);
    }
    for _ in 0..suite.rounds {
        for (index, server) in servers.iter().enumerate() {
            let measured = server.measure(|target| loads[index].run(target, CONNECTIONS, suite.duration));
            let report = measured.map_err(|error| named(index, error))?;
            costs[index].rounds.extend(report.cpu_ns.map(|ns| ns / 1e3));
        }
    }
    Ok(Cell { costs, frames })
}

/// For each server and round, the geometric mean of its costs in all cells.
fn geometric_means(programs: &[Program], cells: &[Vec<Series>]) -> Vec<Series> {
    let mut means = Vec::from_iter(programs.iter().map(Series::new));
    for (index, mean) in means.iter_mut().enumerate() {
        let rounds = cells.iter().map(|costs| costs[index].rounds.len()).min().unwrap_or(0);
        for round in 0..rounds {
            let logarithms: f64 = cells.iter().map(|costs| costs[index].rounds[round].ln()).sum();
            mean.rounds.push((logarithms / cells.len() as f64).exp());
        }
    }
    means
}

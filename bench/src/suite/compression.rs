//! JSON with permessage-deflate, beside Bun and ws. For an echo, a server inflates a message and compresses it again.
//! For a broadcast, it compresses a message for all clients.

use std::io::{self, Error};

use super::costs::{Results, Series};
use super::programs::{self, Kind, Program};
use super::raw::bytes;
use super::server::{Placement, Server};
use super::{Peers, Suite};
use crate::load::compression::{CompressionLoad, Route};
use crate::load::documents::Document;
use crate::load::target::Target;

const CONNECTIONS: usize = 20;
const ROUTES: [(Route, &str, &[Document]); 2] =
    [(Route::Echo, "echo", &Document::ALL), (Route::Broadcast, "broadcast", &[Document::Prose])];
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
    // Each route has its own mean, so that a large lead in one cannot hide a loss in the other.
    for (route, route_name, documents) in ROUTES {
        let mut cells = Vec::new();
        for &document in documents {
            for size in Document::SIZES {
                let name = format!("{route_name}, {}, {}", document.name(), bytes(size));
                if suite.selects(&name) {
                    let prepare = |target: &Target| CompressionLoad::prepare(target, route, document, size);
                    let cell = measure(suite, &programs, &servers, prepare)?;
                    results.push(&name, "µs", &cell.costs);
                    results.push(&format!("{name}: frame"), "bytes", &cell.frames);
                    cells.push(cell.costs);
                }
            }
        }
        results.push(&format!("{route_name}, geometric mean"), "µs", &geometric_means(&programs, &cells));
    }
    Ok(())
}

/// The CPU time and the frame size of each server, for one kind and size of message.
struct Cell {
    costs: Vec<Series>,
    /// The mean size of the server's frames.
    frames: Vec<Series>,
}

fn measure(
    suite: &Suite,
    programs: &[Program],
    servers: &[Server],
    prepare: impl Fn(&Target) -> io::Result<CompressionLoad>,
) -> io::Result<Cell> {
    let named = |index: usize, error: Error| Error::other(format!("{}: {error}", programs[index].name));
    let mut costs = Vec::from_iter(programs.iter().map(Series::new));
    let mut frames = costs.clone();
    let mut loads = Vec::new();
    for (index, server) in servers.iter().enumerate() {
        let load = server.measure(&prepare).map_err(|error| named(index, error))?;
        frames[index].rounds.push(load.frame_bytes().sum::<usize>() as f64 / load.frame_bytes().len() as f64);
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

//! An echo of JSON with permessage-deflate, beside Bun and ws: each server inflates a message, and compresses it again.

use std::io::{self, Error};

use super::costs::{Results, Series};
use super::programs::{self, Kind, Program};
use super::raw::{bytes, raw_echo};
use super::server::{Placement, Server};
use super::{Peers, Suite};
use crate::load::echo::EchoLoad;
use crate::load::payload::Payload;

/// ws compresses no message below 1 KiB.
const SIZES: [usize; 4] = [1 << 10, 4 << 10, 16 << 10, 64 << 10];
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
    for size in SIZES.into_iter().filter(|size| suite.selects(&bytes(*size))) {
        let load =
            EchoLoad { path: "/deflate".into(), ..raw_echo(size, Payload::Json, CONNECTIONS, 1, suite.duration) };
        let mut costs = Vec::from_iter(programs.iter().map(Series::new));
        let mut frames = costs.clone();
        for _ in 0..suite.rounds {
            for (index, server) in servers.iter().enumerate() {
                let measured = server.measure(|target| load.run_compressed(target));
                let (report, frame_bytes) =
                    measured.map_err(|error| Error::other(format!("{}: {error}", programs[index].name)))?;
                costs[index].rounds.extend(report.cpu_ns.map(|ns| ns / 1e3));
                frames[index].rounds.push(frame_bytes as f64);
            }
        }
        results.push(&bytes(size), "µs", &costs);
        results.push(&format!("{}: the echo's frame", bytes(size)), "bytes", &frames);
    }
    Ok(())
}

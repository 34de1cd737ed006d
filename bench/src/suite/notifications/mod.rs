//! The program `wingbeat` beside Socket.IO on Node and the floor: users connect with a JWT, and get notifications
//! through the HTTP API. In each round, a new process of each server goes through all cells.

use std::io;
use std::process::Command;
use std::time::Duration;

use super::cells::Criteria;
use super::measurements::{CellResult, Measurement, ServerResult};
use super::programs::{self, Kind, Program};
use super::server::{Placement, Server};
use super::table::Table;
use super::verdict::{self, Goal};
use super::{Format, Peers, Suite, markdown};
use crate::load::notifications::{API_KEY, Calls, JWT_SECRET, Protocol, Users};

const USERS: usize = 10_000;
/// The most notifications in one measurement, and in the warm-up before it. The notifications of all cells together fit
/// into the server's history.
const NOTIFICATIONS: usize = 2 * USERS;

const CONNECT: &str = "connect";
const MEMORY: &str = "memory of a user";
const CALLS: [(&str, Calls); 3] = [
    ("single, 1 in flight", Calls { messages: 1, connections: 1 }),
    ("single, 16 in flight", Calls { messages: 1, connections: 16 }),
    ("batch of 100", Calls { messages: 100, connections: 1 }),
];

/// The largest CPU time of a notification, relative to the floor.
const MAX_FLOORS: f64 = 1.3;
/// The smallest ratios of Socket.IO's costs to ours.
const MIN_CONNECT_RATIO: f64 = 8.0;
const MIN_MEMORY_RATIO: f64 = 10.0;

const SERVE: &[&str] = &["serve", "--allow", "inbox:{sub}", "--history", "inbox:*"];
const SOCKET_IO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/socket-io/server.js");
/// A raised rate limit for the HTTP API, because the load exceeds the default. The server still checks each call
/// against the limit, so that cost is measured.
const API_RATE: &str = "1000000/s";

pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<()> {
    let (names, calls): (Vec<_>, Vec<_>) = CALLS.into_iter().filter(|(name, _)| suite.selects(name)).unzip();
    if calls.is_empty() && !suite.selects(CONNECT) && !suite.selects(MEMORY) {
        return Ok(());
    }
    let servers = servers(suite)?;
    let result = |(program, _): &(Program, _)| ServerResult {
        server: program.name.clone(),
        kind: program.kind,
        rounds: Vec::new(),
    };
    let cell = |name: &str| CellResult {
        cell: name.into(),
        criteria: Criteria::default(),
        servers: servers.iter().map(result).collect(),
    };
    let mut cells = Vec::from_iter([CONNECT, MEMORY].into_iter().chain(names).map(cell));
    for _ in 0..suite.rounds {
        for (index, (program, protocol)) in servers.iter().enumerate() {
            let measured = measure(program, *protocol, &calls, suite.duration, placement);
            let measured = measured.map_err(|error| io::Error::other(format!("{}: {error}", program.name)))?;
            cells.iter_mut().zip(measured).for_each(|(cell, figures)| cell.servers[index].rounds.push(figures));
        }
    }
    let table = Table::begin("notifications", suite.format);
    cells.iter().for_each(|cell| table.push(cell));
    if suite.format == Format::Markdown {
        markdown::print_channels(&cells);
    }
    let goals = Vec::from_iter(cells.iter().filter_map(goal));
    table.judge(&goals, &verdict::summary(&goals));
    Ok(())
}

fn servers(suite: &Suite) -> io::Result<Vec<(Program, Protocol)>> {
    let program = |kind, name, path, arguments| Program::new(kind, name, path).with(name, arguments);
    let mut servers = vec![
        (program(Kind::Floor, "floor", programs::build("floor", &[])?, &["--notifications"][..]), Protocol::Floor),
        (program(Kind::Ours, "wingbeat", programs::wingbeat(suite)?, SERVE), Protocol::Wingbeat),
    ];
    let baseline = programs::baseline(suite, "wingbeat").map(|baseline| baseline.with("baseline", SERVE));
    servers.extend(baseline.into_iter().chain(programs::others(suite)).map(|other| (other, Protocol::Wingbeat)));
    if suite.peers != Peers::None {
        servers.push((program(Kind::Peer, "Socket.IO", "node".into(), &[SOCKET_IO]), Protocol::SocketIo));
    }
    Ok(servers)
}

/// Starts a server, and returns its measurement for each cell, in the order of the cells.
fn measure(
    program: &Program,
    protocol: Protocol,
    calls: &[Calls],
    duration: Duration,
    placement: Placement,
) -> io::Result<Vec<Measurement>> {
    let server = Server::start_as(&mut command(program), program, placement)?;
    let mut users = Users::new(server.target(), protocol);
    let (connects, mut memory) = users.connect(USERS)?;
    let mut measured = Vec::new();
    for &calls in calls {
        users.notify(calls, NOTIFICATIONS, duration)?;
        measured.push(Measurement::from(&users.notify(calls, NOTIFICATIONS, duration)?));
    }
    drop((server, users));
    if protocol == Protocol::Wingbeat {
        // Measures the memory on a second server without huge pages, which earlier releases use. With huge pages, the
        // first users make megabytes resident, and later users fill them. The later users would then seem to need too
        // little memory.
        let server = Server::start_as(command(program).env("MIMALLOC_ALLOW_THP", "0"), program, placement)?;
        (_, memory) = Users::new(server.target(), protocol).connect(USERS)?;
    }
    Ok([Measurement::from(&connects), Measurement::from(&memory)].into_iter().chain(measured).collect())
}

fn command(program: &Program) -> Command {
    let mut command = Command::new(&program.path);
    command.env("WINGBEAT_JWT_SECRET", JWT_SECRET).env("WINGBEAT_API_KEY", API_KEY);
    command.env("WINGBEAT_API_RATE", API_RATE).env("NODE_ENV", "production");
    command
}

/// The goal of a cell; `None` if it refers to a server that was not measured.
fn goal(cell: &CellResult) -> Option<Goal> {
    let (name, ours) = (cell.cell.as_str(), cell.of_kind(Kind::Ours).next()?);
    let to_peer = |least: f64, figure: fn(&Measurement) -> Option<f64>| {
        let ratio = cell.ratio(cell.of_kind(Kind::Peer).next()?, ours, figure)?;
        Some(Goal::new(format!("{name}: at most 1/{least} of Socket.IO's"), format!("1/{ratio:.1}"), ratio >= least))
    };
    match name {
        CONNECT => to_peer(MIN_CONNECT_RATIO, |figures| figures.cpu_ns),
        MEMORY => to_peer(MIN_MEMORY_RATIO, |figures| figures.bytes_each),
        _ => cell.to_floor(ours, |figures| figures.cpu_ns).map(|ratio| {
            Goal::new(
                format!("{name}: at most {MAX_FLOORS} times the floor's CPU"),
                format!("{ratio:.2}"),
                ratio <= MAX_FLOORS,
            )
        }),
    }
}

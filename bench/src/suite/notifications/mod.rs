//! The standalone server beside Bun, Nchan, Socket.IO, Sockudo and the floor: users log in, and get notifications
//! through the HTTP API. Each cell starts new servers. They stay up and take short turns, so that a change of the
//! machine's speed affects all alike.

pub(super) mod handshakes;
mod servers;
mod sockudo;

use std::io;
use std::time::Duration;

use super::Suite;
use super::costs::{Results, Series};
use super::server::Placement;
use crate::load::notifications::{Calls, Protocol, Users};
use servers::{Contender, Running};

/// The users of each server. The load generator has the connections of all servers open at the same time.
const USERS: usize = 2_000;
/// The connections that receive a broadcast.
const MEMBERS: usize = 1_000;
/// The users who connect in one turn.
const CONNECTS: usize = 500;
/// The turns of connects before the first round, in which Bun and Node compile their code.
const WARM_UP_TURNS: usize = 10;
/// The notifications before the first round, for the same purpose.
const WARM_UP_NOTIFICATIONS: usize = 10_000;
const WARM_UP_BROADCASTS: usize = 30;
const MAX_WARM_UP: Duration = Duration::from_secs(4);

const MEMORY_USERS: usize = 10_000;
/// Memory varies little, and each of its rounds needs new servers.
const MAX_MEMORY_ROUNDS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cell {
    Notify(Calls),
    Broadcast,
    Connect,
    Memory,
    /// The memory of a user with this many topics. Only the builds of Wingbeat take part.
    Topics(usize),
}

const CELLS: [(&str, Cell); 11] = [
    ("single, 1 in flight", Cell::Notify(Calls::Single)),
    ("single, 16 in flight", Cell::Notify(Calls::Parallel)),
    ("new connection, curl", Cell::Notify(Calls::Curl)),
    ("new connection, requests", Cell::Notify(Calls::Requests)),
    ("batch of 100", Cell::Notify(Calls::Batch)),
    ("broadcast to 1000", Cell::Broadcast),
    ("connect and join", Cell::Connect),
    ("memory of a user", Cell::Memory),
    ("topics of a user: 1", Cell::Topics(1)),
    ("topics of a user: 5", Cell::Topics(5)),
    ("topics of a user: 10", Cell::Topics(10)),
];

pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<()> {
    let cells = Vec::from_iter(CELLS.into_iter().filter(|(name, _)| suite.selects(name)));
    if cells.is_empty() {
        return Ok(());
    }
    let mut contenders = servers::builds(suite)?;
    if cells.iter().any(|(_, cell)| !matches!(cell, Cell::Topics(_))) {
        contenders.extend(servers::others(suite)?);
    }
    let results = Results::begin("notifications", suite.format);
    for (name, cell) in cells {
        let contenders = Vec::from_iter(contenders.iter().filter(|contender| cell.applies_to(contender.protocol)));
        if let Some(topics) = cell.memory_topics() {
            results.push(name, "bytes", &memory(topics, &contenders, suite, placement)?);
            continue;
        }
        let (servers, brokers) = cpu(cell, &contenders, suite, placement)?;
        results.push(name, "µs", &servers);
        results.push(&format!("{name}: Redis"), "µs", &brokers);
    }
    Ok(())
}

/// Measures the microseconds of CPU time for one operation: those of each server, and those of its Redis.
fn cpu(
    cell: Cell,
    contenders: &[&Contender],
    suite: &Suite,
    placement: Placement,
) -> io::Result<(Vec<Series>, Vec<Series>)> {
    let mut loaded = Vec::new();
    for contender in contenders {
        let running = contender.start(placement)?;
        let users = cell.prepare(&running, contender.protocol).map_err(|error| contender.blame(&error))?;
        loaded.push((running, users));
    }
    let mut servers = Vec::from_iter(contenders.iter().map(|contender| Series::new(&contender.program)));
    let mut brokers = servers.clone();
    let mut order = Vec::from_iter(0..contenders.len());
    for _ in 0..suite.rounds {
        for &index in &order {
            let (running, users) = &mut loaded[index];
            let cost = running.cost(|| cell.take_turn(users, suite.duration));
            let cost = cost.map_err(|error| contenders[index].blame(&error))?;
            servers[index].rounds.push(cost.server_us);
            brokers[index].rounds.extend(cost.redis_us);
            if cell == Cell::Connect {
                users.disconnect();
                running.wait_until_idle()?;
            }
        }
        order.reverse();
    }
    Ok((servers, brokers))
}

/// Measures the bytes of resident memory for one user with this many topics.
fn memory(topics: usize, contenders: &[&Contender], suite: &Suite, placement: Placement) -> io::Result<Vec<Series>> {
    let mut servers = Vec::new();
    for contender in contenders {
        let mut series = Series::new(&contender.program);
        for _ in 0..suite.rounds.min(MAX_MEMORY_ROUNDS) {
            let running = contender.start_for_memory(topics, placement)?;
            let memory = Users::new(running.target(), contender.protocol).with_topics_each(topics).memory(MEMORY_USERS);
            series.rounds.push(memory.map_err(|error| contender.blame(&error))?.bytes_each);
        }
        servers.push(series);
    }
    Ok(servers)
}

impl Cell {
    fn applies_to(self, protocol: Protocol) -> bool {
        match self {
            Self::Notify(Calls::Batch) => protocol != Protocol::Nchan,
            Self::Memory => protocol != Protocol::Floor,
            Self::Topics(_) => protocol == Protocol::Wingbeat,
            Self::Notify(_) | Self::Broadcast | Self::Connect => true,
        }
    }

    /// The number of topics of each user, if this cell measures memory.
    fn memory_topics(self) -> Option<usize> {
        match self {
            Self::Memory => Some(1),
            Self::Topics(topics) => Some(topics),
            Self::Notify(_) | Self::Broadcast | Self::Connect => None,
        }
    }

    /// Connects the users of this cell, and warms the server up.
    fn prepare(self, running: &Running, protocol: Protocol) -> io::Result<Users> {
        let mut users = Users::new(running.target(), protocol);
        match self {
            Self::Notify(calls) => {
                users.connect(USERS)?;
                users.notify(calls, WARM_UP_NOTIFICATIONS, MAX_WARM_UP)?;
            }
            Self::Broadcast => {
                users = users.with_connections_each(MEMBERS);
                users.connect(1)?;
                users.notify(Calls::Single, WARM_UP_BROADCASTS, MAX_WARM_UP)?;
            }
            Self::Connect | Self::Memory | Self::Topics(_) => {
                for _ in 0..WARM_UP_TURNS {
                    users.connect(CONNECTS)?;
                    users.disconnect();
                }
            }
        }
        running.wait_until_idle()?;
        Ok(users)
    }

    /// Returns the number of deliveries or connects.
    fn take_turn(self, users: &mut Users, duration: Duration) -> io::Result<usize> {
        match self {
            Self::Notify(calls) => users.notify(calls, usize::MAX, duration),
            Self::Broadcast => users.notify(Calls::Single, usize::MAX, duration),
            Self::Connect | Self::Memory | Self::Topics(_) => users.connect(CONNECTS).map(|()| CONNECTS),
        }
    }
}

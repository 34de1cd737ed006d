//! Many topics with two members, on servers with 1 to 32 workers that share one core. The kernel distributes the
//! members between the workers. A broadcast should cost the same with any number of workers.
//!
//! The connections of all servers together would exceed a common limit of open files. So each round starts the servers
//! for one number of workers after the other.

mod results;

use std::io;
use std::time::Duration;

use super::programs::{self, Kind, Program};
use super::server::{Placement, Server};
use super::table::Table;
use super::{Suite, verdict};
use crate::load::topics::{Command, CommandLoad, SmallTopics, TopicKind, TopicReport};
use results::Results;

const TOPICS: usize = 2000;
const WORKERS: [usize; 4] = [1, 2, 8, 32];
/// Broadcasts per second in the cells with a fixed rate.
const BROADCAST_RATE: f64 = 2000.0;
/// Commands per second. A `disconnect` and the client's new handshake must fit between two commands.
const COMMAND_RATE: f64 = 1000.0;

/// The cells of the benchmark. Consecutive cells with the same kind of topic share their servers and members.
const CELLS: [TopicsCell; 9] = [
    TopicsCell::new("plain, fixed rate", TopicKind::Plain, Traffic::FixedRate, ScalingGoal::CpuRatio(1.5)),
    TopicsCell::new("plain, full rate", TopicKind::Plain, Traffic::FullRate, ScalingGoal::None),
    TopicsCell::new(
        "no members",
        TopicKind::Plain,
        Traffic::Command(Command::BroadcastToNobody),
        ScalingGoal::NoWakeUp,
    ),
    TopicsCell::new("kick", TopicKind::Plain, Traffic::Command(Command::Kick), ScalingGoal::None),
    TopicsCell::new("disconnect", TopicKind::Plain, Traffic::Command(Command::Disconnect), ScalingGoal::None),
    TopicsCell::new("history, fixed rate", TopicKind::History, Traffic::FixedRate, ScalingGoal::CpuRatio(2.0)),
    TopicsCell::new("history, full rate", TopicKind::History, Traffic::FullRate, ScalingGoal::None),
    TopicsCell::new("presence, fixed rate", TopicKind::Presence, Traffic::FixedRate, ScalingGoal::CpuRatio(2.0)),
    TopicsCell::new("presence, full rate", TopicKind::Presence, Traffic::FullRate, ScalingGoal::None),
];

#[derive(Clone, Copy, Debug)]
struct TopicsCell {
    name: &'static str,
    topics: TopicKind,
    traffic: Traffic,
    limit: ScalingGoal,
}

#[derive(Clone, Copy, Debug)]
enum Traffic {
    FixedRate,
    FullRate,
    /// The load sends this command to the admin routes, while the members of the topics stay idle.
    Command(Command),
}

/// The goal that a cell must meet with the largest number of workers.
#[derive(Clone, Copy, Debug)]
enum ScalingGoal {
    None,
    /// The limit of the CPU time, relative to that of a server with two workers.
    CpuRatio(f64),
    /// The server's threads must wake no more often than those of a server with one worker. That worker is woken only
    /// by the HTTP request.
    NoWakeUp,
}

impl TopicsCell {
    const fn new(name: &'static str, topics: TopicKind, traffic: Traffic, limit: ScalingGoal) -> Self {
        Self { name, topics, traffic, limit }
    }

    fn measure(&self, server: &Server, members: &mut SmallTopics, duration: Duration) -> io::Result<TopicReport> {
        match self.traffic {
            Traffic::FixedRate => members.broadcast(Some(BROADCAST_RATE), duration),
            Traffic::FullRate => members.broadcast(None, duration),
            Traffic::Command(command) => CommandLoad { command, rate: COMMAND_RATE, duration }.run(&server.target()),
        }
    }
}

pub(super) fn run(suite: &Suite, placement: Placement) -> io::Result<()> {
    let ours = Program::new(Kind::Ours, "wingbeat", programs::reference_app(suite)?);
    let programs: Vec<_> = [ours].into_iter().chain(programs::baseline(suite, "reference-app")).collect();
    let table = Table::without_header("topics", suite.format);
    let cells: Vec<_> = CELLS.into_iter().filter(|cell| suite.selects(cell.name)).collect();
    let mut goals = Vec::new();
    results::print_header(suite.format);
    for cells in cells.chunk_by(|one, next| one.topics == next.topics) {
        let mut results: Vec<_> = cells.iter().copied().map(Results::new).collect();
        for workers in WORKERS.repeat(suite.rounds) {
            let mut servers = Vec::new();
            for program in &programs {
                let program = program.with(&program.name, &["--threads", &workers.to_string()]);
                let server = Server::start(&program, placement)?;
                servers.push((program.kind, SmallTopics::join(&server.target(), cells[0].topics, TOPICS)?, server));
            }
            for (cell, results) in cells.iter().zip(&mut results) {
                for (kind, members, server) in &mut servers {
                    results.push(*kind, workers, cell.measure(server, members, suite.duration)?);
                }
            }
        }
        for results in results {
            results.print(&table, suite.format);
            goals.extend(results.goals());
        }
    }
    table.judge(&goals, &verdict::summary(&goals));
    Ok(())
}

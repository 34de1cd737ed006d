//! Measures the CPU time of four nodes with many small topics, with and without routing by topic. Each topic has two
//! members: in half of the topics they are on one node, in the others on two. Members broadcast at a fixed rate, and
//! each delivery is checked.

use std::io::{self, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::json;
use wingbeat_engine::testing::Server;

use super::app::App;
use super::rates::Failure;
use super::{BrokerKind, ROUTINGS, Rounds, median};
use crate::load::phoenix::{Answer, push_frame};

const NODES: usize = 4;

const TOPICS: usize = 2_000;

/// The number of broadcasts that are sent before the members read the first one, so that reads do not lower the rate.
const IN_FLIGHT: usize = 200;

/// Prints a row for each broker and rate. `baseline` is the app that sends to all nodes.
pub fn run(rounds: &Rounds, rates: &[u32], app: &Path, baseline: &Path) -> Result<(), Failure> {
    println!("| broker | broadcasts a second | CPU us each, to all nodes | by topic | ratio |");
    println!("| --- | --- | --- | --- | --- |");
    for broker in BrokerKind::ALL {
        let Some(server) = broker.start() else { continue };
        let mut all = TopicsCluster::start(baseline, broker, &server, ROUTINGS[0].1)?;
        let mut by_topic = TopicsCluster::start(app, broker, &server, ROUTINGS[1].1)?;
        for &rate in rates {
            let mut figures = Vec::new();
            for _ in 0..rounds.rounds {
                let (without, with) =
                    (all.measure(rate, rounds.duration())?, by_topic.measure(rate, rounds.duration())?);
                figures.push([without, with, with / without]);
            }
            let [without, with, ratio] =
                [0, 1, 2].map(|column| median(figures.iter().map(|row| row[column]).collect()));
            println!("| {broker:?} | {rate} | {without:.1} | {with:.1} | {ratio:.2} |");
        }
    }
    Ok(())
}

struct TopicsCluster {
    nodes: Vec<App>,
    members: Vec<[TcpStream; 2]>,
    /// The number of broadcasts so far.
    sent: usize,
}

impl TopicsCluster {
    fn start(app: &Path, broker: BrokerKind, server: &Server, routing: &str) -> io::Result<Self> {
        let nodes = (0..NODES).map(|_| App::start(app, broker, server, routing)).collect::<io::Result<Vec<_>>>()?;
        let join = |index: usize| {
            let [first, second] =
                [index, index + index / NODES % 2].map(|node| nodes[node % NODES].join(&topic(index)));
            Ok([first?, second?])
        };
        Ok(Self { members: (0..TOPICS).map(join).collect::<io::Result<_>>()?, nodes, sent: 0 })
    }

    /// Returns the CPU time of all nodes for a broadcast, in microseconds.
    fn measure(&mut self, rate: u32, duration: Duration) -> io::Result<f64> {
        let count = (duration.as_secs_f64() * f64::from(rate)) as usize;
        let (payload, before, since) = (json!({ "pad": "x".repeat(100) }), self.cpu()?, Instant::now());
        for step in 0..count + IN_FLIGHT {
            if step < count {
                sleep((Duration::from_secs(step as u64) / rate).saturating_sub(since.elapsed()));
                // The two members of a topic take turns to broadcast, because the server would close a silent
                // connection.
                let (index, member) = ((self.sent + step) % TOPICS, (self.sent + step) / TOPICS % 2);
                self.members[index][member].write_all(&push_frame(&topic(index), "shout", &payload))?;
            }
            if let Some(step) = step.checked_sub(IN_FLIGHT) {
                for member in &mut self.members[(self.sent + step) % TOPICS] {
                    Answer::receive(member)?.check_event("shout")?;
                }
            }
        }
        self.sent += count;
        Ok(self.cpu()?.saturating_sub(before).as_secs_f64() * 1e6 / count as f64)
    }

    fn cpu(&self) -> io::Result<Duration> {
        self.nodes.iter().map(App::cpu).sum()
    }
}

fn topic(index: usize) -> String {
    format!("room:{index}")
}

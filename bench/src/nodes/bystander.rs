//! Measures a node that has no members: the CPU time that each broadcast and each change of presence on another node
//! costs it. The figures include what the node uses while it is idle.

use std::io::Write as _;
use std::net::TcpStream;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::json;
use tokio::time::{interval, sleep};
use wingbeat_channels::Payload;
use wingbeat_engine::Routing;
use wingbeat_engine::testing::Server;

use super::app::App;
use super::rates::{Failure, InProcessNode};
use super::{BrokerKind, ROUTINGS, Rounds, median, verdict};
use crate::load::phoenix::push_frame;

/// The number of broadcasts that are sent in each millisecond.
const BURST: u32 = 20;

/// The number of clients that change their presence in a round, each in a topic of its own.
const PRESENCES: usize = 1_000;

/// Changes of presence reach the other nodes within this time.
const PRESENCE_DELAY: Duration = Duration::from_millis(1_600);

/// The most CPU time for a broadcast with routing by topic, in microseconds.
const GOAL_US: f64 = 0.2;

/// Prints a row for each broker and kind of message, with a column for each routing.
pub async fn run(rounds: &Rounds, app: &Path) -> Result<(), Failure> {
    println!("| broker | another node sends | CPU us each, to all nodes | by topic |");
    println!("| --- | --- | --- | --- |");
    let mut goals = Vec::new();
    for broker in BrokerKind::ALL {
        let Some(server) = broker.start() else { continue };
        let [all, by_topic] =
            ROUTINGS.map(|(routing, name)| BystanderCluster::start(app, broker, &server, routing, name));
        let mut clusters = [all?, by_topic?];
        sleep(PRESENCE_DELAY).await;
        let rows = [
            ("a broadcast", Some("room:1")),
            ("a broadcast with history", Some("log:1")),
            ("a change of presence", None),
        ];
        let mut figures = rows.map(|_| [Vec::new(), Vec::new()]);
        for round in 0..rounds.rounds {
            for ((_, topic), figures) in rows.iter().zip(&mut figures) {
                for (cluster, figures) in clusters.iter_mut().zip(figures) {
                    let before = cluster.bystander.cpu()?;
                    let count = match topic {
                        Some(topic) => cluster.broadcast(topic, rounds.duration()).await?,
                        None => cluster.change_presences(round).await?,
                    };
                    figures.push(cluster.bystander.cpu()?.saturating_sub(before).as_secs_f64() * 1e6 / count);
                }
            }
        }
        let figures = figures.map(|figures| figures.map(median));
        for ((name, _), [all, by_topic]) in rows.iter().zip(figures) {
            println!("| {broker:?} | {name} | {all:.2} | {by_topic:.2} |");
        }
        goals.push(figures[0][1] < GOAL_US);
    }
    verdict(&format!("a broadcast costs less than {GOAL_US} us with routing by topic"), &goals);
    Ok(())
}

/// The node that is measured, a node that broadcasts, and a node whose clients have presence.
struct BystanderCluster {
    bystander: App,
    sender: InProcessNode,
    clients: Vec<TcpStream>,
    _tracker: App,
}

impl BystanderCluster {
    fn start(app: &Path, broker: BrokerKind, server: &Server, routing: Routing, name: &str) -> Result<Self, Failure> {
        let (bystander, tracker) = (App::start(app, broker, server, name)?, App::start(app, broker, server, name)?);
        let sender = InProcessNode::start(broker.adapter(server, name, routing))?;
        let clients = (0..PRESENCES).map(|index| tracker.join(&presence_topic(index))).collect::<Result<_, _>>()?;
        Ok(Self { bystander, sender, clients, _tracker: tracker })
    }

    /// Broadcasts to `topic` at a fixed rate for `duration`. Returns the number of broadcasts.
    async fn broadcast(&self, topic: &str, duration: Duration) -> Result<f64, Failure> {
        self.sender.handle.ready().await;
        let payload = Payload::json(&json!({ "pad": "x".repeat(100) }))?;
        let (since, mut clock, mut sent) = (Instant::now(), interval(Duration::from_millis(1)), 0);
        while since.elapsed() < duration {
            clock.tick().await;
            for _ in 0..BURST {
                self.sender.handle.broadcast(topic, "said", payload.clone())?;
            }
            sent += BURST;
        }
        self.sender.handle.flush().await;
        Ok(sent.into())
    }

    /// Lets each client change its presence once, and returns the number of changes. The clients do not read the
    /// server's few answers.
    async fn change_presences(&mut self, round: usize) -> Result<f64, Failure> {
        for (index, client) in self.clients.iter_mut().enumerate() {
            client.write_all(&push_frame(&presence_topic(index), "status", &json!({ "status": round })))?;
        }
        sleep(PRESENCE_DELAY).await;
        Ok(PRESENCES as f64)
    }
}

fn presence_topic(index: usize) -> String {
    format!("presence:{index}")
}

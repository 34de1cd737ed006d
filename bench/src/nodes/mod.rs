//! Benchmarks of several nodes that are connected by NATS, Redis or PostgreSQL.

mod app;
pub mod bystander;
mod child;
pub mod histories;
pub mod members;
pub mod postgres;
pub mod rates;
pub mod restart;
pub mod topics;

use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;
use wingbeat_channels::pubsub::Adapter;
use wingbeat_engine::Routing;
use wingbeat_engine::testing::Server;
use wingbeat_nats::Nats;
use wingbeat_redis::Redis;

/// The routings that are compared, with their names for the reference app.
const ROUTINGS: [(Routing, &str); 2] = [(Routing::AllNodes, "all-nodes"), (Routing::ByTopic, "by-topic")];

/// How often and how long each figure is measured.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Rounds {
    /// The number of rounds. Each figure is their median.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// The duration of each measurement in seconds; for `restart`, of each outage.
    #[arg(long, default_value_t = 0.5)]
    seconds: f64,
}

impl Rounds {
    fn duration(&self) -> Duration {
        Duration::from_secs_f64(self.seconds)
    }
}

/// The program that carries messages between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum BrokerKind {
    /// NATS, with JetStream for the log.
    Nats,
    /// Redis, with a stream for the log.
    Redis,
}

impl BrokerKind {
    /// All brokers.
    pub const ALL: [Self; 2] = [Self::Nats, Self::Redis];

    /// Starts a new server of the broker. Returns `None` if it is not installed.
    fn start(self) -> Option<Server> {
        match self {
            Self::Nats => Server::nats(""),
            Self::Redis => Server::redis("appendfsync everysec"),
        }
    }

    /// The command-line option with which the reference app connects to this broker.
    fn option(self) -> &'static str {
        match self {
            Self::Nats => "--nats",
            Self::Redis => "--redis",
        }
    }

    fn adapter(self, server: &Server, cluster: &str, routing: Routing) -> Arc<dyn Adapter> {
        match self {
            Self::Nats => Arc::new(Nats::connect(server.url()).with_cluster(cluster).with_routing(routing)),
            Self::Redis => Arc::new(Redis::connect(server.url()).with_cluster(cluster).with_routing(routing)),
        }
    }
}

fn median(figures: Vec<f64>) -> f64 {
    crate::suite::measurements::median(figures).unwrap_or(f64::NAN)
}

/// Prints in how many rows a goal is met.
fn verdict(goal: &str, rows: &[bool]) {
    let met = rows.iter().filter(|is_met| **is_met).count();
    let word = if met > 0 && met == rows.len() { "met" } else { "NOT met" };
    println!("\nGoal: {goal}: {word} ({met} of {} rows).", rows.len());
}

//! Benchmarks of several nodes that are connected by NATS, Redis or PostgreSQL.

mod app;
pub mod distance;
pub mod postgres;
pub mod rates;

use std::sync::Arc;

use clap::ValueEnum;
use wingbeat_channels::pubsub::Adapter;
use wingbeat_engine::testing::Server;
use wingbeat_nats::Nats;
use wingbeat_redis::Redis;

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

    fn adapter(self, server: &Server) -> Arc<dyn Adapter> {
        match self {
            Self::Nats => Arc::new(Nats::connect(server.url())),
            Self::Redis => Arc::new(Redis::connect(server.url())),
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

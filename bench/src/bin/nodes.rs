//! Benchmarks of several nodes: messages through NATS and Redis, compared with the broker's own publish and subscribe,
//! and through PostgreSQL; and what the distance to a broker costs.

use std::time::Duration;

use clap::{Parser, Subcommand};
use wingbeat_bench::nodes::distance::{self, DistanceOptions};
use wingbeat_bench::nodes::postgres::{self, PostgresOptions};
use wingbeat_bench::nodes::{BrokerKind, rates};

#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// Messages per second and their delay, with one to four nodes.
    Rates {
        /// Measure only this broker. Default: both.
        #[arg(long, alias = "engine")]
        broker: Option<BrokerKind>,
        /// The duration of each measurement in seconds.
        #[arg(long, default_value_t = 2.0)]
        seconds: f64,
        /// The size of a message in bytes of JSON.
        #[arg(long, default_value_t = 128)]
        bytes: usize,
    },
    /// Delays, rates and costs with PostgreSQL as the broker.
    Postgres(PostgresOptions),
    /// Delays between two nodes, with each broker at several distances.
    Distance(DistanceOptions),
}

fn main() -> Result<(), rates::Failure> {
    match Arguments::parse().what {
        What::Rates { broker, seconds, bytes } => {
            let brokers = broker.map_or_else(|| BrokerKind::ALL.to_vec(), |broker| vec![broker]);
            runtime()?.block_on(rates::run(&brokers, Duration::from_secs_f64(seconds), bytes))
        }
        What::Postgres(options) => runtime()?.block_on(postgres::run(&options)),
        What::Distance(options) => distance::run(&options),
    }
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

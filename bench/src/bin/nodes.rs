//! Benchmarks of several nodes: messages through NATS and Redis, compared with the broker's own publish and subscribe,
//! the number of members that one broadcast reaches, routing by topic, histories, and PostgreSQL.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Parser, Subcommand};
use wingbeat_bench::nodes::histories::{self, HistoriesOptions, inboxes};
use wingbeat_bench::nodes::members::{self, MembersOptions};
use wingbeat_bench::nodes::postgres::{self, PostgresOptions};
use wingbeat_bench::nodes::{BrokerKind, Rounds, bystander, rates, restart, topics};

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
    /// One broadcast to each topic, with members on several nodes.
    Members(MembersOptions),
    /// The CPU time that the broadcasts of other nodes cost a node without members.
    Bystander {
        #[command(flatten)]
        rounds: Rounds,
        /// The path of the reference app, built with the feature `nodes`.
        #[arg(long)]
        app: PathBuf,
    },
    /// The CPU time of four nodes with many small topics, with and without routing by topic.
    Topics {
        #[command(flatten)]
        rounds: Rounds,
        /// Broadcasts a second, of all nodes together.
        #[arg(long, value_delimiter = ',', default_values_t = [2_000, 10_000], value_parser = clap::value_parser!(u32).range(1..))]
        rates: Vec<u32>,
        /// Sends to all nodes with this reference app of another checkout, built with the feature `nodes`.
        #[arg(long, value_name = "APP")]
        baseline: Option<PathBuf>,
        /// The path of the reference app, built with the feature `nodes`.
        #[arg(long)]
        app: PathBuf,
    },
    /// The time until a node has subscribed to 100,000 topics again, after a restart of the broker.
    Restart(Rounds),
    /// The memory of histories, the cost of a delivery and the reading of the shared log, beside another version.
    Histories(HistoriesOptions),
    /// Whether 100,000 inboxes outlive all nodes, beside a feed that writes ten times the limit of the shared log.
    Inboxes,
    /// Delays, rates and costs with PostgreSQL as the broker.
    Postgres(PostgresOptions),
    /// The clients of one node, which `members` starts.
    #[command(hide = true)]
    Clients { address: SocketAddr, sockets: usize, topics: usize },
}

fn main() -> Result<(), rates::Failure> {
    match Arguments::parse().what {
        What::Rates { broker, seconds, bytes } => {
            let brokers = broker.map_or_else(|| BrokerKind::ALL.to_vec(), |broker| vec![broker]);
            runtime()?.block_on(rates::run(&brokers, Duration::from_secs_f64(seconds), bytes))
        }
        What::Bystander { rounds, app } => runtime()?.block_on(bystander::run(&rounds, &app)),
        What::Topics { rounds, rates, baseline, app } => {
            topics::run(&rounds, &rates, &app, baseline.as_ref().unwrap_or(&app))
        }
        What::Restart(rounds) => runtime()?.block_on(restart::run(&rounds)),
        What::Histories(options) => runtime()?.block_on(histories::run(&options)),
        What::Inboxes => runtime()?.block_on(inboxes::run()),
        What::Postgres(options) => runtime()?.block_on(postgres::run(&options)),
        What::Members(options) => members::run(&options),
        What::Clients { address, sockets, topics } => members::run_clients(address, sockets, topics),
    }
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

//! Benchmarks of several nodes: messages through PostgreSQL, and what the distance to a broker costs.

use clap::{Parser, Subcommand};
use wingbeat_bench::nodes::distance::{self, DistanceOptions};
use wingbeat_bench::nodes::postgres::{self, PostgresOptions};
use wingbeat_bench::nodes::rates;

#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// Delays, rates and costs with PostgreSQL as the broker.
    Postgres(PostgresOptions),
    /// Delays between two nodes, with each broker at several distances.
    Distance(DistanceOptions),
}

fn main() -> Result<(), rates::Failure> {
    match Arguments::parse().what {
        What::Postgres(options) => runtime()?.block_on(postgres::run(&options)),
        What::Distance(options) => distance::run(&options),
    }
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

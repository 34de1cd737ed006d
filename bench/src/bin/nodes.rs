//! Benchmarks of several nodes: messages through PostgreSQL, what the distance to a broker costs, and the saves of
//! a room.

use clap::{Parser, Subcommand};
use wingbeat_bench::nodes::distance::{self, DistanceOptions};
use wingbeat_bench::nodes::ledger::{self, LedgerOptions};
use wingbeat_bench::nodes::postgres::{self, PostgresOptions};
use wingbeat_bench::nodes::{rates, saves};

#[derive(Parser)]
struct Arguments {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// Delays, rates and costs with PostgreSQL as the broker.
    ///
    /// Measures the delay from a commit to a client, the delay between nodes, the throughput, and the queries of an
    /// idle node. PostgreSQL runs with `fsync` on, and the nodes connect both directly and through PgBouncer.
    Postgres(PostgresOptions),
    /// Delays between two nodes, with each broker at several distances.
    Distance(DistanceOptions),
    /// Confirmed changes of a room with a slow store, and whether they survive a kill.
    Saves,
    /// Runs a node for `saves`.
    #[command(hide = true)]
    Ledger(LedgerOptions),
}

fn main() -> Result<(), rates::Failure> {
    match Arguments::parse().what {
        What::Postgres(options) => runtime()?.block_on(postgres::run(&options)),
        What::Distance(options) => distance::run(&options),
        What::Saves => saves::run(),
        What::Ledger(options) => runtime()?.block_on(ledger::serve(options)),
    }
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

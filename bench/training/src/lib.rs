//! A short, mixed load for the standalone server. `cargo xtask dist` records which code it runs, and the compiler then
//! optimises that code for speed and the rest for size. So whatever a busy server does often belongs here.
//!
//! Sizes and numbers differ from those of the benchmarks, so that these do not measure a build that was made for them.

mod backend;
mod payloads;
mod round;
mod server;
mod user;

use std::path::Path;

use wingbeat_engine::testing::Server as Broker;

use self::round::Load;
use self::server::{Server, Setup};

/// Why the training has failed.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// Starts `program` once for each setup, and runs `rounds` rounds of the load on it. This needs Unix. Redis and NATS are
/// among the setups if their servers are installed.
///
/// # Errors
/// The server has refused something, or has not delivered a message.
///
/// # Panics
/// Panics if the server does not start or stop.
pub fn train(program: &Path, rounds: usize) -> Result<(), Error> {
    train_with(program, Setup::BehindProxy, rounds)?;
    train_with(program, Setup::Tls, rounds.div_ceil(2))?;
    for start_broker in [Broker::redis, Broker::nats] {
        if let Some(broker) = start_broker("") {
            train_with(program, Setup::Node { broker_url: &broker.url() }, rounds.div_ceil(4))?;
        }
    }
    Ok(())
}

/// Stops the server in order, so that it writes its profile.
fn train_with(program: &Path, setup: Setup<'_>, rounds: usize) -> Result<(), Error> {
    let server = Server::start(program, setup);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut load = Load::start(&server).await?;
        for _ in 0..rounds {
            load.run_round().await?;
        }
        load.finish().await;
        Ok::<_, Error>(())
    })?;
    server.stop()
}

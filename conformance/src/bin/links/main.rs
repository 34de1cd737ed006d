//! A server or a client of ours, with default options, for `conformance/server/links/links.py`. Each prints the
//! messages that it receives, and exits when its first connection has ended.

mod clients;
mod feed;
mod server;

use std::error::Error;
use std::net::SocketAddr;

use clap::Parser;

use crate::clients::ClientChoice;
use crate::feed::Pace;

type Failure = Box<dyn Error + Send + Sync>;

#[derive(Parser)]
enum Command {
    /// Serves a feed from a raw handler at /handler, from a loop at /loop, and from the channel `feed` at /channel.
    Serve {
        address: SocketAddr,
        pace: Pace,
        #[arg(long)]
        tls: bool,
    },
    /// Connects to a server, and accepts any certificate.
    Connect { client: ClientChoice, url: String },
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    match Command::parse() {
        Command::Serve { address, pace, tls } => server::serve(address, pace, tls).await,
        Command::Connect { client, url } => clients::run(client, url).await,
    }
}

/// Says how the connection has ended, and exits.
fn exit(end: impl std::fmt::Debug) -> ! {
    println!("ended: {end:?}");
    std::process::exit(0)
}

fn print(message: wingbeat_websocket::Message<'_>) {
    println!("{}", String::from_utf8_lossy(message.as_bytes()));
}

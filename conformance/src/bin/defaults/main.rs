//! Our servers and our Rust clients, all with default options. `conformance/server/defaults/defaults.test.js` tests
//! each client with each server.

mod channel_clients;
mod plan;
mod raw_clients;
mod servers;

use std::error::Error;

use clap::{Parser, ValueEnum};
use wingbeat_channels_client::Transport;
use wingbeat_client::connection::Protocols;

use crate::plan::Plan;

type Failure = Box<dyn Error + Send + Sync>;

#[derive(Parser)]
enum Command {
    /// Starts two nodes. Prints the addresses of the one for clients, and its default limits, as a line of JSON.
    Serve {
        /// The NATS server that connects the nodes.
        nats: String,
    },
    /// Carries out a plan, and prints the result as JSON.
    Run {
        client: ClientChoice,
        /// HOST:PORT of the server.
        address: String,
        /// The plan, as JSON.
        plan: String,
    },
}

#[derive(Clone, Copy, ValueEnum)]
enum ClientChoice {
    Websocket,
    Callbacks,
    ConnectionHttp1,
    ConnectionHttp2,
    ChannelsWebsocket,
    ChannelsLongPoll,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    let (client, address, plan): (_, _, Plan) = match Command::parse() {
        Command::Serve { nats } => return servers::serve(&nats).await,
        Command::Run { client, address, plan } => (client, address, serde_json::from_str(&plan)?),
    };
    let result = match client {
        ClientChoice::Websocket => raw_clients::websocket(&address, &plan).await,
        ClientChoice::Callbacks => raw_clients::callbacks(&address, &plan).await,
        ClientChoice::ConnectionHttp1 => raw_clients::connection(&address, Protocols::Http1, &plan).await,
        ClientChoice::ConnectionHttp2 => raw_clients::connection(&address, Protocols::Http2, &plan).await,
        ClientChoice::ChannelsWebsocket => channel_clients::run(&address, Transport::WebSocket, &plan).await,
        ClientChoice::ChannelsLongPoll => channel_clients::run(&address, Transport::LongPoll, &plan).await,
    };
    println!("{}", serde_json::to_string(&result?)?);
    Ok(())
}

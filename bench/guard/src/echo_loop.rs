//! An echo in a loop of `recv` and `send`, on its whole way through a server.

use std::io;

use wingbeat_transport::{SocketOptions, WebSocket};

use crate::channels::{Client, PAYLOAD, Server};
use crate::repetitions;

/// The messages that arrive together.
const BATCH: usize = 16;

async fn echo(mut socket: WebSocket) {
    while let Some(message) = socket.recv().await {
        let _ = socket.send(message.as_message()).await;
    }
}

/// Counts `count` batches of messages.
pub(crate) fn echo_batches(count: usize) -> io::Result<usize> {
    let server = Server::start_with(|endpoint| {
        endpoint.with_server(|server| server.socket("/loop", SocketOptions::default(), echo))
    })?;
    let mut client = Client::open_at(server.running.local_addr(), "/loop")?;
    repetitions::count(&server, count, || client.ask_many(BATCH, PAYLOAD, PAYLOAD))
}

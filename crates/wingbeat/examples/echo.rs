//! Sends each message back. Run `cargo run -p wingbeat --example echo`, then connect a client to
//! `ws://127.0.0.1:4000/echo` or `/loop`.

use std::net::SocketAddr;

use wingbeat::transport::{
    Config, Context, Drain, Error, Handler, Message, Running, Server, SocketOptions, WebSocket, not_found,
};

/// The echo as a handler. It is called with each message, which it borrows.
struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        // This fails only if the connection has ended, or is closing because the peer reads too slowly.
        let _ = cx.send(message);
    }
}

/// The echo as a loop. It has its own task, and owns the messages. `send` waits while the peer does not read.
async fn echo(mut socket: WebSocket) {
    while let Some(message) = socket.recv().await {
        if socket.send(message.as_message()).await.is_err() {
            break;
        }
    }
}

/// Starts the server and returns.
pub(crate) fn start(listen: SocketAddr) -> Result<Running, Error> {
    let options = SocketOptions::default();
    Server::new(Config::default().with_listen(listen))
        .handler("/echo", options.clone(), |_| Ok(Echo))
        .socket("/loop", options, echo)
        .start(not_found())
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    wingbeat::log::init();
    let running = start(SocketAddr::from(([127, 0, 0, 1], 4000)))?;
    println!("ws://{}/echo and /loop", running.local_addr());
    running.drain_at_signal(Drain::default())?.await;
    Ok(())
}

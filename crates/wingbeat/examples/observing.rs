//! An echo server that prints every frame of every connection, and its statistics once a minute.
//!
//!     cargo run -p wingbeat --example observing
//!
//! Then connect to ws://127.0.0.1:4000/echo and send a message. For the server's own log, set the environment variable
//! `RUST_LOG` to `wingbeat_transport=debug`.

use std::sync::Arc;
use std::time::Duration;

use wingbeat::transport::observer::{Exchange, Frame, Observer, Redaction};
use wingbeat::transport::workers::ConnectionId;
use wingbeat::transport::{Closed, Config, Context, Drain, Handler, Message, Server, SocketOptions, not_found};

struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        let _ = cx.send(message);
    }
}

/// Prints all frames. The worker threads call the observer, so it must return quickly. A real one copies the data that
/// it needs into a bounded queue.
struct Printer;

impl Observer for Printer {
    fn handle_open(&self, exchange: &Exchange<'_>) {
        if let (Some(connection), Some(request)) = (exchange.connection, exchange.request) {
            println!("{connection} opened {} from {:?}", request.target, request.peer_addr);
        }
    }

    fn handle_frame(&self, connection: ConnectionId, frame: &Frame<'_>) {
        let Frame { direction, fin, opcode, payload_bytes, .. } = frame;
        println!("{connection} {direction:?} opcode {opcode:x} fin {fin}, {payload_bytes} bytes");
    }

    fn handle_close(&self, connection: ConnectionId, closed: &Closed) {
        println!("{connection} closed {}: {:?}", closed.code.value(), closed.cause);
    }
}

#[tokio::main]
async fn main() -> Result<(), wingbeat::transport::Error> {
    wingbeat::log::init();
    // Tokens and passwords in requests are masked. Here, `?invitation=..` is a secret too, and a client that offers the
    // subprotocol `chat.v2` gives none away.
    let redaction = Redaction::default().with_secret("invitation").with_subprotocol("chat.v2");
    let server = Server::new(Config::default().with_redaction(redaction)).with_observer(Arc::new(Printer));
    let running = server.handler("/echo", SocketOptions::default(), |_| Ok(Echo)).start(not_found())?;
    println!("listening on {}", running.local_addr());
    let workers = running.workers().clone();
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(Duration::from_secs(60)).await;
            println!("{:#?}", workers.stats());
        }
    });
    running.drain_at_signal(Drain::default())?.await;
    Ok(())
}

//! Servers that use other crates, each as its documentation recommends for speed. Messages to `/pub` go to all clients
//! on `/sub`; every other path echoes. The benchmark suite starts this program, and reads the line
//! `listening on ADDRESS`.
//!
//! - [`head`]: our own opening handshake, so that no crate pays for an HTTP server that it does not need.
//! - [`hub`]: the clients on `/sub`.
//! - [`sinks`]: echo and fan-out for crates with a `Stream` and a `Sink`: all messages that are ready, then one flush.
//! - [`peers`]: one file per crate.

mod head;
mod hub;
mod peers;
mod sinks;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;

use clap::Parser;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpListener;

use hub::Hub;
use peers::Peer;

/// The number of connections that may wait to be accepted.
const BACKLOG: i32 = 4096;
/// The largest frame and message, for crates with such a limit.
const MAX_MESSAGE_BYTES: usize = 32 << 20;

/// An echo and fan-out server that uses one of the compared crates.
#[derive(Parser)]
struct Arguments {
    /// The crate.
    #[arg(long)]
    peer: Peer,
    /// The address to listen on; port 0 selects a free port.
    #[arg(long, default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// Threads, each with its own runtime and listener.
    #[arg(long, env = "WINGBEAT_THREADS", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    threads: u16,
    /// Use small buffers, as for many idle connections, if the crate supports it.
    #[arg(long)]
    lean: bool,
    /// With axum and tungstenite, echo in a plain loop of `recv` and `send`, which flushes each message.
    #[arg(long)]
    plain: bool,
}

/// The settings of all connections.
#[derive(Clone)]
struct Settings {
    hub: Arc<Hub>,
    is_lean: bool,
    is_plain: bool,
}

fn main() -> io::Result<()> {
    let Arguments { peer, listen, threads, lean, plain } = Arguments::parse();
    let settings = Settings { hub: Arc::new(Hub::default()), is_lean: lean, is_plain: plain };
    let first = bind(listen)?;
    let address = first.local_addr()?;
    for _ in 1..threads {
        let (listener, settings) = (bind(address)?, settings.clone());
        thread::spawn(move || run(peer, listener, settings));
    }
    println!("listening on {address}");
    run(peer, first, settings)
}

fn run(peer: Peer, listener: std::net::TcpListener, settings: Settings) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async { peer.serve(TcpListener::from_std(listener)?, settings).await })
}

fn bind(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    socket.set_reuse_port(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

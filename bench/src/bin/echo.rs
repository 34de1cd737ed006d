//! Wingbeat's server for benchmarks without channels. `/` and `/echo` send messages back, and `/deflate` does so with
//! compression. Messages to `/pub` go to all clients on `/sub`, compressed if they offer it, and to those on `/slow` as
//! fast as they read; `/dropped` tells how many were dropped. The loads use these paths, and the suite reads the
//! address from the first line of output.

use std::cell::RefCell;
use std::error::Error;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::ws;
use axum::serve::ListenerExt;
use clap::{Parser, ValueEnum};
use futures_util::{SinkExt as _, StreamExt as _};
use slab::Slab;
use wingbeat_transport::listen::{Listener, TlsConfig};
use wingbeat_transport::options::{CheckOrigin, WhenFull};
use wingbeat_transport::workers::{ConnectionId, Turn, WorkerId};
use wingbeat_transport::{
    AxumSocket, Closed, Config, Context, DeflateConfig, EncodedMessage, Handler, Message, Server, SocketOptions,
    WebSocket, WebSocketUpgrade, not_found,
};
use wingbeat_websocket::Limits;

/// The largest frame and message, in bytes.
const MAX_MESSAGE_BYTES: usize = 32 << 20;
/// The most bytes and messages that may wait for a client that does not read.
const MAX_OUTPUT: (usize, usize) = (64 << 20, 65_536);
/// The most bytes that may wait for a client on `/slow`.
const SLOW_LIMIT_BYTES: usize = 1 << 20;

/// Echo and fan-out without channels.
#[derive(Parser)]
struct Arguments {
    /// The address to listen on; port 0 selects a free port.
    #[arg(long, default_value = "127.0.0.1:4000")]
    listen: SocketAddr,
    /// Worker threads. Default: one per core.
    #[arg(long, env = "WINGBEAT_THREADS", value_parser = clap::value_parser!(u16).range(1..))]
    threads: Option<u16>,
    /// Microseconds for which an idle worker polls before it sleeps.
    #[arg(long, default_value_t = 0)]
    spin: u64,
    /// How `/` and `/echo` are implemented.
    #[arg(long, value_enum, default_value = "handler")]
    lane: ServingMode,
}

/// How connections are served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ServingMode {
    /// The callbacks of a handler.
    Handler,
    /// A task that receives and sends in a loop.
    Loop,
    /// The same with the two halves of a split socket.
    Split,
    /// A loop on an `AxumSocket`, which the extractor opens.
    AxumSocket,
    /// The callbacks of a handler, over TLS with a self-signed certificate.
    Tls,
    /// The callbacks of a handler, mounted in an axum server, which accepts the connections.
    Axum,
}

async fn echo(mut socket: WebSocket) {
    while let Some(message) = socket.recv().await {
        if socket.send(message.as_message()).await.is_err() {
            return;
        }
    }
}

async fn split_echo(socket: WebSocket) {
    let (mut sink, mut stream) = socket.split();
    while let Some(message) = stream.next().await {
        if sink.send(message).await.is_err() {
            return;
        }
    }
}

async fn axum_echo(mut socket: AxumSocket) {
    while let Some(Ok(message)) = socket.recv().await {
        if matches!(message, ws::Message::Text(_) | ws::Message::Binary(_)) && socket.send(message).await.is_err() {
            return;
        }
    }
}

fn axum_echo_router(options: Arc<SocketOptions>) -> axum::Router {
    let handler = |upgrade: WebSocketUpgrade| async { upgrade.with_options(options).on_upgrade_axum(axum_echo) };
    axum::Router::new().fallback(handler)
}

struct Echo;

impl Handler for Echo {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        // An error means that the transport is closing the connection.
        let _ = cx.send(message);
    }
}

/// The clients on `/sub` and `/slow` of one worker.
#[derive(Default)]
struct Subscribers(RefCell<Slab<ConnectionId>>);

fn deliver(turn: &mut Turn, message: &EncodedMessage) {
    let subscribers: Rc<Subscribers> = turn.local();
    let subscribers = subscribers.0.borrow();
    turn.send_many(subscribers.iter().map(|(_, &id)| id), message);
}

/// A client on `/sub` or `/slow`, with its index among the subscribers of its worker.
#[derive(Default)]
struct Subscriber(Option<usize>);

impl Handler for Subscriber {
    fn handle_open(&mut self, cx: &mut Context<'_>) {
        let id = cx.id();
        self.0 = Some(cx.turn().local::<Subscribers>().0.borrow_mut().insert(id));
    }

    fn handle_message(&mut self, _: Message<'_>, _: &mut Context<'_>) {}

    fn handle_close(&mut self, _: Closed, cx: &mut Context<'_>) {
        if let Some(place) = self.0.take() {
            cx.turn().local::<Subscribers>().0.borrow_mut().remove(place);
        }
    }
}

/// A client on `/dropped`. Any message is answered with the number of messages that its worker has dropped for slow
/// readers.
struct DroppedCounter;

impl Handler for DroppedCounter {
    fn handle_message(&mut self, _: Message<'_>, cx: &mut Context<'_>) {
        let dropped = cx.turn().dropped_messages().to_string();
        let _ = cx.send(Message::Text(&dropped));
    }
}

/// A client on `/pub`.
struct Publisher;

impl Handler for Publisher {
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        let message = EncodedMessage::new(message);
        let turn = cx.turn();
        let own = turn.worker();
        let workers = turn.workers().clone();
        deliver(turn, &message);
        let others = workers.ids().filter(|&worker: &WorkerId| worker != own);
        for worker in others {
            let message = message.clone();
            // `run` fails only if the other worker is overloaded or has ended. Its subscribers then miss the message.
            let _ = workers.run(worker, move |turn| deliver(turn, &message));
        }
    }
}

fn certificate() -> Result<TlsConfig, Box<dyn Error>> {
    let own = wingbeat_testkit::Identity::localhost();
    Ok(TlsConfig::from_pem(own.certificate.as_bytes(), own.key.as_bytes())?)
}

fn main() -> ExitCode {
    match serve(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn serve(arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    let mut config = match arguments.lane {
        ServingMode::Tls => Config::default().with_listener(Listener::tcp(arguments.listen).with_tls(certificate()?)),
        _ => Config::default().with_listen(arguments.listen),
    };
    if let Some(threads) = arguments.threads {
        config = config.with_threads(usize::from(threads));
    }
    config = config.with_spin(Duration::from_micros(arguments.spin));
    let limits = Limits::DEFAULT.with_max_frame_bytes(MAX_MESSAGE_BYTES).with_max_message_bytes(MAX_MESSAGE_BYTES);
    let (max_output_bytes, max_output_messages) = MAX_OUTPUT;
    let options = SocketOptions::default()
        .with_limits(limits)
        .with_idle_timeout(None)
        .with_keep_alive(None)
        .with_max_output(max_output_bytes, max_output_messages)
        .with_check_origin(CheckOrigin::Any);
    let slow =
        options.clone().with_max_output(SLOW_LIMIT_BYTES, max_output_messages).with_when_full(WhenFull::DropOldest);
    // The path with compression keeps the default limits, as a public server would. The test with decompression bombs
    // checks these limits.
    let deflating = options.clone().with_limits(Limits::DEFAULT).with_deflate(DeflateConfig::default());
    let mut server = Server::new(config);
    for path in ["/", "/echo"] {
        server = match arguments.lane {
            ServingMode::Handler | ServingMode::Tls | ServingMode::Axum => {
                server.handler(path, options.clone(), |_| Ok(Echo))
            }
            ServingMode::Loop => server.socket(path, options.clone(), echo),
            ServingMode::Split => server.socket(path, options.clone(), split_echo),
            ServingMode::AxumSocket => server,
        };
    }
    let server = server
        .handler("/sub", options.clone().with_deflate(DeflateConfig::default()), |_| Ok(Subscriber::default()))
        .handler("/deflate", deflating, |_| Ok(Echo))
        .handler("/slow", slow, |_| Ok(Subscriber::default()))
        .handler("/dropped", options.clone(), |_| Ok(DroppedCounter))
        .handler("/pub", options.clone(), |_| Ok(Publisher));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut running = match arguments.lane {
        ServingMode::Axum => return runtime.block_on(serve_axum(server, arguments.listen)),
        ServingMode::AxumSocket => server.start(axum_echo_router(options.into()))?,
        _ => server.start(not_found())?,
    };
    println!("listening on {}", running.local_addr());
    runtime.block_on(running.wait());
    Err("every worker has ended".into())
}

/// Serves with axum: this thread accepts connections and speaks HTTP, and workers take over the open WebSockets.
async fn serve_axum(server: Server, listen: SocketAddr) -> Result<(), Box<dyn Error>> {
    let (mounted, _running) = server.into_service()?;
    let listener = tokio::net::TcpListener::bind(listen).await?;
    println!("listening on {}", listener.local_addr()?);
    let listener = listener.tap_io(|stream| {
        let _ = stream.set_nodelay(true);
    });
    let app: axum::Router = mounted.router();
    Ok(axum::serve(listener, app).await?)
}

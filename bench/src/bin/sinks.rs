//! A chat as people write it for axum, on axum's WebSockets or on Wingbeat's: the sending halves of all clients on
//! `/sub` are behind one `Mutex`. A message to `/callback` is sent to all of them by its connection's callback, and one
//! to `/task` by a task of the application's runtime.

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::Path;
use axum::extract::ws::{self, Message};
use axum::routing::any;
use axum::serve::ListenerExt;
use clap::Parser;
use futures_util::stream::SplitSink;
use futures_util::{Sink, SinkExt as _, Stream, StreamExt as _};
use slab::Slab;
use tokio::sync::{Mutex, mpsc};
use wingbeat_transport::{Config, Server, WebSocketUpgrade};

/// How many messages may wait for the task that broadcasts.
const MAX_QUEUED: usize = 64;

/// A broadcast over a `Mutex` of sinks.
#[derive(Parser)]
struct Arguments {
    /// The address to listen on; port 0 selects a free port.
    #[arg(long, default_value = "127.0.0.1:4000")]
    listen: SocketAddr,
    /// Threads of the application's runtime, and also Wingbeat's workers.
    #[arg(long, env = "WINGBEAT_THREADS", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..))]
    threads: u16,
    /// Use axum's own WebSockets.
    #[arg(long)]
    axum: bool,
}

struct Chat<S> {
    sinks: Mutex<Slab<SplitSink<S, Message>>>,
    queue: mpsc::Sender<Message>,
}

impl<S: Stream<Item = Result<Message, axum::Error>> + Sink<Message> + Send + 'static> Chat<S> {
    fn start() -> Arc<Self> {
        let (queue, mut queued) = mpsc::channel(MAX_QUEUED);
        let chat = Arc::new(Self { sinks: Mutex::default(), queue });
        let broadcaster = chat.clone();
        tokio::spawn(async move {
            while let Some(message) = queued.recv().await {
                broadcaster.broadcast(message).await;
            }
        });
        chat
    }

    async fn broadcast(&self, message: Message) {
        for (_, sink) in self.sinks.lock().await.iter_mut() {
            // The callback of a closed connection removes its sink.
            let _ = sink.send(message.clone()).await;
        }
    }

    async fn serve(self: Arc<Self>, socket: S, role: String) {
        let (sink, mut stream) = socket.split();
        if role == "sub" {
            let key = self.sinks.lock().await.insert(sink);
            while let Some(Ok(_)) = stream.next().await {}
            drop(self.sinks.lock().await.remove(key));
            return;
        }
        while let Some(Ok(message @ Message::Binary(_))) = stream.next().await {
            if role == "callback" {
                self.broadcast(message).await;
            } else if self.queue.send(message).await.is_err() {
                return;
            }
        }
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments = Arguments::parse();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.worker_threads(arguments.threads.into()).enable_all().build()?.block_on(serve(&arguments))
}

async fn serve(arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    let app = if arguments.axum {
        let chat = Chat::start();
        let open = async move |upgrade: ws::WebSocketUpgrade, Path(role)| {
            upgrade.on_upgrade(move |socket| chat.serve(socket, role))
        };
        Router::new().route("/{role}", any(open))
    } else {
        let chat = Chat::start();
        let open = async move |upgrade: WebSocketUpgrade, Path(role)| {
            upgrade.on_upgrade_axum(move |socket| chat.serve(socket, role))
        };
        let (mounted, _) = Server::new(Config::default().with_threads(arguments.threads.into())).into_service()?;
        mounted.attach(Router::new().route("/{role}", any(open)))
    };
    let listener = tokio::net::TcpListener::bind(arguments.listen).await?;
    println!("listening on {}", listener.local_addr()?);
    let listener = listener.tap_io(|stream| {
        let _ = stream.set_nodelay(true);
    });
    Ok(axum::serve(listener, app).await?)
}

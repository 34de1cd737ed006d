//! The server of `bench overload`: an application with default limits, long polling, compression and TLS.

use std::net::SocketAddr;
use std::sync::OnceLock;

use bytes::Bytes;
use clap::Parser;
use serde::Deserialize;
use wingbeat::LongPollOptions;
use wingbeat::prelude::*;
use wingbeat::transport::DeflateConfig;
use wingbeat::transport::listen::{Listener, TlsConfig};
use wingbeat_bench::load::overload::{CALLBACK_TIME, SMALL_BYTES};

/// The address of the TLS listener. Clients get it in the reply to a join, because the program prints only the address
/// without TLS.
static TLS_ADDRESS: OnceLock<SocketAddr> = OnceLock::new();

/// Serves the channel that `bench overload` loads.
#[derive(Parser)]
struct Arguments {
    /// The address to listen on; port 0 selects a free port.
    #[arg(long, default_value = "127.0.0.1:0")]
    listen: SocketAddr,
}

struct Anyone;

struct Files;

#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Request {
    /// Replies with the size of `data`, after other tasks have run.
    Store { data: String },
    /// Keeps `data`, and never ends.
    Hang { data: String },
    /// Replies with the size of `data`, after the time of a slow callback.
    Save { data: String },
    /// Replies with a file of this size.
    Load { bytes: usize },
    /// Pushes this many small files, and then replies.
    List { count: usize },
    /// Broadcasts a file or a text of this size.
    Share { topic: String, bytes: usize, is_binary: bool },
}

impl Socket for Anyone {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Files>("*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

impl Channel for Files {
    type Socket = Anyone;
    type In = Request;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Joined::with(Self, json!({ "tls": TLS_ADDRESS.get() })))
    }

    async fn handle_in(&mut self, request: Request, cx: &mut Context<Self>) -> Outcome {
        let file = |bytes| Payload::Binary(Bytes::from(vec![1; bytes]));
        match request {
            Request::Store { data } => {
                tokio::task::yield_now().await;
                Outcome::ok(json!({ "bytes": data.len() }))
            }
            Request::Hang { data } => {
                std::future::pending::<()>().await;
                Outcome::ok(json!({ "bytes": data.len() }))
            }
            Request::Save { data } => {
                tokio::time::sleep(CALLBACK_TIME).await;
                Outcome::ok(json!({ "bytes": data.len() }))
            }
            Request::Load { bytes } => Outcome::ok(file(bytes)),
            Request::List { count } => {
                (0..count).for_each(|_| cx.push("file", file(SMALL_BYTES)));
                Outcome::ok(json!({}))
            }
            Request::Share { topic, bytes, is_binary } => {
                let sent = if is_binary {
                    cx.endpoint().broadcast(topic, "shared", file(bytes))
                } else {
                    cx.endpoint().broadcast(topic, "shared", json!({ "data": "x".repeat(bytes) }))
                };
                match sent {
                    Ok(()) => Outcome::ok(json!({})),
                    Err(error) => Outcome::error(json!({ "reason": error.to_string() })),
                }
            }
        }
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let Arguments { listen } = Arguments::parse();
    let own = wingbeat_testkit::Identity::localhost();
    let tls = TlsConfig::from_pem(own.certificate.as_bytes(), own.key.as_bytes())?;
    let secure = Listener::tcp(SocketAddr::new(listen.ip(), 0)).with_tls(tls);
    let config = Config::from_env()?.with_listener(Listener::tcp(listen)).with_listener(secure);
    let options = MountOptions::new().with_longpoll(LongPollOptions::new()).with_compress(DeflateConfig::DEFAULT);
    let running = Endpoint::new(config).socket_with::<Anyone>("/socket", options).start(not_found())?;
    TLS_ADDRESS.get_or_init(|| running.local_addrs()[1]);
    println!("listening on {}", running.local_addr());
    loop {
        std::thread::park();
    }
}

//! A server with channels, and a client on a loopback socket. Tests do not sleep: callbacks that have to wait do so at
//! a gate, a semaphore that the test opens. To show that the server sends nothing more, a test sends a heartbeat: its
//! reply must be the next message.
//!
//! A server's clock is paused, and the server stops with its test. Only servers that share their work with a thread on
//! the real clock stay on that clock: those with a shared log, with online reports, or with the HTTP API in axum.
#![allow(dead_code, unreachable_pub, reason = "each test file uses its own part")]

pub mod broker;
pub mod client;
#[path = "../../../transport/tests/support/clock.rs"]
pub mod clock;
pub mod faulty_adapter;
pub mod peer;
pub mod poller;
pub mod room;
#[path = "../../../transport/tests/support/server.rs"]
mod server;
pub mod stay;

use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, Sender, channel};

pub use client::Client;
use room::RoomSocket;
pub(crate) use server::TestServer as Started;
use tokio::sync::Semaphore;
use wingbeat_channels::{Config, Endpoint, EndpointHandle, MountOptions, not_found};
use wingbeat_testkit::PATIENCE;

pub const SECRET: &str = "a secret of more than twenty bytes";

/// The state of the application: a gate at which callbacks can wait, and a log of what happens to channels.
pub struct App {
    pub gate: std::sync::Arc<Semaphore>,
    pub log: Sender<String>,
}

pub struct TestServer {
    pub running: Started,
    pub handle: EndpointHandle,
    gate: std::sync::Arc<Semaphore>,
    log: Receiver<String>,
}

pub fn serve() -> TestServer {
    serve_with(2, MountOptions::default())
}

/// A server with the room socket at `/socket` and at `/ws/:uid`.
pub fn serve_with(threads: usize, options: MountOptions) -> TestServer {
    serve_at(([127, 0, 0, 1], 0).into(), threads, options)
}

pub fn serve_at(address: SocketAddr, threads: usize, options: MountOptions) -> TestServer {
    serve_config(Config::new().with_listen(address).with_threads(threads), options)
}

pub fn serve_config(config: Config, options: MountOptions) -> TestServer {
    let (log, logged) = channel();
    let gate = std::sync::Arc::new(Semaphore::new(0));
    let endpoint = Endpoint::new(config.with_secret_key_base(SECRET))
        .with_state(App { gate: gate.clone(), log })
        .socket_with::<RoomSocket>("/socket", options.clone())
        .socket_with::<RoomSocket>("/ws/:uid", options);
    let handle = endpoint.handle();
    let running = Started::of(endpoint.start(not_found()).expect("a loopback port"));
    TestServer { running, handle, gate, log: logged }
}

/// A socket without channels, for a test in which no client connects.
pub struct Nobody;

impl wingbeat_channels::Socket for Nobody {
    type State = ();

    fn channels(_: &mut wingbeat_channels::Routes<Self>) {}

    async fn connect(
        _: &wingbeat_channels::Params,
        _: &wingbeat_channels::ConnectInfo<()>,
    ) -> Result<Self, wingbeat_channels::Refusal> {
        Ok(Self)
    }
}

impl TestServer {
    pub fn connect(&self) -> Client {
        self.connect_to("/socket/websocket?vsn=2.0.0")
    }

    pub fn connect_to(&self, target: &str) -> Client {
        Client::connect(self.running.local_addr(), target)
    }

    /// Lets `count` callbacks through the gate.
    pub fn open_gate(&self, count: usize) {
        self.gate.add_permits(count);
    }

    /// The next log entry of a channel.
    #[track_caller]
    pub fn logged(&self) -> String {
        self.log.recv_timeout(PATIENCE).expect("something is logged in time")
    }

    /// Stops the server, and returns the rest of the log.
    pub fn into_log(self, stop: impl FnOnce(Started)) -> Receiver<String> {
        stop(self.running);
        self.log
    }
}

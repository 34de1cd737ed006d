//! The typed application of `bench/src/bin/typed` on socketioxide, as a layer of axum with typed extractors. It has the
//! same payloads and the same recorder, and measures how long each handler takes. Presence is a socket's extension, as in
//! socketioxide's example of a chat.

#[path = "../../../src/bin/typed/messages.rs"]
mod messages;
#[path = "../../../src/bin/typed/serving.rs"]
mod serving;

use std::error::Error;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use clap::Parser;
use metrics::{Histogram, histogram};
use serde::Serialize;
use socketioxide::SocketIo;
use socketioxide::extract::{AckSender, Data, Extension, SocketRef};
use tokio::runtime::Builder;

use messages::{Online, Order, Visit};

/// An interval and timeout for heartbeats that no measurement reaches. The load generator sends no heartbeats, neither
/// to socketioxide nor to Wingbeat.
const NEVER: Duration = Duration::from_secs(3600);

static DURATIONS: LazyLock<Histogram> = LazyLock::new(|| histogram!("handler_duration_seconds"));

#[derive(Parser)]
struct Options {
    #[command(flatten)]
    shared: serving::Arguments,
    /// The read buffer of each connection, in KiB. The documentation recommends a larger one for much input.
    #[arg(long, default_value_t = 4)]
    read_kib: usize,
}

/// The room that a socket has joined.
#[derive(Clone)]
struct Room(String);

#[derive(Clone, Serialize)]
struct Presence {
    user: String,
    meta: Online,
}

async fn connect(socket: SocketRef) {
    socket.on("join", join);
    socket.on("echo", echo);
    socket.on("shout", shout);
    socket.on_disconnect(leave);
}

async fn join(socket: SocketRef, Data((room, visit)): Data<(String, Visit)>, ack: AckSender) {
    socket.join(room.clone());
    socket.extensions.insert(Room(room.clone()));
    ack.send("ok").ok();
    let Some(user) = visit.user else { return };
    let presence = Presence { user, meta: Online::now() };
    socket.extensions.insert(presence.clone());
    let members = socket.within(room.clone()).sockets();
    let presences: Vec<Presence> = members.iter().filter_map(|member| member.extensions.get()).collect();
    socket.emit("presences", &presences).ok();
    socket.to(room).emit("joined", &presence).await.ok();
}

async fn leave(socket: SocketRef, Extension(Room(room)): Extension<Room>, Extension(presence): Extension<Presence>) {
    socket.to(room).emit("left", &presence).await.ok();
}

async fn echo(Data(order): Data<Order>, ack: AckSender) {
    let begun = Instant::now();
    ack.send(&order).ok();
    DURATIONS.record(begun.elapsed());
}

async fn shout(socket: SocketRef, Extension(Room(room)): Extension<Room>, Data(order): Data<Order>) {
    let begun = Instant::now();
    socket.within(room).emit("shout", &order).await.ok();
    DURATIONS.record(begun.elapsed());
}

fn main() -> Result<(), Box<dyn Error>> {
    let Options { shared: serving::Arguments { listen, threads }, read_kib } = Options::parse();
    // With one thread, the current-thread runtime is used, which avoids the synchronization of the multi-thread
    // runtime.
    let mut runtime = if threads == 1 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    runtime.worker_threads(threads).enable_all().build()?.block_on(async {
        let builder = SocketIo::builder().ping_interval(NEVER).ping_timeout(NEVER);
        let (layer, io) = builder.ws_read_buffer_size(read_kib << 10).build_layer();
        io.ns("/", connect);
        serving::serve(listen, serving::metrics()?.layer(layer)).await
    })
}

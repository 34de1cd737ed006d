//! The server of the benchmark. Its rooms and its plain channels handle the same event in the same way.

use std::error::Error;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};
use serde_json::json;
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, EndpointHandle, Joined, Outcome, Params, Payload, Refusal, Routes,
    Socket, Topic,
};
use wingbeat_nats::Nats;
use wingbeat_redis::Redis;
use wingbeat_rooms::{Member, Room, RoomChannel, RoomContext, RoomError, RoomOptions, WithRoom};
use wingbeat_transport::{Drain, not_found};

use crate::load::rooms::{CONTROL_TOPIC, ControlCommand, Counts, topic};

/// The prefixes of topics: plain channels, rooms, and rooms that tick. All have the same length.
pub(super) const PLAIN: &str = "bare";
pub(super) const ROOM: &str = "room";
pub(super) const TICKING: &str = "tick";

pub(super) const TICK: Duration = Duration::from_millis(100);
pub(super) const STATE_BYTES: usize = size_of::<CountingRoom>();

/// The time after which an idle room is unloaded. It is longer than any measurement, so that all rooms stay in memory.
const UNLOAD_AFTER: Duration = Duration::from_secs(3600);
/// The number of rooms that are loaded at the same time.
const LOADS_AT_ONCE: usize = 100;

static ROOMS: AtomicUsize = AtomicUsize::new(0);
static TICKS: AtomicU64 = AtomicU64::new(0);
static ARE_TICKS_BROADCAST: AtomicBool = AtomicBool::new(false);

/// Serves until SIGTERM, and drains.
pub async fn serve(listen: SocketAddr, broker: Option<String>) -> Result<(), Box<dyn Error>> {
    let options = RoomOptions::new().with_unload_after(UNLOAD_AFTER);
    let endpoint = Endpoint::new(Config::from_env()?.with_listen(listen))
        .with_room::<CountingRoom>(&format!("{ROOM}:*"), options.clone())
        .with_room::<CountingRoom>(&format!("{TICKING}:*"), options.with_tick(TICK))
        .socket::<Anyone>("/socket");
    let endpoint = match broker {
        None => endpoint,
        Some(url) if url.starts_with("nats:") => endpoint.with_adapter(Nats::connect(url)),
        Some(url) => endpoint.with_adapter(Redis::connect(url)),
    };
    let running = endpoint.start(not_found())?;
    let address = running.local_addr();
    let drained = running.drain_at_signal(Drain::default())?;
    println!("listening on {address}");
    drained.await;
    Ok(())
}

struct Anyone;

impl Socket for Anyone {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<PlainChannel>(&format!("{PLAIN}:*"));
        routes.channel::<RoomChannel<Self, CountingRoom>>(&format!("{ROOM}:*"));
        routes.channel::<RoomChannel<Self, CountingRoom>>(&format!("{TICKING}:*"));
        routes.channel::<ControlChannel>(CONTROL_TOPIC);
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum ShoutEvent {
    Shout(Message),
}

#[derive(Default, Serialize, Deserialize)]
struct Message {
    m: String,
}

struct PlainChannel;

impl Channel for PlainChannel {
    type Socket = Anyone;
    type In = ShoutEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, ShoutEvent::Shout(message): ShoutEvent, cx: &mut Context<Self>) -> Outcome {
        cx.broadcast("shout", message);
        Outcome::NoReply
    }
}

/// A room that counts its calls and ticks.
struct CountingRoom(u64);

impl Room for CountingRoom {
    type State = ();
    type In = ShoutEvent;

    async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        ROOMS.fetch_add(1, Ordering::Relaxed);
        Ok(Self(0))
    }

    fn snapshot(&self, _: &Member) -> impl Serialize {
        json!({ "count": self.0 })
    }

    async fn handle_call(
        &mut self,
        ShoutEvent::Shout(message): ShoutEvent,
        from: Option<&Member>,
        cx: &mut RoomContext<Self>,
    ) -> Outcome {
        self.0 += 1;
        if from.is_some() {
            cx.broadcast("shout", message);
        }
        Outcome::NoReply
    }

    async fn handle_tick(&mut self, _: Duration, cx: &mut RoomContext<Self>) {
        /// The payload of a tick's broadcast. It has only one digit, so that all broadcasts have the same length.
        #[derive(Serialize)]
        struct Tick {
            digit: u64,
        }

        self.0 += 1;
        TICKS.fetch_add(1, Ordering::Relaxed);
        if ARE_TICKS_BROADCAST.load(Ordering::Relaxed) {
            cx.broadcast("tick", Tick { digit: self.0 % 10 });
        }
    }
}

impl Drop for CountingRoom {
    fn drop(&mut self) {
        ROOMS.fetch_sub(1, Ordering::Relaxed);
    }
}

struct ControlChannel;

impl Channel for ControlChannel {
    type Socket = Anyone;
    type In = ControlCommand;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Self.into())
    }

    async fn handle_in(&mut self, order: ControlCommand, cx: &mut Context<Self>) -> Outcome {
        match order {
            ControlCommand::Load { prefix, numbers } => {
                if let Err(refusal) = load(cx.endpoint(), &prefix, numbers).await {
                    return refusal.into();
                }
            }
            ControlCommand::BroadcastTicks {} => ARE_TICKS_BROADCAST.store(true, Ordering::Relaxed),
            ControlCommand::Count {} => {}
        }
        Outcome::ok(Counts { rooms: ROOMS.load(Ordering::Relaxed), ticks: TICKS.load(Ordering::Relaxed) })
    }
}

async fn load(endpoint: &EndpointHandle, prefix: &str, numbers: Range<usize>) -> Result<(), Refusal> {
    let call = |number| {
        wingbeat_rooms::call::<CountingRoom>(endpoint, topic(prefix, number), ShoutEvent::Shout(Message::default()))
    };
    for start in numbers.clone().step_by(LOADS_AT_ONCE) {
        try_join_all((start..numbers.end.min(start + LOADS_AT_ONCE)).map(call)).await?;
    }
    Ok(())
}

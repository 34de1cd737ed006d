//! The application of the tests: a list of numbers, and a store whose faults a test switches on.

#[path = "../../../channels/tests/support/faulty_adapter/mod.rs"]
pub(crate) mod faulty_adapter;
mod job;
mod link;
mod nodes;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::OptionFuture;
pub(crate) use job::*;
pub(crate) use link::*;
pub(crate) use nodes::*;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::sleep;
use wingbeat_channels::{
    Channel, ConnectInfo, Context, Joined, Outcome, Params, Payload, Reason, Refusal, Reply, Routes, Socket, Topic,
};
use wingbeat_rooms::{AuthorizedChannel, Member, Membership, Room, RoomChannel, RoomContext, RoomError, enter};

/// The fake database that all nodes of one test share as their application state.
#[derive(Clone, Default)]
pub(crate) struct Store(Arc<Mutex<Stored>>);

#[derive(Default)]
pub(crate) struct Stored {
    pub(crate) lists: HashMap<String, Vec<u64>>,
    /// The generation of each load that has begun. `saves` has the same for each save.
    pub(crate) loads: Vec<u64>,
    pub(crate) saves: Vec<u64>,
    /// The number of rooms that were dropped.
    pub(crate) drops: usize,
    /// How long a load and a save take.
    pub(crate) delay: Duration,
    pub(crate) is_broken: bool,
    /// If set, the store takes one request at a time.
    pub(crate) pool: Option<Arc<tokio::sync::Mutex<()>>>,
    /// A task holds a clone of this `Arc`, so the reference count shows whether the task still runs.
    pub(crate) token: Arc<()>,
}

impl Store {
    pub(crate) fn get(&self) -> MutexGuard<'_, Stored> {
        self.0.lock().unwrap()
    }

    pub(crate) fn list(&self) -> Option<Vec<u64>> {
        self.get().lists.get("list:1").cloned()
    }

    async fn wait(&self) -> Result<(), RoomError> {
        let delay = self.get().delay;
        let pool = self.get().pool.clone();
        let _connection = OptionFuture::from(pool.map(tokio::sync::Mutex::lock_owned)).await;
        if !delay.is_zero() {
            sleep(delay).await;
        }
        if self.get().is_broken { Err("the disk is full".into()) } else { Ok(()) }
    }
}

pub(crate) struct List {
    items: Vec<u64>,
    count: u64,
    store: Store,
}

#[derive(Serialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Heard {
    Pointed { text: String },
    Said { part: u8 },
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(crate) enum Edit {
    Add {
        n: u64,
    },
    /// Adds `n` after a wait.
    Slow {
        n: u64,
        ms: u64,
    },
    /// Adds `n`, and never returns.
    Hang {
        n: u64,
    },
    /// Adds `count` numbers without a broadcast.
    Fill {
        count: u64,
    },
    /// Broadcasts `text` to all other members, and does not change the room.
    Point {
        text: String,
    },
    /// Pushes bytes to one member, between two broadcasts.
    Whisper {
        to: u64,
    },
    /// Changes only a number, so that the snapshot stays small.
    Count,
    /// Blocks the thread of its worker.
    Block {
        ms: u64,
    },
    Members,
    /// Replies with a text of this size. `text` makes the call itself large.
    Echo {
        text: String,
        bytes: usize,
    },
    /// Replies with a text of this size, after a wait.
    SlowEcho {
        ms: u64,
        bytes: usize,
    },
    /// Broadcasts a text of this size.
    Shout {
        bytes: usize,
    },
    Refuse,
    Stop {
        is_error: bool,
    },
    Panic,
}

impl Room for List {
    type State = Store;
    type In = Edit;

    async fn load(topic: &Topic, cx: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        let store = cx.state().clone();
        store.get().loads.push(cx.generation());
        store.wait().await?;
        match topic.subtopic() {
            "missing" => return Err(Refusal::reason("no such list").into()),
            "panic" => panic!("a load panics"),
            _ => {}
        }
        let items = store.get().lists.get(topic.as_str()).cloned().unwrap_or_default();
        Ok(Self { items, count: 0, store })
    }

    fn snapshot(&self, member: &Member) -> impl Serialize {
        assert_ne!(meta(member)["name"], "panic");
        json!({ "items": self.items, "count": self.count, "you": member.id() })
    }

    async fn handle_call(&mut self, edit: Edit, from: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
        if !matches!(edit, Edit::Add { .. } | Edit::Slow { .. } | Edit::Hang { .. } | Edit::Fill { .. }) {
            cx.skip_save();
        }
        match edit {
            Edit::Add { n } => return self.add(n, cx),
            Edit::Slow { n, ms } => {
                sleep(Duration::from_millis(ms)).await;
                return self.add(n, cx);
            }
            Edit::Hang { n } => {
                self.items.push(n);
                std::future::pending::<()>().await;
            }
            Edit::Fill { count } => self.items.extend(0..count),
            Edit::Point { text } => cx.broadcast_event_from(from.unwrap(), Heard::Pointed { text }),
            Edit::Whisper { to } => {
                cx.broadcast_event(Heard::Said { part: 1 });
                cx.push(to, "said", Payload::Binary("secret".into()));
                cx.broadcast("said", json!({ "part": 3 }));
            }
            Edit::Members => {
                return Outcome::ok(json!({ "count": cx.members().len(), "socket": from.and_then(Member::socket_id) }));
            }
            Edit::Count => {
                self.count += 1;
                cx.broadcast("counted", json!({ "count": self.count }));
                return Outcome::ok(json!({ "counted": self.count }));
            }
            Edit::Block { ms } => std::thread::sleep(Duration::from_millis(ms)),
            Edit::Echo { text, bytes } => return Outcome::ok(json!({ "got": text.len(), "text": "x".repeat(bytes) })),
            Edit::SlowEcho { ms, bytes } => {
                sleep(Duration::from_millis(ms)).await;
                return Outcome::ok(json!({ "text": "x".repeat(bytes) }));
            }
            Edit::Shout { bytes } => cx.broadcast("shouted", json!({ "text": "x".repeat(bytes) })),
            Edit::Refuse => return Outcome::reason("no"),
            Edit::Stop { is_error: true } => return Outcome::stop(Reason::Other("bad".into())),
            Edit::Stop { is_error: false } => return Outcome::stop_with(Reason::Normal, Reply::status("bye")),
            Edit::Panic => panic!("a call panics"),
        }
        Outcome::NoReply
    }

    async fn handle_join(&mut self, member: &Member, cx: &mut RoomContext<Self>) -> Result<(), Refusal> {
        match meta(member)["adds"].as_u64() {
            Some(n) => self.items.push(n),
            None => cx.skip_save(),
        }
        match &meta(member)["name"] {
            name if name == "banned" => return Err(Refusal::reason("banned")),
            name => cx.broadcast("joined", json!({ "name": name })),
        }
        Ok(())
    }

    async fn handle_leave(&mut self, member: &Member, cx: &mut RoomContext<Self>) {
        cx.skip_save();
        cx.broadcast("left", json!({ "name": meta(member)["name"] }));
    }

    async fn handle_tick(&mut self, elapsed: Duration, cx: &mut RoomContext<Self>) {
        self.items.push(elapsed.as_millis() as u64);
        cx.broadcast("tick", json!({ "length": self.items.len() }));
    }

    async fn save(&mut self, cx: &mut RoomContext<Self>) -> Result<(), RoomError> {
        self.store.get().saves.push(cx.generation());
        self.store.wait().await?;
        self.store.get().lists.insert(cx.topic().to_string(), self.items.clone());
        Ok(())
    }
}

impl List {
    fn add(&mut self, n: u64, cx: &mut RoomContext<Self>) -> Outcome {
        self.items.push(n);
        cx.broadcast("added", json!({ "n": n }));
        Outcome::ok(json!({ "length": self.items.len() }))
    }
}

impl Drop for List {
    fn drop(&mut self) {
        self.store.get().drops += 1;
    }
}

fn meta(member: &Member) -> Value {
    member.meta().parse().unwrap()
}

/// A channel that passes the payload of its join to the room. If the payload has `wait_ms`, the channel waits after it
/// has entered the room. If the payload has `refuse`, it then refuses the join.
pub(crate) struct ListChannel(Membership<List>);

impl Channel for ListChannel {
    type Socket = User;
    type In = Edit;

    async fn join(_: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let params: Value = payload.parse()?;
        let (membership, snapshot) = enter(cx, payload).await?;
        if let Some(ms) = params["wait_ms"].as_u64() {
            sleep(Duration::from_millis(ms)).await;
        }
        if params["refuse"] == true {
            return Err(Refusal::reason("changed its mind"));
        }
        Ok(Joined::with(Self(membership), snapshot).deaf_to(if params["deaf"] == true { &["added"] } else { &[] }))
    }

    async fn handle_in(&mut self, edit: Edit, _: &mut Context<Self>) -> Outcome {
        self.0.call(edit).await
    }
}

pub(crate) struct User;

impl Socket for User {
    type State = Store;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<RoomChannel<Self, List>>("list:plain");
        routes.channel::<AuthorizedChannel<Self, Job>>("job:*");
        routes.channel::<ListChannel>("*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<Store>) -> Result<Self, Refusal> {
        Ok(Self)
    }

    fn id(&self) -> Option<String> {
        Some("users:7".into())
    }
}

//! Rooms hold the shared state of a topic, on one node or many. For the guide, see `docs/guide/rooms.md` in the
//! repository.
//!
//! A client receives a snapshot of the [`Room`] in its join reply, followed by every later broadcast, once and in
//! order. If the server can't uphold this guarantee, it closes the channel with `phx_error`, which makes any Phoenix
//! client rejoin.
//!
//! ```
//! use serde::{Deserialize, Serialize};
//! use serde_json::json;
//! use wingbeat_channels::{Config, ConnectInfo, Endpoint, Outcome, Params, Refusal, Routes, Socket, Topic};
//! use wingbeat_rooms::{Member, Room, RoomChannel, RoomContext, RoomError, RoomOptions, WithRoom};
//!
//! struct Counter(i64);
//!
//! #[derive(Serialize, Deserialize)]
//! #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
//! enum Count {
//!     Add { n: i32 },
//! }
//!
//! impl Room for Counter {
//!     type State = ();
//!     type In = Count;
//!
//!     async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> {
//!         Ok(Self(0))
//!     }
//!
//!     fn snapshot(&self, _: &Member) -> impl Serialize {
//!         json!({ "sum": self.0 })
//!     }
//!
//!     async fn handle_call(&mut self, Count::Add { n }: Count, _: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
//!         self.0 += i64::from(n);
//!         cx.broadcast("added", json!({ "n": n }));
//!         Outcome::ok(json!({ "sum": self.0 }))
//!     }
//! }
//!
//! struct Anyone;
//!
//! impl Socket for Anyone {
//!     type State = ();
//!
//!     fn channels(routes: &mut Routes<Self>) {
//!         routes.channel::<RoomChannel<Self, Counter>>("counter:*");
//!     }
//!
//!     async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
//!         Ok(Self)
//!     }
//! }
//!
//! let endpoint = Endpoint::new(Config::new()).with_room::<Counter>("counter:*", RoomOptions::new());
//! let endpoint = endpoint.socket::<Anyone>("/socket");
//! ```
//!
//! # How a call is handled
//!
//! ```text
//! membership      a channel calls its room; `search` finds the room for joins and routes
//! slot            runs the call immediately if the room is idle, and queues it otherwise
//! runner          runs one callback at a time; `schedule` decides when to tick, save and unload
//!   instance        Room::handle_call: application code
//! audience        delivers broadcasts to members on this node and on others
//! ```
//!
//! If another node owns the room, `cluster/remote` forwards the call to that node, where `cluster/host` adds it to the
//! queue. A room's `task` sends its updates through the same queue.

#![cfg_attr(docsrs, feature(doc_cfg))]
// Only `worker/post.rs` of the channels crate hands work to a worker, see `clippy.toml`.
#![deny(clippy::disallowed_methods)]

mod access;
mod agenda;
mod audience;
mod call;
mod channel;
mod cluster;
mod context;
mod endpoint;
mod forwarder;
mod instance;
mod line;
mod member;
mod membership;
mod metrics;
mod node;
mod options;
mod queue;
mod refused;
mod request;
mod room;
mod runner;
mod schedule;
mod search;
#[cfg(test)]
mod simulation;
mod slot;
mod summary;
mod task;

pub use access::{Access, Authorize, AuthorizedChannel};
/// The payload of a binary call, as in `enum Edit { Update(Bytes) }`.
pub use bytes::Bytes;
pub use channel::RoomChannel;
pub use context::RoomContext;
pub use endpoint::WithRoom;
pub use member::Member;
pub use membership::{Membership, enter};
pub use options::RoomOptions;
pub use room::{Room, RoomError};
pub use search::{call, call_if_loaded};
pub use task::{RoomHandle, RoomTask};

/// A hash map. In the simulation its order is the same in each run.
#[cfg(not(test))]
type Map<K, V> = std::collections::HashMap<K, V>;
#[cfg(test)]
type Map<K, V> = std::collections::HashMap<K, V, std::hash::BuildHasherDefault<std::hash::DefaultHasher>>;

/// A random number of 52 bits. JavaScript reads integers of 53 bits exactly, so a counter can start at this number.
fn random_id() -> u64 {
    let random = wingbeat_base::random_u64();
    #[cfg(test)]
    let random = simulation::seeded_u64().unwrap_or(random);
    random >> 12
}

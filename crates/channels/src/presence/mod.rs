//! Presence: who is in a topic, on all nodes.
//!
//! A channel [tracks](crate::Context::join_presence) a key, usually a user's id, with a meta: an object with more data.
//! Its client gets a list of all presences, and a diff whenever a presence joins, leaves or is updated. The `Presence`
//! class of npm `phoenix` and of the browser client applies both. When a channel ends, its presences end. An idle
//! presence takes about 280 bytes.
//!
//! ```
//! # use wingbeat_channels::*;
//! # use serde_json::json;
//! # struct UserSocket { user_id: u64 }
//! # impl Socket for UserSocket {
//! #     type State = ();
//! #     fn channels(routes: &mut Routes<Self>) { routes.channel::<ChatChannel>("chat:*"); }
//! #     async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> { Ok(Self { user_id: 7 }) }
//! # }
//! struct ChatChannel;
//!
//! impl Channel for ChatChannel {
//!     type Socket = UserSocket;
//!     type In = RawEvent;
//!
//!     async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
//!         cx.join_presence(cx.socket().user_id, json!({ "status": "online" })).await?;
//!         Ok(Self.into())
//!     }
//! #   async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome { Outcome::NoReply }
//! }
//! ```
//!
//! Presence works in all topics without any setup. To change options, or to add data to lists, set a [`Presence`] for a
//! pattern of topics with [`Endpoint::with_presence`](crate::Endpoint::with_presence).
//!
//! Topics are divided into shards. Each has a lock, which is held only while presences are changed or read, never
//! across an `await`. If an [`Adapter`](crate::Adapter) connects nodes, each shard exchanges changes with the same
//! shard of the other nodes ([`ReplicationOptions`]), and every node sends diffs to its own clients.

mod agenda;
mod clock;
mod consumer;
mod delta;
mod error;
mod footprint;
mod lingering;
mod list_pace;
mod meta;
mod node;
mod options;
mod pending_diff;
mod presences;
mod publishing;
mod replication;
mod roster;
mod rosters;
mod service;
mod shard;
pub(crate) mod sharing;
mod state;
mod tracked;
mod tracker_view;

pub(crate) use clock::Replica;
pub(crate) use delta::{PresenceKey, ShardDiff};
pub use error::TrackError;
pub use meta::{Meta, PhxRef};
pub(crate) use options::PresenceMode;
pub use options::PresenceOptions;
pub use presences::{Listed, PresenceCount, PresenceDiff, Presences};
pub(crate) use replication::{Replication, ReplicationOutput, WireMeta};
pub use replication::{ReplicationOptions, ReplicationOptionsError};
pub(crate) use service::{PresenceService, PublishWhen};
pub(crate) use state::PresenceSet;
pub use tracked::Tracked;
use wingbeat_phoenix::Topic;

/// The event with all presences of a topic, for a client that has joined.
pub const PRESENCE_STATE: &str = "presence_state";
/// The event with changed presences, for all clients in a topic.
pub const PRESENCE_DIFF: &str = "presence_diff";
/// The event with the number of presences, if they are [only counted](PresenceOptions::count_only).
pub const PRESENCE_COUNT: &str = "presence_count";

/// How presence works in the topics of a pattern ([`Endpoint::with_presence`](crate::Endpoint::with_presence)).
///
/// ```
/// use wingbeat_channels::Topic;
/// use wingbeat_channels::presence::{Presence, Presences};
/// # struct Users;
/// # impl Users { async fn names(&self, _: Vec<&str>) -> std::collections::HashMap<String, String> { Default::default() } }
///
/// struct ChatPresence {
///     users: Users,
/// }
///
/// impl Presence for ChatPresence {
///     async fn fetch(&self, _: &Topic, presences: &mut Presences) {
///         let names = self.users.names(presences.keys().collect()).await;
///         presences.add("name", |listed| names.get(listed.key()));
///     }
/// }
/// ```
pub trait Presence: Send + Sync + 'static {
    /// The mode and the limits. This is called only once. Default: [`PresenceOptions::default`].
    fn options(&self) -> PresenceOptions {
        PresenceOptions::default()
    }

    /// [Adds](Presences::add) data to lists and diffs, for example the names of users. Default: adds nothing.
    ///
    /// The server calls `fetch` once for a list, and once each for the joins and the leaves of a diff, so look up all
    /// keys in one query. While `fetch` waits, the server collects the topic's changes for the next diff, so diffs keep
    /// their order. Clients that join at the same time may share one list. A node makes no diffs for a topic in which
    /// it has no member, subscription, dispatcher or tracker.
    ///
    /// Calls beyond [`PresenceOptions::with_max_fetches`] wait. If a call waits or runs longer than
    /// [`PresenceOptions::callback_timeout`], or panics, the list or the diff has the metas without added data.
    fn fetch(&self, topic: &Topic, presences: &mut Presences) -> impl Future<Output = ()> + Send {
        let _ = (topic, presences);
        async {}
    }
}

/// Receives presence diffs on the server. Register it for a pattern of topics with
/// [`Endpoint::with_tracker`](crate::Endpoint::with_tracker). A tracker gets the diffs in order, after they were sent
/// to the clients. Its fields hold the state that a Phoenix tracker creates in `init`.
///
/// A tracker can run a feed, such as prices, only while somebody listens. Let the channel track each member, with
/// [`PresenceOptions::server_only`] if clients should not see the list. Start a task when a topic gets its first
/// presence, and abort it when the list is empty. Every node runs its own tracker, so let the task send with
/// `local_broadcast`.
///
/// ```
/// use wingbeat_channels::presence::{PresenceDiff, Presences, Tracker};
///
/// /// The highest number of users that a topic has had.
/// #[derive(Default)]
/// struct Peak(usize);
///
/// impl Tracker for Peak {
///     async fn handle_diff(&mut self, _: &PresenceDiff, presences: &Presences) {
///         self.0 = self.0.max(presences.len());
///     }
/// }
/// ```
pub trait Tracker: Send + 'static {
    /// Handles a diff. `presences` has all current presences of the topic.
    ///
    /// Only one call runs at a time, even for different topics. `diff` is the difference between `presences` and the
    /// list of the topic's previous call. So the tracker gets a leave only after its join, and does not see a presence
    /// that both joined and left between two calls. As for clients, `diff` lacks what [`Presence::fetch`] has removed.
    ///
    /// Neither clients nor other trackers wait for a call. A call that takes longer than
    /// [`PresenceOptions::callback_timeout`] is dropped at its `await`. A drain waits for the last diffs.
    fn handle_diff(&mut self, diff: &PresenceDiff, presences: &Presences) -> impl Future<Output = ()> + Send;
}

#[cfg(test)]
mod client;

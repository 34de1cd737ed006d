//! Live lists of who is in each topic, across all nodes.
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
//! }
//! ```
//!
//! A channel [tracks](crate::Context::join_presence) a *key*, usually a user ID, together with a *meta*, which is a
//! JSON object. Its client receives the full list, followed by a *diff* whenever a presence is added, removed or
//! updated. The `Presence` class in the browser client and in the `phoenix` npm package applies these messages for you.
//! A channel's presences are removed when the channel closes.
//!
//! Presence works in every topic without any setup. To change its options or add data to the lists, register a
//! [`Presence`] for a topic pattern with [`Endpoint::with_presence`](crate::Endpoint::with_presence).
//!
//! # How it works
//! An idle presence takes about 280 bytes. Topics are divided into shards. Each shard has a lock, which is held only
//! while presences are read or changed, and never across an `await`. If an [`Adapter`](crate::Adapter) connects several
//! nodes, each shard exchanges changes with its counterparts on the other nodes (see [`ReplicationOptions`]), and each
//! node sends diffs to its own clients.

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

/// The event that carries a topic's full presence list to a client that has just joined.
pub const PRESENCE_STATE: &str = "presence_state";
/// The event that carries changes in the presence list to all of a topic's clients.
pub const PRESENCE_DIFF: &str = "presence_diff";
/// The event that carries the number of presences in [count-only mode](PresenceOptions::count_only).
pub const PRESENCE_COUNT: &str = "presence_count";

/// Customizes presence for the topics that match a pattern.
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
///
/// Register your implementation with [`Endpoint::with_presence`](crate::Endpoint::with_presence).
pub trait Presence: Send + Sync + 'static {
    /// Returns the presence options for these topics. The server calls this once. Default:
    /// [`PresenceOptions::default`].
    fn options(&self) -> PresenceOptions {
        PresenceOptions::default()
    }

    /// [Adds](Presences::add) data, such as user names, to lists and diffs before clients receive them.
    ///
    /// By default, this adds nothing. The server calls `fetch` once per list and twice per diff (for its joins and for
    /// its leaves), so look up all keys in one query.
    ///
    /// The number of concurrent calls is limited by [`PresenceOptions::with_max_fetches`], and further calls are
    /// queued. If a call panics, or is queued or runs for longer than [`PresenceOptions::callback_timeout`], clients
    /// receive the metas without the added data.
    ///
    /// While `fetch` is running, the server collects the topic's changes for the next diff, so diffs stay in order.
    /// Clients that join at the same time may share one list. A node doesn't build diffs for a topic in which it has no
    /// members, subscriptions or trackers.
    fn fetch(&self, topic: &Topic, presences: &mut Presences) -> impl Future<Output = ()> + Send {
        let _ = (topic, presences);
        async {}
    }
}

/// Receives presence diffs on the server.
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
///
/// Register a tracker for a topic pattern with [`Endpoint::with_tracker`](crate::Endpoint::with_tracker). It receives
/// diffs in order, after they've been sent to clients. Its fields hold the state that a Phoenix tracker would create in
/// `init`.
///
/// # Run a feed only while someone is listening
/// Have the channel track each member, using [`PresenceOptions::server_only`] if clients shouldn't see the list. In the
/// tracker, start a task when a topic gets its first presence, and abort the task when the list is empty. Every node
/// runs its own tracker, so the task should send with `local_broadcast`.
pub trait Tracker: Send + 'static {
    /// Handles a change to a topic's presence list. `presences` is the updated list.
    ///
    /// `diff` is the difference between `presences` and the list in the previous call for this topic. A presence is
    /// therefore always reported as a join before it's reported as a leave, and one that comes and goes between two
    /// calls isn't reported at all. Like the diffs that clients receive, `diff` omits anything that [`Presence::fetch`]
    /// has removed.
    ///
    /// Only one call runs at a time, even for different topics. A slow call doesn't delay clients or other trackers. If
    /// it takes longer than [`PresenceOptions::callback_timeout`], the server cancels it at its `await`. A drain waits
    /// until the last diffs have been handled.
    fn handle_diff(&mut self, diff: &PresenceDiff, presences: &Presences) -> impl Future<Output = ()> + Send;
}

#[cfg(test)]
mod client;

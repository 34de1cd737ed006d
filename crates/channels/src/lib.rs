//! The server side of Phoenix channels: [`Socket`], [`Channel`], topics, pub/sub, presence and tokens.
//!
//! - **An idle channel costs only the memory for its state**: it has no task and no mailbox. The worker first polls
//!   each callback inline, so the reply goes out in the same write. A callback becomes a task only if it has to wait.
//! - **A channel runs one callback at a time, in order.** A slow callback doesn't delay other channels or the
//!   heartbeat.
//! - **A panic in a callback closes only that channel** (with `phx_error`), never its socket.
//! - **A broadcast is encoded once per serializer**, including the frame header, and each worker delivers it to its own
//!   connections.
//! - **Every queue that a client can fill is bounded** (see [`MountOptions`]). By default, the server stops reading
//!   from a client while too many of its pushes are pending. A client that hits any other limit receives an error or is
//!   disconnected.
//!
//! # Reading the source
//!
//! `ARCHITECTURE.md` in the repository names the layers of this crate, and `docs/internals/message-paths.md` follows a
//! push, a broadcast and a logout through them.

#![cfg_attr(docsrs, feature(doc_cfg))]
// Only `worker/post.rs` of the channels crate hands work to a worker, see `clippy.toml`.
#![deny(clippy::disallowed_methods)]

mod access;
mod api;
mod callback;
mod channel;
mod cluster;
mod config;
mod delivery;
mod endpoint;
mod envelope;
mod error;
#[cfg(feature = "__fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod handle;
mod header_parts;
mod history;
#[doc(hidden)]
pub mod hooks;
mod info;
mod limits;
mod long_poll;
mod maps;
mod mount;
mod multiplexer;
pub mod online;
mod over_http;
mod params;
pub mod presence;
#[cfg(feature = "axum")]
mod probes;
pub mod pubsub;
mod reason;
mod refusal;
mod serializers;
#[cfg(all(test, feature = "testing"))]
mod simulation;
mod socket;
mod sse;
mod state_file;
mod telemetry;
#[cfg(feature = "testing")]
pub mod testing;
mod times;
#[cfg(feature = "typescript")]
pub mod typescript;
mod worker;

pub use access::LoginTime;
pub use api::{ApiOptions, RevokeError};
pub use channel::{
    Ask, AskError, CallError, Caller, Channel, ChannelHandle, Context, Joined, Outcome, PushError, Reply, ReplyError,
    SocketRef, TryChannel,
};
pub use config::{Config, ConfigError};
pub use delivery::{BroadcastKey, DROPPED, WhenSlow};
pub use endpoint::{Endpoint, Running};
pub use error::Error;
pub use handle::{ChannelStatus, EndpointHandle, ListedChannel, ListedSocket};
pub use history::History;
pub use info::Info;
pub use limits::{Limit, Rate, RateError, RateLimits};
pub use long_poll::LongPollOptions;
pub use params::{Param, Params, ParamsError};
pub use presence::{Presence, PresenceOptions, TrackError, Tracked};
pub use pubsub::{
    Adapter, Broadcast, BroadcastError, Delivery, Intercepted, Lagged, SubscribeError, Subscription, View,
};
pub use reason::Reason;
pub use refusal::Refusal;
pub use socket::{
    ConnectInfo, Control, DrainOptions, Drainer, MountOptions, RouteOptions, Routes, SessionRequest, Socket, Transport,
};
pub use telemetry::{
    ChannelStats, ObservedConnect, ObservedJoin, ObservedLimit, ObservedPush, ObservedTerminate, Observer, Verdict,
};
pub use tracing::Level;
#[cfg(feature = "msgpack")]
pub use wingbeat_phoenix::Msgpack;
pub use wingbeat_phoenix::{IntoPayload, Payload, PayloadError, RawEvent, Serializer, Topic, V1Json, V2Json};
pub use wingbeat_token as token;
pub use wingbeat_transport::options::{CheckOrigin, OriginPattern};
pub use wingbeat_transport::workers::ConnectionId;
pub use wingbeat_transport::{DeflateConfig, not_found};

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
//! # How a push is handled
//!
//! ```text
//! multiplexer/mod           Handler::handle_message: decode the text
//! multiplexer/admission     check the rate limits
//! multiplexer/open_socket   find the channel for the topic
//! multiplexer/callbacks     poll the callback and send the reply from its Outcome
//!   channel/joined            Channel::handle_in: application code
//! ```
//!
//! # Layers
//!
//! Each layer depends only on the layers below it, which `xtask/tests/layering.rs` enforces.
//!
//! ```text
//! endpoint              what an application configures
//! mount                 turns a request into a socket
//! api, multiplexer      the HTTP API for other programs; one client, with its topics and their queues
//! socket, channel       what an application implements; the two depend on each other
//! handle                access to the endpoint from any task
//! online                reports users going online and offline, once per cluster
//! presence              who is in a topic
//! pubsub                routes a broadcast through the next four layers
//! cluster               reaches other nodes through an adapter
//! worker                delivery order on each worker
//! history               stores broadcasts for clients that were offline
//! delivery              topic members on this node
//! long_poll, sse        the non-WebSocket transports; their shared code is in `over_http`
//! telemetry, limits, serializers
//! ```

#![cfg_attr(docsrs, feature(doc_cfg))]
// Only `worker/post.rs` of the channels crate hands work to a worker, see `clippy.toml`.
#![deny(clippy::disallowed_methods)]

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
mod mount;
mod multiplexer;
pub mod online;
mod over_http;
mod params;
mod payload;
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
    ConnectInfo, Control, DrainOptions, Drainer, LoginTime, MountOptions, RouteOptions, Routes, SessionRequest, Socket,
    Transport,
};
pub use telemetry::{
    ChannelStats, ObservedConnect, ObservedJoin, ObservedLimit, ObservedPush, ObservedTerminate, Observer, Verdict,
};
pub use tracing::Level;
pub use wingbeat_phoenix::{IntoPayload, Msgpack, Payload, PayloadError, RawEvent, Serializer, Topic, V1Json, V2Json};
pub use wingbeat_token as token;
pub use wingbeat_transport::options::{CheckOrigin, OriginPattern};
pub use wingbeat_transport::workers::ConnectionId;
pub use wingbeat_transport::{DeflateConfig, not_found};

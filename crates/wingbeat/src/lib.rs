//! WebSockets (RFC 6455) and Phoenix channels in Rust. This crate re-exports the others.
//!
//! A [`Socket`] decides who may connect, a [`Channel`] handles the events of a topic, and an [`Endpoint`] serves both:
//!
//! ```no_run
//! use serde::Deserialize;
//! use wingbeat::prelude::*;
//!
//! /// Who is connecting.
//! struct CharacterSocket {
//!     character_id: Option<u64>,
//! }
//!
//! impl Socket for CharacterSocket {
//!     type State = ();
//!
//!     fn channels(routes: &mut Routes<Self>) {
//!         routes.channel::<ChatChannel>("chat:*");
//!     }
//!
//!     async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
//!         let character_id = match params.get("token") {
//!             Some(token) => Some(cx.tokens().verify("character socket", token)?),
//!             None => None, // a guest
//!         };
//!         Ok(Self { character_id })
//!     }
//!
//!     fn id(&self) -> Option<String> {
//!         self.character_id.map(|id| format!("characters:{id}"))
//!     }
//! }
//!
//! /// One character's stay in one topic.
//! struct ChatChannel {
//!     character_id: u64,
//! }
//!
//! #[derive(Deserialize)]
//! #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
//! enum Said {
//!     Broadcast { message: String },
//! }
//!
//! impl Channel for ChatChannel {
//!     type Socket = CharacterSocket;
//!     type In = Said;
//!
//!     async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
//!         let character_id = cx.socket().character_id.ok_or(Refusal::reason("character required"))?;
//!         Ok(Self { character_id }.into())
//!     }
//!
//!     async fn handle_in(&mut self, Said::Broadcast { message }: Said, cx: &mut Context<Self>) -> Outcome {
//!         cx.broadcast("broadcast", json!({ "message": message, "from": self.character_id }));
//!         Outcome::NoReply
//!     }
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Error> {
//!     wingbeat::log::init(); // warnings are shown on standard error
//!     let wingbeat = Endpoint::new(Config::from_env()?).socket::<CharacterSocket>("/socket");
//!     let _handle = wingbeat.handle(); // broadcast, disconnect, list from HTTP routes and jobs
//!     wingbeat.serve_until_signal(not_found()).await // or an axum router
//! }
//! ```
//!
//! The table [Ways to send](Context#ways-to-send) shows how a channel, a room or a route reaches clients.
//!
//! Clients connect with npm `phoenix`, or with the module served at `/wingbeat.js`.
//!
//! For WebSockets without channels, see [`transport`]. The crates [`websocket`] and [`phoenix`] implement the two
//! protocols without IO.
//!
//! Other modules need the feature of their label, such as `nats` or `testing`. The repository has the guides in
//! `docs/guide`; begin with `docs/guide/tutorial.md`.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod broker;
#[cfg(feature = "log")]
pub mod log;

pub use broker::with_broker;
pub use wingbeat_channels as channels;
#[cfg(feature = "testing")]
pub use wingbeat_channels::testing;
#[cfg(feature = "typescript")]
pub use wingbeat_channels::typescript;
pub use wingbeat_channels::{
    ApiOptions, Ask, AskError, Broadcast, BroadcastError, BroadcastKey, CallError, Caller, Channel, ChannelHandle,
    Config, ConnectInfo, Context, DROPPED, Delivery, Endpoint, EndpointHandle, Error, History, Info, Intercepted,
    Joined, KeyFn, Lagged, Limit, LoginTime, LongPollOptions, MountOptions, Msgpack, Outcome, Param, Params, Payload,
    Presence, PresenceOptions, PushError, Rate, RateError, RateLimits, RawChannel, RawContext, RawEvent, Reason,
    Refusal, Reply, ReplyError, RouteOptions, Routes, Running, Socket, SocketRef, SubscribeError, Subscription, Topic,
    TrackError, Tracked, TryChannel, View, WhenSlow, online, presence, pubsub, token,
};
#[cfg(feature = "client")]
pub use wingbeat_channels_client as channels_client;
#[cfg(feature = "client")]
pub use wingbeat_client as client;
#[cfg(feature = "inspector")]
pub use wingbeat_inspector as inspector;
#[cfg(feature = "jwt")]
pub use wingbeat_jwt as jwt;
#[cfg(feature = "nats")]
pub use wingbeat_nats as nats;
pub use wingbeat_phoenix as phoenix;
#[cfg(feature = "postgres")]
pub use wingbeat_postgres as postgres;
#[cfg(feature = "redis")]
pub use wingbeat_redis as redis;
#[cfg(feature = "rooms")]
pub use wingbeat_rooms as rooms;
#[cfg(feature = "supabase")]
pub use wingbeat_supabase as supabase;
pub use wingbeat_transport as transport;
pub use wingbeat_transport::{CloseCode, Drain};
pub use wingbeat_websocket as websocket;

/// The names that a server with channels usually needs.
pub mod prelude {
    pub use serde_json::json;
    pub use wingbeat_channels::{
        Broadcast, CallError, Caller, Channel, ChannelHandle, CheckOrigin, Config, ConnectInfo, Context, Delivery,
        Endpoint, EndpointHandle, Error, Info, Intercepted, Joined, MountOptions, Outcome, Params, Payload, Presence,
        PresenceOptions, Rate, RawEvent, Reason, Refusal, Reply, Routes, Socket, SocketRef, Topic, TryChannel,
        WhenSlow, not_found,
    };
}

/// Compiles the code of the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

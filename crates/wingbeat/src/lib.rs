#![doc = include_str!("../README.md")]
//!
//! A [`Socket`] decides who may connect, a [`Channel`] handles a topic's events, and an [`Endpoint`] serves both. The
//! [Ways to send](Context#ways-to-send) table shows how to reach clients from a channel, a room or a route.
//!
//! Clients connect with the `phoenix` npm package or with the module served at `/wingbeat.js`.
//!
//! See [`transport`] for `WebSocketUpgrade` and the other ways to serve WebSockets without channels. The [`websocket`]
//! and [`phoenix`] crates implement the two protocols without IO.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod broker;
#[cfg(feature = "log")]
pub mod log;
mod recent_ids;

pub use broker::with_broker;
pub use recent_ids::{OnceError, RecentIds};
pub use wingbeat_channels as channels;
#[cfg(feature = "msgpack")]
pub use wingbeat_channels::Msgpack;
#[cfg(feature = "testing")]
pub use wingbeat_channels::testing;
#[cfg(feature = "typescript")]
pub use wingbeat_channels::typescript;
pub use wingbeat_channels::{
    ApiOptions, Ask, AskError, Broadcast, BroadcastError, BroadcastKey, CallError, Caller, Channel, ChannelHandle,
    Config, ConnectInfo, Context, DROPPED, Delivery, Endpoint, EndpointHandle, Error, History, Info, Intercepted,
    Joined, Lagged, Limit, LoginTime, LongPollOptions, MountOptions, Outcome, Param, Params, Payload, Presence,
    PresenceOptions, PushError, Rate, RateError, RateLimits, RawEvent, Reason, Refusal, Reply, ReplyError, RevokeError,
    RouteOptions, Routes, Running, Socket, SocketRef, SubscribeError, Subscription, Topic, TrackError, Tracked,
    TryChannel, View, WhenSlow, online, presence, pubsub, token,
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

/// The traits and types that most channel servers need. Import them with `use wingbeat::prelude::*`.
///
/// Implement [`Socket`] to decide who can connect, and [`Channel`] to handle a client's messages in a topic. Then serve
/// both with an [`Endpoint`].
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

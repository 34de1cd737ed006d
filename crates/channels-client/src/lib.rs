//! A client for Phoenix channels. It connects to Phoenix and Wingbeat servers and behaves like phoenix.js.
//!
//! ```no_run
//! use serde_json::json;
//! use wingbeat_channels_client::{ClientSocketOptions, Socket};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let options = ClientSocketOptions::default().with_params(json!({ "token": "…" }));
//! let socket = Socket::connect("wss://example.org/socket", options)?;
//! let channel = socket.channel("chat:lobby", json!({}));
//! channel.on("say", |payload| println!("{payload:?}"));
//! channel.join().await?;
//! channel.push("say", json!({ "text": "Hello" })).await?;
//! # Ok(())
//! # }
//! ```
//!
//! - **The client reconnects and rejoins automatically**, with backoff and jitter.
//! - **Each call sees the effects of earlier calls**, even without an `await` between them. For example, calling
//!   [`Socket::opened`] right after [`Socket::reconnect`] waits for the new connection. An `async` method counts as
//!   called when you first poll its future.
//! - **Callbacks borrow payloads from the received frame.** A payload is parsed or copied only on demand.
//! - **Every queue is bounded.** Pushes fail when their queue is full. An event stream applies backpressure to the
//!   connection and, if its reader can't keep up, reports how many events were lost.
//!
//! # Browser support
//! On `wasm32-unknown-unknown`, the crate uses the browser's `WebSocket`, `fetch` and timers, and needs no runtime. The
//! header, TLS and proxy options are not available on that target. The `MaybeSend` and `MaybeSync` bounds on callbacks
//! accept any type in a browser and mean `Send` and `Sync` elsewhere. Handles are `Send` and `Sync` on all targets.
//!
//! A browser imposes these limitations:
//!
//! - To authenticate, use [`ClientSocketOptions::with_params_from`] or [`ClientSocketOptions::with_auth_token_from`],
//!   because you can't set headers.
//! - The server must allow the page's origin.
//! - The client can't see the response to a rejected handshake, because the browser hides the HTTP status and
//!   `Retry-After`.
//! - An event stream drops its oldest events as soon as its queue is full, because a browser can't pause a WebSocket.
//! - No replies arrive after [`Socket::disconnect`]. Await any replies you need before you disconnect.
//! - A panic in a callback terminates the program.
//!
//! The client renews its token before the token expires. When a frozen tab wakes up, the client recovers missed events
//! from the topic's history.
//!
//! # Internals
//! The application's handles (`socket`, `channel`, `presence`) send commands to an `inbox`. Each socket has one
//! background task, the `driver`, which receives these commands along with messages from the `connection`. It passes
//! both to the `session`, a state machine without IO, and performs the actions that the session returns. The
//! `dispatcher` decodes messages and calls the `listeners`. All platform-specific code is in `system`.

#![cfg_attr(docsrs, feature(doc_cfg))]

/// Makes the examples of the README doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

mod address;
mod callback;
mod channel;
mod connection;
mod credential_source;
mod credentials;
mod delays;
mod discards;
mod dispatcher;
mod driver;
mod error;
mod events;
mod history;
mod inbox;
mod listeners;
mod lock;
mod long_poll;
mod options;
mod outage;
mod param_source;
mod presence;
mod push;
mod questions;
mod queue;
mod refusal;
mod retry_after;
mod session;
mod socket;
mod socket_inner;
mod state;
mod system;
mod visible_states;

pub use bytes::Bytes;
pub use channel::Channel;
pub use delays::Delays;
pub use error::{BoxError, ChannelError, InvalidSocket, PushError, SocketError};
pub use events::Events;
pub use history::{HistoryOptions, HistoryState};
pub use listeners::CallbackRef;
pub use options::{ClientSocketOptions, Transport};
pub use presence::{Entry, Meta, Presence, Presences};
pub use push::Push;
pub use queue::EventError;
pub use serde_json;
pub use socket::Socket;
pub use state::{ChannelState, ConnectionEnd, SocketState};
#[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
pub use wingbeat_client::{self as client, ConnectOptions, DialOptions, Proxy, TlsOptions};
#[cfg(feature = "msgpack")]
pub use wingbeat_phoenix::Msgpack;
pub use wingbeat_phoenix::{
    self as phoenix, ClientSerializer, FromEvent, Incoming, IntoPayload, Payload, PayloadError, RawEvent, RawPayload,
    V1Json, V2Json,
};
pub use wingbeat_websocket::CloseCode;
pub use wingbeat_websocket::handshake::InvalidUri;

/// Connects to the socket mounted at `url` with the default options. To set options, use [`Socket::connect`].
///
/// # Errors
/// Returns the same errors as [`Socket::connect`].
pub fn connect(url: &str) -> Result<Socket, InvalidSocket> {
    Socket::connect(url, ClientSocketOptions::default())
}

//! WebSocket clients for tokio.
//!
//! ```no_run
//! use wingbeat_client::Message;
//!
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let mut socket = wingbeat_client::connect("wss://example.org/chat").await?;
//!     socket.send(Message::Text("hello")).await?;
//!     while let Some(message) = socket.recv().await {
//!         println!("{message:?}");
//!     }
//!     Ok(())
//! }
//! ```
//!
//! - [`WebSocket`]: a single connection that you read and write from your own loop. It runs no background task.
//! - [`PersistentWebSocket`]: works with the same loop but reconnects automatically, with a fresh URL and headers for
//!   each attempt.
//! - [`callback`]: a background task that owns the connection, calls your callbacks and reconnects, like Elixir's
//!   WebSockex.
//! - [`connection`]: an HTTP connection to one server that carries both requests and WebSockets. It reconnects
//!   automatically, like Erlang's Gun.
//!
//! All four verify certificates, detect unresponsive servers, limit what a server may send and apply a timeout to each
//! step.
//!
//! # Timeouts
//! Each connection step, such as the TLS handshake, has a timeout in [`DialOptions`]. For the timeouts of an open
//! WebSocket, see [`WebSocketOptions`].
//!
//! # Secrets in errors and logs
//! A proxy's password is sent only to that proxy. The clients don't follow redirects, so your headers are sent only to
//! the server in the URL.
//!
//! All of Wingbeat's Rust clients, including the channel client, replace the following with `***` in errors, logs and
//! `Debug` output:
//!
//! - the username, password and fragment of a URL
//! - query parameter values
//! - request header values, except for standard headers such as `Host`
//! - response headers and subprotocols whose names contain a word such as `cookie`, `auth`, `key`, `ticket` or `token`
//! - subprotocols longer than 23 bytes, because they may be tokens
//!
//! Paths and messages aren't masked.

#![cfg_attr(docsrs, feature(doc_cfg))]

/// Makes the examples of the README doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

mod attempts;
mod backoff;
pub mod callback;
pub mod connection;
mod dial;
mod error;
mod headers;
#[doc(hidden)]
pub mod hooks;
mod outage_log;
mod outages;
mod persistent;
mod random;
mod uri;
mod websocket;

pub use crate::callback::{Reason, Target};
pub use crate::dial::{DialOptions, InvalidProxy, Io, Proxy, TlsOptions, TlsOptionsError};
pub use crate::error::{ClientSendError, ConnectError, ProxyRefusal, Step};
pub use crate::persistent::{PersistentWebSocket, WebSocketEvent};
pub use crate::websocket::end::{EndCause, WebSocketEnd};
pub use crate::websocket::options::{ConnectOptions, PingOptions, WebSocketOptions};
pub use crate::websocket::{ConnectEvent, Progress, WebSocket};
pub use ::bytes::Bytes;
pub use ::http;
pub use ::rustls;
#[doc(inline)]
pub use backoff::Backoff;
pub use wingbeat_websocket::deflate::{Compression, DeflateConfig, DeflateParams};
pub use wingbeat_websocket::handshake::{
    ClientOptions, Extension, HeadLimits, InvalidRequest, InvalidUri, ResponseError,
};
pub use wingbeat_websocket::{
    CloseCode, CloseFrame, Direction, Limits, Message, MessageKind, Opcode, OwnedMessage, ProtocolError, RawFrame,
    Received, Role,
};

/// Opens a WebSocket at `url` with the default options. Use [`WebSocket::connect`] to set options.
///
/// ```no_run
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let mut socket = wingbeat_client::connect("wss://example.org/chat").await?;
/// println!("{:?}", socket.recv().await);
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// Returns the same errors as [`WebSocket::connect`].
pub async fn connect(url: &str) -> Result<WebSocket, ConnectError> {
    WebSocket::connect(url, &ConnectOptions::default()).await
}

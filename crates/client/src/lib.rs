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
//! - [`WebSocket`]: one connection, which your own loop reads and writes. No task runs in the background.
//! - [`PersistentWebSocket`]: the same loop, but it reconnects, with a new URL and new headers for each attempt.
//! - [`callback`]: a background task owns the connection, calls your callbacks and reconnects, like WebSockex for
//!   Elixir.
//! - [`connection`]: an HTTP connection to one server, for requests and WebSockets. It reconnects by itself, like Gun
//!   for Erlang.
//!
//! All of them verify certificates, detect servers that no longer answer, and limit what a server may send and how long
//! each step may take.

#![cfg_attr(docsrs, feature(doc_cfg))]

/// The examples of the README compile.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;

mod attempts;
pub mod callback;
pub mod connection;
mod dial;
mod error;
#[doc(hidden)]
pub mod grace;
mod headers;
mod persistent;
mod random;
#[doc(hidden)]
pub mod sentence;
mod uri;
mod websocket;

#[doc(inline)]
pub use crate::callback::{Reason, Target};
pub use crate::dial::{Connector, DialOptions, InvalidProxy, Io, Proxy, TlsOptions, TlsOptionsError};
pub use crate::error::{ClientSendError, ConnectError, EndCause, ProxyRefusal, Step, WebSocketEnd};
pub use crate::persistent::{PersistentWebSocket, WebSocketEvent};
pub use crate::uri::take_credentials;
pub use crate::websocket::options::{ConnectOptions, PingOptions, WebSocketOptions};
pub use crate::websocket::{ConnectEvent, Progress, WebSocket};
pub use ::bytes::Bytes;
pub use ::http;
pub use ::rustls;
pub use wingbeat_websocket::deflate::{Compression, DeflateConfig, DeflateParams};
#[doc(hidden)]
pub use wingbeat_websocket::handshake::redact;
pub use wingbeat_websocket::handshake::{
    ClientOptions, Extension, HeadLimits, InvalidRequest, InvalidUri, ResponseError,
};
pub use wingbeat_websocket::{
    Backoff, CloseCode, CloseFrame, Direction, Limits, Message, MessageKind, Opcode, OwnedMessage, ProtocolError,
    RawFrame, Received, Role,
};

// Old names. Structs have a deprecated type alias. Enums are re-exported without a warning, because `use` cannot import
// variants through a type alias.
#[expect(deprecated, reason = "the old name stays")]
pub use crate::error::Closed;
pub use crate::error::{ClientSendError as SendError, EndCause as Cause};
pub use crate::websocket::ConnectEvent as Told;
#[expect(deprecated, reason = "the old name stays")]
pub use crate::websocket::options::KeepAlive;

/// Opens a WebSocket at `url` with the default options; [`WebSocket::connect`] takes others.
///
/// # Errors
/// The same as [`WebSocket::connect`].
pub async fn connect(url: &str) -> Result<WebSocket, ConnectError> {
    WebSocket::connect(url, &ConnectOptions::default()).await
}

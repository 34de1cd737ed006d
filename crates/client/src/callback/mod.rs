//! A WebSocket client with callbacks, like WebSockex. A background task connects, reconnects, answers Pings and calls
//! the methods of your [`Client`].
//!
//! ```no_run
//! use wingbeat_client::Message;
//! use wingbeat_client::callback::{Client, ClientContext, Options, start};
//!
//! /// Sends each message back.
//! struct Parrot;
//!
//! impl Client for Parrot {
//!     type Info = String;
//!
//!     fn handle_message(&mut self, message: Message<'_>, cx: &mut ClientContext<'_>) {
//!         let _ = cx.send(message);
//!     }
//!
//!     fn handle_info(&mut self, remark: String, cx: &mut ClientContext<'_>) {
//!         let _ = cx.send(Message::Text(&remark));
//!     }
//! }
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let parrot = start(Parrot, "wss://example.org/forest", Options::default()).await?;
//! parrot.info("good morning".to_owned())?;
//! println!("{}", parrot.ended().await);
//! # Ok(())
//! # }
//! ```
//!
//! The client logs a warning with the cause when an outage begins, and when it gives up. It logs the end of an outage
//! at `info`, once a new connection has lasted 5 s.
//!
//! # Coming from WebSockex
//!
//! | WebSockex | here |
//! |---|---|
//! | `start_link/4`, `start/4` | [`start`], with [`Handle::linked`] or without |
//! | `async: true`, `handle_initial_conn_failure: true` | [`spawn`] |
//! | `handle_frame/2` | `handle_message`, `handle_ping`, `handle_pong` |
//! | `handle_cast/2`, `handle_info/2` | `handle_info`, which gets what [`Handle::info`] sends |
//! | `{:reply, frame, state}` | [`ClientContext::send`], in every callback |
//! | `{:close, {code, reason}, state}` | [`ClientContext::close`] |
//! | `handle_disconnect/2` with `{:reconnect, conn, state}` | `handle_disconnect` with [`Next::Reconnect`], after changing the `target` |
//! | `name: ..`, child specs | keep the handle; start another client when `ended` returns |
//! | `:sys` debugging | `tracing`: connections at `debug`, messages at `trace` |

mod application;
mod context;
mod driver;
mod end;
mod handle;
mod link;
mod login;
mod options;
mod unsent;

use http::Response;
use wingbeat_websocket::Message;

pub use self::context::ClientContext;
pub use self::end::{Disconnected, End, Next, Reason};
pub use self::handle::{Handle, Linked};
pub use self::options::{Options, Target};
pub use self::unsent::Unsent;

/// The callbacks of a WebSocket client. See the [module documentation](self) for an example.
///
/// All callbacks except [`handle_disconnect`](Self::handle_disconnect) are synchronous and run on the client's task, so
/// they must not block. Move slow work to another task, and report its result with [`Handle::info`].
///
/// Messages that callbacks send are written together, once all received input has been delivered. If a callback panics,
/// the connection closes with code 1011 and the client ends with [`End::Panicked`].
pub trait Client: Send + 'static {
    /// The type of the info messages that you pass to the client with [`Handle::info`]. Use `()` if you need none.
    type Info: Send + 'static;

    /// Called each time the client connects. `response` is the server's response to the opening handshake. If the
    /// server expects a login message, call [`ClientContext::begin_login`] here.
    fn handle_connect(&mut self, response: &Response<()>, cx: &mut ClientContext<'_>) {
        let _ = (response, cx);
    }

    /// Called for each complete message. Fragments are already reassembled.
    fn handle_message(&mut self, message: Message<'_>, cx: &mut ClientContext<'_>);

    /// Called for each Ping. The client has already queued the Pong.
    fn handle_ping(&mut self, payload: &[u8], cx: &mut ClientContext<'_>) {
        let _ = (payload, cx);
    }

    /// Called for each Pong, including responses to automatic Pings.
    fn handle_pong(&mut self, payload: &[u8], cx: &mut ClientContext<'_>) {
        let _ = (payload, cx);
    }

    /// Called for each [`Handle::info`], in order.
    ///
    /// Info messages stay queued while the client is disconnected, while it logs in, and while the server is slow to
    /// read.
    fn handle_info(&mut self, info: Self::Info, cx: &mut ClientContext<'_>) {
        let _ = (info, cx);
    }

    /// Called when the connection has ended or a connection attempt has failed. Returns whether to reconnect.
    ///
    /// You can change `target` for the next attempt, for example to use a different URL or a new token. If the client
    /// is stopped while this callback is running, its future is dropped.
    ///
    /// The default implementation returns [`Disconnected::advice`], which reconnects with growing delays unless your
    /// code closed the connection.
    ///
    /// This example gives up if the login is rejected or the server closes with a policy violation:
    ///
    /// ```
    /// use wingbeat_client::callback::{Client, ClientContext, Disconnected, Next, Reason};
    /// use wingbeat_client::{CloseCode, Message, Target};
    ///
    /// struct Uplink;
    ///
    /// impl Client for Uplink {
    ///     type Info = ();
    ///
    ///     fn handle_message(&mut self, _: Message<'_>, _: &mut ClientContext<'_>) {}
    ///
    ///     async fn handle_disconnect(&mut self, disconnected: &Disconnected, _: &mut Target) -> Next {
    ///         match &disconnected.reason {
    ///             Reason::LoginFailed(_) => Next::Stop,
    ///             Reason::Closed(end) if end.code == CloseCode::POLICY => Next::Stop,
    ///             _ => disconnected.advice(),
    ///         }
    ///     }
    /// }
    /// ```
    ///
    /// Wingbeat's prelude has a different `Reason`, for channels. If a file needs both, write `callback::Reason` for
    /// this one.
    fn handle_disconnect(
        &mut self,
        disconnected: &Disconnected,
        target: &mut Target,
    ) -> impl Future<Output = Next> + Send {
        let _ = target;
        std::future::ready(disconnected.advice())
    }

    /// Receives the work that [`Handle::info`] accepted but the client won't send. The default implementation logs a
    /// warning.
    ///
    /// - When a connection ends, this receives the messages from [`handle_info`](Self::handle_info) that weren't
    ///   written. The client never resends a message, because it may be the reason the connection ended, or be valid
    ///   only on that connection.
    /// - When the client ends, this receives the info messages that are still queued, even after a panic or when the
    ///   runtime shuts down.
    ///
    /// A message counts as written once the operating system has accepted it. Only a response proves that the server
    /// has read it.
    fn handle_unsent(&mut self, unsent: Unsent<Self::Info>) {
        let count = unsent.messages.len() + unsent.infos.len();
        tracing::warn!(client = std::any::type_name::<Self>(), count, "a WebSocket client discarded unsent messages");
    }

    /// Called once when the client ends, after all other callbacks. `end` describes how it ended.
    fn terminate(&mut self, end: &End) {
        let _ = end;
    }
}

/// Starts a client and waits until it is connected and, if it has a [login](ClientContext::begin_login), logged in.
///
/// The client runs until it ends by itself or is [closed](Handle::close), even if you drop its handle. Use
/// [`Handle::linked`] for a guard that stops the client when it is dropped. This function is cancel-safe: dropping the
/// future stops the client.
///
/// # Errors
/// Returns the [`End`] if the client stops before it is ready, or if its first connection attempt or login fails. To
/// keep retrying instead, use [`spawn`].
///
/// # Panics
/// Panics if called outside a tokio runtime.
pub async fn start<C: Client>(client: C, target: impl Into<Target>, options: Options) -> Result<Handle<C::Info>, End> {
    let (handle, connected) = driver::spawn(client, target.into(), options, false);
    let linked = handle.linked();
    let is_connected = connected.await.is_ok();
    linked.unlink();
    if is_connected { Ok(handle) } else { Err(handle.ended().await) }
}

/// Starts a client without waiting for the connection. If the first attempt fails, it calls
/// [`handle_disconnect`](Client::handle_disconnect), like after any other failure.
///
/// # Panics
/// Panics if called outside a tokio runtime.
pub fn spawn<C: Client>(client: C, target: impl Into<Target>, options: Options) -> Handle<C::Info> {
    driver::spawn(client, target.into(), options, true).0
}

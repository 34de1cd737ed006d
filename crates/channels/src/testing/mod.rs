//! Utilities for testing sockets and channels without a network.
//!
//! ```
//! use serde_json::json;
//! use wingbeat_channels::testing::{assert_broadcast, assert_push, assert_reply, connect};
//! # use wingbeat_channels::*;
//! # struct UserSocket;
//! # impl Socket for UserSocket {
//! #     type State = ();
//! #     fn channels(routes: &mut Routes<Self>) { routes.channel::<ChatChannel>("chat:*"); }
//! #     async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> { Ok(Self) }
//! # }
//! # struct ChatChannel;
//! # impl Channel for ChatChannel {
//! #     type Socket = UserSocket;
//! #     type In = RawEvent;
//! #     async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> { Ok(Self.into()) }
//! #     async fn handle_in(&mut self, RawEvent { event, payload }: RawEvent, cx: &mut Context<Self>) -> Outcome {
//! #         if event == "ping" { return Outcome::ok(payload) }
//! #         cx.broadcast("shout", payload);
//! #         Outcome::NoReply
//! #     }
//! # }
//!
//! # async fn test() {
//! // In a function with #[tokio::test(start_paused = true)]:
//! let socket = connect::<UserSocket>(json!({ "token": "abc" })).await.expect("let in");
//! let (_, channel) = socket.subscribe_and_join("chat:lobby", json!({})).await.expect("admitted");
//! let ping = channel.push("ping", json!({ "hello": "there" }));
//! assert_reply!(channel, ping, "ok", { "hello": "there" });
//! channel.push("shout", json!({ "text": "hi" }));
//! assert_broadcast!(channel, "shout", { "text": "hi" });
//! assert_push!(channel, "shout", { "text": "hi" });
//! # }
//! # tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap().block_on(test());
//! ```
//!
//! A [`TestEndpoint`] runs your server on the test's own thread, whenever the test is awaiting something from this
//! module. [`connect`](TestEndpoint::connect) calls your real [`Socket::connect`] and returns a [`TestSocket`], which
//! speaks the real protocol in memory. Joining a topic gives you a [`TestChannel`] for pushing messages.
//!
//! Check that a message arrives with [`assert_push!`], [`assert_reply!`] or [`assert_broadcast!`], and that it doesn't
//! with [`refute_push!`], [`refute_reply!`] or [`refute_broadcast!`].
//!
//! If you pause tokio's clock, it jumps to the next timer whenever all tasks are idle. A `join` that takes ten seconds,
//! a timeout and the `refute_` macros then all finish immediately. Tokens and revocations follow that clock, too, so a
//! token expires as soon as the test has slept for its lifetime. If you sign tokens with another library, take the time
//! from [`wall_time`].
//!
//! # Test a raw WebSocket handler with a paused clock
//! An axum WebSocket handler is tested over a real connection, without this module. Each Wingbeat worker thread has its
//! own tokio runtime, and `start_paused` pauses only the test's clock, so you need to do two things:
//!
//! 1. **Run the handler's receive loop on the test's runtime** so that the loop's timers follow the paused clock. In
//!    the handler, capture `let runtime = tokio::runtime::Handle::current()`. In the `on_upgrade` callback, await
//!    `runtime.spawn(serve(socket))`, where `serve` is the function that contains your loop.
//! 2. **Stop the clock from advancing automatically**, and move it forward yourself with `tokio::time::advance`.
//!    Otherwise, the clock jumps to the next timer whenever the test waits for a worker, and every `timeout` expires
//!    immediately.
//!
//! The clock doesn't jump while a blocking task is running, so this helper starts one:
//!
//! ```
//! /// Keeps the paused clock from jumping until the returned value is dropped.
//! fn hold_clock() -> std::sync::mpsc::Sender<()> {
//!     let (hold, held) = std::sync::mpsc::channel();
//!     tokio::task::spawn_blocking(move || held.recv());
//!     hold
//! }
//! ```
//!
//! Wingbeat's own timeouts, such as the idle timeout, still use real time.

mod adapter_suite;
mod channel;
mod connecting;
mod endpoint;
pub(crate) mod expect;
mod frame;
mod heartbeats;
mod macros;
mod presence;
mod query;
mod recorder;
pub(crate) mod socket;
#[cfg_attr(not(feature = "typescript"), path = "no_types.rs")]
mod types;

pub use adapter_suite::{adapter_suite, epoch_suite};
pub use channel::{MessageRef, TestChannel};
pub use connecting::{Connecting, Refused};
pub use endpoint::TestEndpoint;
pub use presence::TestPresence;
pub use serde_json::json;
pub use socket::TestSocket;
#[doc(inline)]
pub use wingbeat_base::wall_time;

use crate::config::Config;
use crate::endpoint::Endpoint;
use crate::socket::Socket;
pub use crate::{assert_broadcast, assert_push, assert_reply, refute_broadcast, refute_push, refute_reply};

/// Starts an endpoint with only the socket `S` and its default state, and connects a client to it.
///
/// If you need a different state or several clients, use a [`TestEndpoint`].
///
/// # Errors
/// Returns an error if [`Socket::connect`] rejects the client.
pub async fn connect<S: Socket<State: Default>>(params: impl serde::Serialize) -> Result<TestSocket, Refused> {
    let endpoint = Endpoint::new(Config::new()).with_state(S::State::default()).socket::<S>("/socket");
    TestEndpoint::start(endpoint).connect::<S>(params).await
}

//! Tests of sockets and channels without a network: one thread, no listener, and tokio's clock, which may be paused.
//!
//! A [`TestEndpoint`] is an endpoint whose worker runs only while the test awaits something.
//! [`connect`](TestEndpoint::connect) runs the real [`Socket::connect`], and a [`TestSocket`] uses the real protocol,
//! but through memory instead of a network. A [`TestChannel`] pushes messages. Check what comes with [`assert_push!`],
//! [`assert_reply!`] and [`assert_broadcast!`], and that something does not come with [`refute_push!`],
//! [`refute_reply!`] and [`refute_broadcast!`].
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
//! With a paused clock, waiting takes no time: the clock jumps to the next timer as soon as all tasks are idle. So a
//! `join` that takes ten seconds, a timeout and a `refute_..!` all end at once.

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

use crate::config::Config;
use crate::endpoint::Endpoint;
use crate::socket::Socket;
pub use crate::{assert_broadcast, assert_push, assert_reply, refute_broadcast, refute_push, refute_reply};

/// Connects a client to a new endpoint that has only the socket `S`, with the default value of its state. If you need
/// another state or several clients, use a [`TestEndpoint`].
///
/// # Errors
/// [`Socket::connect`] refused the client.
pub async fn connect<S: Socket<State: Default>>(params: impl serde::Serialize) -> Result<TestSocket, Refused> {
    let endpoint = Endpoint::new(Config::new()).with_state(S::State::default()).socket::<S>("/socket");
    TestEndpoint::start(endpoint).connect::<S>(params).await
}

//! A socket: the connection of one client, and its identity. [`Socket`] is what an application implements for it.

pub(crate) mod client;
mod connect_info;
#[cfg(feature = "typescript")]
pub(crate) mod declared_types;
mod drainer;
mod login_time;
mod options;
mod renewal;
mod routes;
mod session;
pub(crate) mod story;

use std::time::SystemTime;

pub(crate) use client::{Client, MountState, TypedClient, WeakClient};
pub use connect_info::ConnectInfo;
pub use drainer::{DrainOptions, Drainer};
pub use login_time::LoginTime;
pub(crate) use options::DEFAULT_TIMEOUT;
pub use options::MountOptions;
pub(crate) use renewal::{KeptRequest, Renewal, Renewed, expiry_of};
pub(crate) use routes::{Route, RouteTable};
pub use routes::{RouteOptions, Routes};
pub(crate) use session::SessionHook;
pub use session::SessionRequest;
use wingbeat_phoenix::{PayloadRef, Topic};

use crate::params::Params;
use crate::refusal::Refusal;

/// One client's connection, shared by all channels that it joins.
///
/// ```
/// # use wingbeat_channels::*;
/// # struct ChatChannel;
/// # impl Channel for ChatChannel {
/// #     type Socket = UserSocket;
/// #     type In = RawEvent;
/// #     async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
/// #         Ok(Self.into())
/// #     }
/// #     async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome { Outcome::NoReply }
/// # }
/// struct UserSocket {
///     user_id: u64, // channels read `cx.socket().user_id`
/// }
///
/// impl Socket for UserSocket {
///     type State = ();
///
///     fn channels(routes: &mut Routes<Self>) {
///         routes.channel::<ChatChannel>("chat:*");
///     }
///
///     async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
///         let user_id = cx.tokens().verify("user socket", params.get("token"))?;
///         Ok(Self { user_id })
///     }
///
///     fn id(&self) -> Option<String> {
///         Some(format!("users:{}", self.user_id))
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a socket",
    note = "a socket has a `State` type (the application's own, or `()`), `channels` and `connect`"
)]
pub trait Socket: Sized + Send + Sync + 'static {
    /// The application's own state, shared by all connections; `()` if there is none.
    type State: Send + Sync + 'static;

    /// Declares which channel serves which topics.
    fn channels(routes: &mut Routes<Self>);

    /// Identifies a client that connects, or refuses it. This runs for every GET on the mount, even if the request
    /// cannot be upgraded. If it panics, the server answers 500. It also checks the fresh credentials of a socket that
    /// [expires](Self::expires_at).
    fn connect(params: &Params, cx: &ConnectInfo<Self::State>) -> impl Future<Output = Result<Self, Refusal>> + Send;

    /// The id of the user, such as `users:7`. All connections with the same id can be closed at once
    /// ([`EndpointHandle::disconnect`](crate::EndpointHandle::disconnect)). Default: `None`.
    fn id(&self) -> Option<String> {
        None
    }

    /// When the client's credentials expire. Default: `None`, never. The server asks once after `connect`, and refuses
    /// the client if the time has passed.
    ///
    /// At that time, the server closes the connection with 1001, and the channels end with
    /// [`Reason::Expired`](crate::Reason::Expired). Phoenix clients then reconnect with new params.
    ///
    /// Wingbeat's clients renew a socket before it expires, if it has an [`id`](Self::id). They send new params and a
    /// new auth token, and [`connect`](Self::connect) has 10 s to check them. The new expiry applies if `connect`
    /// returns a socket with the same id, and [`reauth`](Self::reauth) accepts that socket. Otherwise the old expiry
    /// stays.
    ///
    /// A client may renew once a second on average, with bursts of 10. Its new credentials may have 64 KiB.
    fn expires_at(&self) -> Option<SystemTime> {
        None
    }

    /// Accepts or rejects the renewal of this socket. `renewed` is the result of `connect` for the client's new
    /// credentials, and has the same [`id`](Self::id).
    ///
    /// By default, `renewed` replaces this socket, and each channel that has called
    /// [`Context::socket`](crate::Context::socket) must pass [`join`](crate::Channel::join) again:
    ///
    /// - The old channel terminates with [`Reason::Duplicate`](crate::Reason::Duplicate), and the channel that `join`
    ///   returns takes its place. The client stays in the topic, and keeps its presence and its place in a room.
    /// - The reply of `join` is dropped, and so is what both callbacks push or broadcast through their context.
    /// - If `join` fails, the client gets `phx_error` with the reason `token_expired`, and rejoins.
    ///
    /// Implement this method to keep the state of your channels instead. After `Ok`, `self` then stays until `renewed`
    /// [expires](Self::expires_at), and no `join` runs. So compare the roles here, and reject a change: the socket ends
    /// at its old expiry, and the client reconnects. Or keep the roles behind a lock, replace them here, and check them
    /// in [`Channel::handle_socket_renewal`](crate::Channel::handle_socket_renewal).
    ///
    /// # Errors
    /// The client gets the refusal as the reply `error`.
    fn reauth(&self, renewed: Self) -> Result<(), Refusal> {
        renewal::replace_with(renewed);
        Ok(())
    }

    /// Converts the name of a topic, as clients use it, to the topic that channels, PubSub and presence use. This way,
    /// clients of two tenants can use the same name for different topics. `join` is the payload of the join, which is
    /// not checked yet. [`unscope`](Self::unscope) has to return the name again. Default: the name.
    ///
    /// Routes match the name, not the topic. But a serializer gets outgoing messages with the topic, and the
    /// serializers of `wingbeat-phoenix` write it unchanged. So a socket that overrides `scope` needs its own
    /// serializers, which write the name instead.
    fn scope(&self, name: &str, join: PayloadRef<'_>) -> Topic {
        let _ = join;
        name.into()
    }

    /// Converts a topic to the name that clients use, which is the same for all clients. Default: the topic.
    fn unscope(topic: &str) -> &str {
        topic
    }

    /// Runs when the client has sent a Ping or a Pong. The server has already answered a Ping. This runs on the worker
    /// of the connection, as often as the client wants, so keep it short. A panic closes the connection with 1011.
    fn handle_control(&self, control: Control<'_>) {
        let _ = control;
    }
}

/// A control frame of a client, with its payload of at most 125 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control<'a> {
    /// A Ping.
    Ping(&'a [u8]),
    /// A Pong, even if it does not answer a Ping of the server.
    Pong(&'a [u8]),
}

/// How a client is connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// Over a WebSocket.
    WebSocket,
    /// With long polling, see [`LongPollOptions`](crate::LongPollOptions), or with server-sent events.
    /// [`ConnectInfo::is_sse`] tells the two apart.
    LongPoll,
}

impl Transport {
    /// As Phoenix names it: `websocket` or `longpoll`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::WebSocket => "websocket",
            Self::LongPoll => "longpoll",
        }
    }
}

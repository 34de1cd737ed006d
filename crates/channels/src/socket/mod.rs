//! A socket: the connection of one client, and its identity. [`Socket`] is what an application implements for it.

pub(crate) mod client;
mod connect_info;
#[cfg(feature = "typescript")]
pub(crate) mod declared_types;
mod drainer;
mod login;
mod options;
mod renewal;
mod routes;
mod session;
pub(crate) mod story;

use std::time::SystemTime;

pub(crate) use client::{Client, MountState, TypedClient, WeakClient};
pub use connect_info::ConnectInfo;
pub use drainer::{DrainOptions, Drainer};
pub(crate) use login::{LoggedIn, log_in, name_user};
pub(crate) use options::DEFAULT_TIMEOUT;
pub use options::MountOptions;
pub(crate) use renewal::{KeptRequest, Renewal};
pub(crate) use routes::{Route, RouteTable};
pub use routes::{RouteOptions, Routes};
pub(crate) use session::SessionHook;
pub use session::SessionRequest;
use wingbeat_phoenix::{PayloadRef, Topic};

use crate::access::renewal::default_reauth;
use crate::params::Params;
use crate::refusal::Refusal;

/// A connected client. Implement this trait to decide who can connect and which channels they can join.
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
/// # }
/// use wingbeat_channels::token::VerifyOptions;
///
/// #[derive(PartialEq)]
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
///         let token = cx.tokens().verify_dated("user socket", params.get("token"), VerifyOptions::DEFAULT)?;
///         cx.login(&token, Self { user_id: token.data })
///     }
///
///     fn id(&self) -> Option<String> {
///         Some(format!("users:{}", self.user_id))
///     }
/// }
/// ```
///
/// All of a client's channels share one socket, so it usually holds the user's identity.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a socket",
    note = "a socket has a `State` type (the application's own, or `()`), `channels` and `connect`"
)]
pub trait Socket: Sized + Send + Sync + 'static {
    /// Your application's state, shared by all connections. Use `()` if you have none.
    type State: Send + Sync + 'static;

    /// Declares which channel serves which topics.
    fn channels(routes: &mut Routes<Self>);

    /// Authenticates a connecting client, and either returns its socket or rejects it.
    ///
    /// If the client has a token, verify it, and return the socket through [`ConnectInfo::login`].
    ///
    /// This runs for every GET request to the mount, even one that can't be upgraded. It also runs to verify new
    /// credentials for a socket that [expires](Self::expires_at). If it panics, the server returns 500.
    fn connect(params: &Params, cx: &ConnectInfo<Self::State>) -> impl Future<Output = Result<Self, Refusal>> + Send;

    /// Returns an ID for the socket's user, such as `users:7`. Default: `None`.
    ///
    /// [`EndpointHandle::disconnect`](crate::EndpointHandle::disconnect) closes all connections that share an ID.
    fn id(&self) -> Option<String> {
        None
    }

    /// Returns the time at which the client's credentials expire. Default: `None`, which means never.
    ///
    /// You don't need this method if `connect` uses [`ConnectInfo::login`], which applies the token's expiry. If both
    /// give a time, the earlier one applies.
    ///
    /// The server calls this once after `connect`, and rejects the client if the time has already passed. When the
    /// socket expires, the server closes the connection with code 1001, and the channels close with
    /// [`Reason::Expired`](crate::Reason::Expired). Phoenix clients then reconnect with new params.
    ///
    /// If the server's machine goes to sleep, the time it spends asleep counts toward the expiry. Moving the system
    /// clock forward also makes sockets expire sooner.
    ///
    /// # Renewal
    /// If the socket has an [`id`](Self::id), Wingbeat's clients renew it before it expires. They send new params and a
    /// new auth token, which [`connect`](Self::connect) has 10 s to verify. If `connect` returns a socket with the same
    /// ID, [`reauth`](Self::reauth) decides what happens next. Otherwise, the old expiry time still applies.
    ///
    /// A client can renew once per second on average, in bursts of up to 10. Its new credentials are limited to 64 KiB.
    fn expires_at(&self) -> Option<SystemTime> {
        None
    }

    /// Accepts or rejects a renewal of this socket.
    ///
    /// `renewed` is the socket that `connect` returned for the client's new credentials. It has the same
    /// [`id`](Self::id) as `self`.
    ///
    /// # Applying new permissions without a reconnect
    /// If you implement this method and return `Ok`, the server keeps `self` and its channels until `renewed`
    /// [expires](Self::expires_at), even if the two sockets differ. You must therefore compare the permissions yourself.
    /// If you reject the renewal, the socket closes at its old expiry time, and the client reconnects.
    ///
    /// Alternatively, keep the permissions behind a lock, replace them here, and check them in
    /// [`Channel::handle_socket_renewal`](crate::Channel::handle_socket_renewal).
    ///
    /// # Default behavior
    /// If you don't implement this method, a renewal either changes nothing or makes the client reconnect:
    ///
    /// - If `connect` uses [`ConnectInfo::login`] and `renewed` equals this socket, only the expiry time changes. The
    ///   channels keep their state, and no callback runs.
    /// - Otherwise, the server waits up to 10 s for running callbacks to reply, and then closes the connection with
    ///   code 1001 and the reason `socket_changed`. The client reconnects with its new token and rejoins its topics.
    ///   The server doesn't wait for replies that you send later through a [`SocketRef`](crate::SocketRef).
    ///
    /// The server logs a warning if clients reconnect at every renewal.
    ///
    /// # Errors
    /// Return an error to reject the renewal. The client receives it as an `error` reply.
    fn reauth(&self, renewed: Self) -> Result<(), Refusal> {
        let _ = renewed;
        default_reauth();
        Ok(())
    }

    /// Maps the topic name that a client uses to the topic that channels, pub/sub and presence use.
    ///
    /// By default, the two are the same. Override this so that clients of different tenants can use the same name for
    /// different topics. `join` is the join payload, which hasn't been validated yet. [`unscope`](Self::unscope) must
    /// reverse the mapping.
    ///
    /// Routes match the client's name, not the mapped topic. However, serializers receive outgoing messages with the
    /// mapped topic, and the serializers in `wingbeat-phoenix` write it unchanged. A socket that overrides `scope`
    /// therefore needs its own serializers, which write the client's name instead.
    fn scope(&self, name: &str, join: PayloadRef<'_>) -> Topic {
        let _ = join;
        name.into()
    }

    /// Maps a topic back to the name that clients use, which must be the same for all clients.
    ///
    /// By default, returns the topic unchanged.
    fn unscope(topic: &str) -> &str {
        topic
    }

    /// Runs when the client sends a Ping or Pong frame.
    ///
    /// The server has already answered a Ping by this point. This callback runs on the connection's worker, as often as
    /// the client sends these frames, so keep it short. A panic closes the connection with code 1011.
    fn handle_control(&self, control: Control<'_>) {
        let _ = control;
    }
}

/// A control frame from a client, with a payload of up to 125 bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control<'a> {
    /// A Ping.
    Ping(&'a [u8]),
    /// A Pong, including one that the server didn't request with a Ping.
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
    /// Returns the name that Phoenix uses for this transport: `websocket` or `longpoll`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::WebSocket => "websocket",
            Self::LongPoll => "longpoll",
        }
    }
}

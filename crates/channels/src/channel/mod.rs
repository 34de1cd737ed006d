//! A channel: one client that has joined one topic. [`TryChannel`] repeats every item of [`Channel`], so the two change
//! together.

mod actor;
mod after_reply;
mod alarm;
mod ask;
mod asking;
mod command;
mod context;
mod events;
mod expiry;
mod expiry_alarms;
mod fallible;
mod forwarder;
mod grace;
mod handle;
mod joined;
mod last_work;
mod outcome;
mod question;
mod right;
mod routes;
mod task;
mod tracking;

pub(crate) use actor::{Activation, Actor, CallbackEnd};
pub(crate) use alarm::{Alarm, FiredAlarm};
pub use ask::Ask;
pub(crate) use command::{ChannelCommand, RenewalResult};
pub use context::{Context, PushError};
pub(crate) use expiry::{ChannelExpiry, ExpiryPlan, next_reminder};
pub(crate) use expiry_alarms::ExpiryAlarm;
pub use fallible::TryChannel;
pub use forwarder::{ForwardedOutcome, PushForwarder};
pub(crate) use grace::ShutdownGrace;
pub use handle::{CallError, Caller, ChannelHandle, ReplyError, SocketRef};
pub(crate) use joined::JoinRequest;
pub use joined::Joined;
pub(crate) use last_work::{LastWork, QueuedWork};
pub use outcome::{Outcome, Reply};
pub use question::AskError;
pub(crate) use question::{Asker, MAX_OPEN_QUESTIONS, Question};
pub(crate) use right::AccessRight;
pub(crate) use routes::JoinChannel;
pub(crate) use task::{CallbackTask, SpareTask, TaskReport, TimeLimit};
use tracing::Level;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::{FromEvent, Payload, Topic};

use crate::delivery::{Delivery, Intercepted};
use crate::info::Info;
use crate::reason::Reason;
use crate::refusal::Refusal;
use crate::socket::Socket;

/// Handles one client's messages in one topic.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// # struct UserSocket;
/// # impl Socket for UserSocket {
/// #     type State = ();
/// #     fn channels(_: &mut Routes<Self>) {}
/// #     async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> { Ok(Self) }
/// # }
/// struct ChatChannel;
///
/// #[derive(serde::Deserialize)]
/// #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
/// enum ChatEvent {
///     Say { text: String },
///     Typing,
/// }
///
/// impl Channel for ChatChannel {
///     type Socket = UserSocket;
///     type In = ChatEvent;
///
///     async fn join(topic: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
///         match topic.subtopic() {
///             "lobby" => Ok(Self.into()),
///             _ => Err(Refusal::reason("no such chat")),
///         }
///     }
///
///     async fn handle_in(&mut self, event: ChatEvent, cx: &mut Context<Self>) -> Outcome {
///         match event {
///             ChatEvent::Say { text } => cx.broadcast("said", json!({ "text": text })),
///             ChatEvent::Typing => cx.broadcast_from("typing", json!({})),
///         }
///         Outcome::NoReply
///     }
/// }
/// ```
///
/// Write the callbacks as `async fn`. A channel runs one callback at a time, in order, so you don't need a lock to
/// access its fields.
///
/// # Waiting and blocking
/// A callback starts directly on the connection's worker thread. If it has to wait at an `await`, it continues as a
/// task, and the client's later messages to this topic are queued until it returns. See
/// [`MountOptions::max_waiting_bytes`](crate::MountOptions) for the limit on that queue.
///
/// **Never block in a callback**, because that stalls every connection on the worker. Run blocking calls in
/// `tokio::task::spawn_blocking`.
///
/// # When the connection closes
/// A callback that is still running has a grace period to finish. This period is
/// [`MountOptions::shutdown_grace`](crate::MountOptions), which is 5 s by default.
///
/// - If the callback finishes in time, the channel handles its queued events and info messages for up to 60 s, or for
///   one grace period during a drain. Then `terminate` runs. Each of these callbacks gets its own grace period.
/// - If the callback takes longer, the server cancels it at its `await`, logs a warning, and skips `terminate`.
///
/// In both cases, a drain waits for the channel.
///
/// # When the server removes a client
/// The server removes a client when you call [`disconnect`](crate::EndpointHandle::disconnect) or
/// [`kick`](crate::EndpointHandle::kick), or when the client's socket or channel expires. The client can't delay its
/// removal by reading slowly or by closing its connection first.
///
/// As soon as the client's node learns of the removal, the affected channels stop handling messages, including any that
/// are already queued. Joins that are still waiting for a reply fail. The client still receives the messages that were
/// already queued for it, but no new broadcasts.
///
/// A callback that is suspended at an `await` has the same grace period to finish. During that time, it can still
/// broadcast and call a room.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a channel",
    note = "a channel has a `Socket` type, an `In` type (a serde enum tagged `event`/`payload`, or `RawEvent`), and `join`"
)]
pub trait Channel: Sized + Send + 'static {
    /// The socket type whose clients can join this channel.
    type Socket: Socket;

    /// The events that a client can push.
    ///
    /// Use an enum with `#[serde(tag = "event", content = "payload")]`, or [`RawEvent`](wingbeat_phoenix::RawEvent) to
    /// accept any event. If a push doesn't fit this type, the client receives an `error` reply with the reason
    /// `unknown event` or `invalid payload`, and the channel stays open. The reply can also
    /// [name the invalid field](crate::MountOptions::with_payload_errors).
    ///
    /// For a channel that only sends, use `RawEvent` and omit [`handle_in`](Self::handle_in).
    ///
    /// # Custom deserializers
    /// To avoid parsing twice, the server usually relies on this type to validate the JSON. If you implement
    /// `Deserialize` yourself, propagate the deserializer's errors, or you may accept a malformed payload. Avoid side
    /// effects too, because the server parses the payload again after an error or a panic.
    ///
    /// Some types are less strict than JSON. For example, a field that holds bytes accepts a string with an unescaped
    /// line break, whereas Phoenix would close the connection.
    type In: FromEvent + Send;

    /// The events whose broadcasts pass through [`handle_out`](Self::handle_out) before they reach the client.
    ///
    /// Default: none. All other broadcasts go directly to the connection, without waking the channel.
    const INTERCEPT: &'static [&'static str] = &[];

    /// Whether the server asks the client for new credentials before the channel [expires](Context::expire_at).
    ///
    /// Default: `false`. When asked, Wingbeat's clients call the function that provided their join payload, and send
    /// its result to [`reauth`](Self::reauth).
    const ASKS_TO_RENEW: bool = false;

    /// Whether a slow client may get a new presence list in place of diffs. Supabase's protocol has one list per join.
    #[doc(hidden)]
    const REPLACES_PRESENCE_DIFFS: bool = true;

    /// The log level for joins, or `None` to disable this logging.
    ///
    /// Default: info. Joins to topics that start with `phoenix` are never logged.
    const LOG_JOIN: Option<Level> = Some(Level::INFO);

    /// The log level for handled events, or `None` to disable this logging. Default: debug.
    const LOG_HANDLE_IN: Option<Level> = Some(Level::DEBUG);

    /// Accepts a client into `topic` and returns its channel, or rejects the client with a reason.
    ///
    /// # Sending messages from `join`
    /// The join reply is always the channel's first message. Any [pushes](Context::push),
    /// [broadcasts](Context::broadcast) and [presences](Context::join_presence) from `join` take effect right after the
    /// `ok` reply, in order, and before any other callback runs. The one exception to this order is the presence list,
    /// which is sent last.
    ///
    /// These messages are dropped if the join is rejected, or if the client is gone before the reply is sent. In the
    /// second case, the channel still handles its queued messages and runs `terminate`.
    ///
    /// # Loading state without missing an update
    /// **The client receives only the broadcasts that are sent after the reply.** If `join` reads state to include in
    /// the reply or in a push, the client misses any change between that read and the reply. There are two ways to
    /// avoid this race:
    ///
    /// - Keep the state in a room. Each member receives a snapshot, followed by every later broadcast.
    /// - Read the state in [`handle_info`](Self::handle_info), as shown below. By then, the client is receiving
    ///   broadcasts. Give each change a version number, so that the client can skip the changes that the state already
    ///   includes.
    ///
    /// ```
    /// # use serde_json::{Value, json};
    /// # use wingbeat_channels::*;
    /// # struct User;
    /// # impl Socket for User {
    /// #     type State = ();
    /// #     fn channels(_: &mut Routes<Self>) {}
    /// #     async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> { Ok(Self) }
    /// # }
    /// # async fn read_scores() -> (u64, Value) { (0, json!([])) }
    /// # struct Scores;
    /// # impl Channel for Scores {
    /// #     type Socket = User;
    /// #     type In = RawEvent;
    /// async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
    ///     cx.handle().info(()).map_err(Refusal::reason)?;
    ///     Ok(Self.into())
    /// }
    ///
    /// async fn handle_info(&mut self, _: Info, cx: &mut Context<Self>) -> Outcome {
    ///     let (version, scores) = read_scores().await;
    ///     cx.push("state", json!({ "version": version, "scores": scores }));
    ///     Outcome::NoReply
    /// }
    /// # }
    /// ```
    fn join(
        topic: &Topic,
        payload: Payload,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = Result<Joined<Self>, Refusal>> + Send;

    /// Handles an `event` that the client pushed. To use `?` here, implement [`TryChannel`] instead.
    ///
    /// By default, the client receives an `error` reply with the reason `unknown event`, and the server logs a warning.
    fn handle_in(&mut self, event: Self::In, cx: &mut Context<Self>) -> impl Future<Output = Outcome> + Send {
        let _ = event;
        std::future::ready(cx.reject_unhandled_push())
    }

    /// Decides what this client receives when an event in [`INTERCEPT`](Self::INTERCEPT) is broadcast.
    ///
    /// By default, the client receives the broadcast unchanged. The result is sent as a push, with the client's
    /// `join_ref`.
    ///
    /// This callback runs once for every member. If many members receive the same payload, build it with
    /// [`Intercepted::once`]. If the channel sent the broadcast itself, the broadcast arrives here after the current
    /// callback returns, in order with the channel's other messages.
    fn handle_out(&mut self, broadcast: &Intercepted, cx: &mut Context<Self>) -> impl Future<Output = Delivery> + Send {
        let _ = (broadcast, cx);
        async { Delivery::Pass }
    }

    /// Handles an info message from a [`ChannelHandle`], or a [`Broadcast`](crate::Broadcast) from a
    /// [subscription](Context::subscribe).
    ///
    /// There is no client message to reply to, so any reply in the outcome is dropped.
    fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> impl Future<Output = Outcome> + Send {
        let _ = info;
        warn_throttled!(
            socket_id = cx.socket_id().map(crate::telemetry::logged_id),
            topic = cx.topic().as_str(),
            "a channel without handle_info received a message; the message is dropped"
        );
        async { Outcome::NoReply }
    }

    /// Runs when the channel has been idle for the duration passed to [`Context::set_timeout`].
    fn handle_timeout(&mut self, cx: &mut Context<Self>) -> impl Future<Output = Outcome> + Send {
        let _ = cx;
        async { Outcome::NoReply }
    }

    /// Handles a client's request to renew this channel before it expires.
    ///
    /// The client sends its new credentials in a `reauth` event. Verify them in `payload`, and call
    /// [`Context::expire_at`] with the new expiry time. If you return `Ok`, the client receives an `ok` reply.
    /// Otherwise, it receives an `error` reply with your rejection, and the old expiry time still applies.
    ///
    /// Like any other event, `reauth` is queued behind a running callback. It has no effect if the channel expires in
    /// the meantime, so clients should send it well in advance. See [`ASKS_TO_RENEW`](Self::ASKS_TO_RENEW).
    ///
    /// The server calls this method only if the channel has an expiry time. Otherwise, it treats `reauth` as an
    /// ordinary event.
    fn reauth(&mut self, payload: Payload, cx: &mut Context<Self>) -> impl Future<Output = Result<(), Refusal>> + Send {
        let _ = (payload, cx);
        async { Err(Refusal::reason("reauth is not supported")) }
    }

    /// Runs after your own [`Socket::reauth`] has accepted a renewal, before the channel handles any later pushes.
    ///
    /// If a renewal can take permissions away, check them here. To make the client rejoin, return
    /// `Outcome::stop(Reason::Expired)`.
    fn handle_socket_renewal(&mut self, cx: &mut Context<Self>) -> impl Future<Output = Outcome> + Send {
        let _ = cx;
        async { Outcome::NoReply }
    }

    /// Runs when the channel closes, as its last callback.
    ///
    /// Messages that you push here are still sent if the connection is open.
    fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) -> impl Future<Output = ()> + Send {
        let _ = (reason, cx);
        async {}
    }
}

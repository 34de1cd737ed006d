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
mod lineage;
mod outcome;
mod question;
mod repeat;
mod repeatable;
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

/// One client that has joined one topic. Its callbacks run one at a time, in order, so `&mut self` needs no lock.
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
/// Write the callbacks as `async fn`. A callback that does not wait runs directly on the worker of its connection. One
/// that waits continues as a task, and further messages for this topic wait in a queue, see
/// [`MountOptions::max_waiting_bytes`](crate::MountOptions). **A callback that blocks its thread stalls every
/// connection of its worker**: use `tokio::task::spawn_blocking` for blocking calls.
///
/// When the connection ends, a waiting callback may continue for [`MountOptions::shutdown_grace`](crate::MountOptions)
/// (5 s). A drain waits for the channel in both of these cases:
///
/// - The callback finishes in time. The channel then handles its queued events and infos, for up to 60 s, or in a
///   drain for one grace period. Then `terminate` runs. Each of these callbacks has a grace period of its own.
/// - The callback takes longer. The server drops it at its `await` and logs a warning. `terminate` does not run.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a channel",
    note = "a channel has a `Socket` type, an `In` type (a serde enum tagged `event`/`payload`, or `RawEvent`), `join` and `handle_in`"
)]
pub trait Channel: Sized + Send + 'static {
    /// The socket whose clients join this channel.
    type Socket: Socket;

    /// What a client may push: an enum with `#[serde(tag = "event", content = "payload")]`, or
    /// [`RawEvent`](wingbeat_phoenix::RawEvent). An event that does not fit ends the channel with `phx_error`, or gets
    /// an [`error` that names the field](crate::MountOptions::with_payload_errors).
    ///
    /// To save time, the server usually leaves the check of the JSON to this type. So if you write a `Deserialize`
    /// yourself, it must return the errors of its deserializer, or it may accept a malformed payload. It should have no
    /// side effects, because the server reads a payload again after an error or a panic.
    ///
    /// Some types are less strict than JSON. For example, a field that holds bytes accepts a string with an unescaped
    /// line break, for which Phoenix would close the connection.
    type In: FromEvent + Send;

    /// The events whose broadcasts go through [`handle_out`](Self::handle_out) before the client gets them. All other
    /// broadcasts go directly to the connection, without waking the channel. Default: none.
    const INTERCEPT: &'static [&'static str] = &[];

    /// Whether the server asks the client for new credentials before the channel [expires](Context::expire_at).
    /// Wingbeat's clients then call the function that makes the payload of their join, and send its result to
    /// [`reauth`](Self::reauth). Default: no.
    const ASKS_TO_RENEW: bool = false;

    /// At which level joins are logged. Default: info. `None`: not at all. Topics that begin with `phoenix` are never
    /// logged.
    const LOG_JOIN: Option<Level> = Some(Level::INFO);

    /// At which level events that were handled are logged. Default: debug. `None`: not at all.
    const LOG_HANDLE_IN: Option<Level> = Some(Level::DEBUG);

    /// Admits the client to `topic` and returns its channel, or refuses with a reason that the client receives.
    ///
    /// The reply is the first message of the topic. So the [pushes](Context::push), [broadcasts](Context::broadcast)
    /// and [presence](Context::join_presence) of `join` take effect right after the `ok` reply, in order, and before
    /// any other callback. Only the list of presences comes last. They are dropped if the join is refused, or if the
    /// client is gone before the reply. In the second case, the channel still handles its queued messages, and runs
    /// `terminate`.
    ///
    /// `join` also runs when a [renewal replaces the socket](Socket::reauth).
    ///
    /// **The client gets only the broadcasts that come after the reply.** So if `join` reads state for the reply or
    /// for a push, the client misses a change that happens between that read and the reply. There are two ways to avoid
    /// this:
    ///
    /// - Keep the state in a room. A member gets a snapshot, and then every later broadcast.
    /// - Read the state in [`handle_info`](Self::handle_info), as below. By then the client receives broadcasts. Give
    ///   each change a version, so that the client can drop the broadcasts that the state already contains.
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
    /// #     async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome { Outcome::NoReply }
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
    fn handle_in(&mut self, event: Self::In, cx: &mut Context<Self>) -> impl Future<Output = Outcome> + Send;

    /// Decides what the client gets of a broadcast whose event is in [`INTERCEPT`](Self::INTERCEPT). Default: the
    /// client gets the broadcast unchanged. The result is sent as a push, with the client's `join_ref`.
    ///
    /// This callback runs for every member. If many members get the same payload, compute it with
    /// [`Intercepted::once`]. A broadcast that the channel has sent itself arrives here after the current callback, in
    /// order with the channel's other messages.
    fn handle_out(&mut self, broadcast: &Intercepted, cx: &mut Context<Self>) -> impl Future<Output = Delivery> + Send {
        let _ = (broadcast, cx);
        async { Delivery::Pass }
    }

    /// Handles a message that was sent through a [`ChannelHandle`], or a [`Broadcast`](crate::Broadcast) to a topic
    /// that the channel has [subscribed](Context::subscribe) to. There is no message of the client to reply to, so a
    /// reply in the outcome is dropped.
    fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> impl Future<Output = Outcome> + Send {
        let _ = info;
        warn_throttled!(
            socket_id = cx.socket_id().map(crate::telemetry::logged_id),
            topic = cx.topic().as_str(),
            "a channel without handle_info received a message; the message is dropped"
        );
        async { Outcome::NoReply }
    }

    /// Runs when no message has come for the time that [`Context::set_timeout`] set.
    fn handle_timeout(&mut self, cx: &mut Context<Self>) -> impl Future<Output = Outcome> + Send {
        let _ = cx;
        async { Outcome::NoReply }
    }

    /// Lets a client that sends the event `reauth` stay longer: check its new credentials in `payload` and call
    /// [`Context::expire_at`]. The client gets the reply `ok`, or `error` with the refusal; the old expiry then still
    /// applies. The event waits behind a running callback like any other, and is too late if the channel expires
    /// meanwhile: clients should send it well before. See [`ASKS_TO_RENEW`](Self::ASKS_TO_RENEW).
    ///
    /// This is called only if the channel has an expiry. Otherwise `reauth` is an event like any other.
    fn reauth(&mut self, payload: Payload, cx: &mut Context<Self>) -> impl Future<Output = Result<(), Refusal>> + Send {
        let _ = (payload, cx);
        async { Err(Refusal::reason("reauth is not supported")) }
    }

    /// Runs after your own [`Socket::reauth`] has accepted a renewal, and before the client's later pushes. If a renewal
    /// can take rights away, check them here. After `Outcome::stop(Reason::Expired)`, the client joins again.
    fn handle_socket_renewal(&mut self, cx: &mut Context<Self>) -> impl Future<Output = Outcome> + Send {
        let _ = cx;
        async { Outcome::NoReply }
    }

    /// The last callback, when the channel ends. Messages that are pushed here are still sent if the connection is
    /// open.
    fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) -> impl Future<Output = ()> + Send {
        let _ = (reason, cx);
        async {}
    }
}

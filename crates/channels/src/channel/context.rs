//! The context that a channel's callbacks get: it pushes, broadcasts, subscribes and sets timeouts. The messages that
//! `join` sends wait in [`AfterReply`] until the reply to the join has been sent.

use std::any::{Any, type_name};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use wingbeat_base::{ExpiryTime, error_throttled, wall_time, warn_throttled};
use wingbeat_phoenix::{EncodeError, IntoPayload, Outgoing, Payload, RefBuf, Topic, events};
use wingbeat_transport::hooks::Shedding;
use wingbeat_transport::{ConnectionHandle, EncodedMessage, SendError};

use super::Channel;
use super::after_reply::{AfterReply, JoinStep};
use super::alarm::{Alarm, ChannelAlarms};
use super::expiry::{ChannelExpiry, ExpiryPlan};
use super::handle::{ChannelHandle, SocketRef};
use super::outcome::Outcome;
use super::task::is_dismissed;
use crate::callback::stop_at_next_wait;
use crate::delivery::{Author, Delivery, Intercepted, MemberId, SubscriberId};
use crate::handle::EndpointHandle;
use crate::presence::Tracked;
use crate::pubsub::{BroadcastError, sendable};
use crate::refusal::Refusal;
use crate::serializers::encode;
use crate::socket::Socket;
use crate::socket::client::TypedClient;
use crate::telemetry::{Histogram, RouteHistograms, Stopwatch, WatchedChannel};
use crate::worker::{ChannelSubscriptions, SubscribeError, post};

/// Gives a channel's callbacks access to the socket and topic, and lets them send messages and track presences.
///
/// Not to be confused with [`wingbeat_transport::Context`], which belongs to a raw WebSocket handler.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// # fn example(cx: &mut Context<impl Channel>) {
/// cx.push("welcome", json!({ "topic": cx.topic().as_str() })); // to this client
/// cx.broadcast_from("entered", json!({ "user": cx.socket_id() })); // to all others in the topic
/// # }
/// ```
///
/// # Ways to send
///
/// Each method takes an event name and a payload, which can be any JSON value or bytes. Methods with `event` in their
/// name take a variant of your enum instead. To use a variant with another method, split it into a name and a payload
/// with [`RawEvent::new`](crate::RawEvent::new).
///
/// | to | from a channel: `Context` | from a room: `RoomContext` | from a route or job: [`EndpointHandle`] |
/// |---|---|---|---|
/// | one client | [`push`], [`try_push`], [`push_event`] | `push`, `push_event` | broadcast to a topic that only this client joins, or let its channel push: [`ChannelHandle::info`] |
/// | one client, as a reply | return an [`Outcome`], or keep the [`socket_ref`] | return an [`Outcome`] | [`SocketRef::reply`] |
/// | one client, and wait for its answer | [`ask`](Self::ask) | through the member's channel | [`ChannelHandle::ask`] |
/// | all members | [`broadcast`], [`try_broadcast`], [`broadcast_event`] | `broadcast`, `broadcast_event` | [`broadcast`](EndpointHandle::broadcast), [`broadcast_event`](EndpointHandle::broadcast_event) |
/// | all members except the sender | [`broadcast_from`], [`try_broadcast_from`], [`broadcast_event_from`] | `broadcast_from`, `broadcast_event_from` | [`broadcast_from`](EndpointHandle::broadcast_from) |
/// | all members, and wait until the [history](crate::Endpoint::with_history) has it | [`broadcast_confirmed`] | a room's messages aren't stored in history | [`broadcast_confirmed`](EndpointHandle::broadcast_confirmed) |
/// | the members on this node | through [`endpoint`] | through `endpoint` | [`local_broadcast`], [`local_broadcast_from`] |
/// | the members on a named node | through [`endpoint`] | through `endpoint` | [`direct_broadcast`] |
/// | another topic | through [`endpoint`] | through `endpoint` | each broadcast takes a topic |
/// | **if the payload is invalid, or a broadcast's event is [reserved](BroadcastError::Reserved)** | `try_*` and `broadcast_confirmed` return an error; the others panic | `try_*` return an error, and the others log it; pushes also reject reserved events | all return an error |
/// | **if a worker's inbox is full, or the adapter rejects the message** | `try_*` and `broadcast_confirmed` return an error; other broadcasts log a warning, and other pushes close the channel with `phx_error` | members that miss it receive `phx_error` and rejoin | all return an error; a [`BroadcastError`] tells you who received the message |
/// | **if the channel is still in `join`** | the message is sent after the `ok` reply, or dropped if there is none; `broadcast_confirmed` returns an error | | |
///
/// A panic closes only that channel, and its client rejoins. Messages that a room sends through `endpoint` have no
/// fixed order relative to its snapshots. `RoomContext` is in the `wingbeat-rooms` crate, which is re-exported as
/// `wingbeat::rooms`.
///
/// [`push`]: Self::push
/// [`try_push`]: Self::try_push
/// [`push_event`]: Self::push_event
/// [`socket_ref`]: Self::socket_ref
/// [`broadcast`]: Self::broadcast
/// [`try_broadcast`]: Self::try_broadcast
/// [`broadcast_event`]: Self::broadcast_event
/// [`broadcast_from`]: Self::broadcast_from
/// [`try_broadcast_from`]: Self::try_broadcast_from
/// [`broadcast_event_from`]: Self::broadcast_event_from
/// [`broadcast_confirmed`]: Self::broadcast_confirmed
/// [`endpoint`]: Self::endpoint
/// [`local_broadcast`]: EndpointHandle::local_broadcast
/// [`local_broadcast_from`]: EndpointHandle::local_broadcast_from
/// [`direct_broadcast`]: EndpointHandle::direct_broadcast
pub struct Context<C: Channel> {
    pub(crate) client: Arc<TypedClient<C::Socket>>,
    pub(crate) topic: Topic,
    /// The ref of the client's join. Every message that this channel sends to its client carries it.
    pub(crate) join_ref: RefBuf,
    pub(super) request: CurrentMessage,
    pub(crate) instance: u32,
    pub(crate) has_joined: bool,
    /// Whether the client has received a list of presences. Only then does it apply diffs instead of buffering them.
    pub(crate) has_presences: bool,
    /// Set when a push did not fit into the worker's inbox. The channel then ends, and sends nothing more.
    pub(super) has_lost_message: AtomicBool,
    pub(crate) rare: Option<Box<RareChannelState>>,
}

/// The client's message that the channel handles now.
pub(super) enum CurrentMessage {
    None,
    /// The channel handles its join. Holds what `join` has deferred until after the reply.
    Join(AfterReply),
    /// The channel handles a push of the client, which has this ref.
    Push(RefBuf),
}

/// State that few channels need. It is boxed, so that all other channels use less memory.
#[derive(Default)]
pub(crate) struct RareChannelState {
    alarms: ChannelAlarms,
    /// The subscriptions made by [`Context::subscribe`].
    subscriptions: Option<Box<ChannelSubscriptions>>,
    /// The presences that the channel tracks in its own topic.
    pub(super) tracked: Vec<Tracked>,
    /// Identifies the client across reconnects, in a topic with history.
    author: Option<Author>,
}

impl RareChannelState {
    /// The initial state of a channel in a topic with history, where `author` identifies the client across reconnects.
    pub(super) fn returned(author: Author) -> Self {
        Self { author: Some(author), ..Self::default() }
    }
}

impl<C: Channel> Context<C> {
    /// Returns the socket that [`Socket::connect`] created for this client.
    pub fn socket(&self) -> &C::Socket {
        &self.client.socket
    }

    /// Returns the socket's ID, as provided by [`Socket::id`].
    pub fn socket_id(&self) -> Option<&str> {
        self.client.id.as_deref()
    }

    /// Returns the application's state.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # use std::sync::atomic::{AtomicU64, Ordering};
    /// # fn example(cx: &mut Context<impl Channel<Socket: Socket<State = AtomicU64>>>) {
    /// // The endpoint was built with `.with_state(AtomicU64::new(0))`.
    /// let earlier_visits = cx.state().fetch_add(1, Ordering::Relaxed);
    /// # }
    /// ```
    pub fn state(&self) -> &<C::Socket as Socket>::State {
        &self.client.endpoint().state
    }

    /// Returns the value that you passed to [`Routes::channel_with`](crate::Routes::channel_with) for this channel's
    /// route, or `None` if the route has no value of type `T`.
    ///
    /// Each call looks up the route, so if you need the value often, store it in the channel.
    pub fn assigns<T: Any>(&self) -> Option<&T> {
        let route = self.client.mounted.routes.find(C::Socket::unscope(&self.topic))?;
        route.assigns.as_ref()?.downcast_ref()
    }

    /// Returns the topic that the client joined.
    pub fn topic(&self) -> &Topic {
        &self.topic
    }

    /// Returns a handle to the endpoint, which you can use to broadcast to other topics or to disconnect clients.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # fn example(cx: &mut Context<impl Channel>) -> Result<(), Box<dyn std::error::Error>> {
    /// cx.endpoint().broadcast("moderators", "reported", json!({ "topic": cx.topic().as_str() }))?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn endpoint(&self) -> &EndpointHandle {
        &self.client.mounted.endpoint
    }

    /// Returns a handle that other tasks can use to send messages to this channel.
    pub fn handle(&self) -> ChannelHandle {
        ChannelHandle { connection: self.client.connection.clone(), instance: self.instance, author: self.author() }
    }

    /// Schedules one call to [`Channel::handle_timeout`] for when the channel has been idle for the given duration.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # fn example(cx: &mut Context<impl Channel>) {
    /// cx.broadcast_from("typing", json!({}));
    /// cx.set_timeout(Duration::from_secs(3)); // `handle_timeout` can then broadcast that the user has stopped
    /// # }
    /// ```
    ///
    /// Any event from the client or info message cancels the timeout, and calling `set_timeout` again replaces it. This
    /// includes an info message that `join` sends to its own channel, so such a channel must set the timeout in
    /// `handle_info`.
    pub fn set_timeout(&mut self, after: Duration) {
        let alarm = Alarm::silence(self.client.connection.clone(), self.instance, after);
        self.rare.get_or_insert_default().alarms.silence = Some(alarm);
    }

    /// Closes the channel at the given time, such as when the client's token expires.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example(cx: &mut Context<impl Channel>, token: &str) -> Result<(), Box<dyn std::error::Error>> {
    /// use wingbeat_channels::token::VerifyOptions;
    ///
    /// let ticket = cx.endpoint().tokens().verify_dated::<u64>("ticket", token, VerifyOptions::DEFAULT)?;
    /// if let Some(time) = ticket.expires_at {
    ///     cx.expire_at(time);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The client receives `phx_error` with `{"reason":"token_expired"}`, and the `phoenix` npm package then rejoins
    /// with new params. To let a client renew its token without rejoining, see [`Channel::reauth`].
    ///
    /// You can call this from any callback, including `join` and `reauth`. Each call replaces the previous expiry time.
    /// If the time has already passed when `join` returns, the server rejects the join with the reason `token_expired`,
    /// and the client receives no messages from the topic.
    ///
    /// # After the channel expires
    /// The channel stops handling the client's messages, and its presences are removed. A callback that is suspended at
    /// an `await` has [`MountOptions::shutdown_grace`](crate::MountOptions) to finish, but its pushes are dropped. A
    /// `reauth` event that is queued behind that callback doesn't renew the channel.
    pub fn expire_at(&mut self, at: SystemTime) {
        self.expire_in(at.duration_since(wall_time()).unwrap_or_default());
    }

    /// Like [`expire_at`](Self::expire_at), but takes a duration from now.
    pub fn expire_in(&mut self, after: Duration) {
        self.set_expiry(match ExpiryTime::now().checked_add(after) {
            Some(at) if C::ASKS_TO_RENEW => ExpiryPlan::AskThenEnd(at),
            Some(at) => ExpiryPlan::End(at),
            None => ExpiryPlan::Never,
        });
    }

    /// Keeps asking the client for new credentials, until the channel gets an expiry.
    pub(crate) fn ask_for_credentials(&mut self) {
        self.set_expiry(ExpiryPlan::Overdue { since: tokio::time::Instant::now() });
    }

    fn set_expiry(&mut self, plan: ExpiryPlan) {
        let expiry = ChannelExpiry::start(&self.client.connection, self.instance, plan);
        self.rare.get_or_insert_default().alarms.expiry = Some(expiry);
    }

    /// Cancels the timer that `set_timeout` has started, because the channel is handling a message.
    pub(crate) fn cancel_timeout(&mut self) {
        if let Some(rare) = &mut self.rare {
            rare.alarms.silence = None;
        }
    }

    pub(super) fn has_subscribed(&self) -> bool {
        self.rare.as_ref().is_some_and(|rare| rare.subscriptions.is_some())
    }

    pub(crate) fn expires(&self) -> bool {
        self.rare.as_ref().is_some_and(|rare| rare.alarms.expiry.is_some())
    }

    /// Whether the credentials have expired, even if the alarm for this has not arrived yet.
    pub(crate) fn has_expired(&self) -> bool {
        self.rare.as_ref().and_then(|rare| rare.alarms.expiry.as_deref()).is_some_and(ChannelExpiry::has_passed)
    }

    /// Returns a reference to the message being handled, so that any task can reply later. See [`SocketRef`] for an
    /// example.
    ///
    /// # Panics
    /// Panics if called outside `handle_in`, because there is no message to reply to.
    #[track_caller]
    pub fn socket_ref(&self) -> SocketRef {
        let CurrentMessage::Push(message_ref) = &self.request else {
            panic!("socket_ref is for handle_in: there is no message to answer here")
        };
        SocketRef {
            local: self.endpoint().pubsub().local().clone(),
            channel: self.member(),
            id: self.client.id.clone(),
            session: self.client.session.get(),
            checked: self.client.checked.clone(),
            serializer: self.client.mounted.serializers.get(self.client.serializer).clone(),
            topic: self.topic.clone(),
            join_ref: self.join_ref.clone(),
            message_ref: message_ref.clone(),
        }
    }

    /// Sends an event to this client only.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # fn example(cx: &mut Context<impl Channel>) {
    /// cx.push("unread", json!({ "count": 3 }));
    /// cx.push("thumbnail", Payload::Binary(vec![0xff, 0xd8].into()));
    /// # }
    /// ```
    ///
    /// If you call this in `join`, the message is sent after the join reply, or dropped if the join is rejected.
    ///
    /// # When the worker is overloaded
    /// Once a callback has been suspended at an `await`, its pushes go through the worker's inbox. If that inbox is
    /// full, the server logs a warning, drops this push and all later ones, and cancels the callback when it's next
    /// suspended. The channel then closes with [`Reason::Crashed`](crate::Reason::Crashed). The client receives
    /// `phx_error` and rejoins, so it never misses a message silently.
    ///
    /// # When the message can't be encoded
    /// If the message can't be encoded, the server logs an error and closes the channel in the same way. This happens
    /// if serde can't convert `payload` to JSON, as with a map whose keys are tuples. It also happens with bytes, if
    /// the topic or the event is longer than 255 bytes, or if the client uses version 1 of the protocol.
    pub fn push(&self, event: &str, payload: impl IntoPayload) {
        match payload.into_payload() {
            Ok(payload) => self.push_payload(event, &payload),
            Err(error) => self.end_after_mistake(&error),
        }
    }

    /// Like [`push`](Self::push), but returns an error instead of closing the channel.
    ///
    /// # Errors
    /// Returns an error if the message can't be encoded, or if the worker's inbox is full. The client doesn't receive
    /// the message in these cases.
    pub fn try_push(&self, event: &str, payload: impl IntoPayload) -> Result<(), PushError> {
        let payload = payload.into_payload().map_err(EncodeError::from)?;
        Ok(self.try_send(self.encode_push(event, &payload)?, None)?)
    }

    pub(super) fn push_payload(&self, event: &str, payload: &Payload) {
        match self.encode_push(event, payload) {
            Ok(message) => self.send(message),
            Err(error) => self.end_after_mistake(&error),
        }
    }

    fn encode_push(&self, event: &str, payload: &Payload) -> Result<EncodedMessage, EncodeError> {
        let join_ref = self.join_ref.as_ref();
        let topic = self.topic.as_str();
        encode(self.client.serializer(), &Outgoing::Push { join_ref, topic, event, payload })
    }

    /// The list of the calls that `join` defers until after its reply; `None` in all other callbacks.
    pub(super) fn after_reply(&self) -> Option<&AfterReply> {
        match &self.request {
            CurrentMessage::Join(after_reply) if !self.has_joined => Some(after_reply),
            _ => None,
        }
    }

    /// Sends a message to the client. Fails only if the worker's inbox is full, or was full for an earlier message. A
    /// closed connection is no error: it ends this channel through `terminate`. With `shedding`, the message may be
    /// dropped if the client reads too slowly.
    fn try_send(&self, message: EncodedMessage, shedding: Option<Shedding>) -> Result<(), SendError> {
        if let Some(after_reply) = self.after_reply() {
            after_reply.add(JoinStep::Push(message));
            return Ok(());
        }
        self.try_post(|connection| match shedding {
            Some(shedding) => post::droppable_push(connection, message, self.instance, shedding),
            None => post::push(connection, message),
        })
    }

    /// Calls `post` to hand a message to the worker. Does not call it if the client was kicked, was logged out or has
    /// expired. If an earlier push was lost, fails without calling it.
    pub(super) fn try_post(
        &self,
        post: impl FnOnce(&ConnectionHandle) -> Result<(), SendError>,
    ) -> Result<(), SendError> {
        if is_dismissed(&self.client, &self.topic) {
            return Ok(());
        }
        if self.has_lost_message.load(Ordering::Relaxed) {
            return Err(SendError::Busy);
        }
        match post(&self.client.connection) {
            Err(SendError::Busy) => Err(SendError::Busy),
            _ => Ok(()),
        }
    }

    /// Sends a message that must not be dropped. Ends the channel if the message cannot be sent.
    pub(super) fn send(&self, message: EncodedMessage) {
        if self.try_send(message, None).is_err() {
            self.end_after_loss();
        }
    }

    /// Ends the channel, because its client would otherwise miss a message without knowing it.
    #[cold]
    pub(super) fn end_after_loss(&self) {
        if !self.has_lost_message.swap(true, Ordering::Relaxed) {
            let _client = self.client.name_in_log();
            warn_throttled!(topic = self.topic.as_str(), "a worker's inbox has no space for a push; its channel ends");
        }
        stop_at_next_wait();
    }

    /// Ends the channel, because the application has passed a message that can never be sent.
    #[cold]
    pub(super) fn end_after_mistake(&self, error: &dyn std::error::Error) {
        self.has_lost_message.store(true, Ordering::Relaxed);
        let _client = self.client.name_in_log();
        error_throttled!(
            channel = type_name::<C>(),
            topic = self.topic.as_str(),
            error = error.to_string(),
            "a message cannot be sent; its channel ends"
        );
        stop_at_next_wait();
    }

    /// Handles a push to a channel that has no `handle_in`.
    pub(super) fn reject_unhandled_push(&self) -> Outcome {
        let _client = self.client.name_in_log();
        warn_throttled!(
            channel = type_name::<C>(),
            topic = self.topic.as_str(),
            "a channel without handle_in received a push; the client gets an error reply"
        );
        Outcome::reason("unknown event")
    }

    /// Sends an event to all members and subscribers of this topic on all nodes, including this client.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # fn example(cx: &mut Context<impl Channel>) {
    /// cx.broadcast("said", json!({ "from": "Ann", "text": "Hello" }));
    /// # }
    /// ```
    ///
    /// If you call this in `join`, the broadcast is sent after the join reply, or dropped if the join is rejected.
    ///
    /// If the broadcast can't be delivered to everyone, the server logs a warning, at most once per second. If the
    /// broadcast should have been stored in a [history](crate::Endpoint::with_history), the server also reports a gap
    /// to the topic's clients.
    ///
    /// If the payload can't be serialized or the event is [reserved](BroadcastError::Reserved), the server logs an
    /// error and closes the channel, as it does for a [push](Self::push) that can't be encoded.
    pub fn broadcast(&self, event: &str, payload: impl IntoPayload) {
        self.finish_broadcast(event, self.try_broadcast(event, payload));
    }

    /// Like [`broadcast`](Self::broadcast), but returns an error instead of closing the channel.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example(cx: &mut Context<impl Channel>, event: RawEvent) -> Outcome {
    /// // The event comes from a client, so its name may be reserved.
    /// match cx.try_broadcast(&event.event, event.payload) {
    ///     Ok(()) => Outcome::NoReply,
    ///     Err(error) => Outcome::reason(error),
    /// }
    /// # }
    /// ```
    ///
    /// If the broadcast can't be delivered to everyone, this method logs the same warning, but returns an error instead
    /// of reporting a gap.
    ///
    /// # Errors
    /// Returns the same errors as [`EndpointHandle::broadcast`]. In `join`, the broadcast is sent later, so only an
    /// invalid payload or event causes an error.
    pub fn try_broadcast(&self, event: &str, payload: impl IntoPayload) -> Result<(), BroadcastError> {
        self.broadcast_except(None, event, payload)
    }

    /// Like [`try_broadcast`](Self::try_broadcast), but also waits until the broker has stored the message.
    /// It only waits if the topic has a history and the endpoint has an adapter.
    ///
    /// See [`EndpointHandle::broadcast_confirmed`] for details.
    ///
    /// # Errors
    /// Returns the same errors as [`EndpointHandle::broadcast_confirmed`], or [`BroadcastError::Joining`] if called in
    /// `join`.
    pub async fn broadcast_confirmed(&self, event: &str, payload: impl IntoPayload) -> Result<(), BroadcastError> {
        if !self.has_joined {
            return Err(BroadcastError::Joining);
        }
        if event == events::DISCONNECT {
            return Err(BroadcastError::Reserved(events::DISCONNECT));
        }
        self.endpoint().pubsub().broadcast_confirmed(&self.topic, event, payload).await
    }

    /// Like [`broadcast`](Self::broadcast), but skips this client.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # fn example(cx: &mut Context<impl Channel>) {
    /// cx.broadcast_from("cursor", json!({ "x": 120, "y": 45 }));
    /// # }
    /// ```
    pub fn broadcast_from(&self, event: &str, payload: impl IntoPayload) {
        self.finish_broadcast(event, self.try_broadcast_from(event, payload));
    }

    /// Like [`try_broadcast`](Self::try_broadcast), but skips this client.
    ///
    /// # Errors
    /// Returns the same errors as [`try_broadcast`](Self::try_broadcast).
    pub fn try_broadcast_from(&self, event: &str, payload: impl IntoPayload) -> Result<(), BroadcastError> {
        self.broadcast_except(Some(SubscriberId::channel(self.member(), self.author())), event, payload)
    }

    /// Handles the result of a broadcast whose sender gets no error. A failed delivery has already been logged.
    pub(super) fn finish_broadcast(&self, event: &str, sent: Result<(), BroadcastError>) {
        match sent {
            Ok(()) => {}
            Err(error @ (BroadcastError::Payload(_) | BroadcastError::Reserved(_))) => self.end_after_mistake(&error),
            Err(_) => self.endpoint().pubsub().report_lost(&self.topic, event),
        }
    }

    /// Broadcasts to the topic's subscribers other than `except`. Refuses the event `disconnect`, which closes the
    /// socket whose id is the topic. Otherwise a client could join such a topic, and close another socket through a
    /// channel that broadcasts the client's events. The application uses [`EndpointHandle::disconnect`] instead.
    pub(super) fn broadcast_except(
        &self,
        except: Option<SubscriberId>,
        event: &str,
        payload: impl IntoPayload,
    ) -> Result<(), BroadcastError> {
        if event == events::DISCONNECT {
            return Err(BroadcastError::Reserved(events::DISCONNECT));
        }
        if let Some(after_reply) = self.after_reply() {
            after_reply.add(JoinStep::Broadcast { event: event.into(), payload: sendable(event, payload)?, except });
            return Ok(());
        }
        self.endpoint().pubsub().broadcast(&self.topic, event, payload, except).inspect_err(|error| {
            if !matches!(error, BroadcastError::Payload(_) | BroadcastError::Reserved(_)) {
                let _client = self.client.name_in_log();
                self.client.telemetry().log_failed_broadcast(&self.topic, event, error);
            }
        })
    }

    /// Subscribes this channel to a topic, so that it receives the topic's broadcasts in
    /// [`handle_info`](Channel::handle_info).
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example(cx: &mut Context<impl Channel>, info: Info) -> Result<(), Box<dyn std::error::Error>> {
    /// // In `join`:
    /// cx.subscribe("announcements")?;
    ///
    /// // In `handle_info`:
    /// if let Ok(broadcast) = info.take::<Broadcast>() {
    ///     cx.push(broadcast.event(), broadcast.payload().clone());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Each message arrives as a [`Broadcast`](crate::Broadcast). The subscription lasts until the channel closes or
    /// [unsubscribes](Self::unsubscribe). You can subscribe in `join`, and a channel can subscribe to its own topic. If
    /// you subscribe to a topic twice, you receive each broadcast twice.
    ///
    /// If the adapter routes messages by topic, broadcasts from other nodes start arriving once the subscription has
    /// reached the broker. To wait for that, call [`flush`](crate::EndpointHandle::flush).
    ///
    /// # Errors
    /// Returns an error if the channel has reached its [subscription
    /// limit](crate::MountOptions::with_max_subscriptions), or if its worker's inbox is full.
    pub fn subscribe(&mut self, topic: impl Into<Topic>) -> Result<(), SubscribeError> {
        let me = self.member();
        let max = self.client.mounted.options.max_subscriptions;
        let pubsub = self.client.endpoint().handle.pubsub();
        let subscriptions = &mut self.rare.get_or_insert_default().subscriptions;
        subscriptions.get_or_insert_with(|| Box::new(pubsub.channel_subscriptions(me))).subscribe(topic.into(), max)
    }

    /// Cancels all of this channel's subscriptions to `topic`. Broadcasts that were sent earlier may still arrive.
    pub fn unsubscribe(&mut self, topic: &str) {
        if let Some(subscriptions) = self.rare.as_mut().and_then(|rare| rare.subscriptions.as_mut()) {
            subscriptions.unsubscribe(topic);
        }
    }

    /// Sends the client an intercepted broadcast as `handle_out` has decided. A full inbox ends the channel, as in
    /// `push`.
    pub(crate) fn push_intercepted(&self, delivery: Delivery, intercepted: &Intercepted) -> Outcome {
        if let Delivery::Change(view) = &delivery
            && let Some(error) = view.error()
        {
            self.end_after_mistake(error);
            return Outcome::NoReply;
        }
        if let Some(frame) = intercepted.frame(&delivery, self.client.serializer, &self.join_ref) {
            let slow = self.client.mounted.routes.slow(C::Socket::unscope(&self.topic));
            let shedding = match slow {
                Some(slow) if slow.may_drop(intercepted.event()) => Some(intercepted.shedding(slow)),
                _ => None,
            };
            if self.try_send(frame, shedding).is_err() {
                self.end_after_loss();
            }
        }
        match delivery {
            Delivery::Stop(reason) => Outcome::stop(reason),
            Delivery::Pass | Delivery::Drop | Delivery::Change(_) => Outcome::NoReply,
        }
    }

    /// Adds the details of an invalid payload to `refusal`, if this mount sends such details to clients.
    pub(super) fn explain(&self, refusal: Refusal) -> Refusal {
        if self.client.mounted.options.tells_payload_errors { refusal.explained() } else { refusal }
    }

    /// Starts to time a callback for the histogram of this channel's route, if a metrics recorder is installed.
    #[inline]
    pub(super) fn stopwatch(&self, histogram: impl FnOnce(&RouteHistograms) -> &Histogram) -> Stopwatch {
        let route = || self.client.mounted.routes.find(C::Socket::unscope(&self.topic));
        self.client.telemetry().recorder.stopwatch(|| route().map(|route| histogram(&route.histograms)))
    }

    /// The data that identifies this channel and its client in log lines and for observers.
    pub(super) fn watched(&self) -> WatchedChannel<'_> {
        let telemetry = self.client.telemetry();
        let connection = self.client.connection.id();
        let peer = &self.client.peer;
        let socket_id = &self.client.id;
        WatchedChannel { telemetry, connection, peer, socket_id, channel: type_name::<C>(), topic: &self.topic }
    }

    pub(crate) fn member(&self) -> MemberId {
        MemberId { connection: self.client.connection.id(), instance: self.instance }
    }

    pub(crate) fn author(&self) -> Option<Author> {
        self.rare.as_ref()?.author
    }
}

/// Decrements the count of joined channels. This is done here because the context is dropped however the channel ends.
impl<C: Channel> Drop for Context<C> {
    fn drop(&mut self) {
        if self.has_joined {
            self.client.tally().channels.decrement();
        }
    }
}

/// The error returned when a push can't be sent.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum PushError {
    /// The payload cannot be serialized, or the client's serializer cannot encode the message.
    #[error(transparent)]
    Encode(#[from] EncodeError),
    /// The inbox of the connection's worker is full.
    #[error("the push cannot be sent: {0}")]
    Send(#[from] SendError),
}

wingbeat_base::debug_as_sentence!(PushError);

#[cfg(test)]
mod tests {
    use wingbeat_phoenix::RawEvent;

    use super::*;
    use crate::{ConnectInfo, Joined, Params, Routes};

    struct Nobody;

    impl Socket for Nobody {
        type State = ();

        fn channels(_: &mut Routes<Self>) {}

        async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
            Ok(Self)
        }
    }

    struct Idle;

    impl Channel for Idle {
        type Socket = Nobody;
        type In = RawEvent;

        async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
            Ok(Self.into())
        }
    }

    /// Limits the size of the context, which every idle channel holds besides its own fields and its slot in the
    /// multiplexer. Phoenix keeps an idle channel small by hibernating its process.
    #[test]
    fn ch_a24_what_an_idle_channel_costs() {
        assert!(size_of::<Context<Idle>>() <= 88, "{} bytes", size_of::<Context<Idle>>());
    }
}

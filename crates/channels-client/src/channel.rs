//! The application's handle of one channel. It sends commands to the socket's task, which carries them out in the order
//! of the calls. Dropping the last clone leaves the channel, so everything that holds a clone keeps it joined.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::to_raw_value;
use wingbeat_phoenix::{IntoPayload, Payload, RawEvent, RawPayload, Topic};

use crate::discards::DiscardLog;
use crate::error::{BoxError, ChannelError, PushError};
use crate::history::{HistoryOptions, HistoryState};
use crate::inbox::{DriverCommand, Responder};
use crate::listeners::{CallbackRef, ChannelListener};
use crate::param_source::ParamSource;
use crate::push::Push;
use crate::questions::QuestionHandler;
use crate::queue::ReceivedEvent;
use crate::session::{ChannelId, PushMessage};
use crate::socket_inner::SocketInner;
use crate::state::ChannelState;
use crate::system::{MaybeSend, Sendable};

/// A client's membership in one topic. Create one with [`Socket::channel`](crate::Socket::channel).
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels_client::*;
/// # async fn example(socket: Socket) -> Result<(), Box<dyn std::error::Error>> {
/// let channel = socket.channel("chat:lobby", json!({ "nickname": "Ann" }));
/// channel.on("said", |payload| println!("{payload:?}"));
/// channel.join().await?;
/// channel.push("say", json!({ "text": "Hello" })).await?;
/// channel.leave().await?;
/// # Ok(())
/// # }
/// ```
///
/// After the first [`join`](Self::join), the channel rejoins automatically if the connection is lost, the channel
/// crashes on the server, or a join is rejected. It stops when you [`leave`](Self::leave) or when the server closes it.
///
/// Clones share the same channel, and dropping the last clone leaves the topic. [`Events`](crate::Events) and
/// [`Presence`](crate::Presence) each hold a clone. A clone that a callback owns also counts, so it keeps the channel
/// joined until the channel is closed.
///
/// Callbacks run one at a time on the socket's task, in the order of the messages, so they must not block. If a
/// callback panics, the others still run. In a browser, however, a panic terminates the program.
#[derive(Clone)]
pub struct Channel(Arc<ChannelInner>);

struct ChannelInner {
    id: ChannelId,
    topic: Topic,
    socket: Arc<SocketInner>,
    discards: Arc<DiscardLog>,
}

impl Channel {
    pub(crate) fn new(socket: Arc<SocketInner>, topic: Topic, payload: ParamSource<Payload>) -> Self {
        let id = socket.next_id();
        socket.inbox.send(DriverCommand::Add { channel: id, topic: topic.clone(), payload });
        let discards = Arc::new(DiscardLog::new(topic.clone()));
        Self(Arc::new(ChannelInner { id, topic, socket, discards }))
    }

    /// Returns the topic.
    #[must_use]
    pub fn topic(&self) -> &str {
        self.0.topic.as_str()
    }

    /// Returns the current state. It immediately reflects a [`join`](Self::join), a [`leave`](Self::leave) or the
    /// socket's [`disconnect`](crate::Socket::disconnect).
    #[must_use]
    pub fn state(&self) -> ChannelState {
        self.0.socket.inbox.with_states(|states| states.channel(self.0.id))
    }

    /// Sets where the channel starts in the topic's history, and makes [`events`](Self::events) report each gap as an
    /// error. The server logs a warning if it keeps no history of the topic.
    ///
    /// Even without this call, a channel receives the messages that it has missed while it was disconnected, and
    /// [`on_history`](Self::on_history) reports a gap.
    ///
    /// Call this before [`join`](Self::join). The request is sent in the join payload, which must be a JSON object.
    /// With any other payload, the channel can't catch up, and each rejoin reports a gap.
    ///
    /// ```no_run
    /// # use serde_json::json;
    /// use wingbeat_channels_client::HistoryOptions;
    ///
    /// # async fn example(socket: wingbeat_channels_client::Socket) -> Result<(), Box<dyn std::error::Error>> {
    /// let channel = socket.channel("chat:lobby", json!({})).with_history(HistoryOptions::default().with_last(20));
    /// channel.join().await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn with_history(self, options: HistoryOptions) -> Self {
        self.send(DriverCommand::RequestHistory { channel: self.0.id, options: Some(options) });
        self
    }

    /// Makes the channel receive only new messages after a rejoin, and report no gap. Call this before
    /// [`join`](Self::join).
    #[must_use]
    pub fn without_history(self) -> Self {
        self.send(DriverCommand::RequestHistory { channel: self.0.id, options: None });
        self
    }

    /// Joins the topic. Await the result to get the server's response. While the socket is connecting, the join waits
    /// for the connection. Above the server's join rate, it also waits for its turn. The timeout starts now, and
    /// includes both waits.
    ///
    /// Calling this method again doesn't send another join. It returns the response to the current join, or to the next
    /// one if the channel is not joined.
    ///
    /// ```
    /// # use wingbeat_channels_client::*;
    /// # async fn example(channel: Channel) {
    /// match channel.join().await {
    ///     Ok(reply) => println!("joined: {reply:?}"),
    ///     Err(PushError::Refused { response, .. }) => {
    ///         println!("refused: {response:?}");
    ///         channel.leave(); // otherwise the channel tries again
    ///     }
    ///     Err(error) => println!("not joined: {error}"),
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns [`PushError::Refused`], [`PushError::Timeout`] or [`PushError::NotSent`] if this attempt fails. The
    /// channel keeps trying until you leave it, and [`on_join`](Self::on_join) reports the result of each attempt.
    ///
    /// Returns [`PushError::AlreadyJoined`] and closes this channel if another channel of the socket uses the topic.
    pub fn join(&self) -> Push {
        self.join_with(None)
    }

    /// Like [`join`](Self::join), but with a timeout for this join and all rejoins. Default:
    /// [`ClientSocketOptions::with_timeout`](crate::ClientSocketOptions::with_timeout).
    pub fn join_within(&self, timeout: Duration) -> Push {
        self.join_with(Some(timeout))
    }

    fn join_with(&self, timeout: Option<Duration>) -> Push {
        let (answer, push) = Push::new(None);
        self.send(DriverCommand::Join { channel: self.0.id, timeout, answer: Responder::Push(answer) });
        push
    }

    /// Sends an event to the channel. Await the result to get the server's reply, or drop it if you need none.
    /// `payload` is any type that serde can convert to JSON, or a [`Payload`] of bytes.
    ///
    /// Until the channel is joined, a [limited number](crate::ClientSocketOptions::with_max_buffered) of pushes can
    /// wait. After that, pushes fail with [`PushError::BufferFull`].
    ///
    /// ```no_run
    /// # use serde::Deserialize;
    /// # use serde_json::json;
    /// # async fn example(channel: wingbeat_channels_client::Channel) -> Result<(), Box<dyn std::error::Error>> {
    /// #[derive(Deserialize)]
    /// struct Created { id: u64 }
    ///
    /// channel.push("typing", json!({})); // sent without waiting for a reply
    /// let Created { id } = channel.push("create", json!({ "title": "Home" })).parse().await?;
    /// # let _ = id;
    /// # Ok(())
    /// # }
    /// ```
    pub fn push(&self, event: &str, payload: impl IntoPayload) -> Push {
        self.push_within(event, payload, self.0.socket.timeout)
    }

    /// Like [`push`](Self::push), but takes a variant of an enum with `#[serde(tag = "event", content = "payload")]`.
    /// You can share this enum with the server's channel. To receive the server's events as an enum, use
    /// [`events`](Self::events).
    pub fn push_event(&self, event: impl Serialize) -> Push {
        match RawEvent::new(event) {
            Ok(RawEvent { event, payload }) => self.push(&event, payload),
            Err(error) => Push::refused(PushError::Encode(Arc::new(error.into())), self.0.discards.clone()),
        }
    }

    /// Like [`push`](Self::push), but with a timeout for this push. The timeout starts now, even if the push must wait
    /// for the join. Default: [`ClientSocketOptions::with_timeout`](crate::ClientSocketOptions::with_timeout).
    pub fn push_within(&self, event: &str, payload: impl IntoPayload, timeout: Duration) -> Push {
        let payload = match payload.into_payload() {
            Ok(payload) => payload,
            Err(error) => return Push::refused(PushError::Encode(Arc::new(error.into())), self.0.discards.clone()),
        };
        let (answer, push) = Push::new(Some(self.0.discards.clone()));
        let answer = Responder::Event(answer, self.0.discards.clone());
        let message = PushMessage { event: event.into(), payload, timeout };
        self.send(DriverCommand::Push { channel: self.0.id, message, answer });
        push
    }

    /// Leaves the topic and closes the channel permanently.
    ///
    /// Callbacks and [`Events`](crate::Events) receive no more events. Await the result to wait until the server
    /// confirms the leave or the timeout expires.
    ///
    /// Earlier pushes are sent first, even if the join is still in progress. They fail if that join fails, or if the
    /// channel is disconnected and waiting for its next join attempt. Any finished [answers](Self::answer) to the
    /// server's questions are also sent first.
    ///
    /// You can rejoin the topic immediately, and a Wingbeat server still handles the earlier pushes. With a Phoenix
    /// server, await the leave before you rejoin, because a new join always replaces the topic's existing channel.
    pub fn leave(&self) -> Push {
        let (answer, push) = Push::new(None);
        self.send(DriverCommand::Leave { channel: self.0.id, timeout: None, answer: Some(Responder::Push(answer)) });
        push
    }

    /// Calls `callback` with the payload of each `event`. The payload is borrowed from the received frame and is not
    /// parsed until you call `parse`.
    ///
    /// ```no_run
    /// # use serde::Deserialize;
    /// # fn example(channel: wingbeat_channels_client::Channel) {
    /// #[derive(Deserialize)]
    /// struct Said<'a> { from: &'a str, text: &'a str }
    ///
    /// channel.on("say", |payload| {
    ///     if let Ok(Said { from, text }) = payload.parse() {
    ///         println!("{from}: {text}");
    ///     }
    /// });
    /// # }
    /// ```
    pub fn on(&self, event: &str, mut callback: impl FnMut(RawPayload<'_>) + MaybeSend + 'static) -> CallbackRef {
        self.listen(event, move |received| callback(received.payload))
    }

    pub(crate) fn listen(
        &self,
        event: &str,
        callback: impl FnMut(&ReceivedEvent<'_>) + MaybeSend + 'static,
    ) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| ChannelListener::Event(id, event.into(), Box::new(move |received| callback(received))))
    }

    /// Sets the handler that answers the server's `event` question, replacing any earlier handler.
    ///
    /// The handler receives the question's payload, and its result is sent to the server. Only Wingbeat servers ask
    /// questions. Set the handler before you [`join`](Self::join), because a question can arrive right after the join
    /// reply.
    ///
    /// ```no_run
    /// # fn example(channel: wingbeat_channels_client::Channel) {
    /// #[derive(serde::Deserialize)]
    /// struct Read { sensor: u8 }
    ///
    /// channel.answer("read", async |Read { sensor }| match sensor {
    ///     1 => Ok(21.5),
    ///     _ => Err("no such sensor".into()),
    /// });
    /// # }
    /// ```
    ///
    /// If the handler fails or panics, the payload doesn't fit `Q`, or no handler is set, the server receives an error
    /// whose `reason` is the error's text. When the channel leaves or loses its connection, or its join ends in any
    /// other way, the client drops the futures of its running handlers.
    ///
    /// Handlers run concurrently on the socket's task, so they can await but must not block. While 256 handlers are
    /// running, or their questions total 16 MiB, new questions fail with `busy`.
    pub fn answer<Q, A, F>(&self, event: &str, handler: impl FnMut(Q) -> F + MaybeSend + 'static) -> CallbackRef
    where
        Q: DeserializeOwned,
        A: Serialize,
        F: Future<Output = Result<A, BoxError>> + MaybeSend + 'static,
    {
        let mut handler = Sendable::new(handler);
        let handler: QuestionHandler = Box::new(move |payload| {
            let running = payload.parse().map(&mut *handler);
            Box::pin(async move { Ok(to_raw_value(&running?.await?)?) })
        });
        self.add(|id| ChannelListener::Question(id, event.into(), handler))
    }

    /// Removes any kind of callback from this channel. If another thread is already running the callback, that call
    /// still finishes.
    pub fn off(&self, callback: CallbackRef) {
        self.send(DriverCommand::Forget { channel: Some(self.0.id), callback: Some(callback.0), event: None });
    }

    /// Removes all callbacks for `event`.
    pub fn off_event(&self, event: &str) {
        self.send(DriverCommand::Forget { channel: Some(self.0.id), callback: None, event: Some(event.into()) });
    }

    /// Calls `callback` with the result of each join, including automatic rejoins.
    pub fn on_join(&self, callback: impl FnMut(&Result<Payload, PushError>) + MaybeSend + 'static) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| ChannelListener::Join(id, Box::new(move |result| callback(result))))
    }

    /// Calls `callback` when the channel crashes on the server, its topic is [revoked](ChannelError::Revoked), or the
    /// connection is lost. The channel rejoins automatically.
    pub fn on_error(&self, callback: impl FnMut(&ChannelError) + MaybeSend + 'static) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| ChannelListener::Error(id, Box::new(move |error| callback(error))))
    }

    /// Calls `callback` after each join of a topic with history, before the missed messages arrive. Also calls it when
    /// the server reports a gap later. If your code isn't told about a gap, the client logs a warning.
    pub fn on_history(&self, callback: impl FnMut(HistoryState) + MaybeSend + 'static) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| ChannelListener::History(id, Box::new(move |state| (*callback)(state))))
    }

    /// Calls `callback` when the channel is closed: you left it, the server closed it, or the server rejected the join
    /// after a [revocation](ChannelError::Revoked).
    pub fn on_close(&self, callback: impl FnMut() + MaybeSend + 'static) -> CallbackRef {
        let mut callback = Sendable::new(callback);
        self.add(|id| ChannelListener::Close(id, Box::new(move || (*callback)())))
    }

    /// Sets a hook that gets the event and payload of every message of this channel before anything else does,
    /// including replies. It returns a new payload, or `None` to leave the payload unchanged. A channel has only one
    /// hook, so calling this again replaces it.
    pub fn on_message(&self, hook: impl FnMut(&str, RawPayload<'_>) -> Option<Payload> + MaybeSend + 'static) {
        let mut hook = Sendable::new(hook);
        self.add_listener(ChannelListener::Hook(Box::new(move |event, payload| hook(event, payload))));
    }

    fn add(&self, listener: impl FnOnce(CallbackRef) -> ChannelListener) -> CallbackRef {
        let id = CallbackRef(self.0.socket.next_id());
        self.add_listener(listener(id));
        id
    }

    pub(crate) fn add_listener(&self, listener: ChannelListener) {
        self.send(DriverCommand::Listen { channel: self.0.id, listener });
    }

    fn send(&self, command: DriverCommand) {
        self.0.socket.inbox.send(command);
    }
}

impl Drop for ChannelInner {
    fn drop(&mut self) {
        self.socket.inbox.send(DriverCommand::Leave { channel: self.id, timeout: None, answer: None });
    }
}

impl fmt::Debug for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Channel").field("topic", &self.topic()).field("state", &self.state()).finish_non_exhaustive()
    }
}

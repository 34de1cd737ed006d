//! Handles to a channel and to a client's message, for use in any task. They keep neither the channel nor the
//! connection alive.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use wingbeat_phoenix::{EncodeError, Name, Outgoing, RefBuf, Serializer, Topic};
use wingbeat_transport::hooks::timeout;
use wingbeat_transport::{ConnectionHandle, SendError};

use super::command::ChannelCommand;
use super::outcome::Reply;
use crate::access::{CheckedUpTo, SessionId};
use crate::delivery::{Author, MemberId, SubscriberId};
use crate::info::Info;
use crate::serializers::encode;
use crate::worker::{LocalDelivery, post};

/// How long [`ChannelHandle::call`] waits for an answer, as Elixir's `GenServer.call` does.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// A handle for sending messages to one channel from any task.
///
/// ```
/// # use std::time::Duration;
/// # use wingbeat_channels::*;
/// # async fn example(cx: &mut Context<impl Channel>) {
/// struct Reminder;
///
/// let channel: ChannelHandle = cx.handle();
/// tokio::spawn(async move {
///     tokio::time::sleep(Duration::from_secs(60)).await;
///     let _ = channel.info(Reminder); // arrives in `handle_info`, unless the channel has ended
/// });
/// # }
/// ```
///
/// The handle is cheap to clone, and doesn't keep the channel alive.
#[derive(Clone, Debug)]
pub struct ChannelHandle {
    pub(super) connection: ConnectionHandle,
    pub(super) instance: u32,
    /// Identifies the client across reconnects, in a topic with history.
    pub(super) author: Option<Author>,
}

impl ChannelHandle {
    /// Sends an info message to the channel's [`handle_info`](crate::Channel::handle_info) without waiting for it.
    ///
    /// This corresponds to `cast` in Elixir. If you need an answer, use [`call`](Self::call) instead. A message that
    /// you send during `join` arrives after the join reply. If the channel has closed, the message is dropped.
    ///
    /// While one of the channel's callbacks is running, up to 16,384 info messages and broadcasts can be queued. Above
    /// that limit, the channel closes with `phx_error`, even though this method returns `Ok`. To send many messages,
    /// use `call`, which waits for each one.
    ///
    /// # Errors
    /// Returns an error if the worker has stopped or its inbox is full.
    pub fn info(&self, info: impl std::any::Any + Send) -> Result<(), SendError> {
        post::info(&self.connection, ChannelCommand::HandleInfo(self.instance, Info::new(info)))
    }

    /// Sends a request to the channel and waits up to 5 s for the answer.
    ///
    /// ```
    /// use wingbeat_channels::{Caller, CallError, ChannelHandle};
    ///
    /// struct CountMembers(Caller<u32>);
    ///
    /// async fn members(channel: &ChannelHandle) -> Result<u32, CallError> {
    ///     channel.call(CountMembers).await
    /// }
    /// ```
    ///
    /// The `question` closure builds the value that arrives in [`handle_info`](crate::Channel::handle_info). Include
    /// the [`Caller`] in that value, so that the channel can use it to answer, either immediately or later.
    ///
    /// The request is queued until the channel's current callback returns, so a channel that calls itself from a
    /// callback never gets an answer.
    ///
    /// The request is sent when the future is first polled. Dropping the future after that doesn't cancel it.
    ///
    /// # Errors
    /// Returns an error if the request can't be sent or times out. If the channel closes without answering, returns
    /// [`CallError::Unanswered`] immediately.
    pub async fn call<R, Q>(&self, question: impl FnOnce(Caller<R>) -> Q) -> Result<R, CallError>
    where
        R: Send + 'static,
        Q: Send + 'static,
    {
        self.call_within(CALL_TIMEOUT, question).await
    }

    /// Like [`call`](Self::call), but waits up to `limit` for the answer.
    ///
    /// # Errors
    /// Returns the same errors as [`call`](Self::call).
    pub async fn call_within<R, Q>(
        &self,
        limit: Duration,
        question: impl FnOnce(Caller<R>) -> Q,
    ) -> Result<R, CallError>
    where
        R: Send + 'static,
        Q: Send + 'static,
    {
        let (sender, answer) = oneshot::channel();
        self.info(question(Caller(sender)))?;
        match timeout(limit, answer).await {
            Ok(answer) => answer.map_err(|_| CallError::Unanswered),
            Err(_) => Err(CallError::TimedOut(limit)),
        }
    }
}

impl From<&ChannelHandle> for SubscriberId {
    fn from(channel: &ChannelHandle) -> Self {
        let member = MemberId { connection: channel.connection.id(), instance: channel.instance };
        Self::channel(member, channel.author)
    }
}

/// Answers a [`ChannelHandle::call`] with a value of type `R`.
///
/// ```
/// # use wingbeat_channels::*;
/// # fn example(info: Info, score: u32) {
/// struct GetScore(Caller<u32>);
///
/// // In `handle_info`, to answer `channel.call(GetScore)`:
/// if let Ok(GetScore(caller)) = info.take() {
///     caller.answer(score);
/// }
/// # }
/// ```
///
/// If you drop the `Caller`, the call fails with [`CallError::Unanswered`].
#[derive(Debug)]
pub struct Caller<R>(oneshot::Sender<R>);

impl<R> Caller<R> {
    /// Sends the answer. Does nothing if the caller has stopped waiting.
    pub fn answer(self, answer: R) {
        let _ = self.0.send(answer);
    }

    /// Returns whether the caller has stopped waiting.
    pub fn is_gone(&self) -> bool {
        self.0.is_closed()
    }
}

/// The error returned when a call to a channel isn't answered.
///
/// ```
/// # use wingbeat_channels::*;
/// # async fn example(channel: ChannelHandle) {
/// struct GetScore(Caller<u32>);
///
/// match channel.call(GetScore).await {
///     Ok(score) => println!("{score} points"),
///     Err(CallError::TimedOut(limit)) => println!("no answer within {limit:?}"),
///     Err(error) => println!("{error}"),
/// }
/// # }
/// ```
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The request wasn't sent, because the worker has stopped or its inbox is full.
    #[error("the call did not reach the channel: {0}")]
    Send(#[from] SendError),
    /// The channel closed, or dropped the request without answering.
    #[error("the channel has ended or does not answer this call")]
    Unanswered,
    /// No answer arrived before the timeout. A late answer is dropped.
    #[error("no answer within {0:?}")]
    TimedOut(Duration),
}

wingbeat_base::debug_as_sentence!(CallError);

/// A reference to a client's message. Any task can reply to it later, and more than once.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// # async fn example(cx: &mut Context<impl Channel>) -> Outcome {
/// # async fn export() -> String { String::new() }
/// // In `handle_in`. The channel handles further events while the export runs.
/// let request: SocketRef = cx.socket_ref();
/// tokio::spawn(async move {
///     let url = export().await;
///     if let Err(error) = request.reply(Reply::ok(json!({ "url": url }))) {
///         eprintln!("{error}");
///     }
/// });
/// Outcome::NoReply
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct SocketRef {
    pub(super) local: Arc<LocalDelivery>,
    pub(super) channel: MemberId,
    pub(super) id: Option<Box<str>>,
    pub(super) session: SessionId,
    pub(super) checked: CheckedUpTo,
    pub(super) serializer: Arc<dyn Serializer>,
    pub(super) topic: Topic,
    pub(super) join_ref: RefBuf,
    pub(super) message_ref: RefBuf,
}

impl SocketRef {
    /// Sends a reply to the client's message.
    ///
    /// `Ok` means that the reply is in the worker's inbox. The worker drops the reply if the connection has closed by
    /// then, or if the client was kicked or has expired. A client that has left the channel ignores the reply.
    ///
    /// # Errors
    /// Returns an error if the worker has stopped, its inbox is full, or the client's serializer can't encode the
    /// reply. Nothing was sent in these cases, so you can retry.
    pub fn reply(&self, reply: Reply) -> Result<(), ReplyError> {
        let topic = Name::from(self.topic.as_str());
        let outgoing = Outgoing::Reply {
            join_ref: self.join_ref.as_ref(),
            message_ref: self.message_ref.as_ref(),
            topic: &topic,
            status: &reply.status,
            payload: reply.payload.as_ref(),
        };
        let reply = encode(&*self.serializer, &outgoing)?;
        // Drop the reply if the client was logged out or kicked. The worker drops such replies too, but only those of a
        // channel that it has ended for this reason. It may not have done so yet, or the client may have left the
        // channel before the kick.
        if self.local.access.removals.find(self.id.as_deref(), self.session, Some(&self.topic), &self.checked).is_some()
        {
            return Ok(());
        }
        Ok(self.local.reply_late(self.channel, reply)?)
    }
}

/// The error returned when [`SocketRef::reply`] can't send a reply.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum ReplyError {
    /// The client's serializer cannot encode the reply.
    #[error(transparent)]
    Encode(#[from] EncodeError),
    /// The connection's worker has stopped, or its inbox is full.
    #[error("the reply cannot be sent: {0}")]
    Send(#[from] SendError),
}

wingbeat_base::debug_as_sentence!(ReplyError);

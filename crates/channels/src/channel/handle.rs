//! Handles to a channel and to a client's message, for use in any task. They keep neither the channel nor the
//! connection alive.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use wingbeat_phoenix::{EncodeError, Name, Outgoing, RefBuf, Serializer, Topic};
use wingbeat_transport::hooks::timeout;
use wingbeat_transport::{ConnectionHandle, SendError};

use super::command::ChannelCommand;
use super::lineage::Lineage;
use super::outcome::Reply;
use crate::delivery::{Author, MemberId, SubscriberId};
use crate::info::Info;
use crate::serializers::encode;
use crate::worker::{CheckedUpTo, LocalDelivery, post};

/// How long [`ChannelHandle::call`] waits for an answer, as Elixir's `GenServer.call` does.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// A handle to one join, for use in any task. Cloning is cheap, and a handle does not keep the channel alive.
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
#[derive(Clone, Debug)]
pub struct ChannelHandle {
    pub(super) connection: ConnectionHandle,
    pub(super) instance: u32,
    /// Identifies the client across reconnects, in a topic with history.
    pub(super) author: Option<Author>,
    /// Set if a renewal of the socket may repeat the channel's `join`.
    pub(super) lineage: Option<Arc<Lineage>>,
}

impl ChannelHandle {
    /// Sends `info` to the channel's [`handle_info`](crate::Channel::handle_info) and does not wait, like Elixir's
    /// `cast`. To get an answer, use [`call`](Self::call). An info that is sent during `join` arrives after the reply
    /// to the join. If the channel has ended, the info is dropped.
    ///
    /// While a callback of the channel waits, up to 16,384 infos and broadcasts can queue up. One more ends the channel
    /// with `phx_error`, although this method returns `Ok`. To send many infos, use `call`, which waits.
    ///
    /// # Errors
    /// The worker has stopped, its inbox is full, or a [renewal](crate::Socket::reauth) has repeated the `join` that took
    /// this handle.
    pub fn info(&self, info: impl std::any::Any + Send) -> Result<(), SendError> {
        let mut info = Info::new(info);
        if let Some(lineage) = &self.lineage {
            let Some(routed) = lineage.route(self.member(), info)? else { return Ok(()) };
            info = routed;
        }
        post::info(&self.connection, ChannelCommand::HandleInfo(self.instance, info))
    }

    fn member(&self) -> MemberId {
        MemberId { connection: self.connection.id(), instance: self.instance }
    }

    /// Sends the channel a question and waits for the answer, for up to 5 s. `question` creates the value that arrives
    /// in [`handle_info`](crate::Channel::handle_info). The channel answers through the [`Caller`] in it, at once or
    /// later:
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
    /// The question waits until the channel's current callback has ended. So a channel that calls itself in a callback
    /// never gets an answer.
    ///
    /// The first poll of the future sends the question. Dropping the future after that does not cancel the question.
    ///
    /// # Errors
    /// Returns [`CallError::Unanswered`] as soon as the channel has ended without an answer.
    pub async fn call<R, Q>(&self, question: impl FnOnce(Caller<R>) -> Q) -> Result<R, CallError>
    where
        R: Send + 'static,
        Q: Send + 'static,
    {
        self.call_within(CALL_TIMEOUT, question).await
    }

    /// As [`call`](Self::call), and waits for up to `limit`.
    ///
    /// # Errors
    /// As [`call`](Self::call).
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
        Self::channel(channel.member(), channel.author)
    }
}

/// The caller that waits for an answer of type `R`. Dropping this tells the caller that there is no answer.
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
#[derive(Debug)]
pub struct Caller<R>(oneshot::Sender<R>);

impl<R> Caller<R> {
    /// Sends the answer. Does nothing if the caller no longer waits.
    pub fn answer(self, answer: R) {
        let _ = self.0.send(answer);
    }

    /// Whether the caller no longer waits.
    pub fn is_gone(&self) -> bool {
        self.0.is_closed()
    }
}

/// Why a call has no answer.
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
    /// The question was not sent: the worker has stopped, or its inbox is full.
    #[error("the call did not reach the channel: {0}")]
    Send(#[from] SendError),
    /// The channel has ended, or has dropped the question.
    #[error("the channel has ended or does not answer this call")]
    Unanswered,
    /// No answer came in time. A later answer is dropped.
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
    pub(super) checked: CheckedUpTo,
    pub(super) serializer: Arc<dyn Serializer>,
    pub(super) topic: Topic,
    pub(super) join_ref: RefBuf,
    pub(super) message_ref: RefBuf,
    /// After a renewal, ends the channel if this reference outlives the old token.
    pub(super) _lineage: Option<Arc<Lineage>>,
}

impl SocketRef {
    /// Sends a reply. `Ok` means that the reply is in the inbox of the connection's worker. The worker drops the reply
    /// if the connection is closed by then, or if the client was kicked or has expired. A client that has left the
    /// channel ignores the reply.
    ///
    /// # Errors
    /// The worker has stopped, its inbox is full, or the client's serializer cannot encode the reply. The client then
    /// has no reply yet, so you can try again.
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
        if self.local.removals.find(self.id.as_deref(), Some(&self.topic), &self.checked).is_some() {
            return Ok(());
        }
        Ok(self.local.reply_late(self.channel, reply)?)
    }
}

/// A late reply was not sent.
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

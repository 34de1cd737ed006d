//! The methods with which a channel, or a task with its handle, asks the client a question.

use std::sync::atomic::Ordering;

use serde::de::DeserializeOwned;
use wingbeat_phoenix::IntoPayload;

use super::ask::Ask;
use super::handle::ChannelHandle;
use super::question::AskError;
use super::{Channel, Context};

impl<C: Channel> Context<C> {
    /// Asks this client a question, and returns a future that resolves to the answer.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # async fn example(cx: &mut Context<impl Channel>) -> Result<(), AskError> {
    /// let sure: bool = cx.ask("confirm", json!({ "text": "Delete?" })).within(Duration::from_secs(60)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// The payload and the answer can be any JSON value, but not bytes. Wingbeat's clients answer by calling the
    /// handler that was registered with `channel.answer(event, ..)`.
    ///
    /// The channel handles no other messages while a callback waits for the answer. To keep the channel responsive, ask
    /// from a task with [`ChannelHandle::ask`].
    ///
    /// # Delivery
    /// The question isn't sent until you await it, and it arrives after any messages that the callback has already
    /// pushed. It's never resent, not even after a reconnect. Once a question has failed, the server ignores any answer
    /// to it. The client isn't told about the failure, so its handler may still be running.
    ///
    /// The answer isn't queued behind the client's pushes, and rate limits and queue limits don't apply to it. However,
    /// if the client pushes so much that the server stops reading from it, the answer can't arrive, and the question
    /// times out.
    ///
    /// # Errors
    /// Returns an error if no answer arrives within 5 s, or within the timeout set by [`within`](Ask::within). The
    /// question fails immediately if the channel closes, or if you ask it in `join` or `terminate`. See [`AskError`]
    /// for all causes.
    pub fn ask<T: DeserializeOwned>(&self, event: &str, payload: impl IntoPayload) -> Ask<T> {
        let ask = self.handle().ask(event, payload);
        if !self.has_joined {
            return ask.failing(AskError::Joining);
        }
        // After a push was lost, the channel must send nothing more to its client, not even a question.
        if self.has_lost_message.load(Ordering::Relaxed) { ask.failing(AskError::Ended) } else { ask }
    }
}

impl ChannelHandle {
    /// Like [`Context::ask`], but works from any task and doesn't wait for the channel's callbacks.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// # fn example(cx: &mut Context<impl Channel>) {
    /// let channel: ChannelHandle = cx.handle();
    /// tokio::spawn(async move {
    ///     if let Ok(version) = channel.ask::<String>("firmware", json!({})).await {
    ///         let _ = channel.info(version); // arrives in `handle_info`
    ///     }
    /// });
    /// # }
    /// ```
    ///
    /// A question that you ask during `join` is sent after the join reply. `join` can therefore spawn a task that asks
    /// a question, but if `join` itself awaits the answer, the question times out.
    ///
    /// # Ask a client on another node
    /// A node can send questions only to its own clients. With multiple nodes, forward the question as a broadcast:
    ///
    /// 1. In `join`, call [`Context::subscribe`] with a topic that no client can join, such as `questions:7`. Then
    ///    await [`flush`](crate::EndpointHandle::flush) to make sure the subscription has reached the broker.
    /// 2. Broadcast the question to that topic from any node, for example from a room.
    /// 3. In `handle_info`, extract the [`Broadcast`](crate::Broadcast) from the info message, ask the client, and send
    ///    the answer back in a room call.
    ///
    /// Each of the user's tabs receives the question, so the room may get several answers. It may also get none, either
    /// because the user is offline or because the broadcast or room call was lost between nodes. Have the room use the
    /// first answer, and set a timer so that it can give up or ask again.
    ///
    /// # Errors
    /// Returns an [`AskError`] if the client doesn't send a valid answer in time.
    pub fn ask<T: DeserializeOwned>(&self, event: &str, payload: impl IntoPayload) -> Ask<T> {
        Ask::new(self.connection.clone(), self.instance, event, payload)
    }
}

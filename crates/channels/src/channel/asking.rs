//! The methods with which a channel, or a task with its handle, asks the client a question.

use std::sync::atomic::Ordering;

use serde::de::DeserializeOwned;
use wingbeat_phoenix::IntoPayload;

use super::ask::Ask;
use super::handle::ChannelHandle;
use super::question::AskError;
use super::{Channel, Context};

impl<C: Channel> Context<C> {
    /// Asks this client the question `event`. Await the result to get the answer as a `T`. The payload and the answer
    /// may be any JSON. Wingbeat's clients answer with the handler that `channel.answer(event, ..)` has set.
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
    /// The server sends the question at most once, after the pushes that the callback has made before the `await`. The
    /// answer does not queue behind the client's pushes, so a callback can wait for it. The channel handles nothing else
    /// meanwhile. To keep it working, ask in a task with [`ChannelHandle::ask`].
    ///
    /// # Errors
    /// The question fails after 5 s, or the time that [`within`](Ask::within) sets. It fails at once when the channel
    /// ends, and in `join` and `terminate`. [`AskError`] lists all causes.
    ///
    /// No rate or queue limit refuses the answer to an open question. But if the client pushes so much that the server
    /// stops reading from it, the answer cannot arrive, and the question times out.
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
    /// As [`Context::ask`], for any task. It does not wait for the channel's callbacks.
    ///
    /// A question that is asked during `join` is sent after the reply to the join. So `join` may start a task that asks,
    /// but if it awaits the answer itself, the question times out.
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
    /// # Errors
    /// See [`AskError`].
    pub fn ask<T: DeserializeOwned>(&self, event: &str, payload: impl IntoPayload) -> Ask<T> {
        let ask = Ask::new(self.connection.clone(), self.instance, event, payload);
        let is_replaced = self.lineage.as_ref().is_some_and(|lineage| lineage.is_replaced());
        if is_replaced { ask.failing(AskError::Ended) } else { ask }
    }
}

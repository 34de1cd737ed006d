//! The reply to a push, a join or a leave, as a future for the application. Dropping it does not cancel the message.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use serde::de::DeserializeOwned;
use tokio::sync::oneshot;
use wingbeat_phoenix::Payload;

use crate::discards::DiscardLog;
use crate::error::PushError;

/// The pending reply to a push, a join or a leave. Await it to get the server's response, or the reason why there is
/// none.
///
/// The message is sent even if you drop this value or never await it. The reply is kept until you await it. If
/// the client cannot send a push whose result you have dropped, it logs a warning, at most once a minute per channel.
#[derive(Debug)]
pub struct Push {
    reply: oneshot::Receiver<Result<Payload, PushError>>,
    /// `None` for a join or a leave.
    discards: Option<Arc<DiscardLog>>,
}

impl Push {
    /// Returns the push and the sender of its reply.
    pub(crate) fn new(discards: Option<Arc<DiscardLog>>) -> (oneshot::Sender<Result<Payload, PushError>>, Self) {
        let (answer, reply) = oneshot::channel();
        (answer, Self { reply, discards })
    }

    pub(crate) fn refused(error: PushError, discards: Arc<DiscardLog>) -> Self {
        let (answer, push) = Self::new(Some(discards));
        let _ = answer.send(Err(error));
        push
    }

    /// Waits for the response and parses it as `T`. Dropping the future does not cancel the message.
    ///
    /// # Errors
    /// Returns the same errors as awaiting the push, and [`PushError::Unreadable`] if the response does not fit `T`.
    pub async fn parse<T: DeserializeOwned>(self) -> Result<T, PushError> {
        let response = self.await?;
        response.parse().map_err(|error| PushError::Unreadable(error.into()))
    }
}

/// Logs an error that has already arrived. The `Responder` logs one that arrives later.
impl Drop for Push {
    fn drop(&mut self) {
        let Some(discards) = &self.discards else { return };
        self.reply.close();
        if let Ok(Err(error)) = self.reply.try_recv() {
            discards.handle_unread(&error);
        }
    }
}

impl Future for Push {
    type Output = Result<Payload, PushError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        // If the sender was dropped, the socket's task or the runtime has ended, and the push fails with `Closed`.
        Poll::Ready(ready!(Pin::new(&mut self.reply).poll(cx)).unwrap_or(Err(PushError::Closed)))
    }
}

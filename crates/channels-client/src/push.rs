//! The reply to a push, a join or a leave, as a future for the application. Dropping it does not cancel the message.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use serde::de::DeserializeOwned;
use tokio::sync::oneshot;
use wingbeat_phoenix::Payload;

use crate::error::PushError;

/// The reply to a push, a join or a leave. Await it to get the server's response, or the reason why there is none.
///
/// The message is sent even if you drop this value or never await it. The reply is kept until you await it.
#[derive(Debug)]
pub struct Push(oneshot::Receiver<Result<Payload, PushError>>);

impl Push {
    /// Returns the push and the sender of its reply.
    pub(crate) fn new() -> (oneshot::Sender<Result<Payload, PushError>>, Self) {
        let (answer, push) = oneshot::channel();
        (answer, Self(push))
    }

    pub(crate) fn refused(error: PushError) -> Self {
        let (answer, push) = Self::new();
        let _ = answer.send(Err(error));
        push
    }

    /// Waits for the response and parses it as `T`. Dropping the future does not cancel the message.
    ///
    /// # Errors
    /// The same as when you await the push, and [`PushError::Unreadable`] if the response does not fit `T`.
    pub async fn parse<T: DeserializeOwned>(self) -> Result<T, PushError> {
        let response = self.await?;
        response.parse().map_err(|error| PushError::Unreadable(error.into()))
    }
}

impl Future for Push {
    type Output = Result<Payload, PushError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        // If the sender was dropped, the socket's task or the runtime has ended, and the push fails with `Closed`.
        Poll::Ready(ready!(Pin::new(&mut self.0).poll(cx)).unwrap_or(Err(PushError::Closed)))
    }
}

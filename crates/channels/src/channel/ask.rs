//! The future with which any task asks a client a question and waits for the answer. `multiplexer/questions.rs` sends
//! the question, and reads the answer.

use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use tokio::sync::oneshot;
use wingbeat_phoenix::{EncodeError, IntoPayload, Payload, PayloadError};
use wingbeat_transport::ConnectionHandle;
use wingbeat_transport::hooks::timeout;

use super::command::ChannelCommand;
use super::question::{AskError, Question};
use crate::worker::post;

/// How long a question waits for its answer by default.
const ASK_TIMEOUT: Duration = Duration::from_secs(5);

/// A question to a client, with an answer of type `T`.
///
/// [`Context::ask`](crate::Context::ask) and [`ChannelHandle::ask`](crate::ChannelHandle::ask) create an `Ask`. Await
/// it to send the question and receive the answer.
///
/// If you drop the future, the question no longer counts as pending, and the server ignores its answer. The client
/// isn't notified.
#[must_use = "a question is sent only when you await it"]
pub struct Ask<T> {
    unsent: UnsentQuestion,
    answer: PhantomData<fn() -> T>,
}

/// The part of a question that does not depend on the type of its answer.
struct UnsentQuestion {
    connection: ConnectionHandle,
    instance: u32,
    event: Box<str>,
    /// The payload of the question, or the error with which the question fails without being sent.
    payload: Result<Box<RawValue>, AskError>,
    limit: Duration,
}

impl<T> Ask<T> {
    /// Sets how long to wait for the answer. Default: 5 s.
    pub fn within(mut self, limit: Duration) -> Self {
        self.unsent.limit = limit;
        self
    }

    pub(super) fn new(connection: ConnectionHandle, instance: u32, event: &str, payload: impl IntoPayload) -> Self {
        let payload = json_of(payload.into_payload()).map_err(|error| EncodeError::from(error).into());
        Self {
            unsent: UnsentQuestion { connection, instance, event: event.into(), payload, limit: ASK_TIMEOUT },
            answer: PhantomData,
        }
    }

    /// Makes the question fail with `error`, without being sent.
    pub(super) fn failing(mut self, error: AskError) -> Self {
        self.unsent.payload = Err(error);
        self
    }
}

impl<T: DeserializeOwned + 'static> IntoFuture for Ask<T> {
    type Output = Result<T, AskError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.unsent.send().await?.parse().map_err(AskError::WrongType) })
    }
}

impl<T> fmt::Debug for Ask<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let UnsentQuestion { event, limit, .. } = &self.unsent;
        f.debug_struct("Ask").field("event", event).field("limit", limit).finish_non_exhaustive()
    }
}

impl UnsentQuestion {
    /// Sends the question, and returns the response of the client.
    async fn send(self) -> Result<Payload, AskError> {
        let Self { connection, instance, event, payload, limit } = self;
        let (asker, answer) = oneshot::channel();
        let question = Box::new(Question { instance, event, payload: payload?, asker });
        post::info(&connection, ChannelCommand::Ask(question)).map_err(AskError::of_post)?;
        let mut waiting = AwaitedAnswer { connection, answer };
        let answer = timeout(limit, &mut waiting.answer).await.map_err(|_| AskError::TimedOut(limit))?;
        answer.unwrap_or(Err(AskError::Ended))
    }
}

/// Waits for the answer to a question that was passed to the connection's worker. If this value is dropped before the
/// answer arrives, it makes the worker remove the question from the client's open questions.
struct AwaitedAnswer {
    connection: ConnectionHandle,
    answer: oneshot::Receiver<Result<Payload, AskError>>,
}

impl Drop for AwaitedAnswer {
    fn drop(&mut self) {
        if !self.answer.is_terminated() {
            self.answer.close();
            post::report(&self.connection, ChannelCommand::ForgetQuestions);
        }
    }
}

/// The payload of a question is a field of a JSON object, so it cannot be bytes.
fn json_of(payload: Result<Payload, PayloadError>) -> Result<Box<RawValue>, PayloadError> {
    match payload? {
        Payload::Json(json) => Ok(json),
        Payload::Binary(bytes) => Err(PayloadError::Binary(bytes.len())),
    }
}

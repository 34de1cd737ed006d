//! A question on its way from the task that asks to the handler of the client's connection, and the reasons why a
//! question may get no answer.

use std::time::Duration;

use serde_json::value::RawValue;
use tokio::sync::oneshot;
use wingbeat_phoenix::{EncodeError, Payload, PayloadError};
use wingbeat_transport::SendError;

/// How many questions to one client may wait for their answers.
pub(crate) const MAX_OPEN_QUESTIONS: usize = 64;

/// Sends the client's answer to the task that has asked. If this sender is dropped, that task gets [`AskError::Ended`].
pub(crate) type Asker = oneshot::Sender<Result<Payload, AskError>>;

/// A question to the client of a channel. `instance` identifies that channel among the joins of its connection.
pub(crate) struct Question {
    pub(crate) instance: u32,
    pub(crate) event: Box<str>,
    pub(crate) payload: Box<RawValue>,
    pub(crate) asker: Asker,
}

/// The error returned when a [question](crate::Context::ask) to a client fails.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// # async fn example(cx: &mut Context<impl Channel>) {
/// match cx.ask::<u8>("battery", json!({})).await {
///     Ok(percent) => println!("{percent}%"),
///     Err(AskError::Refused { response, .. }) => println!("the client cannot tell: {response:?}"),
///     Err(error) => println!("{error}"),
/// }
/// # }
/// ```
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum AskError {
    /// The client answered with a status other than `ok`.
    ///
    /// Wingbeat's clients answer with `error` and `{"reason": ..}` if they have no handler for the question, or if the
    /// handler fails. In the second case, the reason is the handler's error message.
    #[error("the client answered the question with an error")]
    #[non_exhaustive]
    Refused {
        /// The client's response, which can be any JSON value.
        response: Payload,
    },
    /// The answer doesn't match the expected type.
    #[error("the answer of the client has the wrong type: {}", .0.outline())]
    WrongType(PayloadError),
    /// No answer arrived before the timeout. The client may have received the question, but a late answer is ignored.
    #[error("the client did not answer within {0:?}")]
    TimedOut(Duration),
    /// The channel has closed or is closing. The client may have received the question.
    #[error("the channel ended before the client answered")]
    Ended,
    /// The question wasn't sent, because it was asked in `join`, and the join reply must be sent first.
    #[error("join cannot ask its client, because its reply comes first; ask in a task, through cx.handle()")]
    Joining,
    /// The question wasn't sent, because the client already has 64 questions pending.
    #[error("the client has {MAX_OPEN_QUESTIONS} open questions already")]
    TooMany,
    /// The question wasn't sent, because the worker's inbox is full. You can retry.
    #[error("the question cannot be sent: the worker is busy")]
    Busy,
    /// The question was not sent, because its payload is not JSON, or the client's serializer cannot encode it.
    #[error(transparent)]
    Encode(#[from] EncodeError),
}

wingbeat_base::debug_as_sentence!(AskError);

impl AskError {
    /// Converts the error with which sending a question to the connection's worker has failed.
    pub(super) fn of_post(error: SendError) -> Self {
        if error == SendError::Busy { Self::Busy } else { Self::Ended }
    }
}

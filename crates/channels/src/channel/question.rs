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

/// Why a [question](crate::Context::ask) to a client has no answer.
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
    /// The client answered with a status other than `ok`. Wingbeat's clients answer `error` with `{"reason": ..}` if
    /// their handler fails, or if they have none.
    #[error("the client answered the question with an error")]
    #[non_exhaustive]
    Refused {
        /// The response of the client, which may be any JSON.
        response: Payload,
    },
    /// The response does not fit the type of the answer.
    #[error("the answer of the client has the wrong type: {}", .0.outline())]
    WrongType(PayloadError),
    /// No answer came in time. The client may have got the question. A later answer is ignored.
    #[error("the client did not answer within {0:?}")]
    TimedOut(Duration),
    /// The channel has ended, or is about to. The client may have got the question.
    #[error("the channel ended before the client answered")]
    Ended,
    /// The question was not sent, because `join` has asked it, and the reply to a join must come first.
    #[error("join cannot ask its client, because its reply comes first; ask in a task, through cx.handle()")]
    Joining,
    /// The question was not sent, because 64 others wait for an answer of the same client.
    #[error("the client has {MAX_OPEN_QUESTIONS} open questions already")]
    TooMany,
    /// The question was not sent, because the inbox of the connection's worker is full. You can try again.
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

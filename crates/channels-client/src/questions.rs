//! A question is a request from the server (`phx_ask`) that the client must answer. This module runs the application's
//! handlers that compute the answers (`docs/protocol.md`, "Questions").

use std::mem;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use wingbeat_phoenix::{Payload, PayloadRef, RawPayload};

use crate::callback::{call, call_async};
use crate::error::BoxError;
use crate::session::ChannelId;
use crate::system::BoxFuture;

/// The limits for running handlers: their number, and (in `MAX_RUNNING_BYTES`) the total size of their questions. At a
/// limit, a further question gets the error `busy`; a question may have any size if no other handler runs. A server has
/// at most 64 open questions, but a handler can keep running after the server has given up its question.
const MAX_RUNNING: usize = 256;
const MAX_RUNNING_BYTES: usize = 16 << 20;

/// Starts the application's handler with the payload of a question.
pub(crate) type QuestionHandler =
    Box<dyn FnMut(PayloadRef<'_>) -> BoxFuture<'static, Result<Box<RawValue>, BoxError>> + Send>;

/// The payload of `phx_ask`.
#[derive(Deserialize)]
pub(crate) struct ServerQuestion<'a> {
    id: u64,
    pub(crate) event: String,
    #[serde(borrow)]
    payload: &'a RawValue,
}

impl<'a> ServerQuestion<'a> {
    /// Parses the payload of `phx_ask`. `None` if the payload is no question, because the server uses this event name
    /// for something else.
    pub(crate) fn read(payload: RawPayload<'a>) -> Option<Self> {
        payload.parse().ok()
    }
}

/// The result of a handler for the server's question `id`. The client sends it only if the channel's current join is
/// still `join_ref`.
pub(crate) struct HandlerAnswer {
    pub(crate) channel: ChannelId,
    pub(crate) join_ref: u64,
    id: u64,
    response: Result<Box<RawValue>, BoxError>,
}

/// The payload of `phx_answer`.
#[derive(Serialize)]
struct AnswerPayload<R> {
    id: u64,
    status: &'static str,
    response: R,
}

#[derive(Serialize)]
struct FailureResponse {
    reason: String,
}

impl HandlerAnswer {
    pub(crate) fn into_payload(self) -> Payload {
        let id = self.id;
        let payload = match self.response {
            Ok(response) => Payload::json(&AnswerPayload { id, status: "ok", response }),
            Err(error) => Payload::json(&AnswerPayload {
                id,
                status: "error",
                response: FailureResponse { reason: error.to_string() },
            }),
        };
        payload.expect("numbers, text and JSON can be serialized")
    }
}

/// The running future of the application's handler for one question that the server has asked on `channel`.
struct RunningHandler {
    channel: ChannelId,
    question_bytes: usize,
    answer: BoxFuture<'static, HandlerAnswer>,
}

impl Future for RunningHandler {
    type Output = HandlerAnswer;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<HandlerAnswer> {
        self.answer.as_mut().poll(cx)
    }
}

/// The application's handlers for the server's questions that have not returned yet. They run concurrently, because a
/// handler may wait for a user.
#[derive(Default)]
pub(crate) struct RunningHandlers {
    handlers: FuturesUnordered<RunningHandler>,
}

impl RunningHandlers {
    /// Starts `handler` for a question of the join `join_ref`. If there is no handler, a limit is reached or the
    /// handler panics, returns the error to send as the answer.
    pub(crate) fn start(
        &mut self,
        channel: ChannelId,
        join_ref: u64,
        question: &ServerQuestion<'_>,
        handler: Option<&mut QuestionHandler>,
    ) -> Option<HandlerAnswer> {
        let id = question.id;
        let question_bytes = question.payload.get().len();
        let answer = move |response| HandlerAnswer { channel, join_ref, id, response };
        let Some(handler) = handler else { return Some(answer(Err("no handler".into()))) };
        let running_bytes: usize = self.handlers.iter().map(|running| running.question_bytes).sum();
        let exceeds_bytes = running_bytes > 0 && running_bytes + question_bytes > MAX_RUNNING_BYTES;
        if self.handlers.len() >= MAX_RUNNING || exceeds_bytes {
            return Some(answer(Err("busy".into())));
        }
        let mut running = None;
        call(|| running = Some(handler(PayloadRef::Json(question.payload))));
        let Some(running) = running else { return Some(answer(Err("the function panicked".into()))) };
        let answer = Box::pin(async move { answer(call_async(|| running).await) });
        self.handlers.push(RunningHandler { channel, question_bytes, answer });
        None
    }

    /// Drops the running question handlers of `channel`, whose join has ended. Otherwise handlers that never return
    /// would use up `MAX_RUNNING` and `MAX_RUNNING_BYTES`.
    pub(crate) fn cancel(&mut self, channel: ChannelId) {
        if self.handlers.iter().all(|running| running.channel != channel) {
            return;
        }
        for running in mem::take(&mut self.handlers) {
            if running.channel == channel {
                // Drop the handler's future inside `call`, which catches panics, because the application's destructors
                // may panic.
                call(|| drop(running));
            } else {
                self.handlers.push(running);
            }
        }
    }

    /// Returns the answers that need no more waiting, of `channel` or else of all channels.
    pub(crate) fn take_ready(&mut self, channel: Option<ChannelId>) -> Vec<HandlerAnswer> {
        let mut ready = Vec::new();
        for mut running in mem::take(&mut self.handlers) {
            if channel.is_none_or(|channel| channel == running.channel)
                && let Some(answer) = (&mut running).now_or_never()
            {
                ready.push(answer);
            } else {
                self.handlers.push(running);
            }
        }
        ready
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.handlers.is_empty()
    }

    /// Waits for the next answer; `None` if no handler runs. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Option<HandlerAnswer> {
        self.handlers.next().await
    }
}

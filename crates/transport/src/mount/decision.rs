//! Calls mounts with a request. If a mount panics, the response is 500. The panic must be caught, because a mount runs
//! on the thread of a worker that has other connections.

use std::future::{poll_fn, ready};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::{Response, StatusCode};
use tracing::Instrument;

use crate::mount::http_mount::{HttpMount, RequestBody, ResponseBody};
use crate::mount::refusal::refuse;
use crate::mount::{Answer, Mount, Request, Upgrade};
use crate::observer::redaction::Redaction;
use crate::worker::client_log::client_span;

pub(crate) type LaterAnswer = Pin<Box<dyn Future<Output = Answer> + Send>>;

/// Calls a mount with a request.
pub(crate) fn ask(mount: &Arc<dyn Mount>, request: Request, redaction: &Redaction) -> Answer {
    let mut span = tracing::debug_span!(
        "handshake",
        peer = request.peer_addr.map(tracing::field::display),
        target = redaction.target(&request.head.uri, &request.path_params),
    );
    if span.is_disabled() {
        span = client_span(request.peer_addr.map(|peer| peer.ip()), None);
    }
    let answer = || {
        catch_unwind(AssertUnwindSafe(|| mount.handle_request(request)))
            .unwrap_or_else(|_| Answer::Respond(report_panic()))
    };
    match span.in_scope(answer) {
        Answer::Later(future) if !span.is_disabled() => Answer::Later(Box::pin(future.instrument(span))),
        answer => answer,
    }
}

/// Polls the future of an [`Answer::Later`]. If the future panics, the answer is 500.
pub(crate) fn poll_answer(future: &mut LaterAnswer, cx: &mut Context<'_>) -> Poll<Answer> {
    let poll = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(cx)));
    poll.unwrap_or_else(|_| Poll::Ready(Answer::Respond(report_panic())))
}

/// Waits until the mount has decided. Returns the accepted connection, or the response that refuses it.
pub(crate) async fn decide(mut answer: Answer) -> Result<Upgrade, Response<Bytes>> {
    loop {
        match answer {
            Answer::Respond(response) => return Err(response),
            Answer::Upgrade(upgrade) => return Ok(upgrade),
            Answer::Later(mut future) => answer = poll_fn(|cx| poll_answer(&mut future, cx)).await,
        }
    }
}

/// Calls an HTTP mount with a request. The future waits for its response.
pub(crate) fn ask_http(
    mount: &dyn HttpMount,
    request: Request,
    body: RequestBody,
) -> impl Future<Output = Response<ResponseBody>> + use<> {
    let answer = catch_unwind(AssertUnwindSafe(|| mount.handle_request(request, body)));
    let mut answer = answer.unwrap_or_else(|_| Box::pin(ready(report_panic().map(ResponseBody::new))));
    poll_fn(move |cx| {
        let poll = catch_unwind(AssertUnwindSafe(|| answer.as_mut().poll(cx)));
        poll.unwrap_or_else(|_| Poll::Ready(report_panic().map(ResponseBody::new)))
    })
}

/// Logs that a mount has panicked, and returns the response for its request.
fn report_panic() -> Response<Bytes> {
    tracing::error!("a mount panicked; its request is answered with 500");
    refuse(StatusCode::INTERNAL_SERVER_ERROR, "the server failed")
}

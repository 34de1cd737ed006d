//! Server-sent events (HTML Standard §9.2, protocol.md).
//!
//! A stream is a client of the channel protocol that runs in the server. It opens a connection in memory, sends the
//! joins and the heartbeats, and turns the messages that it gets into events. So authorization, limits, histories,
//! presence and draining work as with WebSockets.
//!
//! `worker → OneLineJson → MemoryClient → Translator → SseStream → ResponseBody`

mod answer;
mod block;
pub(crate) mod event_id;
mod head;
mod query;
mod serializer;
mod stream;
mod translator;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use tracing::Instrument as _;
use wingbeat_transport::SocketOptions;
use wingbeat_transport::hooks::{HttpAnswer, HttpMount, RequestBody, ResponseSocketId};
use wingbeat_transport::mount::Request;

use self::answer::StreamRefusal;
use self::query::SseQuery;
pub(crate) use self::serializer::OneLineJson;
use self::stream::{HEARTBEAT_INTERVAL, SseStream};
use self::translator::{Translator, Unscope};
use crate::over_http::cors::{Response, preflight};
use crate::over_http::{AcceptedHandler, Opener, WorkerRotation, accept, not_opened};
use crate::params::Params;
use crate::telemetry::{PeerIp, client_span, logged_id};

/// The name of the transport in logs and for observers.
pub(crate) const NAME: &str = "sse";

/// How long `connect` may take, as for a WebSocket by default.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A value in a request's extensions which shows that the request is for server-sent events.
#[derive(Clone, Copy)]
pub(crate) struct IsSse;

/// A socket that is mounted for server-sent events.
#[derive(Clone)]
pub(crate) struct SseMount(Arc<SseMountState>);

struct SseMountState {
    opener: Box<dyn Opener>,
    unscope: Unscope,
    workers: WorkerRotation,
}

impl SseMount {
    pub(crate) fn new(opener: Box<dyn Opener>, unscope: Unscope) -> Self {
        Self(Arc::new(SseMountState { opener, unscope, workers: WorkerRotation::default() }))
    }
}

/// Creates the options for the connections of streams from the `options` for WebSockets. A stream sends heartbeats only
/// while its client reads, so the idle timeout disconnects a client that has stopped reading.
pub(crate) fn socket_options(options: &SocketOptions) -> SocketOptions {
    options.clone().with_idle_timeout(Some(HEARTBEAT_INTERVAL * 4))
}

impl HttpMount for SseMount {
    fn handle_request(&self, request: Request, _: RequestBody) -> HttpAnswer {
        let streams = self.0.clone();
        let span = client_span(PeerIp::new(request.peer_addr), None);
        Box::pin(async move { streams.answer(&request).await }.instrument(span))
    }

    fn turn_away(&self, request: &Request, refusal: http::Response<Bytes>) -> Response {
        match self.0.check(request) {
            Ok((_, query)) => StreamRefusal::from(refusal).respond(&query.id),
            Err(response) => *response,
        }
    }
}

impl SseMountState {
    async fn answer(&self, request: &Request) -> Response {
        self.opener.note_request(request);
        let (params, query) = match self.check(request) {
            Ok(checked) => checked,
            Err(response) => return *response,
        };
        let id = query.id.clone();
        let opened = match accept(&*self.opener, request, params, CONNECT_TIMEOUT).await {
            Ok(opened) => opened,
            Err(refused) => return StreamRefusal::from(refused).respond(&id),
        };
        let socket_id = opened.handler.socket_id().map(|id| ResponseSocketId(Arc::new(logged_id(id).into())));
        let mut response = self.open(request, opened, query).await.unwrap_or_else(|refused| refused.respond(&id));
        if let Some(socket_id) = socket_id {
            response.extensions_mut().insert(socket_id);
        }
        response
    }

    /// Checks the origin and the method of a request, and reads its query. If the request opens no stream, the error is
    /// the response: a refusal, or the answer to a CORS preflight.
    fn check(&self, request: &Request) -> Result<(Params, SseQuery), Box<Response>> {
        // A browser sends no `Origin` when a page loads the URL in an `<img>` or the like. If such a request comes from
        // another origin, it is checked as `Origin: null`, like a page that hides its origin (RFC 6454 §7.3).
        let headers = &request.head.headers;
        let is_foreign = headers.get("sec-fetch-site").is_some_and(|site| site == "cross-site" || site == "same-site");
        let is_allowed = if is_foreign && !headers.contains_key(http::header::ORIGIN) {
            let mut request = request.clone();
            request.head.headers.insert(http::header::ORIGIN, http::HeaderValue::from_static("null"));
            self.opener.allows(None, &request)
        } else {
            self.opener.allows(None, request)
        };
        if !is_allowed {
            return Err(answer::failed(StatusCode::FORBIDDEN, "the origin is not allowed").into());
        }
        match &request.head.method {
            &Method::GET => {}
            &Method::OPTIONS => return Err(preflight(&request.head.headers).into()),
            other => return Err(answer::wrong_method(other).into()),
        }
        SseQuery::of(request).map_err(|error| answer::failed(StatusCode::BAD_REQUEST, &error.to_string()).into())
    }

    async fn open(
        &self,
        request: &Request,
        opened: AcceptedHandler,
        query: SseQuery,
    ) -> Result<Response, StreamRefusal> {
        // Prefer the worker that writes the HTTP response, so that a message for the client need not wake another
        // thread.
        let worker = request.worker().unwrap_or_else(|| self.workers.next(request));
        let joins = query.joins();
        let translator = Translator::new(query.topics, query.id, self.unscope);
        let mut stream = SseStream::open(request, worker, opened, &joins, translator).map_err(not_opened)?;
        stream.wait_for_joins().await?;
        Ok(answer::events(stream.into_body()))
    }
}

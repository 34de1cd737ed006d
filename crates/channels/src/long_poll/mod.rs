//! Long polling, for clients whose network blocks WebSockets (protocol.md).
//!
//! A session is a normal connection of a worker, with the same multiplexer, except that its stream is in memory. A GET
//! request waits for messages to the client, and a POST request carries messages from the client. So output limits,
//! slow clients, draining and the order of messages work as with WebSockets.
//!
//! `GET, POST → HttpMount → PollSessions::find → PollSession → MemoryClient → worker → Multiplexer`
//!
//! Binary messages are sent as base64, both in a line of a POST and in the response to a poll. The response marks them
//! as binary, as Phoenix does since 1.8.17. Unlike Phoenix, the server sends the messages of a lost response again,
//! handles a repeated POST only once, ignores empty lines, and limits the memory of each session.

mod answer;
mod batch;
mod encoder;
mod handler;
mod intake;
mod options;
mod posts;
mod raw;
mod session;
mod sessions;

use std::sync::Arc;

use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use http_body::Body as _;
use tokio::time::Instant;
use tracing::{Instrument as _, Span};
use wingbeat_transport::hooks::{BodyError, HttpAnswer, HttpMount, RequestBody, note_limit};
use wingbeat_transport::mount::{Request, refuse};

use self::answer::{PollResponse, PollStatus};
use self::batch::FrameError;
pub(crate) use self::handler::SessionHandler;
pub use self::options::LongPollOptions;
use self::posts::{Post, PostId};
pub(crate) use self::raw::RawOpener;
use self::session::{PollSession, PostPermit};
use self::sessions::{PollSessionId, PollSessions};
use crate::over_http::cors::{Response, preflight};
use crate::over_http::credentials::{CREDENTIALS, Credentials};
use crate::over_http::{Opener, accept, not_opened};
use crate::params::{Params, ParamsError, remove_pairs};
use crate::telemetry::{PeerIp, client_span};
use crate::token::Tokens;

/// The header field with the session's token, which clients send since Phoenix 1.8.10.
const TOKEN_HEADER: &str = "x-phoenix-longpoll-token";

/// The query parameter in which some clients send how many messages they have received. The prefix keeps it apart from
/// the application's own parameters.
const CURSOR: &str = "_wingbeat_cursor";

/// The query parameter with which clients that send [`CURSOR`] ask for binary messages as `{"binary": "<base64>"}`.
/// Every client gets this form, so the server only keeps the parameter from the application.
const BINARY: &str = "_wingbeat_binary";

/// The query parameter that makes a URL unique if the session's token is in [`TOKEN_HEADER`].
const NONCE: &str = "_wingbeat_nonce";

/// The query parameters that the application does not get.
const OWN_PARAMS: [&str; 4] = [CURSOR, BINARY, CREDENTIALS, NONCE];

/// A socket that is mounted for long polling.
#[derive(Clone)]
pub(crate) struct LongPollMount(Arc<PollMountState>);

struct PollMountState {
    opener: Box<dyn Opener>,
    options: LongPollOptions,
    tokens: Tokens,
    sessions: Arc<PollSessions>,
}

impl LongPollMount {
    pub(crate) fn new(opener: Box<dyn Opener>, options: LongPollOptions, tokens: Tokens) -> Self {
        let sessions = Arc::new(PollSessions::new(options.idle_timeout()));
        Self(Arc::new(PollMountState { opener, options, tokens, sessions }))
    }
}

impl HttpMount for LongPollMount {
    fn handle_request(&self, request: Request, body: RequestBody) -> HttpAnswer {
        let polling = self.0.clone();
        let span = client_span(PeerIp::new(request.peer_addr), None);
        let answer = async move {
            let credentials = Credentials::of(&request, polling.opener.check_origin());
            let response = polling.answer(request, body, &credentials).await;
            credentials.add_to(response)
        };
        Box::pin(answer.instrument(span))
    }

    fn turn_away(&self, request: &Request, refusal: http::Response<Bytes>) -> Response {
        // A browser hides the refusal from the page if the preflight before it fails.
        let is_preflight = request.head.method == Method::OPTIONS;
        let response = if is_preflight && self.0.opener.allows(self.0.options.check_origin.as_ref(), request) {
            preflight(&request.head.headers)
        } else {
            answer::refused(refusal)
        };
        Credentials::of(request, self.0.opener.check_origin()).add_to(response)
    }
}

impl PollMountState {
    async fn answer(self: Arc<Self>, request: Request, body: RequestBody, credentials: &Credentials) -> Response {
        self.opener.note_request(&request);
        let params = match Params::of(&request) {
            Ok(params) => params,
            Err(error) => {
                tracing::debug!(%error, "a query cannot be read");
                return answer::failed(StatusCode::BAD_REQUEST).map(|body| body.with_refusal(StatusCode::BAD_REQUEST));
            }
        };
        if !self.opener.allows(self.options.check_origin.as_ref(), &request) {
            return answer::refused(refuse(StatusCode::FORBIDDEN, ""));
        }
        credentials.warn_if_denied(&request);
        match request.head.method {
            Method::OPTIONS => preflight(&request.head.headers),
            Method::GET => self.poll(request, params).await,
            Method::POST => self.publish(&request, &params, body).await,
            _ => answer::failed(StatusCode::BAD_REQUEST),
        }
    }

    /// Finds the session of a request, and returns it with its token. The token is in the header field if there is one,
    /// otherwise in the query.
    fn find(&self, request: &Request, params: &Params) -> Option<(Arc<PollSession>, String)> {
        let token = request.header(TOKEN_HEADER).or_else(|| params.get("token"))?;
        let session = self.sessions.find(&self.tokens, token, self.options.max_age)?;
        // Add the socket id to the current span, which is the span of this HTTP request.
        Span::current().record("socket_id", session.name.socket_id.as_deref());
        Some((session, token.to_owned()))
    }

    async fn poll(&self, request: Request, params: Params) -> Response {
        let client_cursor = params.get(CURSOR).and_then(|cursor| cursor.parse().ok());
        let Some((session, token)) = self.find(&request, &params) else {
            return self.open(request, params).await;
        };

        let was_ending = session.intake.has_ended();
        let batch = session.poll(client_cursor, self.options.window).await;
        if session.intake.is_sent_away() {
            return answer::busy();
        }
        let is_empty = batch.numbers.is_empty();
        // A POST reports the end of a session before the worker has closed the connection. A poll in between gets the
        // same answer as a later one.
        if was_ending && is_empty && self.find(&request, &params).is_none() {
            return Box::pin(self.open(request, params)).await;
        }

        let polled = PollResponse {
            binary: client_cursor.is_some().then_some("object"),
            cursor: client_cursor.is_some().then_some(batch.numbers.end),
            messages: [],
            status: if is_empty { PollStatus::Nothing } else { PollStatus::Ok },
            token: &token,
        };
        // A client that counts its messages can repeat a poll.
        let retry_time = client_cursor.is_some().then(|| self.options.retry_time());
        if is_empty {
            session.handle_response(0, retry_time);
            return polled.respond();
        }
        let response = polled.respond_with(session.clone(), batch.numbers.clone());
        session.handle_response(response.body().size_hint().lower(), retry_time);
        if client_cursor.is_some() {
            return response;
        }
        // A client that sends no `_wingbeat_cursor` never confirms messages, so they count as received when the
        // response has been written.
        response.map(|body| body.on_taken(move || session.acknowledge(&batch)))
    }

    /// Opens a session for a client that has none.
    async fn open(&self, mut request: Request, mut params: Params) -> Response {
        // The cursor also tells Wingbeat's clients that they can send the session's token in a header.
        let cursor = params.get(CURSOR).map(|_| 0);
        if OWN_PARAMS.iter().any(|name| params.get(name).is_some()) {
            let Ok(rest) = forget(&mut request, is_ours) else { return answer::failed(StatusCode::BAD_REQUEST) };
            params = rest;
        }
        if let Some(token) = params.get("token").filter(|token| PollSessions::is_token(&self.tokens, token)) {
            let Ok(rest) = forget_token(&mut request, token) else { return answer::failed(StatusCode::BAD_REQUEST) };
            params = rest;
        }
        let id = match self.accept(&request, params).await {
            Ok(id) => id,
            Err(refusal) => return answer::refused(refusal),
        };
        let token = self.sessions.token(&self.tokens, id, self.options.max_age);
        PollResponse { binary: None, cursor, messages: [], status: PollStatus::Gone, token: &token }.respond()
    }

    async fn accept(&self, request: &Request, params: Params) -> Result<PollSessionId, http::Response<Bytes>> {
        let opened = accept(&*self.opener, request, params, self.options.window).await?;
        self.sessions.open(request, opened, self.options.position_interval()).map_err(not_opened)
    }

    /// Answers a POST.
    async fn publish(&self, request: &Request, params: &Params, body: RequestBody) -> Response {
        let Some((session, _)) = self.find(request, params) else { return answer::status(PollStatus::Gone) };
        let begun_at = Instant::now();
        // Wait for the session's earlier POSTs before reading the body. A session then has only one body in memory,
        // however many requests the client sends.
        let Some(permit) = session.post_permit(self.options.window).await else {
            return answer::status(PollStatus::Timeout);
        };
        tokio::select! {
            biased;
            response = self.post(&session, permit, &request.head.headers, body, begun_at) => response,
            never = session.keep_post_alive(self.options.window) => match never {},
        }
    }

    /// Reads the body of a POST, and passes its messages to the session.
    async fn post(
        &self,
        session: &PollSession,
        permit: PostPermit<'_>,
        headers: &HeaderMap,
        body: RequestBody,
        begun_at: Instant,
    ) -> Response {
        let body = body.with_max_pause(self.options.body_timeout).with_copy();
        let body = match body.read(self.options.max_body_bytes, self.options.max_body_time()).await {
            Ok(body) => body,
            Err(BodyError::Busy) => return answer::busy(),
            Err(error) => {
                tracing::debug!(%error, "cannot read the body of a request");
                if matches!(error, BodyError::TooLarge(_) | BodyError::TooSlow) {
                    note_limit("long_poll_body", None);
                }
                return answer::failed(StatusCode::BAD_REQUEST);
            }
        };
        // Decode all lines before sending any to the session, so that an error response means that no message of the
        // POST was handled.
        let mut lines = batch::frames(headers, &body);
        let frames = match lines.by_ref().take(options::MAX_LINES).collect::<Result<Vec<_>, _>>() {
            Ok(frames) => frames,
            Err(FrameError::Base64) => return answer::not_base64(),
            Err(FrameError::Utf8) => return answer::failed(StatusCode::BAD_REQUEST),
        };
        let post = Post { id: PostId::of(headers, &body), begun_at, frames: &frames };
        let status = session.publish(permit, &post, self.options.window).await;
        if session.intake.is_sent_away() {
            return answer::busy();
        }
        answer::status(match status {
            // The body has more than `MAX_LINES` lines, and the remaining ones are dropped.
            PollStatus::Ok if lines.next().is_some() => {
                note_limit("long_poll_lines", None);
                PollStatus::Timeout
            }
            PollStatus::Timeout => {
                note_limit("long_poll_timeout", None);
                PollStatus::Timeout
            }
            status => status,
        })
    }
}

/// Removes the token of an ended session from the query, so that the application does not get it. The application may
/// have its own parameter named `token`, which stays: clients append the session's token as a second parameter.
fn forget_token(request: &mut Request, token: &str) -> Result<Params, ParamsError> {
    forget(request, |pair| pair.strip_prefix("token=") == Some(token))
}

/// Whether the `name=value` pair is a query parameter that Wingbeat's client adds for long polling, and not one of the
/// application.
fn is_ours(pair: &str) -> bool {
    OWN_PARAMS.contains(&pair.split('=').next().unwrap_or_default())
}

/// Removes from the request's query each `name=value` pair for which `is_forgotten` returns `true`, and returns the
/// remaining parameters.
fn forget(request: &mut Request, is_forgotten: impl Fn(&str) -> bool) -> Result<Params, ParamsError> {
    remove_pairs(&mut request.head.uri, is_forgotten);
    Params::of(request)
}

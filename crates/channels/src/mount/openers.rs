//! Accepts clients of long polling and of server-sent events in the same way as WebSockets, but without an upgrade.

use std::sync::Arc;

use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderMap, Response, StatusCode};
use wingbeat_phoenix::{Payload, Serializer};
use wingbeat_transport::SocketOptions;
use wingbeat_transport::mount::Request;
use wingbeat_transport::options::CheckOrigin;

use super::subprotocols::take_header_token;
use super::{SocketMount, empty, plain_response};
use crate::error::Error;
use crate::long_poll::LongPollMount;
use crate::multiplexer::Multiplexer;
use crate::over_http::{AcceptedHandler, OpenFuture, Opener, SocketHooks};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::serializers::SerializerId;
use crate::socket::{Socket, Transport};
use crate::sse::{self, IsSse, OneLineJson, SseMount};

impl<S: Socket> SocketMount<S> {
    /// Creates the mount that serves this socket by long polling, if the options enable that.
    pub(crate) fn long_poll(&self) -> Option<LongPollMount> {
        let options = self.0.options.longpoll.clone()?;
        Some(LongPollMount::new(Box::new(self.clone()), options, self.0.endpoint.tokens().clone()))
    }

    /// Creates the mount that serves this socket by server-sent events, if the options enable them.
    pub(crate) fn sse(&self) -> Result<Option<SseMount>, Error> {
        if !self.0.options.sse {
            return Ok(None);
        }
        let serializer = self.0.serializers.intern(&(Arc::new(OneLineJson) as Arc<dyn Serializer>))?;
        let options = Arc::new(sse::socket_options(&self.0.socket_options));
        Ok(Some(SseMount::new(Box::new(SseOpener { mount: self.clone(), serializer, options }), S::unscope)))
    }

    /// Checks the rate limit, and calls `connect`. `other_token` is the auth token to use if the usual header has none.
    /// The error is `None` if `connect` has panicked.
    async fn accept(
        &self,
        mut request: Request,
        params: &Params,
        serializer: SerializerId,
        other_token: Option<String>,
    ) -> Result<Box<Multiplexer<S>>, Option<Refusal>> {
        let mounted = &self.0;
        let is_sse = request.head.extensions.get::<IsSse>().is_some();
        mounted.admit(&request, if is_sse { sse::NAME } else { Transport::LongPoll.name() })?;
        let auth_token = take_header_token(&mut request.head.headers, &mounted.options).or(other_token);
        let info = mounted.connect_info(request, params, auth_token);
        // Server-sent events count as `LongPoll`, too. The extension `IsSse` of their request tells them apart.
        match mounted.connect::<S>(Transport::LongPoll, params, serializer, &info).await {
            Some(Ok(multiplexer)) => Ok(Box::new(multiplexer)),
            Some(Err(refusal)) => Err(Some(refusal)),
            None => Err(None),
        }
    }
}

/// Accepts long-poll sessions.
impl<S: Socket> Opener for SocketMount<S> {
    fn note_request(&self, request: &Request) {
        self.0.note_request(request);
    }

    fn check_origin(&self) -> &CheckOrigin {
        &self.0.options.check_origin
    }

    fn open<'a>(&'a self, request: &'a Request, params: Params) -> OpenFuture<'a> {
        Box::pin(async move {
            let serializer = self.0.choose(params.param("vsn")).ok_or_else(|| empty(StatusCode::FORBIDDEN))?;
            let accepted = self.accept(request.clone(), &params, serializer, None).await;
            let handler = accepted.map_err(|refusal| response_to(refusal.as_ref()))?;
            let options = self.0.polled_options.clone();
            let serializer = self.0.serializers.get(serializer).clone();
            let hooks = Some(SocketHooks {
                send_positions: Multiplexer::<S>::send_positions,
                has_ended: Multiplexer::<S>::has_ended,
                is_sent_away: Multiplexer::<S>::is_sent_away,
            });
            Ok(AcceptedHandler { handler, options, hooks, serializer: Some(serializer) })
        })
    }
}

/// Accepts streams of server-sent events. If `connect` refuses a client, the refusal's payload is the body of the
/// response.
struct SseOpener<S: Socket> {
    mount: SocketMount<S>,
    serializer: SerializerId,
    options: Arc<SocketOptions>,
}

impl<S: Socket> Opener for SseOpener<S> {
    fn note_request(&self, request: &Request) {
        self.mount.note_request(request);
    }

    fn check_origin(&self) -> &CheckOrigin {
        self.mount.check_origin()
    }

    fn open<'a>(&'a self, request: &'a Request, mut params: Params) -> OpenFuture<'a> {
        Box::pin(async move {
            let mut request = request.clone();
            request.head.extensions.insert(IsSse);
            let bearer = bearer_token(&request.head.headers);
            // The header keeps a token out of access logs, even if `connect` reads only the parameter.
            if let Some(bearer) = &bearer
                && params.param("token").is_none()
            {
                params.set("token", bearer.clone());
            }
            let token = if self.mount.0.options.accepts_auth_token() { bearer } else { None };
            match self.mount.accept(request, &params, self.serializer, token).await {
                Ok(handler) => {
                    Ok(AcceptedHandler { handler, options: self.options.clone(), hooks: None, serializer: None })
                }
                Err(refusal) => {
                    let json = refusal.as_ref().and_then(Refusal::payload).and_then(Payload::as_json);
                    Err(response_to(refusal.as_ref()).map(|_| json.unwrap_or("{}").to_owned().into()))
                }
            }
        })
    }
}

/// The response to a refused client; `None` stands for a panic in `connect`. The mount's error handler is not called:
/// as in Phoenix, it is only for WebSockets.
fn response_to(refusal: Option<&Refusal>) -> Response<Bytes> {
    match refusal {
        Some(refusal) => plain_response(refusal),
        None => empty(StatusCode::INTERNAL_SERVER_ERROR),
    }
}

/// The token in `Authorization: Bearer TOKEN` (RFC 6750 §2.1).
fn bearer_token(headers: &HeaderMap) -> Option<String> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim_ascii().to_owned())
}

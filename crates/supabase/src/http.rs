//! Broadcasts through HTTP. `realtime-js` uses it before a channel has joined, and servers use it without a channel.
//! All messages of a request are checked before the first is sent.

use std::sync::Arc;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use serde_json::{Value, json};
use wingbeat_channels::hooks::{begin_broadcast, check_broker, log_failed_broadcast};
use wingbeat_channels::pubsub::BroadcastError;
use wingbeat_channels::{EndpointHandle, Params, Payload, Topic};
use wingbeat_transport::hooks::{BodyError, HttpAnswer, HttpMount, RequestBody, ResponseBody};
use wingbeat_transport::mount::Request;

use crate::batch::{self, AddressedMessage};
use crate::claims::Claims;
use crate::dialect::RealtimeState;
use crate::failure::SendFailure;
use crate::flag::flag_of;
use crate::topic::{is_private, name_of};
use crate::user_broadcast::{BROADCAST, binary_broadcast, is_json, raw_json_broadcast};

/// Answers the HTTP requests that broadcast messages.
#[derive(Clone)]
pub(crate) struct BroadcastMount {
    pub(crate) dialect: Arc<RealtimeState>,
    pub(crate) handle: EndpointHandle,
}

/// The status and the body of the response to a refused request.
type RefusedRequest = (StatusCode, Value);

impl HttpMount for BroadcastMount {
    fn handle_request(&self, request: Request, body: RequestBody) -> HttpAnswer {
        let handler = self.clone();
        Box::pin(async move {
            let (status, body) = match request.head.method {
                Method::OPTIONS => (StatusCode::NO_CONTENT, None),
                Method::POST => match handler.handle_post(&request, body).await {
                    Ok(()) => (StatusCode::ACCEPTED, None),
                    Err((status, why)) => (status, Some(why)),
                },
                _ => (StatusCode::METHOD_NOT_ALLOWED, Some(message("POST a broadcast"))),
            };
            respond(status, body.as_ref())
        })
    }
}

impl BroadcastMount {
    async fn handle_post(&self, request: &Request, body: RequestBody) -> Result<(), RefusedRequest> {
        let claims = self.bearer(&request.head.headers)?;
        self.dialect.policy.connect(&claims).await.map_err(|denied| (denied.status, message(&denied.error)))?;
        let single = SingleMessage::of(request, &self.dialect)?;
        let limits = &self.dialect.limits;
        let body = body.read(limits.max_body_bytes, limits.body_timeout).await.map_err(|error| {
            let status = match error {
                BodyError::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
                BodyError::TooSlow => StatusCode::REQUEST_TIMEOUT,
                BodyError::Busy => StatusCode::SERVICE_UNAVAILABLE,
                _ => StatusCode::BAD_REQUEST,
            };
            (status, message(&error.to_string()))
        })?;
        let messages = match single {
            Some(single) => vec![single.read(&body, limits.max_payload_bytes)?],
            None => batch::read(&body, limits)?,
        };
        let too_many = || (StatusCode::TOO_MANY_REQUESTS, message("You have exceeded your rate limit"));
        // The client's own limit is checked first, and the limit of all clients last, so that refused messages do not
        // use up the shared limit.
        if !self.dialect.allows_http_from(&claims, request.peer_addr, messages.len()) {
            return Err(too_many());
        }
        self.authorize(&claims, &messages).await?;
        if !self.dialect.allows_http(messages.len()) {
            return Err(too_many());
        }
        self.send(messages).await
    }

    /// Sends the messages in order until one fails, and waits until the broker has those that a history keeps.
    async fn send(&self, messages: Vec<AddressedMessage>) -> Result<(), RefusedRequest> {
        const INCOMPLETE: &str = "clients may have received some messages, which a retry would repeat";

        for AddressedMessage { topic, payload } in &messages {
            let checked = check_broker(&self.handle, topic, BROADCAST, payload);
            checked.map_err(|error| self.report(topic, &error, "nothing was sent"))?;
        }
        let mut unconfirmed = Vec::new();
        for AddressedMessage { topic, payload } in messages {
            match begin_broadcast(&self.handle, &topic, BROADCAST, payload, None) {
                Ok(Some(confirmation)) => unconfirmed.push((topic, confirmation)),
                Ok(None) => {}
                Err(error) => return Err(self.report(&topic, &error, INCOMPLETE)),
            }
        }
        for (topic, confirmation) in unconfirmed {
            confirmation.wait().await.map_err(|error| self.report(&topic, &error, INCOMPLETE))?;
        }
        Ok(())
    }

    /// Logs a failed broadcast, and returns the response for it.
    fn report(&self, topic: &Topic, error: &BroadcastError, outcome: &str) -> RefusedRequest {
        log_failed_broadcast(&self.handle, topic, BROADCAST, error);
        let failure = SendFailure::of(error);
        (failure.status(), message(&format!("{}: {outcome}", failure.reason())))
    }

    /// Verifies the token or API key in `Authorization`, or else in `apikey`.
    fn bearer(&self, headers: &HeaderMap) -> Result<Claims, RefusedRequest> {
        let text = |name: &str| headers.get(name)?.to_str().ok().map(str::trim).filter(|text| !text.is_empty());
        let bearer = text(AUTHORIZATION.as_str()).map(|text| match text.split_once(' ') {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim(),
            _ => "",
        });
        let token = bearer.or_else(|| text("apikey")).ok_or_else(|| unauthorized("API key is missing"))?;
        self.dialect.keys.current().verify(token).map_err(|error| unauthorized(&error.to_string()))
    }

    /// Checks the access to all topics before anything is sent. If only some messages were sent, the client could not
    /// repeat its request without duplicating them.
    async fn authorize(&self, claims: &Claims, messages: &[AddressedMessage]) -> Result<(), RefusedRequest> {
        let mut granted: Vec<&Topic> = Vec::new();
        for AddressedMessage { topic, .. } in messages {
            if granted.contains(&topic) {
                continue;
            }
            let name = name_of(topic);
            let is_granted = match is_private(topic) {
                true => self.dialect.policy.authorize(claims, name).await.broadcast_write,
                false => !self.dialect.is_private_only,
            };
            if !is_granted {
                let why = format!("You do not have permissions to write to this Channel topic: {name}");
                return Err((StatusCode::FORBIDDEN, message(&why)));
            }
            granted.push(topic);
        }
        Ok(())
    }
}

/// A message whose topic and event are in the path.
struct SingleMessage {
    topic: Topic,
    event: String,
    is_binary: bool,
}

impl SingleMessage {
    /// Reads the path and the query. Returns `None` if the path names no topic: the body is then a batch, whose
    /// messages name their topics.
    fn of(request: &Request, dialect: &RealtimeState) -> Result<Option<Self>, RefusedRequest> {
        let Some(name) = request.path_param("topic") else { return Ok(None) };
        let Some(event) = request.path_param("event") else { return Ok(None) };
        let is_binary = match request.header(CONTENT_TYPE.as_str()).map(media_type) {
            None | Some("application/json") => false,
            Some("application/octet-stream") => true,
            Some(_) => {
                let why = "Unsupported Media Type. Use application/json or application/octet-stream";
                return Err((StatusCode::UNSUPPORTED_MEDIA_TYPE, json!({ "error": why })));
            }
        };
        let params = Params::parse(request.query().unwrap_or_default()).map_err(bad_request)?;
        let is_private = params.param("private").map_or(Some(false), |private| private.as_str().and_then(flag_of));
        let is_private = is_private.ok_or_else(|| unprocessable("private", batch::INVALID))?;
        let topic = batch::address(&decode(name)?, is_private).map_err(|why| unprocessable("topic", why))?;
        let persist = params.param("persist").filter(|persist| persist.as_str() != Some("false"));
        if let Some(persist) = persist
            && !dialect.keeps(&topic)
        {
            tracing::debug!(?persist, "refused a message: storing messages (persist) is not supported");
            return Err((StatusCode::UNPROCESSABLE_ENTITY, message(crate::system::NOT_KEPT)));
        }
        Ok(Some(Self { topic, event: decode(event)?, is_binary }))
    }

    fn read(self, body: &[u8], max_bytes: usize) -> Result<AddressedMessage, RefusedRequest> {
        if body.len() > max_bytes {
            return Err(unprocessable("payload", batch::TOO_LARGE));
        }
        let payload = match self.is_binary {
            true => binary_broadcast(&self.event, body),
            false if std::str::from_utf8(body).is_ok_and(is_json) => raw_json_broadcast(&self.event, body),
            false => return Err((StatusCode::BAD_REQUEST, message("the body is not JSON"))),
        };
        let payload: Payload = payload.map_err(|error| unprocessable("event", &error.to_string()))?;
        Ok(AddressedMessage { topic: self.topic, payload })
    }
}

fn media_type(content_type: &str) -> &str {
    content_type.split(';').next().unwrap_or_default().trim()
}

/// Decodes a path segment. In a path, unlike in a query, a plus is not a space.
fn decode(segment: &str) -> Result<String, RefusedRequest> {
    let query = format!("segment={}", segment.replace('+', "%2B").replace('&', "%26"));
    let params = Params::parse(&query).map_err(bad_request)?;
    Ok(params.get("segment").unwrap_or_default().to_owned())
}

fn bad_request(error: impl std::fmt::Display) -> RefusedRequest {
    (StatusCode::BAD_REQUEST, message(&error.to_string()))
}

fn unauthorized(why: &str) -> RefusedRequest {
    (StatusCode::UNAUTHORIZED, message(why))
}

pub(crate) fn unprocessable(field: &str, why: &str) -> RefusedRequest {
    (StatusCode::UNPROCESSABLE_ENTITY, json!({ "errors": { field: [why] } }))
}

pub(crate) fn message(why: &str) -> Value {
    json!({ "message": why })
}

/// The headers that `supabase-js` sends, including those for tracing.
const ALLOWED_HEADERS: &str =
    "authorization, apikey, content-type, x-client-info, x-retry-count, traceparent, tracestate, baggage";

/// Builds a response that pages of any origin may read. This is safe because no browser adds the key by itself.
fn respond(status: StatusCode, body: Option<&Value>) -> Response<ResponseBody> {
    let bytes = body.map(|body| Bytes::from(body.to_string())).unwrap_or_default();
    let mut response = Response::new(ResponseBody::new(bytes));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    for (name, value) in [
        ("access-control-allow-origin", "*"),
        ("access-control-allow-methods", "POST"),
        ("access-control-allow-headers", ALLOWED_HEADERS),
        ("access-control-max-age", "86400"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    if body.is_some() {
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    }
    response
}

//! The HTTP API, with which other programs broadcast, remove clients, and ask about topics, presences, users and answers.
//! `docs/openapi.yaml` describes the API, and must change with it.
//!
//! The server checks the key, the method and the rate limit of a request before it reads the body. So a caller without
//! a valid key takes no memory for a body, and does not use up the rate limit of other callers.

use parking_lot::Mutex;
use wingbeat_base::LogThrottle;
use wingbeat_base::bucket::Bucket;

mod answers;
mod failure;
mod idempotency;
mod keys;
mod options;
mod pages;
mod query;
pub(crate) mod request;
mod revoking;
#[cfg(test)]
mod tests;
mod topic_info;
mod user_info;

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use failure::{ApiFailure, respond};
use http::header::CONTENT_ENCODING;
use http::{HeaderMap, Method, StatusCode};
use keys::ApiKeys;
pub use options::ApiOptions;
pub(crate) use options::KEY_VARIABLE;
use pages::PageRequest;
use query::ApiQuery;
use request::{ApiMessage, InvalidField, RevokeRequest};
pub use revoking::RevokeError;
use wingbeat_phoenix::Topic;
use wingbeat_transport::hooks::{HttpAnswer, HttpMount, RequestBody, ResponseBody, timeout};
use wingbeat_transport::mount::Request;

use crate::cluster::{AppendError, BatchMessage, ConfirmReceiver};
use crate::handle::EndpointHandle;
use crate::history::Priority;
use crate::limits::{Rate, RateLimits, rate};
use crate::pubsub::recent_calls::KeyedCall;
use crate::pubsub::{BatchAttempt, BatchError};
use crate::telemetry::{self, PeerIp};

/// How long a body may take to arrive.
const BODY_TIMEOUT: Duration = Duration::from_secs(15);

/// How long the workers, and then the broker, may take to confirm a disconnect or a kick.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

/// The time between two warnings of one kind.
const WARN_EVERY: Duration = Duration::from_secs(10);

/// All HTTP statuses with which the API can answer. The metrics count the API's calls by these statuses.
const STATUSES: &[u16] = &[200, 400, 401, 404, 405, 408, 413, 415, 422, 429, 503, 504];

const ROUTES: [(&str, ApiRoute); 10] = [
    ("broadcast", ApiRoute::Broadcast),
    ("batch", ApiRoute::Batch),
    ("disconnect", ApiRoute::Disconnect),
    ("revoke", ApiRoute::Revoke),
    ("kick", ApiRoute::Kick),
    ("presence", ApiRoute::Presence),
    ("online", ApiRoute::Online),
    ("topic", ApiRoute::Topic),
    ("user", ApiRoute::User),
    ("answers", ApiRoute::Answers),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum ApiRoute {
    Broadcast,
    Batch,
    Disconnect,
    Revoke,
    Kick,
    Presence,
    Online,
    Topic,
    User,
    Answers,
}

/// A request to the API that has been parsed and checked, with its arguments.
enum ApiCall {
    Send(Vec<BatchMessage>, Option<KeyedCall>),
    Disconnect(String),
    Revoke(RevokeRequest),
    Kick(String, String),
    List(PageRequest),
    Describe(Topic),
    DescribeUser(Topic),
    ListAnswers(Vec<String>),
}

/// Answers the requests for one route.
pub(crate) struct ApiMount {
    api: Arc<Api>,
    route: ApiRoute,
}

struct Api {
    handle: EndpointHandle,
    keys: ApiKeys,
    max_body_bytes: usize,
    rate: Option<Rate>,
    is_dry_run: bool,
    bucket: Mutex<Bucket>,
    started_at: tokio::time::Instant,
    /// Each kind of warning has its own throttle, so that a flood of requests with wrong keys cannot suppress the other
    /// warnings.
    key_warnings: LogThrottle,
    rate_warnings: LogThrottle,
    server_warnings: LogThrottle,
    pattern_warnings: LogThrottle,
}

/// Returns the mounts with their paths; none if there is no key. The error says why a key is invalid.
pub(crate) fn mounts(
    options: ApiOptions,
    handle: EndpointHandle,
    limits: &RateLimits,
) -> Result<Vec<(String, ApiMount)>, String> {
    if options.keys.is_empty() {
        tracing::info!("the HTTP API is off because it has no key; {KEY_VARIABLE} usually holds one");
        return Ok(Vec::new());
    }
    telemetry::start_api_calls(STATUSES);
    let api = Arc::new(Api {
        handle,
        keys: ApiKeys::new(&options.keys)?,
        max_body_bytes: options.max_body_bytes,
        rate: limits.api_calls,
        is_dry_run: limits.dry_run,
        bucket: Mutex::default(),
        started_at: tokio::time::Instant::now(),
        key_warnings: LogThrottle::new(WARN_EVERY),
        rate_warnings: LogThrottle::new(WARN_EVERY),
        server_warnings: LogThrottle::new(WARN_EVERY),
        pattern_warnings: LogThrottle::new(WARN_EVERY),
    });

    let mut mounts = Vec::new();
    for (name, route) in ROUTES {
        let is_enabled = match route {
            ApiRoute::Revoke => options.revocations.is_some(),
            ApiRoute::Online => options.has_online_list,
            ApiRoute::Topic => options.has_topic_info,
            ApiRoute::User => options.has_user_info,
            ApiRoute::Answers => options.has_answers,
            _ => true,
        };
        if is_enabled {
            mounts.push((format!("{}/{name}", options.path), ApiMount { api: api.clone(), route }));
        }
    }
    Ok(mounts)
}

impl HttpMount for ApiMount {
    fn handle_request(&self, mut request: Request, body: RequestBody) -> HttpAnswer {
        let api = self.api.clone();
        let route = self.route;
        Box::pin(async move {
            let response = match api.answer(route, &request, body).await {
                // hyper reads the next request into the map of the response, so one map serves the whole connection.
                Ok(json) => respond(StatusCode::OK, json, std::mem::take(&mut request.head.headers)),
                Err(failure) => {
                    api.log(&failure, &request);
                    failure.into_response()
                }
            };
            telemetry::count_api_call(response.status());
            response
        })
    }

    fn turn_away(&self, _: &Request, refusal: http::Response<Bytes>) -> http::Response<ResponseBody> {
        telemetry::count_api_call(refusal.status());
        refusal.map(ResponseBody::new)
    }

    fn serves_backend(&self) -> bool {
        true
    }
}

impl Api {
    async fn answer(&self, route: ApiRoute, request: &Request, body: RequestBody) -> Result<Bytes, ApiFailure> {
        self.keys.check(&request.head.headers).map_err(ApiFailure::unauthorized)?;
        let only_reads = matches!(route, ApiRoute::Presence | ApiRoute::Online | ApiRoute::Topic | ApiRoute::User);
        let method = if only_reads { Method::GET } else { Method::POST };
        if request.head.method != method {
            return Err(ApiFailure::wrong_method(&method));
        }
        self.admit(0)?;
        let call = self.read(route, request, body).await;
        self.admit(call.as_ref().map_or(1, ApiCall::weight))?;
        self.run(call?).await
    }

    async fn read(&self, route: ApiRoute, request: &Request, body: RequestBody) -> Result<ApiCall, ApiFailure> {
        let body = body.read(self.max_body_bytes, BODY_TIMEOUT).await?;
        // Refuse a body as compressed only if it cannot be parsed. `Content-Encoding` alone proves nothing, because a
        // proxy may have decompressed the body and kept that header field.
        ApiCall::parse(route, request, &body, self.max_body_bytes).map_err(|invalid| {
            match compression(&request.head.headers) {
                Some(coding) if invalid.field == "body" => ApiFailure::compressed(coding),
                _ => invalid.into(),
            }
        })
    }

    /// Carries out the call, and returns the body of the response. The futures of the rarer calls are boxed, so that
    /// the future of a broadcast stays small.
    async fn run(&self, call: ApiCall) -> Result<Bytes, ApiFailure> {
        match call {
            ApiCall::Send(messages, keyed) => {
                let sent = messages.len();
                self.log_broadcasts(&messages);
                if sent > 0 {
                    self.send(messages, keyed).await?;
                }
                Ok(if sent == 1 { r#"{"sent":1}"#.into() } else { format!(r#"{{"sent":{sent}}}"#).into() })
            }
            ApiCall::List(page) => Box::pin(page.list(&self.handle)).await.map(Bytes::from),
            ApiCall::Describe(topic) => {
                Box::pin(topic_info::describe(self.handle.pubsub(), &topic)).await.map(Bytes::from)
            }
            ApiCall::DescribeUser(id) => {
                Box::pin(user_info::describe(self.handle.pubsub(), &id)).await.map(Bytes::from)
            }
            ApiCall::ListAnswers(topics) => answers::list(self.handle.pubsub(), &topics).map(Bytes::from),
            ApiCall::Disconnect(id) => {
                self.handle.disconnect(&id)?;
                confirm_removal(&self.handle, &[id], &[]).await
            }
            ApiCall::Revoke(request) if request.count() == 0 => Ok("{}".into()),
            ApiCall::Revoke(request) => Box::pin(revoking::revoke(&self.handle, &request)).await,
            ApiCall::Kick(id, topic) => {
                self.warn_of_pattern(&topic);
                self.handle.kick(&id, topic.as_str())?;
                confirm_removal(&self.handle, &[id], &[topic]).await
            }
        }
    }

    fn log_broadcasts(&self, messages: &[BatchMessage]) {
        for BatchMessage { topic, event, payload } in messages {
            let bytes = payload.get().len();
            tracing::debug!(topic = topic.as_str(), event, bytes, "the HTTP API got a broadcast");
            self.warn_of_pattern(topic.as_str());
        }
    }

    /// Broadcasts the messages. If one of their topics has a history, waits until the broker has confirmed that the
    /// shared log has them.
    async fn send(&self, messages: Vec<BatchMessage>, keyed: Option<KeyedCall>) -> Result<(), ApiFailure> {
        let send = |attempt| self.handle.pubsub().begin_batch(messages, attempt, Priority::Broadcast);
        let confirmed = match keyed {
            // Send while holding the lock, so that a retry on another thread cannot send the messages a second time.
            Some(call) => self.handle.recent_calls().lock().begin(call, Instant::now(), send)?,
            None => send(BatchAttempt::default())?,
        };
        let Some(confirmed) = confirmed else { return Ok(()) };
        confirm_appended(confirmed).await?;
        if let Some(call) = keyed {
            self.handle.recent_calls().lock().handle_confirmed(call);
        }
        Ok(())
    }

    /// Counts `calls` towards the API's rate limit, and fails if the limit is exceeded. If `calls` is 0, only checks
    /// the limit.
    fn admit(&self, calls: usize) -> Result<(), ApiFailure> {
        let Some(rate) = self.rate else { return Ok(()) };
        let taken = {
            // A request is admitted if the token bucket has one token, and the bucket goes into debt for the other
            // `calls`. Otherwise a batch that is larger than the rate's burst would always be refused.
            let mut bucket = self.bucket.lock();
            let now = rate::now(self.started_at);
            let checked = bucket.check(rate.refill(), 1, now);
            if checked.is_ok() {
                bucket.charge(rate.refill(), calls, now);
            }
            checked
        };
        let Err(wait) = taken else { return Ok(()) };

        // Each request is checked twice: with 0 `calls` before its body is read, and again afterwards. A dry run
        // refuses nothing, so only the second check counts and logs an exceeded limit. Otherwise the request would be
        // counted twice.
        if calls == 0 && self.is_dry_run {
            return Ok(());
        }
        let tally = self.handle.telemetry().shared_tally();
        let count = if self.is_dry_run { &tally.would_limit } else { &tally.rate_limited };
        count.increment();
        if let Some(suppressed) = self.rate_warnings.admit() {
            tracing::warn!(%rate, is_dry_run = self.is_dry_run, suppressed, "callers of the HTTP API exceed its rate limit");
        }
        if self.is_dry_run {
            return Ok(());
        }
        Err(ApiFailure::rate_limited(&format!("callers exceed the rate limit of {rate}"), wait))
    }

    /// Warns if `topic` looks like a pattern. The call still runs, because clients can join a topic with such a name.
    fn warn_of_pattern(&self, topic: &str) {
        if request::is_pattern(topic)
            && let Some(suppressed) = self.pattern_warnings.admit()
        {
            tracing::warn!(topic, suppressed, "the HTTP API takes no patterns: the call reaches only this exact topic");
        }
    }

    fn log(&self, failure: &ApiFailure, request: &Request) {
        let warnings = match failure.status {
            StatusCode::UNAUTHORIZED => &self.key_warnings,
            status if status.is_server_error() => &self.server_warnings,
            _ => return tracing::debug!(why = ?failure.message, "the HTTP API refused a request"),
        };
        if let Some(suppressed) = warnings.admit() {
            let status = failure.status.as_u16();
            let peer = PeerIp::new(request.peer_addr).field();
            tracing::warn!(status, peer, why = failure.message, suppressed, "a call of the HTTP API failed");
        }
    }
}

impl ApiCall {
    fn parse(route: ApiRoute, request: &Request, body: &[u8], max_bytes: usize) -> Result<Self, InvalidField> {
        let query = request.query().unwrap_or_default();
        let messages = match route {
            ApiRoute::Broadcast => request::broadcast(body, max_bytes)?,
            ApiRoute::Batch => request::batch(body)?,
            ApiRoute::Disconnect => return request::disconnect(body).map(Self::Disconnect),
            ApiRoute::Revoke => return request::revoke(body).map(Self::Revoke),
            ApiRoute::Kick => return request::kick(body).map(|(id, topic)| Self::Kick(id, topic)),
            ApiRoute::Answers => return request::answers(body).map(Self::ListAnswers),
            ApiRoute::Presence => return PageRequest::parse(query, true).map(Self::List),
            ApiRoute::Online => return PageRequest::parse(query, false).map(Self::List),
            ApiRoute::Topic => return ApiQuery::parse(query)?.topic(request::check_topic).map(Self::Describe),
            ApiRoute::User => return ApiQuery::parse(query)?.name("id", request::check_name).map(Self::DescribeUser),
        };
        let convert = |ApiMessage { topic, event, payload }| BatchMessage { topic, event, payload };
        let messages: Vec<_> = messages.into_iter().map(convert).collect();
        let keyed = KeyedCall::read(&request.head.headers, &messages)?;
        Ok(Self::Send(messages, keyed))
    }

    /// How many calls this one counts as in the rate limit.
    fn weight(&self) -> usize {
        match self {
            Self::Send(messages, _) => messages.len().max(1),
            Self::Revoke(request) => request.count().max(1),
            _ => 1,
        }
    }
}

/// The compression that a request names in `Content-Encoding`. Other values are ignored, because some callers put their
/// character set into this header field.
fn compression(headers: &HeaderMap) -> Option<&'static str> {
    let field = String::from_utf8_lossy(headers.get(CONTENT_ENCODING)?.as_bytes()).to_ascii_lowercase();
    ["gzip", "deflate", "br", "zstd", "compress"].into_iter().find(|coding| field.contains(coding))
}

/// Waits until this node has carried out a disconnect, or kicks from `topics`, and until the broker has taken it.
/// Returns the body of the response.
async fn confirm_removal(handle: &EndpointHandle, ids: &[String], topics: &[String]) -> Result<Bytes, ApiFailure> {
    // The users have lost their access already, so a stuck worker is no error. But until their workers have come to
    // the removal, it would also end a new connection or join.
    let _ = Box::pin(timeout(CONFIRM_TIMEOUT, handle.pubsub().local().wait_for_workers_of(ids))).await;
    let Some(cluster) = handle.pubsub().cluster() else { return Ok("{}".into()) };
    match Box::pin(timeout(CONFIRM_TIMEOUT, cluster.confirm_sent(topics))).await {
        Ok(true) => Ok("{}".into()),
        _ => Err(ApiFailure::incomplete("the broker did not confirm the command")),
    }
}

/// Waits until the broker has confirmed that the shared log has a batch.
async fn confirm_appended(confirmed: ConfirmReceiver) -> Result<(), BatchError> {
    confirmed.await.unwrap_or(Err(AppendError::Unconfirmed)).map_err(|error| match error {
        AppendError::Unconfirmed => BatchError::Unconfirmed,
        AppendError::TooLarge(error) => error.into(),
    })
}

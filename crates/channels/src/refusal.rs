//! The refusal of a connection, a join or a message: what the client is told, and the error behind it. Only the server
//! logs that error, because it may reveal how the server works.

use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use http::header::RETRY_AFTER;
use http::{HeaderValue, Response, StatusCode};
use serde_json::json;
use wingbeat_base::{Sentence, warn_throttled};
use wingbeat_phoenix::hooks::explain;
use wingbeat_phoenix::{IntoPayload, Payload, PayloadError};

use crate::token::TokenError;

/// The reason for rejecting a connection or a join.
///
/// ```
/// # use wingbeat_channels::*;
/// fn check_name(params: &Params) -> Result<&str, Refusal> {
///     params.get("name").ok_or_else(|| Refusal::reason("name required"))
/// }
///
/// let refusal = check_name(&Params::default()).unwrap_err();
/// assert_eq!(refusal.status(), 403);
/// assert_eq!(refusal.payload().and_then(Payload::as_json), Some(r#"{"reason":"name required"}"#));
/// ```
///
/// When a join is rejected, the client receives the payload. When a connection is rejected, the client receives the
/// [`status`](Self::status) without a body, unless the mount has an [error
/// handler](crate::MountOptions::with_error_handler).
///
/// `Refusal` implements [`Error`]. If you create one from another error with [`internal`](Self::internal), that error
/// becomes its [`source`](Error::source). The server logs the source, but never sends it to the client.
#[derive(Clone, Debug, Default)]
pub struct Refusal {
    payload: Option<Payload>,
    kind: RefusalKind,
    retry_after: Option<Duration>,
    /// The error from which the refusal was created. The `Box` makes this a thin pointer. With a larger refusal, clippy
    /// would warn of an application's tests that return `testing::Refused`.
    source: Option<Arc<Box<dyn Error + Send + Sync>>>,
    user: Option<Arc<RefusedUser>>,
}

/// What only the log learns about the user whom a refusal concerns. A thin pointer to it keeps the refusal small.
#[derive(Debug)]
struct RefusedUser {
    id: Box<str>,
    /// The real reason, if the client gets a vaguer one.
    cause: Option<String>,
}

/// Determines the HTTP status of a refused connection.
#[derive(Clone, Copy, Debug, Default)]
enum RefusalKind {
    #[default]
    Forbidden,
    Revoked,
    Unauthorized,
    RateLimited,
    Internal,
    Unavailable,
}

impl Refusal {
    /// Rejects the client without a payload.
    pub fn plain() -> Self {
        Self::default()
    }

    /// Rejects the client with the payload `{"reason": reason}`. A rejected connection receives 403.
    pub fn reason(reason: impl fmt::Display) -> Self {
        Self::of_text(&reason)
    }

    fn of_text(reason: &dyn fmt::Display) -> Self {
        Self::with(json!({ "reason": reason.to_string() }))
    }

    /// Tells the client that another token may help.
    fn stale_token(reason: &dyn fmt::Display) -> Self {
        Self::with(json!({ "reason": reason.to_string(), "stale": "token" }))
    }

    /// The refusal of a token that a revocation covers.
    pub(crate) fn revoked() -> Self {
        Self { kind: RefusalKind::Revoked, ..Self::stale_token(&"token is revoked") }
    }

    /// Rejects the client with a custom payload, usually an object with a `reason` field.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// let refusal = Refusal::with(json!({ "reason": "full", "max_players": 4 }));
    /// assert_eq!(refusal.as_reason().as_deref(), Some("full"));
    /// ```
    ///
    /// If the payload can't be serialized, the server logs an error and rejects the client without a payload.
    pub fn with(payload: impl IntoPayload) -> Self {
        let payload = payload.into_payload();
        if let Err(error) = &payload {
            tracing::error!(error = error.to_string(), "a refusal's payload cannot be serialized");
        }
        Self { payload: payload.ok(), ..Self::default() }
    }

    /// Like [`reason`](Self::reason), but a rejected connection receives 401 instead of 403.
    ///
    /// Use this for a client that hasn't proved who it is.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// assert_eq!(Refusal::unauthorized("log in first").status(), 401);
    /// ```
    pub fn unauthorized(reason: impl fmt::Display) -> Self {
        Self { kind: RefusalKind::Unauthorized, ..Self::reason(reason) }
    }

    /// Rejects the client with the payload `{"reason": "rate_limited", "retry_after_ms": ..}`.
    ///
    /// A rejected connection receives 429 with a `Retry-After` header.
    pub fn rate_limited(retry_after: Duration) -> Self {
        Self { kind: RefusalKind::RateLimited, ..Self::reason("rate_limited") }.with_retry_after(retry_after)
    }

    /// Rejects the client because of an error that it must not see, such as a database failure.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// let refusal = Refusal::internal(std::io::Error::other("the disk is full"));
    /// assert_eq!(refusal.as_reason().as_deref(), Some("internal error"));
    /// assert_eq!(refusal.status(), 500);
    /// ```
    ///
    /// The server logs `error`. The payload is only `{"reason": "internal error"}`, and a rejected connection receives
    /// 500.
    pub fn internal(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self { kind: RefusalKind::Internal, source: Some(Arc::new(error.into())), ..Self::reason("internal error") }
    }

    /// Like [`reason`](Self::reason), but a rejected connection receives 503.
    ///
    /// Use this if you can't check the client's credentials right now, and it should try again later.
    pub fn unavailable(reason: impl fmt::Display) -> Self {
        Self { kind: RefusalKind::Unavailable, ..Self::reason(reason) }
    }

    /// As [`reason`](Self::reason), but a refused connection gets the status 429.
    pub(crate) fn too_many(reason: impl fmt::Display) -> Self {
        Self { kind: RefusalKind::RateLimited, ..Self::reason(reason) }
    }

    /// Sets how long the client should wait before it retries.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use serde_json::json;
    /// # use wingbeat_channels::*;
    /// let refusal = Refusal::unavailable("maintenance").with_retry_after(Duration::from_secs(30));
    /// let payload: serde_json::Value = refusal.payload().unwrap().parse()?;
    /// assert_eq!(payload, json!({ "reason": "maintenance", "retry_after_ms": 30_000 }));
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// A rejected connection receives the delay in a `Retry-After` header. The delay is also added to the payload as
    /// `retry_after_ms`, unless the payload is bytes or a JSON value other than an object.
    #[must_use]
    pub fn with_retry_after(mut self, retry_after: Duration) -> Self {
        self.retry_after = Some(retry_after);
        let object = match &self.payload {
            Some(payload) => payload.parse(),
            None => Ok(serde_json::Map::new()),
        };
        if let Ok(mut object) = object {
            object.insert("retry_after_ms".into(), to_millis(retry_after).into());
            self.payload = object.into_payload().ok();
        }
        self
    }

    /// Returns whether [`check_revocation`](crate::EndpointHandle::check_revocation) rejected the token because it was
    /// revoked, for example after a logout.
    ///
    /// Returns `false` if that method rejected the token for another reason.
    pub fn is_revoked(&self) -> bool {
        matches!(self.kind, RefusalKind::Revoked)
    }

    /// Returns how long the client should wait before it retries, if a delay was set.
    pub fn retry_after(&self) -> Option<Duration> {
        self.retry_after
    }

    /// Identifies the rejected user in the log, as [`Socket::id`](crate::Socket::id) does for an accepted one.
    ///
    /// The ID isn't sent to the client. Use this in `connect`, and only for credentials that you've verified, such as a
    /// banned user's signed token. Otherwise, anyone could create log lines in that user's name.
    #[must_use]
    pub fn with_socket_id(self, id: &str) -> Self {
        self.with_user(id, None)
    }

    pub(crate) fn with_user(self, id: &str, cause: Option<String>) -> Self {
        Self { user: Some(Arc::new(RefusedUser { id: id.into(), cause })), ..self }
    }

    /// The reason for the log, which has yet to be searched for secrets.
    pub(crate) fn logged_reason(&self) -> Option<String> {
        self.user.as_ref().and_then(|user| user.cause.clone()).or_else(|| self.as_reason())
    }

    pub(crate) fn socket_id(&self) -> Option<&str> {
        self.user.as_deref().map(|user| &*user.id)
    }

    /// The reason, if it is the fixed text of a [`TokenError`].
    pub(crate) fn token_error(&self) -> Option<String> {
        let errors = [TokenError::Missing, TokenError::Invalid, TokenError::Expired];
        self.as_reason().filter(|reason| errors.iter().any(|error| error.to_string() == *reason))
    }

    /// Returns the HTTP status that a rejected connection receives if the mount has no error handler.
    ///
    /// The status is 401 for [`unauthorized`](Self::unauthorized), 429 for [`rate_limited`](Self::rate_limited), 500
    /// for [`internal`](Self::internal), 503 for [`unavailable`](Self::unavailable), and 403 otherwise.
    pub fn status(&self) -> StatusCode {
        match self.kind {
            RefusalKind::Forbidden | RefusalKind::Revoked => StatusCode::FORBIDDEN,
            RefusalKind::Unauthorized => StatusCode::UNAUTHORIZED,
            RefusalKind::RateLimited => StatusCode::TOO_MANY_REQUESTS,
            RefusalKind::Internal => StatusCode::INTERNAL_SERVER_ERROR,
            RefusalKind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    /// Adds `Retry-After` to a response, in seconds, rounded up. A response that already has this field keeps its
    /// value.
    pub(crate) fn add_retry_after<B>(&self, response: &mut Response<B>) {
        let Some(retry_after) = self.retry_after else { return };
        let seconds = retry_after.as_secs() + u64::from(retry_after.subsec_nanos() > 0);
        response.headers_mut().entry(RETRY_AFTER).or_insert(HeaderValue::from(seconds));
    }

    /// Returns the payload that the client receives when its join is rejected, or `None` for [`plain`](Self::plain).
    pub fn payload(&self) -> Option<&Payload> {
        self.payload.as_ref()
    }

    /// If this refusal was made from a [`PayloadError`], adds the name of the invalid field and serde's message to the
    /// payload that the client gets.
    pub(crate) fn explained(self) -> Self {
        if matches!(self.kind, RefusalKind::Internal) {
            return self;
        }
        let error = self.source.as_ref().and_then(|source| source.downcast_ref::<PayloadError>());
        match error {
            Some(error) => Self { payload: explain(error).into_payload().ok(), ..self },
            None => self,
        }
    }

    /// Logs the internal error behind this refusal, if there is one. `what` is the callback that has failed, and `of`
    /// is the type that it belongs to.
    pub(crate) fn log(&self, what: &'static str, of: &'static str, topic: Option<&str>) {
        let Some(source) = &self.source else { return };
        let error = match source.downcast_ref::<PayloadError>() {
            Some(error) => error.outline(),
            None => Sentence(&***source).to_string(),
        };
        match self.kind {
            RefusalKind::Internal => {
                tracing::error!(of, topic, error, "{what} failed; the client receives \"internal error\"");
            }
            _ => warn_throttled!(of, topic, error, "{what}: the client sent a payload of the wrong shape"),
        }
    }

    /// Returns the payload's `reason` field, or `None` if that field is missing or isn't a string.
    pub fn as_reason(&self) -> Option<String> {
        #[derive(serde::Deserialize)]
        struct WithReason {
            reason: String,
        }
        self.payload.as_ref()?.parse::<WithReason>().ok().map(|with| with.reason)
    }
}

/// Converts to milliseconds, rounded up, so that a client that waits this long is accepted.
pub(crate) fn to_millis(retry_after: Duration) -> u64 {
    u64::try_from(retry_after.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_reason().as_deref().unwrap_or("refused"))
    }
}

impl From<TokenError> for Refusal {
    fn from(error: TokenError) -> Self {
        Self::stale_token(&error)
    }
}

impl Error for Refusal {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.source.as_ref().map(|source| &***source as &(dyn Error + 'static))
    }
}

/// The client has sent an invalid payload. It gets the reason `invalid payload` without details, which may reveal how
/// the server works. The server logs which field is wrong. To send the details to the client, see
/// [`MountOptions::with_payload_errors`](crate::MountOptions::with_payload_errors).
impl From<PayloadError> for Refusal {
    fn from(error: PayloadError) -> Self {
        Self { source: Some(Arc::new(Box::new(error))), ..Self::reason("invalid payload") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals() {
        let minute = Duration::from_secs(60);
        for (refusal, payload, reason, status) in [
            (Refusal::plain(), None, None, 403),
            (Refusal::reason("no"), Some(r#"{"reason":"no"}"#), Some("no"), 403),
            (Refusal::unauthorized("who?"), Some(r#"{"reason":"who?"}"#), Some("who?"), 401),
            (Refusal::unavailable("later"), Some(r#"{"reason":"later"}"#), Some("later"), 503),
            (Refusal::with(json!({ "code": 5 })), Some(r#"{"code":5}"#), None, 403),
            (Refusal::with(json!([5])).with_retry_after(minute), Some("[5]"), None, 403),
            (Refusal::plain().with_retry_after(minute), Some(r#"{"retry_after_ms":60000}"#), None, 403),
            (
                Refusal::rate_limited(Duration::from_millis(1500)),
                Some(r#"{"reason":"rate_limited","retry_after_ms":1500}"#),
                Some("rate_limited"),
                429,
            ),
        ] {
            assert_eq!(refusal.payload().and_then(Payload::as_json), payload);
            assert_eq!(refusal.as_reason().as_deref(), reason);
            assert_eq!(refusal.status(), status);
        }
    }

    #[test]
    fn any_error_becomes_a_refusal_and_the_client_is_told_only_what_it_may_know() {
        let parse = |json: &str| Payload::json(&json).and_then(|payload| payload.parse::<u8>()).unwrap_err();
        type Any = Box<dyn Error + Send + Sync>;
        let cases: [(Any, &str, u16, Option<&str>); 5] = [
            (Refusal::unauthorized("who?").into(), "who?", 401, None),
            (TokenError::Expired.into(), &TokenError::Expired.to_string(), 403, None),
            (
                parse("x").into(),
                "invalid payload",
                403,
                Some("invalid type: string \"x\", expected u8 at line 1 column 3"),
            ),
            (std::io::Error::other("no disk").into(), "internal error", 500, Some("no disk")),
            ("no disk".into(), "internal error", 500, Some("no disk")),
        ];
        for (error, reason, status, source) in cases {
            let refusal = Refusal::from(error);
            assert_eq!((refusal.to_string().as_str(), refusal.status().as_u16()), (reason, status));
            assert_eq!(refusal.source().map(ToString::to_string).as_deref(), source);
        }
    }

    #[test]
    fn only_a_revocation_counts_as_revoked() {
        let revoked = Refusal::revoked().with_socket_id("users:7");
        assert_eq!(
            revoked.payload().and_then(Payload::as_json),
            Some(r#"{"reason":"token is revoked","stale":"token"}"#)
        );
        assert_eq!(revoked.status(), 403);
        assert!(revoked.with_retry_after(Duration::from_secs(1)).is_revoked());
        for other in
            [Refusal::reason("token is revoked"), TokenError::Expired.into(), Refusal::unavailable("not ready")]
        {
            assert!(!other.is_revoked(), "{other}");
        }
    }

    #[test]
    fn retry_after_in_whole_milliseconds() {
        for (nanos, expected) in [(0, 0), (1, 1), (999_999, 1), (1_000_000, 1), (1_000_001, 2)] {
            let refusal = Refusal::rate_limited(Duration::from_nanos(nanos));
            let payload = format!(r#"{{"reason":"rate_limited","retry_after_ms":{expected}}}"#);
            assert_eq!(refusal.payload().and_then(Payload::as_json), Some(&*payload), "{nanos}");
        }
    }

    #[test]
    fn retry_after_in_whole_seconds() {
        for (millis, expected) in [(0, "0"), (1, "1"), (1000, "1"), (1500, "2")] {
            let mut response = Response::new(());
            Refusal::rate_limited(Duration::from_millis(millis)).add_retry_after(&mut response);
            assert_eq!(response.headers()[RETRY_AFTER], expected);
            Refusal::rate_limited(Duration::from_secs(9)).add_retry_after(&mut response);
            assert_eq!(response.headers()[RETRY_AFTER], expected, "what is there stays");
        }
    }
}

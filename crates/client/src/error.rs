//! Errors of connecting and sending.

use std::fmt;
use std::io::{self, ErrorKind};
use std::num::IntErrorKind;
use std::time::Duration;

use bytes::Bytes;
use http::header::{DATE, LOCATION, RETRY_AFTER};
use http::{Response, StatusCode};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc2822;
use wingbeat_websocket::handshake::{InvalidRequest, InvalidUri, ResponseError};
use wingbeat_websocket::hooks::redact;

use crate::callback::{End, Reason};
use crate::connection::RequestError;
use crate::dial::is_tls_transient;

wingbeat_base::debug_as_sentence!(ConnectError, ProxyRefusal, ClientSendError);

/// Why connecting failed. [`is_transient`](Self::is_transient) says whether another attempt can help.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The URL is not a WebSocket address (RFC 6455 §3). Nothing was sent.
    #[error(transparent)]
    Uri(#[from] InvalidUri),
    /// The options contain a value that isn't allowed in a request (RFC 6455 §4.1). Nothing was sent.
    #[error(transparent)]
    Request(#[from] InvalidRequest),
    /// A step took longer than its timeout.
    #[error("{step} took longer than {limit:?}")]
    TimedOut {
        /// The step.
        step: Step,
        /// The timeout of this step.
        limit: Duration,
    },
    /// The operating system or TLS reported an error. `UnexpectedEof` means that the server closed the connection.
    #[error("{step}: {}", wingbeat_tls::explain(source))]
    Io {
        /// The step that failed.
        step: Step,
        /// The reported error.
        source: io::Error,
    },
    /// A proxy rejected the connection.
    #[error("the proxy {proxy} refused the connection: {reason}")]
    Proxy {
        /// The host and port of the proxy.
        proxy: String,
        /// The reason that the proxy gave.
        reason: ProxyRefusal,
    },
    /// The server answered with an ordinary HTTP response instead of a WebSocket (RFC 6455 §4.1). The body is limited
    /// to 64 KiB, and includes only what arrived before the handshake timeout.
    #[error("the server answered {}{}", .0.status(), redirected(.0))]
    Refused(Box<Response<Bytes>>),
    /// The server accepted the WebSocket, but its response violates the protocol (RFC 6455 §4.1).
    #[error(transparent)]
    Response(#[from] ResponseError),
    /// The request could not be sent on a [`Connection`](crate::connection::Connection), or got no response.
    #[error(transparent)]
    Stream(#[from] RequestError),
    /// The function that provides a [`PersistentWebSocket`](crate::PersistentWebSocket)'s URL failed or timed out.
    /// Nothing was sent.
    #[error("the function for the target failed: {0}")]
    Target(#[source] Box<dyn std::error::Error + Send + Sync>),
}

impl ConnectError {
    /// Returns the HTTP status, if the server [rejected the WebSocket](Self::Refused).
    #[must_use]
    pub fn status(&self) -> Option<StatusCode> {
        match self {
            Self::Refused(response) => Some(response.status()),
            _ => None,
        }
    }

    /// Returns the `Location` header, if the server answered with a redirect (RFC 9110 §10.2.2). Clients do not follow
    /// redirects: another server would receive the headers and credentials that are meant for this one.
    #[must_use]
    pub fn location(&self) -> Option<&str> {
        match self {
            Self::Refused(response) => location(response),
            _ => None,
        }
    }

    /// Returns whether another attempt can succeed without a change on this side.
    ///
    /// These errors are permanent:
    ///
    /// - an invalid URL or request
    /// - a rejection by the server or a proxy with 301, 308, 501, 505, 510, 511 or a 4xx other than 408, 425 and 429
    /// - a certificate that is not trusted
    ///
    /// A response with [`Retry-After`](Self::retry_after) is always transient.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Uri(_) | Self::Request(_) => false,
            Self::Refused(response) => is_transient_status(response.status()) || self.retry_after().is_some(),
            Self::Proxy { reason, .. } => reason.is_transient(),
            Self::Stream(error) => error.is_transient(),
            Self::Io { source, .. } if matches!(source.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => {
                false
            }
            Self::Io { step: Step::Tls, source } => is_tls_transient(source),
            Self::TimedOut { .. } | Self::Io { .. } | Self::Response(_) | Self::Target(_) => true,
        }
    }

    /// Returns how long to wait before the next attempt, from the `Retry-After` header of a rejection (RFC 9110
    /// §10.2.3). The result is capped at one day.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        let Self::Refused(response) = self else { return None };
        // In a redirect, `Retry-After` applies to the request for the new URL, and not to a retry of this request.
        if response.status().is_redirection() {
            return None;
        }
        let value = response.headers().get(RETRY_AFTER)?.to_str().ok()?.trim();
        let date = |text: &str| OffsetDateTime::parse(text, &Rfc2822).ok();
        let wait = match value.parse::<u64>() {
            Ok(seconds) => Duration::from_secs(seconds),
            Err(error) if *error.kind() == IntErrorKind::PosOverflow => MAX_RETRY_AFTER,
            Err(_) => {
                // Measure a date in `Retry-After` from the response's `Date` header, because the clock of this machine
                // may differ from the server's.
                let now = response.headers().get(DATE).and_then(|now| date(now.to_str().ok()?));
                (date(value)? - now.unwrap_or_else(OffsetDateTime::now_utc)).try_into().unwrap_or_default()
            }
        };
        Some(wait.min(MAX_RETRY_AFTER))
    }
}

/// The longest delay that `Retry-After` can ask for.
const MAX_RETRY_AFTER: Duration = Duration::from_hours(24);

pub(crate) fn location<T>(response: &Response<T>) -> Option<&str> {
    if !response.status().is_redirection() {
        return None;
    }
    response.headers().get(LOCATION)?.to_str().ok()
}

fn redirected<T>(response: &Response<T>) -> String {
    location(response).map(|location| format!(" and redirects to {}", redact::url(location))).unwrap_or_default()
}

/// Whether the server may answer the same request differently later.
fn is_transient_status(status: StatusCode) -> bool {
    match status.as_u16() {
        408 | 425 | 429 => true,
        301 | 308 | 400..=499 | 501 | 505 | 510 | 511 => false,
        _ => true,
    }
}

/// Why a proxy rejected a connection.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum ProxyRefusal {
    /// The proxy answered CONNECT with this status, which is not 2xx. 407 means that the credentials are missing or
    /// wrong.
    #[error("it answered {0}{meaning}", meaning = meaning_of_proxy_status(*.0))]
    Status(StatusCode),
    /// The response is not a valid answer to CONNECT.
    #[error("{0}")]
    Malformed(&'static str),
    /// A SOCKS5 error, for example wrong credentials (RFC 1928, RFC 1929).
    #[error(transparent)]
    Socks(#[from] tokio_socks::Error),
}

/// What a proxy probably means by its answer to CONNECT, to append to the status.
fn meaning_of_proxy_status(status: StatusCode) -> &'static str {
    match status.as_u16() {
        401 | 407 => "; it needs a valid user and password in its URL, and must accept Basic authentication",
        403 => "; its rules probably forbid this host, or CONNECT to this port",
        400 | 404 | 405 | 501 => "; it is probably no proxy, or does not support CONNECT",
        500 | 502..=504 => "; it probably cannot reach this host",
        _ => "",
    }
}

impl ProxyRefusal {
    fn is_transient(&self) -> bool {
        use tokio_socks::Error as Socks;
        match self {
            Self::Status(status) => is_transient_status(*status),
            Self::Malformed(_) => true,
            Self::Socks(error) => matches!(
                error,
                Socks::Io(_)
                    | Socks::ProxyServerUnreachable
                    | Socks::GeneralSocksServerFailure
                    | Socks::NetworkUnreachable
                    | Socks::HostUnreachable
                    | Socks::ConnectionRefused
                    | Socks::TtlExpired
            ),
        }
    }
}

/// The steps of connecting, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Step {
    /// The DNS lookup.
    Lookup,
    /// Connecting the TCP or Unix socket.
    Connect,
    /// Asking a proxy to connect to the server or to the next proxy.
    Proxy,
    /// The TLS handshake.
    Tls,
    /// The opening handshake (RFC 6455 §4).
    Handshake,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lookup => "looking up the host",
            Self::Connect => "connecting",
            Self::Proxy => "asking the proxy",
            Self::Tls => "the TLS handshake",
            Self::Handshake => "the opening handshake",
        })
    }
}

/// Why a message was not sent.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ClientSendError {
    /// The connection is closed or closing. Nothing was sent.
    #[error("the connection is closed")]
    Closed,
    /// The connection ended before the whole message was written. The server may have received it.
    #[error("the connection ended while the message was being sent")]
    Lost,
    /// A [callback client](crate::callback) or a [`PersistentWebSocket`](crate::PersistentWebSocket) is connecting or
    /// logging in, and nothing has failed. Nothing was sent.
    #[error("there is no connection yet")]
    Opening,
    /// A callback client or a `PersistentWebSocket` is reconnecting after this failure. Nothing was sent.
    #[error("there is no connection: {0}")]
    Disconnected(Box<Reason>),
    /// A callback client has given up, or one of its callbacks has panicked. Nothing was sent.
    #[error("the client has ended: {0}")]
    Ended(Box<End>),
    /// A callback waited for its own client to send a message. This would deadlock, because the client can send only
    /// after the callback returns.
    #[error("a callback cannot wait for its own client to send: send with the context of the callback")]
    CallingSelf,
    /// The output buffer or the queue of info messages is full. Wait until some of it is written. If a callback client
    /// has no connection, [`Handle::outage`](crate::callback::Handle::outage) says why.
    #[error("the output buffer is full")]
    Full,
    /// A Ping or Pong carries at most 125 bytes (RFC 6455 §5.5).
    #[error("a control frame carries at most 125 bytes")]
    ControlTooLong,
}

impl From<wingbeat_websocket::SendError> for ClientSendError {
    fn from(error: wingbeat_websocket::SendError) -> Self {
        match error {
            wingbeat_websocket::SendError::ControlTooLong => Self::ControlTooLong,
            _ => Self::Closed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(status: u16, headers: &[(&'static str, &str)]) -> ConnectError {
        let mut response = Response::builder().status(status);
        for (name, value) in headers {
            response = response.header(*name, *value);
        }
        ConnectError::Refused(Box::new(response.body(Bytes::new()).unwrap()))
    }

    #[test]
    fn errors_that_another_attempt_can_fix_are_transient() {
        for (status, is_transient) in [
            (200, true),
            (301, false),
            (302, true),
            (308, false),
            (401, false),
            (403, false),
            (408, true),
            (425, true),
            (429, true),
            (500, true),
            (501, false),
            (503, true),
            (505, false),
        ] {
            assert_eq!(refused(status, &[]).is_transient(), is_transient, "{status}");
            let reason = ProxyRefusal::Status(StatusCode::from_u16(status).unwrap());
            let by_proxy = ConnectError::Proxy { proxy: "proxy:80".to_owned(), reason };
            assert_eq!(by_proxy.is_transient(), is_transient, "{status} of a proxy");
        }
        let by_proxy = |reason: tokio_socks::Error| ConnectError::Proxy { proxy: String::new(), reason: reason.into() };
        assert!(!by_proxy(tokio_socks::Error::PasswordAuthFailure(1)).is_transient());
        assert!(by_proxy(tokio_socks::Error::HostUnreachable).is_transient());
    }

    #[test]
    fn retry_after_gives_the_delay() {
        let seconds = Duration::from_secs;
        for (status, value, expected) in [
            (503, "120", Some(seconds(120))),
            (429, " 7 ", Some(seconds(7))),
            (403, "7", Some(seconds(7))),
            (503, "99999999999", Some(MAX_RETRY_AFTER)),
            (503, "Wed, 21 Oct 2015 07:28:00 GMT", Some(Duration::ZERO)),
            (503, "Fri, 31 Dec 9999 23:59:59 GMT", Some(MAX_RETRY_AFTER)),
            (503, "99999999999999999999999", Some(MAX_RETRY_AFTER)),
            (503, "soon", None),
            (301, "7", None),
        ] {
            let error = refused(status, &[("retry-after", value)]);
            assert_eq!(error.retry_after(), expected, "{status} {value}");
            assert_eq!(error.is_transient(), status != 301, "{status} {value}");
        }
        assert_eq!(refused(503, &[]).retry_after(), None);
        let dated = [("date", "Wed, 21 Oct 2015 07:27:00 GMT"), ("retry-after", "Wed, 21 Oct 2015 07:28:00 GMT")];
        assert_eq!(refused(503, &dated).retry_after(), Some(seconds(60)));
    }

    #[test]
    fn a_redirect_has_a_location() {
        let error = refused(302, &[("location", "wss://other.example/chat")]);
        assert_eq!(error.to_string(), "the server answered 302 Found and redirects to wss://other.example/chat");
        assert_eq!(error.location(), Some("wss://other.example/chat"));
        assert_eq!(refused(201, &[("location", "/new")]).location(), None);
    }
    /// A `main` that returns a `ConnectError` prints the error with `Debug`, so that text must be readable.
    #[test]
    fn debug_prints_a_sentence_with_the_causes() {
        let source = io::Error::new(ErrorKind::ConnectionRefused, "127.0.0.1:9: connection refused");
        let connect = || io::Error::new(source.kind(), source.to_string());
        let failed = ConnectError::Io { step: Step::Connect, source: connect() };
        assert_eq!(format!("{failed:?}"), "connecting: 127.0.0.1:9: connection refused");
        assert_eq!(format!("{:?}", ClientSendError::Closed), "the connection is closed");
        let lost = RequestError::Lost("reset".to_owned());
        assert_eq!(format!("{:?}", ConnectError::from(lost)), "the connection was lost: reset");
        let end = crate::callback::End::Stopped(crate::callback::Reason::Failed(std::sync::Arc::new(failed)));
        assert_eq!(format!("{end:?}"), "connecting: 127.0.0.1:9: connection refused");

        #[derive(thiserror::Error)]
        #[error("no chat today")]
        struct Outer(#[source] io::Error);
        wingbeat_base::debug_as_sentence!(Outer);
        assert_eq!(format!("{:?}", Outer(connect())), "no chat today: 127.0.0.1:9: connection refused");
    }
}

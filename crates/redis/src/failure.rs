//! Says what a server has answered to an attempt to connect, and what that probably means.

use std::error::Error;
use std::io;
use std::sync::Arc;

use redis::{ErrorKind, RedisError};

use crate::first_answer::FirstAnswer;
use crate::stream::Route;

/// How far an attempt to connect has come.
pub(crate) enum DialStep {
    Connect,
    Handshake,
    Login(FirstAnswer),
}

/// The cause of an IO error that lasts until somebody changes a setting.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Mismatch(String);

/// Whether [`explain`] has found that the two sides disagree on TLS or on the protocol.
pub(crate) fn is_mismatch(error: &RedisError) -> bool {
    io_error(error).and_then(io::Error::get_ref).is_some_and(<dyn Error + Send + Sync>::is::<Mismatch>)
}

/// Adds the probable cause to the error of an attempt that has ended at `step`.
pub(crate) fn explain(error: RedisError, route: &Route<'_>, step: &DialStep) -> RedisError {
    if let Some(code @ ("WRONGPASS" | "NOAUTH")) = error.code() {
        // The server that refuses need not be the one in the URL.
        let detail = error.detail().unwrap_or_default();
        let answer = format!("{route} answers {code} {detail} (check the user and the password)");
        return (ErrorKind::AuthenticationFailed, "the login is refused", answer).into();
    }
    if error.kind() == ErrorKind::Parse
        && let DialStep::Login(answer) = step
        && let Some(answer) = answer.bytes()
    {
        return mismatch(about_answer(answer));
    }
    let Some(cause) = io_error(&error) else { return error };
    if wingbeat_tls::cause(cause).is_some() {
        return mismatch(wingbeat_tls::explain(cause));
    }
    match about_silence(cause.kind(), route, step) {
        Some(advice) => io::Error::new(cause.kind(), format!("{cause}: {advice}")).into(),
        None => error,
    }
}

/// Describes an answer that is not in the protocol of Redis.
fn about_answer(answer: &[u8]) -> String {
    // RFC 8446, §5.1: the record of an alert.
    if answer.starts_with(&[21, 3]) {
        return "the server answers in TLS: begin the URL with rediss://".to_owned();
    }
    let line = answer.split(|byte| b"\r\n".contains(byte)).next().unwrap_or_default();
    format!("expected an answer of Redis, got \"{}\": the port may belong to another service", line.escape_ascii())
}

/// The advice for a server that has accepted the connection, but then ends it or lets it time out without an answer.
fn about_silence(kind: io::ErrorKind, route: &Route<'_>, step: &DialStep) -> Option<&'static str> {
    Some(match step {
        DialStep::Connect => return None,
        DialStep::Handshake => {
            "the server has not finished the TLS handshake; if this is a port without TLS, use the server's tls-port, \
             or begin the URL with redis://"
        }
        DialStep::Login(answer) if answer.bytes().is_some() => return None,
        DialStep::Login(_) if kind == io::ErrorKind::TimedOut => {
            "the server has accepted the connection, but is silent; it may be overloaded, or not be Redis"
        }
        DialStep::Login(_) if matches!(route, Route::Tcp { tls: None, .. }) => {
            "the server has closed the connection without an answer; if it requires TLS, begin the URL with rediss://, \
             otherwise check that the port leads to a running Redis"
        }
        DialStep::Login(_) => {
            "the server has closed the connection without an answer; check that the port leads to a running Redis"
        }
    })
}

fn mismatch(text: String) -> RedisError {
    io::Error::new(io::ErrorKind::InvalidData, Mismatch(text)).into()
}

/// The library keeps an IO error in an `Arc`, whose `source` skips that error.
fn io_error(error: &RedisError) -> Option<&io::Error> {
    error.source()?.downcast_ref::<Arc<dyn Error + Send + Sync>>()?.downcast_ref()
}

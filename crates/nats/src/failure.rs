//! Says what a server has answered to an attempt to connect, and what that probably means.

use std::error::Error as _;
use std::io::{self, ErrorKind};

use async_nats::ConnectErrorKind::{Authentication, AuthorizationViolation, Configuration, ServerParse, TimedOut, Tls};
use wingbeat_engine::ConnectError;
use wingbeat_tls::explain;

/// The NATS client quotes a whole line that it cannot parse.
const MAX_QUOTED_CHARACTERS: usize = 100;

pub(crate) fn connect_error(error: async_nats::ConnectError) -> ConnectError {
    let refused = |text: String| ConnectError::Refused(text.into());
    let unreachable = |advice: &str| ConnectError::Unreachable(format!("{error}; {advice}").into());
    let io_kind = error.source().and_then(|source| source.downcast_ref()).map(io::Error::kind);
    let text = error.to_string();
    match (error.kind(), io_kind) {
        (AuthorizationViolation, _) => refused(format!(
            "{text}; check the user and the password, the token or the credentials file, or the user that the client \
             certificate names"
        )),
        // The client's own text recommends a method that our users cannot call.
        (Tls, _) if text.contains("does not offer it") => refused(
            "the server does not offer TLS: enable TLS on it, or use nats:// without options for TLS".to_owned(),
        ),
        (Authentication | Configuration | ServerParse | Tls, _) => refused(explain(&error)),
        _ if wingbeat_tls::cause(&error).is_some() => refused(explain(&error)),
        // A server with `handshake_first` waits for the client's TLS handshake, while the client waits for the server's
        // `INFO`, until one of them gives up. Most other services wait for their client, too.
        (kind, _) if kind == TimedOut || text.contains("expected INFO") => unreachable(
            "if the server has handshake_first, the URL needs ?handshake_first, otherwise check that the port leads to \
             a running NATS",
        ),
        (_, Some(ErrorKind::InvalidInput | ErrorKind::InvalidData)) => {
            let answer = String::from_iter(text.chars().take(MAX_QUOTED_CHARACTERS)).replace(char::is_control, " ");
            refused(format!("expected an answer of NATS: the port may belong to another service ({answer})"))
        }
        (_, Some(ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof)) => unreachable(
            "the server has closed the connection during the login: it may require a client certificate that it \
             trusts, and its log has the reason",
        ),
        _ => ConnectError::Unreachable(error.into()),
    }
}

//! Logs why a socket has no connection, without repeating that for each failed attempt.

use std::fmt;

use wingbeat_websocket::CloseCode;
use wingbeat_websocket::hooks::redact;

use crate::session::is_refusal;
use crate::state::ConnectionEnd;

/// After this many failures, about half a minute with the default delays, the log also gets the current cause. The first
/// one is often only the loss of the connection.
const LONG_OUTAGE: u32 = 8;

/// The time from a socket's first failure until the server's next reply. An open connection doesn't end an outage, because
/// a server may accept connections only to close them.
pub(crate) struct Outage {
    /// The socket's URL, without secrets.
    url: String,
    failures: u32,
    has_logged_rejection: bool,
}

impl Outage {
    pub(crate) const fn new(url: String) -> Self {
        Self { url, failures: 0, has_logged_rejection: false }
    }

    /// Call this for a lost connection or a failed attempt that the application doesn't handle itself.
    pub(crate) fn handle_failure(&mut self, cause: &dyn fmt::Display, is_rejection: bool) {
        self.failures = self.failures.saturating_add(1);
        let is_news = if is_rejection { !self.has_logged_rejection } else { matches!(self.failures, 1 | LONG_OUTAGE) };
        self.has_logged_rejection |= is_rejection;
        if is_news {
            let cause = shown(cause);
            tracing::warn!(
                url = self.url.as_str(),
                cause = cause.as_str(),
                "a channel client has no connection; it keeps trying"
            );
        }
    }

    /// Call this if the socket won't reconnect, although the application has not disconnected it.
    pub(crate) fn handle_end(&self, cause: &dyn fmt::Display) {
        let cause = shown(cause);
        tracing::warn!(
            url = self.url.as_str(),
            cause = cause.as_str(),
            "a channel client has given up and will not reconnect"
        );
    }

    pub(crate) fn handle_reply(&mut self) {
        if self.failures > 0 {
            tracing::info!(url = self.url.as_str(), failures = self.failures, "a channel client has reconnected");
        }
        self.failures = 0;
        self.has_logged_rejection = false;
    }
}

/// The text of a cause for the log. An error of the application can quote a URL, so this masks each one.
pub(crate) fn shown(cause: &dyn fmt::Display) -> String {
    redact::urls_in(&cause.to_string())
}

/// The end of a connection as the cause of an outage.
#[derive(Debug, thiserror::Error)]
pub(crate) struct ConnectionLoss(pub(crate) ConnectionEnd);

impl fmt::Display for ConnectionLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ConnectionEnd { code, reason } = &self.0;
        match *code {
            CloseCode::ABNORMAL => f.write_str("the connection was lost")?,
            code if is_refusal(code) => write!(f, "the server rejected the login with close code {}", code.value())?,
            code => write!(f, "the server closed the connection with code {}", code.value())?,
        }
        if reason.is_empty() { Ok(()) } else { write!(f, ": {reason:?}") }
    }
}

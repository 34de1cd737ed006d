//! Logs why a socket has no connection, without repeating that for each failed attempt.

use std::fmt;

use wingbeat_base::outage_causes::OutageCauses;
use wingbeat_websocket::CloseCode;
use wingbeat_websocket::hooks::redact;

use crate::session::is_refusal;
use crate::state::ConnectionEnd;
use crate::system::{Instant, now};

/// The time from a socket's first failure until the server's next reply. An open connection doesn't end an outage, because
/// a server may accept connections only to close them.
pub(crate) struct Outage {
    /// The socket's URL, without secrets.
    url: String,
    failures: u32,
    causes: OutageCauses<Instant>,
}

impl Outage {
    pub(crate) fn new(url: String) -> Self {
        Self { url, failures: 0, causes: OutageCauses::default() }
    }

    /// Call this for a lost connection or a failed attempt that the application doesn't handle itself.
    pub(crate) fn handle_failure(&mut self, cause: &dyn fmt::Display, is_rejection: bool) {
        self.failures = self.failures.saturating_add(1);
        let cause = shown(cause);
        // A rejected login is one cause, although the status, the close code and the token each report it in other
        // words.
        let identity = if is_rejection { "rejection" } else { &cause };
        if self.causes.admit(identity, now()) {
            tracing::warn!(
                url = self.url.as_str(),
                cause = cause.as_str(),
                "a channel client has no connection; it keeps trying"
            );
        }
    }

    pub(crate) fn handle_reply(&mut self) {
        if self.failures > 0 {
            tracing::info!(url = self.url.as_str(), failures = self.failures, "a channel client has reconnected");
        }
        self.failures = 0;
        self.causes = OutageCauses::default();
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

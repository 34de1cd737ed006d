//! The log lines about the outages of a client that reconnects.
//!
//! An outage begins with a failed attempt, or with an end that the application did not request. It is over when a
//! connection has lasted 5 s. So a server that closes each connection at once causes one outage, not many.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use wingbeat_base::OutageCauses;
use wingbeat_websocket::handshake::WebSocketUri;
use wingbeat_websocket::hooks::redact;

use crate::websocket::end::WebSocketEnd;

/// How long a connection must last to end an outage.
const RECOVERY_TIME: Duration = Duration::from_secs(5);
/// How much of a cause a log line shows. A server can choose parts of that text.
const SHOWN_CHARACTERS: usize = 500;

pub(crate) const WEBSOCKET_CLIENT: &str = "a WebSocket client";
pub(crate) const HTTP_CLIENT: &str = "an HTTP client";

#[derive(Default)]
pub(crate) struct OutageLog {
    /// The subject of each line.
    client: &'static str,
    pub(crate) is_enabled: bool,
    /// The host and port. The rest of a URL can contain a token.
    server: Option<String>,
    outage: Option<Outage>,
}

/// An outage whose beginning is in the log, and whose end is not yet.
struct Outage {
    since: Instant,
    causes: OutageCauses,
    /// When the current connection became usable.
    reconnected_at: Option<Instant>,
}

impl OutageLog {
    pub(crate) fn new(client: &'static str, is_enabled: bool, server: Option<&WebSocketUri>) -> Self {
        let mut log = Self { client, is_enabled, server: None, outage: None };
        log.set_server(server);
        log
    }

    pub(crate) fn set_server(&mut self, server: Option<&WebSocketUri>) {
        self.server = server.map(|uri| uri.host_header().to_string());
    }

    /// Call this when a connection has become usable.
    pub(crate) fn handle_open(&mut self) {
        if let Some(outage) = &mut self.outage {
            outage.reconnected_at = Some(Instant::now());
        }
    }

    /// Call this when that connection has ended, for any reason.
    pub(crate) fn handle_end(&mut self) {
        let Some(outage) = &mut self.outage else { return };
        if outage.reconnected_at.is_some_and(|at| at.elapsed() >= RECOVERY_TIME) {
            self.log_recovery();
        } else {
            outage.reconnected_at = None;
        }
    }

    /// Logs why there is no connection, unless this outage already has a line for that cause. `end` is the end of the
    /// WebSocket, if that is the cause.
    pub(crate) fn log_failure(&mut self, cause: &dyn Display, end: Option<&WebSocketEnd>) {
        if !self.is_enabled {
            return;
        }
        let now = Instant::now();
        let outage = self.outage.get_or_insert_with(|| Outage {
            since: now,
            causes: OutageCauses::default(),
            reconnected_at: None,
        });
        // `OutageCauses` ignores digits, so a character stands for the close code.
        let mut identity = shown(cause);
        identity.extend(end.and_then(|end| char::from_u32(end.code.value().into())));
        if outage.causes.admit(&identity, now.into_std()) {
            self.warn("has no connection; it keeps trying", cause, end);
        }
    }

    /// Logs an end of the client that no `close` or `stop` has requested. This is the last line.
    pub(crate) fn log_giving_up(&mut self, cause: &dyn Display, end: Option<&WebSocketEnd>) {
        if std::mem::take(&mut self.is_enabled) {
            self.warn("has given up and will not reconnect", cause, end);
        }
    }

    /// Waits until the current connection has ended an outage, and logs that. Never returns if there is no outage.
    /// Cancel-safe.
    pub(crate) async fn await_recovery(&mut self) {
        let Some(Outage { reconnected_at: Some(reconnected_at), .. }) = self.outage else {
            return std::future::pending().await;
        };
        sleep_until(reconnected_at + RECOVERY_TIME).await;
        self.log_recovery();
    }

    /// Ends the outage, because the current connection has shown that the server works.
    pub(crate) fn log_recovery(&mut self) {
        if let Some(Outage { since, reconnected_at: Some(reconnected_at), .. }) = self.outage.take() {
            let outage = format!("{:.1?}", reconnected_at - since);
            tracing::info!(server = self.server.as_deref(), outage, "{} has reconnected", self.client);
        }
    }

    fn warn(&self, event: &str, cause: &dyn Display, end: Option<&WebSocketEnd>) {
        let close_reason = end.and_then(WebSocketEnd::given_reason);
        tracing::warn!(server = self.server.as_deref(), cause = shown(cause), close_reason, "{} {event}", self.client);
    }
}

/// The text of a cause for the log. An error of the application can quote a URL, so this masks each one.
pub(crate) fn shown(cause: &dyn Display) -> String {
    redact::urls_in(&cause.to_string()).chars().take(SHOWN_CHARACTERS).collect()
}

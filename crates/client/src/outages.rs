//! The outages of a reconnecting client: their cause, the delay before the next attempt, and their lines in the log. The
//! callback client and `PersistentWebSocket` share this code, so they behave the same.
//!
//! An outage begins with a failed attempt, or with an end that the application did not request. It is over when a
//! connection has lasted 5 s. So a server that closes each connection at once causes one outage, not many.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use wingbeat_base::OutageCauses;
use wingbeat_websocket::hooks::redact;

use crate::attempts::ConnectAttempts;
use crate::backoff::Backoff;
use crate::callback::{Disconnected, Reason};
use crate::error::ClientSendError;
use crate::uri::parse_uri;
use crate::websocket::end::EndCause;

/// How long a connection must last to end an outage.
const RECOVERY_TIME: Duration = Duration::from_secs(5);
/// How much of a cause a log line shows. A server can choose parts of that text.
const SHOWN_CHARACTERS: usize = 500;

pub(crate) struct Outages {
    pub(crate) backoff: Backoff,
    pub(crate) is_logged: bool,
    /// The host and port of the latest attempt. The rest of a URL can contain a token.
    server: Option<String>,
    attempts: ConnectAttempts,
    /// The number for [`Disconnected::attempt`]. Unlike `attempts`, it starts again with every usable connection.
    attempt: u32,
    /// The latest failure since the last usable connection.
    cause: Option<Reason>,
    logged: Option<LoggedOutage>,
}

/// An outage whose beginning is in the log, and whose end is not yet.
struct LoggedOutage {
    since: Instant,
    causes: OutageCauses,
    /// When the current connection became usable.
    reconnected_at: Option<Instant>,
}

impl Outages {
    pub(crate) fn new(backoff: Backoff, is_logged: bool) -> Self {
        let attempts = ConnectAttempts::default();
        Self { backoff, is_logged, server: None, attempts, attempt: 0, cause: None, logged: None }
    }

    /// Call this when an attempt to connect to `url` begins.
    pub(crate) fn handle_attempt(&mut self, url: &str) {
        self.server = parse_uri(url).ok().map(|(uri, _)| uri.host_header().to_string());
    }

    /// Call this when a connection is usable: it is open, and logged in if it needs a login.
    pub(crate) fn handle_open(&mut self) {
        self.attempts.handle_open();
        self.attempt = 0;
        self.cause = None;
        if let Some(outage) = &mut self.logged {
            outage.reconnected_at = Some(Instant::now());
        }
    }

    /// Call this when the connection has ended, or an attempt has failed.
    pub(crate) fn handle_end(&mut self, reason: Reason, is_close_requested: bool) -> Disconnected {
        self.log_recovery();
        if let Some(outage) = &mut self.logged {
            outage.reconnected_at = None;
        }
        self.attempt = self.attempt.saturating_add(1);
        let delay = self.attempts.handle_end(self.backoff, reason.connect_error());
        tracing::debug!(reason = shown(&reason), attempt = self.attempt, "no connection");
        let disconnected = Disconnected { reason, attempt: self.attempt, delay, is_close_requested };
        if is_failure(&disconnected) {
            self.cause = Some(disconnected.reason.clone());
        }
        disconnected
    }

    /// The latest failure since the last usable connection.
    pub(crate) const fn cause(&self) -> Option<&Reason> {
        self.cause.as_ref()
    }

    /// The error for a message that cannot be sent, because there is no usable connection.
    pub(crate) fn send_error(&self) -> ClientSendError {
        match &self.cause {
            Some(cause) => ClientSendError::Disconnected(Box::new(cause.clone())),
            None => ClientSendError::Opening,
        }
    }

    /// Logs why there is no connection, unless the log already has that cause for this outage.
    pub(crate) fn log_failure(&mut self, disconnected: &Disconnected) {
        if !self.is_logged || !is_failure(disconnected) {
            return;
        }
        let now = Instant::now();
        let outage = self.logged.get_or_insert_with(|| LoggedOutage {
            since: now,
            causes: OutageCauses::default(),
            reconnected_at: None,
        });
        let reason = &disconnected.reason;
        if outage.causes.admit(&identity(reason), now.into_std()) {
            tracing::warn!(
                server = self.server.as_deref(),
                cause = shown(reason),
                close_reason = close_reason(reason),
                "a WebSocket client has no connection; it keeps trying"
            );
        }
    }

    /// Logs an end of the client that no `close` or `stop` has requested.
    pub(crate) fn log_giving_up(&self, reason: &Reason) {
        if self.is_logged {
            tracing::warn!(
                server = self.server.as_deref(),
                cause = shown(reason),
                close_reason = close_reason(reason),
                "a WebSocket client has given up and will not reconnect"
            );
        }
    }

    /// Waits until the current connection has ended a logged outage, and logs that. Never returns if there is no such
    /// outage. Cancel-safe.
    pub(crate) async fn await_recovery(&mut self) {
        let Some(LoggedOutage { reconnected_at: Some(reconnected_at), .. }) = self.logged else {
            return std::future::pending().await;
        };
        sleep_until(reconnected_at + RECOVERY_TIME).await;
        self.log_recovery();
    }

    fn log_recovery(&mut self) {
        if let Some(LoggedOutage { since, reconnected_at: Some(reconnected_at), .. }) = self.logged
            && reconnected_at.elapsed() >= RECOVERY_TIME
        {
            self.logged = None;
            let outage = reconnected_at - since;
            tracing::info!(
                server = self.server.as_deref(),
                outage = format_args!("{outage:.1?}"),
                "a WebSocket client has reconnected"
            );
        }
    }
}

/// Whether the application did not ask for this end.
fn is_failure(disconnected: &Disconnected) -> bool {
    let is_local = matches!(&disconnected.reason, Reason::Closed(end) if end.cause == EndCause::Local);
    !is_local && !disconnected.is_close_requested
}

/// The text of a cause for the log. An error of the application can quote a URL, so this masks each one.
fn shown(reason: &Reason) -> String {
    let text = reason.to_string();
    let words: Vec<_> =
        text.split(' ').map(|word| if word.contains("://") { redact::url(word) } else { word.to_owned() }).collect();
    words.join(" ").chars().take(SHOWN_CHARACTERS).collect()
}

fn close_reason(reason: &Reason) -> Option<&str> {
    match reason {
        Reason::Closed(end) => end.given_reason(),
        _ => None,
    }
}

/// A text that tells causes apart. `OutageCauses` ignores digits, so a close code is added as a character.
fn identity(reason: &Reason) -> String {
    let mut text = shown(reason);
    if let Reason::Closed(end) = reason {
        text.extend(char::from_u32(end.code.value().into()));
    }
    text
}

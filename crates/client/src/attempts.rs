//! Counts a client's attempts to connect, and computes the delay before the next attempt with [`Backoff`]. This module
//! supplies what `Backoff` lacks: tokio's clock, and random numbers from the system.

use std::time::Duration;

use tokio::time::Instant;
use wingbeat_base::random_fraction;

use crate::backoff::Backoff;
use crate::error::ConnectError;

/// Counts the attempts to connect. The count starts again after a connection that lasted 5 s.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ConnectAttempts {
    count: u32,
    /// When the current connection opened.
    opened_at: Option<Instant>,
}

impl ConnectAttempts {
    /// Call this when a connection has opened.
    pub(crate) fn handle_open(&mut self) {
        self.opened_at = Some(Instant::now());
    }

    /// Call this when the connection has ended, or an attempt has failed with `error`. Returns the delay before the
    /// next attempt, which includes the server's `Retry-After`.
    pub(crate) fn handle_end(&mut self, backoff: Backoff, error: Option<&ConnectError>) -> Duration {
        self.count = self.take_next();
        delay(backoff, self.count, error, random_fraction())
    }

    /// Call this when the client itself has ended the connection. Such an end does not count as a failed attempt.
    pub(crate) fn handle_cancel(&mut self) {
        self.count = self.take_next() - 1;
    }

    fn take_next(&mut self) -> u32 {
        let lasted = self.opened_at.take().map_or(Duration::ZERO, |opened_at| opened_at.elapsed());
        Backoff::next_attempt(self.count, lasted)
    }

    /// The number of the next attempt, counted from 1.
    pub(crate) const fn count(&self) -> u32 {
        self.count
    }
}

fn delay(backoff: Backoff, attempt: u32, error: Option<&ConnectError>, random: f64) -> Duration {
    let retry_after = error.and_then(ConnectError::retry_after).unwrap_or_default();
    retry_after.saturating_add(backoff.delay(attempt, random))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use http::header::RETRY_AFTER;
    use http::{HeaderValue, Response, StatusCode};

    use super::*;

    #[test]
    fn retry_after_cannot_overflow_the_delay() {
        let mut refusal = Response::new(Bytes::new());
        *refusal.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        refusal.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("7"));
        let error = ConnectError::Refused(Box::new(refusal));
        assert_eq!(delay(Backoff::new(Duration::MAX, Duration::MAX), 1, Some(&error), 1.0), Duration::MAX);
    }
}

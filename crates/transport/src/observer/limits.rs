//! Logs and counts the limits that peers reach.

use std::net::SocketAddr;
use std::time::Duration;

use wingbeat_base::LogThrottles;

use crate::id::ConnectionId;

/// Each limit has its own log throttle, so that a limit that is reached often does not hide the other limits.
static THROTTLES: LogThrottles<&str> = LogThrottles::new(Duration::from_secs(1));

/// A log line about a reached limit. It is written later, when the handler can be asked for the client's socket id. The
/// throttle allows one line a second for each limit.
pub(crate) struct ReachedLimit {
    pub(crate) id: ConnectionId,
    pub(crate) peer: Option<SocketAddr>,
    pub(crate) limit: &'static str,
    pub(crate) suppressed: u64,
}

/// For the crates of Wingbeat: counts that a peer has reached `limit`, and logs it at most once a second.
/// `metrics.rs` and `docs/guide/metrics.md` list the names.
#[cold]
pub fn note_limit(limit: &'static str, topic: Option<&str>) {
    if let Some(suppressed) = count_limit(limit) {
        log_limit(limit, topic, suppressed);
    }
}

pub(crate) fn log_limit(limit: &str, topic: Option<&str>, suppressed: u64) {
    tracing::warn!(limit, topic, suppressed, "a client exceeded a limit");
}

/// As [`note_limit`], for a caller that writes its own log line. Returns how many lines were suppressed since the last
/// line, or `None` if the caller must suppress its line, too.
#[cold]
#[must_use]
pub fn count_limit(limit: &'static str) -> Option<u64> {
    #[cfg(feature = "metrics")]
    metrics::counter!("wingbeat_limits_total", "limit" => limit).increment(1);
    THROTTLES.admit(limit)
}

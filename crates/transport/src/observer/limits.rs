//! Logs and counts the limits that peers reach.

use std::time::Duration;

use wingbeat_base::LogThrottles;

/// Each limit has its own log throttle, so that a limit that is reached often does not hide the other limits.
static THROTTLES: LogThrottles<&str> = LogThrottles::new(Duration::from_secs(1));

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

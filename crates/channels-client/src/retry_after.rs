//! How long the client waits after a refusal that asks for a delay. The delay can be in the header `Retry-After` (RFC
//! 9110 §10.2.3), in the reply to a join, or in the reason of a Close frame. A Wingbeat server uses the Close frame
//! because browsers hide the headers of a refused handshake.

use std::time::Duration;

use crate::error::{PushError, SocketError};
use crate::long_poll::NoSession;
use crate::state::ConnectionEnd;
use crate::system;

/// The longest delay before a retry that a server can ask for. A wrong header must not keep clients away for days.
const MAX_RETRY_AFTER: Duration = Duration::from_hours(1);

/// The delay that the server asked for when it refused an attempt to connect.
pub(crate) fn of_error(error: &SocketError) -> Option<Duration> {
    let SocketError::Connect(error) = error else { return None };
    match error.downcast_ref::<NoSession>() {
        Some(refusal) => refusal.retry_after,
        None => system::retry_after(error),
    }
}

/// The delay in the reason of a Close frame, such as `retry_after_ms=1500; rate_limited` with the code 4429.
pub(crate) fn of_close(end: &ConnectionEnd) -> Option<Duration> {
    let (millis, _) = end.reason.strip_prefix("retry_after_ms=")?.split_once(';')?;
    millis.parse().ok().map(Duration::from_millis)
}

/// The delay in a reply such as `{"reason": "rate_limited", "retry_after_ms": 1500}`.
pub(crate) fn of_refusal(error: &PushError) -> Option<Duration> {
    #[derive(serde::Deserialize)]
    struct RetryAfterField {
        retry_after_ms: u64,
    }
    error.response()?.parse().ok().map(|RetryAfterField { retry_after_ms }| Duration::from_millis(retry_after_ms))
}

/// Returns a random delay between 1 and 1.5 times `retry_after`, so that clients that were refused together do not
/// return together. `random` is a number from 0 to 1.
pub(crate) fn delay(retry_after: Duration, random: f64) -> Duration {
    retry_after.min(MAX_RETRY_AFTER).mul_f64(1.0 + random / 2.0)
}

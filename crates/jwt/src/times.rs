//! Checks the claims `exp` and `nbf` (RFC 7519 §4.1.4, §4.1.5). No token is rejected for its `iat`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::Value;

use crate::error::Cause;

/// The minimum tolerance for `nbf`, in seconds, because the issuer's clock may be ahead.
const AHEAD_LEEWAY_SECONDS: i64 = 60;

/// Reads a time in seconds. Tokens may write it with a fraction, which is rounded (RFC 7519 §2, NumericDate).
pub fn seconds(value: &Value) -> Option<i64> {
    value.as_i64().or_else(|| value.as_f64().map(|seconds| seconds.round() as i64))
}

/// Checks that `now` is between `nbf` and `exp`. Only the whole seconds of `leeway` count.
pub(crate) fn check(exp: i64, nbf: Option<i64>, leeway: Duration, now: SystemTime) -> Result<(), Cause> {
    let whole = |time: Duration| i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    let now = whole(now.duration_since(UNIX_EPOCH).unwrap_or_default());
    let leeway = whole(leeway);
    let early = leeway.max(AHEAD_LEEWAY_SECONDS);
    if exp.saturating_add(leeway) <= now {
        return Err(Cause::Expired(now.saturating_sub(exp)));
    }
    if let Some(nbf) = nbf
        && nbf > now.saturating_add(early)
    {
        return Err(Cause::NotYet(nbf - now));
    }
    Ok(())
}

/// Returns when a token with this `exp` expires; `None` if the system cannot express that time.
pub(crate) fn end(exp: i64, leeway: Duration) -> Option<SystemTime> {
    let exp = u64::try_from(exp).unwrap_or_default();
    UNIX_EPOCH.checked_add(Duration::from_secs(exp))?.checked_add(leeway)
}

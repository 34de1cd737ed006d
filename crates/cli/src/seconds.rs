//! Checks the ranges of times on the command line, and waits for deadlines.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use wingbeat_base::setting;

const YEAR: Duration = Duration::from_hours(365 * 24);

/// Parses a time of any length.
pub(crate) fn seconds(text: &str) -> Result<Duration, String> {
    setting::duration(text).ok_or_else(|| "expected a number of seconds, or a time such as 500ms, 5m, 2h or 1d".into())
}

/// Parses a timeout. The maximum is a year, so that adding it to the current time cannot overflow.
pub(crate) fn timeout_seconds(text: &str) -> Result<Duration, String> {
    let timeout = seconds(text)?;
    if timeout <= YEAR { Ok(timeout) } else { Err("expected at most a year (31536000 seconds)".to_owned()) }
}

/// Parses a time, or `infinity` as the longest duration.
pub(crate) fn seconds_or_infinity(text: &str) -> Result<Duration, String> {
    if text == "infinity" { Ok(Duration::MAX) } else { seconds(text) }
}

/// Waits until the deadline, or forever if there is none.
pub(crate) async fn until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seconds_are_numbers_that_a_clock_can_hold() {
        for (text, expected) in [
            ("0", Some(Duration::ZERO)),
            ("1.5", Some(Duration::from_millis(1500))),
            ("18446744073709551615", Some(Duration::from_secs(u64::MAX))),
            ("infinity", Some(Duration::MAX)),
            ("-1", None),
            ("NaN", None),
            ("inf", None),
            ("", None),
            ("a day", None),
            ("1e40", None),
        ] {
            assert_eq!(seconds_or_infinity(text).ok(), expected, "{text}");
        }
        assert!(seconds("infinity").is_err());
        assert_eq!(timeout_seconds("31536000"), Ok(YEAR));
        assert!(timeout_seconds("31536001").is_err());
    }
}

//! Formats numbers, sizes and times for narrow columns.

use time::OffsetDateTime;
use wingbeat::inspector::hooks::Timestamp;

/// Formats a number of bytes in at most four characters: `999`, `1.2k`, `12k`. As in filters, `k` is 1000.
pub(super) fn size(bytes: u64) -> String {
    if bytes < 1000 {
        return bytes.to_string();
    }
    // The limits are the values from which rounding would add a digit: 9.95 becomes 10.0, and 999.5 becomes 1000.
    let mut scaled = bytes as f64;
    for unit in ["k", "M", "G", "T", "P"] {
        scaled /= 1000.0;
        if scaled < 9.95 {
            return format!("{scaled:.1}{unit}");
        }
        if scaled < 999.5 {
            return format!("{scaled:.0}{unit}");
        }
    }
    ">1E".to_owned()
}

/// Formats a duration, given in seconds, in at most five characters: `950µs`, `9.5ms`, `1.2s`, `12min`.
pub(super) fn took(seconds: f64) -> String {
    let micros = (seconds * 1e6).round();
    // Each range ends where the rounded number would become too large for its format.
    match micros {
        ..1e3 => format!("{micros:.0}µs"),
        ..9.95e3 => format!("{:.1}ms", micros / 1e3),
        ..999.5e3 => format!("{:.0}ms", micros / 1e3),
        ..9.95e6 => format!("{:.1}s", micros / 1e6),
        ..119.5e6 => format!("{:.0}s", micros / 1e6),
        ..5970e6 => format!("{:.0}min", micros / 60e6),
        _ => format!("{:.0}h", micros / 3600e6),
    }
}

/// Formats a number with commas between the thousands: `12,345`.
pub(super) fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut written = String::with_capacity(digits.len() + digits.len() / 3);
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            written.push(',');
        }
        written.push(digit);
    }
    written
}

/// Formats a number and a noun in singular or plural: `1 frame`, `12,345 frames`.
pub(super) fn counted(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

/// The time of day in UTC, from seconds since 1970, to the microsecond: `18:30:54.123456`.
pub(super) fn time_of_day(at: f64) -> String {
    let micros = Timestamp::from_seconds(at).micros() % 86_400_000_000;
    let seconds = micros / 1_000_000;
    format!("{:02}:{:02}:{:02}.{:06}", seconds / 3600, seconds / 60 % 60, seconds % 60, micros % 1_000_000)
}

/// Whether seconds since 1970 are a real date. Some files have no times, or count them from the start of the browser.
pub(super) fn has_date(seconds: f64) -> bool {
    const YEAR_2000: f64 = 946_684_800.0;
    seconds >= YEAR_2000
}

/// The date in UTC: `2026-12-17`.
pub(super) fn date(at: Timestamp) -> String {
    let time = i64::try_from(at.micros() / 1_000_000).ok().and_then(|at| OffsetDateTime::from_unix_timestamp(at).ok());
    match time {
        Some(time) if has_date(at.seconds()) => time.date().to_string(),
        Some(_) | None => "(clock not recorded)".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_fit_their_columns() {
        for (bytes, expected) in [
            (0, "0"),
            (999, "999"),
            (1000, "1.0k"),
            (9_949, "9.9k"),
            (9_950, "10k"),
            (999_499, "999k"),
            (999_500, "1.0M"),
            (5 << 40, "5.5T"),
            (u64::MAX, ">1E"),
        ] {
            assert_eq!(size(bytes), expected, "{bytes}");
        }
        for (seconds, expected) in [
            (0.0, "0µs"),
            (0.000_950, "950µs"),
            (0.0012, "1.2ms"),
            (0.0124, "12ms"),
            (0.9996, "1.0s"),
            (59.4, "59s"),
            (720.0, "12min"),
            (7200.0, "2h"),
        ] {
            assert_eq!(took(seconds), expected, "{seconds}");
            assert!(expected.chars().count() <= 5);
        }
        assert_eq!([0, 999, 1000, 1_234_567].map(count), ["0", "999", "1,000", "1,234,567"]);
        assert_eq!([0, 1, 1000].map(|number| counted(number, "frame")), ["0 frames", "1 frame", "1,000 frames"]);
    }

    #[test]
    fn times_are_those_of_utc() {
        let at = Timestamp::from_micros(1_797_532_254_123_456);
        assert_eq!((date(at).as_str(), time_of_day(at.seconds()).as_str()), ("2026-12-17", "18:30:54.123456"));
        assert_eq!(date(Timestamp::from_micros(u64::MAX)), "(clock not recorded)");
        assert_eq!(date(Timestamp::from_seconds(81.5)), "(clock not recorded)");
    }
}

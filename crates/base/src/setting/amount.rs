//! Times and sizes: a number, and a unit in either case.

use std::format;
use std::string::String;
use std::time::Duration;

const SECOND: u64 = 1_000_000_000;

/// The spellings of a unit, and its factor. The first spelling is for output.
type Unit = (&'static [&'static str], u64);

const NANOSECONDS: [Unit; 7] = [
    (&["d"], 86_400 * SECOND),
    (&["h"], 3_600 * SECOND),
    (&["m", "min"], 60 * SECOND),
    (&["s", ""], SECOND),
    (&["ms"], 1_000_000),
    (&["us", "µs"], 1_000),
    (&["ns"], 1),
];

const BYTES: [Unit; 7] = [
    (&["GiB", "Gi"], 1 << 30),
    (&["GB", "G"], 1_000_000_000),
    (&["MiB", "Mi"], 1 << 20),
    (&["MB", "M"], 1_000_000),
    (&["KiB", "Ki"], 1 << 10),
    (&["kB", "k"], 1_000),
    (&["B", ""], 1),
];

/// Reads a time such as `1.5s` or `2h`. A plain number means seconds. `1M` is refused, because it may mean a month.
#[must_use]
pub fn duration(text: &str) -> Option<Duration> {
    if text.trim_end().ends_with('M') {
        return None;
    }
    let nanoseconds = parse(text, &NANOSECONDS)?;
    let seconds = (nanoseconds / u128::from(SECOND)).try_into().ok()?;
    Some(Duration::new(seconds, (nanoseconds % u128::from(SECOND)).try_into().ok()?))
}

/// Reads a size such as `512MiB`, in bytes. As in Kubernetes, `k` is 1,000 and `Ki` is 1,024.
#[must_use]
pub fn size<T: TryFrom<u128>>(text: &str) -> Option<T> {
    parse(text, &BYTES)?.try_into().ok()
}

/// Writes a time so that [`duration`] reads it.
#[must_use]
pub fn format_duration(time: Duration) -> String {
    with_largest_unit(time.as_nanos(), &NANOSECONDS)
}

/// Writes a size so that [`size`] reads it.
#[must_use]
pub fn format_size(bytes: usize) -> String {
    with_largest_unit(bytes as u128, &BYTES)
}

fn parse(text: &str, units: &[Unit]) -> Option<u128> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
    let number = number.trim_end();
    let (_, factor) = units.iter().find(|(names, _)| names.iter().any(|name| name.eq_ignore_ascii_case(unit)))?;
    // A float would round a large whole number.
    if let Ok(whole) = number.parse::<u128>() {
        return whole.checked_mul((*factor).into());
    }
    let amount = number.parse::<f64>().ok()? * *factor as f64;
    // The smallest unit has no fractions: `1.5` as a size lacks its unit.
    let allows_fractions = *factor > 1;
    let is_in_range = (0.0..u128::MAX as f64).contains(&amount);
    if allows_fractions && is_in_range { Some(amount.round() as u128) } else { None }
}

fn with_largest_unit(amount: u128, units: &[Unit]) -> String {
    let unit = units.iter().find(|(_, factor)| amount.is_multiple_of((*factor).into()));
    unit.map(|(names, factor)| format!("{}{}", amount / u128::from(*factor), names[0])).unwrap_or_default()
}

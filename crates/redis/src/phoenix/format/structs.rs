//! The structs that Jason encodes by itself: dates and times as ISO 8601, decimals as strings, and ordered objects.

use wingbeat_token::hooks::etf::Term;

use super::{BridgeError, MAX_DIGITS, digits};

pub(super) const DATE: &str = "Elixir.Date";
pub(super) const TIME: &str = "Elixir.Time";
pub(super) const ORDERED_OBJECT: &str = "Elixir.Jason.OrderedObject";

/// The name of the module, if `term` is an Elixir struct.
pub(super) fn module(term: &Term) -> Option<&str> {
    term.field("__struct__")?.as_atom()
}

/// The string that clients get for a struct of `module`.
pub(super) fn text(term: &Term, module: &str) -> Result<String, BridgeError> {
    match module {
        DATE => date(term),
        TIME => time(term),
        "Elixir.NaiveDateTime" => Ok(format!("{}T{}", date(term)?, time(term)?)),
        "Elixir.DateTime" => Ok(format!("{}T{}{}", date(term)?, time(term)?, offset(term)?)),
        "Elixir.Decimal" => decimal(term),
        "Elixir.Jason.Fragment" => Err(BridgeError::NoJson("a Jason.Fragment, which only Elixir can write")),
        _ => Err(BridgeError::UnknownStruct(module.into())),
    }
}

/// The keys and values of a `Jason.OrderedObject`.
pub(super) fn ordered(term: &Term) -> Result<Vec<(&Term, &Term)>, BridgeError> {
    field(term, "values", |values| if let Term::List(pairs) = values { pairs.iter().map(pair).collect() } else { None })
}

/// Reads a field of a struct. `read` returns `None` if its value is not valid.
pub(super) fn field<'a, T>(
    term: &'a Term,
    name: &str,
    read: impl FnOnce(&'a Term) -> Option<T>,
) -> Result<T, BridgeError> {
    let invalid = || BridgeError::Field { module: module(term).unwrap_or_default().into(), field: name.into() };
    term.field(name).and_then(read).ok_or_else(invalid)
}

fn pair(term: &Term) -> Option<(&Term, &Term)> {
    let Term::Tuple(items) = term else { return None };
    if let [first, second] = &items[..] { Some((first, second)) } else { None }
}

fn integer<T: TryFrom<i128>>(term: &Term) -> Option<T> {
    if let Term::Integer(value) = term { T::try_from(*value).ok() } else { None }
}

fn check_calendar(term: &Term) -> Result<(), BridgeError> {
    field(term, "calendar", |calendar| (calendar.as_atom()? == "Elixir.Calendar.ISO").then_some(()))
}

fn date(term: &Term) -> Result<String, BridgeError> {
    check_calendar(term)?;
    let year: i64 = field(term, "year", integer)?;
    let month: u8 = field(term, "month", integer)?;
    let day: u8 = field(term, "day", integer)?;
    Ok(format!("{}{:04}-{month:02}-{day:02}", if year < 0 { "-" } else { "" }, year.unsigned_abs()))
}

fn time(term: &Term) -> Result<String, BridgeError> {
    check_calendar(term)?;
    let part = |name| field(term, name, integer::<u8>);
    let fraction = field(term, "microsecond", |microsecond| {
        let (value, digits) = pair(microsecond)?;
        let value = integer::<u32>(value).filter(|value| *value < 1_000_000)?;
        Some(format!("{value:06}").get(..integer::<usize>(digits)?)?.to_owned())
    })?;
    let point = if fraction.is_empty() { "" } else { "." };
    Ok(format!("{:02}:{:02}:{:02}{point}{fraction}", part("hour")?, part("minute")?, part("second")?))
}

fn offset(term: &Term) -> Result<String, BridgeError> {
    let part = |name| field(term, name, integer::<i32>).map(i64::from);
    let seconds = part("utc_offset")? + part("std_offset")?;
    if seconds == 0 && field(term, "time_zone", Term::as_text)? == "Etc/UTC" {
        return Ok("Z".into());
    }
    let minutes = seconds.abs() / 60;
    Ok(format!("{}{:02}:{:02}", if seconds < 0 { '-' } else { '+' }, minutes / 60, minutes % 60))
}

/// A decimal is `sign * coef * 10^exp`. Its text has no exponent.
fn decimal(term: &Term) -> Result<String, BridgeError> {
    let sign = if field(term, "sign", integer::<i8>)? < 0 { "-" } else { "" };
    let coefficient = field(term, "coef", |coefficient| match coefficient {
        Term::Atom(name) if name == "NaN" => Some("NaN".to_owned()),
        Term::Atom(name) if name == "inf" => Some("Infinity".to_owned()),
        Term::Integer(value @ 0..) => Some(value.to_string()),
        Term::BigInteger { negative: false, magnitude } => digits::format(magnitude).ok(),
        _ => None,
    })?;
    if coefficient.starts_with(char::is_alphabetic) {
        return Ok(format!("{sign}{coefficient}"));
    }
    let exponent: isize = field(term, "exp", integer)?;
    let places = exponent.unsigned_abs();
    if places > MAX_DIGITS {
        return Err(BridgeError::Number);
    }
    if exponent >= 0 {
        return Ok(format!("{sign}{coefficient}{}", "0".repeat(places)));
    }
    let digits = format!("{coefficient:0>width$}", width = places + 1);
    let (whole, fraction) = digits.split_at(digits.len() - places);
    Ok(format!("{sign}{whole}.{fraction}"))
}

//! Numbers in filters: their units, and comparisons.

use wingbeat_base::setting;

/// A comparison of two numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operator {
    Equal,
    Less,
    AtMost,
    More,
    AtLeast,
}

impl Operator {
    /// Splits an operator from the beginning of `text`, if there is one.
    pub(super) fn split(text: &str) -> Option<(Self, &str)> {
        let operators = [
            ("<=", Self::AtMost),
            (">=", Self::AtLeast),
            ("==", Self::Equal),
            ("<", Self::Less),
            (">", Self::More),
            ("=", Self::Equal),
        ];
        operators.into_iter().find_map(|(sign, operator)| Some((operator, text.strip_prefix(sign)?)))
    }

    /// The text of the operator.
    pub(super) const fn sign(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::Less => "<",
            Self::AtMost => "<=",
            Self::More => ">",
            Self::AtLeast => ">=",
        }
    }

    pub(super) fn holds<N: PartialOrd>(self, value: N, operand: N) -> bool {
        match self {
            Self::Equal => value == operand,
            Self::Less => value < operand,
            Self::AtMost => value <= operand,
            Self::More => value > operand,
            Self::AtLeast => value >= operand,
        }
    }
}

/// The unit of a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    /// A plain number, or hexadecimal after `0x`.
    Count,
    /// Bytes, where `k` is 1000 and `Ki` is 1024.
    Bytes,
    /// A duration, stored in microseconds. If the user types a number without a unit, it means seconds.
    Time,
}

impl Unit {
    /// An example for error messages.
    pub(super) const fn example(self) -> &'static str {
        match self {
            Self::Count => "a number",
            Self::Bytes => "a size such as `100` or `>1.5k`",
            Self::Time => "a time such as `>2s` or `100ms..1s`",
        }
    }

    /// Parses a number with or without a unit.
    pub(super) fn parse(self, text: &str) -> Option<u64> {
        match self {
            Self::Count => {
                let (digits, radix) = text.strip_prefix("0x").map_or((text, 10), |digits| (digits, 16));
                // `from_str_radix` would accept a sign.
                if digits.starts_with('+') {
                    return None;
                }
                u64::from_str_radix(digits, radix).ok()
            }
            Self::Bytes => setting::size(text),
            Self::Time => {
                let nanoseconds = setting::duration(&text.to_ascii_lowercase())?.as_nanos();
                ((nanoseconds + 500) / 1_000).try_into().ok()
            }
        }
    }

    /// Formats a number so that [`parse`](Self::parse) reads it.
    pub(super) fn format(self, value: u64) -> String {
        match self {
            Self::Count | Self::Bytes => value.to_string(),
            Self::Time if value.is_multiple_of(1_000_000) => format!("{}s", value / 1_000_000),
            Self::Time if value.is_multiple_of(1_000) => format!("{}ms", value / 1_000),
            Self::Time => format!("{value}us"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units() {
        for (unit, text, expected) in [
            (Unit::Count, "12", Some(12)),
            (Unit::Count, "0x9", Some(9)),
            (Unit::Count, "0x+9", None),
            (Unit::Count, "1.0", None),
            (Unit::Count, "", None),
            (Unit::Bytes, "1k", Some(1000)),
            (Unit::Bytes, "1.5KB", Some(1500)),
            (Unit::Bytes, "2KiB", Some(2048)),
            (Unit::Bytes, "1s", None),
            (Unit::Bytes, "0x10", None),
            (Unit::Bytes, "99999999999999G", None),
            (Unit::Bytes, "99999999999999.9G", None),
            (Unit::Time, "2", Some(2_000_000)),
            (Unit::Time, "1.5ms", Some(1500)),
            (Unit::Time, "2m", Some(120_000_000)),
            (Unit::Time, ".", None),
            (Unit::Time, "1.2.3s", None),
        ] {
            assert_eq!(unit.parse(text), expected, "{text}");
        }
    }

    #[test]
    fn what_is_written_is_read() {
        for unit in [Unit::Count, Unit::Bytes, Unit::Time] {
            for value in [0, 1, 999, 1_000, 1_500_000, 3_000_000, u64::MAX / 1_000_000, u64::MAX] {
                assert_eq!(unit.parse(&unit.format(value)), Some(value), "{unit:?}");
            }
        }
    }
}

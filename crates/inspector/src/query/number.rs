//! Numbers in filters: their units, and comparisons.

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

    const fn scales(self) -> &'static [(&'static str, u64)] {
        match self {
            Self::Count => &[("", 1)],
            Self::Bytes => &[
                ("", 1),
                ("b", 1),
                ("k", 1_000),
                ("kb", 1_000),
                ("ki", 1 << 10),
                ("kib", 1 << 10),
                ("m", 1_000_000),
                ("mb", 1_000_000),
                ("mi", 1 << 20),
                ("mib", 1 << 20),
                ("g", 1_000_000_000),
                ("gb", 1_000_000_000),
                ("gi", 1 << 30),
                ("gib", 1 << 30),
            ],
            Self::Time => &[
                ("", 1_000_000),
                ("us", 1),
                ("µs", 1),
                ("ms", 1_000),
                ("s", 1_000_000),
                ("m", 60_000_000),
                ("min", 60_000_000),
                ("h", 3_600_000_000),
            ],
        }
    }

    /// Parses a number with or without a unit.
    pub(super) fn parse(self, text: &str) -> Option<u64> {
        if let (Self::Count, Some(digits)) = (self, text.strip_prefix("0x")) {
            return digits
                .bytes()
                .all(|digit| digit.is_ascii_hexdigit())
                .then(|| u64::from_str_radix(digits, 16).ok())?;
        }
        let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
        let (digits, unit) = text.split_at(end);
        let (_, scale) = self.scales().iter().find(|(name, _)| name.eq_ignore_ascii_case(unit))?;
        if digits.contains('.') {
            let value = digits.parse::<f64>().ok()? * *scale as f64;
            return (*scale > 1 && value < u64::MAX as f64).then_some(value.round() as u64);
        }
        digits.parse::<u64>().ok()?.checked_mul(*scale)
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

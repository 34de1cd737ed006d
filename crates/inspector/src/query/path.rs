//! Paths into the payload of a message, such as `$.user.ids[0]>3`, similar to RFC 9535.

use std::fmt;

use serde_json::Value;

use super::{
    number::Operator,
    pattern::{Pattern, quoted},
};
use crate::masking::UNKNOWN;

/// A path and the expected value.
#[derive(Clone, Debug)]
pub(super) struct Path {
    /// The steps from `$`, the payload of the message.
    pub(super) steps: Vec<PathStep>,
    /// The expected value.
    pub(super) wanted: ExpectedValue,
}

/// A step into a tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PathStep {
    /// `.name`
    Name(String),
    /// `[0]`
    Index(usize),
    /// `[*]`: every item.
    Every,
}

/// The expected value at the end of a path.
#[derive(Clone, Debug)]
pub(super) enum ExpectedValue {
    /// Any value.
    Anything,
    /// A text, number, `true`, `false` or `null` with this text. Numbers are equal if their values are, so `3.0`
    /// matches `3`.
    Text(Pattern, Option<f64>),
    /// A number, or a text that contains one, that satisfies this comparison.
    Number(Operator, f64),
}

impl Path {
    /// Whether `body` has the expected value at this path. If `body` has no field `payload`, `$.payload` means `$`,
    /// because some users write the path from the whole Phoenix message. If the message `has_masks`, the stars in its
    /// strings equal no character.
    pub(super) fn matches_body(&self, body: &Value, has_masks: bool) -> bool {
        match self.steps.as_slice() {
            [PathStep::Name(first), rest @ ..] if first == "payload" && body.get(first).is_none() => {
                self.matches_at(rest, body, has_masks)
            }
            steps => self.matches_at(steps, body, has_masks),
        }
    }

    fn matches_at(&self, steps: &[PathStep], value: &Value, has_masks: bool) -> bool {
        let Some((step, rest)) = steps.split_first() else { return self.wanted.is(value, has_masks) };
        match (step, value) {
            (PathStep::Name(name), Value::Object(fields)) => {
                fields.get(name).is_some_and(|value| self.matches_at(rest, value, has_masks))
            }
            (PathStep::Index(index), Value::Array(items)) => {
                items.get(*index).is_some_and(|value| self.matches_at(rest, value, has_masks))
            }
            (PathStep::Every, Value::Object(fields)) => {
                fields.values().any(|value| self.matches_at(rest, value, has_masks))
            }
            (PathStep::Every, Value::Array(items)) => items.iter().any(|value| self.matches_at(rest, value, has_masks)),
            (PathStep::Name(_) | PathStep::Index(_) | PathStep::Every, _) => false,
        }
    }
}

impl ExpectedValue {
    fn is(&self, value: &Value, has_masks: bool) -> bool {
        match self {
            Self::Anything => true,
            Self::Text(pattern, number) => match value {
                Value::String(text) if has_masks && is_masked(text) => {
                    pattern.matches(text.replace('*', &char::from(UNKNOWN).to_string()))
                }
                Value::String(text) => pattern.matches(text),
                Value::Number(found) => {
                    number.is_some_and(|number| found.as_f64() == Some(number)) || pattern.matches(found.to_string())
                }
                Value::Bool(_) | Value::Null => pattern.matches(value.to_string()),
                Value::Array(_) | Value::Object(_) => false,
            },
            Self::Number(operator, operand) => {
                let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
                number.is_some_and(|number| operator.holds(number, *operand))
            }
        }
    }
}

/// Whether a string of a message with masks has one. A decoded value has no position, so its form must tell.
fn is_masked(text: &str) -> bool {
    text.contains("***") || text.bytes().all(|byte| byte == b'*')
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("$")?;
        for step in &self.steps {
            match step {
                PathStep::Name(name)
                    if !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_-".contains(c)) =>
                {
                    write!(f, ".{name}")?;
                }
                PathStep::Name(name) => {
                    f.write_str("[")?;
                    quoted(f, name)?;
                    f.write_str("]")?;
                }
                PathStep::Index(index) => write!(f, "[{index}]")?,
                PathStep::Every => f.write_str("[*]")?,
            }
        }
        match &self.wanted {
            ExpectedValue::Anything => Ok(()),
            ExpectedValue::Text(pattern, _) => write!(f, "={pattern}"),
            ExpectedValue::Number(operator, operand) => write!(f, "{}{operand}", operator.sign()),
        }
    }
}

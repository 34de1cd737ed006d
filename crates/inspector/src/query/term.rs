//! The syntax tree of a filter. It checks frames, and converts itself back to text. Parsing that text must give an
//! equal tree, because filters are [compared](super::Query) by their text.

use std::fmt;

use super::{
    Candidate, Choice, Key,
    key::{NumberProperty, TextProperty},
    number::Operator,
    path::Path,
    pattern::Pattern,
};
use crate::masking::with_unknown_bytes;

/// A condition.
#[derive(Clone, Debug)]
pub(super) enum QueryTerm {
    /// Matches if all the terms match. An empty list matches everything.
    All(Vec<QueryTerm>),
    /// Matches if at least one of the terms matches.
    Any(Vec<QueryTerm>),
    /// Matches if the term does not match.
    Not(Box<QueryTerm>),
    /// A single test.
    Test(Test),
}

/// A single test of a filter.
#[derive(Clone, Debug)]
pub(super) enum Test {
    /// Whether the frame contains this text.
    Text(Pattern),
    /// Whether the frame has this property: `is:control`.
    Choice(&'static Key, &'static Choice),
    /// How a number compares: `size:>1000`.
    Number(&'static Key, NumberProperty, Operator, u64),
    /// Whether a text matches: `topic:chat:*`.
    Words(&'static Key, TextProperty, Pattern),
    /// Whether the payload has this value: `$.user.name=ada`.
    Path(Path),
}

impl Default for QueryTerm {
    fn default() -> Self {
        Self::All(Vec::new())
    }
}

impl QueryTerm {
    /// Combines `terms` with `and`. A single term is returned unchanged.
    pub(super) fn all(terms: Vec<Self>) -> Self {
        Self::only(terms).unwrap_or_else(Self::All)
    }

    /// Combines `terms` with `or`. A single term is returned unchanged.
    pub(super) fn any(terms: Vec<Self>) -> Self {
        Self::only(terms).unwrap_or_else(Self::Any)
    }

    fn only(mut terms: Vec<Self>) -> Result<Self, Vec<Self>> {
        match terms.len() {
            1 => Ok(terms.remove(0)),
            _ => Err(terms),
        }
    }

    pub(super) fn holds(&self, candidate: &Candidate<'_>) -> bool {
        match self {
            Self::All(terms) => terms.iter().all(|term| term.holds(candidate)),
            Self::Any(terms) => terms.iter().any(|term| term.holds(candidate)),
            Self::Not(term) => !term.holds(candidate),
            Self::Test(test) => test.holds(candidate),
        }
    }
}

impl Test {
    fn holds(&self, candidate: &Candidate<'_>) -> bool {
        match self {
            Self::Text(pattern) => candidate.is(|frame| {
                frame.content().is_some_and(|content| match &*frame.masked {
                    [] => pattern.matches(content),
                    masked => pattern.matches(with_unknown_bytes(content, masked)),
                })
            }),
            Self::Choice(_, choice) => (choice.holds)(candidate),
            Self::Number(_, property, operator, operand) => {
                (property.read)(candidate).is_some_and(|value| operator.holds(value, *operand))
            }
            Self::Words(_, words, pattern) => (words.find)(candidate, pattern),
            Self::Path(path) => {
                let has_masks = candidate.is(|frame| !frame.masked.is_empty());
                candidate.decoded.body.as_ref().is_some_and(|body| path.matches_body(body, has_masks))
            }
        }
    }
}

impl fmt::Display for QueryTerm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All(terms) => joined(f, terms, " ", |term| matches!(term, Self::All(_) | Self::Any(_))),
            Self::Any(terms) => joined(f, terms, " or ", |term| matches!(term, Self::Any(_))),
            Self::Not(term) => {
                f.write_str("-")?;
                joined(f, std::slice::from_ref(term), "", |term| matches!(term, Self::All(_) | Self::Any(_)))
            }
            Self::Test(test) => test.fmt(f),
        }
    }
}

/// Writes several terms. Terms that bind less tightly get parentheses.
fn joined(
    f: &mut fmt::Formatter<'_>,
    terms: &[QueryTerm],
    between: &str,
    is_loose: fn(&QueryTerm) -> bool,
) -> fmt::Result {
    for (index, term) in terms.iter().enumerate() {
        if index > 0 {
            f.write_str(between)?;
        }
        match is_loose(term) {
            true => write!(f, "({term})")?,
            false => write!(f, "{term}")?,
        }
    }
    Ok(())
}

impl fmt::Display for Test {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(pattern) => pattern.fmt(f),
            Self::Choice(key, choice) => write!(f, "{}:{}", key.name, choice.name),
            Self::Number(key, property, operator, operand) => {
                write!(f, "{}:{}{}", key.name, operator.sign(), property.unit.format(*operand))
            }
            Self::Words(key, _, pattern) => write!(f, "{}:{pattern}", key.name),
            Self::Path(path) => path.fmt(f),
        }
    }
}

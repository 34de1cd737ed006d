//! Filters for frames, as users type them.
//!
//! | filter | matches |
//! |---|---|
//! | `hello` `"hello world"` | frames that contain this text, ignoring case |
//! | `/jo(in\|ined)/` `/HELLO/i` | frames that match this regular expression; `i` ignores case |
//! | `topic:chat:*` | frames with this value for one of the [`KEYS`]; `*` matches any text, and case is ignored |
//! | `size:>1k` `code:>=4000` `time:1s..2s` | numbers, with `<`, `<=`, `>`, `>=`, `=` or from..to, both included |
//! | `opcode:ping,pong` | frames with one of these values |
//! | `$.user.name=ada` `$.ids[0]>3` `$.items[*].id` | messages with this value in their payload, or with this field if there is no value |
//! | `-is:heartbeat` `not is:heartbeat` | frames that do not match |
//! | `a b` `a and b` | frames that match both |
//! | `a or b` `(a or b) c` | frames that match one of them; `and` binds more tightly |
//!
//! Values with spaces or parentheses need quotes: `topic:"my topic"`. Within quotes, `\"` is a quote, `\\` a backslash,
//! and `*` has no special meaning. Words with a colon that have no known key, such as `chat:lobby` or `https://..`, are
//! text. A missing closing quote is added at the end, so a filter works while it is typed.
//!
//! The beginning and the end of a connection are checked too. They match the keys that describe their connection, their
//! time and `is:error`, but no test of a frame's header or content.
//!
//! Users keep filters in URLs of the page, so later versions must still accept this syntax.
//!
//! `&str → parser → QueryTerm → matches(Candidate)`. `Display` returns a text with the same meaning.

// This folder does no IO.

mod error;
mod key;
mod number;
mod parser;
mod path;
mod pattern;
mod term;
mod token;

use std::{fmt, ops::Deref, str::FromStr};

pub use error::QueryError;
pub use key::KEYS;
use key::{Choice, Key};
use term::QueryTerm;

use crate::{
    decode::Decoded,
    record::{Connection, End, Frame},
};

/// The longest filter, in bytes.
pub const MAX_QUERY_BYTES: usize = 4096;

/// The maximum number of conditions in a filter. They are limited because each may need a regular expression.
pub(crate) const MAX_TESTS: usize = 64;

/// The deepest nesting of parentheses and negations.
pub(crate) const MAX_DEPTH: usize = 32;

/// A row of a list, with everything that a filter can check.
#[derive(Clone, Copy)]
pub(crate) struct Candidate<'c> {
    /// The current state of its connection.
    pub connection: &'c Connection,
    /// The content of the row, such as a frame or the end of the connection.
    pub subject: Subject<'c>,
    /// The decoded message: a reference, or a [`LazyCell`](std::cell::LazyCell) that decodes it only if the filter
    /// needs it. It is empty if the subject is no frame.
    pub decoded: &'c dyn Deref<Target = Decoded>,
}

/// A frame, or the beginning or end of a connection.
#[derive(Clone, Copy)]
pub(crate) enum Subject<'c> {
    Open,
    Frame(&'c Frame),
    End(&'c End),
}

impl<'c> Candidate<'c> {
    pub(crate) const fn of_frame(
        connection: &'c Connection,
        frame: &'c Frame,
        decoded: &'c dyn Deref<Target = Decoded>,
    ) -> Self {
        Self { connection, subject: Subject::Frame(frame), decoded }
    }

    const fn frame(&self) -> Option<&'c Frame> {
        match self.subject {
            Subject::Frame(frame) => Some(frame),
            Subject::Open | Subject::End(_) => None,
        }
    }

    /// Whether the subject is a frame that passes `test`.
    fn is(&self, test: impl FnOnce(&Frame) -> bool) -> bool {
        self.frame().is_some_and(test)
    }
}

/// A filter for frames. The default matches every frame.
#[derive(Clone, Debug, Default)]
pub struct Query(QueryTerm);

impl Query {
    /// Parses a filter. An empty text matches every frame.
    pub fn parse(text: &str) -> Result<Self, QueryError> {
        parser::parse(text).map(Self)
    }

    /// Whether the row matches.
    #[must_use]
    pub(crate) fn matches(&self, candidate: &Candidate<'_>) -> bool {
        self.0.holds(candidate)
    }

    /// Whether the filter matches every frame, so that it need not be checked.
    #[must_use]
    pub fn takes_everything(&self) -> bool {
        matches!(&self.0, QueryTerm::All(terms) if terms.is_empty())
    }
}

impl FromStr for Query {
    type Err = QueryError;

    fn from_str(text: &str) -> Result<Self, QueryError> {
        Self::parse(text)
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Two filters are equal if their text is equal.
impl PartialEq for Query {
    fn eq(&self, other: &Self) -> bool {
        self.to_string() == other.to_string()
    }
}

impl Eq for Query {}

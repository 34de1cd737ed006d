//! Text patterns in filters. Each is compiled to a regular expression, because these can ignore case in all alphabets,
//! match in linear time, and have a size limit.

use std::fmt;

use regex::bytes::{Regex, RegexBuilder};

/// The largest compiled regular expression, in bytes: `\w{10}` is allowed, `\w{1000}` is not. Its cache can need the
/// same amount again.
const MAX_REGEX_BYTES: usize = 512 << 10;

/// A compiled pattern.
#[derive(Clone, Debug)]
pub(super) struct Pattern {
    form: PatternSyntax,
    regex: Regex,
}

/// The form in which a pattern was written.
#[derive(Clone, Debug)]
pub(super) enum PatternSyntax {
    /// Contains this text, ignoring case: `hello`.
    Plain(String),
    /// Matches this regular expression: `/hello/i`.
    Regex { source: String, ignores_case: bool },
    /// Is equal to this pattern, ignoring case: `chat:*`.
    Whole(Vec<Piece>),
    /// Contains this pattern, ignoring case.
    Part(Vec<Piece>),
}

/// A part of a value with `*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Piece {
    /// Literal text.
    Text(String),
    /// `*`: any text, or none.
    Anything,
}

impl Pattern {
    /// Compiles the pattern. Fails if it is an invalid regular expression, or too large.
    pub(super) fn new(form: PatternSyntax) -> Result<Self, regex::Error> {
        let (source, ignores_case) = match &form {
            PatternSyntax::Plain(text) => (regex::escape(text), true),
            PatternSyntax::Regex { source, ignores_case } => (source.clone(), *ignores_case),
            PatternSyntax::Whole(pieces) => (format!(r"\A(?s:{})\z", expression(pieces)), true),
            PatternSyntax::Part(pieces) => (format!("(?s:{})", expression(pieces)), true),
        };
        let mut builder = RegexBuilder::new(&source);
        builder.case_insensitive(ignores_case).size_limit(MAX_REGEX_BYTES).dfa_size_limit(MAX_REGEX_BYTES);
        Ok(Self { form, regex: builder.build()? })
    }

    /// Whether `text` matches.
    pub(super) fn matches(&self, text: impl AsRef<[u8]>) -> bool {
        self.regex.is_match(text.as_ref())
    }
}

fn expression(pieces: &[Piece]) -> String {
    let written = pieces.iter().map(|piece| match piece {
        Piece::Text(text) => regex::escape(text),
        Piece::Anything => ".*".to_owned(),
    });
    written.collect()
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.form {
            PatternSyntax::Plain(text) if is_word(text) => f.write_str(text),
            PatternSyntax::Plain(text) => quoted(f, text),
            PatternSyntax::Regex { source, ignores_case } => {
                write!(f, "/{source}/{}", if *ignores_case { "i" } else { "" })
            }
            PatternSyntax::Whole(pieces) | PatternSyntax::Part(pieces) => {
                if pieces.is_empty() {
                    f.write_str("\"\"")?;
                }
                let needs_quotes = |c: char| c.is_whitespace() || "\"*()".contains(c);
                for piece in pieces {
                    match piece {
                        Piece::Text(text) if text.contains(needs_quotes) => quoted(f, text)?,
                        Piece::Text(text) => f.write_str(text)?,
                        Piece::Anything => f.write_str("*")?,
                    }
                }
                Ok(())
            }
        }
    }
}

/// Whether `text` needs no quotes in a filter.
fn is_word(text: &str) -> bool {
    let is_operator = ["and", "or", "not"].iter().any(|operator| operator.eq_ignore_ascii_case(text));
    !text.is_empty() && !is_operator && text.chars().all(|c| c.is_alphanumeric() || c == '_')
}

/// Writes `text` in quotes.
pub(super) fn quoted(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    write!(f, "\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""))
}

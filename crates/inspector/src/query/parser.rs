//! Parses filters.
//!
//! ```text
//! any  = all *( "or" all )
//! all  = term *( [ "and" ] term )
//! term = ( "-" / "not" ) term / "(" any ")" / test
//! test = key ":" value / "$" path [ operator value ] / "/" regex "/" / quoted / word
//! ```
//!
//! The `Display` of a [`QueryTerm`] writes this grammar too, so change the parser and `Display` together.

use std::borrow::Cow;

use super::{
    KEYS, Key, MAX_DEPTH, MAX_QUERY_BYTES, MAX_TESTS, QueryError,
    key::{KeyValueKind, NumberProperty, TextProperty},
    number::{Operator, Unit},
    path::{ExpectedValue, Path, PathStep},
    pattern::{Pattern, PatternSyntax, Piece},
    term::{QueryTerm, Test},
    token::{is_end, pieces, quoted, regex, word},
};

const ANYTHING: &str = "something to look for";

/// Parses all of `text`.
pub(super) fn parse(text: &str) -> Result<QueryTerm, QueryError> {
    let mut parser = Parser { text, at: 0, depth: 0, tests: 0 };
    if text.len() > MAX_QUERY_BYTES {
        return Err(parser.error(format!("at most {MAX_QUERY_BYTES} bytes"), "more"));
    }
    parser.skip_blanks();
    if parser.rest().is_empty() {
        return Ok(QueryTerm::default());
    }
    let term = parser.any()?;
    match parser.rest() {
        "" => Ok(term),
        _ => Err(parser.error("a `(` before it", ")")),
    }
}

struct Parser<'t> {
    text: &'t str,
    /// The number of bytes that were read.
    at: usize,
    depth: usize,
    tests: usize,
}

impl<'t> Parser<'t> {
    fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }

    /// An error at the current position.
    fn error(&self, expected: impl Into<Cow<'static, str>>, found: &str) -> QueryError {
        QueryError { expected: expected.into(), found: found.to_owned(), at: self.text[..self.at].chars().count() }
    }

    fn skip_blanks(&mut self) {
        self.at += self.rest().len() - self.rest().trim_start().len();
    }

    /// Whether a term ends at the current position.
    fn is_at_end(&self) -> bool {
        is_end(self.rest())
    }

    /// Reads `sign` if it comes next.
    fn take(&mut self, sign: &str) -> bool {
        let comes = self.rest().starts_with(sign);
        if comes {
            self.at += sign.len();
        }
        comes
    }

    /// Reads one of these words if it comes next.
    fn take_operator(&mut self, names: &[&str]) -> bool {
        let rest = self.rest();
        let word = &rest[..rest.find(|c: char| c.is_whitespace() || c == '(' || c == ')').unwrap_or(rest.len())];
        let comes = names.iter().any(|name| name.eq_ignore_ascii_case(word));
        if comes {
            self.at += word.len();
        }
        comes
    }

    /// Reads the negation `-`, `!` or `not` if a term follows it. Without a term, it is text to search for.
    fn take_negation(&mut self) -> bool {
        let start = self.at;
        let is_negated = if self.take("-") || self.take("!") {
            !self.is_at_end()
        } else {
            self.take_operator(&["not"]) && !is_end(self.rest().trim_start())
        };
        if !is_negated {
            self.at = start;
        }
        is_negated
    }

    fn any(&mut self) -> Result<QueryTerm, QueryError> {
        let mut terms = vec![self.all()?];
        while self.take_operator(&["or", "||"]) {
            terms.push(self.all()?);
        }
        Ok(QueryTerm::any(terms))
    }

    /// Reads terms up to an `or`, a `)` or the end of the text.
    fn all(&mut self) -> Result<QueryTerm, QueryError> {
        let mut terms = Vec::new();
        loop {
            terms.push(self.term()?);
            self.skip_blanks();
            let start = self.at;
            if self.take_operator(&["and", "&&"]) {
                continue;
            }
            if self.rest().is_empty() || self.rest().starts_with(')') || self.take_operator(&["or", "||"]) {
                self.at = start;
                return Ok(QueryTerm::all(terms));
            }
        }
    }

    fn term(&mut self) -> Result<QueryTerm, QueryError> {
        self.skip_blanks();
        if self.is_at_end() {
            return Err(self.error(ANYTHING, &self.rest()[..self.rest().len().min(1)]));
        }
        if self.depth == MAX_DEPTH {
            return Err(self.error(format!("at most {MAX_DEPTH} levels"), "one more"));
        }
        self.depth += 1;
        let term = if self.take("(") {
            let term = self.any()?;
            if !self.take(")") {
                return Err(self.error("a `)`", ""));
            }
            term
        } else if self.take_negation() {
            QueryTerm::Not(Box::new(self.term()?))
        } else {
            self.test()?
        };
        self.depth -= 1;
        Ok(term)
    }

    fn test(&mut self) -> Result<QueryTerm, QueryError> {
        self.count_test()?;
        let rest = self.rest();
        if rest.starts_with("$.") || rest.starts_with("$[") {
            return self.path();
        }
        if let Some((name, _)) = rest.split_once(':')
            && let Some(key) = KEYS.iter().find(|key| key.name.eq_ignore_ascii_case(name))
        {
            self.at += name.len() + 1;
            return self.field(key);
        }
        let (form, length) = if let Some(regex) = regex(rest) {
            regex
        } else if let Some((text, length)) = quoted(rest)
            && is_end(&rest[length..])
        {
            (PatternSyntax::Plain(text), length)
        } else {
            let text = word(rest);
            (PatternSyntax::Plain(text.to_owned()), text.len())
        };
        let pattern = self.pattern(form)?;
        self.at += length;
        Ok(QueryTerm::Test(Test::Text(pattern)))
    }

    fn count_test(&mut self) -> Result<(), QueryError> {
        self.tests += 1;
        if self.tests > MAX_TESTS {
            return Err(self.error(format!("at most {MAX_TESTS} things to look for"), "one more"));
        }
        Ok(())
    }

    fn pattern(&self, form: PatternSyntax) -> Result<Pattern, QueryError> {
        Pattern::new(form).map_err(|error| match error {
            regex::Error::CompiledTooBig(_) => self.error("a smaller regular expression", word(self.rest())),
            // Keep only the last line of the regex error, which has the reason. The other lines only point to the
            // position.
            other => {
                let reason = other.to_string();
                let reason = reason.lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned();
                self.error(format!("a regular expression ({reason})"), word(self.rest()))
            }
        })
    }

    /// Reads the value after `key:`.
    fn field(&mut self, key: &'static Key) -> Result<QueryTerm, QueryError> {
        match &key.kind {
            KeyValueKind::Whole(words) => self.words(key, *words, PatternSyntax::Whole),
            KeyValueKind::Part(words) => self.words(key, *words, PatternSyntax::Part),
            KeyValueKind::Choice => self.choices(key, None),
            KeyValueKind::Number(property) => self.choices(key, Some(*property)),
        }
    }

    fn words(
        &mut self,
        key: &'static Key,
        words: TextProperty,
        form: fn(Vec<Piece>) -> PatternSyntax,
    ) -> Result<QueryTerm, QueryError> {
        if self.is_at_end() {
            return Err(self.error(format!("a value such as in `{}`", key.example), word(self.rest())));
        }
        let (pieces, length) = pieces(self.rest());
        let pattern = self.pattern(form(pieces))?;
        self.at += length;
        Ok(QueryTerm::Test(Test::Words(key, words, pattern)))
    }

    /// Reads the values of a key, separated by commas, such as `ping,pong` or numbers. The resulting term matches a
    /// frame that has any of them.
    fn choices(&mut self, key: &'static Key, property: Option<NumberProperty>) -> Result<QueryTerm, QueryError> {
        let mut terms = Vec::new();
        for value in word(self.rest()).split(',') {
            if !terms.is_empty() {
                self.at += 1;
                self.count_test()?;
            }
            let choice = key.choices.iter().find(|choice| choice.name.eq_ignore_ascii_case(value));
            terms.push(match (choice, property) {
                (Some(choice), _) => QueryTerm::Test(Test::Choice(key, choice)),
                (None, Some(property)) => self.number(key, property, value)?,
                (None, None) => return Err(self.error(one_of(key), value)),
            });
            self.at += value.len();
        }
        Ok(QueryTerm::any(terms))
    }

    fn number(&self, key: &'static Key, property: NumberProperty, text: &str) -> Result<QueryTerm, QueryError> {
        let test = |operator, value| QueryTerm::Test(Test::Number(key, property, operator, value));
        let term = match (Operator::split(text), text.split_once("..")) {
            (Some((operator, value)), _) => property.unit.parse(value).map(|value| test(operator, value)),
            (None, Some((from, to))) => match (property.unit.parse(from), property.unit.parse(to)) {
                (Some(from), Some(to)) => {
                    Some(QueryTerm::All(vec![test(Operator::AtLeast, from), test(Operator::AtMost, to)]))
                }
                _ => None,
            },
            // Reject a time without a comparison or a range, because hardly any frame would have exactly that time.
            (None, None) if property.unit == Unit::Time => None,
            (None, None) => property.unit.parse(text).map(|value| test(Operator::Equal, value)),
        };
        let expected = || match key.choices {
            [] => Cow::Borrowed(property.unit.example()),
            _ => format!("{} or {}", one_of(key), property.unit.example()).into(),
        };
        term.ok_or_else(|| self.error(expected(), text))
    }

    /// Reads a path such as `$.name[0]`, and the expected value.
    fn path(&mut self) -> Result<QueryTerm, QueryError> {
        self.at += 1;
        let mut steps = Vec::new();
        loop {
            if self.take(".") {
                steps.push(self.name()?);
            } else if self.take("[") {
                steps.push(self.bracket()?);
            } else {
                break;
            }
        }
        let start = self.at;
        self.skip_blanks();
        if self.take("!=") {
            let wanted = self.equal()?;
            return Ok(QueryTerm::Not(Box::new(QueryTerm::Test(Test::Path(Path { steps, wanted })))));
        }
        let wanted = match Operator::split(self.rest()) {
            Some((operator, rest)) => {
                self.at = self.text.len() - rest.len();
                if operator == Operator::Equal { self.equal()? } else { self.ordered(operator)? }
            }
            None => {
                self.at = start;
                ExpectedValue::Anything
            }
        };
        if !self.is_at_end() {
            return Err(self.error("`.`, `[`, or one of `=`, `!=`, `<`, `<=`, `>`, `>=`", word(self.rest())));
        }
        Ok(QueryTerm::Test(Test::Path(Path { steps, wanted })))
    }

    fn name(&mut self) -> Result<PathStep, QueryError> {
        let rest = self.rest();
        let length = rest.find(|c: char| c.is_whitespace() || ".[]=!<>()\"".contains(c)).unwrap_or(rest.len());
        if length == 0 {
            return Err(self.error("the name of a field", word(rest)));
        }
        self.at += length;
        Ok(if &rest[..length] == "*" { PathStep::Every } else { PathStep::Name(rest[..length].to_owned()) })
    }

    /// Reads the rest of `[..]` after the opening bracket.
    fn bracket(&mut self) -> Result<PathStep, QueryError> {
        let rest = self.rest();
        let (step, length) = match quoted(rest) {
            Some((name, length)) => (Some(PathStep::Name(name)), length),
            None => {
                let inside = &rest[..rest.find(']').unwrap_or(rest.len())];
                let step = if inside == "*" { Some(PathStep::Every) } else { inside.parse().ok().map(PathStep::Index) };
                (step, inside.len())
            }
        };
        let step = step.ok_or_else(|| self.error("a number, `*` or a name in quotes", word(rest)))?;
        self.at += length;
        if !self.take("]") {
            return Err(self.error("a `]`", word(self.rest())));
        }
        Ok(step)
    }

    fn equal(&mut self) -> Result<ExpectedValue, QueryError> {
        self.skip_blanks();
        if self.is_at_end() {
            return Err(self.error("a value", word(self.rest())));
        }
        let (pieces, length) = pieces(self.rest());
        let number = match pieces.as_slice() {
            [Piece::Text(text)] => text.parse().ok().filter(|number: &f64| number.is_finite()),
            _ => None,
        };
        let pattern = self.pattern(PatternSyntax::Whole(pieces))?;
        self.at += length;
        Ok(ExpectedValue::Text(pattern, number))
    }

    fn ordered(&mut self, operator: Operator) -> Result<ExpectedValue, QueryError> {
        self.skip_blanks();
        let text = word(self.rest());
        let number = text.parse().ok().filter(|number: &f64| number.is_finite());
        let number = number.ok_or_else(|| self.error("a number", text))?;
        self.at += text.len();
        Ok(ExpectedValue::Number(operator, number))
    }
}

fn one_of(key: &Key) -> String {
    let names: Vec<_> = key.choices.iter().map(|choice| format!("`{}`", choice.name)).collect();
    format!("one of {}", names.join(", "))
}

//! Converts JSON to the term that Jason, the JSON library of Phoenix, would decode, whatever a client has put into it.
//! Keys are binaries, so Phoenix gets no new atoms. Two things are valid in JSON and crash Phoenix, so they are changed
//! as a browser would see them: of equal keys the last one stays, and half a surrogate pair becomes U+FFFD.
//!
//! `serde_json` has checked the syntax, but cannot do the conversion: it refuses half a surrogate pair, and rounds
//! large integers.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use wingbeat_token::hooks::etf::Term;

use super::{BridgeError, MAX_DEPTH, digits};

/// The error for text that is not JSON, which a [`RawValue`] never is.
const SYNTAX: BridgeError = BridgeError::NoJson("invalid syntax");

pub(crate) fn from_json(json: &RawValue) -> Result<Term, BridgeError> {
    JsonParser(json.get()).value(0)
}

/// A parser, with the JSON text that it has not read yet.
struct JsonParser<'a>(&'a str);

impl JsonParser<'_> {
    fn value(&mut self, depth: usize) -> Result<Term, BridgeError> {
        if depth > MAX_DEPTH {
            return Err(BridgeError::TooDeep);
        }
        if self.take('"') {
            self.string().map(Term::Binary)
        } else if self.take('[') {
            self.array(depth)
        } else if self.take('{') {
            self.object(depth)
        } else {
            self.literal()
        }
    }

    /// Skips white space, and then the character `expected` if it is next. Returns whether it was.
    fn take(&mut self, expected: char) -> bool {
        self.0 = self.0.trim_ascii_start();
        let Some(rest) = self.0.strip_prefix(expected) else { return false };
        self.0 = rest;
        true
    }

    fn array(&mut self, depth: usize) -> Result<Term, BridgeError> {
        let mut items = Vec::new();
        while !self.take(']') {
            items.push(self.value(depth + 1)?);
            self.take(',');
        }
        Ok(Term::List(items))
    }

    fn object(&mut self, depth: usize) -> Result<Term, BridgeError> {
        let mut entries = BTreeMap::new();
        while self.take('"') {
            let key = self.string()?;
            self.take(':');
            entries.insert(key, self.value(depth + 1)?);
            self.take(',');
        }
        self.take('}');
        Ok(Term::Map(entries.into_iter().map(|(key, value)| (Term::Binary(key), value)).collect()))
    }

    /// Reads a string after its opening quote.
    fn string(&mut self) -> Result<Vec<u8>, BridgeError> {
        let mut text = String::new();
        loop {
            let (plain, rest) = self.0.split_at(self.0.find(['"', '\\']).ok_or(SYNTAX)?);
            text += plain;
            self.0 = rest;
            if self.take('"') {
                return Ok(text.into_bytes());
            }
            let units = char::decode_utf16(std::iter::from_fn(|| self.escape()));
            text.extend(units.map(|char| char.unwrap_or(char::REPLACEMENT_CHARACTER)));
            if self.0.starts_with('\\') {
                return Err(SYNTAX);
            }
        }
    }

    /// Reads an escape sequence, if one is next. Returns its unit of UTF-16.
    fn escape(&mut self) -> Option<u16> {
        let (letter, rest) = self.0.strip_prefix('\\')?.split_at_checked(1)?;
        let (unit, rest) = match letter.as_bytes()[0] {
            b'u' => (u16::from_str_radix(rest.get(..4)?, 16).ok()?, &rest[4..]),
            b'b' => (0x08, rest),
            b't' => (0x09, rest),
            b'n' => (0x0A, rest),
            b'f' => (0x0C, rest),
            b'r' => (0x0D, rest),
            other => (other.into(), rest),
        };
        self.0 = rest;
        Some(unit)
    }

    fn literal(&mut self) -> Result<Term, BridgeError> {
        let is_end = |char: char| matches!(char, ',' | ']' | '}') || char.is_ascii_whitespace();
        let (literal, rest) = self.0.split_at(self.0.find(is_end).unwrap_or(self.0.len()));
        self.0 = rest;
        let unsigned = literal.strip_prefix('-').unwrap_or(literal);
        match literal {
            "" => Err(SYNTAX),
            "null" => Ok(Term::atom("nil")),
            "true" | "false" => Ok(Term::atom(literal)),
            _ if unsigned.bytes().all(|byte| byte.is_ascii_digit()) => match literal.parse() {
                Ok(value) => Ok(Term::Integer(i64::into(value))),
                Err(_) => digits::parse(literal.starts_with('-'), unsigned.as_bytes()),
            },
            _ => match literal.parse::<f64>() {
                Ok(value) if value.is_finite() => Ok(Term::Float(value)),
                _ => Err(BridgeError::Number),
            },
        }
    }
}

//! Decodes terms. Bytes after the term are ignored, as in the BEAM. The input can come from anybody: lengths are
//! checked before memory is allocated, and the nesting is limited because decoding is recursive.

use super::input::{DecodeError, TermInput, open};
use super::{MAX_DEPTH, MAX_INFLATED_BYTES, Term, tag};

/// The limits of a [`Reader`].
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// How deep terms may nest.
    pub max_depth: usize,
    /// How many terms the reader decodes in all, inner ones included. One byte of input can be a term, which takes 32
    /// bytes of memory.
    pub max_terms: usize,
    /// Whether functions, bit strings and improper lists become [`Term::Opaque`]. Otherwise they are errors.
    pub keeps_all: bool,
}

/// Decodes the term inside a token, with fixed limits on its depth and its inflated size. Inflates the term first if it
/// is compressed.
pub(crate) fn decode(bytes: &[u8]) -> Result<Term, DecodeError> {
    decode_with_next(bytes).map(|(term, _)| term)
}

/// Like [`decode`], but also returns the next term, if the bytes after the first term begin with one.
pub(crate) fn decode_with_next(bytes: &[u8]) -> Result<(Term, Option<Term>), DecodeError> {
    let limits = Limits { max_depth: MAX_DEPTH, max_terms: usize::MAX, keeps_all: false };
    let bytes = open(bytes, MAX_INFLATED_BYTES)?;
    let mut reader = Reader::new(&bytes, limits);
    Ok((reader.term()?, reader.term().ok()))
}

/// Reads terms one after the other.
#[derive(Debug)]
pub struct Reader<'a> {
    input: TermInput<'a>,
    limits: Limits,
    terms_left: usize,
}

impl<'a> Reader<'a> {
    /// Creates a reader for `bytes`, which have no version byte, such as those that [`open`] and [`skip`](Self::skip)
    /// return.
    pub fn new(bytes: &'a [u8], limits: Limits) -> Self {
        Self { input: TermInput(bytes), limits, terms_left: limits.max_terms }
    }

    /// Decodes the next term.
    pub fn term(&mut self) -> Result<Term, DecodeError> {
        self.count_terms(1)?;
        self.term_at(0)
    }

    /// Returns the bytes of the next term without decoding them. The limits do not apply.
    pub fn skip(&mut self) -> Result<&'a [u8], DecodeError> {
        self.input.skip()
    }

    /// If the next term is a tuple of at most 255 elements, returns its size, and moves the reader to its first
    /// element.
    pub fn enter_tuple(&mut self) -> Option<usize> {
        let [tag::SMALL_TUPLE, size, rest @ ..] = self.input.0 else { return None };
        self.input.0 = rest;
        Some(usize::from(*size))
    }

    /// If the next term is a map, returns its size, and moves the reader to its first key.
    pub fn enter_map(&mut self) -> Option<usize> {
        let (size, rest) = self.input.0.strip_prefix(&[tag::MAP])?.split_first_chunk()?;
        self.input.0 = rest;
        Some(u32::from_be_bytes(*size) as usize)
    }

    fn term_at(&mut self, depth: usize) -> Result<Term, DecodeError> {
        if depth > self.limits.max_depth {
            return Err(DecodeError::TooDeep(self.limits.max_depth));
        }
        let start = self.input;
        match self.input.u8()? {
            tag::SMALL_INTEGER => Ok(Term::Integer(self.input.u8()?.into())),
            tag::INTEGER => Ok(Term::Integer(i32::from_be_bytes(self.input.array()?).into())),
            tag::SMALL_BIG => self.input.u8().and_then(|len| self.big(len.into())),
            tag::LARGE_BIG => self.input.count().and_then(|len| self.big(len)),
            tag::FLOAT => self.float(),
            tag::BINARY => self.input.count().and_then(|len| Ok(Term::Binary(self.input.take(len)?.to_vec()))),
            tag::NIL => Ok(Term::List(Vec::new())),
            tag::STRING => self.byte_list(),
            tag::LIST => self.list(start, depth),
            tag::SMALL_TUPLE => self.input.u8().and_then(|count| self.terms(count.into(), depth)).map(Term::Tuple),
            tag::LARGE_TUPLE => self.input.count().and_then(|count| self.terms(count, depth)).map(Term::Tuple),
            tag::MAP => self.map(depth),
            tag::PID | tag::NEW_PID | tag::PORT | tag::NEW_PORT | tag::V4_PORT => self.opaque(start),
            tag::NEW_REFERENCE | tag::NEWER_REFERENCE => self.opaque(start),
            tag::FUNCTION | tag::EXPORT | tag::BIT_BINARY if self.limits.keeps_all => self.opaque(start),
            other => self.atom(other),
        }
    }

    fn count_terms(&mut self, count: usize) -> Result<(), DecodeError> {
        self.terms_left = self.terms_left.checked_sub(count).ok_or(DecodeError::TooMany(self.limits.max_terms))?;
        Ok(())
    }

    /// Checks the number of terms that follow. Each takes at least one byte, so a count beyond the rest of the input is
    /// refused before memory is allocated.
    fn expect_terms(&mut self, count: usize) -> Result<(), DecodeError> {
        if count > self.input.0.len() { Err(DecodeError::Truncated) } else { self.count_terms(count) }
    }

    fn terms(&mut self, count: usize, depth: usize) -> Result<Vec<Term>, DecodeError> {
        self.expect_terms(count)?;
        let mut terms = Vec::new();
        for _ in 0..count {
            terms.push(self.term_at(depth + 1)?);
        }
        Ok(terms)
    }

    fn list(&mut self, start: TermInput<'a>, depth: usize) -> Result<Term, DecodeError> {
        let count = self.input.count()?;
        let items = self.terms(count, depth)?;
        match self.input.u8()? {
            tag::NIL => Ok(Term::List(items)),
            _ if self.limits.keeps_all => {
                // The improper list is now read a second time, as bytes. Each byte counts towards `max_terms`, because
                // nested improper lists read the same bytes again at every level.
                self.count_terms(self.input.since(start).len())?;
                self.opaque(start)
            }
            _ => Err(DecodeError::Improper),
        }
    }

    fn map(&mut self, depth: usize) -> Result<Term, DecodeError> {
        let count = self.input.count()?;
        self.expect_terms(count.saturating_mul(2))?;
        let mut entries = Vec::new();
        for _ in 0..count {
            entries.push((self.term_at(depth + 1)?, self.term_at(depth + 1)?));
        }
        Ok(Term::Map(entries))
    }

    fn byte_list(&mut self) -> Result<Term, DecodeError> {
        let len = self.input.u16()?;
        self.expect_terms(len)?;
        Ok(Term::List(self.input.take(len)?.iter().map(|&byte| Term::Integer(byte.into())).collect()))
    }

    fn float(&mut self) -> Result<Term, DecodeError> {
        let value = f64::from_be_bytes(self.input.array()?);
        if value.is_finite() { Ok(Term::Float(value)) } else { Err(DecodeError::Float) }
    }

    fn big(&mut self, len: usize) -> Result<Term, DecodeError> {
        let negative = self.input.u8()? != 0;
        Ok(Term::integer(negative, self.input.take(len)?))
    }

    /// Decodes an atom: in UTF-8, or in the Latin-1 of OTP 25 and older, where each byte is its own code point.
    fn atom(&mut self, tag: u8) -> Result<Term, DecodeError> {
        let name = self.input.name(tag)?;
        match tag {
            tag::ATOM | tag::SMALL_ATOM => Ok(Term::Atom(name.iter().copied().map(char::from).collect())),
            _ => str::from_utf8(name).map(Term::atom).map_err(|_| DecodeError::Atom),
        }
    }

    /// Returns the term that begins at `start` as `Term::Opaque`, which holds its bytes without decoding them.
    fn opaque(&mut self, start: TermInput<'a>) -> Result<Term, DecodeError> {
        self.input = start;
        Ok(Term::Opaque(self.input.skip()?.to_vec()))
    }
}

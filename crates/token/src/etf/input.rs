//! Reads the bytes of a term: its version and compression, its numbers and lengths, and where it ends.

use std::borrow::Cow;
use std::io::Read as _;

use flate2::read::ZlibDecoder;

use super::{VERSION, tag};

/// The bytes are not a supported term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("term does not begin with the version byte")]
    Version,
    #[error("term ends too early")]
    Truncated,
    #[error("term has tag {0}, which is not taken")]
    Tag(u8),
    #[error("term nests deeper than {0} levels")]
    TooDeep(usize),
    #[error("term has more than {0} values")]
    TooMany(usize),
    #[error("list does not end in the empty list")]
    Improper,
    #[error("atom is not UTF-8")]
    Atom,
    #[error("float is not a finite number")]
    Float,
    #[error("compressed term cannot be inflated to its announced size")]
    Compressed,
    #[error("compressed term would be larger than {0} bytes")]
    TooLarge(usize),
    #[error("term has another shape than a token's")]
    Shape,
}

/// Checks the version byte, and returns the bytes after it. Inflates them if they are compressed.
pub fn open(bytes: &[u8], max_inflated_bytes: usize) -> Result<Cow<'_, [u8]>, DecodeError> {
    let mut input = TermInput(bytes);
    if input.u8()? != VERSION {
        return Err(DecodeError::Version);
    }
    if input.0.first() != Some(&tag::COMPRESSED) {
        return Ok(input.0.into());
    }
    input.u8()?;
    let size = input.count()?;
    if size > max_inflated_bytes {
        return Err(DecodeError::TooLarge(max_inflated_bytes));
    }
    let mut inflated = Vec::new();
    // Read one byte more than announced, to find a stream that is too long.
    let limit = size as u64 + 1;
    ZlibDecoder::new(input.0).take(limit).read_to_end(&mut inflated).map_err(|_| DecodeError::Compressed)?;
    if inflated.len() == size { Ok(inflated.into()) } else { Err(DecodeError::Compressed) }
}

/// The bytes of an encoded term that have not been read yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct TermInput<'a>(pub(super) &'a [u8]);

/// The part of a term that follows its head: plain bytes, and then nested terms.
struct Remainder {
    bytes: usize,
    terms: usize,
}

impl Remainder {
    fn of_bytes(bytes: usize) -> Self {
        Self { bytes, terms: 0 }
    }

    fn of_terms(terms: usize) -> Self {
        Self { bytes: 0, terms }
    }
}

impl<'a> TermInput<'a> {
    pub(super) fn take(&mut self, len: usize) -> Result<&'a [u8], DecodeError> {
        let (taken, rest) = self.0.split_at_checked(len).ok_or(DecodeError::Truncated)?;
        self.0 = rest;
        Ok(taken)
    }

    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let (taken, rest) = self.0.split_first_chunk().ok_or(DecodeError::Truncated)?;
        self.0 = rest;
        Ok(*taken)
    }

    pub(super) fn u8(&mut self) -> Result<u8, DecodeError> {
        self.array().map(u8::from_be_bytes)
    }

    pub(super) fn u16(&mut self) -> Result<usize, DecodeError> {
        self.array().map(|bytes| u16::from_be_bytes(bytes).into())
    }

    /// Reads a count or length of four bytes.
    pub(super) fn count(&mut self) -> Result<usize, DecodeError> {
        self.array().map(|bytes| u32::from_be_bytes(bytes) as usize)
    }

    /// The bytes that were read since `start`, which is an earlier copy of this input.
    pub(super) fn since(self, start: Self) -> &'a [u8] {
        &start.0[..start.0.len() - self.0.len()]
    }

    /// Reads the name of an atom whose tag is `tag`.
    pub(super) fn name(&mut self, tag: u8) -> Result<&'a [u8], DecodeError> {
        let len = match tag {
            tag::ATOM | tag::ATOM_UTF8 => self.u16()?,
            tag::SMALL_ATOM | tag::SMALL_ATOM_UTF8 => self.u8()?.into(),
            other => return Err(DecodeError::Tag(other)),
        };
        self.take(len)
    }

    /// Passes over one term of any kind and depth, and returns its bytes. This needs no memory and no recursion.
    pub(super) fn skip(&mut self) -> Result<&'a [u8], DecodeError> {
        let start = *self;
        let mut pending = 1_usize;
        while pending > 0 {
            let Remainder { bytes, terms } = self.head()?;
            self.take(bytes)?;
            pending = (pending - 1).saturating_add(terms);
        }
        Ok(self.since(start))
    }

    /// Reads the beginning of a term. Returns the size of its remainder.
    fn head(&mut self) -> Result<Remainder, DecodeError> {
        Ok(match self.u8()? {
            tag::NIL => Remainder::of_bytes(0),
            tag::SMALL_INTEGER => Remainder::of_bytes(1),
            tag::INTEGER => Remainder::of_bytes(4),
            tag::FLOAT => Remainder::of_bytes(8),
            tag::SMALL_BIG => Remainder::of_bytes(1 + usize::from(self.u8()?)),
            tag::LARGE_BIG | tag::BIT_BINARY => Remainder::of_bytes(self.count()?.saturating_add(1)),
            tag::BINARY => Remainder::of_bytes(self.count()?),
            tag::STRING => Remainder::of_bytes(self.u16()?),
            // The size of a function includes the four bytes of the size field itself.
            tag::FUNCTION => Remainder::of_bytes(self.count()?.checked_sub(4).ok_or(DecodeError::Truncated)?),
            tag::EXPORT => Remainder::of_terms(3),
            tag::SMALL_TUPLE => Remainder::of_terms(self.u8()?.into()),
            tag::LARGE_TUPLE => Remainder::of_terms(self.count()?),
            tag::LIST => Remainder::of_terms(self.count()?.saturating_add(1)),
            tag::MAP => Remainder::of_terms(self.count()?.saturating_mul(2)),
            // The sums are the sizes of the fields after the node name: identifiers, and the node's creation.
            tag::PID => self.node(4 + 4 + 1)?,
            tag::NEW_PID => self.node(4 + 4 + 4)?,
            tag::PORT => self.node(4 + 1)?,
            tag::NEW_PORT => self.node(4 + 4)?,
            tag::V4_PORT => self.node(8 + 4)?,
            tag::NEW_REFERENCE => self.u16().and_then(|words| self.node(1 + 4 * words))?,
            tag::NEWER_REFERENCE => self.u16().and_then(|words| self.node(4 + 4 * words))?,
            // Any other term must be an atom, which ends with its name.
            other => {
                self.name(other)?;
                Remainder::of_bytes(0)
            }
        })
    }

    /// Reads the node name with which a process id, port or reference begins. Returns the size of the remainder, which
    /// is `bytes` bytes of numbers and no nested terms.
    fn node(&mut self, bytes: usize) -> Result<Remainder, DecodeError> {
        let tag = self.u8()?;
        self.name(tag)?;
        Ok(Remainder::of_bytes(bytes))
    }
}

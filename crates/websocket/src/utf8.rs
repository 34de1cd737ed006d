//! Checks UTF-8 that arrives in pieces (§5.6, §8.1). Invalid text fails at its first invalid byte.

#![allow(unsafe_code)]

use alloc::string::String;
use alloc::vec::Vec;

use crate::partial_frame::PartialFrame;

/// Returns the bytes as text, or `None` if they are not UTF-8.
#[inline]
pub(crate) fn check(bytes: &[u8]) -> Option<&str> {
    simdutf8::basic::from_utf8(bytes).ok()
}

/// The same as [`check`], but takes ownership of the bytes. `String::from_utf8` would check them without SIMD.
#[cfg(feature = "deflate")]
pub(crate) fn into_string(bytes: Vec<u8>) -> Option<String> {
    let count = bytes.len();
    let mut payload = PayloadBuffer { bytes, ..PayloadBuffer::new(true) };
    payload.take(count).ok()?;
    payload.into_text().ok()
}

/// The error for text that is not UTF-8, and that no further bytes can make valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NotUtf8;

/// The start of a character whose rest has not arrived: at most three bytes that can begin a character.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PartialCharacter {
    bytes: [u8; 3],
    len: u8,
}

impl PartialCharacter {
    /// Whether the text so far ends at a character boundary.
    #[inline]
    pub(crate) const fn is_empty(self) -> bool {
        self.len == 0
    }

    /// How many bytes of the incomplete character are missing.
    pub(crate) const fn missing_bytes(self) -> usize {
        width(self.bytes[0]) - self.len as usize
    }

    /// Returns the complete characters of `piece` and stores the start of an incomplete one at its end. `self` must be
    /// empty.
    pub(crate) fn take_whole<'p>(&mut self, piece: &'p [u8]) -> Result<&'p str, NotUtf8> {
        let (whole, tail) = piece.split_at(piece.len() - unfinished(piece));
        if !tail.is_empty() {
            self.keep(tail)?;
        }
        check(whole).ok_or(NotUtf8)
    }

    /// Checks the next `piece` and passes all characters that are now complete to `each`, in at most two parts.
    pub(crate) fn push<'p>(&mut self, piece: &'p [u8], mut each: impl FnMut(&str)) -> Result<(), NotUtf8> {
        let mut rest: &'p [u8] = piece;
        if self.len > 0 {
            rest = self.finish_character(rest, &mut each)?;
        }
        let border = rest.len() - unfinished(rest);
        let (whole, tail) = rest.split_at(border);
        if !whole.is_empty() {
            each(check(whole).ok_or(NotUtf8)?);
        }
        if !tail.is_empty() {
            self.keep(tail)?;
        }
        Ok(())
    }

    /// Completes the stored character with the start of `piece` and returns the rest of `piece`.
    fn finish_character<'p>(&mut self, piece: &'p [u8], each: &mut impl FnMut(&str)) -> Result<&'p [u8], NotUtf8> {
        let held = usize::from(self.len);
        let missing = (width(self.bytes[0]) - held).min(piece.len());
        let (now, rest) = piece.split_at(missing);
        let mut bytes = [0; 4];
        bytes[..held].copy_from_slice(&self.bytes[..held]);
        bytes[held..held + missing].copy_from_slice(now);
        let bytes = &bytes[..held + missing];
        match core::str::from_utf8(bytes) {
            Ok(character) => {
                self.len = 0;
                each(character);
            }
            Err(_) => self.keep(bytes)?,
        }
        Ok(rest)
    }

    /// Stores the start of a character, or fails if no character starts with these bytes.
    fn keep(&mut self, start: &[u8]) -> Result<(), NotUtf8> {
        if !may_begin_character(start) {
            return Err(NotUtf8);
        }
        self.bytes[..start.len()].copy_from_slice(start);
        self.len = start.len() as u8;
        Ok(())
    }
}

/// The payload of an incomplete message. Text is checked as it arrives.
///
/// The conversion to a `String` is `unsafe`, because `String::from_utf8` would check the whole text again, without
/// SIMD. For 1 MiB that is not ASCII, that takes about as long as the whole echo of such a message.
#[derive(Debug)]
pub(crate) struct PayloadBuffer {
    /// The payload is `bytes[..len]`. The next bytes can be read into the part after it.
    bytes: Vec<u8>,
    len: usize,
    is_text: bool,
    /// The number of bytes at the start that are complete, valid characters.
    checked: usize,
}

impl PayloadBuffer {
    pub(crate) const fn new(is_text: bool) -> Self {
        Self { bytes: Vec::new(), len: 0, is_text, checked: 0 }
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// Reserves space for `bytes` in total.
    pub(crate) fn reserve_exact(&mut self, bytes: usize) {
        self.bytes.reserve_exact(bytes.saturating_sub(self.bytes.len()));
    }

    pub(crate) fn capacity(&self) -> usize {
        self.bytes.capacity()
    }

    /// Appends a copy of `bytes`.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Result<(), NotUtf8> {
        let space = &mut self.bytes[self.len..];
        let (front, back) = bytes.split_at(space.len().min(bytes.len()));
        space[..front.len()].copy_from_slice(front);
        self.bytes.extend_from_slice(back);
        self.take(bytes.len())
    }

    /// The part of the buffer after the payload, into which the next bytes can be read.
    pub(crate) fn space(&mut self) -> &mut [u8] {
        &mut self.bytes[self.len..]
    }

    /// Moves the payload to `buffer`, which must be longer.
    pub(crate) fn move_to(&mut self, mut buffer: Vec<u8>) {
        buffer[..self.len].copy_from_slice(&self.bytes[..self.len]);
        self.bytes = buffer;
    }

    /// Call this after `count` bytes were read into the [`space`](Self::space). `frame` is the incomplete frame.
    pub(crate) fn take_read(&mut self, count: usize, frame: &mut PartialFrame) -> Result<(), NotUtf8> {
        let (piece, _) = frame.take(&mut self.bytes[self.len..][..count]);
        // Use the length of `piece` instead of `count`: bytes after the frame are neither unmasked nor checked.
        let count = piece.len();
        self.take(count)
    }

    fn take(&mut self, count: usize) -> Result<(), NotUtf8> {
        self.len += count;
        if !self.is_text {
            return Ok(());
        }
        let rest = &self.bytes[self.checked..self.len];
        let (whole, tail) = rest.split_at(rest.len() - unfinished(rest));
        check(whole).ok_or(NotUtf8)?;
        self.checked += whole.len();
        if tail.is_empty() || may_begin_character(tail) { Ok(()) } else { Err(NotUtf8) }
    }

    pub(crate) fn into_bytes(mut self) -> Vec<u8> {
        self.bytes.truncate(self.len);
        self.bytes
    }

    /// The text, if it does not end inside a character.
    pub(crate) fn into_text(self) -> Result<String, NotUtf8> {
        if !self.is_text || self.checked != self.len {
            return Err(NotUtf8);
        }
        // SAFETY: `take` has checked the first `checked` bytes, which are all bytes, and nothing changes them after
        // that.
        Ok(unsafe { String::from_utf8_unchecked(self.into_bytes()) })
    }
}

/// Whether `start` is an incomplete character that more bytes can complete.
fn may_begin_character(start: &[u8]) -> bool {
    core::str::from_utf8(start).is_err_and(|error| error.valid_up_to() == 0 && error.error_len().is_none())
}

/// How many bytes a character has that starts with `lead`. 1 for a byte that cannot start a character, so that it is
/// checked at once.
const fn width(lead: u8) -> usize {
    match lead {
        0xC0..=0xDF => 2,
        0xE0..=0xEF => 3,
        0xF0..=0xF4 => 4,
        _ => 1,
    }
}

/// How many bytes at the end belong to an incomplete character: 0 to 3.
fn unfinished(bytes: &[u8]) -> usize {
    for (index, &byte) in bytes.iter().rev().take(3).enumerate() {
        let is_continuation = byte & 0xC0 == 0x80;
        if !is_continuation {
            return if width(byte) > index + 1 { index + 1 } else { 0 };
        }
    }
    0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TEST_STEP;

    /// Checks text in pieces. Returns the text, or the index of the piece that made it invalid.
    fn push_all(pieces: &[&[u8]]) -> Result<(String, bool), usize> {
        let (mut pending, mut text) = (PartialCharacter::default(), String::new());
        for (index, piece) in pieces.iter().enumerate() {
            pending.push(piece, |characters| text.push_str(characters)).map_err(|NotUtf8| index)?;
        }
        Ok((text, pending.is_empty()))
    }

    /// Checks text in pieces with a [`PayloadBuffer`]. Returns the text, `None` if it ends within a character, or the
    /// index of the piece that made it invalid.
    fn collect(pieces: &[&[u8]]) -> Result<Option<String>, usize> {
        let mut payload = PayloadBuffer::new(true);
        for (index, piece) in pieces.iter().enumerate() {
            payload.push(piece).map_err(|NotUtf8| index)?;
        }
        Ok(payload.into_text().ok())
    }

    #[test]
    fn ws_t1_pieces() {
        for (pieces, expected) in [
            (&[][..], Ok(("", true))),
            (&[&b""[..], b"", b""], Ok(("", true))),
            (&[b"a\xC3", b"\xB6b"], Ok(("a\u{F6}b", true))),
            (&[b"\xE2", b"", b"\x82", b"\xAC"], Ok(("\u{20AC}", true))),
            (&[b"\xF0\x9F", b"\x90\xA6\xF0", b"\x9F\x90\xA6"], Ok(("\u{1F426}\u{1F426}", true))),
            (&[b"a\xF0\x9F\x90"], Ok(("a", false))),
            (&[b"\xC3", b"\xC3"], Err(1)),
            (&[b"\xC3", b"a"], Err(1)),
            (&[b"\xE2\x82", b"a"], Err(1)),
            (&[b"\xB6"], Err(0)),
            (&[b"\xF4", b"\x8F"], Ok(("", false))),
            (&[b"\xF4", b"\x90"], Err(1)),
            (&[b"a\xED\xA0"], Err(0)),
            (&[b"\xED", b"\x9F"], Ok(("", false))),
            (&[b"\xE0", b"\x9F"], Err(1)),
            (&[b"\xC0"], Err(0)),
            (&[b"\xF5"], Err(0)),
            (&[b"\xC3", b"\xB6\xB6"], Err(1)),
            (&[b"\x80\x80\x80\x80"], Err(0)),
        ] {
            let expected = expected.map(|(text, is_whole): (&str, bool)| (String::from(text), is_whole));
            assert_eq!(push_all(pieces), expected, "{pieces:02x?}");
            let collected = expected.map(|(text, is_whole)| is_whole.then_some(text));
            assert_eq!(collect(pieces), collected, "{pieces:02x?}");
        }
    }

    #[test]
    fn ws_t2_every_start_of_two_bytes_is_judged_as_the_standard_library_does() {
        for first in (0..=255).step_by(TEST_STEP) {
            for second in (0..=255).step_by(TEST_STEP) {
                let bytes = [first, second];
                let possible = |bytes: &[u8]| {
                    core::str::from_utf8(bytes).map_or_else(|error| error.error_len().is_none(), |_| true)
                };
                let expected = if !possible(&bytes[..1]) {
                    Err(0)
                } else if possible(&bytes) {
                    Ok(())
                } else {
                    Err(1)
                };
                assert_eq!(push_all(&[&bytes[..1], &bytes[1..]]).map(|_| ()), expected, "{bytes:02x?}");
                assert_eq!(push_all(&[&bytes]).is_ok(), expected.is_ok(), "{bytes:02x?}");
            }
        }
    }
}

//! Decodes text files: UTF-8, or UTF-16, which Windows PowerShell 5 writes with `>`. Both may have a byte order mark.
//!
//! [`decode`] reads a complete file, [`TextReader`] a pipe. Both return UTF-8 without a byte order mark. Half a
//! surrogate pair becomes `U+FFFD`, as in browsers. A pipe can be a terminal, so `TextReader` returns a line before it
//! reads the next one.

use std::borrow::Cow;
use std::io::{self, ErrorKind, Read};
use std::str::Utf8Error;
use std::string::String;
use std::vec::Vec;

/// The size of a read, in bytes.
const CHUNK_BYTES: usize = 8 << 10;

/// The encoding of a text.
#[derive(Clone, Copy, Debug)]
enum TextEncoding {
    Utf8,
    /// UTF-16 with this byte order.
    Utf16(fn([u8; 2]) -> u16),
}

const LITTLE: TextEncoding = TextEncoding::Utf16(u16::from_le_bytes);
const BIG: TextEncoding = TextEncoding::Utf16(u16::from_be_bytes);

impl TextEncoding {
    /// The encoding of a text with this beginning, and the length of its byte order mark. `None` if more bytes are
    /// needed.
    fn of(begin: &[u8], is_all: bool) -> Option<(Self, usize)> {
        Some(match begin {
            [0xEF, 0xBB, 0xBF, ..] => (Self::Utf8, 3),
            [0xFF, 0xFE, ..] => (LITTLE, 2),
            [0xFE, 0xFF, ..] => (BIG, 2),
            // Text without a byte order mark counts as UTF-16 if it begins with two ASCII characters, each with a zero
            // byte. Ordinary UTF-8 text has no zero bytes.
            [1..=0x7F, 0, 1..=0x7F, 0, ..] => (LITTLE, 0),
            [0, 1..=0x7F, 0, 1..=0x7F, ..] => (BIG, 0),
            _ if is_all => (Self::Utf8, 0),
            // These beginnings may still turn out to be UTF-16 or a byte order mark, so more bytes are needed. A
            // complete line counts as UTF-8 at once, because a terminal may send nothing more.
            [] | [0 | 0xEF | 0xFE | 0xFF] | [0xEF, 0xBB] | [0, 1..=0x7F] | [0, 1..=0x7F, 0] => return None,
            [b'\n', ..] | [_, 0, b'\n'] => (Self::Utf8, 0),
            [1..=0x7F] | [1..=0x7F, 0] | [1..=0x7F, 0, 1..=0x7F] => return None,
            _ => (Self::Utf8, 0),
        })
    }
}

/// Decodes a complete file. Carriage returns without a newline, as on old Macs, become newlines.
///
/// # Errors
/// The file is neither UTF-8 nor UTF-16. The error has the position of the first invalid byte, counted after the byte
/// order mark.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Utf8Error> {
    let (encoding, mark) = TextEncoding::of(bytes, true).unwrap_or((TextEncoding::Utf8, 0));
    let text = match encoding {
        TextEncoding::Utf8 => Cow::Borrowed(std::str::from_utf8(&bytes[mark..])?),
        TextEncoding::Utf16(unit) => {
            let mut text = String::new();
            decode_utf16(&bytes[mark..], unit, true, &mut text);
            Cow::Owned(text)
        }
    };
    Ok(if text.contains('\r') && !text.contains('\n') { Cow::Owned(text.replace('\r', "\n")) } else { text })
}

/// Decodes `bytes` and appends them to `text`. Returns the number of bytes that were decoded; the rest is an incomplete
/// character.
fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16, is_all: bool, text: &mut String) -> usize {
    let (units, _) = bytes.as_chunks::<2>();
    // Leave the first half of a surrogate pair for the next call, which gets the second half.
    let ends_within_pair = !is_all && units.last().is_some_and(|last| matches!(unit(*last), 0xD800..=0xDBFF));
    let units = if ends_within_pair { &units[..units.len() - 1] } else { units };
    let letters = char::decode_utf16(units.iter().copied().map(unit));
    text.extend(letters.map(|letter| letter.unwrap_or(char::REPLACEMENT_CHARACTER)));
    2 * units.len()
}

/// Converts text from any of the encodings to UTF-8 while it is read. UTF-8 stays unchanged, including invalid bytes.
#[derive(Debug)]
pub struct TextReader<R> {
    inner: R,
    encoding: Option<TextEncoding>,
    /// Whether only text with a byte order mark is read as UTF-16.
    needs_mark: bool,
    /// Bytes that are not decoded yet.
    raw: Vec<u8>,
    /// The decoded text. `taken` is the number of its bytes that the caller has read.
    text: Vec<u8>,
    taken: usize,
    has_ended: bool,
}

impl<R: Read> TextReader<R> {
    /// Reads from `inner`.
    pub fn new(inner: R) -> Self {
        Self { inner, encoding: None, needs_mark: false, raw: Vec::new(), text: Vec::new(), taken: 0, has_ended: false }
    }

    /// The same as [`new`](Self::new), but only text with a byte order mark is read as UTF-16. Use it for text that may
    /// contain zero bytes.
    pub fn by_mark(inner: R) -> Self {
        Self { needs_mark: true, ..Self::new(inner) }
    }

    /// Reads once, and decodes as much as possible.
    fn fill(&mut self) -> io::Result<()> {
        let mut chunk = [0; CHUNK_BYTES];
        let count = self.inner.read(&mut chunk)?;
        self.raw.extend_from_slice(&chunk[..count]);
        self.has_ended = count == 0;
        if self.needs_mark && !matches!(self.raw.first(), None | Some(0xEF | 0xFE | 0xFF)) {
            self.encoding.get_or_insert(TextEncoding::Utf8);
        }
        if self.encoding.is_none()
            && let Some((encoding, mark)) = TextEncoding::of(&self.raw, self.has_ended)
        {
            self.raw.drain(..mark);
            self.encoding = Some(encoding);
        }
        self.taken = 0;
        self.text.clear();
        match self.encoding {
            None => {}
            Some(TextEncoding::Utf8) => std::mem::swap(&mut self.text, &mut self.raw),
            Some(TextEncoding::Utf16(unit)) => {
                let mut text = String::new();
                let used = decode_utf16(&self.raw, unit, self.has_ended, &mut text);
                self.raw.drain(..used);
                self.text = text.into_bytes();
            }
        }
        Ok(())
    }
}

impl<R: Read> Read for TextReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.taken == self.text.len() {
            if self.has_ended {
                return Ok(0);
            }
            match self.encoding {
                Some(TextEncoding::Utf8) => return self.inner.read(buffer),
                _ => match self.fill() {
                    Err(error) if error.kind() == ErrorKind::Interrupted => {}
                    filled => filled?,
                },
            }
        }
        let count = buffer.len().min(self.text.len() - self.taken);
        buffer[..count].copy_from_slice(&self.text[self.taken..self.taken + count]);
        self.taken += count;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use std::{format, vec};

    use super::*;

    /// A reader of the given bytes. The second field is the most bytes that one call returns.
    struct Pieces<'b>(&'b [u8], usize);

    impl Read for Pieces<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let size = self.1.min(buffer.len());
            (&mut self.0).take(size as u64).read(buffer)
        }
    }

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn text_is_read_whoever_wrote_it() {
        let text = "grüß dich 🪽\r\n{\"a\":1}\n";
        let marked = format!("\u{feff}{text}");
        for bytes in [
            text.as_bytes().to_vec(),
            marked.as_bytes().to_vec(),
            utf16(&marked, u16::to_le_bytes),
            utf16(&marked, u16::to_be_bytes),
            utf16(text, u16::to_le_bytes),
            utf16(text, u16::to_be_bytes),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Ok(text), "{bytes:02x?}");
            for size in [1, 2, 3, 5, 7, 1000] {
                let mut read = String::new();
                TextReader::new(Pieces(&bytes, size)).read_to_string(&mut read).expect("text");
                assert_eq!(read, text, "{bytes:02x?} in pieces of {size}");
            }
        }
    }

    #[test]
    fn what_is_no_text_stays_as_it_is_in_a_pipe() {
        for bytes in [
            &b""[..],
            b"\n",
            b"a",
            b"a\0",
            b"a\0\n",
            b"\0",
            b"\xEF",
            b"\xEF\xBB",
            b"\xff",
            b"\0\x01\x02\x03",
            b"gr\xfc\xdf",
        ] {
            for size in [1, 4] {
                let mut read = Vec::new();
                TextReader::new(Pieces(bytes, size)).read_to_end(&mut read).expect("bytes");
                assert_eq!(read, bytes, "{bytes:02x?}");
            }
        }
        assert_eq!(decode(b"gr\xfc\xdf").expect_err("Latin-1").valid_up_to(), 2);
    }

    #[test]
    fn a_line_is_read_before_the_next_one_has_come() {
        /// A reader that panics if it is read beyond its one line. On a terminal, that read would block.
        struct OneLine<'b>(&'b [u8]);
        impl Read for OneLine<'_> {
            fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
                assert!(!self.0.is_empty(), "nothing more has come");
                self.0.read(&mut buffer[..1])
            }
        }
        for line in [&b"\n"[..], b"a\n", b"a\0\n", b"{}\n"] {
            let mut read = vec![0; line.len()];
            TextReader::new(OneLine(line)).read_exact(&mut read).expect("a line");
            assert_eq!(read, line);
        }
    }

    #[test]
    fn odd_ends_lose_nothing_else() {
        assert_eq!(decode(b"one\rtwo\r").as_deref(), Ok("one\ntwo\n"));
        assert_eq!(decode(b"one\rtwo\n").as_deref(), Ok("one\rtwo\n"));
        assert_eq!(decode(b"\xff\xfeh\0i\0\x3d\xd8").as_deref(), Ok("hi\u{fffd}"));
        assert_eq!(decode(b"\xff\xfeh\0i\0\x3d").as_deref(), Ok("hi"));
    }
}

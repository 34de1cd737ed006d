//! Decodes text files: UTF-8, or UTF-16, which Windows PowerShell 5 writes with `>`. Both may have a byte order mark.
//!
//! [`decode`] reads a complete file, [`TextReader`] a pipe. Both return UTF-8 without a byte order mark. Half a
//! surrogate pair becomes `U+FFFD`, as in browsers.

// These items wrap those of `wingbeat_base` instead of re-exporting them. They are stable API, unlike that crate, and
// the check for API changes cannot follow a re-export.

use std::borrow::Cow;
use std::io::{self, Read};
use std::str::Utf8Error;

use wingbeat_base::text;

/// Decodes a complete file. Carriage returns without a newline, as on old Macs, become newlines.
///
/// # Errors
/// The file is neither UTF-8 nor UTF-16. The error has the position of the first invalid byte, counted after the byte
/// order mark.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, Utf8Error> {
    text::decode(bytes)
}

/// Converts text to UTF-8 while it is read. UTF-8 stays unchanged, including invalid bytes. A pipe can be a terminal,
/// so the reader returns a line before it reads the next one.
#[derive(Debug)]
pub struct TextReader<R>(text::TextReader<R>);

impl<R: Read> TextReader<R> {
    /// Reads from `inner`.
    pub fn new(inner: R) -> Self {
        Self(text::TextReader::new(inner))
    }

    /// The same as [`new`](Self::new), but only text with a byte order mark is read as UTF-16. Use it for text that may
    /// contain zero bytes.
    pub fn by_mark(inner: R) -> Self {
        Self(text::TextReader::by_mark(inner))
    }
}

impl<R: Read> Read for TextReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

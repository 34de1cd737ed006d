//! Keeps the text of a peer from forging a line of the log, or from controlling a terminal.

use core::fmt::{self, Display, Write};

/// Displays a value on one line, with each character that [controls the display](controls_display) escaped.
///
/// Use it in the message of a log line or of a panic. A string field of a log line does not need it, because the
/// subscribers of `tracing` escape such fields.
#[derive(Debug)]
pub struct Escaped<T>(pub T);

impl<T: Display> Display for Escaped<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(EscapingWriter(f), "{}", self.0)
    }
}

/// A writer that escapes its text as [`Escaped`] does, and passes it to the inner writer.
#[derive(Debug)]
pub struct EscapingWriter<W>(pub W);

impl<W: Write> Write for EscapingWriter<W> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let mut written = 0;
        for (at, found) in text.match_indices(controls_display) {
            write!(self.0, "{}{}", &text[written..at], found.escape_default())?;
            written = at + found.len();
        }
        self.0.write_str(&text[written..])
    }
}

/// Whether `letter` can end a line, control a terminal, or reverse the direction of text.
#[must_use]
pub fn controls_display(letter: char) -> bool {
    letter.is_control() || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn only_characters_that_control_the_display_are_escaped() {
        for (text, expected) in [
            (r#"schön, "a\nb""#, r#"schön, "a\nb""#),
            ("a\r\nb\n", r"a\r\nb\n"),
            ("\u{1b}[2J\u{9b}2J", r"\u{1b}[2J\u{9b}2J"),
            ("a\u{2028}b\u{202e}c", r"a\u{2028}b\u{202e}c"),
        ] {
            assert_eq!(Escaped(text).to_string(), expected);
        }
    }
}

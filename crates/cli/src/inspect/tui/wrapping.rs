//! Makes received text safe for the terminal, and wraps long lines. All text that clients and servers have chosen must
//! pass through [`one_line`] before it is drawn: it may contain control characters, such as those that reverse the
//! direction of text.

use std::borrow::Cow;

use ratatui::style::Style;
use ratatui::text::{Line, Span};

use crate::console::readable;

/// The replacement for a tab.
const TAB: &str = "    ";

/// Puts the text on one line and escapes control characters, which the terminal would obey.
pub(super) fn one_line(text: &str) -> Cow<'_, str> {
    match readable(text) {
        shown if shown.contains(['\n', '\t']) => Cow::Owned(shown.replace('\n', "⏎").replace('\t', TAB)),
        shown => shown,
    }
}

/// Where a long line is wrapped.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wrap {
    /// After any character. For text that must be shown exactly, including its spaces.
    Anywhere,
    /// Between words. The following lines are indented by this number of columns.
    Words(usize),
}

/// Wraps a line into lines of at most `width` columns.
pub(super) fn wrap(line: Line<'static>, width: usize, wrap: Wrap) -> Vec<Line<'static>> {
    let width = width.max(1);
    // Try the length in bytes first: it is faster to get than the width in columns, and never smaller.
    if line.spans.iter().map(|span| span.content.len()).sum::<usize>() <= width || line.width() <= width {
        return vec![line];
    }
    let indent = match wrap {
        Wrap::Anywhere => 0,
        Wrap::Words(indent) => indent.min(width / 2),
    };
    let mut wrapping = Wrapping { lines: Vec::new(), line: Vec::new(), used: 0, indent };
    for grapheme in line.styled_graphemes(Style::new()) {
        let columns = Span::raw(grapheme.symbol).width();
        if wrapping.used + columns > width {
            wrapping.end_line(matches!(wrap, Wrap::Words(_)));
        }
        wrapping.used += columns;
        wrapping.line.push(Character { symbol: grapheme.symbol.to_owned(), style: grapheme.style, columns });
    }
    wrapping.end_line(false);
    wrapping.lines
}

struct Wrapping {
    lines: Vec<Line<'static>>,
    /// The current line.
    line: Vec<Character>,
    /// The width of the current line, in columns.
    used: usize,
    indent: usize,
}

/// One character as the user sees it (a grapheme), with its width.
struct Character {
    symbol: String,
    style: Style,
    columns: usize,
}

impl Wrapping {
    /// Ends the current line. If `keeps_words`, its last word moves to the next line.
    fn end_line(&mut self, keeps_words: bool) {
        let blank = self.line.iter().rposition(|character| character.symbol == " ");
        // A word that fills the whole line is cut.
        let end = match blank {
            Some(blank) if keeps_words && blank > self.indent => blank + 1,
            _ => self.line.len(),
        };
        let moved_word = self.line.split_off(end);

        let mut spans: Vec<Span<'static>> = Vec::new();
        for Character { symbol, style, .. } in self.line.drain(..) {
            match spans.last_mut() {
                Some(last) if last.style == style => last.content.to_mut().push_str(&symbol),
                _ => spans.push(Span::styled(symbol, style)),
            }
        }
        self.lines.push(spans.into());

        let indentation =
            (0..self.indent).map(|_| Character { symbol: " ".to_owned(), style: Style::new(), columns: 1 });
        self.line = indentation.chain(moved_word).collect();
        self.used = self.line.iter().map(|character| character.columns).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lines_are_wrapped() {
        let text = |lines: Vec<Line<'static>>| lines.iter().map(Line::to_string).collect::<Vec<_>>();
        for (line, width, how, expected) in [
            ("short", 5, Wrap::Anywhere, &["short"][..]),
            ("one two", 5, Wrap::Anywhere, &["one t", "wo"]),
            ("one two three", 8, Wrap::Words(2), &["one two ", "  three"]),
            ("unbreakable", 6, Wrap::Words(2), &["unbrea", "  kabl", "  e"]),
            ("漢字漢字", 5, Wrap::Anywhere, &["漢字", "漢字"]),
            ("e\u{301}e\u{301}e", 2, Wrap::Anywhere, &["e\u{301}e\u{301}", "e"]),
        ] {
            assert_eq!(text(wrap(line.to_owned().into(), width, how)), expected, "{line}");
        }
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(one_line("a\n\u{1b}[2J\tb\u{202e}"), "a⏎\\u{1b}[2J    b\\u{202e}");
    }
}

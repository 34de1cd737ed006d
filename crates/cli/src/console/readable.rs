//! Makes received text safe to print in a terminal.

use std::borrow::Cow;

use wingbeat_base::escaped::controls_display;

/// Escapes control characters, except line feeds and tabs. Otherwise a received message could move the cursor, change
/// the window's title or reverse the direction of text.
pub(crate) fn readable(text: &str) -> Cow<'_, str> {
    if !text.contains(is_unsafe) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::with_capacity(text.len() + 16);
    for letter in text.chars() {
        if is_unsafe(letter) { shown.extend(letter.escape_default()) } else { shown.push(letter) }
    }
    Cow::Owned(shown)
}

fn is_unsafe(letter: char) -> bool {
    controls_display(letter) && !matches!(letter, '\n' | '\t')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        for (text, shown) in [
            ("zwei Zeilen,\n\tschön", "zwei Zeilen,\n\tschön"),
            ("\u{1b}]0;title\u{7}", "\\u{1b}]0;title\\u{7}"),
            ("over\rwritten", "over\\rwritten"),
            ("\u{9b}2J", "\\u{9b}2J"),
            ("\u{202e}txt.exe", "\\u{202e}txt.exe"),
        ] {
            assert_eq!(readable(text), shown);
        }
    }
}

//! A line editor for the filter.

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

/// Maximum length of the line, in bytes: the limit of a filter.
const MAX_BYTES: usize = wingbeat::inspector::hooks::MAX_QUERY_BYTES;

/// The text and the position of the cursor.
#[derive(Clone, Debug, Default)]
pub(in super::super) struct LineEditor {
    text: String,
    /// Position of the cursor, in bytes.
    at: usize,
}

impl LineEditor {
    pub(in super::super) fn new(text: String) -> Self {
        Self { at: text.len(), text }
    }

    pub(in super::super) fn text(&self) -> &str {
        &self.text
    }

    /// The text before the cursor.
    pub(in super::super) fn before(&self) -> &str {
        &self.text[..self.at]
    }

    /// Replaces everything from byte `start` to the cursor with `text`. Does nothing if the line would become too long.
    pub(in super::super) fn replace(&mut self, start: usize, text: &str) {
        if self.text.len() - (self.at - start) + text.len() <= MAX_BYTES {
            self.text.replace_range(start..self.at, text);
            self.at = start + text.len();
        }
    }

    /// Handles a key. Ignores keys without a meaning.
    pub(in super::super) fn handle_key(&mut self, key: KeyEvent) {
        let before = self.before();
        let left = before.char_indices().next_back().map_or(0, |(at, _)| at);
        let right = self.at + self.text[self.at..].chars().next().map_or(0, char::len_utf8);
        let word_start = before.trim_end().trim_end_matches(|letter: char| !letter.is_whitespace()).len();
        match (key.code, key.modifiers.contains(KeyModifiers::CONTROL)) {
            (KeyCode::Char('w'), true) => self.replace(word_start, ""),
            (KeyCode::Char('u'), true) => self.replace(0, ""),
            (KeyCode::Char('a'), true) | (KeyCode::Home, _) => self.at = 0,
            (KeyCode::Char('e'), true) | (KeyCode::End, _) => self.at = self.text.len(),
            (KeyCode::Char(letter), false) => self.replace(self.at, letter.encode_utf8(&mut [0; 4])),
            (KeyCode::Backspace, _) => self.replace(left, ""),
            (KeyCode::Delete, _) => self.text.replace_range(self.at..right, ""),
            (KeyCode::Left, _) => self.at = left,
            (KeyCode::Right, _) => self.at = right,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_edit_the_line() {
        let (left, back, delete) = (KeyCode::Left, KeyCode::Backspace, KeyCode::Delete);
        let control = |letter| KeyEvent::new(KeyCode::Char(letter), KeyModifiers::CONTROL);
        for (keys, expected) in [
            (&[][..], "from:ä|"),
            (&[back.into()], "from:|"),
            (&[left.into(), KeyCode::Char('x').into()], "from:x|ä"),
            (&[left.into(), delete.into(), delete.into()], "from:|"),
            (&[control('a'), back.into(), KeyCode::Right.into()], "f|rom:ä"),
            (&[KeyCode::Char(' ').into(), KeyCode::Char('b').into(), control('w')], "from:ä |"),
            (&[control('u')], "|"),
            (&[control('a'), control('e'), control('x')], "from:ä|"),
        ] {
            let mut editor = LineEditor::new("from:ä".to_owned());
            keys.iter().for_each(|key| editor.handle_key(*key));
            let (before, after) = editor.text.split_at(editor.at);
            assert_eq!(format!("{before}|{after}"), expected, "{keys:?}");
        }
    }

    #[test]
    fn ctrl_w_deletes_a_word_after_whitespace_of_several_bytes() {
        for space in ['\u{a0}', '\u{3000}'] {
            let mut editor = LineEditor::new(format!("a{space}b{space}"));
            editor.handle_key(KeyEvent::new(KeyCode::Char('w'), KeyModifiers::CONTROL));
            assert_eq!(editor.text(), format!("a{space}"));
        }
    }
}

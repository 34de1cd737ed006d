//! The filter of the list, and its editor.

use crossterm::event::KeyEvent;
use wingbeat::inspector::hooks::{Query, QueryError};

use super::super::keys::Motion;
use super::completion::{Suggestion, suggestions};
use super::line_editor::LineEditor;

/// A filter that applies while the user types it. While the current word is the beginning of a filter key (`top` for
/// `topic:`), the previous filter stays in effect.
#[derive(Debug, Default)]
pub(in super::super) struct FilterEditor {
    editor: LineEditor,
    /// The last valid filter.
    query: Query,
    /// Why the text is not a valid filter.
    error: Option<QueryError>,
    /// The text before the user began to edit it. `None` if it is not being edited.
    before: Option<String>,
    completion: Option<Completion>,
}

/// A completion in progress: where the word begins, all suggestions for it, and the index of the suggestion that is
/// inserted now.
#[derive(Debug)]
struct Completion {
    start: usize,
    suggestions: Vec<Suggestion>,
    /// `None` before the first suggestion is inserted.
    taken: Option<usize>,
}

impl FilterEditor {
    pub(in super::super) fn edit(&mut self) {
        self.before = Some(self.editor.text().to_owned());
    }

    pub(in super::super) const fn is_edited(&self) -> bool {
        self.before.is_some()
    }

    pub(in super::super) fn editor(&self) -> &LineEditor {
        &self.editor
    }

    pub(in super::super) fn query(&self) -> &Query {
        &self.query
    }

    pub(in super::super) fn error(&self) -> Option<&QueryError> {
        self.error.as_ref()
    }

    /// The completions of the word at the cursor, and the index of the one in use.
    pub(in super::super) fn suggestions(&self) -> (Vec<Suggestion>, Option<usize>) {
        match &self.completion {
            Some(completion) => (completion.suggestions.clone(), completion.taken),
            None => (suggestions(self.editor.before()).1, None),
        }
    }

    /// Replaces the filter's text. Returns whether the filter has changed, so that the frames must be read from the
    /// recorder again. `handle_key`, `complete`, `accept` and `cancel` return the same.
    pub(in super::super) fn set(&mut self, text: String) -> bool {
        self.completion = None;
        self.editor = LineEditor::new(text);
        self.read()
    }

    pub(in super::super) fn handle_key(&mut self, key: KeyEvent) -> bool {
        self.completion = None;
        self.editor.handle_key(key);
        let (start, suggestions) = suggestions(self.editor.before());
        let is_in_word = start < self.editor.before().len();
        let may_become_key = suggestions.iter().any(|suggestion| suggestion.text.ends_with(':'));
        if is_in_word && may_become_key {
            return false;
        }
        self.read()
    }

    /// Completes the word at the cursor. A repeated call takes the next suggestion.
    pub(in super::super) fn complete(&mut self, motion: Motion) -> bool {
        let mut completion = self.completion.take().unwrap_or_else(|| {
            let (start, suggestions) = suggestions(self.editor.before());
            Completion { start, suggestions, taken: None }
        });
        let count = completion.suggestions.len();
        let taken = match (motion, completion.taken) {
            (Motion::Up, None | Some(0)) => count.saturating_sub(1),
            (Motion::Up, Some(taken)) => taken - 1,
            (_, Some(taken)) if taken + 1 < count => taken + 1,
            _ => 0,
        };
        let Some(suggestion) = completion.suggestions.get(taken) else { return false };
        self.editor.replace(completion.start, &suggestion.text);
        completion.taken = Some(taken);
        // Keep the completion only if there are several suggestions to cycle through. Otherwise the next call starts a
        // new completion, such as that of the value after `topic:`.
        if count > 1 {
            self.completion = Some(completion);
        }
        self.read()
    }

    /// Ends the editing, if the filter is valid.
    pub(in super::super) fn accept(&mut self) -> bool {
        let has_changed = self.read();
        if self.error.is_none() {
            self.before = None;
            self.completion = None;
        }
        has_changed
    }

    /// Ends the editing and restores the previous filter.
    pub(in super::super) fn cancel(&mut self) -> bool {
        let before = self.before.take().unwrap_or_default();
        self.set(before)
    }

    /// Parses the text. Returns whether it is a valid filter that differs from the previous one.
    fn read(&mut self) -> bool {
        match Query::parse(self.editor.text()) {
            Ok(query) => {
                self.error = None;
                let has_changed = query != self.query;
                self.query = query;
                has_changed
            }
            Err(error) => {
                self.error = Some(error);
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crossterm::event::KeyCode;

    use super::*;

    fn typed(text: &str) -> FilterEditor {
        let mut filter = FilterEditor::default();
        filter.edit();
        for letter in text.chars() {
            filter.handle_key(KeyCode::Char(letter).into());
        }
        filter
    }

    #[test]
    fn cl_in7_tui_a_filter_is_in_use_while_it_is_typed() {
        let mut filter = typed("size:>1k from:c");
        assert_eq!(filter.query().to_string(), "size:>1000", "the last that could be read");
        assert_eq!(filter.error().map(|error| (error.at, error.found.as_str())), Some((14, "c")));
        assert!(!filter.accept() && filter.is_edited(), "an error is not kept");
        assert!(filter.complete(Motion::Down));
        assert_eq!(filter.editor().text(), "size:>1k from:client");
        filter.accept();
        assert!(!filter.is_edited());
        filter.edit();
        filter.handle_key(KeyCode::Backspace.into());
        assert!(filter.error().is_some());
        assert!(!filter.cancel(), "the same as before");
        assert_eq!((filter.editor().text(), filter.error()), ("size:>1k from:client", None));
    }

    #[test]
    fn cl_in7_tui_a_word_is_completed_in_every_way() {
        let mut filter = typed("opcode:p");
        for (motion, expected) in [
            (Motion::Down, "opcode:ping"),
            (Motion::Down, "opcode:pong"),
            (Motion::Down, "opcode:ping"),
            (Motion::Up, "opcode:pong"),
        ] {
            filter.complete(motion);
            assert_eq!(filter.editor().text(), expected);
        }
        let mut filter = typed("to");
        assert!(filter.query().takes_everything(), "it may become a key");
        filter.complete(Motion::Down);
        filter.complete(Motion::Down);
        assert_eq!(filter.editor().text(), "topic:chat:*", "behind a key there is its value");
        let mut filter = typed("to");
        assert!(filter.accept() && !filter.query().takes_everything(), "it may be a word as any other");
    }
}

//! The table of all keys. Key handling, the last line of the screen and the help all use it.

use crossterm::event::{KeyCode, KeyEvent, KeyModifiers};

/// The part of the screen that receives the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Focus {
    /// The list of frames.
    Frames,
    /// The list of connections.
    Connections,
    /// The details of a frame.
    Frame,
    /// The details of a connection.
    Connection,
    /// The filter, while the user edits it.
    Filter,
}

/// What a key does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyAction {
    Move(Motion),
    /// Opens or selects the current line, or accepts the filter.
    Enter,
    /// Closes the details, or removes the filter.
    Back,
    Handshake,
    /// Opens the details of the next or previous line.
    Neighbour(Motion),
    View(Motion),
    Filter,
    Complete(Motion),
    Connections,
    Times,
    Pause,
    Copy,
    Heartbeats,
    Messages,
    Clear,
    Keys,
    /// Draws the whole screen again, after another program has written to the terminal.
    Redraw,
    Leave,
}

/// A movement in a list or a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Motion {
    Up,
    Down,
    PageUp,
    PageDown,
    First,
    Last,
}

/// A key binding: the keys, their action, and the parts of the screen in which they apply.
pub(super) struct Binding {
    places: &'static [Focus],
    codes: &'static [KeyCode],
    /// The names of the keys for the user.
    pub(super) keys: &'static str,
    /// A short label for the last line of the screen. Empty if the keys are only in the help.
    pub(super) word: &'static str,
    /// The description in the help. Empty if the description of the previous binding also covers these keys.
    pub(super) about: &'static str,
    action: KeyAction,
}

impl Binding {
    pub(super) fn is_for(&self, focus: Focus) -> bool {
        self.places.contains(&focus)
    }
}

/// Returns what a key does in a part of the screen.
pub(super) fn action(focus: Focus, key: KeyEvent) -> Option<KeyAction> {
    if key.modifiers.contains(KeyModifiers::CONTROL) {
        return match key.code {
            KeyCode::Char('c') => Some(KeyAction::Leave),
            KeyCode::Char('l') => Some(KeyAction::Redraw),
            _ => None,
        };
    }
    let binding = BINDINGS.iter().find(|binding| binding.is_for(focus) && binding.codes.contains(&key.code))?;
    Some(binding.action)
}

const LISTS: &[Focus] = &[Focus::Frames, Focus::Connections];
const READING: &[Focus] = &[Focus::Frames, Focus::Connections, Focus::Frame, Focus::Connection];
const OPENED: &[Focus] = &[Focus::Frame, Focus::Connection];
const fn letter(letter: char) -> KeyCode {
    KeyCode::Char(letter)
}

/// All keys. The last line of the screen shows them in this order, as far as there is space.
#[rustfmt::skip]
pub(super) static BINDINGS: &[Binding] = &[
    Binding { places: &[Focus::Frames], codes: &[KeyCode::Enter], keys: "Enter", word: "open",
        about: "opens the frame, or the details of its connection", action: KeyAction::Enter },
    Binding { places: &[Focus::Connections], codes: &[KeyCode::Enter], keys: "Enter", word: "show its frames",
        about: "shows the frames of this connection, or of all", action: KeyAction::Enter },
    Binding { places: &[Focus::Frame], codes: &[KeyCode::Tab], keys: "Tab", word: "view",
        about: "shows the next view, with Shift the previous one", action: KeyAction::View(Motion::Down) },
    Binding { places: &[Focus::Frame], codes: &[KeyCode::BackTab], keys: "", word: "", about: "",
        action: KeyAction::View(Motion::Up) },
    Binding { places: OPENED, codes: &[KeyCode::Right, letter('n')], keys: "→ n", word: "next",
        about: "opens the next one", action: KeyAction::Neighbour(Motion::Down) },
    Binding { places: OPENED, codes: &[KeyCode::Left, letter('p')], keys: "← p", word: "previous",
        about: "opens the one before", action: KeyAction::Neighbour(Motion::Up) },
    Binding { places: &[Focus::Frame, Focus::Connection, Focus::Connections], codes: &[KeyCode::Esc, KeyCode::Backspace],
        keys: "Esc", word: "back", about: "back to the list", action: KeyAction::Back },
    Binding { places: READING, codes: &[letter('/')], keys: "/", word: "filter",
        about: "filters the frames", action: KeyAction::Filter },
    Binding { places: &[Focus::Frames], codes: &[letter('c')], keys: "c", word: "connections",
        about: "lists the connections", action: KeyAction::Connections },
    Binding { places: &[Focus::Connections], codes: &[letter('c')], keys: "c", word: "",
        about: "lists the frames again", action: KeyAction::Connections },
    Binding { places: &[Focus::Frames, Focus::Connections, Focus::Frame], codes: &[letter('i')], keys: "i", word: "handshake",
        about: "shows the handshake and the end of the connection", action: KeyAction::Handshake },
    Binding { places: &[Focus::Frames], codes: &[letter('t')], keys: "t", word: "times",
        about: "times of day, since the connection opened, or since the last", action: KeyAction::Times },
    Binding { places: &[Focus::Frames], codes: &[letter('h')], keys: "h", word: "heartbeats",
        about: "hides heartbeats, Pings and Pongs, or shows them", action: KeyAction::Heartbeats },
    Binding { places: &[Focus::Frames], codes: &[letter('m')], keys: "m", word: "",
        about: "shows a message in several frames as one line, or each of them", action: KeyAction::Messages },
    Binding { places: READING, codes: &[letter(' ')], keys: "Space", word: "",
        about: "pauses the list; new frames appear when you continue", action: KeyAction::Pause },
    Binding { places: &[Focus::Frames, Focus::Frame], codes: &[letter('y')], keys: "y", word: "",
        about: "copies the payload to the clipboard of the terminal", action: KeyAction::Copy },
    Binding { places: LISTS, codes: &[letter('x')], keys: "x", word: "",
        about: "deletes all frames and all closed connections", action: KeyAction::Clear },
    Binding { places: READING, codes: &[KeyCode::Up, letter('k')], keys: "↑ ↓", word: "",
        about: "moves by one line, like k and j", action: KeyAction::Move(Motion::Up) },
    Binding { places: READING, codes: &[KeyCode::Down, letter('j')], keys: "", word: "", about: "",
        action: KeyAction::Move(Motion::Down) },
    Binding { places: READING, codes: &[KeyCode::PageUp, letter('b')], keys: "PgUp PgDn", word: "",
        about: "moves by one page, like b and f", action: KeyAction::Move(Motion::PageUp) },
    Binding { places: READING, codes: &[KeyCode::PageDown, letter('f')], keys: "", word: "", about: "",
        action: KeyAction::Move(Motion::PageDown) },
    Binding { places: READING, codes: &[KeyCode::Home, letter('g')], keys: "Home End", word: "",
        about: "first and last line, like g and G; the last follows new frames",
        action: KeyAction::Move(Motion::First) },
    Binding { places: READING, codes: &[KeyCode::End, letter('G')], keys: "", word: "", about: "",
        action: KeyAction::Move(Motion::Last) },
    Binding { places: &[Focus::Frames], codes: &[KeyCode::Esc], keys: "Esc", word: "",
        about: "shows all frames again: no filter, no single connection", action: KeyAction::Back },
    Binding { places: &[Focus::Filter], codes: &[KeyCode::Enter], keys: "Enter", word: "done",
        about: "keeps the filter", action: KeyAction::Enter },
    Binding { places: &[Focus::Filter], codes: &[KeyCode::Tab], keys: "Tab", word: "complete",
        about: "completes the word; press again for the next suggestion", action: KeyAction::Complete(Motion::Down) },
    Binding { places: &[Focus::Filter], codes: &[KeyCode::BackTab], keys: "", word: "", about: "",
        action: KeyAction::Complete(Motion::Up) },
    Binding { places: &[Focus::Filter], codes: &[KeyCode::Esc], keys: "Esc", word: "as before",
        about: "restores the previous filter", action: KeyAction::Back },
    Binding { places: READING, codes: &[letter('?')], keys: "?", word: "all keys",
        about: "shows these keys", action: KeyAction::Keys },
    Binding { places: READING, codes: &[letter('q')], keys: "q", word: "leave",
        about: "quits, like Ctrl-C; Ctrl-L redraws the screen", action: KeyAction::Leave },
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_key_does_two_things_in_one_place() {
        for focus in [Focus::Frames, Focus::Connections, Focus::Frame, Focus::Connection, Focus::Filter] {
            let codes: Vec<_> = BINDINGS.iter().filter(|it| it.is_for(focus)).flat_map(|it| it.codes).collect();
            for (index, code) in codes.iter().enumerate() {
                assert!(!codes[..index].contains(code), "{code:?} in {focus:?}");
            }
        }
    }

    #[test]
    fn while_a_filter_is_typed_letters_are_letters() {
        let press = |focus, code, modifiers| action(focus, KeyEvent::new(code, modifiers));
        assert_eq!(press(Focus::Filter, letter('q'), KeyModifiers::NONE), None);
        assert_eq!(press(Focus::Frames, letter('q'), KeyModifiers::NONE), Some(KeyAction::Leave));
        assert_eq!(press(Focus::Filter, letter('c'), KeyModifiers::CONTROL), Some(KeyAction::Leave));
        assert_eq!(press(Focus::Frames, letter('x'), KeyModifiers::CONTROL), None);
    }
}

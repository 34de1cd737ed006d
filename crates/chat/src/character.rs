//! The users of the chat, called characters. A signed token identifies each of them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use wingbeat::prelude::*;
use wingbeat::token::{SignError, SignOptions, Tokens, VerifyOptions};

use crate::channel::ChatChannel;

/// The maximum rate of all pushes of one user to one topic. No person needs more, and a flood of pushes would reach
/// every member of the topic.
const PUSHES: Rate = Rate::per_second(10).with_burst(100);
/// The maximum rate of messages. It allows bursts, because after a reconnect, the page sends all messages that
/// were written in the meantime.
const MESSAGES: Rate = Rate::per_second(3).with_burst(30);
/// The maximum rate of `typing` events. While the user types, the page sends one every two seconds, and one at the
/// start of each message.
const TYPING: Rate = Rate::per_second(3).with_burst(30);

/// The purpose of the tokens. A token that was signed for another purpose is rejected.
pub(crate) const SALT: &str = "character socket";
/// The maximum length of a name, in characters.
const MAX_NAME_CHARS: usize = 24;
/// The largest id. JavaScript cannot represent all larger integers exactly.
const MAX_ID: u64 = (1 << 53) - 1;

/// A user who has logged in. Several users can have the same name, but not the same id. Do not rename the fields:
/// tokens, messages in the history and the page's scripts contain their names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Character {
    pub(crate) id: u64,
    pub(crate) name: String,
}

/// Why a name is not valid. The page shows the text to the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NameError {
    Empty,
    TooLong,
}

impl std::fmt::Display for NameError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Empty => f.write_str("Please enter your name."),
            Self::TooLong => write!(f, "Please enter a name of at most {MAX_NAME_CHARS} characters."),
        }
    }
}

impl Character {
    /// Creates a character with a random id. In the name, whitespace becomes single spaces, and invisible characters
    /// are removed.
    pub(crate) fn named(name: &str) -> Result<Self, NameError> {
        let name = name.replace(|letter: char| is_unprintable(letter) && !letter.is_whitespace(), "");
        let name = name.split_whitespace().collect::<Vec<_>>().join(" ");
        if name.chars().all(is_blank) {
            return Err(NameError::Empty);
        }
        if name.chars().count() > MAX_NAME_CHARS {
            return Err(NameError::TooLong);
        }
        let random = getrandom::u64().expect("the system has randomness");
        Ok(Self { id: random & MAX_ID, name })
    }

    /// Creates a token for the character. It is valid for a day.
    pub(crate) fn sign(&self, tokens: &Tokens) -> Result<String, SignError> {
        tokens.sign_with(SALT, self, SignOptions::DEFAULT.with_session(&self.session_id()))
    }

    /// The id of the character's only session. Each login creates a character, so the character's random id serves.
    /// An application with accounts needs another random id for each login.
    pub(crate) fn session_id(&self) -> String {
        self.id.to_string()
    }

    /// The id of all sockets of this character.
    pub(crate) fn socket_id(&self) -> String {
        format!("users:{}", self.id)
    }
}

/// Whether `letter` is a control character, changes the direction of text, or is invisible. With such characters, one
/// name could look like another, or disturb the text around it. The joiners U+200C and U+200D are allowed, because some
/// scripts need them.
pub(crate) fn is_unprintable(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{ad}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// Whether `letter` shows nothing by itself: whitespace, a joiner, a filler, a variation selector or a tag. A name may
/// contain such characters, but needs at least one other.
pub(crate) fn is_blank(letter: char) -> bool {
    let is_filler = matches!(letter, '\u{115f}' | '\u{1160}' | '\u{2800}' | '\u{3164}' | '\u{ffa0}');
    let is_joiner = matches!(letter, '\u{34f}' | '\u{61c}' | '\u{17b4}' | '\u{17b5}' | '\u{200c}' | '\u{200d}');
    let is_selector = matches!(letter, '\u{180b}'..='\u{180f}' | '\u{fe00}'..='\u{fe0f}' | '\u{e0000}'..='\u{e0fff}');
    letter.is_whitespace() || is_filler || is_joiner || is_selector
}

/// The socket of a logged-in user, or of an anonymous client without a token.
#[derive(PartialEq)]
pub(crate) struct CharacterSocket {
    pub(crate) character: Option<Arc<Character>>,
}

impl Socket for CharacterSocket {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes
            .channel::<ChatChannel>("chat:*")
            .with_rate_limit(PUSHES)
            .with_event_rate_limit("broadcast", MESSAGES)
            .with_event_rate_limit("typing", TYPING);
    }

    async fn connect(params: &Params, cx: &ConnectInfo<()>) -> Result<Self, Refusal> {
        // The page keeps its token out of the URL. A parameter is easier for a client in a terminal.
        let Some(token) = cx.auth_token().or(params.get("token")) else { return Ok(Self { character: None }) };
        let token = cx.tokens().verify_dated(SALT, token, VerifyOptions::DEFAULT)?;
        cx.login(&token.validity, Self { character: Some(Arc::new(token.data)) })
    }

    fn id(&self) -> Option<String> {
        self.character.as_ref().map(|character| character.socket_id())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names() {
        for (given, expected) in [
            ("Ada", Ok("Ada")),
            ("  Ada \t Lovelace ", Ok("Ada Lovelace")),
            ("Žofie 🦋", Ok("Žofie 🦋")),
            ("", Err(NameError::Empty)),
            (" \n ", Err(NameError::Empty)),
            ("123456789012345678901234", Ok("123456789012345678901234")),
            ("1234567890123456789012345", Err(NameError::TooLong)),
            ("A\u{202e}da", Ok("Ada")),
            ("A\u{200b}da \u{feff} Love\u{ad}lace", Ok("Ada Lovelace")),
            ("A\u{0}da\nL", Ok("Ada L")),
            ("\u{ad}", Err(NameError::Empty)),
            ("\u{200d}", Err(NameError::Empty)),
            ("\u{200c} \u{fe0f}", Err(NameError::Empty)),
            ("\u{3164}", Err(NameError::Empty)),
            ("👩\u{200d}🚀", Ok("👩\u{200d}🚀")),
        ] {
            let name = Character::named(given).map(|character| character.name);
            assert_eq!(name.as_deref().map_err(|error| *error), expected, "{given:?}");
        }
    }

    #[test]
    fn equal_names_get_different_ids() {
        assert_ne!(Character::named("Ada").unwrap().id, Character::named("Ada").unwrap().id);
    }
}

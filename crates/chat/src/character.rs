//! The users of the chat, called characters. A signed token identifies each of them.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use wingbeat::prelude::*;
use wingbeat::token::{Dated, MaxAge, SignError, TokenError, Tokens, VerifyOptions};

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
    Unprintable,
}

impl std::fmt::Display for NameError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Empty => f.write_str("Please enter your name."),
            Self::TooLong => write!(f, "Please enter a name of at most {MAX_NAME_CHARS} characters."),
            Self::Unprintable => f.write_str("Please enter a name without invisible characters."),
        }
    }
}

impl Character {
    /// Creates a character with a random id. Whitespace in the name becomes single spaces.
    pub(crate) fn named(name: &str) -> Result<Self, NameError> {
        let name = name.split_whitespace().collect::<Vec<_>>().join(" ");
        if name.is_empty() {
            return Err(NameError::Empty);
        }
        if name.chars().count() > MAX_NAME_CHARS {
            return Err(NameError::TooLong);
        }
        if name.chars().any(is_unprintable) || name.chars().all(is_blank) {
            return Err(NameError::Unprintable);
        }
        let random = getrandom::u64().expect("the system has randomness");
        Ok(Self { id: random & MAX_ID, name })
    }

    /// Creates a token for the character. It is valid for a day.
    pub(crate) fn sign(&self, tokens: &Tokens) -> Result<String, SignError> {
        tokens.sign(SALT, self)
    }

    /// Verifies a token and returns its character.
    pub(crate) fn verify(tokens: &Tokens, token: &str) -> Result<Self, TokenError> {
        tokens.verify(SALT, token)
    }

    /// As [`verify`](Self::verify), but also accepts an expired token.
    pub(crate) fn identify(tokens: &Tokens, token: &str) -> Result<Dated<Self>, TokenError> {
        tokens.verify_dated(SALT, token, VerifyOptions::DEFAULT.with_max_age(MaxAge::Infinite))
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
        let Some(token) = params.get("token") else { return Ok(Self { character: None }) };
        let token = cx.tokens().verify_dated(SALT, token, VerifyOptions::DEFAULT)?;
        cx.login(&token.validity, Self { character: Some(Arc::new(token.data)) })
    }

    fn id(&self) -> Option<String> {
        self.character.as_ref().map(|character| character.socket_id())
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, SystemTime};

    use wingbeat::token::SignOptions;

    use super::*;

    fn tokens() -> Tokens {
        Tokens::new("a secret of the tests, long enough").unwrap()
    }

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
            ("A\u{202e}da", Err(NameError::Unprintable)),
            ("A\u{200b}da", Err(NameError::Unprintable)),
            ("A\u{0}da", Err(NameError::Unprintable)),
            ("\u{200d}", Err(NameError::Unprintable)),
            ("\u{200c} \u{fe0f}", Err(NameError::Unprintable)),
            ("\u{3164}", Err(NameError::Unprintable)),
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

    #[test]
    fn tokens_of_characters() {
        let ada = Character::named("Ada").unwrap();
        let token = ada.sign(&tokens()).unwrap();
        assert_eq!(Character::verify(&tokens(), &token), Ok(ada.clone()));
        let forged = format!("{}AAAA", &token[..token.len() - 4]);
        for bad in ["", "x", "a.b.c", &token[..20], &forged] {
            assert_eq!(Character::verify(&tokens(), bad), Err(TokenError::Invalid), "{bad}");
        }
        let other = Tokens::new("another secret, long enough as well").unwrap();
        assert_eq!(Character::verify(&other, &token), Err(TokenError::Invalid));
        let for_another_purpose = tokens().sign("user socket", &ada).unwrap();
        assert_eq!(Character::verify(&tokens(), &for_another_purpose), Err(TokenError::Invalid));
        let yesterday = SignOptions::DEFAULT.with_signed_at(SystemTime::now() - Duration::from_secs(86_401));
        let old = tokens().sign_with(SALT, &ada, yesterday).unwrap();
        assert_eq!(Character::verify(&tokens(), &old), Err(TokenError::Expired));
    }
}

//! A topic of the chat. Its members receive each other's messages, and see who is present, typing or away. The page in
//! `src/page` uses the same events and fields.

use std::sync::{Arc, LazyLock};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use wingbeat::prelude::*;
use wingbeat::{BroadcastError, OnceError, RecentIds};

use crate::character::{Character, CharacterSocket, is_blank, is_unprintable};
use crate::typing;

/// The maximum length of a message, in characters.
const MAX_MESSAGE_CHARS: usize = 1000;
/// The maximum length of a topic's name, in characters.
const MAX_TOPIC_CHARS: usize = 32;

/// The page sends a message again if it gets no reply. Characters have random ids, so all endpoints can share this.
static RECENT_IDS: LazyLock<RecentIds> = LazyLock::new(RecentIds::new);

/// The channel of one character in one topic.
pub(crate) struct ChatChannel {
    character: Arc<Character>,
}

/// The payload of a join.
#[derive(Default, Deserialize)]
struct JoinPayload {
    #[serde(default)]
    away: bool,
}

/// The events that a character can push. A client that never retries a `broadcast` can omit its `id`.
#[derive(Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(crate) enum CharacterPush {
    Broadcast { message: String, id: Option<String> },
    Typing {},
    Away { away: bool },
}

/// The payload of a `broadcast` event, which everybody in the topic receives. Do not rename the fields, because the
/// history may still contain messages of an earlier version.
#[derive(Serialize)]
struct ChatMessage<'a> {
    message: String,
    from: &'a Character,
    /// Milliseconds since 1970.
    at: u64,
    /// The sender's ID for the message. A restart or another node can repeat a message, so pages show each ID once.
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<&'a str>,
}

/// The presence metadata of one tab of a character. Its key is the character's id.
#[derive(Serialize)]
struct PresenceMeta<'a> {
    name: &'a str,
    away: bool,
}

impl Channel for ChatChannel {
    type Socket = CharacterSocket;
    type In = CharacterPush;

    async fn join(topic: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        let character = cx.socket().character.clone().ok_or_else(|| Refusal::reason("character required"))?;
        check_topic(topic.subtopic()).map_err(Refusal::reason)?;
        let JoinPayload { away } = payload.parse().unwrap_or_default();
        cx.join_presence(character.id, PresenceMeta { name: &character.name, away }).await?;
        Ok(Self { character }.into())
    }

    async fn handle_in(&mut self, event: CharacterPush, cx: &mut Context<Self>) -> Outcome {
        let done = match event {
            CharacterPush::Broadcast { message, id } => return self.broadcast(&message, id.as_deref(), cx),
            CharacterPush::Typing {} => {
                typing::send(&self.character, cx);
                Ok(())
            }
            CharacterPush::Away { away } => {
                let meta = PresenceMeta { name: &self.character.name, away };
                cx.update(self.character.id, meta).map(drop).map_err(|error| error.to_string())
            }
        };
        match done {
            Ok(()) => Outcome::ok(json!({})),
            Err(reason) => Outcome::error(json!({ "reason": reason })),
        }
    }
}

impl ChatChannel {
    fn broadcast(&self, message: &str, id: Option<&str>, cx: &Context<Self>) -> Outcome {
        let message = match clean_message(message) {
            Ok(message) => ChatMessage { message, from: &self.character, at: now_millis(), id },
            Err(reason) => return Outcome::reason(reason),
        };
        let send = || cx.try_broadcast("broadcast", message);
        let sent = match id {
            Some(id) => RECENT_IDS.once(&self.character.socket_id(), id, send),
            None => send().map_err(OnceError::Failed),
        };
        match sent {
            Ok(()) => Outcome::ok(json!({})),
            Err(error @ (OnceError::InvalidId { .. } | OnceError::Failed(BroadcastError::TooLarge(_)))) => {
                Outcome::reason(error)
            }
            // The server is busy, or its broker is unavailable. With `retry`, the page sends the message again.
            Err(error) => Outcome::error(json!({ "reason": error.to_string(), "retry": true })),
        }
    }
}

/// `src/page/topic.js` has the same rule, so that the page can reject a name without a connection.
fn check_topic(name: &str) -> Result<(), String> {
    // Many scripts need combining marks, which are not alphanumeric, so accept any printable character outside ASCII.
    let is_allowed = |letter: char| {
        if letter.is_ascii() {
            letter.is_ascii_alphanumeric() || letter == '-'
        } else {
            !letter.is_whitespace() && !is_unprintable(letter)
        }
    };
    if name.chars().count() <= MAX_TOPIC_CHARS && name.chars().all(is_allowed) && !name.chars().all(is_blank) {
        return Ok(());
    }
    Err(format!("a room's name is made of 1 to {MAX_TOPIC_CHARS} letters, digits and hyphens"))
}

/// Returns a message without invisible characters, which pasted text often has, and without whitespace at both ends.
fn clean_message(message: &str) -> Result<String, String> {
    let clean = |letter: char| match letter {
        '\t' => Some(letter),
        // Right-to-left text needs the characters that set a direction: without them, a phone number in it reads
        // backward. Their effect ends with the message. U+202E isn't among them, because it reverses Latin words.
        '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202d}' | '\u{2066}'..='\u{2069}' => Some(letter),
        _ if !is_unprintable(letter) => Some(letter),
        // Each kind of line break separates words.
        _ if letter.is_whitespace() => Some('\n'),
        _ => None,
    };
    let message: String = message.replace("\r\n", "\n").chars().filter_map(clean).collect();
    let message = message.trim();
    if message.chars().all(|letter| is_unprintable(letter) || letter.is_whitespace()) {
        return Err("the message is empty".into());
    }
    if message.chars().count() > MAX_MESSAGE_CHARS {
        return Err(format!("the message is longer than {MAX_MESSAGE_CHARS} characters"));
    }
    Ok(message.to_owned())
}

fn now_millis() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics() {
        for (name, good) in [
            ("global", true),
            ("kitchen-table", true),
            ("küche-2", true),
            ("हिन्दी", true),
            ("தமிழ்", true),
            ("ห้อง", true),
            ("می\u{200c}روم", true),
            ("\u{200d}", false),
            ("\u{3164}", false),
            ("a\u{202e}b", false),
            ("a\u{a0}b", false),
            ("logout:7", false),
            (&*"x".repeat(32), true),
            ("", false),
            (&*"x".repeat(33), false),
            ("no/such|topic", false),
            ("a topic", false),
        ] {
            assert_eq!(check_topic(name).is_ok(), good, "{name:?}");
        }
    }

    #[test]
    fn messages() {
        let (longest, longer) = ("ž".repeat(1000), "ž".repeat(1001));
        for (message, expected) in [
            ("Good evening.", Some("Good evening.")),
            ("  <b>\n\tso </b> ", Some("<b>\n\tso </b>")),
            (&longest, Some(&*longest)),
            (&longer, None),
            (" \n ", None),
            ("a\u{0}b", Some("ab")),
            ("a\u{202e}b", Some("ab")),
            ("\u{feff} hy\u{ad}phen\u{200b}", Some("hyphen")),
            ("a\r\nb\rc\u{2028}d", Some("a\nb\nc\nd")),
            ("\u{ad} \u{200b}", None),
            ("\u{2066} \u{2069}\u{200f}", None),
            ("\u{200f}C++\u{200e} שלום", Some("\u{200f}C++\u{200e} שלום")),
        ] {
            assert_eq!(clean_message(message).ok().as_deref(), expected, "{message:?}");
        }
    }

    #[test]
    fn a_message_keeps_the_invisible_characters_that_its_text_needs() {
        for message in [
            "🏴\u{e0067}\u{e0062}\u{e0073}\u{e0063}\u{e0074}\u{e007f}",
            "🏳\u{fe0f}\u{200d}🌈",
            "می\u{200c}خواهم",
            "שלום \u{202a}+972 50 123 4567\u{202c}",
            "שלום \u{202d}+972 50 123 4567\u{202c}",
            "اتصل \u{2066}+20 10 1234 5678\u{2069}",
        ] {
            assert_eq!(clean_message(message).as_deref(), Ok(message));
        }
    }
}

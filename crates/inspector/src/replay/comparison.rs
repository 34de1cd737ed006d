//! Compares two sessions: their handshakes, the messages of each side in order, and their ends. After a difference,
//! only the next few messages are searched for a match, so that comparing two long sessions without common messages
//! stays fast.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value;

use super::session::{Session, SessionMessage};
use crate::record::Side;

/// After a difference, how many messages are skipped at most in the search for the next message that both sessions
/// have.
const MAX_SEARCH: usize = 64;
/// The length of a shown message, in characters.
const MAX_SHOWN_CHARS: usize = 120;

/// The names of fields that differ in each session, such as times and generated ids. `ref` and `join_ref` are also
/// found in Phoenix's arrays.
#[derive(Clone, Debug, Default)]
pub struct Ignored(BTreeSet<String>);

impl Ignored {
    /// Ignores fields with these names.
    pub fn new<N: Into<String>>(names: impl IntoIterator<Item = N>) -> Self {
        Self(names.into_iter().map(Into::into).collect())
    }
}

/// A difference between two sessions.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Difference {
    /// The handshake had another status or subprotocol.
    Handshake {
        /// The handshake's result in the first session.
        was: String,
        /// The handshake's result in the second session.
        is: String,
    },
    /// A message that is only in the first session.
    Missing {
        /// The side that sent it.
        from: Side,
        /// The number of the message among those that `from` has sent, counted from 1.
        number: usize,
        /// The message.
        said: SessionMessage,
    },
    /// A message that is only in the second session.
    New {
        /// The side that sent it.
        from: Side,
        /// The number of the message among those that `from` has sent, counted from 1.
        number: usize,
        /// The message.
        said: SessionMessage,
    },
    /// A message with another content.
    Changed {
        /// The side that sent it.
        from: Side,
        /// The number of the message among those of this side in the second session, counted from 1.
        number: usize,
        /// The changed parts.
        changes: Vec<Change>,
    },
    /// The session ended differently.
    End {
        /// How the first session ended.
        was: String,
        /// How the second session ended.
        is: String,
    },
}

/// A changed part of a message.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// The path, such as `$.response.id`; `$` if the whole message differs.
    pub path: String,
    /// The value in the first session; `None` if there was none.
    pub was: Option<String>,
    /// The value in the second session; `None` if there is none.
    pub is: Option<String>,
}

/// Compares two sessions, except for `ignored` fields. The order is compared for each side separately, so the relative
/// speed of both sides does not matter. A masked value is shown as `[masked]`, and equals any other masked value.
#[must_use]
pub fn compare(first: &Session, second: &Session, ignored: &Ignored) -> Vec<Difference> {
    let mut differences = Vec::new();
    let answer = |session: &Session| {
        let subprotocol = session.handshake.subprotocol().map(|name| format!(" with {name}")).unwrap_or_default();
        format!("{}{subprotocol}", session.handshake.status)
    };
    let was = answer(first);
    let is = answer(second);
    if was != is {
        differences.push(Difference::Handshake { was, is });
    }
    for from in [Side::Client, Side::Server] {
        compare_side(from, [first, second], ignored, &mut differences);
    }
    let end = |session: &Session| {
        session.end.as_ref().map(|end| format!("{} by {}", end.code, end.by.map_or("nobody", Side::name)))
    };
    // Compare the ends only if both are known. A recording has no end if a browser saved it, or if the connection was
    // still open.
    if let (Some(was), Some(is)) = (end(first), end(second))
        && was != is
    {
        differences.push(Difference::End { was, is });
    }
    differences
}

fn compare_side(from: Side, sessions: [&Session; 2], ignored: &Ignored, differences: &mut Vec<Difference>) {
    let [first, second] = sessions.map(|session| session.messages_from(from).collect::<Vec<_>>());
    let [was, is] = [&first, &second]
        .map(|messages| messages.iter().map(|message| ComparedMessage::of(message, ignored)).collect::<Vec<_>>());
    let mut was_at = 0;
    let mut is_at = 0;
    while was_at < was.len() || is_at < is.len() {
        let Alignment { skipped, added, alike } = next_alike(&was[was_at..], &is[is_at..]);
        // Pair up the unmatched messages of both sessions, and report each pair as a changed message. The remaining
        // messages are missing or new.
        for index in 0..skipped.max(added) {
            let number = was_at + index;
            let new_number = is_at + index;
            let difference = if index >= skipped {
                Difference::New { from, number: new_number + 1, said: second[new_number].clone() }
            } else if index >= added {
                Difference::Missing { from, number: number + 1, said: first[number].clone() }
            } else {
                let changes = was[number].changes(&is[new_number]);
                Difference::Changed { from, number: new_number + 1, changes }
            };
            differences.push(difference);
        }
        was_at += skipped + alike;
        is_at += added + alike;
    }
}

/// How far the comparison advances in each session.
struct Alignment {
    /// The number of unmatched messages in the first session.
    skipped: usize,
    /// The number of unmatched messages in the second session.
    added: usize,
    /// The number of equal messages that follow them: 1, or 0 if the search has found none.
    alike: usize,
}

/// Finds the next message that both sessions have. `was` is the rest of the first session, and `is` that of the second.
fn next_alike(was: &[ComparedMessage], is: &[ComparedMessage]) -> Alignment {
    for distance in 0..=MAX_SEARCH {
        for skipped in 0..=distance {
            let added = distance - skipped;
            if let (Some(was), Some(is)) = (was.get(skipped), is.get(added))
                && was == is
            {
                return Alignment { skipped, added, alike: 1 };
            }
        }
    }
    // No match within the search range. Skip one message in each session, or all remaining messages if one session is
    // near its end.
    if was.len().min(is.len()) > MAX_SEARCH {
        Alignment { skipped: 1, added: 1, alike: 0 }
    } else {
        Alignment { skipped: was.len(), added: is.len(), alike: 0 }
    }
}

/// The compared form of a message.
#[derive(PartialEq)]
enum ComparedMessage {
    Json(Value),
    Text(String),
    Binary(Vec<u8>),
}

impl ComparedMessage {
    fn of(message: &SessionMessage, ignored: &Ignored) -> Self {
        let payload = without_masked_lengths(message);
        match std::str::from_utf8(&payload) {
            Err(_) => Self::Binary(message.payload.to_vec()),
            Ok(text) => match serde_json::from_str(text) {
                Ok(mut value @ (Value::Array(_) | Value::Object(_))) => {
                    remove_refs(&mut value, ignored);
                    remove_ignored(&mut value, ignored);
                    Self::Json(value)
                }
                Ok(_) | Err(_) => Self::Text(text.to_owned()),
            },
        }
    }

    fn changes(&self, other: &Self) -> Vec<Change> {
        let mut changes = Vec::new();
        match (self, other) {
            (Self::Json(was), Self::Json(is)) => find_changes("$", Some(was), Some(is), &mut changes),
            (was, is) => {
                changes.push(Change { path: "$".to_owned(), was: Some(was.to_string()), is: Some(is.to_string()) });
            }
        }
        changes
    }
}

impl fmt::Display for ComparedMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Json(value) => f.write_str(&shorten(&value.to_string())),
            Self::Text(text) => f.write_str(&shorten(text)),
            Self::Binary(bytes) => write!(f, "{} bytes", bytes.len()),
        }
    }
}

/// The content of a message, with `[masked]` instead of the stars of each secret.
fn without_masked_lengths(message: &SessionMessage) -> Vec<u8> {
    let mut content = Vec::new();
    let mut copied = 0;
    for range in &message.masked {
        let Some(before) = message.payload.get(copied..range.start) else { continue };
        let Some(mask) = message.payload.get(range.clone()) else { continue };
        // A masked number or object has quotes around its stars.
        let quote = &mask[..mask.iter().position(|byte| *byte == b'*').unwrap_or(0)];
        content.extend_from_slice(&[before, quote, b"[masked]", quote].concat());
        copied = range.end;
    }
    content.extend_from_slice(&message.payload[copied..]);
    content
}

/// Replaces the refs of a Phoenix message by `null` if `ref` or `join_ref` is ignored. They have no field names in the
/// array `[join_ref, ref, topic, event, payload]`, so `remove_ignored` cannot find them.
fn remove_refs(value: &mut Value, ignored: &Ignored) {
    let Value::Array(items) = value else { return };
    let [join_ref, message_ref, Value::String(_), Value::String(_), _] = &mut items[..] else { return };
    for (item, name) in [(join_ref, "join_ref"), (message_ref, "ref")] {
        if ignored.0.contains(name) {
            *item = Value::Null;
        }
    }
}

/// Replaces ignored fields by `null`, so that they are equal in both sessions.
fn remove_ignored(value: &mut Value, ignored: &Ignored) {
    match value {
        Value::Object(members) => {
            for (name, member) in members {
                if ignored.0.contains(name) {
                    *member = Value::Null;
                }
                remove_ignored(member, ignored);
            }
        }
        Value::Array(items) => {
            for item in items {
                remove_ignored(item, ignored);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn find_changes(path: &str, was: Option<&Value>, is: Option<&Value>, changes: &mut Vec<Change>) {
    match (was, is) {
        (was, is) if was == is => {}
        (Some(Value::Object(was)), Some(Value::Object(is))) => {
            let names: BTreeSet<_> = was.keys().chain(is.keys()).collect();
            for name in names {
                find_changes(&format!("{path}.{name}"), was.get(name), is.get(name), changes);
            }
        }
        (Some(Value::Array(was)), Some(Value::Array(is))) => {
            for index in 0..was.len().max(is.len()) {
                find_changes(&format!("{path}[{index}]"), was.get(index), is.get(index), changes);
            }
        }
        (was, is) => {
            let text = |value: Option<&Value>| value.map(|value| shorten(&value.to_string()));
            changes.push(Change { path: path.to_owned(), was: text(was), is: text(is) });
        }
    }
}

/// Shortens a text to one line.
fn shorten(text: &str) -> String {
    let mut shortened = String::new();
    for letter in text.chars().take(MAX_SHOWN_CHARS) {
        if letter.is_control() {
            shortened.extend(letter.escape_default());
        } else {
            shortened.push(letter);
        }
    }
    if text.chars().nth(MAX_SHOWN_CHARS).is_some() {
        shortened.push_str("..");
    }
    shortened
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let format = |message: &SessionMessage| ComparedMessage::of(message, &Ignored::default()).to_string();
        match self {
            Self::Handshake { was, is } => write!(f, "the handshake was answered with {was}, now with {is}"),
            Self::Missing { from, number, said: message } => {
                write!(f, "- {} {number}: {}", from.name(), format(message))
            }
            Self::New { from, number, said: message } => write!(f, "+ {} {number}: {}", from.name(), format(message)),
            Self::Changed { from, number, changes } => {
                write!(f, "~ {} {number}:", from.name())?;
                for (index, change) in changes.iter().enumerate() {
                    let separator = if index == 0 { "" } else { "," };
                    write!(f, "{separator} {change}")?;
                }
                Ok(())
            }
            Self::End { was, is } => write!(f, "the connection was closed with {was}, now with {is}"),
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { path, was, is } = self;
        match (was, is) {
            (Some(was), Some(is)) => write!(f, "{path} was {was}, is {is}"),
            (Some(was), None) => write!(f, "{path} was {was}, is gone"),
            (None, Some(is)) => write!(f, "{path} is new: {is}"),
            (None, None) => write!(f, "{path}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use wingbeat_websocket::MessageKind;

    use super::*;

    fn session(texts: &[&str]) -> Session {
        let message = |text: &&str| SessionMessage {
            from: Side::Server,
            at: Duration::ZERO,
            kind: MessageKind::Text,
            message_bytes: text.len() as u64,
            payload: text.as_bytes().to_vec().into(),
            masked: Vec::new(),
        };
        Session { messages: texts.iter().map(message).collect(), ..Session::default() }
    }

    fn differences(was: &[&str], is: &[&str]) -> Vec<String> {
        let ignored = Ignored::new(["at", "ref"]);
        compare(&session(was), &session(is), &ignored).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn cl_in18_differences_in_words() {
        for (was, is, expected) in [
            (&["a", "b"][..], &["a", "b"][..], &[][..]),
            (&["a", "b", "c"], &["a", "c"], &["- server 2: b"]),
            (&["a", "c"], &["a", "b", "c", "d"], &["+ server 2: b", "+ server 4: d"]),
            (&["a", "b", "c"], &["a", "x\n", "c"], &["~ server 2: $ was b, is x\\n"]),
            (&[r#"{"at":1,"x":[{"at":2}]}"#], &[r#"{"x":[{"at":3}],"at":4}"#], &[]),
            (&[r#"["1","2","t","e",{}]"#], &[r#"["1","3","t","e",{}]"#], &[]),
            (&[r#"["1","2","t","e",{}]"#], &[r#"["2","2","t","e",{}]"#], &[r#"~ server 1: $[0] was "1", is "2""#]),
            (
                &[r#"{"a":{"b":1,"c":2},"d":[1]}"#],
                &[r#"{"a":{"b":2,"e":2},"d":[1,2]}"#],
                &["~ server 1: $.a.b was 1, is 2, $.a.c was 2, is gone, $.a.e is new: 2, $.d[1] is new: 2"],
            ),
            (&["a", "b"], &[], &["- server 1: a", "- server 2: b"]),
        ] {
            assert_eq!(differences(was, is), expected, "{was:?} and {is:?}");
        }
    }

    #[test]
    fn cl_in18_long_sessions_that_have_nothing_in_common_can_be_compared() {
        let [was, is] = ["a", "b"].map(|name| (0..5_000).map(|index| format!("{name}{index}")).collect::<Vec<_>>());
        let was: Vec<_> = was.iter().map(String::as_str).collect();
        let is: Vec<_> = is.iter().map(String::as_str).collect();
        assert_eq!(differences(&was, &is).len(), 5_000);
    }
}

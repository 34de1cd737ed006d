//! Replaces recorded values in a replay: masked tokens, and ids that the server creates for each session. They are
//! replaced in the original text, so that the rest is sent as it was recorded.

use std::borrow::Cow;
use std::str::FromStr;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use regex::{Captures, Regex};
use serde_json::Value;
use wingbeat_websocket::MessageKind;

use super::session::{Session, SessionMessage};
use crate::masking::{UNKNOWN, with_unknown_bytes};
use crate::record::{Handshake, Side};

/// A value that a replay sends instead of the recorded one.
///
/// - `token=abc`: `token` gets the value `abc`, in the URL and in JSON messages.
/// - `session_id`: the server creates a new value for each session. Where the client repeats the recorded one, the
///   replay sends the new one.
#[derive(Clone)]
pub struct Variable {
    name: String,
    value: Option<String>,
    /// Finds a field of a JSON object and its value, unless that is an object or array.
    member: Regex,
    /// Finds a parameter in a URL query.
    parameter: Regex,
}

/// Does not show the value, which is usually a token.
impl std::fmt::Debug for Variable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Variable").field("name", &self.name).finish_non_exhaustive()
    }
}

/// A text is not a valid variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected NAME=VALUE, or the NAME of a field that the server sends, found no name")]
pub struct InvalidVariable;

impl FromStr for Variable {
    type Err = InvalidVariable;

    fn from_str(text: &str) -> Result<Self, InvalidVariable> {
        let (name, value) = text.split_once('=').map_or((text, None), |(name, value)| (name, Some(value)));
        if name.trim().is_empty() {
            return Err(InvalidVariable);
        }
        let written = regex::escape(name.trim());
        let member = format!(r#"("{written}"\s*:\s*)("(?:[^"\\]|\\.)*"|[^\s,\[\]{{}}"]+)"#);
        let parameter = format!("([?&]{written}=)[^&]*");
        let regex = |source: &str| Regex::new(source).map_err(|_| InvalidVariable);
        let member = regex(&member)?;
        let parameter = regex(&parameter)?;
        Ok(Self { name: name.trim().to_owned(), value: value.map(str::to_owned), member, parameter })
    }
}

/// The variables of one replay, and the values that the server has sent for them.
pub(super) struct VariableValues<'v> {
    variables: &'v [Variable],
    /// Pairs of a recorded value and the new value that replaces it, both as JSON strings.
    learned: Vec<(String, String)>,
    /// The number of the server's messages that `learn` has already searched for new values of the variables.
    seen: usize,
}

impl<'v> VariableValues<'v> {
    pub(super) const fn new(variables: &'v [Variable]) -> Self {
        Self { variables, learned: Vec::new(), seen: 0 }
    }

    /// The URL to connect to: `url` with the recorded path and query, if it has no path. If a masked value would remain
    /// in these, the error has its part of the URL, such as `token=***`.
    pub(super) fn address(&self, then: &Handshake, url: &str) -> Result<String, String> {
        let (_, rest) = url.split_once("://").unwrap_or(("", url));
        let is_bare = rest.find(['/', '?']).is_none_or(|at| &rest[at..] == "/");
        if !is_bare {
            return Ok(url.to_owned());
        }
        let (_, recorded) = then.url.split_once("://").unwrap_or(("", &then.url));
        let mut resource = Cow::Borrowed(recorded.find(['/', '?']).map_or("", |at| &recorded[at..]));
        for Variable { value, parameter, .. } in self.variables {
            let Some(value) = value else { continue };
            let value = utf8_percent_encode(value, NON_ALPHANUMERIC).to_string();
            let filled = parameter.replace_all(&resource, |found: &Captures<'_>| format!("{}{value}", &found[1]));
            resource = Cow::Owned(filled.into_owned());
        }
        match resource.split(['/', '?', '&', ';']).find(|part| part.contains("***")) {
            Some(masked) => Err(masked.to_owned()),
            None => Ok(format!("{}{resource}", url.trim_end_matches('/'))),
        }
    }

    /// Compares the server's messages in the recording (`then`) and in the replay (`now`), and stores the new values of
    /// variables.
    pub(super) fn learn(&mut self, then: &Session, now: &Session) {
        let pairs = then.messages_from(Side::Server).zip(now.messages_from(Side::Server));
        let names = self.variables.iter().filter(|variable| variable.value.is_none()).map(|variable| &*variable.name);
        for (was, is) in pairs.skip(self.seen) {
            self.seen += 1;
            let read = |message: &SessionMessage| serde_json::from_slice::<Value>(&message.payload).ok();
            let has_masks = !was.masked.is_empty();
            let Some(was) = read(was) else { continue };
            let Some(is) = read(is) else { continue };
            for name in names.clone() {
                if let Some(Value::String(was)) = find(&was, name)
                    && let Some(Value::String(is)) = find(&is, name)
                {
                    let is_masked = has_masks && was.bytes().all(|byte| byte == b'*');
                    let was = if is_masked { unknown_text(was.len()) } else { was.clone() };
                    let known = Value::from(was).to_string();
                    self.learned.retain(|(earlier, _)| *earlier != known);
                    self.learned.push((known, Value::from(is.as_str()).to_string()));
                }
            }
        }
    }

    /// Whether some variables get their values from the server, so that they are not known before the replay.
    pub(super) fn learns(&self) -> bool {
        self.variables.iter().any(|variable| variable.value.is_none())
    }

    /// The payload to send instead of that of the recorded `message`. `None` if a masked value would remain in it.
    pub(super) fn fill(&self, message: &SessionMessage) -> Option<Vec<u8>> {
        let recorded = with_unknown_bytes(&message.payload, &message.masked);
        let filled = match std::str::from_utf8(&recorded) {
            Ok(text) if message.kind == MessageKind::Text => self.fill_text(text).into_bytes(),
            _ => recorded,
        };
        (message.masked.is_empty() || !filled.contains(&UNKNOWN)).then_some(filled)
    }

    fn fill_text(&self, text: &str) -> String {
        let mut text = self.replace_learned(text);
        for Variable { value, member, .. } in self.variables {
            let Some(value) = value else { continue };
            let filled = member.replace_all(&text, |found: &Captures<'_>| {
                // If the recorded value had no quotes, such as a number, write the new value without quotes too,
                // provided it is valid JSON.
                let is_plain = !found[2].starts_with('"') && serde_json::from_str::<Value>(value).is_ok();
                let value = if is_plain { value.clone() } else { Value::from(value.as_str()).to_string() };
                format!("{}{value}", &found[1])
            });
            text = filled.into_owned();
        }
        text
    }

    /// Replaces the recorded values in `text` with those that the server has sent in the replay. It makes only one
    /// pass, because the new value of one variable may equal the recorded value of another.
    fn replace_learned(&self, text: &str) -> String {
        let mut replaced = String::with_capacity(text.len());
        let mut unread = text;
        // The values are JSON strings, so each begins with a quote.
        while let Some(quote) = unread.find('"') {
            replaced.push_str(&unread[..quote]);
            unread = &unread[quote..];
            if let Some((recorded, new)) = self.learned.iter().find(|(recorded, _)| unread.starts_with(recorded)) {
                replaced.push_str(new);
                unread = &unread[recorded.len()..];
            } else {
                replaced.push('"');
                unread = &unread[1..];
            }
        }
        replaced.push_str(unread);
        replaced
    }
}

fn unknown_text(bytes: usize) -> String {
    std::iter::repeat_n(char::from(UNKNOWN), bytes).collect()
}

/// The first field with this name, at any depth.
fn find<'j>(value: &'j Value, name: &str) -> Option<&'j Value> {
    match value {
        Value::Object(members) => members.get(name).or_else(|| members.values().find_map(|value| find(value, name))),
        Value::Array(items) => items.iter().find_map(|item| find(item, name)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn message(from: Side, text: &str) -> SessionMessage {
        let payload = text.to_owned().into_bytes().into();
        let message_bytes = text.len() as u64;
        SessionMessage { from, at: Duration::ZERO, kind: MessageKind::Text, message_bytes, payload, masked: Vec::new() }
    }

    #[test]
    fn cl_in13_tokens_are_given_and_the_rest_stays_as_it_was_written() {
        let variables = ["token=a\"b".parse().unwrap(), "id=7".parse().unwrap(), "session".parse().unwrap()];
        let values = VariableValues::new(&variables);
        for (text, expected) in [
            (r#"{"z":1, "token" : "***","a":"token"}"#, r#"{"z":1, "token" : "a\"b","a":"token"}"#),
            (r#"[{"id":12},{"id":"12"},{"id":[1]}]"#, r#"[{"id":7},{"id":"7"},{"id":[1]}]"#),
            (r#"{"tokens":"x","session":"y"}"#, r#"{"tokens":"x","session":"y"}"#),
            ("no JSON", "no JSON"),
        ] {
            assert_eq!(String::from_utf8(values.fill(&message(Side::Client, text)).unwrap()).unwrap(), expected);
        }
        let then = Handshake { url: "wss://old/socket?token=***&vsn=2&id=1".to_owned(), ..Handshake::default() };
        for (url, expected) in [
            ("ws://new:80", "ws://new:80/socket?token=a%22b&vsn=2&id=7"),
            ("ws://new/", "ws://new/socket?token=a%22b&vsn=2&id=7"),
            ("ws://new/other?token=***", "ws://new/other?token=***"),
        ] {
            assert_eq!(values.address(&then, url).unwrap(), expected);
        }
        assert_eq!("=x".parse::<Variable>().unwrap_err(), InvalidVariable);
    }

    #[test]
    fn cl_in13_what_the_server_names_anew_is_repeated_as_it_is_now() {
        let variables = ["session".parse().unwrap()];
        let mut values = VariableValues::new(&variables);
        let session = |text| Session { messages: vec![message(Side::Server, text)], ..Session::default() };
        values.learn(&session(r#"[{"session":"old","x":"old"}]"#), &session(r#"[{"x":"x","session":"new"}]"#));
        let filled = values.fill(&message(Side::Client, r#"{"in":"old","not":"older"}"#));
        assert_eq!(String::from_utf8(filled.unwrap()).unwrap(), r#"{"in":"new","not":"older"}"#);
    }

    #[test]
    fn a_new_value_that_equals_another_recorded_value_is_not_replaced_again() {
        let variables = ["session".parse().unwrap(), "room".parse().unwrap()];
        let mut values = VariableValues::new(&variables);
        let session = |text| Session { messages: vec![message(Side::Server, text)], ..Session::default() };
        values.learn(&session(r#"{"session":"A","room":"B"}"#), &session(r#"{"session":"B","room":"C"}"#));
        let filled = values.fill(&message(Side::Client, r#"["A","B","é","A"]"#));
        assert_eq!(String::from_utf8(filled.unwrap()).unwrap(), r#"["B","C","é","B"]"#);
    }
}

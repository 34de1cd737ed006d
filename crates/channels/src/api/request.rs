//! Parses the bodies of requests. A payload stays JSON text. An error names its field, such as `messages[2].event`.
//!
//! This file does no IO. The fuzzer compiles it alone, so it imports nothing of this crate.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use wingbeat_phoenix::{events, from_json, from_utf8, shorten};

/// The most messages of a batch. By default, 1,024 may wait for a client.
pub(crate) const MAX_MESSAGES: usize = 1_000;

/// The longest topic, event or id.
pub(crate) const MAX_NAME_CHARACTERS: usize = 1_024;

/// How deep a payload may be nested. MessagePack clients and many JSON parsers cannot read more than about 128 levels.
pub(crate) const MAX_DEPTH: usize = 100;

/// The prefix of the topics that nodes use among themselves.
const PROTOCOL: &str = "phx_";

/// A broadcast that may be sent.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) topic: String,
    pub(crate) event: String,
    /// A JSON object.
    pub(crate) payload: Box<RawValue>,
}

/// The caller has to change the request.
#[derive(Debug)]
pub(crate) struct Invalid {
    pub(crate) field: String,
    pub(crate) why: String,
    /// Whether the field would be valid if it were smaller.
    pub(crate) is_too_large: bool,
}

impl Invalid {
    pub(crate) fn new(field: &str, why: impl Into<String>) -> Self {
        Self { field: field.into(), why: why.into(), is_too_large: false }
    }
}

/// Reads `{"topic", "event", "payload"}`.
pub(crate) fn broadcast(body: &[u8]) -> Result<Message, Invalid> {
    message(&text(body)?, "")
}

/// Reads `{"messages": [..]}`.
pub(crate) fn batch(body: &[u8]) -> Result<Vec<Message>, Invalid> {
    let text = text(body)?;
    let [messages] = fields(&text, "", ["messages"])?;
    let items: Vec<&RawValue> = from_json(messages.json).map_err(|_| messages.expected("an array"))?;
    if !(1..=MAX_MESSAGES).contains(&items.len()) {
        let invalid = messages.invalid(format!("expected 1 to {MAX_MESSAGES} messages, found {}", items.len()));
        return Err(Invalid { is_too_large: !items.is_empty(), ..invalid });
    }
    items.iter().enumerate().map(|(index, item)| message(item.get(), &format!("messages[{index}]"))).collect()
}

/// Reads `{"id"}`.
pub(crate) fn disconnect(body: &[u8]) -> Result<String, Invalid> {
    let text = text(body)?;
    let [id] = fields(&text, "", ["id"])?;
    id.id()
}

/// Reads `{"id", "topic"}`.
pub(crate) fn kick(body: &[u8]) -> Result<(String, String), Invalid> {
    let text = text(body)?;
    let [id, topic] = fields(&text, "", ["id", "topic"])?;
    Ok((id.id()?, topic.name(check_name)?))
}

/// Checks the length of a topic, an event or an id.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    match name.chars().count() {
        1..=MAX_NAME_CHARACTERS => Ok(()),
        length => Err(format!("expected 1 to {MAX_NAME_CHARACTERS} characters, found {length}")),
    }
}

fn check_topic(topic: &str) -> Result<(), String> {
    check_own(topic, topic == events::PHOENIX || topic.starts_with(PROTOCOL))
}

fn check_event(event: &str) -> Result<(), String> {
    check_own(event, events::is_reserved(event))
}

fn check_own(name: &str, is_reserved: bool) -> Result<(), String> {
    if is_reserved { Err(format!("{:?} is reserved by the protocol", shorten(name))) } else { check_name(name) }
}

/// The text of a body, without the byte order mark that some Windows programs write.
fn text(body: &[u8]) -> Result<String, Invalid> {
    let body = body.strip_prefix("\u{FEFF}".as_bytes()).unwrap_or(body);
    from_utf8(body.to_vec()).map_err(|error| Invalid::new("body", format!("expected JSON in UTF-8: {error}")))
}

fn message(json: &str, parent: &str) -> Result<Message, Invalid> {
    let [topic, event, payload] = fields(json, parent, ["topic", "event", "payload"])?;
    Ok(Message { topic: topic.name(check_topic)?, event: event.name(check_event)?, payload: payload.object()? })
}

/// A member of the object at `parent`, which is empty for the body.
struct Field<'a> {
    parent: &'a str,
    name: &'a str,
    json: &'a str,
}

impl Field<'_> {
    fn invalid(&self, why: String) -> Invalid {
        let dot = if self.parent.is_empty() { "" } else { "." };
        Invalid::new(&format!("{}{dot}{}", self.parent, shorten(self.name)), why)
    }

    fn expected(&self, what: &str) -> Invalid {
        self.invalid(format!("expected {what}, found {}", kind(self.json)))
    }

    fn name(&self, check: fn(&str) -> Result<(), String>) -> Result<String, Invalid> {
        let name: String = from_json(self.json).map_err(|_| self.expected("a string"))?;
        check(&name).map_err(|why| self.invalid(why))?;
        Ok(name)
    }

    /// Many backends have numbers as the ids of their users.
    fn id(&self) -> Result<String, Invalid> {
        let is_number = !self.json.is_empty() && self.json.bytes().all(|byte| byte.is_ascii_digit());
        if is_number && check_name(self.json).is_ok() { Ok(self.json.into()) } else { self.name(check_name) }
    }

    fn object(&self) -> Result<Box<RawValue>, Invalid> {
        let object = Some(self.json).filter(|json| json.starts_with('{'));
        let object = object.and_then(|json| RawValue::from_string(json.into()).ok());
        match depth(self.json) {
            _ if object.is_some() && has_huge_number(self.json) => {
                Err(self.invalid("expected numbers that fit a 64-bit float, found one beyond 1.8e308".into()))
            }
            ..=MAX_DEPTH => object.ok_or_else(|| self.expected("an object")),
            depth => Err(self.invalid(format!("expected at most {MAX_DEPTH} levels of nesting, found {depth}"))),
        }
    }
}

/// Finds the members `names` of an object. It must have no others, and none twice: another reader of the request, such
/// as a gateway, could choose the other one.
fn fields<'a, const N: usize>(json: &'a str, parent: &'a str, names: [&'a str; N]) -> Result<[Field<'a>; N], Invalid> {
    let Members(members) = from_json(json).map_err(|error| {
        let found = if error.is_data() { format!(", found {}", kind(json)) } else { format!(": {error}") };
        Invalid::new(if parent.is_empty() { "body" } else { parent }, format!("expected a JSON object{found}"))
    })?;
    let mut fields = names.map(|name| Field { parent, name, json: "" });
    for (name, value) in members {
        let invalid = |why| Field { parent, name: &name, json: "" }.invalid(why);
        match fields.iter_mut().find(|field| field.name == name) {
            Some(field) if field.json.is_empty() => field.json = value.get(),
            Some(_) => return Err(invalid("expected this field once, found it twice".into())),
            None => return Err(invalid(format!("unknown field, expected only {}", names.join(", ")))),
        }
    }
    Ok(fields)
}

/// Describes a JSON value without its content, which may be confidential.
fn kind(json: &str) -> &'static str {
    match json.trim_start().bytes().next() {
        None => "nothing",
        Some(b'{') => "an object",
        Some(b'[') => "an array",
        Some(b'"') => "a string",
        Some(b't' | b'f') => "a boolean",
        Some(b'n') => "null",
        Some(_) => "a number",
    }
}

/// The deepest nesting of valid JSON.
fn depth(json: &str) -> usize {
    let (mut bytes, mut is_in_string, mut depth, mut deepest) = (json.bytes(), false, 0, 0);
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => drop(bytes.next()),
            b'"' => is_in_string = !is_in_string,
            b'{' | b'[' if !is_in_string => depth += 1,
            b'}' | b']' if !is_in_string => depth -= 1,
            _ => {}
        }
        deepest = deepest.max(depth);
    }
    deepest
}

/// Whether valid JSON has a number such as `1e400`, which MessagePack cannot carry.
fn has_huge_number(json: &str) -> bool {
    let (mut is_in_string, mut is_escaped) = (false, false);
    let is_separator = |character| {
        is_in_string ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        is_in_string || !matches!(character, '0'..='9' | '+' | '-' | '.' | 'e' | 'E')
    };
    // The words `true` and `false` leave an `e`.
    json.split(is_separator).any(|number| number.len() > 1 && from_json::<f64>(number).is_err())
}

/// The members of an object in their order, with duplicates.
struct Members<'a>(Vec<(String, &'a RawValue)>);

impl<'a> Deserialize<'a> for Members<'a> {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'a> Visitor<'a> for Members<'a> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'a>>(mut self, mut map: M) -> Result<Self, M::Error> {
        while let Some(member) = map.next_entry()? {
            self.0.push(member);
        }
        Ok(self)
    }
}

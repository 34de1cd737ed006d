//! Parses the bodies of requests. A payload stays JSON text. An error names its field, such as `messages[2].event`.
//!
//! A broadcast or batch is scanned in one pass, which also checks its payloads. If the scan or a check fails, serde
//! reads the body again field by field, which accepts the rarer forms, or finds the field at fault.
//!
//! This file does no IO.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use wingbeat_phoenix::hooks::{check_readable, from_json, from_utf8, scan_array, scan_object, scan_value, shorten};
use wingbeat_phoenix::{Topic, events};

/// The most messages, topics, ids or revocations of a call. A whole batch fits into a client's output queue, which
/// holds 1,024 messages by default.
pub(crate) const MAX_MESSAGES: usize = 1_000;

/// The longest topic, event or id.
pub(crate) const MAX_NAME_CHARACTERS: usize = 1_024;

/// The largest id that may be written with a fraction or an exponent, such as `7.0`. A larger float may have been
/// rounded to the id of another user.
const MAX_FLOAT_ID: f64 = 9_007_199_254_740_991.0;

/// The prefix of the topics that nodes use among themselves.
const PROTOCOL: &str = "phx_";

const BROADCAST_FIELDS: [&str; 4] = ["topic", "topics", "event", "payload"];
const MESSAGE_FIELDS: [&str; 3] = ["topic", "event", "payload"];

/// One broadcast that a caller of the API asks the server to send, as read from the request's body.
#[derive(Debug)]
pub(crate) struct ApiMessage {
    pub(crate) topic: Topic,
    pub(crate) event: String,
    /// A JSON object.
    pub(crate) payload: Box<RawValue>,
}

/// The users whose tokens a caller revokes.
#[derive(Debug)]
pub(crate) struct RevokeRequest {
    /// Sorted, and without duplicates.
    pub(crate) ids: Vec<String>,
    /// Sorted, and without duplicates. `None` revokes the tokens everywhere, and an empty list nowhere.
    pub(crate) topics: Option<Vec<String>>,
    /// If set, there is one id, and no list of topics.
    pub(crate) session: Option<String>,
}

impl RevokeRequest {
    /// The number of revocations: one for each user, or for each pair of a user and a topic.
    pub(crate) fn count(&self) -> usize {
        self.ids.len() * self.topics.as_ref().map_or(1, Vec::len)
    }
}

/// An invalid request, which the caller has to correct: the field at fault, and the reason.
#[derive(Debug)]
pub(crate) struct InvalidField {
    pub(crate) field: String,
    pub(crate) why: String,
    /// Whether the field would be valid if it were smaller.
    pub(crate) is_too_large: bool,
}

impl InvalidField {
    pub(crate) fn new(field: &str, why: impl Into<String>) -> Self {
        Self { field: field.into(), why: why.into(), is_too_large: false }
    }
}

/// Reads `{"topic" or "topics", "event", "payload"}`. Each topic gets a copy of the message, so the copies together may
/// have `max_bytes`, as in the body of a batch.
pub(crate) fn broadcast(body: &[u8], max_bytes: usize) -> Result<Vec<ApiMessage>, InvalidField> {
    let text = text(body)?;
    match scan_broadcast(&text, max_bytes) {
        Some(messages) => Ok(messages),
        None => parse_broadcast(&text, max_bytes),
    }
}

pub(crate) fn scan_broadcast(text: &str, max_bytes: usize) -> Option<Vec<ApiMessage>> {
    let (fields, "") = scan_fields(text, BROADCAST_FIELDS)? else { return None };
    message_to_each_topic(fields, max_bytes).ok()
}

pub(crate) fn parse_broadcast(text: &str, max_bytes: usize) -> Result<Vec<ApiMessage>, InvalidField> {
    message_to_each_topic(fields(text, "", BROADCAST_FIELDS)?, max_bytes)
}

fn message_to_each_topic(fields: [RequestField<'_>; 4], max_bytes: usize) -> Result<Vec<ApiMessage>, InvalidField> {
    let [topic, topics, event, payload] = fields;
    if !topics.is_given() {
        return Ok(vec![message([topic, event, payload])?]);
    }

    let names = topic_or_topics(topic, &topics, |topic| topic.name(check_topic))?;
    let event = event.name(check_event)?;
    let payload = payload.object()?;
    let bytes = names.iter().map(|name| name.len() + event.len() + payload.get().len()).fold(0, usize::saturating_add);
    if bytes > max_bytes {
        let why = format!("expected at most {max_bytes} bytes in the messages to all topics together, found {bytes}");
        return Err(topics.too_large(why));
    }
    Ok(names
        .into_iter()
        .map(|topic| ApiMessage { topic: topic.into(), event: event.clone(), payload: payload.clone() })
        .collect())
}

/// Reads whichever of the two fields has a value; a `null` in the other counts as a missing field. Without a `topic`, a
/// `null` in `topics` is an empty list.
fn topic_or_topics(
    topic: RequestField<'_>,
    topics: &RequestField<'_>,
    read: ReadField<String>,
) -> Result<Vec<String>, InvalidField> {
    let topic = if topics.null_as("").is_given() { topic.null_as("") } else { topic };
    let topics = topics.null_as(if topic.is_given() { "" } else { "[]" });
    topic.or_list(&topics, read)
}

/// Reads `{"messages": [..]}`.
pub(crate) fn batch(body: &[u8]) -> Result<Vec<ApiMessage>, InvalidField> {
    let text = text(body)?;
    match scan_batch(&text) {
        Some(messages) => Ok(messages),
        None => parse_batch(&text),
    }
}

pub(crate) fn scan_batch(text: &str) -> Option<Vec<ApiMessage>> {
    let mut batch = None;
    let rest = scan_object(text, |name, rest| {
        if name != "messages" || batch.is_some() {
            return None;
        }
        let messages = batch.insert(Vec::new());
        scan_array(rest, |rest| {
            let (fields, rest) = scan_fields(rest, MESSAGE_FIELDS)?;
            messages.push(message(fields).ok()?);
            (messages.len() <= MAX_MESSAGES).then_some(rest)
        })
    })?;
    if rest.is_empty() { batch } else { None }
}

pub(crate) fn parse_batch(text: &str) -> Result<Vec<ApiMessage>, InvalidField> {
    let [messages] = fields(text, "", ["messages"])?;
    messages.null_as("[]").list(|item| message(fields(item.json, item.name, MESSAGE_FIELDS)?))
}

/// Reads `{"id" or "ids"}`, with an optional `"topic"`, `"topics"` or `"session"`. Only a body that has none of these
/// logs the users out everywhere, so that a caller's `null` or empty value never does.
pub(crate) fn revoke(body: &[u8]) -> Result<RevokeRequest, InvalidField> {
    let text = text(body)?;
    let [id, ids, topic, topics, session] = fields(&text, "", ["id", "ids", "topic", "topics", "session"])?;
    if session.is_given() {
        if let Some(other) = [&ids, &topic, &topics].into_iter().find(|field| field.is_given()) {
            return Err(other.invalid("expected only id beside session".into()));
        }
        return Ok(RevokeRequest { ids: vec![id.id()?], topics: None, session: Some(session.id()?) });
    }
    #[allow(clippy::redundant_closure_for_method_calls, reason = "the method's path would fix the field's lifetime")]
    let ids = distinct(id.or_list(&ids, |id| id.id())?);
    if !topic.is_given() && !topics.is_given() {
        return Ok(RevokeRequest { ids, topics: None, session: None });
    }
    let names = distinct(topic_or_topics(topic, &topics, |topic| topic.name(check_single_topic))?);
    let request = RevokeRequest { ids, topics: Some(names), session: None };
    let pairs = request.count();
    if pairs > MAX_MESSAGES {
        return Err(topics.too_large(format!("expected at most {MAX_MESSAGES} pairs of id and topic, found {pairs}")));
    }
    Ok(request)
}

/// Sorts the names, and removes duplicates.
fn distinct(mut names: Vec<String>) -> Vec<String> {
    names.sort_unstable();
    names.dedup();
    names
}

/// Reads `{"id"}`.
pub(crate) fn disconnect(body: &[u8]) -> Result<String, InvalidField> {
    let text = text(body)?;
    let [id] = fields(&text, "", ["id"])?;
    id.id()
}

/// Reads `{"id", "topic"}`.
pub(crate) fn kick(body: &[u8]) -> Result<(String, String), InvalidField> {
    let text = text(body)?;
    let [id, topic] = fields(&text, "", ["id", "topic"])?;
    Ok((id.id()?, topic.name(check_name)?))
}

/// Reads `{"topics"}`.
pub(crate) fn answers(body: &[u8]) -> Result<Vec<String>, InvalidField> {
    let text = text(body)?;
    let [topics] = fields(&text, "", ["topics"])?;
    topics.null_as("[]").list(|topic| topic.name(check_topic))
}

/// Checks the length of a topic, an event or an id.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    // A name has no more characters than bytes, so only a long one needs counting.
    let length = if name.len() <= MAX_NAME_CHARACTERS { name.len() } else { name.chars().count() };
    match length {
        1..=MAX_NAME_CHARACTERS => Ok(()),
        _ => Err(format!("expected 1 to {MAX_NAME_CHARACTERS} characters, found {length}")),
    }
}

fn empty_object() -> Box<RawValue> {
    RawValue::from_string("{}".into()).expect("valid JSON")
}

/// Checks the length of a topic, and that the protocol does not reserve it.
pub(crate) fn check_topic(topic: &str) -> Result<(), String> {
    check_own(topic, topic == events::PHOENIX || topic.starts_with(PROTOCOL))
}

/// Whether a topic looks like a pattern. Real topics can have a star within a name, or a UUID in braces.
pub(crate) fn is_pattern(topic: &str) -> bool {
    if !topic.bytes().any(|byte| matches!(byte, b'*' | b'{')) {
        return false;
    }
    let mut in_braces = topic.split('{').skip(1).filter_map(|rest| rest.split_once('}'));
    let is_placeholder = |name: &str| name.bytes().any(|byte| !byte.is_ascii_hexdigit() && byte != b'-');
    topic.ends_with('*') || topic.contains("*:") || in_braces.any(|(name, _)| is_placeholder(name))
}

/// Refuses a pattern, because the call would succeed and remove nobody.
fn check_single_topic(topic: &str) -> Result<(), String> {
    if is_pattern(topic) {
        return Err(format!("expected one topic, found the pattern {:?}", shorten(topic)));
    }
    check_topic(topic)
}

fn check_event(event: &str) -> Result<(), String> {
    check_own(event, events::is_reserved(event))
}

/// Refuses a name that the protocol reserves, and checks the length of any other.
fn check_own(name: &str, is_reserved: bool) -> Result<(), String> {
    if is_reserved { Err(format!("{:?} is reserved by the protocol", shorten(name))) } else { check_name(name) }
}

/// The text of a body, without the byte order mark that some Windows programs write.
fn text(body: &[u8]) -> Result<Cow<'_, str>, InvalidField> {
    let body = body.strip_prefix("\u{FEFF}".as_bytes()).unwrap_or(body);
    let text = str::from_utf8(body).map(Cow::from).or_else(|_| from_utf8(body.to_vec()).map(Cow::from));
    text.map_err(|error| InvalidField::new("body", format!("expected JSON in UTF-8: {error}")))
}

fn message([topic, event, payload]: [RequestField<'_>; 3]) -> Result<ApiMessage, InvalidField> {
    let topic = topic.borrowed_name(check_topic)?;
    Ok(ApiMessage { topic: topic.as_ref().into(), event: event.name(check_event)?, payload: payload.object()? })
}

/// One field of a JSON object in the request. `parent` is the path of that object, such as `messages[2]`, and is empty
/// for the body itself.
struct RequestField<'a> {
    parent: &'a str,
    name: &'a str,
    /// The field's value as JSON text; empty if the field is missing.
    json: &'a str,
    /// The same text, if the scan has found that every client can read it.
    scanned: Option<&'a RawValue>,
}

type ReadField<T> = fn(&RequestField<'_>) -> Result<T, InvalidField>;

impl<'a> RequestField<'a> {
    /// A field that the object does not have.
    fn missing(parent: &'a str, name: &'a str) -> Self {
        Self { parent, name, json: "", scanned: None }
    }

    fn invalid(&self, why: String) -> InvalidField {
        let dot = if self.parent.is_empty() { "" } else { "." };
        InvalidField::new(&format!("{}{dot}{}", self.parent, shorten(self.name)), why)
    }

    fn too_large(&self, why: String) -> InvalidField {
        InvalidField { is_too_large: true, ..self.invalid(why) }
    }

    fn is_given(&self) -> bool {
        !self.json.is_empty()
    }

    /// Reads `null` as `json`. Go writes `null` for a slice or a map that is nil.
    fn null_as(&self, json: &'static str) -> Self {
        if self.json == "null" { Self { json, scanned: None, ..*self } } else { Self { ..*self } }
    }

    /// Reads each item of an array.
    fn list<T>(&self, read: ReadField<T>) -> Result<Vec<T>, InvalidField> {
        let items: Vec<&RawValue> = from_json(self.json).map_err(|_| self.expected("an array"))?;
        let Self { parent, name, .. } = *self;
        if items.len() > MAX_MESSAGES {
            return Err(self.too_large(format!("expected at most {MAX_MESSAGES} {name}, found {}", items.len())));
        }
        let read_item =
            |(index, json)| read(&RequestField { parent, name: &format!("{name}[{index}]"), json, scanned: None });
        items.into_iter().map(RawValue::get).enumerate().map(read_item).collect()
    }

    /// Reads this field, or the array `list` that can take its place.
    fn or_list<T>(&self, list: &Self, read: ReadField<T>) -> Result<Vec<T>, InvalidField> {
        if !list.is_given() {
            return Ok(vec![read(self)?]);
        }
        if self.is_given() {
            return Err(list.invalid(format!("expected {} or {}, found both", self.name, list.name)));
        }
        list.list(read)
    }

    fn expected(&self, what: &str) -> InvalidField {
        self.invalid(format!("expected {what}, found {}", kind(self.json)))
    }

    /// Reads a string, such as a topic or an event, and checks it with `check`.
    fn name(&self, check: fn(&str) -> Result<(), String>) -> Result<String, InvalidField> {
        self.borrowed_name(check).map(Cow::into_owned)
    }

    fn borrowed_name(&self, check: fn(&str) -> Result<(), String>) -> Result<Cow<'a, str>, InvalidField> {
        let name = match self.json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            Some(plain) if plain.bytes().all(|byte| byte != b'\\') => Cow::Borrowed(plain),
            _ => Cow::Owned(from_json(self.json).map_err(|_| self.expected("a string"))?),
        };
        check(&name).map_err(|why| self.invalid(why))?;
        Ok(name)
    }

    /// Reads an id, which is a string or a whole number: many backends have numbers as the ids of their users.
    fn id(&self) -> Result<String, InvalidField> {
        match self.json.parse::<f64>() {
            Ok(_) if self.json.bytes().all(|byte| byte.is_ascii_digit()) => {
                check_name(self.json).map_err(|why| self.invalid(why))?;
                Ok(self.json.into())
            }
            Ok(number) if number.fract() == 0.0 && (0.0..=MAX_FLOAT_ID).contains(&number) => {
                Ok((number as u64).to_string())
            }
            Ok(_) => Err(self.invalid("expected a string, or a number of only digits, found another number".into())),
            Err(_) => self.name(check_name),
        }
    }

    /// Reads a payload. PHP writes an empty map as `[]`.
    fn object(&self) -> Result<Box<RawValue>, InvalidField> {
        let is_missing = !self.null_as("").is_given();
        let is_empty_array = self.json.strip_prefix('[').is_some_and(|rest| rest.trim_start() == "]");
        if is_missing || is_empty_array {
            return Ok(empty_object());
        }
        if !self.json.starts_with('{') {
            return Err(self.expected("an object"));
        }
        if let Some(scanned) = self.scanned {
            return Ok(scanned.to_owned());
        }
        check_readable(self.json).map_err(|why| self.invalid(why))?;
        RawValue::from_string(self.json.into()).map_err(|_| self.expected("an object"))
    }
}

/// Finds the fields `names` of a JSON object. The object must have no other fields, and no field twice: another reader
/// of the request, such as a gateway, could use the other of the two values.
fn fields<'a, const N: usize>(
    json: &'a str,
    parent: &'a str,
    names: [&'a str; N],
) -> Result<[RequestField<'a>; N], InvalidField> {
    let ObjectFields(members) = from_json(json).map_err(|error| {
        let found = if error.is_data() { format!(", found {}", kind(json)) } else { format!(": {error}") };
        InvalidField::new(if parent.is_empty() { "body" } else { parent }, format!("expected a JSON object{found}"))
    })?;
    let mut fields = names.map(|name| RequestField::missing(parent, name));
    for (name, value) in members {
        let invalid = |why| RequestField::missing(parent, &name).invalid(why);
        match fields.iter_mut().find(|field| field.name == name) {
            Some(field) if field.json.is_empty() => field.json = value.get(),
            Some(_) => return Err(invalid("expected this field once, found it twice".into())),
            None => return Err(invalid(format!("unknown field, expected only {}", names.join(", ")))),
        }
    }
    Ok(fields)
}

/// Finds the fields of the object at the start of `json`, as [`fields`] does, and also returns the text after it.
/// `None` if the object is invalid, or has an escape in the name of a field.
fn scan_fields<'a, const N: usize>(json: &'a str, names: [&'a str; N]) -> Option<([RequestField<'a>; N], &'a str)> {
    let mut fields = names.map(|name| RequestField::missing("", name));
    let rest = scan_object(json, |name, rest| {
        let field = fields.iter_mut().find(|field| !field.is_given() && field.name == name)?;
        let (value, rest) = scan_value(rest)?;
        field.json = value.get();
        field.scanned = Some(value);
        Some(rest)
    })?;
    Some((fields, rest))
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

/// The fields of a JSON object in their order, with duplicates.
struct ObjectFields<'a>(Vec<(String, &'a RawValue)>);

impl<'a> Deserialize<'a> for ObjectFields<'a> {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self(Vec::new()))
    }
}

impl<'a> Visitor<'a> for ObjectFields<'a> {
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

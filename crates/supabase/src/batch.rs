//! Parses an HTTP request with several messages: `{"messages":[{"topic","event","payload","private"}]}`. If one message
//! is invalid, none is sent, so that the client can repeat the whole request.

use std::borrow::Cow;
use std::collections::HashMap;

use http::StatusCode;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use wingbeat_channels::{Payload, Topic};
use wingbeat_phoenix::hooks::from_json;

use crate::flag::privacy;
use crate::http::{message, unprocessable};
use crate::limits::Limits;
use crate::topic::{MAX_TOPIC_BYTES, topic, unscope};
use crate::user_broadcast::BROADCAST;

pub(crate) const TOO_LARGE: &str = "Payload size exceeds tenant limit";
const BLANK: &str = "can't be blank";
pub(crate) const INVALID: &str = "is invalid";

/// A message with its topic.
#[derive(Debug)]
pub(crate) struct AddressedMessage {
    pub(crate) topic: Topic,
    pub(crate) payload: Payload,
}

/// Parses the messages of a body. If one is invalid, all are refused, and the response lists the errors of each.
pub(crate) fn read(body: &[u8], limits: &Limits) -> Result<Vec<AddressedMessage>, (StatusCode, Value)> {
    let body = std::str::from_utf8(body).ok().and_then(|body| from_json::<RawFields<'_>>(body).ok());
    let body = body.ok_or_else(|| (StatusCode::BAD_REQUEST, message("the body is not a JSON object")))?;
    let messages = body.get("messages").and_then(|messages| from_json::<Vec<&RawValue>>(messages.get()).ok());
    let messages = messages.filter(|messages| !messages.is_empty());
    let messages = messages.ok_or_else(|| unprocessable("messages", BLANK))?;
    if messages.len() > limits.max_http_messages_per_request {
        return Err(unprocessable("messages", "too many, please reduce the batch size"));
    }
    let read: Vec<_> = messages.iter().map(|message| read_one(message, limits.max_payload_bytes)).collect();
    if read.iter().any(Result::is_err) {
        let errors: Vec<Value> = read.into_iter().map(|read| read.err().unwrap_or_else(|| json!({}))).collect();
        return Err((StatusCode::UNPROCESSABLE_ENTITY, json!({ "errors": { "messages": errors } })));
    }
    Ok(read.into_iter().flatten().collect())
}

/// The fields of a JSON object, with their values unparsed, so that a payload is forwarded unchanged.
type RawFields<'a> = HashMap<Cow<'a, str>, &'a RawValue>;

/// Parses one message, or returns the errors by field.
fn read_one(message: &RawValue, max_bytes: usize) -> Result<AddressedMessage, Value> {
    let members: RawFields<'_> = from_json(message.get()).unwrap_or_default();
    let member =
        |name: &str| members.get(name).and_then(|value| from_json::<Value>(value.get()).ok()).unwrap_or_default();
    let private = member("private");
    let name = member("topic");
    let event = member("event");
    let id = member("id");
    let mut errors = Map::new();
    let mut fault = |field: &str, why: &str| {
        errors.insert(field.to_owned(), json!([why]));
    };
    let is_private = privacy(&private);
    if is_private.is_none() {
        fault("private", INVALID);
    }
    let name = name.as_str().unwrap_or_default();
    let topic = address(name, is_private != Some(false)).map_err(|why| fault("topic", why)).ok();
    let event = event.as_str().filter(|event| !event.is_empty());
    match event {
        None => fault("event", BLANK),
        Some(event) if event.len() > 255 => fault("event", "is longer than 255 bytes"),
        Some(_) => {}
    }
    let payload = members.get("payload").copied().filter(|payload| payload.get().starts_with('{'));
    match payload {
        None => fault("payload", BLANK),
        Some(payload) if payload.get().len() > max_bytes => fault("payload", TOO_LARGE),
        Some(_) => {}
    }
    match (topic, event, payload) {
        (Some(topic), Some(event), Some(payload)) if errors.is_empty() => {
            let meta = (!id.is_null()).then(|| json!({ "id": id }));
            let wrapped = BatchTextBroadcast { event, meta, payload, r#type: BROADCAST };
            let payload = Payload::json(&wrapped).map_err(|error| json!({ "payload": [error.to_string()] }))?;
            Ok(AddressedMessage { topic, payload })
        }
        _ => Err(Value::Object(errors)),
    }
}

/// A broadcast as clients receive it in a text frame.
#[derive(serde::Serialize)]
struct BatchTextBroadcast<'a> {
    event: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    meta: Option<Value>,
    payload: &'a RawValue,
    r#type: &'static str,
}

/// Returns the topic of the channel `name`, or why the name is invalid.
pub(crate) fn address(name: &str, is_private: bool) -> Result<Topic, &'static str> {
    let topic = topic(name, is_private);
    match name {
        "" => Err(BLANK),
        _ if unscope(&topic).len() > MAX_TOPIC_BYTES => Err("is too long"),
        _ => Ok(topic),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(body: &Value) -> (u16, Value) {
        let limits = Limits::new().with_max_payload_bytes(10).with_http_messages(100, 3);
        let (status, why) = read(body.to_string().as_bytes(), &limits).unwrap_err();
        (status.as_u16(), why)
    }

    #[test]
    fn errors_are_listed_by_message() {
        let good = json!({ "topic": "a", "event": "e", "payload": {} });
        for (body, status, expected) in [
            (json!([]), 400, json!({ "message": "the body is not a JSON object" })),
            (json!({}), 422, json!({ "errors": { "messages": ["can't be blank"] } })),
            (json!({ "messages": [] }), 422, json!({ "errors": { "messages": ["can't be blank"] } })),
            (
                json!({ "messages": [{ "topic": "a", "event": "e", "payload": {}, "private": "yes" }] }),
                422,
                json!({ "errors": { "messages": [{ "private": ["is invalid"] }] } }),
            ),
            (
                json!({ "messages": [good, good, good, good] }),
                422,
                json!({ "errors": { "messages": ["too many, please reduce the batch size"] } }),
            ),
            (
                json!({ "messages": [good, {}, { "topic": "t".repeat(250), "event": "e".repeat(256), "payload": { "long": "longer" } }] }),
                422,
                json!({ "errors": { "messages": [
                    {},
                    { "topic": ["can't be blank"], "event": ["can't be blank"], "payload": ["can't be blank"] },
                    { "topic": ["is too long"], "event": ["is longer than 255 bytes"], "payload": ["Payload size exceeds tenant limit"] },
                ] } }),
            ),
        ] {
            assert_eq!(refusal(&body), (status, expected), "{body}");
        }
    }

    #[test]
    fn a_payload_is_passed_on_as_it_came_even_if_cut_within_an_emoji() {
        let body = r#"{"messages":[{"topic":"hi \ud83d","event":"e\ude00","payload":{"t":"\ud83d","n":1.0}}]}"#;
        let messages = read(body.as_bytes(), &Limits::new()).unwrap();
        assert_eq!(&*messages[0].topic, "realtime:hi \u{FFFD}");
        let payload = r#"{"event":"e\ufffd","payload":{"t":"\ud83d","n":1.0},"type":"broadcast"}"#;
        assert_eq!(messages[0].payload.as_json().unwrap().replace('\u{FFFD}', "\\ufffd"), payload);
    }

    #[test]
    fn messages_are_addressed() {
        let body = json!({ "messages": [
            { "topic": "a", "event": "e", "payload": { "n": 1 }, "private": false },
            { "topic": "a", "event": "e", "payload": {}, "private": true, "id": "7" },
            { "topic": "b", "event": "e", "payload": {}, "private": "TRUE" },
            { "topic": "c", "event": "e", "payload": {}, "private": 1 },
        ] });
        let messages = read(body.to_string().as_bytes(), &Limits::new()).unwrap();
        let shown: Vec<_> = messages.iter().map(|one| (&*one.topic, one.payload.as_json().unwrap())).collect();
        assert_eq!(
            shown,
            [
                ("realtime:a", r#"{"event":"e","payload":{"n":1},"type":"broadcast"}"#),
                ("private/realtime:a", r#"{"event":"e","meta":{"id":"7"},"payload":{},"type":"broadcast"}"#),
                ("private/realtime:b", r#"{"event":"e","payload":{},"type":"broadcast"}"#),
                ("private/realtime:c", r#"{"event":"e","payload":{},"type":"broadcast"}"#),
            ]
        );
    }
}

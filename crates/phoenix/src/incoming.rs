//! Messages from a server, as a client reads them. A payload is checked only when the application reads it, so a client
//! can compare the start of a frame with an earlier one and skip parsing it.

use alloc::borrow::Cow;
use core::fmt;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::error::PayloadError;
use crate::message::Message;
use crate::payload::{Payload, PayloadRef};
use crate::reading::from_json;

/// A message from a server. It borrows from the frame.
#[derive(Clone, Debug)]
pub struct Incoming<'a> {
    /// The ref of the join that the message belongs to. `None` for broadcasts, and for all messages in version 1.
    pub join_ref: Option<Cow<'a, str>>,
    /// For a reply, the ref of the client's message.
    pub message_ref: Option<Cow<'a, str>>,
    /// The topic.
    pub topic: Cow<'a, str>,
    /// The event.
    pub event: Cow<'a, str>,
    /// For a reply, its status: `ok`, `error` or any other text.
    pub status: Option<Cow<'a, str>>,
    /// The payload; for a reply, its response.
    pub payload: RawPayload<'a>,
    /// The text of the frame before the payload, if only a `]` follows the payload.
    ///
    /// A later frame that starts with the same text differs only in its [payload](RawPayload::behind), so a client can
    /// skip parsing the rest. This is `None` for replies, and if the serializer has no such fast path for this frame.
    pub head: Option<&'a str>,
}

impl<'a> Incoming<'a> {
    /// Converts a decoded message. `None` if its topic or its event is not a string.
    pub(crate) fn from_message(message: Message<'a>) -> Option<Self> {
        Some(Self {
            join_ref: message.join_ref.into_text(),
            message_ref: message.message_ref.into_text(),
            topic: message.topic.into_text()?,
            event: message.event.into_text()?,
            status: None,
            payload: message.payload.into(),
            head: None,
        })
    }
}

/// The payload of a message from a server, unparsed and unchecked. Invalid JSON is an error only when the application
/// reads the payload.
#[derive(Clone, Copy)]
pub struct RawPayload<'a>(PayloadRepr<'a>);

#[derive(Clone, Copy)]
enum PayloadRepr<'a> {
    /// Text that begins with one JSON value. If the message's array has more than five items, a comma and those items
    /// follow, and are ignored.
    Json(&'a str),
    Binary(&'a [u8]),
}

impl<'a> RawPayload<'a> {
    pub(crate) fn from_text(text: &'a str) -> Self {
        Self(PayloadRepr::Json(text))
    }

    /// Returns the payload of the frame `text` if it starts with the [head](Incoming::head) of an earlier frame.
    #[must_use]
    #[inline]
    pub fn behind(head: &str, text: &'a str) -> Option<Self> {
        let payload = text.strip_prefix(head)?.strip_suffix(']')?;
        (!payload.is_empty()).then_some(Self(PayloadRepr::Json(payload)))
    }

    /// Parses the payload into a `T`, which may borrow from it.
    ///
    /// # Errors
    /// Returns an error if the payload is bytes, invalid JSON, or does not match `T`.
    pub fn parse<T: Deserialize<'a>>(self) -> Result<T, PayloadError> {
        let text = match self.0 {
            PayloadRepr::Json(text) => text,
            PayloadRepr::Binary(bytes) => return Err(PayloadError::Binary(bytes.len())),
        };
        from_json(text).or_else(|error| match first_of_many(text) {
            Some(first) => from_json(first).map_err(PayloadError::Json),
            None => Err(PayloadError::Json(error)),
        })
    }

    /// Checks that the payload is valid, without parsing it into a type.
    ///
    /// # Errors
    /// Returns an error if the payload is invalid JSON.
    pub fn check(self) -> Result<PayloadRef<'a>, PayloadError> {
        match self.0 {
            PayloadRepr::Json(_) => self.parse::<&RawValue>().map(PayloadRef::Json),
            PayloadRepr::Binary(bytes) => Ok(PayloadRef::Binary(bytes)),
        }
    }

    /// Checks and copies the payload.
    ///
    /// # Errors
    /// Returns the same errors as [`check`](Self::check).
    pub fn to_payload(self) -> Result<Payload, PayloadError> {
        self.check().map(PayloadRef::to_payload)
    }

    /// Returns the bytes of a binary payload; `None` for JSON.
    pub fn as_binary(self) -> Option<&'a [u8]> {
        match self.0 {
            PayloadRepr::Json(_) => None,
            PayloadRepr::Binary(bytes) => Some(bytes),
        }
    }

    /// Returns the size of the payload in bytes.
    #[allow(clippy::len_without_is_empty, reason = "JSON is never empty")]
    pub fn len(self) -> usize {
        match self.0 {
            PayloadRepr::Json(text) => text.len(),
            PayloadRepr::Binary(bytes) => bytes.len(),
        }
    }
}

/// The first of several JSON values that are separated by commas; `None` if there is only one.
fn first_of_many(text: &str) -> Option<&str> {
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<&RawValue>();
    let first = values.next()?.ok()?;
    text[values.byte_offset()..].trim_start().starts_with(',').then_some(first.get())
}

impl<'a> From<PayloadRef<'a>> for RawPayload<'a> {
    fn from(payload: PayloadRef<'a>) -> Self {
        Self(match payload {
            PayloadRef::Json(json) => PayloadRepr::Json(json.get()),
            PayloadRef::Binary(bytes) => PayloadRepr::Binary(bytes),
        })
    }
}

impl fmt::Debug for RawPayload<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            PayloadRepr::Json(text) => f.write_str(text),
            PayloadRepr::Binary(bytes) => bytes.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serializer::{ClientSerializer as _, V2Json};
    use alloc::boxed::Box;
    use serde_json::{Value, json};

    #[test]
    fn items_after_the_payload_are_ignored() {
        for (text, expected) in [
            ("{}", Some(json!({}))),
            (r#"{"a":"]"}"#, Some(json!({ "a": "]" }))),
            (r#"{"a":1} , {"b":2}"#, Some(json!({ "a": 1 }))),
            ("1,2", Some(json!(1))),
            ("null", Some(Value::Null)),
            ("{} {}", None),
            ("{}]", None),
            ("{", None),
            ("", None),
            (",1", None),
        ] {
            let payload = RawPayload::from_text(text);
            assert_eq!(payload.parse::<Value>().ok(), expected, "{text}");
            assert_eq!(payload.to_payload().ok().map(|payload| payload.parse().unwrap()), expected, "{text}");
        }
    }

    #[test]
    fn frames_with_the_same_head_give_the_same_message() {
        let read = |text: &'static str| V2Json.read_text(text, Box::leak(Box::default())).unwrap();
        for (text, head) in [
            (r#"["1",null,"t","say",{"a":1}]"#, Some(r#"["1",null,"t","say","#)),
            (r#"[null,null,"t","say",{} ]"#, Some(r#"[null,null,"t","say","#)),
            (r#"[null,null,"t","say",{},{}]"#, Some(r#"[null,null,"t","say","#)),
            (r#"[ null, null, "t", "say" , {},{}]"#, None),
            (r#"[null,null,"t","s\u0061y",{}]"#, None),
            (r#"[null,null,"t","say",{}] "#, None),
            (r#"["1","2","t","phx_reply",{"response":{},"status":"ok"}]"#, None),
        ] {
            assert_eq!(read(text).head, head, "{text}");
        }
        let head = r#"[null,null,"t","say","#;
        for (text, payload) in [
            (r#"[null,null,"t","say",{"b":2}]"#, Some(r#"{"b":2}"#)),
            (r#"[null,null,"t","say",{},"more"]"#, Some(r#"{},"more""#)),
            (r#"[null,null,"t","say",]"#, None),
            (r#"[null,null,"t","say",{}"#, None),
            (r#"[null,null,"t","said",{}]"#, None),
            ("", None),
        ] {
            let behind = RawPayload::behind(head, text);
            assert_eq!(behind.map(|payload| alloc::format!("{payload:?}")).as_deref(), payload, "{text}");
            if let Some(behind) = behind {
                let [behind, read] = [behind, read(text).payload].map(|payload| payload.to_payload().unwrap());
                assert_eq!(behind.as_json(), read.as_json(), "{text}");
            }
        }
    }

    #[test]
    fn a_payload_that_does_not_match_the_type_is_an_error() {
        for text in [r#"{"a":1}"#, r#"{"a":1},2"#] {
            let error = RawPayload::from_text(text).parse::<Vec<u8>>().unwrap_err();
            assert!(error.to_string().contains("expected a sequence"), "{error}");
        }
    }

    use alloc::string::ToString;
    use alloc::vec::Vec;
}

//! Decodes messages of the server, and encodes those of the client (protocol.md, "Version 2" and "Binary frames"). The
//! binary layouts of the two sides differ. Sockets for Supabase clients have one more kind of binary frames:
//!
//! ```text
//! 4  len: topic event metadata, encoding   topic event metadata payload
//! ```

use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use wingbeat_phoenix::{Payload, events};
use wingbeat_transport::OwnedMessage;

// The kinds of binary frames. A frame's first byte is its kind.
const KIND_PUSH: u8 = 0;
const KIND_REPLY: u8 = 1;
const KIND_BROADCAST: u8 = 2;
const KIND_SUPABASE_BROADCAST: u8 = 4;

/// A received message.
#[derive(Clone, Debug)]
pub(super) struct ServerMessage {
    /// The `join_ref` as JSON text: `null`, or a string with its quotes.
    pub(super) join_ref: String,
    pub(super) message_ref: String,
    pub(super) topic: String,
    /// The event, or the status of a reply.
    pub(super) event: String,
    pub(super) is_reply: bool,
    pub(super) payload: Payload,
}

#[derive(Deserialize)]
struct ReceivedReply<'a> {
    status: String,
    #[serde(borrow)]
    response: &'a RawValue,
}

/// The event of all broadcasts for Supabase clients.
const SUPABASE_BROADCAST: &str = "broadcast";

/// The payload that a broadcast for Supabase clients has in a text frame.
#[derive(Serialize)]
struct SupabaseBroadcast<'a> {
    event: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    meta: Option<&'a RawValue>,
    payload: &'a RawValue,
    r#type: &'static str,
}

impl ServerMessage {
    /// Decodes a message from the server.
    ///
    /// # Panics
    /// If the message cannot be decoded, which is a bug in the server.
    pub(super) fn read(message: &OwnedMessage) -> Self {
        let read = match message {
            OwnedMessage::Text(text) => Self::read_text(text),
            OwnedMessage::Binary(bytes) => Self::read_binary(bytes),
        };
        read.unwrap_or_else(|| panic!("the server sent what no client can read: {message:?}"))
    }

    fn read_text(text: &str) -> Option<Self> {
        let (join_ref, message_ref, topic, event, payload): (&RawValue, &RawValue, String, String, &RawValue) =
            serde_json::from_str(text).ok()?;
        let is_reply = event == events::REPLY;
        let (event, payload) = if is_reply {
            let reply: ReceivedReply<'_> = serde_json::from_str(payload.get()).ok()?;
            (reply.status, reply.response)
        } else {
            (event, payload)
        };
        let payload = Payload::json(payload).ok()?;
        let join_ref = join_ref.get().to_owned();
        let message_ref = message_ref.get().to_owned();
        Some(Self { join_ref, message_ref, topic, event, is_reply, payload })
    }

    fn read_binary(bytes: &[u8]) -> Option<Self> {
        let (&kind, rest) = bytes.split_first()?;
        // The kind is followed by one length for each text field, then by these fields, then by the payload.
        let count = match kind {
            KIND_PUSH => 3,
            KIND_REPLY => 4,
            KIND_BROADCAST => 2,
            KIND_SUPABASE_BROADCAST => return Self::read_supabase(rest),
            _ => return None,
        };
        let mut at = 1 + count;
        let mut fields = Vec::with_capacity(count);
        for length in bytes.get(1..at)? {
            let field = bytes.get(at..at + usize::from(*length))?;
            fields.push(String::from_utf8(field.to_vec()).ok()?);
            at += field.len();
        }
        let payload = Payload::Binary(Bytes::copy_from_slice(&bytes[at..]));
        let mut fields = fields.into_iter();
        let mut next = || fields.next().unwrap_or_default();
        let as_ref = |text: String| if text.is_empty() { "null".to_owned() } else { format!("{text:?}") };
        let join_ref = if kind == KIND_BROADCAST { "null".to_owned() } else { as_ref(next()) };
        let message_ref = if kind == KIND_REPLY { as_ref(next()) } else { "null".to_owned() };
        let topic = next();
        let event = next();
        Some(Self { join_ref, message_ref, topic, event, is_reply: kind == KIND_REPLY, payload })
    }

    /// Reads a binary broadcast for Supabase clients, after its first byte. A JSON payload is converted to the form
    /// that it has in a text frame. A binary payload stays as the server has broadcast it, with the application's event
    /// name before the data.
    fn read_supabase(bytes: &[u8]) -> Option<Self> {
        let (&[topic_bytes, event_bytes, meta_bytes, encoding], rest) = bytes.split_first_chunk()?;
        let (topic, content) = rest.split_at_checked(topic_bytes.into())?;
        let (event, rest) = content.split_at_checked(event_bytes.into())?;
        let (meta, payload) = rest.split_at_checked(meta_bytes.into())?;
        let payload = if encoding == 0 {
            Payload::Binary([&[event_bytes, meta_bytes, encoding], content].concat().into())
        } else {
            let event = str::from_utf8(event).ok()?;
            let payload = serde_json::from_slice(payload).ok()?;
            let meta = serde_json::from_slice(meta).ok();
            Payload::json(&SupabaseBroadcast { event, meta, payload, r#type: SUPABASE_BROADCAST }).ok()?
        };
        let topic = str::from_utf8(topic).ok()?.to_owned();
        let event = SUPABASE_BROADCAST.to_owned();
        let join_ref = "null".to_owned();
        let message_ref = "null".to_owned();
        Some(Self { join_ref, message_ref, topic, event, is_reply: false, payload })
    }
}

impl fmt::Display for ServerMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { message_ref, topic, event, is_reply, payload, .. } = self;
        match is_reply {
            true => write!(f, "reply to {message_ref} on {topic:?}: {event} {}", ShownPayload(payload)),
            false => write!(f, "push {event:?} on {topic:?}: {}", ShownPayload(payload)),
        }
    }
}

/// A payload in readable form.
pub(super) struct ShownPayload<'a>(pub(super) &'a Payload);

impl fmt::Display for ShownPayload<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_json() {
            Some(json) => f.write_str(json),
            None => write!(f, "{} bytes", self.0.borrow().len()),
        }
    }
}

/// Encodes a message of the client.
pub(super) fn write(
    join_ref: Option<&str>,
    message_ref: &str,
    topic: &str,
    event: &str,
    payload: &Payload,
) -> OwnedMessage {
    if let Some(bytes) = payload.as_binary() {
        let fields = [join_ref.unwrap_or_default(), message_ref, topic, event];
        let mut frame = vec![KIND_PUSH];
        frame.extend(fields.map(|field| {
            u8::try_from(field.len())
                .unwrap_or_else(|_| panic!("a binary frame cannot carry {field:?}: over 255 bytes"))
        }));
        for field in fields {
            frame.extend_from_slice(field.as_bytes());
        }
        frame.extend_from_slice(bytes);
        return OwnedMessage::Binary(frame);
    }
    let quoted = |text: &str| serde_json::Value::from(text).to_string();
    let join_ref = join_ref.map_or_else(|| "null".to_owned(), quoted);
    let message_ref = quoted(message_ref);
    let topic = quoted(topic);
    let event = quoted(event);
    let payload = payload.as_json().unwrap_or("{}");
    OwnedMessage::Text(format!("[{join_ref},{message_ref},{topic},{event},{payload}]"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_frames_of_both_sides() {
        let push = write(Some("4"), "27", "room:reply", "bin", &Payload::Binary(Bytes::from_static(b"\x09\x08")));
        let OwnedMessage::Binary(push) = push else { panic!("expected bytes") };
        assert_eq!(push[..], *b"\x00\x01\x02\x0a\x03427room:replybin\x09\x08");
        for (bytes, expected) in [
            (&b"\x00\x01\x0a\x074room:replybinpush\x09\x08"[..], r#"push "binpush" on "room:reply": 2 bytes"#),
            (b"\x01\x01\x02\x0a\x02427room:replyok\x09\x08", r#"reply to "27" on "room:reply": ok 2 bytes"#),
            (b"\x02\x0a\x03room:replybin\x01\x02\x03", r#"push "bin" on "room:reply": 3 bytes"#),
            (
                b"\x04\x0a\x04\x00\x01realtime:amove{\"x\":1}",
                r#"push "broadcast" on "realtime:a": {"event":"move","payload":{"x":1},"type":"broadcast"}"#,
            ),
            (
                b"\x04\x0a\x01\x08\x01realtime:ae{\"id\":2}[]",
                r#"push "broadcast" on "realtime:a": {"event":"e","meta":{"id":2},"payload":[],"type":"broadcast"}"#,
            ),
            (b"\x04\x0a\x04\x00\x00realtime:amove\x01\x02", r#"push "broadcast" on "realtime:a": 9 bytes"#),
        ] {
            let frame = ServerMessage::read(&OwnedMessage::Binary(bytes.to_vec()));
            assert_eq!(frame.to_string(), expected);
        }
    }
}

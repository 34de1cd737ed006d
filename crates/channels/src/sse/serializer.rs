//! Encodes the messages from a connection to its stream of server-sent events. A broadcast is encoded once for all
//! streams, so the serializer prepares the whole event. Only the event's id is left to each stream.

use std::borrow::Cow;
use std::io::Write as _;

use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::json;
use wingbeat_phoenix::{DecodeError, EncodeError, Message, Outgoing, Payload, Ref, Serializer, V2Json, events};

use super::answer::status_of_join;
use super::block::remove_line_breaks;
use super::head::{LineHead, LineKind};
use crate::reason::Reason;

/// Reads version 2 of the protocol, and writes each message as one line of text with a [`LineHead`]. A binary payload
/// is a string of base64.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OneLineJson;

/// The payload of `phx_history`, and the response to a heartbeat.
#[derive(Default, Deserialize)]
struct PositionPayload {
    #[serde(default)]
    at: String,
    state: Option<String>,
}

#[derive(Default, Deserialize)]
struct QuestionIdPayload {
    id: u64,
}

impl Serializer for OneLineJson {
    fn decode_text<'a>(&self, text: &'a str, scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        V2Json.decode_text(text, scratch)
    }

    fn decode_binary<'a>(&self, _: &'a [u8], _: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        Err(DecodeError::Kind("binary"))
    }

    fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        self.encode_at(outgoing, &Ref::NULL, output)
    }

    fn is_binary(&self, _: &Outgoing<'_>) -> bool {
        false
    }

    fn carries_position(&self, _: &Outgoing<'_>) -> bool {
        true
    }

    fn encode_at(&self, outgoing: &Outgoing<'_>, position: &Ref<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        let start = output.len();
        match *outgoing {
            Outgoing::Push { topic, event, payload, .. } | Outgoing::Broadcast { topic, event, payload } => {
                write_event(topic, event, payload, position, output);
            }
            Outgoing::Reply { ref message_ref, topic, status, payload, .. } => {
                let topic = topic.as_str().unwrap_or_default();
                let empty = Payload::empty();
                write_reply(topic, &message_ref.to_text(), status, payload.unwrap_or(&empty), output);
            }
            Outgoing::Close { topic, .. } => write_event(topic, events::CLOSE, &Payload::empty(), position, output),
            Outgoing::Error { topic, reason, .. } => {
                write_event(topic, events::ERROR, &Payload::json(&json!({ "reason": reason }))?, position, output);
            }
        }
        remove_line_breaks(output, start);
        Ok(())
    }
}

fn write_event(topic: &str, event: &str, payload: &Payload, position: &Ref<'_>, output: &mut Vec<u8>) {
    let (kind, detail): (_, Cow<'_, str>) = match event {
        events::ASK => {
            (LineKind::Question, payload.parse::<QuestionIdPayload>().unwrap_or_default().id.to_string().into())
        }
        events::EXPIRING | events::REPLY => (LineKind::Hidden, "".into()),
        events::CLOSE if is_kick(payload) => (LineKind::Kicked, "".into()),
        events::CLOSE | events::ERROR => (LineKind::Last, "".into()),
        events::HISTORY => {
            let PositionPayload { at, state } = payload.parse().unwrap_or_default();
            (if state.as_deref() == Some("new") { LineKind::Start } else { LineKind::History }, at.into())
        }
        _ => (LineKind::Event, position.to_text()),
    };
    LineHead::write(kind, &detail, topic, output);
    if kind.is_shown() {
        output.extend_from_slice(br#","event":"#);
        serde_json::to_writer(&mut *output, event).expect("a vector takes any bytes");
        output.extend_from_slice(br#","payload":"#);
        write_payload(payload, output);
        output.push(b'}');
    }
}

fn is_kick(close: &Payload) -> bool {
    let Ok(close) = close.parse::<serde_json::Value>() else { return false };
    [Reason::Kicked, Reason::Revoked].iter().any(|reason| close["reason"] == reason.to_string())
}

/// Writes a reply. A stream sends its joins with the ref `phx_join` and its heartbeats with the ref `heartbeat`, so
/// `message_ref` shows which of them the reply answers.
fn write_reply(topic: &str, message_ref: &str, status: &str, response: &Payload, output: &mut Vec<u8>) {
    match message_ref {
        events::JOIN => {
            let shown = if status == "ok" {
                LineHead::write(LineKind::Accepted, status, topic, output);
                "ok"
            } else {
                LineHead::write(LineKind::Refused, status_of_join(status, response).as_str(), topic, output);
                "error"
            };
            output.extend_from_slice(br#","event":"phx_reply","payload":{"response":"#);
            write_payload(response, output);
            write!(output, r#","status":"{shown}"}}}}"#).expect("a vector takes any bytes");
        }
        events::HEARTBEAT => {
            let PositionPayload { at, .. } = response.parse().unwrap_or_default();
            LineHead::write(LineKind::Heartbeat, &at, topic, output);
        }
        _ => LineHead::write(LineKind::Hidden, "", topic, output),
    }
}

fn write_payload(payload: &Payload, output: &mut Vec<u8>) {
    match payload {
        Payload::Json(json) => output.extend_from_slice(json.get().as_bytes()),
        Payload::Binary(bytes) => {
            write!(output, "\"{}\"", Base64Display::new(bytes, &STANDARD)).expect("a vector takes any bytes");
        }
    }
}

//! Decodes SockJS: `o` opens the connection, `h` is a heartbeat, `a["…"]` contains messages, and `c[code,"reason"]`
//! closes. Clients send `["…"]`.

use serde_json::Value;
use wingbeat_websocket::MessageKind;

use crate::decode::raw_message::RawMessage;
use crate::decode::{Decoded, MAX_TOGETHER, read};
use crate::record::Side;

const PROTOCOL: &str = "SockJS";

pub(super) fn decode(raw: RawMessage<'_>) -> Option<Decoded> {
    let text = raw.text()?;
    let frame = |event| Decoded::of(PROTOCOL, event);
    match (raw.from, text.split_at_checked(1)?) {
        (Side::Server, ("o", "")) => Some(frame("open").summed_up()),
        (Side::Server, ("h", "")) => Some(Decoded { is_heartbeat: true, ..frame("heartbeat") }.summed_up()),
        (Side::Server, ("c", reason)) => {
            let (code, reason): (u16, String) = serde_json::from_str(reason).ok()?;
            let body = Some(Value::from(vec![code.into(), Value::from(reason)]));
            Some(Decoded { body, ..frame("close") }.summed_up())
        }
        (Side::Server, ("a", messages)) => within(raw.from, serde_json::from_str(messages).ok()?),
        (Side::Server, ("m", message)) => within(raw.from, vec![serde_json::from_str(message).ok()?]),
        (Side::Client, ("[", _)) => within(raw.from, serde_json::from_str(text).ok()?),
        (Side::Client, ("\"", _)) => within(raw.from, vec![serde_json::from_str(text).ok()?]),
        _ => None,
    }
}

/// Decodes the messages inside a SockJS frame, each as the protocol that it looks like. The recursion needs no limit:
/// each level of SockJS inside SockJS doubles the backslashes before quotes, so a message cannot nest deeply.
fn within(from: Side, messages: Vec<String>) -> Option<Decoded> {
    let inner = messages.iter().take(MAX_TOGETHER).map(|message| {
        let decoded = read(None, RawMessage { from, kind: MessageKind::Text, bytes: message.as_bytes() });
        decoded.part("within", Some(PROTOCOL.to_owned()))
    });
    Decoded::together(inner.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in30_sockjs_carries_others() {
        for (text, of_client, protocol, summary) in [
            ("o", false, "SockJS", "open"),
            ("h", false, "SockJS", "heartbeat"),
            (r#"c[3000,"Go away!"]"#, false, "SockJS", r#"close [3000,"Go away!"]"#),
            (r#"a["hello","{\"a\":1}"]"#, false, "text", r#"hello · {"a":1}"#),
            (r#"a["MESSAGE\ndestination:/a\n\nhi\u0000"]"#, false, "STOMP", "/a MESSAGE hi"),
            (r#"["SEND\ndestination:/a\n\nhi\u0000"]"#, true, "STOMP", "/a SEND hi"),
        ] {
            let raw = if of_client { RawMessage::by_client(text) } else { RawMessage::by_server(text) };
            let decoded = decode(raw).unwrap_or_else(|| panic!("{text}"));
            assert_eq!((decoded.protocol, decoded.summary.as_str()), (protocol, summary));
        }
        for text in ["", "x", "c[]", "a[1]", "oo"] {
            assert_eq!(decode(RawMessage::by_server(text)), None, "{text}");
        }
    }

    #[test]
    fn frames_within_frames_end() {
        let mut text = "x".to_owned();
        while text.len() < 100_000 {
            text = format!("a{}", Value::from(vec![text]));
        }
        assert_eq!(decode(RawMessage::by_server(&text)).unwrap().summary, "x");
    }
}

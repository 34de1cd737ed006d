//! Decodes Action Cable. The `identifier` of a subscription is a channel with its parameters, as JSON in a string. The
//! server's confirmation repeats the identifier, so the identifier also matches a request with its answer.

use serde_json::Value;

use crate::decode::Decoded;
use crate::decode::raw_message::{RawMessage, name, parse_embedded_json, text};

const PROTOCOL: &str = "Action Cable";

pub(super) fn decode(raw: RawMessage<'_>) -> Option<Decoded> {
    let mut object = raw.object()?;
    let identifier = text(&object, "identifier").map(str::to_owned);
    let kind = text(&object, "command").or(text(&object, "type")).map(str::to_owned);
    if kind.is_none() && identifier.is_none() {
        return None;
    }
    // Clients send their content in `data`, servers in `message`.
    let body = object.remove("data").or_else(|| object.remove("message")).map(parse_embedded_json);
    let action = body.as_ref().and_then(|body| name(body.get("action")));
    let subscription = identifier.clone();
    let (status, request, reply_to) = match kind.as_deref() {
        Some("subscribe") => (None, subscription, None),
        Some("confirm_subscription") => (Some("ok"), None, subscription),
        Some("reject_subscription") => (Some("error"), None, subscription),
        _ => (None, None, None),
    };
    // For an ordinary message, the event is the `action` in its content, if there is one.
    let event = match kind.as_deref() {
        None | Some("message") => action.unwrap_or_else(|| "message".to_owned()),
        Some(kind) => kind.to_owned(),
    };
    let decoded = Decoded {
        is_heartbeat: kind.as_deref() == Some("ping"),
        topic: identifier.as_deref().map(channel),
        status: status.map(str::to_owned),
        request,
        reply_to,
        body,
        ..Decoded::of(PROTOCOL, event)
    };
    let reason = name(object.get("reason"));
    let reconnect = name(object.get("reconnect"));
    Some(
        decoded
            .part("identifier", identifier)
            .part("reason", reason)
            .part("reconnect", reconnect)
            .summed_up_from(raw.bytes),
    )
}

/// Formats an identifier as `ChatChannel {"room":1}`. Other values stay unchanged.
fn channel(identifier: &str) -> String {
    let Value::Object(mut params) = parse_embedded_json(identifier.into()) else { return identifier.to_owned() };
    match params.remove("channel") {
        Some(Value::String(channel)) if params.is_empty() => channel,
        Some(Value::String(channel)) => format!("{channel} {}", Value::Object(params)),
        _ => identifier.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in30_action_cable() {
        let room = r#"{\"channel\":\"ChatChannel\",\"room\":1}"#;
        for (text, summary, is_request, is_reply) in [
            (r#"{"type":"welcome"}"#.to_owned(), "welcome", false, false),
            (r#"{"type":"ping","message":1797531000}"#.to_owned(), "ping 1797531000", false, false),
            (
                format!(r#"{{"command":"subscribe","identifier":"{room}"}}"#),
                r#"ChatChannel {"room":1} subscribe"#,
                true,
                false,
            ),
            (
                format!(r#"{{"identifier":"{room}","type":"confirm_subscription"}}"#),
                r#"ChatChannel {"room":1} confirm_subscription ok"#,
                false,
                true,
            ),
            (
                format!(
                    r#"{{"command":"message","identifier":"{room}","data":"{{\"action\":\"speak\",\"text\":\"hi\"}}"}}"#
                ),
                r#"ChatChannel {"room":1} speak {"action":"speak","text":"hi"}"#,
                false,
                false,
            ),
            (
                r#"{"identifier":"{\"channel\":\"News\"}","message":{"a":1}}"#.to_owned(),
                r#"News message {"a":1}"#,
                false,
                false,
            ),
            (
                r#"{"type":"disconnect","reason":"unauthorized","reconnect":false}"#.to_owned(),
                "disconnect",
                false,
                false,
            ),
        ] {
            let decoded = decode(RawMessage::by_server(&text)).unwrap();
            assert_eq!(decoded.summary, summary);
            assert_eq!((decoded.request.is_some(), decoded.reply_to.is_some()), (is_request, is_reply), "{text}");
        }
        assert_eq!(decode(RawMessage::by_server(r#"{"a":1}"#)), None);
    }
}

//! Describes messages about the history of a topic: the position of a broadcast, what a client requests when it joins,
//! and what the server sends.

use serde_json::Value;
use wingbeat_phoenix::events;

use crate::decode::Decoded;
use crate::decode::raw_message::name;
use crate::decode::summary::{SummaryLine, counted};
use crate::record::Side;

/// The name of the server's event about the history, and of the client's request in the payload of a join.
const HISTORY: &str = events::HISTORY;

/// Adds the summary to `decoded`, with a description of what the message says about the history. A broadcast's ref that
/// begins with `@` is the broadcast's position in the history.
pub(super) fn with_summary(decoded: Decoded, from: Side, message_ref: Option<String>, source: &[u8]) -> Decoded {
    let event = decoded.event.as_deref().unwrap_or_default();
    let body = decoded.body.as_ref().unwrap_or(&Value::Null);
    let (words, position) = match (from, event) {
        (Side::Client, events::JOIN) if body[HISTORY].is_object() => {
            (Some(describe_request(&body[HISTORY])), name(body[HISTORY].get("at")))
        }
        (Side::Server, HISTORY) => (Some(describe_event(body)), name(body.get("at"))),
        (Side::Server, events::REPLY) if decoded.is_heartbeat => (None, name(body.get("at"))),
        (Side::Client, _) | (_, events::REPLY) => (None, None),
        (Side::Server, _) => {
            let position = message_ref.clone().filter(|text| text.starts_with('@'));
            (position.as_ref().map(|at| format!("at {at}")), position)
        }
    };
    let message_ref = message_ref.filter(|text| Some(text) != position.as_ref());
    let decoded = decoded.part("ref", message_ref).part("position", position);
    match words {
        Some(words) => with_words(decoded, &words, source),
        None => decoded.summed_up_from(source),
    }
}

/// Writes the summary with the description `words` between the event and the body. For [`HISTORY`] events, `words`
/// replace the body.
fn with_words(mut decoded: Decoded, words: &str, source: &[u8]) -> Decoded {
    let mut line = SummaryLine::default();
    for word in [&decoded.topic, &decoded.event].into_iter().flatten() {
        line.word(word);
    }
    line.word(words);
    let body = decoded.body.as_ref().unwrap_or(&Value::Null);
    if decoded.event.as_deref() == Some(HISTORY) {
        decoded.status = name(body.get("state"));
    } else {
        line.value(body, source);
    }
    decoded.summary = line.finish();
    decoded
}

/// Describes which messages of the history a client asks for in the payload of its join.
fn describe_request(history: &Value) -> String {
    match (history["at"].as_str(), history["last"].as_u64()) {
        (Some(at), _) => format!("again, missed all after {at}"),
        (None, Some(last)) => format!("with the last {}", counted(last, "message")),
        (None, None) => "with history".to_owned(),
    }
}

/// Describes the server's `phx_history` event, which announces missed messages or gives the current position.
fn describe_event(body: &Value) -> String {
    let at = body["at"].as_str().unwrap_or_default();
    let missed = body["missed"].as_u64().unwrap_or_default();
    match body["state"].as_str() {
        Some("recovered") => format!("recovered: {} after {at}", counted(missed, "missed message")),
        Some("gap") => format!("gap: more was missed than is kept; {} after {at}", counted(missed, "message")),
        Some(state) => format!("{state}: {} after {at}", counted(missed, "message")),
        None => format!("at {at}"),
    }
}

/// Whether the message belongs to a recovery: a join that asks for missed messages, or the server's event that says
/// whether the history still has them.
pub(in crate::decode) fn is_recovery(decoded: &Decoded) -> bool {
    let body = decoded.body.as_ref().unwrap_or(&Value::Null);
    match decoded.event.as_deref() {
        Some(events::JOIN) => body[HISTORY]["at"].is_string(),
        Some(HISTORY) => matches!(decoded.status.as_deref(), Some("recovered" | "gap")),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::super::phoenix::decode;
    use super::*;
    use crate::decode::raw_message::RawMessage;

    #[test]
    fn one_message_is_singular() {
        assert_eq!(describe_request(&serde_json::json!({ "last": 1 })), "with the last 1 message");
        for state in ["recovered", "gap", "new"] {
            let words = describe_event(&serde_json::json!({ "state": state, "missed": 1, "at": "@1" }));
            assert!(words.ends_with(" message after @1"), "{words}");
        }
    }

    #[test]
    fn positions_and_recoveries_are_told_as_what_they_are() {
        for (text, of_client, summary, position, recovers) in [
            (
                r#"["4","4","chat:1","phx_join",{"phx_history":{"at":"@9f3c.50.0","self":"81f3"}}]"#,
                true,
                r#"chat:1 phx_join again, missed all after @9f3c.50.0 {"phx_history":{"at":"@9f3c.50.0","self":"81f3"}}"#,
                "@9f3c.50.0",
                true,
            ),
            (
                r#"["4","4","chat:1","phx_join",{"phx_history":{"last":20}}]"#,
                true,
                r#"chat:1 phx_join with the last 20 messages {"phx_history":{"last":20}}"#,
                "",
                false,
            ),
            (r#"["4","4","chat:1","phx_join",{}]"#, true, "chat:1 phx_join", "", false),
            (
                r#"["4",null,"chat:1","phx_history",{"state":"recovered","missed":2,"at":"@9f3c.50.0","self":"81f3"}]"#,
                false,
                "chat:1 phx_history recovered: 2 missed messages after @9f3c.50.0",
                "@9f3c.50.0",
                true,
            ),
            (
                r#"{"event":"phx_history","payload":{"state":"gap","at":"@9f3c.50.0"},"ref":null,"topic":"chat:1"}"#,
                false,
                "chat:1 phx_history gap: more was missed than is kept; 0 messages after @9f3c.50.0",
                "@9f3c.50.0",
                true,
            ),
            (
                r#"[null,null,"chat:1","phx_history",{"at":"@9f3c.61.0"}]"#,
                false,
                "chat:1 phx_history at @9f3c.61.0",
                "@9f3c.61.0",
                false,
            ),
            (
                r#"[null,"@9f3c.61.0","chat:1","said",{"n":1}]"#,
                false,
                r#"chat:1 said at @9f3c.61.0 {"n":1}"#,
                "@9f3c.61.0",
                false,
            ),
            (
                r#"[null,"7","phoenix","phx_reply",{"response":{"at":"@9f3c.61.0"},"status":"ok"}]"#,
                false,
                r#"phoenix phx_reply ok {"at":"@9f3c.61.0"}"#,
                "@9f3c.61.0",
                false,
            ),
        ] {
            let decoded =
                decode(if of_client { RawMessage::by_client(text) } else { RawMessage::by_server(text) }).unwrap();
            let found = decoded.parts.iter().find(|(name, _)| *name == "position").map(|(_, value)| value.as_str());
            assert_eq!((&*decoded.summary, found.unwrap_or_default()), (summary, position));
            assert_eq!(is_recovery(&decoded), recovers, "{text}");
        }
    }
}

//! Decodes both protocols for GraphQL over WebSockets: `graphql-transport-ws` and the older `graphql-ws`. The topic is
//! the id of the operation, so that all messages of one operation can be filtered.

use super::Protocol;
use crate::decode::Decoded;
use crate::decode::raw_message::{RawMessage, name, text};
use crate::record::Side;

pub(super) fn decode(protocol: &'static str, raw: RawMessage<'_>) -> Option<Decoded> {
    let mut object = raw.object()?;
    let kind = text(&object, "type")?.to_owned();
    if of_kind(&kind).is_none() && kind != "ping" && kind != "pong" {
        return None;
    }
    let id = name(object.get("id"));
    let body = object.remove("payload");
    let connection = Some("connection".to_owned());
    let ping = Some("ping".to_owned());
    let has_errors = body.as_ref().is_some_and(|body| body.get("errors").is_some());
    let (request, reply_to, status) = match (kind.as_str(), raw.from) {
        ("connection_init", _) => (connection, None, None),
        ("connection_ack", _) => (None, connection, Some("ok")),
        ("connection_error", _) => (None, connection, Some("error")),
        ("subscribe" | "start", _) => (id.clone(), None, None),
        ("next" | "data", _) => (None, id.clone(), Some(if has_errors { "error" } else { "ok" })),
        ("error", _) => (None, id.clone(), Some("error")),
        ("complete", Side::Server) => (None, id.clone(), Some("ok")),
        ("ping", _) => (ping, None, None),
        ("pong", _) => (None, ping, None),
        _ => (None, None, None),
    };
    let operation = body.as_ref().and_then(|body| name(body.get("operationName")));
    let status = status.map(str::to_owned);
    let is_heartbeat = matches!(kind.as_str(), "ping" | "pong" | "ka");
    let decoded = Decoded { is_heartbeat, topic: id, status, request, reply_to, body, ..Decoded::of(protocol, kind) };
    Some(decoded.part("operationName", operation).summed_up_from(raw.bytes))
}

/// The GraphQL protocol that defines this type of message, or the newer protocol if both define it. `None` for pings,
/// because many other protocols have them too.
pub(super) fn of_kind(kind: &str) -> Option<Protocol> {
    match kind {
        "connection_init" | "connection_ack" | "subscribe" | "next" | "error" | "complete" => {
            Some(Protocol::GraphqlTransportWs)
        }
        "start" | "data" | "stop" | "ka" | "connection_error" | "connection_terminate" | "connection_keep_alive" => {
            Some(Protocol::GraphqlWs)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in24_operations_by_their_id() {
        for (text, of_client, summary, request, reply_to) in [
            (r#"{"type":"connection_init"}"#, true, "connection_init", "connection", ""),
            (r#"{"type":"connection_ack"}"#, false, "connection_ack ok", "", "connection"),
            (
                r#"{"id":"7","type":"subscribe","payload":{"query":"subscription { a }"}}"#,
                true,
                r#"7 subscribe {"query":"subscription { a }"}"#,
                "7",
                "",
            ),
            (r#"{"id":"7","type":"next","payload":{"data":{"a":1}}}"#, false, r#"7 next ok {"data":{"a":1}}"#, "", "7"),
            (
                r#"{"id":"7","type":"error","payload":[{"message":"no"}]}"#,
                false,
                r#"7 error error [{"message":"no"}]"#,
                "",
                "7",
            ),
            (r#"{"id":"7","type":"complete"}"#, false, "7 complete ok", "", "7"),
            (r#"{"id":"7","type":"complete"}"#, true, "7 complete", "", ""),
            (r#"{"type":"ping"}"#, false, "ping", "ping", ""),
            (r#"{"type":"pong"}"#, true, "pong", "", "ping"),
            (r#"{"id":"1","type":"start","payload":{}}"#, true, "1 start", "1", ""),
            (r#"{"id":"1","type":"data","payload":{"errors":[1]}}"#, false, r#"1 data error {"errors":[1]}"#, "", "1"),
            (r#"{"type":"ka"}"#, false, "ka", "", ""),
        ] {
            let raw = if of_client { RawMessage::by_client(text) } else { RawMessage::by_server(text) };
            let decoded = decode("graphql-ws", raw).unwrap();
            assert_eq!(decoded.summary, summary);
            assert_eq!(decoded.request.unwrap_or_default(), request, "{text}");
            assert_eq!(decoded.reply_to.unwrap_or_default(), reply_to, "{text}");
            assert_eq!(decoded.is_heartbeat, ["ping", "pong", "ka"].contains(&summary), "{text}");
        }
        let named = r#"{"id":"7","type":"subscribe","payload":{"operationName":"OnNews","query":""}}"#;
        let named = decode("graphql-ws", RawMessage::by_client(named)).unwrap();
        assert_eq!(named.parts, [("operationName", "OnNews".to_owned())]);
        assert_eq!(decode("graphql-ws", RawMessage::by_client(r#"{"type":"hello"}"#)), None);
    }
}

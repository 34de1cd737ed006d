//! Guesses the protocol from a message. The guess is used for the rest of the connection, so a wrong guess is worse
//! than no guess. A message that could belong to several protocols therefore gives `None`.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::{Protocol, graphql, mqtt, phoenix, signalr, socket_io, stomp, wamp};
use crate::decode::raw_message::RawMessage;

/// The fields of a JSON object, with their values unparsed.
type UnparsedFields<'a> = BTreeMap<&'a str, &'a RawValue>;

pub(super) fn sniff(raw: RawMessage<'_>) -> Option<Protocol> {
    match raw.bytes.first()? {
        b'{' if signalr::is_json(raw) => Some(Protocol::SignalR),
        b'{' => serde_json::from_slice(raw.bytes).ok().and_then(|members| of_object(&members)),
        b'[' => of_list(raw),
        b'0'..=b'6' if socket_io::is_likely(raw) => Some(Protocol::SocketIo),
        b'a' if raw.bytes.starts_with(b"a[\"") && raw.bytes.ends_with(b"\"]") => Some(Protocol::SockJs),
        b'C' if raw.bytes.starts_with(b"Content-Length:") => Some(Protocol::JsonRpc),
        b'A'..=b'Z' if stomp::is_likely(raw) => Some(Protocol::Stomp),
        _ if mqtt::is_connect(raw) => Some(Protocol::Mqtt),
        _ if phoenix::is_likely_binary(raw) => Some(Protocol::Phoenix),
        _ => None,
    }
}

fn of_list(raw: RawMessage<'_>) -> Option<Protocol> {
    if phoenix::is_likely(raw) {
        return Some(Protocol::Phoenix);
    }
    if wamp::is_opening(raw) {
        return Some(Protocol::Wamp);
    }
    let first: UnparsedFields<'_> =
        serde_json::from_slice::<Vec<UnparsedFields<'_>>>(raw.bytes).ok()?.into_iter().next()?;
    first.contains_key("jsonrpc").then_some(Protocol::JsonRpc)
}

fn of_object(members: &UnparsedFields<'_>) -> Option<Protocol> {
    let has = |name: &str| members.contains_key(name);
    let text = |name: &str| text(members, name);
    let event = text("event");
    let kind = text("type");
    if has("jsonrpc") {
        Some(Protocol::JsonRpc)
    } else if has("topic") && has("event") && has("payload") && has("ref") {
        Some(Protocol::Phoenix)
    } else if ["pusher:", "pusher_internal:"].iter().any(|prefix| event.starts_with(prefix)) {
        Some(Protocol::Pusher)
    } else if is_of_action_cable(members) {
        Some(Protocol::ActionCable)
    } else if !kind.is_empty() && (has("id") || kind.starts_with("connection_")) {
        graphql::of_kind(kind)
    } else if has("push") && text("push").contains("\"channel\"") {
        Some(Protocol::Centrifugo)
    } else if text("method").contains('.') && has("id") {
        Some(Protocol::Cdp)
    } else if is_of_gossip(event) && !has("topic") {
        Some(Protocol::Gossip)
    } else {
        None
    }
}

/// The JSON text of a field's value, without the quotes if it is a string. Empty if the field is missing.
fn text<'a>(members: &UnparsedFields<'a>, name: &str) -> &'a str {
    members.get(name).map_or("", |value| value.get()).trim_matches('"')
}

/// Whether the object looks like Action Cable: a subscription's message with an `identifier`, a bare `welcome`, or a
/// `ping` with a time.
fn is_of_action_cable(members: &UnparsedFields<'_>) -> bool {
    let has = |name: &str| members.contains_key(name);
    let is_of_subscription = has("identifier") && (has("command") || has("message") || has("type"));
    let is_of_connection = match text(members, "type") {
        "welcome" => members.len() == 1,
        "ping" => text(members, "message").parse::<u64>().is_ok(),
        _ => false,
    };
    is_of_subscription || is_of_connection
}

/// Whether the event is typical of Gossip. Its event `heartbeat` does not count, because many protocols have one.
fn is_of_gossip(event: &str) -> bool {
    let events = ["channels/", "players/", "games/", "tells/", "achievements/"];
    events.iter().any(|prefix| event.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cl_in12_a_message_says_what_is_spoken() {
        for (text, expected) in [
            (r#"["3","3","room:1","phx_join",{}]"#, Some(Protocol::Phoenix)),
            (r#"{"topic":"room:1","event":"new","payload":{},"ref":null}"#, Some(Protocol::Phoenix)),
            (r#"42["hello",1]"#, Some(Protocol::SocketIo)),
            (r#"0{"sid":"a","upgrades":[]}"#, Some(Protocol::SocketIo)),
            (r#"{"id":"1","type":"subscribe","payload":{}}"#, Some(Protocol::GraphqlTransportWs)),
            (r#"{"type":"connection_ack"}"#, Some(Protocol::GraphqlTransportWs)),
            (r#"{"id":"1","type":"start","payload":{}}"#, Some(Protocol::GraphqlWs)),
            ("CONNECTED\nversion:1.2\n\n\0", Some(Protocol::Stomp)),
            ("{\"type\":6}\u{1e}", Some(Protocol::SignalR)),
            (r#"{"jsonrpc":"2.0","method":"a"}"#, Some(Protocol::JsonRpc)),
            (r#"[{"jsonrpc":"2.0","method":"a"}]"#, Some(Protocol::JsonRpc)),
            (r#"{"id":1,"method":"Page.enable"}"#, Some(Protocol::Cdp)),
            (r#"{"type":"ping","message":1797531000}"#, Some(Protocol::ActionCable)),
            (r#"{"command":"subscribe","identifier":"{}"}"#, Some(Protocol::ActionCable)),
            (r#"a["hello"]"#, Some(Protocol::SockJs)),
            (r#"{"push":{"channel":"news","pub":{"data":{}}}}"#, Some(Protocol::Centrifugo)),
            (r#"{"event":"pusher:ping","data":{}}"#, Some(Protocol::Pusher)),
            (r#"{"event":"players/sign-in","ref":"a"}"#, Some(Protocol::Gossip)),
            ("Content-Length: 2\r\n\r\n{}", Some(Protocol::JsonRpc)),
            (r#"[1,"realm1",{"roles":{"caller":{}}}]"#, Some(Protocol::Wamp)),
            (r#"[1,"realm1",{}]"#, None),
            ("2", None),
            ("42", None),
            ("HELLO", None),
            (r#"{"type":"ping"}"#, None),
            (r#"{"event":"heartbeat"}"#, None),
            (r#"[1,2,3,4,5]"#, None),
            (r#"["a","b"]"#, None),
            ("{", None),
            ("", None),
        ] {
            assert_eq!(sniff(RawMessage::by_server(text)), expected, "{text}");
        }
        let connect = b"\x10\x0c\0\x04MQTT\x04\x02\0\x3c\0\0";
        assert_eq!(sniff(RawMessage::by_client(connect).binary()), Some(Protocol::Mqtt));
        let broadcast = b"\x02\x0a\x03room:replybin\x01\x02\x03";
        assert_eq!(sniff(RawMessage::by_server(broadcast).binary()), Some(Protocol::Phoenix));
    }
}

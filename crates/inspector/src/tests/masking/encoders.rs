//! Writes a value in each format and protocol that the inspector decodes.

use crate::decode::Protocol;
use serde_json::{Value, json};
use wingbeat_websocket::MessageKind;

/// A way to send a value.
pub(super) struct Carrier {
    pub(super) name: &'static str,
    pub(super) protocol: Option<Protocol>,
    pub(super) kind: MessageKind,
    pub(super) write: fn(&Value) -> Vec<u8>,
}

pub(super) fn carriers() -> Vec<Carrier> {
    let carrier = |kind, name, protocol: &str, write| {
        let protocol = (!protocol.is_empty()).then(|| protocol.parse().expect(protocol));
        Carrier { name, protocol, kind, write }
    };
    let text = |name, protocol, write: fn(&Value) -> Vec<u8>| carrier(MessageKind::Text, name, protocol, write);
    let binary = |name, protocol, write: fn(&Value) -> Vec<u8>| carrier(MessageKind::Binary, name, protocol, write);
    vec![
        text("JSON", "", json),
        text("indented JSON", "", |value| serde_json::to_vec_pretty(value).unwrap()),
        text("JSON with escapes", "", |value| value.to_string().replace('ö', r"\u00f6").replace('k', r"\u006b").into()),
        text("Phoenix", "phoenix", |value| json(&json!(["1", "2", "room:a", "say", value]))),
        text("Socket.IO", "socket.io", |value| format!("42{}", json!(["say", value])).into()),
        text("Pusher", "pusher", |value| json(&json!({ "event": "say", "data": value.to_string() }))),
        text("STOMP", "stomp", |value| stomp(&json(value))),
        text("SockJS", "sockjs", |value| json(&json!([String::from_utf8(stomp(&json(value))).unwrap()]))),
        binary("MessagePack", "", message_pack),
        binary("CBOR", "cbor", cbor),
        binary("ETF", "", |value| [vec![131], etf(value)].concat()),
        binary("JSON in Phoenix", "phoenix", |value| phoenix(&json(value))),
        binary("CBOR in Phoenix", "phoenix", |value| phoenix(&cbor(value))),
        binary("Phoenix in MessagePack", "phoenix", |value| message_pack(&json!(["1", "2", "auth:a", "auth", value]))),
        binary("CBOR in STOMP", "stomp", |value| stomp(&cbor(value))),
        binary("JSON in MQTT", "mqtt", |value| mqtt_publish(&json(value))),
        binary("MessagePack in MQTT", "mqtt", |value| mqtt_publish(&message_pack(value))),
        binary("WAMP in CBOR", "wamp", |value| cbor(&json!([16, 1, {}, "a.b", [value]]))),
        binary("SignalR", "signalr", |value| with_length(&message_pack(&json!([1, {}, "1", "say", [value]])))),
    ]
}

fn json(value: &Value) -> Vec<u8> {
    serde_json::to_vec(value).unwrap()
}

pub(super) fn message_pack(value: &Value) -> Vec<u8> {
    rmp_serde::to_vec(value).unwrap()
}

pub(super) fn cbor(value: &Value) -> Vec<u8> {
    let header = |major: u8, argument: usize| match argument {
        0..24 => vec![major << 5 | argument as u8],
        24..256 => vec![major << 5 | 0x18, argument as u8],
        _ => [&[major << 5 | 0x1a][..], &(argument as u32).to_be_bytes()].concat(),
    };
    let text = |text: &str| [header(3, text.len()), text.into()].concat();
    match value {
        Value::Null => vec![0xf6],
        Value::Bool(value) => vec![0xf4 + u8::from(*value)],
        Value::Number(number) => header(0, number.as_u64().unwrap() as usize),
        Value::String(string) => text(string),
        Value::Array(items) => [header(4, items.len()), items.iter().flat_map(cbor).collect()].concat(),
        Value::Object(fields) => {
            let written = fields.iter().flat_map(|(name, value)| [text(name), cbor(value)].concat());
            [header(5, fields.len()), written.collect()].concat()
        }
    }
}

pub(super) fn etf(value: &Value) -> Vec<u8> {
    let item = |tag: u8, number: usize, rest: Vec<u8>| [&[tag][..], &(number as u32).to_be_bytes(), &rest].concat();
    let atom = |name: &str| [&[b'w', name.len() as u8], name.as_bytes()].concat();
    match value {
        Value::Null => atom("nil"),
        Value::Bool(value) => atom(&value.to_string()),
        Value::Number(number) => item(b'b', number.as_u64().unwrap() as usize, Vec::new()),
        Value::String(text) => item(b'm', text.len(), text.clone().into()),
        Value::Array(items) => item(b'l', items.len(), items.iter().flat_map(etf).chain(*b"j").collect()),
        Value::Object(fields) => item(
            b't',
            fields.len(),
            fields.iter().flat_map(|(name, value)| [atom(name), etf(value)].concat()).collect(),
        ),
    }
}

pub(super) fn phoenix(payload: &[u8]) -> Vec<u8> {
    [b"\0\x01\x01\x06\x0312room:asay", payload].concat()
}

fn stomp(body: &[u8]) -> Vec<u8> {
    [format!("SEND\ndestination:/a\ncontent-length:{}\n\n", body.len()).as_bytes(), body, b"\0"].concat()
}

fn mqtt_publish(payload: &[u8]) -> Vec<u8> {
    [vec![0x30], with_length(&[b"\0\x03a/b\0", payload].concat())].concat()
}

/// `bytes` after their length as a varint, as in MQTT, SignalR and Protocol Buffers.
pub(super) fn with_length(bytes: &[u8]) -> Vec<u8> {
    match bytes.len() {
        length @ 0..128 => [&[length as u8], bytes].concat(),
        length => [&[length as u8 | 0x80, (length >> 7) as u8], bytes].concat(),
    }
}

/// `bytes` as one uncompressed block of DEFLATE (RFC 1951 §3.2.4), in which a leaked secret is easy to find.
pub(super) fn deflated(bytes: &[u8], is_last: bool) -> Vec<u8> {
    let length = bytes.len() as u16;
    [&[u8::from(is_last)][..], &length.to_le_bytes(), &(!length).to_le_bytes(), bytes].concat()
}

/// A compressed Erlang term, in the format of zlib (RFC 1950).
pub(super) fn compressed_etf(value: &Value) -> Vec<u8> {
    let term = etf(value);
    let (low, high) = term.iter().fold((1, 0), |(low, high), byte| {
        let low = (low + u32::from(*byte)) % 65_521;
        (low, (high + low) % 65_521)
    });
    let size = (term.len() as u32).to_be_bytes();
    [&b"\x83P"[..], &size, b"\x78\x01", &deflated(&term, true), &(high << 16 | low).to_be_bytes()].concat()
}

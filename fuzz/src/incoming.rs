//! Checks that a client reads each message of a server in the same way as the server's own parser, or refuses it.

use serde_json::Value;
use wingbeat_phoenix::{ClientSerializer, Incoming, Msgpack, PayloadRef, Serializer, V1Json, V2Json};

/// The input: a frame, which is read as text and as binary data.
pub fn incoming(data: &[u8]) {
    for client in [&V1Json as &dyn ClientSerializer, &V2Json, &Msgpack] {
        let mut scratch = b"what was there".to_vec();
        if let Ok(incoming) = client.read_binary(data, &mut scratch) {
            check_parts(&incoming);
        }
    }
    let Ok(text) = std::str::from_utf8(data) else { return };
    compare(&V1Json, &V1Json, text);
    compare(&V2Json, &V2Json, text);
}

/// Checks that only a reply has a status, and that checking the payload either succeeds or gives an error with a text.
fn check_parts(incoming: &Incoming<'_>) {
    assert_eq!(incoming.status.is_some(), incoming.event == "phx_reply");
    match incoming.payload.check() {
        Ok(payload) => assert!(payload.len() <= incoming.payload.len()),
        Err(error) => assert!(!error.outline().is_empty()),
    }
}

/// A client parses only the head of a message, a server all of it. If the server accepts the message, both must have
/// read the same.
fn compare(client: &dyn ClientSerializer, server: &dyn Serializer, text: &str) {
    let (mut scratch, mut other) = (Vec::new(), Vec::new());
    let read = client.read_text(text, &mut scratch);
    if let Ok(incoming) = &read {
        check_parts(incoming);
    }
    let Ok(message) = server.decode_text(text, &mut other) else { return };
    let PayloadRef::Json(payload) = message.payload else { panic!("bytes in text") };
    let (Some(topic), Some(event)) = (message.topic.as_str(), message.event.as_str()) else {
        assert!(read.is_err(), "topic and event are strings");
        return;
    };
    let Ok(incoming) = read else {
        assert_eq!(event, "phx_reply", "only a reply has a shape: {text}");
        return;
    };
    assert_eq!((&*incoming.topic, &*incoming.event), (topic, event));
    assert_eq!(incoming.message_ref.as_deref().unwrap_or_default(), message.message_ref.to_text());
    assert_eq!(incoming.join_ref.as_deref().unwrap_or_default(), message.join_ref.to_text());
    if event != "phx_reply" {
        let PayloadRef::Json(heard) = incoming.payload.check().expect("a message has a payload") else { panic!() };
        assert_eq!(heard.get(), payload.get());
    } else if let Ok(reply) = serde_json::from_str::<Value>(payload.get())
        && reply.as_object().is_some_and(|reply| reply.len() == 2)
        && has_unique_keys(payload.get())
    {
        assert_eq!(reply["status"], *incoming.status.expect("a reply has a status"));
        assert_eq!(reply["response"], incoming.payload.parse::<Value>().expect("it was read before"));
    }
}

/// Whether the keys `response` and `status` each occur only once. With duplicate keys, the parsers of client and server
/// may choose different values, but no server writes such replies.
fn has_unique_keys(reply: &str) -> bool {
    ["response", "status"].iter().all(|key| reply.matches(key).count() == 1) && !reply.contains('\\')
}

//! Each side can read what the other writes: random names and payloads, in all versions and both directions. Version 1
//! has no binary payloads, and MessagePack clients cannot read binary replies.

use bytes::Bytes;
use proptest::prelude::*;
use serde_json::{Value, json};
use wingbeat_phoenix::{
    ClientSerializer, IntoPayload, Message, Msgpack, Name, Outgoing, Payload, PayloadRef, Ref, RefBuf, Serializer,
    V1Json, V2Json,
};

fn name() -> impl Strategy<Value = String> {
    prop_oneof!["[a-z:_]{1,12}", "\\PC{0,20}", r#"[\\",\[\]{}\x00-\x1f]{0,6}"#]
}

fn payload() -> impl Strategy<Value = Payload> {
    let json = any::<Vec<(String, Option<u32>)>>().prop_map(|pairs| {
        let object: serde_json::Map<String, Value> =
            pairs.into_iter().map(|(key, value)| (key, json!(value))).collect();
        Value::Object(object).into_payload().unwrap()
    });
    prop_oneof![json, any::<Vec<u8>>().prop_map(|bytes| Payload::Binary(Bytes::from(bytes)))]
}

fn value(payload: PayloadRef<'_>) -> Value {
    match payload {
        PayloadRef::Json(json) => serde_json::from_str(json.get()).unwrap(),
        PayloadRef::Binary(bytes) => json!({ "bytes": bytes }),
    }
}

/// Each serializer, and whether it supports binary payloads.
const SERIALIZERS: [(&dyn ClientSerializer, &dyn Serializer, bool); 3] =
    [(&V1Json, &V1Json, false), (&V2Json, &V2Json, true), (&Msgpack, &Msgpack, true)];

proptest! {
    #[test]
    fn a_server_reads_what_a_client_writes(
        join_ref in any::<Option<u64>>(), message_ref in any::<u64>(), topic in name(), event in name(), payload in payload()
    ) {
        let join_ref = join_ref.map_or_else(RefBuf::default, RefBuf::from_number);
        let message_ref = RefBuf::from_number(message_ref);
        let message = Message {
            join_ref: join_ref.as_ref(),
            message_ref: message_ref.as_ref(),
            topic: Name::from(&*topic),
            event: Name::from(&*event),
            payload: payload.borrow(),
        };
        for (client, server, takes_bytes) in SERIALIZERS {
            let (mut frame, mut scratch) = (Vec::new(), Vec::new());
            if client.write(&message, &mut frame).is_err() {
                prop_assert!(payload.is_binary() && !takes_bytes);
                continue;
            }
            let read = if client.writes_binary(&message) {
                server.decode_binary(&frame, &mut scratch)
            } else {
                server.decode_text(std::str::from_utf8(&frame).unwrap(), &mut scratch)
            }.unwrap();
            prop_assert!(read.join_ref.is_same(&message.join_ref) && read.message_ref.is_same(&message.message_ref));
            prop_assert_eq!((read.topic.as_str(), read.event.as_str()), (Some(&*topic), Some(&*event)));
            prop_assert_eq!(value(read.payload), value(message.payload));
        }
    }

    #[test]
    fn a_client_reads_what_a_server_writes(
        message_ref in any::<u64>(), topic in name(), event in name(), payload in payload(), kind in 0..3
    ) {
        let message_ref = RefBuf::from_number(message_ref);
        let (join_ref, topic_name) = (message_ref.as_ref(), Name::from(&*topic));
        let outgoing = match kind {
            0 => Outgoing::Push { join_ref, topic: &topic, event: &event, payload: &payload },
            1 => Outgoing::Broadcast { topic: &topic, event: &event, payload: &payload },
            _ => Outgoing::Reply {
                join_ref: Ref::NULL, message_ref: join_ref, topic: &topic_name, status: &event, payload: Some(&payload),
            },
        };
        // Any event can be the name of a push, except that of a reply.
        prop_assume!(event != "phx_reply");
        for (client, server, _) in SERIALIZERS {
            let (mut frame, mut scratch) = (Vec::new(), Vec::new());
            let bytes_in_reply = kind == 2 && payload.is_binary() && server.is_binary(&outgoing) && !is_v2(server);
            if server.encode(&outgoing, &mut frame).is_err() || bytes_in_reply {
                continue;
            }
            let read = if server.is_binary(&outgoing) {
                client.read_binary(&frame, &mut scratch)
            } else {
                client.read_text(std::str::from_utf8(&frame).unwrap(), &mut scratch)
            }.unwrap();
            prop_assert_eq!(&*read.topic, &*topic);
            prop_assert_eq!(read.status.as_deref(), (kind == 2).then_some(&*event));
            prop_assert_eq!(&*read.event, if kind == 2 { "phx_reply" } else { &*event });
            if kind == 2 {
                let reference = message_ref.as_ref();
                let text = reference.to_text();
                prop_assert_eq!(read.message_ref.as_deref(), Some(&*text));
            }
            prop_assert_eq!(value(read.payload.check().unwrap()), value(payload.borrow()));
        }
    }
}

/// Whether the serializer is `V2Json`, the only one whose clients can read binary replies.
fn is_v2(server: &dyn Serializer) -> bool {
    (server as &dyn std::any::Any).is::<V2Json>()
}

#[test]
fn the_outline_of_a_msgpack_error_does_not_quote_the_frame() {
    let error = |frame: &[u8]| wingbeat_phoenix::Serializer::decode_binary(&Msgpack, frame, &mut Vec::new()).map(drop);
    let quoting = error(b"\xa6secret").unwrap_err();
    assert!(quoting.to_string().contains("secret"), "{quoting}");
    assert_eq!(quoting.outline(), "not a message: MessagePack of another shape");
    let truncated = error(b"").unwrap_err();
    assert_eq!(truncated.outline(), truncated.to_string());
}

//! Checks all serializers of Phoenix messages: each message that can be decoded can be answered, and the answers can be
//! decoded.

use std::borrow::Cow;

use serde_json::Value;
use wingbeat_phoenix::{FromEvent, Message, Msgpack, Outgoing, PayloadRef, Serializer, V1Json, V2Json};

/// The serializers, each with a function that converts a server's frame to one that a client could send. Only the
/// binary frames of V2 differ by direction. MessagePack has no binary replies from clients.
const SERIALIZERS: [(&dyn Serializer, FromServer); 3] =
    [(&V1Json, same), (&V2Json, client_push), (&Msgpack, no_reply_of_bytes)];

type FromServer = for<'a> fn(&'a [u8], &Outgoing<'_>) -> Option<Cow<'a, [u8]>>;

/// The input: a frame, which is decoded as text and as binary data.
pub fn serializer(data: &[u8]) {
    for (serializer, _) in SERIALIZERS {
        let mut scratch = b"what was there".to_vec();
        if let Ok(message) = serializer.decode_binary(data, &mut scratch) {
            answer(&message);
        }
        let Ok(text) = std::str::from_utf8(data) else { continue };
        let mut scratch = b"what was there".to_vec();
        if let Ok(message) = serializer.decode_text(text, &mut scratch) {
            answer(&message);
        }
        check_shortcut(serializer, text);
    }
}

/// Checks the fast path that decodes an event without first checking its payload. If it succeeds, the normal path must
/// give the same event.
fn check_shortcut(serializer: &dyn Serializer, text: &str) -> Option<()> {
    let unchecked = serializer.decode_unchecked(text)?;
    let event = Value::from_unchecked_event(unchecked.event.as_str()?, unchecked.payload)?;
    let mut scratch = Vec::new();
    let message = serializer.decode_text(text, &mut scratch).expect("the frame is valid");
    assert_eq!(Value::from_event(&message.event, message.payload).ok(), Some(event));
    Some(())
}

/// Encodes answers with every serializer, not only that of the message, because a broadcast goes to clients of all
/// versions.
fn answer(message: &Message<'_>) {
    let waiting = message.to_buf();
    assert_eq!(waiting.len(), waiting.to_message("t").len());
    let payload = message.payload.to_payload();
    let topic = message.topic.as_str().unwrap_or("topic");
    let event = message.event.as_str().unwrap_or("event");
    let answers = [
        Outgoing::Reply {
            join_ref: message.join_ref.clone(),
            message_ref: message.message_ref.clone(),
            topic: &message.topic,
            status: event,
            payload: Some(&payload),
        },
        Outgoing::Push { join_ref: message.join_ref.clone(), topic, event, payload: &payload },
        Outgoing::Broadcast { topic, event, payload: &payload },
        Outgoing::Close { join_ref: message.join_ref.clone(), topic },
        Outgoing::Error { join_ref: message.join_ref.clone(), topic, reason: "channel_crash" },
    ];
    for (serializer, from_server) in SERIALIZERS {
        for answer in &answers {
            check(serializer, from_server, message, answer);
        }
    }
}

fn check(serializer: &dyn Serializer, from_server: FromServer, message: &Message<'_>, answer: &Outgoing<'_>) {
    let mut output = b"before".to_vec();
    if serializer.encode(answer, &mut output).is_err() {
        assert_eq!(output, b"before", "an error appends nothing");
        return;
    }
    let frame = output.strip_prefix(b"before").expect("appended");
    let is_binary = serializer.is_binary(answer);
    let Some(frame) = from_server(frame, answer) else { return };
    let mut scratch = Vec::new();
    let again = if is_binary {
        serializer.decode_binary(&frame, &mut scratch)
    } else {
        serializer.decode_text(std::str::from_utf8(&frame).expect("text is UTF-8"), &mut scratch)
    };
    let again = again.expect("we read what we write");
    match answer {
        Outgoing::Reply { topic, message_ref, .. } => {
            if topic.as_str().is_some() {
                assert_eq!(again.topic.as_str(), topic.as_str());
            }
            // Only text frames are compared, because binary frames do not keep the ref as JSON: V2 writes it as plain
            // text, and MessagePack as a value of its own format.
            if !is_binary {
                assert_eq!(again.message_ref.as_json(), message_ref.as_json());
                assert_eq!(again.event.as_str(), Some("phx_reply"));
            }
        }
        Outgoing::Push { topic, event, payload, .. } | Outgoing::Broadcast { topic, event, payload } => {
            assert_eq!((again.topic.as_str(), again.event.as_str()), (Some(*topic), Some(*event)));
            match (again.payload, payload.as_json()) {
                (PayloadRef::Binary(bytes), None) => {
                    assert_eq!(Some(bytes), payload.as_binary().map(|bytes| &bytes[..]));
                }
                (PayloadRef::Json(json), Some(text)) if !is_binary => assert_eq!(json.get(), text),
                (PayloadRef::Json(_), Some(_)) => {}
                (again, sent) => panic!("{sent:?} came back as {again:?}"),
            }
        }
        Outgoing::Close { topic, .. } | Outgoing::Error { topic, .. } => {
            if !is_binary {
                assert_eq!(again.message_ref.as_json(), message.join_ref.as_json());
            }
            assert_eq!(again.topic.as_str(), Some(*topic));
        }
    }
}

fn same<'a>(frame: &'a [u8], _: &Outgoing<'_>) -> Option<Cow<'a, [u8]>> {
    Some(Cow::Borrowed(frame))
}

fn no_reply_of_bytes<'a>(frame: &'a [u8], outgoing: &Outgoing<'_>) -> Option<Cow<'a, [u8]>> {
    let is_reply = matches!(outgoing, Outgoing::Reply { .. });
    (!is_reply || !outgoing.has_binary_payload()).then_some(Cow::Borrowed(frame))
}

/// Converts a binary frame of a server, of any kind, to a client's push.
fn client_push<'a>(frame: &'a [u8], outgoing: &Outgoing<'_>) -> Option<Cow<'a, [u8]>> {
    if !outgoing.has_binary_payload() {
        return Some(Cow::Borrowed(frame));
    }
    let push = match frame {
        [0, join_ref, topic, event, rest @ ..] => {
            let (join_ref_text, rest) = rest.split_at((*join_ref).into());
            [&[0, *join_ref, 0, *topic, *event], join_ref_text, rest].concat()
        }
        [1, rest @ ..] => [&[0], rest].concat(),
        [2, topic, event, rest @ ..] => [&[0, 0, 0, *topic, *event], rest].concat(),
        _ => panic!("a kind that there is not: {frame:?}"),
    };
    Some(Cow::Owned(push))
}

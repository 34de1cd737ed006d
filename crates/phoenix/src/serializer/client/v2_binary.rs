//! Version 2, messages with binary payloads, from the client's side (protocol.md, "Binary frames"). A push begins with
//! the byte 0 in both directions, but only the push of a client has a ref.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use crate::error::{DecodeError, EncodeError};
use crate::incoming::Incoming;
use crate::message::{Message, events};
use crate::payload::PayloadRef;
use crate::serializer::v2_binary::{BROADCAST, PUSH, REPLY, encode, names};

pub(super) fn read(bytes: &[u8]) -> Result<Incoming<'_>, DecodeError> {
    let text = Cow::Borrowed;
    let some = |name| Some(name).filter(|name: &&str| !name.is_empty()).map(Cow::Borrowed);
    let (join_ref, message_ref, topic, event, status, payload) = match bytes.first() {
        Some(&PUSH) => {
            let ([join_ref, topic, event], payload) = names(bytes)?;
            (some(join_ref), None, topic, event, None, payload)
        }
        Some(&REPLY) => {
            let ([join_ref, message_ref, topic, status], payload) = names(bytes)?;
            (some(join_ref), some(message_ref), topic, events::REPLY, Some(text(status)), payload)
        }
        Some(&BROADCAST) => {
            let ([topic, event], payload) = names(bytes)?;
            (None, None, topic, event, None, payload)
        }
        _ => return Err(DecodeError::Bytes { expected: "expected a push, reply or broadcast: 0, 1 or 2", at: 0 }),
    };
    let payload = PayloadRef::Binary(payload).into();
    Ok(Incoming { join_ref, message_ref, topic: text(topic), event: text(event), status, payload })
}

pub(super) fn write(message: &Message<'_>, payload: &[u8], output: &mut Vec<u8>) -> Result<(), EncodeError> {
    let join_ref = message.join_ref.to_text();
    let message_ref = message.message_ref.to_text();
    let topic = message.topic.as_str().unwrap_or_default();
    let event = message.event.as_str().unwrap_or_default();
    let names = [("join_ref", &*join_ref), ("ref", &*message_ref), ("topic", topic), ("event", event)];
    encode(output, PUSH, names, payload)
}

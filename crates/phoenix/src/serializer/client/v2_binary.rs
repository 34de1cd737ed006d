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
    match bytes.first() {
        Some(&PUSH) => {
            let ([join_ref, topic, event], payload) = names(bytes)?;
            Ok(Incoming { join_ref: read_ref(join_ref), ..without_refs(topic, event, payload) })
        }
        Some(&REPLY) => {
            let ([join_ref, message_ref, topic, status], payload) = names(bytes)?;
            Ok(Incoming {
                join_ref: read_ref(join_ref),
                message_ref: read_ref(message_ref),
                status: Some(Cow::Borrowed(status)),
                ..without_refs(topic, events::REPLY, payload)
            })
        }
        Some(&BROADCAST) => {
            let ([topic, event], payload) = names(bytes)?;
            Ok(without_refs(topic, event, payload))
        }
        _ => Err(DecodeError::Bytes { expected: "expected a push, reply or broadcast: 0, 1 or 2", at: 0 }),
    }
}

/// A message that has neither refs nor a status.
fn without_refs<'a>(topic: &'a str, event: &'a str, payload: &'a [u8]) -> Incoming<'a> {
    Incoming {
        join_ref: None,
        message_ref: None,
        topic: Cow::Borrowed(topic),
        event: Cow::Borrowed(event),
        status: None,
        payload: PayloadRef::Binary(payload).into(),
        head: None,
    }
}

/// An empty field stands for a null ref.
fn read_ref(field: &str) -> Option<Cow<'_, str>> {
    if field.is_empty() { None } else { Some(Cow::Borrowed(field)) }
}

pub(super) fn write(message: &Message<'_>, payload: &[u8], output: &mut Vec<u8>) -> Result<(), EncodeError> {
    let join_ref = message.join_ref.to_text();
    let message_ref = message.message_ref.to_text();
    let topic = message.topic.as_str().unwrap_or_default();
    let event = message.event.as_str().unwrap_or_default();
    let names = [("join_ref", &*join_ref), ("ref", &*message_ref), ("topic", topic), ("event", event)];
    encode(output, PUSH, names, payload)
}

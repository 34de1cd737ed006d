//! The message of an endpoint's broadcast: the struct `Phoenix.Socket.Broadcast`, with a topic, an event and a payload.

use serde_json::value::RawValue;
use wingbeat_phoenix::{Payload, PayloadRef, events};
use wingbeat_token::hooks::etf::{Limits, Reader, Term};

use super::from_json::from_json;
use super::packet::{self, NAMES, PacketMode, PhoenixPacket};
use super::to_json::{StructFields, to_json};
use super::{BridgeError, MAX_DEPTH};

const STRUCT: &str = "Elixir.Phoenix.Socket.Broadcast";

/// The Phoenix dispatcher that writes a broadcast to clients. Any other dispatcher gives the message to Elixir
/// processes.
const DISPATCHER: &str = "Elixir.Phoenix.Channel.Server";

/// A broadcast from Phoenix whose payload is not decoded yet.
#[derive(Debug)]
pub(crate) struct PhoenixBroadcast<'a> {
    topic: &'a str,
    pub(crate) event: String,
    payload: &'a [u8],
}

/// The fields of a message that is a map.
#[derive(Default)]
struct BroadcastFields<'a> {
    module: Option<Term>,
    topic: Option<Term>,
    event: Option<Term>,
    payload: &'a [u8],
}

impl<'a> PhoenixBroadcast<'a> {
    /// Returns `None` if the message is for Elixir processes and not for clients.
    pub(crate) fn read(packet: &'a PhoenixPacket<'_>) -> Result<Option<Self>, BridgeError> {
        let fields = BroadcastFields::read(packet.message).unwrap_or_default();
        let is_broadcast = fields.module.as_ref().and_then(Term::as_atom) == Some(STRUCT);
        let event = if is_broadcast { fields.event.as_ref().and_then(Term::as_text) } else { None };
        let has_topic = fields.topic.as_ref().and_then(Term::as_text) == Some(&packet.topic);
        let broadcast = |event: &str| Self { topic: &packet.topic, event: event.into(), payload: fields.payload };
        match event {
            // A socket of Phoenix closes on the event `disconnect` whichever dispatcher delivers it, so this event
            // needs no further checks.
            Some(events::DISCONNECT) => Ok(event.map(broadcast)),
            _ if packet.dispatcher.as_atom() != Some(DISPATCHER) => Ok(None),
            Some(event) if has_topic => Ok(Some(broadcast(event))),
            _ => Err(BridgeError::NoBroadcast),
        }
    }

    /// Converts the payload to the JSON or bytes that the clients of Phoenix get. Fails if the result has more than
    /// `max_bytes`.
    pub(crate) fn payload(&self, structs: &StructFields, max_bytes: usize) -> Result<Payload, BridgeError> {
        match self.convert(structs, max_bytes) {
            // A logout must take effect even if its payload cannot be converted.
            Err(_) if self.event == events::DISCONNECT => Ok(Payload::empty()),
            payload => payload,
        }
    }

    fn convert(&self, structs: &StructFields, max_bytes: usize) -> Result<Payload, BridgeError> {
        let limits = Limits { max_depth: MAX_DEPTH, max_terms: max_bytes, keeps_all: true };
        match Reader::new(self.payload, limits).term()? {
            Term::Tuple(items) => match <[Term; 2]>::try_from(items) {
                Ok([tag, Term::Binary(bytes)]) if tag.as_atom() == Some("binary") => {
                    check_binary_names(self.topic, &self.event)?;
                    if bytes.len() > max_bytes {
                        return Err(BridgeError::PayloadTooLarge(max_bytes));
                    }
                    Ok(Payload::Binary(bytes.into()))
                }
                _ => Err(BridgeError::NoObject),
            },
            term => {
                let json = to_json(&term, structs, max_bytes)?;
                if !json.starts_with('{') {
                    return Err(BridgeError::NoObject);
                }
                RawValue::from_string(json).map(Payload::Json).map_err(|_| BridgeError::NoObject)
            }
        }
    }
}

impl<'a> BroadcastFields<'a> {
    /// Returns `None` if `message` is not a map.
    fn read(message: &'a [u8]) -> Option<Self> {
        let mut reader = Reader::new(message, NAMES);
        let mut fields = Self::default();
        let name = |bytes| Reader::new(bytes, NAMES).term().ok();
        for _ in 0..reader.enter_map()? {
            let key = name(reader.skip().ok()?);
            let value = reader.skip().ok()?;
            match key.as_ref().and_then(Term::as_atom) {
                Some("__struct__") => fields.module = name(value),
                Some("topic") => fields.topic = name(value),
                Some("event") => fields.event = name(value),
                Some("payload") => fields.payload = value,
                _ => {}
            }
        }
        Some(fields)
    }
}

/// Encodes a broadcast of the node `name` as a packet. It refuses a payload that Phoenix could not serialize for its
/// clients. Phoenix serializes in the one process that reads Redis, so such a payload would interrupt all broadcasts on
/// its nodes for a moment.
pub(crate) fn encode_broadcast(
    name: &Term,
    topic: &str,
    event: &str,
    payload: PayloadRef<'_>,
) -> Result<Vec<u8>, BridgeError> {
    let payload = match payload {
        PayloadRef::Binary(bytes) => {
            check_binary_names(topic, event)?;
            Term::Tuple(vec![Term::atom("binary"), Term::Binary(bytes.into())])
        }
        PayloadRef::Json(json) => match from_json(json)? {
            map @ Term::Map(_) => map,
            _ => return Err(BridgeError::NoObject),
        },
    };
    let fields = [("topic", Term::text(topic)), ("event", Term::text(event)), ("payload", payload)];
    Ok(packet::encode(PacketMode::Except, name, topic, Term::structure(STRUCT, fields), DISPATCHER))
}

/// Checks that the topic and the event have at most 255 bytes each: a binary frame of Phoenix has one byte for each of
/// these lengths.
fn check_binary_names(topic: &str, event: &str) -> Result<(), BridgeError> {
    let bytes = topic.len().max(event.len());
    u8::try_from(bytes).map(drop).map_err(|_| BridgeError::LongName(bytes))
}

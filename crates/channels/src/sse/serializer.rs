//! The messages to a stream. A broadcast is encoded once for all streams, so everything that an event needs is done here,
//! except for its id.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use wingbeat_phoenix::{DecodeError, EncodeError, Message, Outgoing, Payload, Ref, Serializer, V2Json};

/// Version 2 of the protocol, in which each message is one line of text. A binary payload is a string of base64.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OneLineJson;

impl Serializer for OneLineJson {
    fn decode_text<'a>(&self, text: &'a str, scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        V2Json.decode_text(text, scratch)
    }

    fn decode_binary<'a>(&self, _: &'a [u8], _: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
        Err(DecodeError::Kind("binary"))
    }

    fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        self.encode_at(outgoing, &Ref::NULL, output)
    }

    fn is_binary(&self, _: &Outgoing<'_>) -> bool {
        false
    }

    fn carries_position(&self, _: &Outgoing<'_>) -> bool {
        true
    }

    fn encode_at(&self, outgoing: &Outgoing<'_>, position: &Ref<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
        let (start, mut outgoing, empty) = (output.len(), outgoing.clone(), Payload::empty());
        let payload = match &mut outgoing {
            Outgoing::Push { payload, .. } | Outgoing::Broadcast { payload, .. } => Some(payload),
            Outgoing::Reply { payload, .. } => payload.as_mut(),
            Outgoing::Close { .. } | Outgoing::Error { .. } => None,
        };
        // Version 2 has only objects as payloads in text, so the string takes the place of an empty one.
        let binary = payload.filter(|payload| payload.is_binary()).map(|payload| std::mem::replace(payload, &empty));
        V2Json.encode_at(&outgoing, position, output)?;
        if let Some(Payload::Binary(bytes)) = binary {
            // Only the status of a reply comes after the payload, and a quote in it would be escaped.
            let place: &[u8] = if matches!(outgoing, Outgoing::Reply { .. }) { b"{},\"status\"" } else { b"{}]" };
            let at = output.windows(place.len()).rposition(|window| window == place).expect("the payload is written");
            output.splice(at..at + 2, format!("\"{}\"", STANDARD.encode(bytes)).into_bytes());
        }
        remove_line_breaks(&mut output[start..]);
        Ok(())
    }
}

/// Turns CR and LF into spaces. Valid JSON has them only between its tokens (RFC 8259 §2, §7), so its value stays the same.
pub(super) fn remove_line_breaks(json: &mut [u8]) {
    for byte in json {
        *byte = if matches!(*byte, b'\r' | b'\n') { b' ' } else { *byte };
    }
}

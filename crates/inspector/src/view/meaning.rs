//! Describes the content of any frame, also of control frames and fragments.

use wingbeat_websocket::Opcode;

use super::row::code_with_name;
use crate::decode::{Decoded, Protocol, counted, decode};
use crate::record::Frame;

/// Describes a frame. For the last frame of a message, the result is the decoded message. If the frame has masked
/// secrets, the summary begins with `[masked]`.
#[must_use]
pub fn meaning(protocol: Option<Protocol>, frame: &Frame) -> Decoded {
    let mut decoded = describe(protocol, frame);
    if !frame.masked.is_empty() {
        decoded.summary.insert_str(0, "[masked] ");
        decoded.parts.push(("masked", counted(frame.masked.len() as u64, "secret")));
    }
    decoded
}

fn describe(protocol: Option<Protocol>, frame: &Frame) -> Decoded {
    if let Some(message) = &frame.message {
        return decode(protocol, frame.from, message);
    }
    let payload = frame.payload.as_deref().unwrap_or_default();
    let text = String::from_utf8_lossy(payload);
    let summary = match frame.known_opcode() {
        _ if frame.violation.is_some() && (payload.len() as u64) < frame.payload_bytes => {
            format!("its header announces {}", counted(frame.payload_bytes, "byte"))
        }
        Some(Opcode::Close) => describe_close(payload),
        Some(Opcode::Ping | Opcode::Pong) if text.contains(char::is_control) => format!("{} bytes", payload.len()),
        Some(Opcode::Ping | Opcode::Pong) => text.into_owned(),
        None => counted(frame.payload_bytes, "byte"),
        _ if frame.payload.is_none() => format!("a fragment of {} bytes, shown with its message", frame.payload_bytes),
        _ if !is_readable(&text) => format!("a fragment of {} bytes", frame.payload_bytes),
        _ => format!("a fragment: {text}"),
    };
    let is_heartbeat = matches!(frame.known_opcode(), Some(Opcode::Ping | Opcode::Pong));
    Decoded { protocol: "WebSocket", summary, is_heartbeat, ..Decoded::default() }
}

/// Whether a fragment is readable text: it has no control characters except whitespace, and no invalid UTF-8 except a
/// split character at either end. Compressed data fails this check.
fn is_readable(piece: &str) -> bool {
    let is_strange = |letter: char| letter == '\u{fffd}' || (letter.is_control() && !letter.is_whitespace());
    !piece.trim_matches('\u{fffd}').contains(is_strange)
}

fn describe_close(payload: &[u8]) -> String {
    let Some(code) = payload.first_chunk().map(|code| u16::from_be_bytes(*code)) else {
        return "without a code".to_owned();
    };
    match String::from_utf8_lossy(&payload[2..]) {
        reason if reason.is_empty() => code_with_name(code),
        reason => format!("{}: {reason}", code_with_name(code)),
    }
}

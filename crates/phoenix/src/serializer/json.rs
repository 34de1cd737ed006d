//! Writes compact JSON: no spaces, and escapes only where JSON needs them. The Kotlin client needs this: it splits a
//! message at its first four commas instead of parsing it.

use alloc::vec::Vec;

use crate::error::EncodeError;
use crate::message::Name;
use crate::payload::Payload;
use crate::reference::Ref;

/// Writes a topic or event. If it came from a client as JSON, that JSON is written unchanged, as Phoenix does;
/// otherwise a string.
pub(super) fn write_name(output: &mut Vec<u8>, name: &Name<'_>) {
    match name.as_json() {
        Some(json) => output.extend_from_slice(json.as_bytes()),
        None => write_string(output, name.as_str().unwrap_or_default()),
    }
}

pub(super) fn write_ref(output: &mut Vec<u8>, reference: &Ref<'_>) {
    output.extend_from_slice(reference.as_json().as_bytes());
}

/// Writes the payload of a reply. `response` must be JSON; `status` is text.
pub(super) fn write_response(output: &mut Vec<u8>, response: &str, status: &str) {
    output.extend_from_slice(b"{\"response\":");
    output.extend_from_slice(response.as_bytes());
    // Nearly all replies have this status, which needs no search for escapes.
    if status == "ok" {
        return output.extend_from_slice(b",\"status\":\"ok\"}");
    }
    output.extend_from_slice(b",\"status\":");
    write_string(output, status);
    output.push(b'}');
}

/// Writes the payload of a `phx_error`.
pub(super) fn write_reason(output: &mut Vec<u8>, reason: &str) {
    output.extend_from_slice(b"{\"reason\":");
    write_string(output, reason);
    output.push(b'}');
}

/// The JSON text of a payload. An error if it is bytes, which version 1 cannot send.
pub(super) fn text(payload: &Payload) -> Result<&str, EncodeError> {
    payload.as_json().ok_or(EncodeError::Binary)
}

/// Writes a JSON string. Copies the text between two escapes at once, because topics, events and statuses rarely need
/// one.
pub(super) fn write_string(output: &mut Vec<u8>, text: &str) {
    output.push(b'"');
    let mut rest = text.as_bytes();
    loop {
        let (plain, special) = rest.split_at(plain_bytes(rest));
        output.extend_from_slice(plain);
        let Some((&first, after)) = special.split_first() else { break };
        write_escape(output, first);
        rest = after;
    }
    output.push(b'"');
}

/// Writes a JSON string. The caller must know that `text` needs no escape.
pub(super) fn write_plain(output: &mut Vec<u8>, text: &str) {
    output.push(b'"');
    output.extend_from_slice(text.as_bytes());
    output.push(b'"');
}

/// How many bytes at the start of `text` need no escape in a JSON string. The fast decoder of version 2 also uses this
/// to find the end of a string.
pub(super) fn plain_bytes(text: &[u8]) -> usize {
    text.iter().position(|&byte| NEEDS_ESCAPE[usize::from(byte)]).unwrap_or(text.len())
}

/// Whether a byte needs an escape. A table, because this is checked for each topic and event of each message.
const NEEDS_ESCAPE: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < 256 {
        table[byte] = matches!(byte as u8, b'"' | b'\\' | b'\0'..=b'\x1f');
        byte += 1;
    }
    table
};

fn write_escape(output: &mut Vec<u8>, byte: u8) {
    match byte {
        b'"' | b'\\' => output.extend_from_slice(&[b'\\', byte]),
        _ => {
            const HEX: &[u8; 16] = b"0123456789abcdef";
            output.extend_from_slice(b"\\u00");
            output.extend_from_slice(&[HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 15)]]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::String;

    #[test]
    fn names_are_escaped_as_json_wants() {
        for text in ["plain", "a\"b", "back\\slash", "line\nfeed", "\0\x1f", "żółć \u{2028}", "", "\"\"", "a\"", "\"a"]
        {
            let mut output = Vec::new();
            write_string(&mut output, text);
            assert_eq!(serde_json::from_slice::<String>(&output).unwrap(), text);
        }
    }
}

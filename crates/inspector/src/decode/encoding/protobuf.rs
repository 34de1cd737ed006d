//! Reads Protocol Buffers without their schema: the numbers of the fields, and guesses for their types.
//! [`Encoding::read`](super::Encoding::read) documents the order of the guesses.

use serde_json::{Map, Value};

use super::tree::float;
use super::{MAX_DEPTH, opaque, printable_text};
use crate::decode::cursor::ByteCursor;

pub(super) fn read(bytes: &[u8]) -> Option<Value> {
    fields(bytes, 0)
}

/// Reads a message. Empty bytes are a valid message without fields.
fn fields(bytes: &[u8], depth: usize) -> Option<Value> {
    let mut input = ByteCursor(bytes);
    let mut fields = Vec::new();
    while !input.is_empty() {
        let key = input.varint(5)?;
        let number = key >> 3;
        let wire = key & 7;
        let value = match wire {
            0 => input.varint(10)?.into(),
            1 => fixed64(input.take(8)?.try_into().ok()?),
            2 => {
                let length = input.varint(5)?;
                nested(input.take(usize::try_from(length).ok()?)?, depth)
            }
            5 => fixed32(input.take(4)?.try_into().ok()?),
            // Groups are deprecated and not supported.
            _ => return None,
        };
        // §"Field numbers": from 1 to 2^29 - 1.
        if !(1..1 << 29).contains(&number) {
            return None;
        }
        fields.push(Value::Object(Map::from_iter([(number.to_string(), value)])));
    }
    (!fields.is_empty()).then_some(fields.into())
}

/// The value of a field with a length: printable text, otherwise a message, otherwise bytes.
fn nested(bytes: &[u8], depth: usize) -> Value {
    if let Some(text) = printable_text(bytes) {
        return text.into();
    }
    let message = (depth < MAX_DEPTH).then(|| fields(bytes, depth + 1)).flatten();
    message.unwrap_or_else(|| opaque(bytes))
}

fn fixed64(bytes: [u8; 8]) -> Value {
    let value = f64::from_le_bytes(bytes);
    if is_likely_float(value) { float(value) } else { u64::from_le_bytes(bytes).into() }
}

fn fixed32(bytes: [u8; 4]) -> Value {
    let value = f32::from_le_bytes(bytes);
    if is_likely_float(value.into()) { float(value.into()) } else { u32::from_le_bytes(bytes).into() }
}

/// Whether the bits of a fixed-size field are probably a float. The bits of a small integer, read as a float, give an
/// extremely small `value`.
fn is_likely_float(value: f64) -> bool {
    (1e-9..1e15).contains(&value.abs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// The first three cases are from the Protocol Buffers guide to the encoding.
    #[test]
    fn cl_in31_fields_without_a_description() {
        for (bytes, expected) in [
            (&b"\x08\x96\x01"[..], json!([{ "1": 150 }])),
            (b"\x12\x07testing", json!([{ "2": "testing" }])),
            (b"\x1a\x03\x08\x96\x01", json!([{ "3": [{ "1": 150 }] }])),
            (b"\x08\x01\x08\x02", json!([{ "1": 1 }, { "1": 2 }])),
            (b"\x0a\x02\xff\xff", json!([{ "1": { "$base64": "//8=" } }])),
            (b"\x0a\0", json!([{ "1": "" }])),
            (b"\x0d\0\0\xc0\x3f\x15\x07\0\0\0", json!([{ "1": 1.5 }, { "2": 7 }])),
            (b"\x09\0\0\0\0\0\0\xf8\x3f\x11\x07\0\0\0\0\0\0\0", json!([{ "1": 1.5 }, { "2": 7 }])),
        ] {
            assert_eq!(read(bytes), Some(expected), "{bytes:02x?}");
        }
        for bytes in [&b""[..], b"\x08", b"\0\x01", b"\x0b\x0c", b"\x12\x08testing", b"\x0f\x01"] {
            assert_eq!(read(bytes), None, "{bytes:02x?}");
        }
    }
}

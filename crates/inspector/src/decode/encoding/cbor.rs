//! Reads CBOR (RFC 8949) as JSON; `mod.rs` lists how values that JSON lacks are converted. The bytes may come from
//! anyone: nesting has a limit, and no memory is reserved for an announced length.

use serde_json::{Map, Value, json};

use super::tree::{float, key};
use super::{MAX_DEPTH, opaque};
use crate::decode::cursor::ByteCursor;

// The major types (§3.1).
const UNSIGNED: u8 = 0;
const NEGATIVE: u8 = 1;
const BYTES: u8 = 2;
const TEXT: u8 = 3;
const ARRAY: u8 = 4;
const MAP: u8 = 5;
const TAG: u8 = 6;
const SIMPLE: u8 = 7;

/// The lower five bits of the first byte of an item of indefinite length (§3.2).
const INDEFINITE: u8 = 31;

/// Ends an item of indefinite length (§3.2.1).
const BREAK: u8 = 0xff;

/// The tag that marks data as CBOR (§3.4.6).
const SELF_DESCRIBED: u64 = 55_799;

pub(super) fn read(bytes: &[u8]) -> Option<Value> {
    let mut input = ByteCursor(bytes);
    let value = item(&mut input, 0)?;
    input.is_empty().then_some(value)
}

fn item(input: &mut ByteCursor<'_>, depth: usize) -> Option<Value> {
    if depth > MAX_DEPTH {
        return None;
    }
    // The first byte has the major type in its upper three bits. Its lower five bits hold the item's argument (a
    // value or a length), or say in how many further bytes the argument follows (§3).
    let first = input.byte()?;
    let major = first >> 5;
    let additional = first & 0x1f;
    let argument = match additional {
        // An item of indefinite length has no argument, and ends at the byte `BREAK`.
        INDEFINITE if matches!(major, BYTES | TEXT | ARRAY | MAP) => None,
        _ => Some(read_argument(input, additional)?),
    };
    match (major, argument) {
        (UNSIGNED, Some(number)) => Some(number.into()),
        // A negative integer. Its value is -1 minus the encoded number, which may not fit into an `i64`.
        (NEGATIVE, Some(number)) => {
            let number = -1 - i128::from(number);
            Some(i64::try_from(number).map_or_else(|_| number.to_string().into(), Value::from))
        }
        (BYTES, _) => string(input, BYTES, argument).map(|bytes| opaque(&bytes)),
        (TEXT, _) => string(input, TEXT, argument).and_then(|bytes| String::from_utf8(bytes).ok()).map(Value::String),
        (ARRAY, _) => list(input, argument, depth),
        (MAP, _) => map(input, argument, depth),
        (TAG, Some(SELF_DESCRIBED)) => item(input, depth + 1),
        (TAG, Some(tag)) => item(input, depth + 1).map(|value| json!({ "$tag": tag, "$value": value })),
        (SIMPLE, Some(value)) => simple(additional, value),
        _ => None,
    }
}

/// Reads the argument of an item whose first byte has `additional` in its lower five bits (§3).
fn read_argument(input: &mut ByteCursor<'_>, additional: u8) -> Option<u64> {
    match additional {
        0..=23 => Some(additional.into()),
        // The argument follows in 1, 2, 4 or 8 bytes.
        24..=27 => input.number(1 << (additional - 24)),
        _ => None,
    }
}

/// Whether another item follows in a container, or `None` if the input ends too early. `left` counts down the remaining
/// items. It is `None` for an indefinite length, and the final `BREAK` is then consumed.
fn has_next_item(input: &mut ByteCursor<'_>, left: &mut Option<u64>) -> Option<bool> {
    match left {
        Some(0) => Some(false),
        Some(left) => {
            *left -= 1;
            Some(true)
        }
        None if input.0.first()? == &BREAK => input.byte().map(|_| false),
        None => Some(true),
    }
}

/// Reads bytes or text. With an indefinite length they consist of chunks of the same type (§3.2.3).
fn string(input: &mut ByteCursor<'_>, major: u8, length: Option<u64>) -> Option<Vec<u8>> {
    if let Some(length) = length {
        return input.take(usize::try_from(length).ok()?).map(<[u8]>::to_vec);
    }
    let mut joined = Vec::new();
    while has_next_item(input, &mut None)? {
        let first = input.byte().filter(|first| first >> 5 == major)?;
        let length = read_argument(input, first & 0x1f)?;
        joined.extend_from_slice(input.take(usize::try_from(length).ok()?)?);
    }
    Some(joined)
}

fn list(input: &mut ByteCursor<'_>, mut left: Option<u64>, depth: usize) -> Option<Value> {
    let mut items = Vec::new();
    while has_next_item(input, &mut left)? {
        items.push(item(input, depth + 1)?);
    }
    Some(items.into())
}

fn map(input: &mut ByteCursor<'_>, mut left: Option<u64>, depth: usize) -> Option<Value> {
    let mut members = Map::new();
    while has_next_item(input, &mut left)? {
        members.insert(key(item(input, depth + 1)?), item(input, depth + 1)?);
    }
    Some(members.into())
}

/// Reads booleans, null, and floats of three sizes (§3.3).
fn simple(size: u8, value: u64) -> Option<Value> {
    Some(match size {
        20 => false.into(),
        21 => true.into(),
        22 | 23 => Value::Null,
        25 => float(half(value as u16)),
        26 => float(f32::from_bits(value as u32).into()),
        27 => float(f64::from_bits(value)),
        _ => json!({ "$simple": value }),
    })
}

/// Converts a 16-bit float (Appendix D).
fn half(bits: u16) -> f64 {
    let exponent = i32::from(bits >> 10 & 0x1f);
    let fraction = f64::from(bits & 0x3ff);
    let value = match exponent {
        0 => fraction * 2_f64.powi(-24),
        31 if fraction == 0.0 => f64::INFINITY,
        31 => f64::NAN,
        _ => (fraction + 1024.0) * 2_f64.powi(exponent - 25),
    };
    if bits >> 15 == 0 { value } else { -value }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test cases are from Appendix A of RFC 8949.
    #[test]
    fn cl_in8_examples_of_rfc_8949() {
        for (bytes, expected) in [
            (&b"\x18\x64"[..], json!(100)),
            (b"\x1b\xff\xff\xff\xff\xff\xff\xff\xff", json!(u64::MAX)),
            (b"\x39\x03\xe7", json!(-1000)),
            (b"\x3b\xff\xff\xff\xff\xff\xff\xff\xff", json!("-18446744073709551616")),
            (b"\xf9\x3c\x00", json!(1.0)),
            (b"\xf9\x7b\xff", json!(65504.0)),
            (b"\xf9\x00\x01", json!(5.960464477539063e-8)),
            (b"\xf9\xc4\x00", json!(-4.0)),
            (b"\xf9\x7e\x00", json!("NaN")),
            (b"\xfa\x47\xc3\x50\x00", json!(100_000.0)),
            (b"\xfb\x3f\xf1\x99\x99\x99\x99\x99\x9a", json!(1.1)),
            (b"\xf6", Value::Null),
            (b"\xf0", json!({ "$simple": 16 })),
            (b"\xc1\x1a\x51\x4b\x67\xb0", json!({ "$tag": 1, "$value": 1_363_896_240 })),
            (b"\x44\x01\x02\x03\x04", json!({ "$base64": "AQIDBA==" })),
            (b"\x62\xc3\xbc", json!("ü")),
            (b"\x5f\x42\x01\x02\x43\x03\x04\x05\xff", json!({ "$base64": "AQIDBAU=" })),
            (b"\x7f\x65strea\x64ming\xff", json!("streaming")),
            (b"\x9f\x01\x82\x02\x03\x9f\x04\x05\xff\xff", json!([1, [2, 3], [4, 5]])),
            (b"\xbf\x63Fun\xf5\x63Amt\x21\xff", json!({ "Fun": true, "Amt": -2 })),
            (b"\xa2\x01\x02\x03\x04", json!({ "1": 2, "3": 4 })),
            (b"\xd9\xd9\xf7\x81\x01", json!([1])),
        ] {
            assert_eq!(read(bytes), Some(expected), "{bytes:02x?}");
            assert_eq!(read(&bytes[..bytes.len() - 1]), None, "{bytes:02x?} without its end");
        }
    }

    #[test]
    fn what_is_broken_is_refused() {
        for bytes in
            [&b"\x1c"[..], b"\xff", b"\x9f\x01", b"\x7f\x41a\xff", b"\x61\xff", b"\x9b\xff\xff\xff\xff\xff\xff\xff\xff"]
        {
            assert_eq!(read(bytes), None, "{bytes:02x?}");
        }
    }
}

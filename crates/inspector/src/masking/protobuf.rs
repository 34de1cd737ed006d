//! Finds the strings of a message of Protocol Buffers. Its fields have no names, so only the entries of a map, such as
//! `{1: "authorization", 2: "abc"}`, have secrets by name.

use std::ops::Range;

use super::Secret;
use super::names::SecretNames;
use crate::decode::ByteCursor;

/// Deeper messages count as strings.
const MAX_DEPTH: usize = 16;

/// Adds the secrets in maps to `secrets`, and returns the strings in order. Returns none if `payload` is no message.
pub(super) fn find(payload: &[u8], names: &SecretNames, secrets: &mut Vec<Secret>) -> Vec<Range<usize>> {
    let mut strings = Vec::new();
    // Text can be a valid message by chance. A message that begins with the string field 1 begins with a line break.
    if payload.starts_with(b"\n") || !is_text(payload) {
        search(payload, 0, 0, names, secrets, &mut strings);
    }
    strings
}

/// Searches `payload[start..]`. Returns false if that is no message.
fn search(
    payload: &[u8],
    start: usize,
    depth: usize,
    names: &SecretNames,
    secrets: &mut Vec<Secret>,
    strings: &mut Vec<Range<usize>>,
) -> bool {
    let Some(fields) = fields_with_length(payload, start) else { return false };
    let mut secret_value = None;
    if let [(1, name), (2, value)] = &fields[..]
        && is_text(&payload[name.clone()])
        && names.is_secret(&payload[name.clone()])
    {
        secret_value = Some(value.clone());
    }
    for (_, content) in fields {
        let bytes = &payload[content.clone()];
        let may_be_message = depth < MAX_DEPTH && (bytes.starts_with(b"\n") || !is_text(bytes));
        if !(may_be_message && search(&payload[..content.end], content.start, depth + 1, names, secrets, strings)) {
            strings.push(content);
        }
    }
    secrets.extend(secret_value.map(Secret::text));
    true
}

/// The number and the content of each field in `payload[start..]` that has a length. `None` if that is no message.
fn fields_with_length(payload: &[u8], start: usize) -> Option<Vec<(u64, Range<usize>)>> {
    let mut input = ByteCursor(&payload[start..]);
    let mut fields = Vec::new();
    while !input.is_empty() {
        let key = input.varint(5).filter(|key| key >> 3 != 0)?;
        let length = match key & 7 {
            0 => input.varint(10).map(|_| 0)?,
            1 => 8,
            2 => usize::try_from(input.varint(5)?).ok()?,
            5 => 4,
            _ => return None,
        };
        input.take(length)?;
        if key & 7 == 2 {
            let end = payload.len() - input.0.len();
            fields.push((key >> 3, end - length..end));
        }
    }
    Some(fields)
}

fn is_text(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte >= b' ' || byte.is_ascii_whitespace()) && std::str::from_utf8(bytes).is_ok()
}

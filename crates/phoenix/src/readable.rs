//! The limits for JSON that the server passes on to clients.

use alloc::format;
use alloc::string::{String, ToString as _};

use serde_json::value::RawValue;

use crate::reading::from_json;
use crate::scan::scan_json;

/// How deep a payload may be nested. MessagePack clients and many JSON parsers cannot read more than about 128 levels.
pub const MAX_DEPTH: usize = 100;

/// How thoroughly the decoder has validated a push's payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PayloadCheck {
    /// The payload is bytes or valid JSON, but some clients may be unable to parse it.
    Valid,
    /// The payload is JSON that every client can parse: it isn't nested too deeply, and no number is too large.
    Readable,
}

/// Checks that every client can read `json`, which must be valid.
///
/// # Errors
/// It is nested too deeply, has a number that is too large, or has a key that serde_json reserves.
pub fn check_readable(json: &str) -> Result<(), String> {
    if scan_json(json).is_some() {
        return Ok(());
    }
    check_limits(json)?;
    from_json::<&RawValue>(json).map(drop).map_err(|error| error.to_string())
}

/// Checks the depth and the numbers without the scan. It is slower, but says which limit `json` exceeds.
pub(crate) fn check_limits(json: &str) -> Result<(), String> {
    let depth = measure_depth(json)?;
    if depth > MAX_DEPTH {
        return Err(format!("expected at most {MAX_DEPTH} levels of nesting, found {depth}"));
    }
    Ok(())
}

/// Returns how deeply `json`, which must be valid, is nested.
///
/// # Errors
/// It has a number that is too large.
pub fn measure_depth(json: &str) -> Result<usize, String> {
    let mut at = 0;
    let mut depth = 0;
    let mut deepest = 0;
    while let Some(byte) = json.as_bytes().get(at) {
        let mut len = 1;
        match byte {
            b'"' => len = string_len(&json.as_bytes()[at..]),
            b'0'..=b'9' => len = check_number(&json[at..])?,
            b'{' | b'[' => {
                depth += 1;
                deepest = deepest.max(depth);
            }
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        at += len;
    }
    Ok(deepest)
}

/// The length of the string at the start of `json`, with its quotes.
fn string_len(json: &[u8]) -> usize {
    let mut at = 1;
    loop {
        match json.get(at) {
            Some(b'"') | None => return at + 1,
            Some(b'\\') => at += 2,
            Some(_) => at += plain_len(&json[at..]),
        }
    }
}

/// The number of bytes before the first quote or backslash.
fn plain_len(text: &[u8]) -> usize {
    let is_plain = |byte: &u8| (*byte != b'"') & (*byte != b'\\');
    // Without an early exit, the compiler checks a whole chunk at once.
    let chunks = text.as_chunks::<16>().0.iter();
    let skipped = 16 * chunks.take_while(|chunk| chunk.iter().fold(true, |all, byte| all & is_plain(byte))).count();
    skipped + text[skipped..].iter().take_while(|byte| is_plain(byte)).count()
}

/// Returns the length of the number at the start of `json`. Refuses a number that does not fit a 64-bit float, such as
/// `1e400`, because MessagePack cannot carry it.
fn check_number(json: &str) -> Result<usize, String> {
    let len = json.bytes().take_while(|byte| matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E')).count();
    match from_json::<f64>(&json[..len]) {
        Ok(_) => Ok(len),
        Err(_) => Err("expected numbers that fit a 64-bit float, found one beyond 1.8e308".into()),
    }
}

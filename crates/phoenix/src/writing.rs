//! Serializes values of the application as JSON.
//!
//! `serde_json::value::to_raw_value` does the same, but takes twice as long: it grows and shrinks its buffer, and then
//! parses the text again. For a reply of 200 bytes, that adds about a tenth to the server's CPU time. So this module
//! uses its own buffer, and needs `unsafe` to convert it into a `RawValue`.

#![allow(unsafe_code)]

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use serde::Serialize;
use serde_json::value::RawValue;

/// The first capacity of the buffer. Most payloads fit into it, and glibc still allocates this size from its fast
/// per-thread cache.
const FIRST_BYTES: usize = 1024;

pub(crate) fn to_json(value: &(impl Serialize + ?Sized)) -> Result<Box<RawValue>, serde_json::Error> {
    let mut buffer = Vec::with_capacity(FIRST_BYTES);
    serde_json::to_writer(&mut buffer, value)?;
    let json = if buffer.len() < FIRST_BYTES { buffer.as_slice().to_vec() } else { buffer };
    // SAFETY: serde_json has written these bytes, so they are UTF-8 and one JSON value. Only a `Serialize` that ignores
    // an error can leave the JSON incomplete.
    Ok(unsafe { RawValue::from_string_unchecked(String::from_utf8_unchecked(json)) })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use serde_json::value::to_raw_value;

    use super::*;

    #[test]
    fn the_text_is_that_of_serde_json_at_every_size() {
        for len in (0..40).chain(FIRST_BYTES - 60..FIRST_BYTES + 10).chain([5000]) {
            let value = json!({ "text": "x".repeat(len), "more": ["\"\n🎉", 0.1, null] });
            assert_eq!(to_json(&value).unwrap().get(), to_raw_value(&value).unwrap().get());
        }
    }
}

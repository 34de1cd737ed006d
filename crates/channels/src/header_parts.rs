//! Splits a header field into its parts, such as cookies or subprotocols. The parts can have different authors, so one
//! that is not text must not hide the others. `HeaderValue::to_str` fails for the whole field at one byte above 127.

use http::HeaderValue;

/// The parts of `field` that are UTF-8, with the spaces around them.
pub(crate) fn header_parts(field: &HeaderValue, separator: u8) -> impl Iterator<Item = &str> {
    field.as_bytes().split(move |byte| *byte == separator).filter_map(|part| str::from_utf8(part).ok())
}

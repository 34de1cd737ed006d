//! Splits a header field into its parts, such as cookies or subprotocols. Different programs may have set the parts, so
//! a part that is not UTF-8 must not make the other parts unreadable. `HeaderValue::to_str` would fail for the whole
//! field at a single byte above 127.

use http::HeaderValue;

/// Splits `field` at `separator`, and leaves out the parts that are not UTF-8. Does not trim spaces.
pub(crate) fn header_parts(field: &HeaderValue, separator: u8) -> impl Iterator<Item = &str> {
    field.as_bytes().split(move |byte| *byte == separator).filter_map(|part| str::from_utf8(part).ok())
}

//! Finds JSON within binary data. Letters are valid headers in CBOR and Protocol Buffers, so such text can look like
//! these formats by chance.

use std::ops::Range;

use serde::de::IgnoredAny;

use crate::decode::MAX_TOGETHER;

/// The JSON values in a payload, in order. The last one may be cut off.
pub(super) struct EmbeddedJson(Vec<Range<usize>>);

impl EmbeddedJson {
    pub(super) fn find(payload: &[u8]) -> Self {
        let mut values = Vec::new();
        let mut at = 0;
        for _ in 0..MAX_TOGETHER {
            let Some(found) = payload[at..].windows(2).position(|bytes| matches!(bytes, b"{\"" | b"[\"" | b"[{"))
            else {
                break;
            };
            at += found;
            let mut parser = serde_json::Deserializer::from_slice(&payload[at..]).into_iter::<IgnoredAny>();
            let end = match parser.next() {
                Some(Ok(_)) => at + parser.byte_offset(),
                Some(Err(error)) if error.is_eof() => payload.len(),
                _ => at,
            };
            // The parser does not check the strings that it ignores.
            let is_text = !std::str::from_utf8(&payload[at..end]).is_err_and(|error| error.error_len().is_some());
            if is_text && end > at {
                values.push(at..end);
                at = end;
            } else {
                at += 1;
            }
        }
        Self(values)
    }

    /// Whether the offset `at` is within a value, after its first byte.
    pub(super) fn surrounds(&self, at: usize) -> bool {
        self.0.get(self.0.partition_point(|value| value.end <= at)).is_some_and(|value| value.start < at)
    }
}

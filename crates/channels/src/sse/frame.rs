//! Splits a message of [`OneLineJson`](super::OneLineJson). Each stream does this for each message, so the payload is not
//! read.

/// The items of `[join_ref,ref,topic,event,payload]` that a stream needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Frame<'a> {
    /// The content of the ref, which is the position of a broadcast. Empty if the ref is null.
    pub(super) reference: &'a str,
    /// The content of a JSON string, with its escapes.
    pub(super) topic: &'a str,
    /// The content of a JSON string, with its escapes.
    pub(super) event: &'a str,
    /// JSON.
    pub(super) payload: &'a str,
}

impl<'a> Frame<'a> {
    pub(super) fn split(text: &'a str) -> Option<Self> {
        let (_, rest) = item(text.strip_prefix('[')?)?;
        let (reference, rest) = item(rest)?;
        let (topic, rest) = item(rest)?;
        let (event, rest) = item(rest)?;
        Some(Self { reference, topic, event, payload: rest.strip_suffix(']')? })
    }

    /// Writes the field `data`, and the empty line that ends the event.
    pub(super) fn write(&self, output: &mut Vec<u8>) {
        let parts =
            [r#"data: {"topic":""#, self.topic, r#"","event":""#, self.event, r#"","payload":"#, self.payload, "}\n\n"];
        output.reserve(parts.iter().map(|part| part.len()).sum());
        parts.iter().for_each(|part| output.extend_from_slice(part.as_bytes()));
    }
}

/// Returns the content of the string or the null at the start of `text`, and what follows its comma.
fn item(text: &str) -> Option<(&str, &str)> {
    let Some(inner) = text.strip_prefix('"') else { return Some(("", text.strip_prefix("null,")?)) };
    let mut end = 0;
    loop {
        match inner.as_bytes().get(end)? {
            b'"' => return Some((&inner[..end], inner[end + 1..].strip_prefix(',')?)),
            b'\\' => end += 2,
            _ => end += 1,
        }
    }
}

//! Masks secrets in payloads. Each byte of a secret becomes `*`, so lengths and offsets stay the same. A secret that is
//! not text, such as a number, becomes a string of stars in the payload's format, so it never looks like another value.
//!
//! | module | finds | before | after |
//! |---|---|---|---|
//! | `text` | the value after a secret name | `"pin":1234` | `"pin":"**"` |
//! | `tokens` | a token by its beginning, and the password of a URL | `Bearer abc` | `Bearer ***` |
//! | `containers` | the same in MessagePack, CBOR and Erlang terms | `\xa3pin\xcd\x04\xd2` | `\xa3pin\xa2**` |
//! | `protobuf` | the strings of a message, and pairs of a name and a value | | |
//! | `mqtt`, `split_connect` | the credentials of a client | | |
//!
//! The decoders cannot do this work: they return no positions, and reject a payload that is cut off. The time of each
//! search is linear in the payload's size.

// This folder does no IO.

mod containers;
mod embedded;
mod item;
mod mqtt;
mod names;
mod protobuf;
mod split_connect;
#[cfg(test)]
mod tests;
mod text;
mod tokens;

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::ops::Range;

use wingbeat_websocket::Opcode;

use self::containers::Document;
use self::embedded::EmbeddedJson;
use self::item::Format;
pub(crate) use self::names::SecretNames;
pub(crate) use self::split_connect::{SplitConnect, fill_with_stars};

const STAR: u8 = b'*';

/// Stands for a masked byte where a star could be taken for real content. It is valid in UTF-8 and in JSON strings, but
/// is no printable character.
pub(crate) const UNKNOWN: u8 = 0x7f;

/// A shorter number or container is not masked. It has too few possible values to be a secret, and no string fits into
/// its place.
const MIN_VALUE_BYTES: usize = 3;

/// A secret in a payload.
#[derive(Clone, Debug)]
struct Secret {
    range: Range<usize>,
    cover: Cover,
}

/// The bytes that replace a secret.
#[derive(Clone, Copy, Debug)]
enum Cover {
    /// Only stars.
    Stars,
    /// Stars between two quotes, each with this number of backslashes before it.
    Quoted { quote: u8, slashes: usize },
    /// A string of stars in a binary format.
    Item(Format),
    /// A string of stars for each name and value in a container that defines records. A single string would erase the
    /// definitions, and the records that use them could not be searched when the recording is opened again.
    Within(Format),
}

impl Secret {
    const fn text(range: Range<usize>) -> Self {
        Self { range, cover: Cover::Stars }
    }

    fn overwrite(&self, payload: &mut [u8]) {
        let bytes = &mut payload[self.range.clone()];
        match self.cover {
            Cover::Quoted { quote, slashes } if bytes.len() > 2 * (slashes + 1) => {
                bytes.fill(STAR);
                for start in [0, bytes.len() - slashes - 1] {
                    bytes[start..start + slashes].fill(b'\\');
                    bytes[start + slashes] = quote;
                }
            }
            Cover::Item(format) => format.write_stars(bytes),
            Cover::Within(format) => format.write_stars_within(bytes),
            Cover::Stars | Cover::Quoted { .. } => bytes.fill(STAR),
        }
    }
}

/// Masks the secrets in `payload`. Returns the masked parts, in order.
pub(crate) fn mask(payload: &mut [u8], names: &SecretNames) -> Vec<Range<usize>> {
    let mut secrets = find(payload, names);
    secrets.retain(|secret| !secret.range.is_empty());
    secrets.sort_by_key(|secret| (secret.range.start, Reverse(secret.range.end)));
    let mut masked: Vec<Range<usize>> = Vec::new();
    for secret in secrets {
        match masked.last_mut() {
            Some(last) if secret.range.end <= last.end => {}
            Some(last) if secret.range.start < last.end => {
                payload[last.end..secret.range.end].fill(STAR);
                last.end = secret.range.end;
            }
            _ => {
                secret.overwrite(payload);
                masked.push(secret.range);
            }
        }
    }
    masked
}

/// The same as [`mask`], for the payload of a frame with this opcode.
pub(crate) fn mask_payload(opcode: u8, payload: &mut [u8], names: &SecretNames) -> Vec<Range<usize>> {
    // The first two bytes of a Close are its code, not text.
    let code_bytes = if opcode == Opcode::Close as u8 { payload.len().min(2) } else { 0 };
    let masked = mask(&mut payload[code_bytes..], names);
    masked.into_iter().map(|range| range.start + code_bytes..range.end + code_bytes).collect()
}

/// Masks the secrets in a text, such as the body of a response or the reason for a close.
pub(crate) fn masked_text(text: &str, names: &SecretNames) -> String {
    let mut bytes = text.as_bytes().to_vec();
    mask(&mut bytes, names);
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Masks the secrets in a single value, such as a URL, a header value or a topic.
pub(crate) fn masked_value(value: &str, names: &SecretNames) -> String {
    // Prepend a space. At the beginning of a line, a value such as `auth:lobby` would look like a header with a secret.
    masked_text(&format!(" {value}"), names).split_off(1)
}

/// Combines two lists of masked parts into one that is in order and has no overlaps.
pub(crate) fn union(mut ranges: Vec<Range<usize>>, more: &[Range<usize>]) -> Vec<Range<usize>> {
    ranges.extend_from_slice(more);
    ranges.sort_by_key(|range| range.start);
    ranges.dedup_by(|next, last| {
        let overlaps = next.start < last.end;
        if overlaps {
            last.end = last.end.max(next.end);
        }
        overlaps
    });
    ranges
}

/// A copy of `content` in which each masked byte is [`UNKNOWN`].
pub(crate) fn with_unknown_bytes(content: &[u8], masked: &[Range<usize>]) -> Vec<u8> {
    let mut content = content.to_vec();
    for range in masked {
        content.get_mut(range.clone()).unwrap_or_default().fill(UNKNOWN);
    }
    content
}

fn find(payload: &[u8], names: &SecretNames) -> Vec<Secret> {
    let mut secrets = Vec::new();
    // Each map and list of a binary format begins with a byte that cannot begin a character.
    let is_binary = std::str::from_utf8(payload).is_err_and(|error| error.error_len().is_some());
    let json = LazyCell::new(|| EmbeddedJson::find(payload));
    let document = if is_binary { containers::find(payload, &json, names, &mut secrets) } else { None };
    let mut strings = document.as_ref().map(Document::strings).unwrap_or_default();
    if document.as_ref().is_none_or(|document| document.start > 0) {
        strings.extend(protobuf::find(payload, names, &mut secrets));
    }
    mqtt::find(payload, names, &mut secrets);

    // Search each string by itself. Otherwise a token at its end would include the header of the next item.
    let mut ends: Vec<_> = strings.iter().flat_map(|string| [string.start, string.end]).collect();
    ends.retain(|end| !json.surrounds(*end));
    ends.sort_unstable();
    let mut start = 0;
    for end in ends.into_iter().chain([payload.len()]) {
        text::find(&payload[..end], start, names, &mut secrets);
        tokens::find(&payload[..end], start, &mut secrets);
        start = end;
    }
    if let Some(document) = document {
        document.widen_to_byte_strings(&mut secrets);
    }
    secrets
}

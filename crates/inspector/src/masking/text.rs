//! Finds secrets by their names in any text format: `"token": "abc"`, `token=abc`, `passcode:abc`,
//! `{"name": "token", "value": "abc"}` or `["token", "abc"]`. It parses nothing completely, because a payload may be
//! cut off or malformed, or have the header of a protocol before its JSON.
//!
//! JSON can be nested in a JSON string, and each level adds backslashes before its quotes: `"`, `\"`, `\\\"`.
//! Throughout this file, `slashes` is that number of backslashes: 0, 1 or 3 in these examples.

use std::borrow::Cow;
use std::ops::Range;

use percent_encoding::percent_decode;

use super::names::{PairField, Secrecy, SecretNames};
use super::{Cover, MIN_VALUE_BYTES, Secret};

/// JSON may be nested up to six times. The search can read a string once for each level.
const MAX_SLASHES: usize = 63;
/// The length of an escape such as `\u0074`.
const ESCAPE_BYTES: usize = 6;
/// In deeper objects, a pair is found only if no object is between its name and its value.
const MAX_PAIR_DEPTH: usize = 128;

/// Adds the secrets in `payload[start..]` to `secrets`.
pub(super) fn find(payload: &[u8], start: usize, names: &SecretNames, secrets: &mut Vec<Secret>) {
    let mut search = TextSearch { payload, start, names, pair: Pair::default(), outer_pairs: Vec::new() };
    let mut at = start;
    while let Some(found) =
        payload[at..].iter().position(|byte| matches!(byte, b':' | b'=' | b'{' | b'}' | b'[' | b'\\'))
    {
        at += found;
        let secret = match payload[at] {
            b':' | b'=' => search.after_name(at..at + 1),
            b'\\' => {
                let start = at;
                at += payload[at + 1..].iter().take_while(|byte| **byte == b'\\').count();
                // Some encoders of JSON escape each `=`.
                if payload[at..].starts_with(br"\u003d") { search.after_name(start..at + ESCAPE_BYTES) } else { None }
            }
            b'[' => search.in_list(at),
            brace => {
                if search.pair.value.as_ref().is_none_or(|value| value.range.end <= at) {
                    search.handle_brace(brace);
                }
                None
            }
        };
        at += 1;
        if let Some(secret) = secret {
            at = at.max(secret.range.end);
            secrets.push(secret);
        }
    }
}

struct TextSearch<'p> {
    payload: &'p [u8],
    start: usize,
    names: &'p SecretNames,
    pair: Pair,
    /// The pairs of the objects around the current one.
    outer_pairs: Vec<Pair>,
}

/// The fields `name` and `value` of the current object, which may come in any order.
#[derive(Default)]
struct Pair {
    secrecy: Secrecy,
    value: Option<Secret>,
}

impl TextSearch<'_> {
    fn handle_brace(&mut self, brace: u8) {
        let pair = std::mem::take(&mut self.pair);
        if brace == b'}' {
            self.pair = self.outer_pairs.pop().unwrap_or_default();
        } else if self.outer_pairs.len() < MAX_PAIR_DEPTH {
            self.outer_pairs.push(pair);
        }
    }

    /// The secret that the `:` or `=` in the range `sign` reveals.
    fn after_name(&mut self, sign: Range<usize>) -> Option<Secret> {
        let payload = self.payload;
        let name = FoundName::at_end_of(&payload[self.start..sign.start]);
        let start = skip_whitespace(payload, sign.end);
        let text = name.decoded();
        let mut secrecy = self.names.secrecy(&text);

        if let Some(quote) = name.quote {
            if secrecy == Secrecy::Public {
                return self.in_pair(PairField::of(&text)?, start, quote);
            }
            return json_value(payload, start, quote, secrecy);
        }
        // The query of a URL has the stricter rules of handshakes, wherever the URL is.
        let is_in_query = matches!(name.before.last(), Some(b'?' | b'&')) || text.contains(&b'&');
        if is_in_query && matches!(text.rsplit(|byte| *byte == b'&').next(), Some(b"code" | b"key")) {
            secrecy = Secrecy::Scalars;
        }
        if secrecy == Secrecy::Public {
            return None;
        }
        let value = &payload[start..];
        if payload[sign.start] != b':' || name.is_argument(value) {
            return assigned_value(payload, start).map(Secret::text);
        }
        // An unquoted `name: value` counts as a header only at the beginning of a line. Elsewhere, text such as
        // `session:7` is a topic and no secret.
        let is_header = name.follows_escaped_break || name.begins_line(self.start == 0);
        if is_header {
            return Some(Secret::text(start..start + end_of_line(value, name.follows_escaped_break)));
        }
        // The headers of HTTP count anywhere, as in `["Cookie: a=b"]` or `curl -H 'X-Api-Key: abc'`.
        if start == sign.end || !is_http_header(&text) {
            return None;
        }
        let length = value.iter().take_while(|byte| !b"\"'\\\r\n\0".contains(*byte)).count();
        Some(Secret::text(start..start + length))
    }

    /// Notes a field of a pair, whose value begins at `start`. Returns the pair's value once it is known to be secret.
    fn in_pair(&mut self, field: PairField, start: usize, quote: Quote) -> Option<Secret> {
        match field {
            PairField::Name => self.pair.secrecy = self.secrecy_of(string_at(self.payload, start)?),
            PairField::Value if self.pair.secrecy == Secrecy::Public => {
                self.pair.value = json_value(self.payload, start, quote, Secrecy::Scalars);
            }
            PairField::Value => self.pair.value = json_value(self.payload, start, quote, self.pair.secrecy),
        }
        if self.pair.secrecy == Secrecy::Public || self.pair.value.is_none() {
            return None;
        }
        std::mem::take(&mut self.pair).value
    }

    /// The secret in the list that begins at `bracket`: `["token", "abc"]`, or WAMP's AUTHENTICATE, `[5, "abc", {}]`.
    fn in_list(&self, bracket: usize) -> Option<Secret> {
        let payload = self.payload;
        let first = skip_whitespace(payload, bracket + 1);
        if payload[first..].starts_with(b"5,") && matches!(payload[..bracket].last(), None | Some(0x18 | 0x1e)) {
            let signature = string_at(payload, skip_whitespace(payload, first + 2))?;
            let extra = next_item(payload, &signature)?;
            return (payload.get(extra) == Some(&b'{')).then_some(Secret::text(signature));
        }
        // The value of a field is more likely a list of names, as in `"required": ["password", "email"]`.
        if payload[self.start..bracket].trim_ascii_end().ends_with(b":") {
            return None;
        }
        let name = string_at(&payload[..payload.len().min(first + SecretNames::MAX_BYTES)], first)?;
        if self.secrecy_of(name.clone()) == Secrecy::Public {
            return None;
        }
        let value = string_at(payload, next_item(payload, &name)?)?;
        // A pair ends after its value, or is cut off there.
        next_item(payload, &value).is_none().then_some(Secret::text(value))
    }

    fn secrecy_of(&self, name: Range<usize>) -> Secrecy {
        let name = &self.payload[name];
        // A topic such as `room:auth` is no name.
        if name.len() > SecretNames::MAX_BYTES || name.contains(&b':') {
            return Secrecy::Public;
        }
        self.names.secrecy(&unescaped(name))
    }
}

/// A `"` or `'` with the backslashes before it.
#[derive(Clone, Copy)]
struct Quote {
    byte: u8,
    slashes: usize,
}

/// The name before a `:` or `=`, and the text around it.
struct FoundName<'p> {
    /// The payload before the name.
    before: &'p [u8],
    text: &'p [u8],
    /// The name's closing quote.
    quote: Option<Quote>,
    /// Whether the name follows `\n`, an escaped line break within a JSON string.
    follows_escaped_break: bool,
}

impl<'p> FoundName<'p> {
    /// Reads backwards from the end of `input`: the name's closing quote, if it has one, and then the name.
    fn at_end_of(input: &'p [u8]) -> Self {
        let input = input.trim_ascii_end();
        let split = |input: &'p [u8], is_of_name: fn(&u8) -> bool| {
            let bytes =
                input.iter().rev().take(SecretNames::MAX_BYTES * ESCAPE_BYTES).take_while(|byte| is_of_name(byte));
            input.split_at(input.len() - bytes.count())
        };
        if let Some((&byte @ (b'"' | b'\''), inside)) = input.split_last() {
            let slashes = slashes_at_end(inside);
            let (before, text) = split(&inside[..inside.len() - slashes], |byte| !b"\"':=".contains(byte));
            return Self { before, text, quote: Some(Quote { byte, slashes }), follows_escaped_break: false };
        }
        let (_, escaped) = split(input, |byte| byte.is_ascii_alphanumeric() || b"_-.[]%\\".contains(byte));
        // Within a JSON string, escapes such as `\u0074` belong to the name. Any other escape comes before it.
        let other_escape = escaped.windows(2).rposition(|bytes| bytes[0] == b'\\' && !matches!(bytes[1], b'\\' | b'u'));
        let (before, text) = input.split_at(input.len() - escaped.len() + other_escape.map_or(0, |at| at + 1));
        // The `n` of `\n` was read as the first letter of the name.
        let follows_escaped_break = before.ends_with(b"\\") && text.starts_with(b"n");
        let text = if follows_escaped_break { &text[1..] } else { text };
        Self { before, text, quote: None, follows_escaped_break }
    }

    /// The name without escapes. Of a long name, only the end counts.
    fn decoded(&self) -> Cow<'p, [u8]> {
        let name = if self.text.contains(&b'\\') { unescaped(self.text) } else { percent_decode(self.text).into() };
        match name.len().checked_sub(SecretNames::MAX_BYTES) {
            Some(excess) => name[excess..].to_vec().into(),
            None => name,
        }
    }

    fn begins_line(&self, is_start_of_payload: bool) -> bool {
        match self.before {
            [] => is_start_of_payload,
            // In the header of Phoenix's binary messages, this byte is a length of 10, and the topic follows.
            [0..=4, lengths @ ..] if lengths.len() <= 6 => false,
            [.., last] => *last == b'\n',
        }
    }

    /// Whether the name and `value` are an argument of a GraphQL query in a JSON string: `login(password: \"abc\")`.
    fn is_argument(&self, value: &[u8]) -> bool {
        matches!(self.before.last(), Some(b'(' | b'{' | b',' | b' ')) && value.starts_with(b"\\\"")
    }
}

/// Whether a secret `name` is that of an HTTP header, and not a word such as "Password" in a sentence.
fn is_http_header(name: &[u8]) -> bool {
    let is = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
    let is_custom = matches!(name, [b'x' | b'X', b'-', ..]);
    is_custom || ["authorization", "proxy-authorization", "cookie", "set-cookie"].into_iter().any(is)
}

/// Decodes escapes such as `\u0074`, which may have several backslashes in nested JSON.
fn unescaped(name: &[u8]) -> Cow<'_, [u8]> {
    if !name.contains(&b'\\') {
        return name.into();
    }
    let mut pieces = name.split(|byte| *byte == b'\\');
    let mut decoded = pieces.next().unwrap_or_default().to_vec();
    for piece in pieces.filter(|piece| !piece.is_empty()) {
        let digits = piece.strip_prefix(b"u").and_then(|rest| std::str::from_utf8(rest.get(..4)?).ok());
        let (letter, rest) = match digits.and_then(|digits| u32::from_str_radix(digits, 16).ok()) {
            Some(code) => (char::from_u32(code).unwrap_or(' '), &piece[ESCAPE_BYTES - 1..]),
            None => (' ', &piece[1..]),
        };
        decoded.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
        decoded.extend_from_slice(rest);
    }
    decoded.into()
}

/// The value that begins at `start`, after a name with this `quote`. `None` if such a value is no secret.
fn json_value(payload: &[u8], start: usize, quote: Quote, secrecy: Secrecy) -> Option<Secret> {
    if let Some(content) = string_at(payload, start) {
        return Some(Secret::text(content));
    }
    let value = &payload[start..];
    let length = match value.first()? {
        _ if secrecy == Secrecy::Strings => return None,
        b'{' | b'[' if secrecy == Secrecy::Scalars => return None,
        b'{' | b'[' => end_of_tree(value, quote.slashes),
        _ => length_until(value, b",]}\"'\\"),
    };
    let cover = match &value[..length] {
        b"true" | b"false" | b"null" => return None,
        _ if length < MIN_VALUE_BYTES => return None,
        [b'{' | b'[' | b'-' | b'0'..=b'9', ..] => Cover::Quoted { quote: quote.byte, slashes: quote.slashes },
        _ => Cover::Stars,
    };
    Some(Secret { range: start..start + length, cover })
}

/// The value that begins at `start`, after `name=`.
fn assigned_value(payload: &[u8], start: usize) -> Option<Range<usize>> {
    let value = &payload[start..];
    let slashes = value.iter().take_while(|byte| **byte == b'\\').count();
    // There is no value if the sign is the padding of base64, or the end of a JSON string, as in `"/?token=",`.
    let after_quote = value[slashes..].strip_prefix(b"\"").map(<[u8]>::trim_ascii_start);
    if value[slashes..].starts_with(b"=") || matches!(after_quote, Some([b',' | b':' | b'}' | b']', ..])) {
        return None;
    }
    // An unquoted value, as in a URL query, ends at the next separator, such as `&`.
    string_at(payload, start).or_else(|| Some(start..start + length_until(value, b"&;,\"'<>\\\0")))
}

/// The content of the string whose opening quote begins at `start`.
fn string_at(payload: &[u8], start: usize) -> Option<Range<usize>> {
    let slashes = payload.get(start..)?.iter().take(MAX_SLASHES).take_while(|byte| **byte == b'\\').count();
    let byte = *payload.get(start + slashes).filter(|byte| matches!(byte, b'"' | b'\''))?;
    let begins = start + slashes + 1;
    Some(begins..begins + end_of_string(&payload[begins..], Quote { byte, slashes }))
}

/// The position of the item after the string with this `content`, if a comma follows the string.
fn next_item(payload: &[u8], content: &Range<usize>) -> Option<usize> {
    let slashes = payload[content.end..].iter().take_while(|byte| **byte == b'\\').count();
    let comma = skip_whitespace(payload, payload.len().min(content.end + slashes + 1));
    (payload.get(comma) == Some(&b',')).then(|| skip_whitespace(payload, comma + 1))
}

fn skip_whitespace(payload: &[u8], at: usize) -> usize {
    payload.len() - payload[at..].trim_ascii_start().len()
}

/// The length of `value` up to whitespace or one of `ends`.
fn length_until(value: &[u8], ends: &[u8]) -> usize {
    value.iter().take_while(|byte| !ends.contains(byte) && !byte.is_ascii_whitespace()).count()
}

fn slashes_at_end(text: &[u8]) -> usize {
    text.iter().rev().take_while(|byte| **byte == b'\\').count()
}

/// The length of `value` up to the end of its line. Within a JSON string, the line ends at an escaped line break, an
/// escaped zero byte or the closing quote.
fn end_of_line(value: &[u8], is_within_json: bool) -> usize {
    let mut at = 0;
    while let Some(rest) = value.get(at..) {
        match rest {
            [] | [b'\r' | b'\n' | b'\0', ..] => return at,
            [b'"', ..] | [b'\\', b'r' | b'n', ..] if is_within_json => return at,
            [b'\\', ..] if is_within_json && rest.starts_with(br"\u0000") => return at,
            [b'\\', _, ..] if is_within_json => at += 2,
            _ => at += 1,
        }
    }
    value.len()
}

/// The length of a string's content. `inside` is the text after the opening `quote`.
fn end_of_string(inside: &[u8], quote: Quote) -> usize {
    let mut at = 0;
    // Also stop at a double quote: a string in single quotes is usually inside a JSON string, and must end with it at
    // the latest.
    while let Some(found) = inside[at..].iter().position(|byte| *byte == quote.byte || *byte == b'"') {
        at += found;
        let before = slashes_at_end(&inside[..at]);
        // Each backslash at the end of the content adds `2 * (slashes + 1)` to those of the closing quote.
        let is_closing = before % (2 * (quote.slashes + 1)) == quote.slashes;
        if is_closing || before < quote.slashes {
            return at - before.min(quote.slashes);
        }
        at += 1;
    }
    inside.len()
}

/// The length of the object or list at the beginning of `value`.
fn end_of_tree(value: &[u8], slashes: usize) -> usize {
    // Such a quote ends the string that contains the tree, so the tree was cut off.
    let is_outer_quote = |at: usize| slashes_at_end(&value[..at]) < slashes;
    let mut depth = 0_usize;
    let mut at = 0;
    while at < value.len() {
        match value[at] {
            b'"' if is_outer_quote(at) => return at - slashes_at_end(&value[..at]),
            b'"' => {
                let end = at + 1 + end_of_string(&value[at + 1..], Quote { byte: b'"', slashes });
                at = end + value[end..].iter().take_while(|byte| **byte == b'\\').count();
                if is_outer_quote(at) {
                    return end;
                }
            }
            b'{' | b'[' => depth += 1,
            b'}' | b']' if depth == 1 => return at + 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
    value.len()
}

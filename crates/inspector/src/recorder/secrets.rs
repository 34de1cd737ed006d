//! Masks secrets in payloads in place. Each byte of a secret becomes `*`, and a JSON number becomes `0` padded with
//! spaces, so lengths and offsets stay the same and JSON stays valid.
//!
//! Secrets are found by their names in any text format: `"token": "abc"`, `\"token\":\"abc\"` within a string,
//! `token=abc`, `passcode:abc`, or a string after a string in MessagePack. Some tokens are found by their beginning.
//!
//! `mask` makes three passes, and parses nothing completely, because a payload may be cut off or malformed:
//!
//! | pass           | looks for                       | before         | after          |
//! |----------------|---------------------------------|----------------|----------------|
//! | names          | a secret name before `:` or `=` | `"pin":123`    | `"pin":0  `    |
//! | `mask_tokens`  | the beginning of a token        | `eyJhbGciO…`   | `*********…`   |
//! | `mask_msgpack` | a string after a secret name    | `\xa3pin\xa1a` | `\xa3pin\xa1*` |
//!
//! JSON can be nested in a JSON string, and each level adds backslashes before its quotes: `"`, `\"`, `\\\"`.
//! Throughout this file, `slashes` is that number of backslashes: 0, 1 or 3 in these examples.

use std::ops::Range;

use super::names::SecretNames;

const STAR: u8 = b'*';
/// The longest name that is checked, in bytes.
const MAX_NAME_BYTES: usize = 64;
/// The beginnings of tokens that are found without a name: JSON Web Tokens and those of Phoenix.
const BEGINNINGS: &[&[u8]] = &[b"eyJ", b"SFMyNTY.", b"SFMzODQ.", b"SFM1MTI.", b"XCP.", b"QTEyOEdDTQ."];
/// The minimum length of a token. Shorter text that begins like a token is not masked.
const MIN_TOKEN_BYTES: usize = 20;

/// The kind of a secret value, which decides how it is masked.
#[derive(Clone, Copy)]
enum ValueKind {
    /// The content of a string, or unquoted text. Each byte becomes `*`.
    Text,
    /// A JSON value other than a string. It keeps its structure, and only its strings and numbers are masked.
    Json { slashes: usize },
}

/// Masks the secrets in `payload`. Returns whether there were any.
pub(super) fn mask(payload: &mut [u8], names: &SecretNames) -> bool {
    let mut has_found = false;
    let mut at = 0;
    while let Some(found) = payload[at..].iter().position(|byte| matches!(byte, b':' | b'=')) {
        at += found;
        if let Some((value, kind)) = value_of_secret(payload, at, names) {
            at = at.max(value.end.saturating_sub(1));
            has_found |= match kind {
                ValueKind::Json { slashes } => mask_tree(&mut payload[value], slashes),
                ValueKind::Text => star(&mut payload[value]),
            };
        }
        at += 1;
    }
    has_found |= mask_tokens(payload);
    // Skip the search for MessagePack in pure ASCII: the header of each MessagePack string has a byte of 0x80 or more.
    if payload.iter().any(|byte| *byte >= 0x80) {
        has_found |= mask_msgpack(payload, names);
    }
    has_found
}

/// Overwrites `secret` with `*`. Returns whether that has changed anything.
fn star(secret: &mut [u8]) -> bool {
    let is_new = secret.iter().any(|byte| *byte != STAR);
    secret.fill(STAR);
    is_new
}

/// Masks all strings and numbers in a JSON value. `slashes` is the number of backslashes before each of its quotes,
/// which is more than 0 if the JSON is nested in a string.
fn mask_tree(tree: &mut [u8], slashes: usize) -> bool {
    // Mask tokens such as JWTs first. The loop below pads numbers with spaces, which could split a token that is not in
    // double quotes, so that `mask_tokens` would no longer recognise it.
    let mut has_found = mask_tokens(tree);
    let mut at = 0;
    while at < tree.len() {
        match tree[at] {
            b'"' => {
                let end = at + 1 + end_of_string(&tree[at + 1..], b'"', slashes);
                has_found |= star(&mut tree[at + 1..end]);
                at = end + slashes;
            }
            // This digit is part of a word, or of an escape such as `\u00e9`. Replace it by 0 without padding, to keep
            // the escape valid.
            b'0'..=b'9' if tree[..at].last().is_some_and(u8::is_ascii_alphanumeric) => {
                has_found |= std::mem::replace(&mut tree[at], b'0') != b'0';
            }
            b'0'..=b'9' => {
                let length = tree[at..].iter().take_while(|byte| b"0123456789.eE+-".contains(byte)).count();
                has_found |= tree[at..at + length] != *b"0";
                tree[at..at + length].fill(b' ');
                tree[at] = b'0';
            }
            _ => {}
        }
        at += 1;
    }
    has_found
}

/// The name before a `:` or `=`, and the text around it.
struct FoundName<'p> {
    /// The payload before the name.
    before: &'p [u8],
    text: &'p str,
    /// The name's closing quote with the backslashes before it. Empty if the name has no quotes.
    quote: &'p [u8],
    /// Whether the name follows `\n`, an escaped line break within a JSON string.
    follows_escaped_break: bool,
}

impl<'p> FoundName<'p> {
    /// Reads backwards from the end of `input`: the name's closing quote, if it has one, and then the name.
    fn at_end_of(input: &'p [u8]) -> Option<Self> {
        let input = input.trim_ascii_end();
        let quote = quote_at_end(input);
        let input = &input[..input.len() - quote.len()];

        let is_of_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"_-.[]%".contains(byte) || *byte >= 0x80;
        let name_bytes = input.iter().rev().take(MAX_NAME_BYTES).take_while(|byte| is_of_name(byte)).count();
        let (before, name) = input.split_at(input.len() - name_bytes);
        // If the name is not valid UTF-8, use only its ASCII end: a name may directly follow binary data.
        let ascii_start = name.iter().rposition(|byte| !byte.is_ascii()).map_or(0, |last| last + 1);
        let text = std::str::from_utf8(name).or_else(|_| std::str::from_utf8(&name[ascii_start..])).ok()?;

        // The `n` of `\n` was read as the first letter of the name.
        let follows_escaped_break = quote.is_empty() && before.ends_with(b"\\") && text.starts_with('n');
        let text = if follows_escaped_break { &text[1..] } else { text };
        Some(Self { before, text, quote, follows_escaped_break })
    }

    fn is_quoted(&self) -> bool {
        !self.quote.is_empty()
    }

    /// Whether the name has an escape such as `\u0074`, which could disguise a secret name.
    fn has_escape(&self) -> bool {
        self.quote == b"\"" && self.before.ends_with(b"\\")
    }

    fn begins_line(&self) -> bool {
        self.follows_escaped_break || matches!(self.before.last(), None | Some(b'\n'))
    }

    /// Whether the name and `value` are an argument of a GraphQL query in a JSON string: `login(password: \"abc\")`.
    fn is_argument(&self, value: &[u8]) -> bool {
        matches!(self.before.last(), Some(b'(' | b'{' | b',' | b' ')) && value.starts_with(b"\\\"")
    }
}

/// If the name before the `:` or `=` at index `sign` is secret, returns the range and the kind of its value.
fn value_of_secret(payload: &[u8], sign: usize, names: &SecretNames) -> Option<(Range<usize>, ValueKind)> {
    let name = FoundName::at_end_of(&payload[..sign])?;
    let start = sign + 1 + payload[sign + 1..].iter().take_while(|byte| byte.is_ascii_whitespace()).count();
    let value = &payload[start..];

    // An unquoted `name: value` counts as a header only at the beginning of a line. Elsewhere, text such as
    // `session:7` is a topic and no secret.
    let is_header = !name.is_quoted() && payload[sign] == b':' && name.begins_line();
    let is_field = name.is_quoted() || payload[sign] == b'=' || is_header || name.is_argument(value);
    let is_secret = name.has_escape() || (is_field && !name.text.is_empty() && names.is_secret(name.text));
    if !is_secret {
        return None;
    }

    if is_header {
        return Some((start..start + end_of_line(value, name.follows_escaped_break), ValueKind::Text));
    }
    let slashes = if name.is_quoted() { Some(name.quote.len() - 1) } else { None };
    value_at(payload, start, slashes)
}

/// The length of `value` up to the end of its line. Within a JSON string, the line ends at an escaped line break or at
/// the closing quote.
fn end_of_line(value: &[u8], is_within_json: bool) -> usize {
    let mut at = 0;
    while let Some(byte) = value.get(at) {
        match (byte, value.get(at + 1)) {
            (b'\r' | b'\n' | b'\0', _) => return at,
            (b'"', _) | (b'\\', Some(b'r' | b'n' | b'u')) if is_within_json => return at,
            (b'\\', Some(_)) if is_within_json => at += 2,
            _ => at += 1,
        }
    }
    value.len()
}

/// The quote at the end of `text`: `"` or `'`, with all backslashes before it.
fn quote_at_end(text: &[u8]) -> &[u8] {
    match text.split_last() {
        Some((b'"' | b'\'', before)) => {
            let slashes = before.iter().rev().take_while(|byte| **byte == b'\\').count();
            &text[text.len() - 1 - slashes..]
        }
        _ => &[],
    }
}

/// The range of the value that begins at `start`. `slashes` is the number of backslashes before the quotes of the
/// value's name, or `None` if the name has no quotes.
fn value_at(payload: &[u8], start: usize, slashes: Option<usize>) -> Option<(Range<usize>, ValueKind)> {
    let value = payload.get(start..)?;
    let escapes = value.iter().take_while(|byte| **byte == b'\\').count();
    let up_to = |ends: &dyn Fn(&u8) -> bool| start..start + value.iter().position(ends).unwrap_or(value.len());
    Some(match (value.get(escapes)?, slashes) {
        (quote @ (b'"' | b'\''), _) => {
            let begins = start + escapes + 1;
            (begins..begins + end_of_string(&payload[begins..], *quote, escapes), ValueKind::Text)
        }
        // Everything in an object or array with a secret name is secret.
        (b'{' | b'[', Some(slashes)) => (start..start + end_of_tree(value, slashes), ValueKind::Json { slashes }),
        // A JSON number, `true`, `false` or `null`.
        (_, Some(slashes)) => {
            (up_to(&|byte| b",]}".contains(byte) || byte.is_ascii_whitespace()), ValueKind::Json { slashes })
        }
        // An unquoted value, as in a URL query, ends at the next separator, such as `&`.
        (_, None) => (up_to(&|byte| b"&;,\"'<>\\\0".contains(byte) || byte.is_ascii_whitespace()), ValueKind::Text),
    })
}

/// The length of a string's content. `inside` is the text after the opening `quote`, and `slashes` is the number of
/// backslashes before that quote.
fn end_of_string(inside: &[u8], quote: u8, slashes: usize) -> usize {
    let mut at = 0;
    // Also stop at a double quote: a string in single quotes is usually inside a JSON string, and must end with it at
    // the latest.
    while let Some(found) = inside[at..].iter().position(|byte| *byte == quote || *byte == b'"') {
        at += found;
        let before = inside[..at].iter().rev().take_while(|byte| **byte == b'\\').count();
        // A quote with more backslashes than the opening quote is escaped, and so part of the string. The exception is
        // a string that is not nested: there, an even number of backslashes only escape each other.
        if before <= slashes || (slashes == 0 && before % 2 == 0) {
            return at - before.min(slashes);
        }
        at += 1;
    }
    inside.len()
}

/// The position of the bracket that closes the first bracket of `value`, or the end if there is none. `slashes` is the
/// number of backslashes before each quote.
fn end_of_tree(value: &[u8], slashes: usize) -> usize {
    let mut depth = 0_usize;
    let mut at = 0;
    while at < value.len() {
        match value[at] {
            b'"' => at += 1 + end_of_string(&value[at + 1..], b'"', slashes) + slashes,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => {
                depth -= 1;
                if depth == 0 {
                    return at;
                }
            }
            _ => {}
        }
        at += 1;
    }
    value.len()
}

/// Masks tokens that are found by their beginning.
fn mask_tokens(payload: &mut [u8]) -> bool {
    let mut has_found = false;
    let mut at = 0;
    let is_of_token = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.=+/".contains(byte);
    // These are the first bytes of `BEGINNINGS`.
    while let Some(found) = payload[at..].iter().position(|byte| matches!(byte, b'e' | b'S' | b'X' | b'Q')) {
        at += found;
        let rest = &payload[at..];
        if BEGINNINGS.iter().any(|beginning| rest.starts_with(beginning)) {
            let length = rest.iter().take_while(|byte| is_of_token(byte)).count();
            if length >= MIN_TOKEN_BYTES {
                has_found |= star(&mut payload[at..at + length]);
                at += length;
                continue;
            }
        }
        at += 1;
    }
    has_found
}

/// Masks MessagePack strings and binary data that follow a secret name. It tries every offset instead of parsing the
/// payload, which works because each string begins with its length.
fn mask_msgpack(payload: &mut [u8], names: &SecretNames) -> bool {
    let mut has_found = false;
    let mut at = 0;
    while at < payload.len() {
        let name = msgpack_string(payload, at).filter(|name| name.len() <= MAX_NAME_BYTES);
        let is_secret = name.clone().is_some_and(|name| {
            std::str::from_utf8(&payload[name]).is_ok_and(|name| !name.is_empty() && names.is_secret(name))
        });
        match name {
            Some(name) if is_secret => {
                at = name.end;
                if let Some(value) = msgpack_string(payload, at) {
                    at = value.end;
                    has_found |= star(&mut payload[value]);
                }
            }
            _ => at += 1,
        }
    }
    has_found
}

/// The range of the string or binary data that may begin at `at`, up to the end of the payload.
fn msgpack_string(payload: &[u8], at: usize) -> Option<Range<usize>> {
    // Reads a big-endian length of `count` bytes after the type byte. Returns it with the size of the whole header.
    let length = |count: usize| {
        let bytes = payload.get(at + 1..at + 1 + count)?;
        Some((bytes.iter().fold(0, |length, byte| length << 8 | usize::from(*byte)), 1 + count))
    };
    let (length, header) = match *payload.get(at)? {
        // `fixstr`, whose type byte holds the length.
        short @ 0xA0..=0xBF => (usize::from(short & 0x1F), 1),
        // `bin` and `str`, with a length of 8, 16 or 32 bits.
        0xC4 | 0xD9 => length(1)?,
        0xC5 | 0xDA => length(2)?,
        0xC6 | 0xDB => length(4)?,
        _ => return None,
    };
    let begins = at + header;
    Some(begins..begins.saturating_add(length).min(payload.len()))
}

#[cfg(test)]
mod tests {
    use wingbeat_transport::Redaction;

    use super::*;

    fn masked(payload: &[u8]) -> Vec<u8> {
        let mut payload = payload.to_vec();
        mask(&mut payload, &SecretNames::new(Redaction::default().with_secret("room")));
        payload
    }

    #[test]
    fn secrets_in_text() {
        for (text, expected) in [
            (r#"["1","1","room:a","phx_join",{"token":"abc"}]"#, r#"["1","1","room:a","phx_join",{"token":"***"}]"#),
            (r#"{"a":1,"password" : "a\"b","c":"d"}"#, r#"{"a":1,"password" : "****","c":"d"}"#),
            (r#"{"user_token":-120.5,"x":[4]}"#, r#"{"user_token":-0    ,"x":[4]}"#),
            (r#"{"auth":{"user":"x","p":["}",7]},"y":1}"#, r#"{"auth":{"****":"*","*":["*",0]},"y":1}"#),
            (r#"{"d":"{\"auth\":{\"user\":\"x\"}}","y":1}"#, r#"{"d":"{\"auth\":{\"****\":\"*\"}}","y":1}"#),
            (r#"{"d":"{\"auth\":{\"user\":\"x}y\"}}","z":1}"#, r#"{"d":"{\"auth\":{\"****\":\"***\"}}","z":1}"#),
            (r#"{"password":"it's me","auth":{"x":"l'a"}}"#, r#"{"password":"*******","auth":{"*":"***"}}"#),
            (r#"{"token":"a\\","y":"z"}"#, r#"{"token":"***","y":"z"}"#),
            (r#"{"data":"{\"auth\":\"k:s\",\"c\":\"d\"}"}"#, r#"{"data":"{\"auth\":\"***\",\"c\":\"d\"}"}"#),
            (r#"{"d":"{\"e\":\"{\\\"pin\\\":\\\"1\\\"}\"}"}"#, r#"{"d":"{\"e\":\"{\\\"pin\\\":\\\"*\\\"}\"}"}"#),
            (r#"{"url":"/a?b=c&access_token=xyz&d=e"}"#, r#"{"url":"/a?b=c&access_token=***&d=e"}"#),
            ("CONNECT\nlogin:me\npasscode:a b\n\n\0", "CONNECT\nlogin:me\npasscode:***\n\n\0"),
            ("CONNECT\npasscode:a,b}\"c\n\n\0", "CONNECT\npasscode:******\n\n\0"),
            (r#"["CONNECT\npasscode:a,\"b\n\n\u0000"]"#, r#"["CONNECT\npasscode:*****\n\n\u0000"]"#),
            (r#"{"q":"{login(password: \"abc\"){id}}"}"#, r#"{"q":"{login(password: \"***\"){id}}"}"#),
            (r#"{"\u0074oken":"abc"}"#, r#"{"\u0074oken":"***"}"#),
            (r#"{"room":"x","rooms":"y"}"#, r#"{"room":"*","rooms":"y"}"#),
            ("say eyJhbGciOiJIUzI1NiJ9.e30.abc now", "say **************************** now"),
            ("XCP.abcdefghijklmnop QTEyOEdDTQ.abc.def.g", "******************** ********************"),
            ("{'auth':['eyJhbGciOiJIUzI1NiJ9.e30.-1a']}", "{'auth':['****************************']}"),
            (r#"{"m":"{'auth':['caf\u00e9']}"}"#, r#"{"m":"{'auth':['caf\u00e0']}"}"#),
            ("eyJ is short", "eyJ is short"),
            (r#"{"token":"cut sho"#, r#"{"token":"*******"#),
            (r#"{"message":"time: 12:30, a=b"}"#, r#"{"message":"time: 12:30, a=b"}"#),
            ("", ""),
        ] {
            assert_eq!(String::from_utf8_lossy(&masked(text.as_bytes())), expected, "{text}");
        }
    }

    #[test]
    fn secrets_in_msgpack() {
        assert_eq!(masked(b"\x82\xa5token\xa3abc\xa1a\xa1b"), b"\x82\xa5token\xa3***\xa1a\xa1b");
        assert_eq!(masked(b"\x81\xa8password\xc4\x02\x00\x01"), b"\x81\xa8password\xc4\x02**");
        assert_eq!(masked(b"\x81\xa5token\xd9"), b"\x81\xa5token\xd9");
        assert_eq!(masked(b"\x81\xa1a\xa9token=abc"), b"\x81\xa1a\xa9token=***");
    }
}

//! The grammar of Sec-WebSocket-Extensions (§9.1). A peer chooses the text, so parsing takes linear time and no byte
//! may cause a panic.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

use super::{as_token, is_token_byte};

/// One extension in an offer or an answer: its name and its parameters in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Extension<'a> {
    /// The name, a token.
    pub name: &'a str,
    /// The name of each parameter and its value, if it has one. Quotes around a value are removed.
    pub params: Vec<(&'a str, Option<Cow<'a, str>>)>,
}

/// The header does not follow the grammar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MalformedExtensions;

/// The extensions of one header line. The iterator ends after the first error.
pub(crate) fn parse_line(line: &[u8]) -> impl Iterator<Item = Result<Extension<'_>, MalformedExtensions>> {
    let mut cursor = ExtensionParser(line);
    core::iter::from_fn(move || {
        // Empty items of a list are tolerated (RFC 9110 §5.6.1.2).
        cursor.skip_space();
        while cursor.eat(b',') {
            cursor.skip_space();
        }
        if cursor.0.is_empty() {
            return None;
        }
        if let Some(extension) = cursor.extension()
            && matches!(cursor.0.first(), None | Some(b','))
        {
            return Some(Ok(extension));
        }
        // Skip the rest of the line, so that the iterator ends.
        cursor.0 = &[];
        Some(Err(MalformedExtensions))
    })
}

/// Holds the part of a header line that is not parsed yet.
struct ExtensionParser<'a>(&'a [u8]);

impl<'a> ExtensionParser<'a> {
    fn skip_space(&mut self) {
        let space = self.0.iter().take_while(|&&byte| byte == b' ' || byte == b'\t').count();
        self.0 = &self.0[space..];
    }

    /// If `byte` is next, skips it and the spaces after it, and returns true.
    fn eat(&mut self, byte: u8) -> bool {
        let Some(rest) = self.0.strip_prefix(&[byte]) else { return false };
        self.0 = rest;
        self.skip_space();
        true
    }

    /// `extension = token *( ";" extension-param )`
    fn extension(&mut self) -> Option<Extension<'a>> {
        let name = self.token()?;
        let mut params = Vec::new();
        while self.eat(b';') {
            let param = self.token()?;
            let value = if self.eat(b'=') { Some(self.value()?) } else { None };
            params.push((param, value));
        }
        Some(Extension { name, params })
    }

    /// Reads a token and skips the spaces after it.
    fn token(&mut self) -> Option<&'a str> {
        let end = self.0.iter().position(|&byte| !is_token_byte(byte)).unwrap_or(self.0.len());
        let (token, rest) = self.0.split_at(end);
        self.0 = rest;
        self.skip_space();
        as_token(token)
    }

    /// Reads a value: a token, with or without quotes.
    fn value(&mut self) -> Option<Cow<'a, str>> {
        let Some(mut rest) = self.0.strip_prefix(b"\"") else { return self.token().map(Cow::Borrowed) };
        let mut value = String::new();
        loop {
            let (&byte, behind) = rest.split_first()?;
            rest = behind;
            let byte = match byte {
                b'"' => break,
                b'\\' => {
                    let (&escaped, behind) = rest.split_first()?;
                    rest = behind;
                    escaped
                }
                byte => byte,
            };
            if !is_token_byte(byte) {
                return None;
            }
            value.push(char::from(byte));
        }
        self.0 = rest;
        self.skip_space();
        if value.is_empty() { None } else { Some(Cow::Owned(value)) }
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use alloc::string::ToString;

    use super::*;

    /// Writes the parsed extensions in a simple form to compare.
    fn read(line: &[u8]) -> Result<String, MalformedExtensions> {
        let mut text = String::new();
        for extension in parse_line(line) {
            let Extension { name, params } = extension?;
            text.push_str(name);
            for (param, value) in params {
                text.push_str(&value.map_or(format!(";{param}"), |value| format!(";{param}={value}")));
            }
            text.push(' ');
        }
        Ok(text.trim_end().to_string())
    }

    #[test]
    fn extensions_9_1() {
        for (line, expected) in [
            ("", Ok("")),
            (" , ,", Ok("")),
            ("foo", Ok("foo")),
            ("foo,, bar ,", Ok("foo bar")),
            (
                "permessage-deflate; client_max_window_bits; server_max_window_bits=10",
                Ok("permessage-deflate;client_max_window_bits;server_max_window_bits=10"),
            ),
            ("a;b=\"10\"", Ok("a;b=10")),
            ("a;b=\"1\\0\" , a", Ok("a;b=10 a")),
            ("  a  ;  b  =  c  ,  d  ", Ok("a;b=c d")),
            ("a;b=\"1 0\"", Err(MalformedExtensions)),
            ("a;b=\"\"", Err(MalformedExtensions)),
            ("a;b=\"10", Err(MalformedExtensions)),
            ("a;b=\"10\\", Err(MalformedExtensions)),
            ("a;b=\"10\"x", Err(MalformedExtensions)),
            ("a;", Err(MalformedExtensions)),
            ("a;b=", Err(MalformedExtensions)),
            ("a b", Err(MalformedExtensions)),
            ("a;b c", Err(MalformedExtensions)),
            (";", Err(MalformedExtensions)),
            ("=", Err(MalformedExtensions)),
            ("foo, =", Err(MalformedExtensions)),
        ] {
            assert_eq!(read(line.as_bytes()), expected.map(str::to_string), "{line}");
        }
    }

    /// The web server Granian panicked on headers with bytes above 0x7F (2026).
    #[test]
    fn ws_sec36_bytes_over_7f_are_refused() {
        for byte in 0x80..=0xFF {
            assert_eq!(read(&[b'a', byte]), Err(MalformedExtensions));
            assert_eq!(read(&[b'a', b';', b'b', b'=', b'"', byte, b'"']), Err(MalformedExtensions));
        }
    }

    /// The Node.js library `ws` parsed this header with a regular expression, which took minutes for a long run of
    /// spaces (CVE-2021-32640).
    #[test]
    fn ws_sec19_a_line_of_spaces_is_read_once() {
        let line = [b" ".repeat(32 << 10), b"a".to_vec(), b" ".repeat(32 << 10), b";b".to_vec()].concat();
        assert_eq!(read(&line), Ok("a;b".to_string()));
    }
}

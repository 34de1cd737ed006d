//! The opening handshake (§4), without IO.
//!
//! - A server reads a request with [`parse_head`] and checks it with [`UpgradeRequest::parse`].
//!   [`UpgradeRequest::accept`] or [`HandshakeError::response`] gives the response, and [`write_response_head`] encodes
//!   it.
//! - A client parses a [`WebSocketUri`], sends [`ClientHandshake::request`], and passes the response to
//!   [`ClientHandshake::handle_input`].
//! - Over HTTP/2 and HTTP/3 (RFC 8441, RFC 9220), [`ConnectRequest`] and [`ClientConnect`] do the same. An HTTP library
//!   reads and writes the heads.
//!
//! ```
//! use wingbeat_websocket::handshake::{HeadLimits, UpgradeRequest, parse_head, write_response_head};
//!
//! let request = b"GET /chat HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
//! Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n";
//! let (request, _) = parse_head(request, HeadLimits::DEFAULT)?.expect("the head is complete");
//! let response = UpgradeRequest::parse(&request.into_parts().0)?.accept(None)?;
//! let mut output = Vec::new();
//! write_response_head(&response, &mut output);
//! assert!(output.starts_with(b"HTTP/1.1 101 Switching Protocols\r\n"));
//! # Ok::<_, Box<dyn std::error::Error>>(())
//! ```

pub(crate) mod answer;
mod client_handshake;
mod error;
mod extended_connect;
mod extension;
pub(crate) mod head;
pub(crate) mod offers;
pub(crate) mod redact;
mod request;
pub(crate) mod secret_names;
mod uri;

use alloc::string::String;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderMap;
use http::header::HeaderName;
use sha1::{Digest, Sha1};

pub use client_handshake::{Accepted, Answer, ClientHandshake, ClientOptions};
pub use error::{HandshakeError, InvalidRequest, InvalidUri, ResponseError};
pub use extended_connect::{ClientConnect, ConnectError, ConnectRequest, WEBSOCKET_PROTOCOL};
pub use extension::Extension;
pub use head::{HeadError, HeadLimits, may_complete_head, parse_head, write_response_head};
pub use request::UpgradeRequest;
pub use uri::WebSocketUri;

/// The only version of the protocol in use (§4.1, item 9).
pub(crate) const VERSION: &str = "13";

/// The Sec-WebSocket-Accept that belongs to a Sec-WebSocket-Key, both as header text (§4.2.2, item 5.4).
pub(crate) fn accept_key(key: &[u8]) -> String {
    let digest = Sha1::new().chain_update(key).chain_update(b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11").finalize();
    STANDARD.encode(digest)
}

/// The items of a list header from all of its lines, trimmed. Empty items are skipped (RFC 9110 §5.6.1).
pub(crate) fn list_items<'h>(headers: &'h HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'h [u8]> {
    let lines = headers.get_all(name).into_iter();
    let items = lines.flat_map(|line| line.as_bytes().split(|&byte| byte == b','));
    items.map(<[u8]>::trim_ascii).filter(|item| !item.is_empty())
}

/// Whether a list header contains `token`, ignoring case.
pub(crate) fn has_token(headers: &HeaderMap, name: &HeaderName, token: &str) -> bool {
    list_items(headers, name).any(|item| item.eq_ignore_ascii_case(token.as_bytes()))
}

/// The bytes as text if they are a token (RFC 9110 §5.6.2): one or more letters, digits and some signs.
pub(crate) fn as_token(bytes: &[u8]) -> Option<&str> {
    if bytes.is_empty() || !bytes.iter().copied().all(is_token_byte) {
        return None;
    }
    core::str::from_utf8(bytes).ok()
}

/// Whether a token may contain `byte` (RFC 9110 §5.6.2).
pub(crate) const fn is_token_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric()
        || matches!(
            byte,
            b'!' | b'#' | b'$' | b'%' | b'&' | b'\'' | b'*' | b'+' | b'-' | b'.' | b'^' | b'_' | b'`' | b'|' | b'~'
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ws_r4_accept_is_made_from_the_text_of_the_key() {
        assert_eq!(accept_key(b"dGhlIHNhbXBsZSBub25jZQ=="), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
    }

    #[test]
    fn lists_may_have_several_lines_and_empty_items() {
        let mut headers = HeaderMap::new();
        headers.append("connection", "keep-alive, ,Upgrade\t".parse().unwrap());
        headers.append("connection", ",, x ,".parse().unwrap());
        let name = http::header::CONNECTION;
        assert!(list_items(&headers, &name).eq([&b"keep-alive"[..], b"Upgrade", b"x"]));
        assert!(has_token(&headers, &name, "upgrade"));
        assert!(!has_token(&headers, &name, "keep"));
    }

    #[test]
    fn tokens() {
        for (bytes, token) in [
            (&b"chat.v2"[..], Some("chat.v2")),
            (b"a|b~!#$%&'*+-^_`", Some("a|b~!#$%&'*+-^_`")),
            (b"", None),
            (b"two words", None),
            (b"semi;colon", None),
            (b"caf\xC3\xA9", None),
            (b"\x7F", None),
        ] {
            assert_eq!(as_token(bytes), token);
        }
    }
}

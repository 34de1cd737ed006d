//! The checks of a server's 101 response (§4.1, the second list). `ClientHandshake` stops at the first fault;
//! `answer_faults` lists all of them, for programs that inspect connections.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use http::header::{
    CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_EXTENSIONS, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, UPGRADE,
};
use http::{HeaderMap, HeaderName, Response, Version};

use super::error::ResponseError;
use super::extension::{self, Extension};
use super::offers::{offered_extensions, offered_subprotocols};
use super::{accept_key, has_token};
#[cfg(feature = "deflate")]
use crate::deflate::{DEFLATE_EXTENSION, may_answer};

/// Lists every fault of a 101 response to `request` (§4.1, the second list), for programs that inspect other
/// connections. [`ClientHandshake`](super::ClientHandshake) stops at the first fault instead.
///
/// If the request has no Sec-WebSocket-Key, or several, every response has the fault [`ResponseError::Accept`].
pub fn answer_faults(request: &HeaderMap, response: &Response<()>) -> Vec<ResponseError> {
    let headers = response.headers();
    let accept = single_value(request, &SEC_WEBSOCKET_KEY).map(accept_key).unwrap_or_default();
    let extensions: Vec<_> = offered_extensions(request).map(|offer| offer.name.to_string()).collect();
    let subprotocols: Vec<_> = offered_subprotocols(request).map(ToString::to_string).collect();
    let checks = [
        check_version(response),
        check_upgrade_header(headers),
        check_connection_header(headers),
        check_accept(headers, &accept),
        check_extensions(headers, &extensions),
        #[cfg(feature = "deflate")]
        check_deflate(request, headers),
        chosen_subprotocol(headers, &subprotocols).map(drop),
    ];
    checks.into_iter().filter_map(Result::err).collect()
}

pub(super) fn check_upgrade(response: &Response<()>) -> Result<(), ResponseError> {
    check_version(response)?;
    check_upgrade_header(response.headers())?;
    check_connection_header(response.headers())
}

fn check_version(response: &Response<()>) -> Result<(), ResponseError> {
    if response.version() == Version::HTTP_11 { Ok(()) } else { Err(ResponseError::OldVersion) }
}

fn check_upgrade_header(headers: &HeaderMap) -> Result<(), ResponseError> {
    let is_websocket = single_value(headers, &UPGRADE).is_some_and(|value| value.eq_ignore_ascii_case(b"websocket"));
    if is_websocket { Ok(()) } else { Err(ResponseError::NoUpgrade) }
}

fn check_connection_header(headers: &HeaderMap) -> Result<(), ResponseError> {
    if has_token(headers, &CONNECTION, "upgrade") { Ok(()) } else { Err(ResponseError::NoConnectionUpgrade) }
}

/// Checks that the response has exactly one Sec-WebSocket-Accept, with the value `accept`.
pub(super) fn check_accept(headers: &HeaderMap, accept: &str) -> Result<(), ResponseError> {
    if single_value(headers, &SEC_WEBSOCKET_ACCEPT) == Some(accept.as_bytes()) {
        Ok(())
    } else {
        Err(ResponseError::Accept)
    }
}

/// Checks that each extension was offered and is used once (§4.1, item 5; RFC 7692 §5).
pub(super) fn check_extensions(headers: &HeaderMap, offered: &[String]) -> Result<(), ResponseError> {
    let mut seen: Vec<&str> = Vec::new();
    for line in headers.get_all(SEC_WEBSOCKET_EXTENSIONS) {
        for extension in extension::parse_line(line.as_bytes()) {
            let Ok(Extension { name, .. }) = extension else { return Err(ResponseError::Extension) };
            if seen.contains(&name) || !offered.iter().any(|offered| offered == name) {
                return Err(ResponseError::Extension);
            }
            seen.push(name);
        }
    }
    Ok(())
}

/// Checks that the parameters of permessage-deflate are valid for one of the offers (RFC 7692 §7.1).
#[cfg(feature = "deflate")]
fn check_deflate(request: &HeaderMap, headers: &HeaderMap) -> Result<(), ResponseError> {
    let Some(answer) = offered_extensions(headers).find(|answer| answer.name == DEFLATE_EXTENSION) else {
        return Ok(());
    };
    let mut offers = offered_extensions(request).filter(|offer| offer.name == DEFLATE_EXTENSION).peekable();
    // If the client has not offered permessage-deflate at all, `check_extensions` reports the fault.
    let is_agreed = offers.peek().is_none() || offers.any(|offer| may_answer(&offer, &answer));
    if is_agreed { Ok(()) } else { Err(ResponseError::Deflate) }
}

/// The subprotocol that the server chose, if any. It must be one of those offered (§4.1, item 6).
pub(super) fn chosen_subprotocol(headers: &HeaderMap, offered: &[String]) -> Result<Option<String>, ResponseError> {
    if !headers.contains_key(SEC_WEBSOCKET_PROTOCOL) {
        return Ok(None);
    }
    let chosen = single_value(headers, &SEC_WEBSOCKET_PROTOCOL);
    let offered = offered.iter().find(|offered| Some(offered.as_bytes()) == chosen);
    offered.cloned().map(Some).ok_or(ResponseError::Subprotocol)
}

/// The trimmed value of a header; `None` if the header is missing or repeated.
fn single_value<'h>(headers: &'h HeaderMap, name: &HeaderName) -> Option<&'h [u8]> {
    let mut values = headers.get_all(name).iter();
    let value = values.next()?;
    if values.next().is_some() { None } else { Some(value.as_bytes().trim_ascii()) }
}

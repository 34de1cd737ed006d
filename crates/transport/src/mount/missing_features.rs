//! Refuses clients that use a protocol whose Cargo feature is off. The log names the feature as well, because such a
//! client often cannot read the response.

use bytes::Bytes;
use http::request::Parts;
use http::{Method, Response, StatusCode, Version};
use wingbeat_base::warn_throttled;

use crate::mount::refusal::refuse;

/// The first byte of a TLS connection, which is the content type `handshake` (RFC 8446 §5.1). No HTTP method has it.
const TLS_START: &[u8] = &[22];

/// The first line of the HTTP/2 preface (RFC 9113 §3.4), without its line ending.
const HTTP2_START: &[u8] = b"PRI * HTTP/2.0";

/// Returns the refusal for a connection that begins with `input`, if this build lacks its protocol.
#[inline]
pub(crate) fn refuse_protocol(input: &[u8]) -> Option<Response<Bytes>> {
    if !cfg!(feature = "tls") && input.starts_with(TLS_START) {
        return Some(refuse_tls());
    }
    if !cfg!(feature = "http2") && input.starts_with(HTTP2_START) {
        return Some(refuse_http2());
    }
    None
}

/// Returns the refusal for an extended CONNECT (RFC 8441), if this build lacks HTTP/2. The application's own server can
/// still pass on such a request. Only the extended form of CONNECT has a scheme.
pub(crate) fn refuse_extended_connect(head: &Parts) -> Option<Response<Bytes>> {
    let is_extended = head.method == Method::CONNECT && head.version == Version::HTTP_2 && head.uri.scheme().is_some();
    (!cfg!(feature = "http2") && is_extended).then(refuse_http2)
}

fn refuse_tls() -> Response<Bytes> {
    let reason = "TLS needs Wingbeat's `aws-lc-rs` or `ring` feature, and a listener with a certificate";
    warn_throttled!("refused a client: {reason}");
    refuse(StatusCode::BAD_REQUEST, reason)
}

fn refuse_http2() -> Response<Bytes> {
    let reason = "HTTP/2 needs Wingbeat's `http2` feature";
    warn_throttled!("refused a client: {reason}");
    refuse(StatusCode::HTTP_VERSION_NOT_SUPPORTED, reason)
}

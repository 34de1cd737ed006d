//! Sets the headers that tell the server where the body of a request ends, and checks the body against them. If a body
//! or a trailer contradicts the headers, hyper truncates or drops it without an error. The client therefore refuses
//! such a request itself.

use http::header::{self, CONTENT_LENGTH, TRAILER, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request};

use super::error::RequestError;
use super::event::Protocol;
use super::upload::Upload;

/// The header fields that must not be trailers. A server needs them before the body (RFC 9110 §6.5.1), and hyper would
/// drop them from the trailers.
const HEADER_ONLY: [HeaderName; 12] = [
    header::AUTHORIZATION,
    header::CACHE_CONTROL,
    header::CONTENT_ENCODING,
    header::CONTENT_LENGTH,
    header::CONTENT_RANGE,
    header::CONTENT_TYPE,
    header::HOST,
    header::MAX_FORWARDS,
    header::SET_COOKIE,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
];

/// The length and the trailer names that the headers of a request declare, and the number of body bytes sent so far.
#[derive(Clone, Default)]
pub(super) struct BodyFraming {
    /// The value of `Content-Length`.
    length_bytes: Option<u64>,
    sent_bytes: u64,
    /// The names in `Trailer`.
    trailer_names: Vec<HeaderName>,
}

impl BodyFraming {
    /// Reads the headers of a request, and checks a whole body against them.
    pub(super) fn new(headers: &HeaderMap, upload: &Upload) -> Result<Self, RequestError> {
        let names = headers.get_all(TRAILER).iter().filter_map(|names| names.to_str().ok());
        let trailer_names = names.flat_map(|names| names.split(',')).filter_map(|name| name.trim().parse().ok());
        let framing =
            Self { length_bytes: content_length(headers)?, sent_bytes: 0, trailer_names: trailer_names.collect() };
        match upload {
            Upload::Whole(body) if framing.length_bytes.is_some_and(|length| length != body.len() as u64) => {
                Err(framing.wrong_length(body.len() as u64))
            }
            _ => Ok(framing),
        }
    }

    /// Counts a piece of the body, unless it exceeds `Content-Length`.
    pub(super) fn add_piece(&mut self, bytes: usize) -> Result<(), RequestError> {
        let sent_bytes = self.sent_bytes + bytes as u64;
        if self.length_bytes.is_some_and(|length| sent_bytes > length) {
            return Err(self.wrong_length(sent_bytes));
        }
        self.sent_bytes = sent_bytes;
        Ok(())
    }

    /// Whether the request has a `Content-Length`, and the body's pieces so far have reached that length.
    pub(super) fn is_complete(&self) -> bool {
        self.length_bytes == Some(self.sent_bytes)
    }

    /// Checks that the body may end here, and with these trailers.
    pub(super) fn check_end(&self, trailers: Option<&HeaderMap>, protocol: Protocol) -> Result<(), RequestError> {
        if self.length_bytes.is_some() && !self.is_complete() {
            return Err(self.wrong_length(self.sent_bytes));
        }
        let Some(trailers) = trailers else { return Ok(()) };
        if protocol != Protocol::Http1 {
            return Ok(());
        }
        for name in trailers.keys() {
            let remedy = if HEADER_ONLY.contains(name) {
                "send it as a header"
            } else if self.length_bytes.is_some() {
                "remove the header `Content-Length`"
            } else if !self.trailer_names.contains(name) {
                "name it in the header `Trailer`"
            } else {
                continue;
            };
            return Err(RequestError::Invalid(format!("the trailer `{name}` cannot be sent over HTTP/1.1; {remedy}")));
        }
        Ok(())
    }

    fn wrong_length(&self, found: u64) -> RequestError {
        let length = self.length_bytes.unwrap_or_default();
        RequestError::Invalid(format!("expected a body of {length} bytes, as `Content-Length` says, found {found}"))
    }
}

fn content_length(headers: &HeaderMap) -> Result<Option<u64>, RequestError> {
    let parse = |value: &HeaderValue| {
        value.to_str().ok().filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))?.parse().ok()
    };
    let values = Vec::from_iter(headers.get_all(CONTENT_LENGTH));
    let error = match values[..] {
        [] => return Ok(None),
        // A request must not have both `Content-Length` and `Transfer-Encoding` (RFC 9112 §6.2).
        _ if headers.contains_key(TRANSFER_ENCODING) => {
            "expected `Content-Length` or `Transfer-Encoding`, found both".to_owned()
        }
        [value] if parse(value).is_some() => return Ok(parse(value)),
        _ => format!("expected one number in `Content-Length`, found {values:?}"),
    };
    Err(RequestError::Invalid(error))
}

/// Adds `Content-Length` or `Transfer-Encoding`, if the request needs one and has none.
pub(super) fn add_framing(request: &mut Request<()>, upload: &Upload, protocol: Protocol) -> Result<(), RequestError> {
    let method = request.method();
    // Methods that normally have a body, such as POST, need a length even if the body is empty (RFC 9110 §8.6).
    let expects_body =
        ![Method::GET, Method::HEAD, Method::DELETE, Method::OPTIONS, Method::TRACE, Method::CONNECT].contains(method);
    let is_connect = method == Method::CONNECT;
    let headers = request.headers_mut();
    if upload.is_empty() {
        // With an empty body, hyper would remove `Transfer-Encoding` later and leave the request without a length.
        // Removing the header now lets the code below add `Content-Length`.
        headers.remove(TRANSFER_ENCODING);
    }
    match upload {
        _ if headers.contains_key(CONTENT_LENGTH) || headers.contains_key(TRANSFER_ENCODING) => {}
        Upload::Whole(body) if expects_body || !body.is_empty() => {
            headers.insert(CONTENT_LENGTH, body.len().into());
        }
        Upload::Pieces(_) if protocol == Protocol::Http1 => {
            if is_connect {
                return Err(RequestError::Invalid("a CONNECT has no body; use `Connection::tunnel`".to_owned()));
            }
            headers.insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
        }
        Upload::Whole(_) | Upload::Pieces(_) => {}
    }
    Ok(())
}

/// Replaces `Transfer-Encoding` with `Content-Length`, for a server that uses HTTP/1.0. That version has no chunked
/// encoding, so hyper would otherwise send the request without its body.
pub(super) fn remove_chunking(headers: &mut HeaderMap, upload: &Upload) -> Result<(), RequestError> {
    if headers.remove(TRANSFER_ENCODING).is_some() {
        let Upload::Whole(body) = upload else {
            let error = "the server uses HTTP/1.0, so a body in pieces needs the header `Content-Length`";
            return Err(RequestError::Invalid(error.to_owned()));
        };
        headers.insert(CONTENT_LENGTH, body.len().into());
    }
    Ok(())
}

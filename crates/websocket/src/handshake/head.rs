//! Reads and writes heads of HTTP/1.1 requests and responses (RFC 9112). Each call parses from the first byte of the
//! head. A transport therefore calls [`may_complete_head`] first, and all limits also apply to an incomplete head.

use alloc::vec::Vec;

use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, Uri, Version};

/// Limits on the head of a request or response.
///
/// `Default` returns [`HeadLimits::DEFAULT`]. Above a limit, parsing fails with a [`HeadError`]. Each method names the
/// corresponding status code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct HeadLimits {
    pub(crate) max_bytes: usize,
    pub(crate) max_headers: usize,
    pub(crate) max_target_bytes: usize,
}

impl HeadLimits {
    /// The default limits: 16 KiB in total, 100 headers, and 8 KiB for the request target.
    pub const DEFAULT: Self = Self { max_bytes: 16 << 10, max_headers: 100, max_target_bytes: 8 << 10 };

    /// Sets the largest head, including its blank line, in bytes. Default: 16 KiB. A larger one fails with 431.
    #[must_use]
    pub const fn with_max_bytes(self, max_bytes: usize) -> Self {
        Self { max_bytes, ..self }
    }

    /// Sets the maximum number of header lines. Default: 100. A head with more fails with 431.
    #[must_use]
    pub const fn with_max_headers(self, max_headers: usize) -> Self {
        Self { max_headers, ..self }
    }

    /// Sets the longest request target, in bytes. Default: 8 KiB. A longer one fails with 414.
    #[must_use]
    pub const fn with_max_target_bytes(self, max_target_bytes: usize) -> Self {
        Self { max_target_bytes, ..self }
    }

    /// Returns the largest head, in bytes.
    #[must_use]
    pub const fn max_bytes(self) -> usize {
        self.max_bytes
    }
}

impl Default for HeadLimits {
    fn default() -> Self {
        Self::DEFAULT
    }
}

const _: () = assert!(HeadLimits::DEFAULT.max_target_bytes < HeadLimits::DEFAULT.max_bytes);

/// The maximum size of blank lines before a head, in bytes: two lines.
const MAX_BLANK_BYTES: usize = 4;

/// The head is malformed or exceeds a limit. Answer with [`status`](Self::status), then close the TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HeadError {
    /// The bytes are not HTTP. 400.
    #[error("the head is malformed")]
    Malformed,
    /// The request target is too long. 414.
    #[error("the request target is too long")]
    TargetTooLong,
    /// The head has too many bytes or too many headers. 431.
    #[error("the head is too large")]
    TooLarge,
    /// The version is not HTTP/1.0 or HTTP/1.1. 505.
    #[error("the version of HTTP is not supported")]
    Version,
}

impl HeadError {
    /// Returns the response status.
    pub const fn status(self) -> StatusCode {
        match self {
            Self::Malformed => StatusCode::BAD_REQUEST,
            Self::TargetTooLong => StatusCode::URI_TOO_LONG,
            Self::TooLarge => StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE,
            Self::Version => StatusCode::HTTP_VERSION_NOT_SUPPORTED,
        }
    }
}

impl From<httparse::Error> for HeadError {
    fn from(error: httparse::Error) -> Self {
        match error {
            httparse::Error::TooManyHeaders => Self::TooLarge,
            httparse::Error::Version => Self::Version,
            _ => Self::Malformed,
        }
    }
}

/// Returns whether `new_bytes` contains a line ending, and so could complete a head.
///
/// [`parse_head`] parses from the start every time. Call this function first with only the new bytes, so that a peer
/// sending one byte at a time doesn't trigger a parse for each byte.
pub fn may_complete_head(new_bytes: &[u8]) -> bool {
    new_bytes.contains(&b'\n')
}

/// Reads the request head at the start of `bytes`. Returns it with its size in bytes, or `None` if it is incomplete.
/// The first frames, or a body, follow it in `bytes`.
///
/// # Errors
///
/// Returns an error if the head is malformed or exceeds `limits`. This is reported as early as possible, even if the
/// head is incomplete.
pub fn parse_head(bytes: &[u8], limits: HeadLimits) -> Result<Option<(Request<()>, usize)>, HeadError> {
    parse_head_lazily(bytes, limits, |_| true)
}

/// Checks a head like [`parse_head`], but copies its header fields into the request only if its path `needs_fields`.
/// The copies are most of the work.
///
/// # Errors
///
/// The same as [`parse_head`].
pub fn parse_head_lazily(
    bytes: &[u8],
    limits: HeadLimits,
    needs_fields: impl FnOnce(&str) -> bool,
) -> Result<Option<(Request<()>, usize)>, HeadError> {
    check_blank(bytes)?;
    let mut lines = Vec::with_capacity(limits.max_headers);
    let lines = &mut lines.spare_capacity_mut()[..limits.max_headers];
    let mut parsed = httparse::Request::new(&mut []);
    let used = match parsed.parse_with_uninit_headers(&bytes[..bytes.len().min(limits.max_bytes)], lines)? {
        httparse::Status::Complete(used) => used,
        httparse::Status::Partial => {
            check_target(target_so_far(bytes).len(), limits)?;
            return if bytes.len() < limits.max_bytes { Ok(None) } else { Err(HeadError::TooLarge) };
        }
    };
    let method = parsed.method.unwrap_or_default();
    let target = parsed.path.unwrap_or_default();
    check_target(target.len(), limits)?;
    let mut request = Request::new(());
    *request.method_mut() = Method::from_bytes(method.as_bytes()).map_err(|_| HeadError::Malformed)?;
    *request.uri_mut() = Uri::try_from(target).map_err(|_| HeadError::Malformed)?;
    *request.version_mut() = if parsed.version == Some(0) { Version::HTTP_10 } else { Version::HTTP_11 };
    if needs_fields(request.uri().path()) {
        *request.headers_mut() = header_map(parsed.headers)?;
    }
    Ok(Some((request, used)))
}

/// Blank lines before a head are ignored (RFC 9112 §2.2). Their number is limited, because each would cause a parse of
/// all bytes before it.
fn check_blank(bytes: &[u8]) -> Result<(), HeadError> {
    let blank_bytes = bytes.iter().take(MAX_BLANK_BYTES + 1).take_while(|byte| matches!(byte, b'\r' | b'\n')).count();
    if blank_bytes > MAX_BLANK_BYTES { Err(HeadError::Malformed) } else { Ok(()) }
}

fn check_target(target_bytes: usize, limits: HeadLimits) -> Result<(), HeadError> {
    if target_bytes > limits.max_target_bytes { Err(HeadError::TargetTooLong) } else { Ok(()) }
}

/// The request target of an incomplete head: from the first space to the next one, or to the end of the line.
fn target_so_far(bytes: &[u8]) -> &[u8] {
    // Blank lines before a request are ignored (RFC 9112 §2.2).
    let line = bytes.trim_ascii_start().split(|&byte| byte == b'\n').next().unwrap_or_default();
    line.split(|&byte| byte == b' ').nth(1).unwrap_or_default()
}

/// Reads the response head at the start of `bytes`, like [`parse_head`].
///
/// # Errors
///
/// The same as [`parse_head`].
pub fn parse_response_head(bytes: &[u8], limits: HeadLimits) -> Result<Option<(Response<()>, usize)>, HeadError> {
    check_blank(bytes)?;
    let mut lines = alloc::vec![httparse::EMPTY_HEADER; limits.max_headers];
    let mut parsed = httparse::Response::new(&mut lines);
    // A client must understand a value that is folded over several lines (RFC 9112 §5.2).
    let mut config = httparse::ParserConfig::default();
    config.allow_obsolete_multiline_headers_in_responses(true);
    let used = match config.parse_response(&mut parsed, &bytes[..bytes.len().min(limits.max_bytes)])? {
        httparse::Status::Complete(used) => used,
        httparse::Status::Partial if bytes.len() < limits.max_bytes => return Ok(None),
        httparse::Status::Partial => return Err(HeadError::TooLarge),
    };
    let mut response = Response::new(());
    *response.status_mut() = StatusCode::from_u16(parsed.code.unwrap_or_default()).map_err(|_| HeadError::Malformed)?;
    *response.version_mut() = if parsed.version == Some(0) { Version::HTTP_10 } else { Version::HTTP_11 };
    *response.headers_mut() = header_map(parsed.headers)?;
    Ok(Some((response, used)))
}

fn header_map(lines: &[httparse::Header<'_>]) -> Result<HeaderMap, HeadError> {
    let mut headers = HeaderMap::with_capacity(lines.len());
    for line in lines {
        let name = HeaderName::from_bytes(line.name.as_bytes()).map_err(|_| HeadError::Malformed)?;
        // A value that is folded over several lines is invalid as it is.
        let value = HeaderValue::from_bytes(line.value).or_else(|_| HeaderValue::from_bytes(&unfold(line.value)));
        let value = value.map_err(|_| HeadError::Malformed)?;
        headers.try_append(name, value).map_err(|_| HeadError::TooLarge)?;
    }
    Ok(headers)
}

/// Joins a value that is folded over several lines: each line break and the spaces around it become one space (RFC 9112
/// §5.2).
fn unfold(value: &[u8]) -> Vec<u8> {
    let lines: Vec<_> = value.split(|&byte| byte == b'\n').map(<[u8]>::trim_ascii).collect();
    lines.join(&b' ')
}

/// Appends the head of `response` as HTTP/1.1, with the blank line at its end. The caller writes the body, if any.
///
/// Header names have the same case as in RFC 6455 and RFC 9110 (`Sec-WebSocket-Accept`), because some clients compare
/// them case-sensitively.
pub fn write_response_head<B>(response: &Response<B>, output: &mut Vec<u8>) {
    let status = response.status();
    output.extend_from_slice(b"HTTP/1.1 ");
    output.extend_from_slice(status.as_str().as_bytes());
    output.push(b' ');
    output.extend_from_slice(status.canonical_reason().unwrap_or_default().as_bytes());
    output.extend_from_slice(b"\r\n");
    write_headers(response.headers(), output);
    output.extend_from_slice(b"\r\n");
}

/// Appends each header as a line. Values in a `HeaderMap` contain no line break, so none can add another header.
pub(super) fn write_headers(headers: &HeaderMap, output: &mut Vec<u8>) {
    for (name, value) in headers {
        write_name(name.as_str(), output);
        output.extend_from_slice(b": ");
        output.extend_from_slice(value.as_bytes());
        output.extend_from_slice(b"\r\n");
    }
}

fn write_name(name: &str, output: &mut Vec<u8>) {
    let start = output.len();
    output.extend_from_slice(name.as_bytes());
    let mut before = b'-';
    for byte in &mut output[start..] {
        if before == b'-' {
            byte.make_ascii_uppercase();
        }
        before = *byte;
    }
    if name.starts_with("sec-websocket") {
        output[start + "sec-web".len()] = b'S';
    }
}

//! The client's side of the opening handshake on a stream (RFC 6455 §4.1), and the body of a refusal. Nothing is sent
//! between the request and the response.

use std::io::{self, ErrorKind};

use bytes::Bytes;
use http::Response;
use http::header::{CONTENT_LENGTH, TRANSFER_ENCODING};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use wingbeat_websocket::handshake::{Accepted, Answer, ClientHandshake, may_complete_head};

use crate::dial::Io;
use crate::error::{ConnectError, Step};

/// When the server refuses the WebSocket, the error keeps at most this many bytes of the response's body.
const MAX_BODY_BYTES: usize = 64 << 10;

/// The first bytes of a TLS alert record (RFC 8446 §5.1).
const TLS_ALERT: [u8; 2] = [21, 3];

/// The response of the server.
pub(crate) enum OpeningResponse {
    /// The WebSocket is open. The bytes after the response are its first frames.
    Accepted(Accepted, Vec<u8>),
    /// An ordinary HTTP response, and the part of its body that has arrived.
    Refused(Response<()>, Vec<u8>),
}

/// Sends the request and waits for the answer.
pub(crate) async fn exchange(
    stream: &mut dyn Io,
    handshake: &ClientHandshake,
) -> Result<OpeningResponse, ConnectError> {
    let failed = |source| ConnectError::Io { step: Step::Handshake, source };
    // A server may answer and close the connection without reading the request. Its response still counts, so a write
    // error is only returned if there is none.
    let sent = send(stream, handshake.request()).await;
    let mut input = Vec::with_capacity(1 << 10);
    loop {
        let before = input.len();
        let read = stream.read_buf(&mut input).await;
        if !matches!(read, Ok(1..)) {
            sent.map_err(failed)?;
            read.map_err(failed)?;
            return Err(failed(io::Error::new(
                ErrorKind::UnexpectedEof,
                "the server closed the connection before it answered",
            )));
        }
        if input.starts_with(&TLS_ALERT) {
            let told = "the server speaks TLS: connect by wss:// instead of ws://";
            return Err(failed(io::Error::new(ErrorKind::InvalidData, told)));
        }
        // Parse the input only if the new bytes may complete the head, or if the input is large, so that `handle_input`
        // can refuse a head that exceeds its limit.
        if !may_complete_head(&input[before..]) && input.len() < MAX_BODY_BYTES {
            continue;
        }
        if let Some((answer, used)) = handshake.handle_input(&input)? {
            let rest = input.split_off(used);
            return Ok(match answer {
                Answer::Accepted(accepted) => OpeningResponse::Accepted(accepted, rest),
                Answer::Refused(response) => OpeningResponse::Refused(response, rest),
            });
        }
    }
}

async fn send(stream: &mut dyn Io, request: &[u8]) -> io::Result<()> {
    stream.write_all(request).await?;
    stream.flush().await
}

/// Reads the body of a refusal, up to the limit. Cancel-safe: `body` has everything that has arrived.
pub(crate) async fn read_body(stream: &mut dyn Io, response: &Response<()>, body: &mut Vec<u8>) {
    while body.len() < MAX_BODY_BYTES && !is_whole(response, body) {
        match stream.read_buf(body).await {
            Ok(0) | Err(_) => return,
            Ok(_) => {}
        }
    }
}

/// The refusal as an error, with its body cut to the limit.
pub(crate) fn refusal(response: Response<()>, mut body: Vec<u8>) -> ConnectError {
    if is_chunked(&response) {
        (body, _) = join_chunks(&body);
    }
    body.truncate(content_length(&response).unwrap_or(MAX_BODY_BYTES).min(MAX_BODY_BYTES));
    ConnectError::Refused(Box::new(response.map(|()| Bytes::from(body))))
}

fn is_whole(response: &Response<()>, body: &[u8]) -> bool {
    if is_chunked(response) {
        let (_, is_over) = join_chunks(body);
        return is_over;
    }
    let has_none = matches!(response.status().as_u16(), 204 | 304);
    has_none || content_length(response).is_some_and(|length| body.len() >= length)
}

fn is_chunked(response: &Response<()>) -> bool {
    let mut codings = response.headers().get_all(TRANSFER_ENCODING).into_iter();
    codings.next_back().is_some_and(|value| value.as_bytes().trim_ascii().to_ascii_lowercase().ends_with(b"chunked"))
}

fn content_length(response: &Response<()>) -> Option<usize> {
    response.headers().get(CONTENT_LENGTH)?.to_str().ok()?.trim().parse().ok()
}

/// Joins the chunks that have arrived (RFC 9112 §7.1). Also returns whether the body is over: after the last chunk, or
/// an invalid one.
fn join_chunks(mut input: &[u8]) -> (Vec<u8>, bool) {
    let mut joined = Vec::new();
    loop {
        let Ok(httparse::Status::Complete((used, size))) = httparse::parse_chunk_size(input) else {
            return (joined, httparse::parse_chunk_size(input).is_err());
        };
        if size == 0 {
            return (joined, true);
        }
        input = &input[used..];
        let size = usize::try_from(size).unwrap_or(usize::MAX);
        joined.extend_from_slice(&input[..size.min(input.len())]);
        match input.get(size.saturating_add(2)..) {
            Some(rest) => input = rest,
            None => return (joined, false),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_are_joined_as_far_as_they_have_come() {
        for (input, joined, is_whole) in [
            (&b"3\r\nabc\r\n2;x=y\r\nde\r\n0\r\n\r\n"[..], &b"abcde"[..], true),
            (b"3\r\nabc\r\n2", b"abc", false),
            (b"5\r\nabc", b"abc", false),
            (b"", b"", false),
            (b"3\r\nabc\r\nzz\r\n", b"abc", true),
            (b"ffffffffffffffff\r\nabc", b"abc", false),
        ] {
            assert_eq!(join_chunks(input), (joined.to_vec(), is_whole), "{}", input.escape_ascii());
        }
    }
}

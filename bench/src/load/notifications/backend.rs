//! The tokens and the HTTP requests of a backend. All messages have one length, so the floor needs no JSON parser.

use std::io::{self, Error, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::time::UNIX_EPOCH;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::ValueEnum;
use ring::hmac;
use serde_json::{Value, json};
use socket2::SockRef;

use super::{API_KEY, JWT_SECRET, Protocol, pusher};
use crate::load::target::Target;

pub(super) const EVENT: &str = "notice";
const PAYLOAD_BYTES: usize = 200;
pub(crate) const TOKEN_SECONDS: u64 = 3600;

/// The start of a batch's request body, up to the first message.
pub(crate) const BATCH_START: &str = r#"{"messages":["#;
/// The length of a message in a request.
pub(crate) const MESSAGE_BYTES: usize = r#"{"topic":"inbox:000000","event":"notice","payload":}"#.len() + PAYLOAD_BYTES;

/// One message for one user.
pub(super) struct Notification {
    pub(super) user: usize,
    pub(super) payload: Value,
    /// The JSON in a request.
    pub(super) message: String,
}

impl Notification {
    pub(super) fn new(serial: usize, user: usize) -> Self {
        let mut payload = json!({
            "id": serial, "kind": "comment", "from": { "id": 4711, "name": "Ann" }, "url": "/posts/815", "text": ""
        });
        payload["text"] = "x".repeat(PAYLOAD_BYTES - payload.to_string().len()).into();
        let message = format!(r#"{{"topic":"{}","event":"{EVENT}","payload":{payload}}}"#, inbox(user));
        Self { user, payload, message }
    }
}

/// How the backend calls the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Calls {
    /// One request at a time, on a connection that stays open.
    Single,
    /// One request at a time on each of 16 such connections.
    Parallel,
    /// 100 notifications in each request, on one such connection.
    Batch,
    /// A new connection for each request, with the headers of PHP's curl.
    Curl,
    /// The same with the headers of Python's `requests`, which writes the head and the body separately.
    Requests,
}

impl Calls {
    /// The notifications in one request.
    pub(super) fn messages(self) -> usize {
        if self == Self::Batch { 100 } else { 1 }
    }

    /// The HTTP connections, each with one request in flight.
    pub(super) fn connections(self) -> usize {
        if self == Self::Parallel { 16 } else { 1 }
    }

    /// The headers that the HTTP client adds by itself.
    fn headers(self) -> &'static str {
        match self {
            Self::Single | Self::Parallel | Self::Batch => "",
            Self::Curl => "Accept: */*\r\n",
            Self::Requests => {
                "User-Agent: python-requests/2.32.3\r\nAccept-Encoding: gzip, deflate\r\nAccept: */*\r\n\
                 Connection: keep-alive\r\n"
            }
        }
    }
}

/// A client of the HTTP API, with one request in flight.
pub(super) struct Caller {
    target: Target,
    protocol: Protocol,
    calls: Calls,
    stream: Option<TcpStream>,
}

impl Caller {
    pub(super) fn new(target: Target, protocol: Protocol, calls: Calls) -> Self {
        Self { target, protocol, calls, stream: None }
    }

    pub(super) fn send(&mut self, notifications: &[Notification]) -> io::Result<()> {
        let messages = Vec::from_iter(notifications.iter().map(|notification| &*notification.message)).join(",");
        let mut authorization = format!("Authorization: Bearer {API_KEY}\r\n");
        let (path, body) = match notifications {
            _ if self.protocol == Protocol::Sockudo => {
                authorization.clear();
                pusher::request(notifications)
            }
            [one] if self.protocol == Protocol::Nchan => (format!("/pub?topic={}", inbox(one.user)), messages),
            [_] => ("/api/broadcast".into(), messages),
            _ => ("/api/batch".into(), format!("{BATCH_START}{messages}]}}")),
        };
        let head = format!(
            "POST {path} HTTP/1.1\r\nHost: localhost\r\n{}{authorization}\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n",
            self.calls.headers(),
            body.len()
        );
        let writes = if self.calls == Calls::Requests { vec![head, body] } else { vec![head + &body] };
        let stream = self.stream.take().map_or_else(|| self.connect(), Ok)?;
        let stream = self.stream.insert(stream);
        writes.iter().try_for_each(|text| stream.write_all(text.as_bytes()))
    }

    /// Opens a connection that will end with a FIN, as that of a real backend does, and not with a reset.
    fn connect(&self) -> io::Result<TcpStream> {
        let stream = self.target.connect(0)?;
        SockRef::from(&stream).set_linger(None)?;
        Ok(stream)
    }

    /// Receives a response, which must confirm all messages of the request.
    pub(super) fn check_response(&mut self) -> io::Result<()> {
        let stream = self.stream.as_mut().ok_or(ErrorKind::NotConnected)?;
        let (response, body) = read_message(stream)?;
        // Sockudo closes the connection after each response of its API, and has no option against that.
        if matches!(self.calls, Calls::Curl | Calls::Requests) || self.protocol == Protocol::Sockudo {
            self.stream = None;
        }
        let has_body =
            |json: Value| response.starts_with(b"HTTP/1.1 200") && response[body] == *json.to_string().as_bytes();
        let is_confirmed = match self.protocol {
            Protocol::Nchan => response.starts_with(b"HTTP/1.1 201"),
            Protocol::Sockudo => has_body(pusher::confirmation(self.calls.messages())),
            _ => has_body(json!({ "sent": self.calls.messages() })),
        };
        if is_confirmed {
            return Ok(());
        }
        Err(Error::other(format!("expected a confirmation, got {}", String::from_utf8_lossy(&response))))
    }
}

/// Receives an HTTP request or response. Also returns where its body is.
pub(crate) fn read_message(stream: &mut TcpStream) -> io::Result<(Vec<u8>, Range<usize>)> {
    let mut message = Vec::new();
    let mut chunk = [0; 1024];
    loop {
        match stream.read(&mut chunk)? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            received => message.extend_from_slice(&chunk[..received]),
        }
        if let Some(body) = find_body(&message) {
            return Ok((message, body));
        }
    }
}

/// The body of the HTTP request or response at the start of `input`; `None` if it is incomplete.
pub(crate) fn find_body(input: &[u8]) -> Option<Range<usize>> {
    let (mut start, mut len) = (0, 0);
    for line in input.split_inclusive(|&byte| byte == b'\n') {
        start += line.len();
        if let Some(digits) = line.strip_prefix(b"Content-Length:").or_else(|| line.strip_prefix(b"content-length:")) {
            len = str::from_utf8(digits.trim_ascii()).ok()?.parse().ok()?;
        } else if line == b"\r\n" {
            return (len <= input.len() - start).then(|| start..start + len);
        }
    }
    None
}

/// The topic of a user.
pub(super) fn inbox(user: usize) -> String {
    format!("inbox:{user:06}")
}

/// The user of the first [`inbox`] in a join or a message.
pub(crate) fn find_user(json: &[u8]) -> Option<usize> {
    let digits = json.windows("inbox:000000".len()).find_map(|topic| topic.strip_prefix(b"inbox:"))?;
    str::from_utf8(digits).ok()?.parse().ok()
}

/// The `sub` of a user's tokens.
pub(crate) fn user_id(user: usize) -> String {
    format!("{user:06}")
}

/// The time, as a token states it.
pub(crate) fn unix_seconds() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

/// A JWT for a user, signed with HS256.
pub(super) fn token(user: usize) -> String {
    token_until(user, unix_seconds() + TOKEN_SECONDS)
}

/// A [`token`] with this `exp`.
pub(crate) fn token_until(user: usize, expires_at: u64) -> String {
    let claims = json!({ "sub": user_id(user), "iat": unix_seconds(), "exp": expires_at });
    let parts = [json!({ "alg": "HS256", "typ": "JWT" }), claims];
    let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, JWT_SECRET.as_bytes()), signed.as_bytes());
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

//! The tokens and the HTTP requests of a backend. All messages have one length, so the floor needs no JSON parser.

use std::io::{self, Error, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::time::UNIX_EPOCH;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde_json::{Value, json};

use super::{API_KEY, JWT_SECRET};
use crate::load::target::Target;

pub(super) const EVENT: &str = "notice";
const PAYLOAD_BYTES: usize = 200;
const TOKEN_SECONDS: u64 = 3600;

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

/// A connection to the HTTP API.
pub(super) struct Caller(TcpStream);

impl Caller {
    pub(super) fn connect(target: &Target) -> io::Result<Self> {
        target.connect(0).map(Self)
    }

    pub(super) fn send(&mut self, notifications: &[Notification]) -> io::Result<()> {
        let messages = Vec::from_iter(notifications.iter().map(|notification| &*notification.message)).join(",");
        let (route, body) = match notifications {
            [_] => ("broadcast", messages),
            _ => ("batch", format!("{BATCH_START}{messages}]}}")),
        };
        let request = format!(
            "POST /api/{route} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {API_KEY}\r\n\
             content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        self.0.write_all(request.as_bytes())
    }

    /// Receives a response, which must confirm `sent` messages.
    pub(super) fn check_response(&mut self, sent: usize) -> io::Result<()> {
        let (mut response, mut chunk) = (Vec::new(), [0; 1024]);
        let body = loop {
            match self.0.read(&mut chunk)? {
                0 => return Err(ErrorKind::UnexpectedEof.into()),
                received => response.extend_from_slice(&chunk[..received]),
            }
            if let Some(body) = find_body(&response) {
                break body;
            }
        };
        let expected = json!({ "sent": sent }).to_string();
        if response.starts_with(b"HTTP/1.1 200") && response[body] == *expected.as_bytes() {
            return Ok(());
        }
        Err(Error::other(format!("expected {expected}, got {}", String::from_utf8_lossy(&response))))
    }
}

/// The body of the HTTP request or response at the start of `input`; `None` if it is incomplete.
pub(crate) fn find_body(input: &[u8]) -> Option<Range<usize>> {
    let (mut start, mut len) = (0, 0);
    for line in input.split_inclusive(|&byte| byte == b'\n') {
        start += line.len();
        if let Some(digits) = line.strip_prefix(b"content-length:") {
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

/// A JWT for a user, signed with HS256.
pub(super) fn token(user: usize) -> String {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let claims = json!({ "sub": format!("{user:06}"), "iat": now, "exp": now + TOKEN_SECONDS });
    let parts = [json!({ "alg": "HS256", "typ": "JWT" }), claims];
    let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, JWT_SECRET.as_bytes()), signed.as_bytes());
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

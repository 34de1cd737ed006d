//! Sockudo's version 2 of the Pusher protocol: private channels, and API requests with a signature.

use std::io::{self, Write};
use std::net::TcpStream;

use md5::{Digest, Md5};
use ring::hmac;
use serde_json::{Value, json};

use super::backend::{EVENT, Notification, unix_seconds, user_id};
use super::{API_KEY, JWT_SECRET};
use crate::load::frame::{Opcode, client_frame};
use crate::load::phoenix::Answer;
use crate::load::target::read_response_only;

/// The ID of the application that Sockudo must have. Its key is [`API_KEY`], and its secret is [`JWT_SECRET`].
pub(crate) const APP_ID: &str = "bench";

pub(super) fn socket_path() -> String {
    format!("/app/{API_KEY}?protocol=2")
}

/// Reads the response to the upgrade and the server's greeting, and subscribes to the user's channel. The signature
/// covers the socket's ID from the greeting, so a real client needs a request to its backend here.
pub(super) fn subscribe(stream: &mut TcpStream, user: usize) -> io::Result<()> {
    read_response_only(stream)?;
    let greeting = Answer::receive(stream)?;
    let data = data(&greeting.message().unwrap_or_default());
    let socket_id = data["socket_id"].as_str().unwrap_or_default();
    greeting.expect(!socket_id.is_empty())?;
    let channel = channel(user);
    let auth = format!("{API_KEY}:{}", sign(&format!("{socket_id}:{channel}")));
    let message = json!({ "event": "sockudo:subscribe", "data": { "channel": channel, "auth": auth } });
    stream.write_all(&client_frame(Opcode::Text, message.to_string().as_bytes()))
}

pub(super) fn is_subscribed(message: &Value, user: usize) -> bool {
    message["event"] == "sockudo_internal:subscription_succeeded" && message["channel"] == channel(user)
}

/// Whether `message` is `notification`, with the position for a recovery.
pub(super) fn is_delivery(message: &Value, notification: &Notification) -> bool {
    let has_position = message["stream_id"].is_string() && message["serial"].is_u64();
    let is_addressed = message["event"] == EVENT && message["channel"] == channel(notification.user);
    has_position && is_addressed && data(message) == notification.payload
}

/// The signed path and the body of a request. Each payload is a string, as Pusher's libraries send it, which the
/// server passes on without parsing the JSON in it.
pub(super) fn request(notifications: &[Notification]) -> (String, String) {
    let event = |Notification { user, payload, .. }: &Notification| json!({ "name": EVENT, "channel": channel(*user), "data": payload.to_string() });
    let (route, body) = match notifications {
        [one] => ("events", event(one)),
        _ => ("batch_events", json!({ "batch": Value::from_iter(notifications.iter().map(event)) })),
    };
    let body = body.to_string();
    let path = format!("/apps/{APP_ID}/{route}");
    let digest = hex(&Md5::digest(&body));
    let query = format!("auth_key={API_KEY}&auth_timestamp={}&auth_version=1.0&body_md5={digest}", unix_seconds());
    let signature = sign(&format!("POST\n{path}\n{query}"));
    (format!("{path}?{query}&auth_signature={signature}"), body)
}

/// The body of the response to a request with this many notifications.
pub(super) fn confirmation(notifications: usize) -> Value {
    if notifications == 1 { json!({ "ok": true }) } else { json!({}) }
}

/// The name of a user's channel. Its prefix makes the server demand a signature.
fn channel(user: usize) -> String {
    format!("private-inbox-{}", user_id(user))
}

/// Parses the JSON in the `data` string of a message. Returns null if that string is missing or invalid.
fn data(message: &Value) -> Value {
    serde_json::from_str(message["data"].as_str().unwrap_or_default()).unwrap_or_default()
}

fn sign(text: &str) -> String {
    hex(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, JWT_SECRET.as_bytes()), text.as_bytes()).as_ref())
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

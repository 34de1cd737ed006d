//! Waits for expected messages, and explains what came instead. The macros in `macros.rs` call the public
//! functions from the crates of users, through the module `hooks`.

use std::fmt::Write;
use std::task::Poll;
use std::time::Duration;

use serde_json::Value;
use tokio::time::timeout;
use wingbeat_phoenix::{Payload, PayloadError};

use super::channel::{MessageRef, TestChannel};
use super::frame::{ServerMessage, ShownPayload};
use super::recorder::RecordedBroadcast;

/// How long an assertion waits for a message by default.
const WITHIN: Duration = Duration::from_millis(100);

/// The push, reply or broadcast that an assertion waits for.
#[derive(Clone, Debug)]
pub enum Wanted<'a> {
    /// A push with this event.
    Push(&'a str),
    /// The reply to this message, with the given status, or with any status for `None`.
    Reply(MessageRef, Option<&'a str>),
    /// A broadcast with this event.
    Broadcast(&'a str),
}

/// Whether a payload matches the JSON or the pattern in an assertion, or why it cannot be read as the expected type.
type Match = Result<bool, PayloadError>;

/// The expected payload, as text and as a function that checks it.
type PayloadPattern<'a> = (&'a str, &'a dyn Fn(&Payload) -> Match);

/// Whether a payload matches the expected JSON. Objects may have more members; everything else must be equal.
pub fn matches_json(payload: &Payload, expected: &Value) -> Match {
    payload.parse().map(|actual| is_like(&actual, expected))
}

fn is_like(actual: &Value, expected: &Value) -> bool {
    match (actual, expected) {
        (Value::Object(actual), Value::Object(expected)) => {
            expected.iter().all(|(name, expected)| actual.get(name).is_some_and(|actual| is_like(actual, expected)))
        }
        (Value::Array(actual), Value::Array(expected)) => {
            actual.len() == expected.len()
                && actual.iter().zip(expected).all(|(actual, expected)| is_like(actual, expected))
        }
        _ => actual == expected,
    }
}

impl Wanted<'_> {
    /// Whether `frame` is the expected message, with any payload.
    fn is_named(&self, channel: &TestChannel, frame: &ServerMessage) -> bool {
        match self {
            Self::Push(event) => channel.gets(frame, event),
            Self::Reply(message_ref, status) => {
                frame.answers(&channel.topic, message_ref) && status.is_none_or(|status| frame.event == status)
            }
            Self::Broadcast(_) => false,
        }
    }

    fn describe(&self, channel: &TestChannel, pattern: &str) -> String {
        let topic = &channel.topic;
        let mut text = match self {
            Self::Push(event) => format!("push {event:?} on \"{topic}\""),
            Self::Reply(message_ref, Some(status)) => format!("reply {status:?} to {message_ref} on \"{topic}\""),
            Self::Reply(message_ref, None) => format!("reply to {message_ref} on \"{topic}\""),
            Self::Broadcast(event) => format!("broadcast {event:?} to \"{topic}\""),
        };
        if !pattern.is_empty() {
            let _ = write!(text, " like {pattern}");
        }
        text
    }
}

/// Waits for the expected message. The error lists what came instead.
pub async fn assert_message(
    channel: &TestChannel,
    wanted: Wanted<'_>,
    pattern: PayloadPattern<'_>,
    within: Option<Duration>,
) -> Result<Payload, String> {
    let within = within.unwrap_or(WITHIN);
    if let Some(payload) = wait(channel, &wanted, pattern, within).await {
        return Ok(payload);
    }
    let mut text = format!("no {} came within {within:?}", wanted.describe(channel, pattern.0));
    let came = match &wanted {
        Wanted::Broadcast(event) => describe_broadcasts(channel, event, pattern),
        _ => describe_frames(channel, &wanted, pattern),
    };
    if came.is_empty() {
        text.push_str("\nnothing came at all");
    }
    for line in &came {
        let _ = write!(text, "\ncame instead: {line}");
    }
    hint(channel, &wanted, &mut text);
    Err(text)
}

/// Waits, and returns an error if the message comes.
pub async fn refute_message(
    channel: &TestChannel,
    wanted: Wanted<'_>,
    pattern: PayloadPattern<'_>,
    within: Option<Duration>,
) -> Result<(), String> {
    let within = within.unwrap_or(WITHIN);
    match wait(channel, &wanted, pattern, within).await {
        None => Ok(()),
        Some(payload) => {
            let what = wanted.describe(channel, pattern.0);
            Err(format!("expected no {what} within {within:?}, and one came: {}", ShownPayload(&payload)))
        }
    }
}

async fn wait(
    channel: &TestChannel,
    wanted: &Wanted<'_>,
    pattern: PayloadPattern<'_>,
    within: Duration,
) -> Option<Payload> {
    let client = &channel.client;
    let found = async {
        match wanted {
            Wanted::Broadcast(event) => Some(broadcast(channel, event, pattern).await),
            _ => {
                let is_wanted = |frame: &ServerMessage| {
                    wanted.is_named(channel, frame) && (pattern.1)(&frame.payload).unwrap_or(false)
                };
                client.take(is_wanted).await.map(|frame| frame.payload)
            }
        }
    };
    timeout(within, found).await.ok().flatten()
}

async fn broadcast(channel: &TestChannel, event: &str, pattern: PayloadPattern<'_>) -> Payload {
    let kit = &channel.client.kit;
    let is_wanted = |broadcast: &RecordedBroadcast| {
        broadcast.topic == channel.topic && broadcast.event == event && (pattern.1)(&broadcast.payload).unwrap_or(false)
    };
    kit.drive(|_| {
        let mut state = kit.recorder.state.lock();
        let index = state.broadcasts.iter().position(is_wanted);
        match index.and_then(|index| state.broadcasts.remove(index)) {
            Some(broadcast) => Poll::Ready(broadcast.payload),
            None => Poll::Pending,
        }
    })
    .await
}

fn describe_frames(channel: &TestChannel, wanted: &Wanted<'_>, pattern: PayloadPattern<'_>) -> Vec<String> {
    let describe = |frame: &ServerMessage| {
        let why = if wanted.is_named(channel, frame) { why(&frame.payload, pattern) } else { String::new() };
        format!("{frame}{why}")
    };
    channel.client.unexpected().iter().map(describe).collect()
}

fn describe_broadcasts(channel: &TestChannel, event: &str, pattern: PayloadPattern<'_>) -> Vec<String> {
    let state = channel.client.kit.recorder.state.lock();
    let describe = |broadcast: &RecordedBroadcast| {
        let RecordedBroadcast { topic, event: name, payload } = broadcast;
        let why = if *topic == channel.topic && name == event { why(payload, pattern) } else { String::new() };
        format!("broadcast {name:?} to \"{topic}\": {}{why}", ShownPayload(payload))
    };
    state.broadcasts.iter().map(describe).collect()
}

/// The text for a failed assertion that says why a message with the expected event or status has the wrong payload.
fn why(payload: &Payload, (_, matches): PayloadPattern<'_>) -> String {
    match matches(payload) {
        Err(error) => format!(" (not what the pattern is of: {error})"),
        Ok(_) => " (another payload)".to_owned(),
    }
}

/// Adds hints to `text` about why the expected message may not have come.
fn hint(channel: &TestChannel, wanted: &Wanted<'_>, text: &mut String) {
    let client = &channel.client;
    if client.is_closed() {
        let _ = write!(text, "\nhint: {}", client.describe_end());
    }
    let has_crashed = |frame: &ServerMessage| frame.event == "phx_error" && frame.topic == channel.topic.as_str();
    if client.unexpected().iter().any(has_crashed) {
        text.push_str("\nhint: the channel has crashed: a callback panicked, or does not know the event; see the log");
    }
    if matches!(wanted, Wanted::Broadcast(_))
        && !client.kit.recorder.state.lock().subscribed.contains_key(&channel.topic)
    {
        text.push_str(
            "\nhint: nobody listens to broadcasts of this topic: use subscribe_and_join, or TestEndpoint::subscribe",
        );
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn ch_x2_json_is_matched_in_parts() {
        for (actual, expected, is) in [
            (json!({ "a": 1, "b": 2 }), json!({ "a": 1 }), true),
            (json!({ "a": 1 }), json!({}), true),
            (json!({ "a": 1 }), json!({ "a": 2 }), false),
            (json!({ "a": 1 }), json!({ "b": 1 }), false),
            (json!({ "a": { "b": 1, "c": 2 } }), json!({ "a": { "c": 2 } }), true),
            (json!([{ "a": 1, "b": 2 }]), json!([{ "a": 1 }]), true),
            (json!([1, 2]), json!([1]), false),
            (json!("x"), json!("x"), true),
        ] {
            assert_eq!(is_like(&actual, &expected), is, "{actual} like {expected}");
        }
    }
}

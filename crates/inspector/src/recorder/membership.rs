//! Tracks which Phoenix topics a client has joined, from the messages of its connection. This is for connections whose
//! joins no server reports, such as those through the proxy.

use std::borrow::Cow;

use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use wingbeat_websocket::{Opcode, RawFrame};

use crate::record::Side;

/// The maximum number of tracked topics of one client, and of its unanswered joins and leaves. Further topics are not
/// shown.
const MAX_TOPICS: usize = 1_000;
/// The maximum length of a tracked topic and of a ref, in bytes. Messages with longer ones are ignored.
const MAX_NAME_BYTES: usize = 1_000;

/// The Phoenix topics of one client.
#[derive(Debug, Default)]
pub(super) struct JoinedTopics {
    topics: Vec<String>,
    /// The joins and leaves that have no reply yet.
    asked: Vec<PendingRequest>,
}

/// A join or a leave that the server has not answered yet.
#[derive(Debug)]
struct PendingRequest {
    message_ref: String,
    topic: String,
    is_join: bool,
}

/// The fields of a Phoenix message that are needed to track topics, in version 1 or 2 of the protocol.
struct PhoenixEnvelope<'m> {
    message_ref: Option<Cow<'m, str>>,
    topic: Cow<'m, str>,
    event: Cow<'m, str>,
    payload: &'m RawValue,
}

#[derive(Deserialize)]
struct V1Envelope<'m> {
    #[serde(rename = "ref", borrow)]
    message_ref: Option<Cow<'m, str>>,
    #[serde(borrow)]
    topic: Cow<'m, str>,
    #[serde(borrow)]
    event: Cow<'m, str>,
    #[serde(borrow)]
    payload: &'m RawValue,
}

#[derive(Deserialize)]
struct V2Envelope<'m>(
    IgnoredAny,
    #[serde(borrow)] Option<Cow<'m, str>>,
    #[serde(borrow)] Cow<'m, str>,
    #[serde(borrow)] Cow<'m, str>,
    #[serde(borrow)] &'m RawValue,
);

#[derive(Deserialize)]
struct StatusOfReply<'m> {
    #[serde(borrow)]
    status: Cow<'m, str>,
}

impl JoinedTopics {
    /// The topics that the client is in.
    pub(super) fn topics(&self) -> Vec<String> {
        self.topics.clone()
    }

    /// Handles a frame if it is a complete, uncompressed text message. Other frames are ignored.
    pub(super) fn handle_frame(&mut self, from: Side, frame: &RawFrame<'_>) {
        if frame.fin && frame.reserved == 0 && frame.opcode == Opcode::Text as u8 {
            self.handle_message(from, frame.payload);
        }
    }

    /// Updates the topics if the message is a join or a leave, a reply to one, `phx_close` or `phx_error`.
    pub(super) fn handle_message(&mut self, from: Side, payload: &[u8]) {
        // Skip most messages without parsing them: every event that changes the topics begins with `phx_`.
        if payload.windows(4).all(|window| window != b"phx_") {
            return;
        }
        let Some(PhoenixEnvelope { message_ref, topic, event, payload }) = parse(payload) else { return };
        if topic.len() > MAX_NAME_BYTES || message_ref.as_ref().is_some_and(|name| name.len() > MAX_NAME_BYTES) {
            return;
        }
        match (from, &*event) {
            (Side::Client, "phx_join" | "phx_leave") => {
                let Some(message_ref) = message_ref else { return };
                if self.asked.len() >= MAX_TOPICS {
                    self.asked.remove(0);
                }
                self.asked.push(PendingRequest {
                    message_ref: message_ref.into_owned(),
                    topic: topic.into_owned(),
                    is_join: event == "phx_join",
                });
            }
            (Side::Server, "phx_reply") => {
                let is_answered = |request: &PendingRequest| {
                    message_ref.as_deref() == Some(request.message_ref.as_str()) && request.topic == topic
                };
                let Some(index) = self.asked.iter().position(is_answered) else { return };
                let PendingRequest { topic, is_join, .. } = self.asked.remove(index);
                let is_ok =
                    serde_json::from_str::<StatusOfReply<'_>>(payload.get()).is_ok_and(|reply| reply.status == "ok");
                self.topics.retain(|known| *known != topic);
                if is_join && is_ok && self.topics.len() < MAX_TOPICS {
                    self.topics.push(topic);
                }
            }
            (Side::Server, "phx_close" | "phx_error") => self.topics.retain(|known| *known != topic),
            _ => {}
        }
    }
}

fn parse(payload: &[u8]) -> Option<PhoenixEnvelope<'_>> {
    let text = std::str::from_utf8(payload).ok()?;
    if text.starts_with('[') {
        let V2Envelope(_, message_ref, topic, event, payload) = serde_json::from_str(text).ok()?;
        return Some(PhoenixEnvelope { message_ref, topic, event, payload });
    }
    let V1Envelope { message_ref, topic, event, payload } = serde_json::from_str(text).ok()?;
    Some(PhoenixEnvelope { message_ref, topic, event, payload })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_are_joined_when_the_server_says_so() {
        let (mut membership, long) = (JoinedTopics::default(), "x".repeat(MAX_NAME_BYTES + 1));
        for (from, said, topics) in [
            (Side::Client, r#"["1","1","room:a","phx_join",{}]"#, &[][..]),
            (Side::Client, r#"{"topic":"room:b","event":"phx_join","payload":{},"ref":"2"}"#, &[]),
            (Side::Server, r#"["1","1","room:a","phx_reply",{"status":"ok","response":{}}]"#, &["room:a"]),
            (
                Side::Server,
                r#"{"topic":"room:b","event":"phx_reply","payload":{"status":"error"},"ref":"2"}"#,
                &["room:a"],
            ),
            (Side::Client, r#"["1","3","room:a","phx_leave",{}]"#, &["room:a"]),
            (Side::Server, r#"["1","3","room:a","phx_reply",{"status":"ok","response":{}}]"#, &[]),
            (Side::Client, r#"["4","4","room:c","phx_join",{}]"#, &[]),
            (Side::Server, r#"["4","4","room:c","phx_reply",{"status":"ok","response":{}}]"#, &["room:c"]),
            (Side::Server, r#"["4",null,"room:c","phx_error",{}]"#, &[]),
            (Side::Server, "phx_ what is this", &[]),
            (Side::Client, &format!(r#"["1","5","{long}","phx_join",{{}}]"#), &[]),
            (Side::Server, &format!(r#"["1","5","{long}","phx_reply",{{"status":"ok","response":{{}}}}]"#), &[]),
        ] {
            membership.handle_message(from, said.as_bytes());
            assert_eq!(membership.topics(), topics, "{said}");
        }
    }
}

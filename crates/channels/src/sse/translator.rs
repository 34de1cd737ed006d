//! Turns the messages of a connection into server-sent events, piece by piece, and keeps the event id up to date.
//! This file does no IO.
//!
//! Each message is one line that begins with a *head*, which `head.rs` describes. The *event id* holds the client's
//! position in the history of each topic. A client sends it back when it reconnects, and gets what it has missed.
//!
//! A new id is sent in the same event as the message that has changed it. A client drops an event that is cut off, and
//! so keeps the id of the last message that it has received completely.

use std::borrow::Cow;
use std::io::{BufRead as _, Read as _};

use serde_json::json;
use wingbeat_phoenix::events;
use wingbeat_phoenix::hooks::from_json;
use wingbeat_websocket::{CloseCode, CloseFrame};

use super::answer::{StreamRefusal, is_permanent};
use super::block;
use super::event_id::{EventId, UNKNOWN};
use super::head::{END_OF_HEAD, LineHead, LineKind};

/// The translator takes no more input while its output has this many bytes.
pub(super) const PIECE_BYTES: usize = 16 << 10;

/// When a stream has ended, its client waits at least this long before it reconnects.
const MIN_RETRY_MS: u64 = 500;

/// The client also waits a random time of up to this length.
const RETRY_SPREAD_MS: u64 = 2000;

/// Roughly how many bytes each topic adds to an event id.
const ID_BYTES_PER_TOPIC: usize = 48;

/// The application's [`Socket::unscope`](crate::Socket::unscope), which converts a topic to the name that clients use.
pub(super) type Unscope = fn(&str) -> &str;

pub(super) struct Translator {
    topics: Box<[StreamTopic]>,
    id: EventId,
    unscope: Unscope,
    /// The first bytes of a message's head, if the input has ended in the middle of the head.
    head: Vec<u8>,
    /// The kind of the message that is being translated: its head has been read, but not its end. `None` between
    /// messages.
    current: Option<LineKind>,
    /// Whether the stream ends after that message.
    is_last: bool,
    /// The events that are not sent yet. The last one may be incomplete.
    pub(super) output: Vec<u8>,
    /// The answers to the application's questions that the stream has not yet sent to its connection.
    pub(super) answers: Vec<String>,
    /// Whether the stream has ended: no event follows those in `output`.
    pub(super) has_ended: bool,
}

/// A topic of the stream.
struct StreamTopic {
    /// The topic as the client has named it in its request.
    name: Box<str>,
    stage: StreamJoinStage,
}

/// How far the join of a topic has come. The order matters: `preview` looks for the earliest stage of all topics.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum StreamJoinStage {
    Sent,
    Accepted,
    /// The join is accepted, and the server has sent `phx_history` with the client's position in the topic.
    Positioned,
    /// The client was kicked, or has lost its right while it was away. The stream goes on without the topic.
    Removed,
}

/// The messages that a stream waits for before its response begins.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum AwaitedMessages {
    #[default]
    Replies,
    /// The stream waits for each topic's `phx_history`, which has the client's position. The reply to a heartbeat ends
    /// this wait, too.
    Positions,
    Nothing,
}

impl Translator {
    pub(super) fn new(topics: Vec<Box<str>>, id: EventId, unscope: Unscope) -> Self {
        let topics = topics.into_iter().map(|name| StreamTopic { name, stage: StreamJoinStage::Sent }).collect();
        let mut output = Vec::new();
        block::write_retry(MIN_RETRY_MS, RETRY_SPREAD_MS, &mut output);
        Self {
            topics,
            id,
            unscope,
            head: Vec::new(),
            current: None,
            is_last: false,
            output,
            answers: Vec::new(),
            has_ended: false,
        }
    }

    /// Inspects a complete message before the HTTP response begins, and returns what the stream still has to wait for.
    /// For each topic in which the client is new, it also puts the starting position into the event id. The first event
    /// then has these positions, so a client loses nothing if it gets only that event.
    ///
    /// # Errors
    /// The message refuses a join, and the stream cannot go on without that topic.
    pub(super) fn preview(&mut self, line: &[u8]) -> Result<AwaitedMessages, StreamRefusal> {
        let mut parts = line.splitn(2, |byte| *byte == END_OF_HEAD);
        if let Some(head) = parts.next().and_then(LineHead::read)
            && let Some(fields) = parts.next()
        {
            let (name, topic) = self.find(head.topic);
            match (head.kind, topic) {
                (LineKind::Heartbeat, _) => return Ok(AwaitedMessages::Nothing),
                (LineKind::Refused, _) => {
                    self.handle_refusal(topic, head.detail);
                    if !self.goes_on_without(topic) {
                        return Err(StreamRefusal::of_join(&name, head.detail, fields));
                    }
                }
                (LineKind::Accepted, Some(topic)) => self.topics[topic].stage = StreamJoinStage::Accepted,
                (LineKind::Start | LineKind::History, Some(topic))
                    if self.topics[topic].stage == StreamJoinStage::Accepted =>
                {
                    self.topics[topic].stage = StreamJoinStage::Positioned;
                    // Put a position into the event id now only if the client is new in the topic. For a returning
                    // client, the id must change only with the `phx_history` event itself, because that event may
                    // report a gap which the client must not miss.
                    if head.kind == LineKind::Start {
                        self.id.set(topic, head.detail);
                    }
                }
                _ => {}
            }
        }
        Ok(match self.topics.iter().map(|topic| topic.stage).min() {
            Some(StreamJoinStage::Sent) => AwaitedMessages::Replies,
            Some(StreamJoinStage::Accepted) => AwaitedMessages::Positions,
            Some(StreamJoinStage::Positioned | StreamJoinStage::Removed) | None => AwaitedMessages::Nothing,
        })
    }

    /// Marks `topic` as removed if its join is refused for good, and the client has been in the topic before. A client
    /// reconnects with the same URL, so a removal from one topic would otherwise keep it out of all others.
    fn handle_refusal(&mut self, topic: Option<usize>, status: &str) {
        if let Some(topic) = topic
            && status.parse().is_ok_and(is_permanent)
            && self.id.position(topic).is_some()
        {
            self.topics[topic].stage = StreamJoinStage::Removed;
        }
    }

    /// Whether the client was removed from `topic`, and has another one left.
    fn goes_on_without(&self, topic: Option<usize>) -> bool {
        let is_removed = |topic: &StreamTopic| topic.stage == StreamJoinStage::Removed;
        topic.is_some_and(|topic| is_removed(&self.topics[topic])) && !self.topics.iter().all(is_removed)
    }

    /// Whether the translator takes more input now.
    pub(super) fn has_space(&self) -> bool {
        self.output.len() < PIECE_BYTES && !self.has_ended
    }

    /// Translates the next bytes of the messages, which may end anywhere. Returns how many of them it has used.
    pub(super) fn handle_input(&mut self, input: &[u8]) -> usize {
        // Reserve enough output for most events, so that they need only one allocation. The estimate is the input, half
        // as much again for the fields that frame an event, and one event id.
        let id_bytes = ID_BYTES_PER_TOPIC * self.topics.len();
        let expected = (self.output.len() + input.len() * 3 / 2).min(PIECE_BYTES) + id_bytes;
        self.output.reserve_exact(expected.saturating_sub(self.output.len()));
        let mut unread = input;
        while !unread.is_empty() && self.has_space() {
            match self.current {
                None => self.read_head(&mut unread),
                Some(kind) => self.copy_body(kind, &mut unread),
            }
        }
        input.len() - unread.len()
    }

    /// Ends the stream because its connection has ended. Writes a `phx_close` event, unless the close code only means
    /// that the client should reconnect. 1002 is such a code, because the server uses it for a connection that has been
    /// idle too long.
    pub(super) fn handle_close(&mut self, close: &CloseFrame) {
        let reconnect_codes =
            [CloseCode::SERVICE_RESTART, CloseCode::TRY_AGAIN_LATER, CloseCode::ABNORMAL, CloseCode::PROTOCOL_ERROR];
        if !reconnect_codes.contains(&close.code()) && !self.has_ended && self.current.is_none() {
            let reason = if close.reason().is_empty() { "disconnected" } else { close.reason() };
            let payload = json!({ "code": u16::from(close.code()), "reason": reason });
            block::write_socket_data(events::CLOSE, &payload, &mut self.output);
            block::end(&self.id, &mut self.output);
        }
        self.has_ended = true;
    }

    /// Writes an event that only has the current id, so that proxies and the client keep a quiet stream open. Does
    /// nothing in the middle of an event, where the stream is not quiet.
    pub(super) fn write_keep_alive(&mut self) {
        if self.current.is_none() {
            block::write_stream_event(&"{}", &self.id, &mut self.output);
        }
    }

    /// Takes the head of the next message from `input`, and handles it. Keeps the bytes of an incomplete head for the
    /// next call.
    fn read_head(&mut self, input: &mut &[u8]) {
        let Some(end) = input.iter().position(|byte| *byte == END_OF_HEAD) else {
            self.head.extend_from_slice(std::mem::take(input));
            return;
        };
        // If the head began in an earlier input, put its two parts together.
        let joined;
        let mut bytes = &input[..end];
        if !self.head.is_empty() {
            joined = [&std::mem::take(&mut self.head), bytes].concat();
            bytes = &joined;
        }
        let head = LineHead::read(bytes).expect("the serializer has written the head");
        self.handle_head(head);
        self.current = Some(head.kind);
        *input = &input[end + 1..];
    }

    /// Updates the topic's stage and the event id for a message, and begins its event if the client gets the message.
    fn handle_head(&mut self, LineHead { kind, detail, topic }: LineHead<'_>) {
        let (name, topic) = self.find(topic);
        match (kind, topic) {
            (LineKind::Event, Some(topic)) if !detail.is_empty() => {
                self.id.set(topic, detail);
            }
            (LineKind::Start | LineKind::History, Some(topic)) if !detail.is_empty() => {
                self.topics[topic].stage = StreamJoinStage::Positioned;
                self.id.set(topic, detail);
            }
            // The HTTP response began before this join was accepted, so the event id has no position for the topic. Set
            // the position to `UNKNOWN`: if the stream breaks before `phx_history`, the client then gets a gap when it
            // reconnects.
            (LineKind::Accepted, Some(topic)) if self.id.position(topic).is_none() => {
                self.id.set(topic, UNKNOWN);
            }
            (LineKind::Heartbeat, _) if !detail.is_empty() => self.handle_position(detail),
            (LineKind::Question, Some(topic)) => self.answers.push(refuse_question(topic, &name, detail)),
            (LineKind::Refused, _) => self.handle_refusal(topic, detail),
            (LineKind::Kicked, Some(topic)) => self.topics[topic].stage = StreamJoinStage::Removed,
            _ => {}
        }

        let ends_channel = matches!(kind, LineKind::Last | LineKind::Kicked | LineKind::Refused);
        self.is_last = ends_channel && !self.goes_on_without(topic);
        if kind.is_shown() {
            block::begin(&name, &mut self.output);
        }
    }

    /// Copies the rest of a message, after its head, as far as the output has space. For a message that the client does
    /// not get, the rest is only a line break, which is skipped.
    fn copy_body(&mut self, kind: LineKind, input: &mut &[u8]) {
        if !kind.is_shown() {
            self.current = None;
            *input = &input[1..];
            return;
        }
        let space = PIECE_BYTES - self.output.len();
        // Copy up to the line break that ends the message, but at most `space` bytes. This also advances `input`.
        input.take(space as u64).read_until(b'\n', &mut self.output).expect("memory does not fail");
        if self.output.ends_with(b"\n") {
            block::end(&self.id, &mut self.output);
            self.current = None;
            self.has_ended = self.is_last;
        }
    }

    /// Sets the position of all topics with history in the event id to `at`, which comes from the reply to a heartbeat.
    /// Without this update, a client of a quiet topic would keep an old position, and get a gap when it reconnects.
    fn handle_position(&mut self, at: &str) {
        let mut has_moved = false;
        for topic in 0..self.topics.len() {
            if self.topics[topic].stage == StreamJoinStage::Positioned && self.id.position(topic) != Some(UNKNOWN) {
                has_moved |= self.id.set(topic, at);
            }
        }
        if has_moved {
            self.write_keep_alive();
        }
    }

    /// Returns the client's name for `topic`, and the topic's index among the topics of the stream. Both `topic` and
    /// the returned name are JSON strings.
    fn find<'a>(&self, topic: &'a str) -> (Cow<'a, str>, Option<usize>) {
        // A JSON string without escapes only needs its quotes removed.
        let scoped: Cow<'_, str> =
            if topic.contains('\\') { from_json(topic).unwrap_or_default() } else { topic[1..topic.len() - 1].into() };
        let name = (self.unscope)(&scoped);
        let json = if name.len() == scoped.len() { topic.into() } else { json!(name).to_string().into() };
        (json, self.topics.iter().position(|topic| *topic.name == *name))
    }
}

/// Builds an error answer to a question. A client of server-sent events cannot answer, and the application should not
/// wait for it. `topic` is a JSON string.
fn refuse_question(join_ref: usize, topic: &str, id: &str) -> String {
    let event = events::ANSWER;
    let response = json!({ "reason": "a client of server-sent events cannot answer" });
    format!(r#"["{join_ref}","{event}",{topic},"{event}",{{"id":{id},"status":"error","response":{response}}}]"#)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;
    use wingbeat_phoenix::{Name, Outgoing, Payload, Ref, Serializer as _};

    use super::*;
    use crate::sse::OneLineJson;

    fn line(outgoing: &Outgoing<'_>, position: &Value) -> Vec<u8> {
        let (position, mut line) = (serde_json::value::to_raw_value(position).unwrap(), Vec::new());
        OneLineJson.encode_at(outgoing, &Ref::from_raw(&position), &mut line).unwrap();
        line.push(b'\n');
        line
    }

    fn event(topic: &str, event: &str, payload: &Value, position: &Value) -> Vec<u8> {
        line(&Outgoing::Broadcast { topic, event, payload: &Payload::json(payload).unwrap() }, position)
    }

    /// Translates `lines` in pieces of `size` bytes, and calls `write_keep_alive` after each piece. Returns the events,
    /// without the first line `retry` and the keep-alives, and the answers to the server.
    fn translate(lines: &[Vec<u8>], size: usize) -> (String, Vec<String>) {
        let topics = vec![Box::from("a")];
        let id = EventId::read(b"", &topics);
        let mut translator = Translator::new(topics, id, |topic| topic.strip_prefix("tenant/").unwrap_or(topic));
        translator.output.clear();
        let mut output = Vec::new();
        for mut piece in lines.concat().chunks(size) {
            while !piece.is_empty() {
                piece = &piece[translator.handle_input(piece)..];
                assert!(translator.output.len() < PIECE_BYTES + 100);
                translator.write_keep_alive();
                output.append(&mut translator.output);
            }
        }
        let output = String::from_utf8(output).unwrap();
        (output.split_inclusive("\n\n").filter(|block| !block.contains("\nevent: ")).collect(), translator.answers)
    }

    #[test]
    fn a_question_gets_an_error_and_the_client_sees_neither_it_nor_the_reply() {
        let (topic, message_ref) = (&Name::from("a"), Ref::NULL);
        let reply = Outgoing::Reply { join_ref: Ref::NULL, message_ref, topic, status: "error", payload: None };
        let lines = [
            event("a", events::ASK, &json!({ "id": 7, "event": "confirm", "payload": {} }), &Value::Null),
            line(&reply, &Value::Null),
            event("phoenix", events::EXPIRING, &json!({ "expires_in_ms": 1 }), &Value::Null),
        ];
        let (output, answers) = translate(&lines, 1000);
        let reason = json!({ "reason": "a client of server-sent events cannot answer" });
        let answer = json!(["0", "phx_answer", "a", "phx_answer", { "id": 7, "status": "error", "response": reason }]);
        let answers = Vec::from_iter(answers.iter().map(|answer| serde_json::from_str::<Value>(answer).unwrap()));
        assert_eq!((&*output, answers), ("", vec![answer]));
    }

    #[test]
    fn a_push_cannot_look_like_the_reply_to_a_join() {
        let topic = "a";
        assert_eq!(translate(&[event(topic, events::REPLY, &json!({}), &Value::Null)], 1000).0, "");
    }

    #[test]
    fn input_in_pieces_of_every_size_gives_the_same_events_with_the_clients_names_of_the_topics() {
        let large = json!({ "text": "é".repeat(20_000) });
        let lines = [
            event("tenant/a", "e", &large, &json!("@1.2.3")),
            event("a", events::EXPIRING, &json!({}), &Value::Null),
            event("tenant/\"\tb", "e", &json!({}), &Value::Null),
        ];
        let data = |topic, payload| format!("data: {{\"topic\":\"{topic}\",\"event\":\"e\",\"payload\":{payload}}}\n");
        let id = "id: 296230c0@1.2.3\n\n";
        let expected = format!("{}{id}{}{id}", data("a", large), data("\\\"\\tb", json!({})));
        for size in (1..40).chain([1000, PIECE_BYTES, 100_000]) {
            assert!(translate(&lines, size).0 == expected, "in pieces of {size}");
        }
    }
}

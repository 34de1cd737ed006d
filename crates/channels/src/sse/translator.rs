//! Turns the messages of a connection into events, and keeps their id. It does no IO.
//!
//! An id is in the same event as the message that has moved it. A client drops an event that is cut off, and so keeps the
//! id of the last message that it has got.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::json;
use wingbeat_phoenix::{events, from_json};
use wingbeat_websocket::{CloseCode, CloseFrame};

use super::answer::{Refused, Reply, write_retry};
use super::event_id::{EventId, UNKNOWN};
use super::frame::Frame;

/// Its ref is not the index of a topic.
pub(super) const HEARTBEAT: &str = r#"[null,"heartbeat","phoenix","heartbeat",{}]"#;

/// [`Socket::unscope`](crate::Socket::unscope).
pub(super) type Unscope = fn(&str) -> &str;

pub(super) struct Translator {
    topics: Box<[Followed]>,
    id: EventId,
    /// The client does not have the current id.
    has_new_id: bool,
    unscope: Unscope,
    /// The events that are not sent yet.
    pub(super) output: Vec<u8>,
    /// The last event is in the output.
    pub(super) has_ended: bool,
}

/// A topic of the stream.
struct Followed {
    /// As the client names it.
    name: Box<str>,
    stage: Stage,
}

/// How far the join of a topic has come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Sent,
    Accepted,
    /// The server has also said where in the history the client begins.
    Placed,
}

/// What a stream waits for before its response begins.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Awaited {
    #[default]
    Replies,
    /// A raw channel sends none, so the reply to a heartbeat ends this wait, too.
    Positions,
    Nothing,
}

/// The payload of `phx_history`, and the response to a heartbeat.
#[derive(Default, Deserialize)]
struct Place<'a> {
    at: Option<&'a str>,
    state: Option<&'a str>,
}

impl Translator {
    pub(super) fn new(topics: Vec<Box<str>>, id: EventId, unscope: Unscope) -> Self {
        let topics = topics.into_iter().map(|name| Followed { name, stage: Stage::Sent }).collect();
        let mut output = Vec::new();
        write_retry(500, 2000, &mut output);
        Self { topics, id, has_new_id: true, unscope, output, has_ended: false }
    }

    /// Looks at a message before the response begins. The first event then has the position at which each new topic starts,
    /// so a client loses nothing if it gets only that event.
    ///
    /// # Errors
    /// The message refuses a join.
    pub(super) fn preview(&mut self, text: &str) -> Result<Awaited, Refused> {
        let mut name = String::new();
        if let Some((frame, topic)) = self.read(text, &mut name) {
            match (frame.event, topic, reply_in(&frame)) {
                (_, _, Some(_)) if frame.reference == events::HEARTBEAT => return Ok(Awaited::Nothing),
                (_, _, Some(reply)) => match self.join_of(&frame) {
                    Some(_) if reply.status != "ok" => return Err(Refused::of_join(&frame, &reply)),
                    Some(topic) => self.topics[topic].stage = Stage::Accepted,
                    None => {}
                },
                (events::HISTORY, Some(topic), _) if self.topics[topic].stage == Stage::Accepted => {
                    self.topics[topic].stage = Stage::Placed;
                    // The position after a gap must wait for the event that reports the gap.
                    if let Ok(Place { at: Some(at), state: Some("new") }) = from_json(frame.payload) {
                        self.id.set(topic, at);
                    }
                }
                _ => {}
            }
        }
        Ok(match self.topics.iter().map(|topic| topic.stage).min() {
            Some(Stage::Sent) => Awaited::Replies,
            Some(Stage::Accepted) => Awaited::Positions,
            Some(Stage::Placed) | None => Awaited::Nothing,
        })
    }

    /// Writes the event for a message. Returns a message for the server, if it needs an answer.
    pub(super) fn handle_message(&mut self, text: &str) -> Option<String> {
        let mut name = String::new();
        let (frame, topic) = self.read(text, &mut name).filter(|_| !self.has_ended)?;
        match frame.event {
            events::ASK => return Some(refuse_question(&frame, topic)),
            events::EXPIRING => {}
            events::REPLY => self.handle_reply(frame),
            events::HISTORY => {
                if let (Some(topic), Ok(Place { at: Some(at), .. })) = (topic, from_json(frame.payload)) {
                    self.topics[topic].stage = Stage::Placed;
                    self.move_to(topic, at);
                }
                self.write(&frame);
            }
            events::CLOSE | events::ERROR => self.end_with(&frame),
            _ => {
                if let Some(topic) = topic.filter(|_| !frame.reference.is_empty()) {
                    self.move_to(topic, frame.reference);
                }
                self.write(&frame);
            }
        }
        None
    }

    /// The connection has ended. A client that only has to come back gets no event.
    pub(super) fn handle_close(&mut self, close: &CloseFrame) {
        let is_routine =
            [CloseCode::SERVICE_RESTART, CloseCode::TRY_AGAIN_LATER, CloseCode::ABNORMAL].contains(&close.code());
        if !is_routine && !self.has_ended {
            let reason = if close.reason().is_empty() { "disconnected" } else { close.reason() };
            let payload = &json!({ "code": u16::from(close.code()), "reason": reason }).to_string();
            self.write(&Frame { reference: "", topic: events::PHOENIX, event: events::CLOSE, payload });
        }
        self.has_ended = true;
    }

    /// Writes a comment, so that proxies keep a quiet stream open.
    pub(super) fn write_comment(&mut self) {
        self.write_id();
        self.output.extend_from_slice(b":\n\n");
    }

    fn handle_reply(&mut self, frame: Frame<'_>) {
        let Some(Reply { response, status }) = reply_in(&frame) else { return };
        if frame.reference == events::HEARTBEAT {
            return self.handle_position(from_json(response.get()).unwrap_or_default());
        }
        let Some(topic) = self.join_of(&frame) else { return };
        if status != "ok" {
            return self
                .end_with(&Frame { payload: &format!(r#"{{"response":{response},"status":"error"}}"#), ..frame });
        }
        // The response has begun without this join. If it is cut before `phx_history`, the client must learn of a gap.
        if self.id.position(topic).is_none() {
            self.move_to(topic, UNKNOWN);
        }
        self.write(&frame);
    }

    /// The reply to a heartbeat has one position for all topics with history. Without it, a client of a quiet topic would
    /// keep an old position, and be told of a gap when it comes back.
    fn handle_position(&mut self, Place { at, .. }: Place<'_>) {
        let Some(at) = at else { return };
        for topic in 0..self.topics.len() {
            if self.topics[topic].stage == Stage::Placed && self.id.position(topic) != Some(UNKNOWN) {
                self.move_to(topic, at);
            }
        }
        if self.has_new_id {
            self.write_id();
            self.output.push(b'\n');
        }
    }

    /// Splits a message, and finds its topic among those of the stream. The frame has the client's name of the topic, for
    /// which it may need `name`.
    fn read<'a>(&self, text: &'a str, name: &'a mut String) -> Option<(Frame<'a>, Option<usize>)> {
        let frame = Frame::split(text)?;
        let find = |name: &str| self.topics.iter().position(|topic| *topic.name == *name);
        if !frame.topic.contains('\\') {
            let topic = (self.unscope)(frame.topic);
            return Some((Frame { topic, ..frame }, find(topic)));
        }
        let quoted = format!("\"{}\"", frame.topic);
        let scoped: Cow<'_, str> = from_json(&quoted).ok()?;
        let topic = (self.unscope)(&scoped);
        *name = json!(topic).to_string();
        Some((Frame { topic: &name[1..name.len() - 1], ..frame }, find(topic)))
    }

    /// The topic whose join `reply` answers.
    fn join_of(&self, reply: &Frame<'_>) -> Option<usize> {
        reply.reference.parse().ok().filter(|index| *index < self.topics.len())
    }

    fn move_to(&mut self, topic: usize, position: &str) {
        self.has_new_id |= self.id.set(topic, position);
    }

    fn end_with(&mut self, frame: &Frame<'_>) {
        self.write(frame);
        self.has_ended = true;
    }

    fn write(&mut self, frame: &Frame<'_>) {
        // Enough for most events, which then need one allocation.
        self.output.reserve(frame.payload.len() + 128 + 32 * self.topics.len());
        self.write_id();
        frame.write(&mut self.output);
    }

    fn write_id(&mut self) {
        if std::mem::take(&mut self.has_new_id) {
            self.id.write(&mut self.output);
        }
    }
}

fn reply_in<'a>(frame: &Frame<'a>) -> Option<Reply<'a>> {
    (frame.event == events::REPLY).then(|| from_json(frame.payload).ok())?
}

/// The answer to a question, so that the server does not wait for one that cannot come.
fn refuse_question(question: &Frame<'_>, topic: Option<usize>) -> String {
    #[derive(Default, Deserialize)]
    struct Question {
        id: u64,
    }
    let Question { id } = from_json(question.payload).unwrap_or_default();
    let response = json!({ "reason": "a client of server-sent events cannot answer" });
    let (join_ref, payload) =
        (json!(topic.map(|index| index.to_string())), json!({ "id": id, "status": "error", "response": response }));
    format!(r#"[{join_ref},"answer","{}","phx_answer",{payload}]"#, question.topic)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The output for `messages` after the line `retry`, and the answers to the server.
    fn translate(messages: &[&str]) -> (String, Vec<String>) {
        let topics = vec![Box::from("a")];
        let id = EventId::read(b"", &topics);
        let mut translator = Translator::new(topics, id, |topic| topic.strip_prefix("tenant/").unwrap_or(topic));
        translator.output.clear();
        let answers = messages.iter().filter_map(|text| translator.handle_message(text)).collect();
        (String::from_utf8(translator.output).unwrap(), answers)
    }

    #[test]
    fn a_question_gets_an_error_and_the_client_sees_neither_it_nor_the_reply() {
        let (output, answers) = translate(&[
            r#"["0",null,"a","phx_ask",{"id":7,"event":"confirm","payload":{}}]"#,
            r#"["0","answer","a","phx_reply",{"response":{"reason":"rate_limited"},"status":"error"}]"#,
            r#"[null,null,"phoenix","phx_expiring",{"expires_in_ms":1}]"#,
        ]);
        let reason = json!({ "reason": "a client of server-sent events cannot answer" });
        let expected = json!(["0", "answer", "a", "phx_answer", { "id": 7, "status": "error", "response": reason }]);
        assert_eq!((&*output, answers), ("", vec![expected.to_string()]));
    }

    #[test]
    fn events_have_the_name_by_which_the_client_knows_the_topic() {
        let (output, _) = translate(&[r#"[null,"@1.2.3","tenant/a","e",{}]"#, r#"[null,null,"tenant/\"b","e",{}]"#]);
        let data = |topic| format!("data: {{\"topic\":\"{topic}\",\"event\":\"e\",\"payload\":{{}}}}\n\n");
        assert_eq!(output, format!("id: 296230c0@1.2.3\n{}{}", data("a"), data("\\\"b")));
    }
}

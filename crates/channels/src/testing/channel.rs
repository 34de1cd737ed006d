//! A topic that a test's client has joined, with the methods to push messages and to leave.

use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::time::timeout;
use wingbeat_phoenix::{IntoPayload, Payload, PayloadRef, Topic, events};

use super::frame::ServerMessage;
use super::socket::{TestSocket, TestSocketState};
use crate::channel::Reply;

/// How long [`TestChannel::answer`] waits for the question.
const QUESTION: Duration = Duration::from_secs(5);

/// The payload of `phx_ask`.
#[derive(Deserialize)]
struct ReceivedQuestion<'a> {
    id: u64,
    event: String,
    #[serde(borrow)]
    payload: &'a RawValue,
}

/// The payload of `phx_answer`.
#[derive(Serialize)]
struct SentAnswer<'a> {
    id: u64,
    status: &'a str,
    response: &'a RawValue,
}

/// Identifies a message that the client has sent. The reply to it has the same ref.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MessageRef(pub(super) String);

impl fmt::Display for MessageRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A topic that a test client has joined.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::testing::*;
/// # use wingbeat_channels::*;
/// # async fn example(socket: TestSocket) {
/// let (_reply, channel) = socket.join("chat:lobby", json!({})).await.unwrap();
/// channel.push("say", json!({ "text": "hi" }));
/// assert_push!(channel, "said", { "text": "hi" });
///
/// let leave = channel.leave();
/// assert_reply!(channel, leave, "ok");
/// # }
/// ```
///
/// All clones refer to the same channel. Dropping a `TestChannel` doesn't leave the topic; call [`leave`](Self::leave)
/// for that.
#[derive(Clone, Debug)]
pub struct TestChannel {
    pub(super) client: Rc<TestSocketState>,
    pub(super) topic: Topic,
    pub(super) join_ref: MessageRef,
}

impl TestChannel {
    /// Returns the topic.
    pub fn topic(&self) -> &Topic {
        &self.topic
    }

    /// Returns the client that has joined this topic.
    pub fn socket(&self) -> TestSocket {
        TestSocket(self.client.clone())
    }

    /// Pushes `event` to [`handle_in`](crate::Channel::handle_in), which runs when the test next awaits something.
    /// Check the reply with [`assert_reply!`](crate::assert_reply).
    ///
    /// # Panics
    /// Panics if the connection is closed, or the payload cannot be serialized.
    #[track_caller]
    pub fn push(&self, event: &str, payload: impl IntoPayload) -> MessageRef {
        self.client.send(Some(&self.join_ref), &self.topic, event, payload)
    }

    /// Waits for the [question](crate::Context::ask) named `event`, answers it with `reply`, and returns the question's
    /// payload.
    ///
    /// ```
    /// # use serde_json::json;
    /// # use wingbeat_channels::testing::*;
    /// # use wingbeat_channels::*;
    /// # async fn example(channel: TestChannel) {
    /// let delete = channel.push("delete", json!({}));
    /// let asked = channel.answer("confirm", Reply::ok(true)).await;
    /// assert_eq!(asked.as_json(), Some(r#"{"text":"Delete?"}"#));
    /// assert_reply!(channel, delete, "ok");
    /// # }
    /// ```
    ///
    /// If `reply` has no payload, the answer is `null`, as from a JavaScript handler that returns nothing. A question
    /// that the test doesn't answer times out.
    ///
    /// # Panics
    /// Panics if the question doesn't arrive within 5 s, or if the payload of `reply` is bytes.
    pub async fn answer(&self, event: &str, reply: Reply) -> Payload {
        let Payload::Json(response) = &reply.payload.unwrap_or_else(|| PayloadRef::Json(RawValue::NULL).to_payload())
        else {
            panic!("expected JSON as the answer to {event:?}, got bytes")
        };
        let is_wanted = |frame: &ServerMessage| {
            self.gets(frame, events::ASK)
                && frame.payload.parse().is_ok_and(|it: ReceivedQuestion<'_>| it.event == event)
        };
        let Ok(Some(frame)) = timeout(QUESTION, self.client.take(is_wanted)).await else {
            let came: String =
                self.client.unexpected().iter().map(|frame| format!("\ncame instead: {frame}")).collect();
            panic!(
                "no question {event:?} came on {} within {QUESTION:?}; {}{came}",
                self.topic,
                self.client.describe_end()
            )
        };
        let ReceivedQuestion { id, payload, .. } = frame.payload.parse().expect("the question was read before");
        let answer = self.push(events::ANSWER, SentAnswer { id, status: &reply.status, response });
        // Takes the server's reply to the answer, which would otherwise count as an unexpected message. A channel that
        // is ending sends no reply, so a timeout is no error.
        let _ = timeout(QUESTION, self.client.take(|frame| frame.answers(&self.topic, &answer))).await;
        PayloadRef::Json(payload).to_payload()
    }

    /// Leaves the topic. Check the reply with [`assert_reply!`](crate::assert_reply), and check that the channel closes
    /// with `assert_push!(channel, "phx_close")`.
    ///
    /// # Panics
    /// Panics if the connection is closed.
    #[track_caller]
    pub fn leave(&self) -> MessageRef {
        self.push(events::LEAVE, Payload::empty())
    }

    /// Broadcasts to the topic from outside the channel. All clients in the topic get it, this one included, but
    /// [`assert_broadcast!`](crate::assert_broadcast) does not see it.
    ///
    /// # Panics
    /// Panics if the payload cannot be serialized, or if the event is reserved.
    #[track_caller]
    pub fn broadcast_from(&self, event: &str, payload: impl IntoPayload) {
        let kit = &self.client.kit;
        kit.recorder.state.lock().is_paused = true;
        let sent = kit.handle.broadcast(self.topic.clone(), event, payload);
        kit.recorder.state.lock().is_paused = false;
        if let Err(error) = sent {
            panic!("{event:?} cannot be broadcast: {error}");
        }
    }

    /// Whether `frame` is the push or broadcast `event` for this join.
    pub(super) fn gets(&self, frame: &ServerMessage, event: &str) -> bool {
        let is_ours = frame.join_ref == "null" || frame.join_ref == format!("{:?}", self.join_ref.0);
        !frame.is_reply && is_ours && frame.topic == self.topic.as_str() && frame.event == event
    }
}

//! Sends the application's questions to the client, and passes the answers back (protocol.md, "Questions").
//!
//! An answer never enters a mailbox, because the callback that blocks the mailbox may be waiting for it. For the same
//! reason, the questions of a channel fail as soon as its mailbox has an item that will end the channel, such as a
//! leave.

use std::borrow::Cow;
use std::sync::atomic::Ordering;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use wingbeat_phoenix::{EncodeError, Message, Outgoing, Payload, PayloadRef, events};
use wingbeat_transport as transport;

use super::open_questions::OpenQuestions;
use super::open_socket::OpenSocket;
use super::slots::{SlotStage, TaskActivity};
use crate::channel::{AskError, Question};

/// The reason in the reply to an answer that cannot be read.
const MALFORMED: &str = "malformed answer: expected an object with the id of a question and a status";

/// The payload of `phx_ask`.
#[derive(Serialize)]
struct AskPayload<'a> {
    id: u64,
    event: &'a str,
    payload: &'a RawValue,
}

/// The payload of `phx_answer`.
#[derive(Deserialize)]
struct ClientAnswer<'a> {
    #[serde(deserialize_with = "whole_number")]
    id: u64,
    #[serde(borrow)]
    status: Cow<'a, str>,
    #[serde(borrow)]
    response: Option<&'a RawValue>,
}

/// Kotlin's client reads each number as a float, and sends an id back in the form `1.20414289E8`.
fn whole_number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let number = f64::deserialize(deserializer)?;
    let is_whole = number.fract() == 0.0 && (0.0..=u64::MAX as f64).contains(&number);
    if is_whole { Ok(number as u64) } else { Err(D::Error::custom("expected a whole number")) }
}

impl OpenSocket<'_> {
    /// Sends a question, or keeps it until its channel has joined. If the channel has ended or is ending, the question
    /// is dropped, and fails with [`AskError::Ended`].
    #[cold]
    pub(super) fn ask(&mut self, question: Question, cx: &mut transport::Context<'_>) {
        // First free the questions whose askers have stopped waiting, so that they do not count towards the limit.
        // Their `ForgetQuestions` command may still be in the inbox.
        self.forget_questions();
        let Some(index) = self.slots.find_instance(question.instance) else { return };
        let slot = &self.slots[index];
        let is_joining =
            matches!(&slot.stage, SlotStage::Busy(busy) if matches!(busy.activity, TaskActivity::Joining(_)));
        let is_ending = matches!(&slot.stage, SlotStage::Busy(busy) if busy.has_end());
        let is_member = is_joining || slot.join().is_some();
        let can_answer = is_member && !is_ending && self.lost_right(Some(&slot.topic)).is_none();
        if !can_answer || question.asker.is_closed() {
            return;
        }

        let questions = &mut self.seldom().questions;
        if questions.is_full() {
            let _ = question.asker.send(Err(AskError::TooMany));
            return;
        }
        if is_joining {
            return questions.add_early(question);
        }
        let id = questions.new_id();
        match self.send_question(index, id, &question, cx) {
            Err(error) => {
                let _ = question.asker.send(Err(error.into()));
            }
            // Drop the question if the server has sent its Close frame, for example because the client's output is
            // full.
            Ok(()) if !cx.is_open() => {}
            Ok(()) => self.seldom().questions.add_sent(id, question),
        }
    }

    /// Sends the questions that the channel `instance` has asked during its join. Call this after the join's `ok`
    /// reply.
    pub(super) fn ask_after_join(&mut self, instance: u32, cx: &mut transport::Context<'_>) {
        let Some(questions) = self.questions() else { return };
        for question in questions.take_early(instance) {
            self.ask(question, cx);
        }
    }

    /// If `message` answers an open question, passes it to the code that has asked, and returns `true`. The
    /// application's limits neither count nor refuse such a message, because the application has asked for it.
    #[inline]
    pub(super) fn take_answer(&mut self, message: &Message<'_>, cx: &mut transport::Context<'_>) -> bool {
        message.event.as_str() == Some(events::ANSWER) && self.settle_question(message, cx).is_some()
    }

    /// Whether any channel of the same route as the one in slot `index` has asked a question.
    #[cold]
    pub(super) fn has_asked(&self, index: usize) -> bool {
        let route = self.client.mounted.routes.find(self.socket.unscope(&self.slots[index].topic));
        route.is_some_and(|route| route.has_asked.load(Ordering::Relaxed))
    }

    /// Replies to a `phx_answer` that answers no open question.
    #[cold]
    pub(super) fn ignore_answer(&self, index: usize, message: &Message<'_>, cx: &mut transport::Context<'_>) {
        if let Some(join) = self.slots[index].join()
            && join.join_ref.accepts(&message.join_ref)
        {
            let join_ref = join.join_ref.stamp().as_ref();
            match message.payload.parse::<ClientAnswer<'_>>() {
                Ok(_) => self.reply(&join_ref, message, "ok", None, cx),
                Err(_) => self.refuse(&join_ref, message, MALFORMED, cx),
            }
        }
    }

    /// Makes all unanswered questions of the channel with the number `instance` fail with `AskError::Ended`.
    pub(super) fn end_questions(&mut self, instance: u32) {
        if let Some(questions) = self.questions() {
            questions.retain(|other, _| other != instance);
        }
    }

    /// Frees the questions for whose answers nobody waits any more.
    pub(super) fn forget_questions(&mut self) {
        if let Some(questions) = self.questions() {
            questions.retain(|_, asker| !asker.is_closed());
        }
    }

    fn questions(&mut self) -> Option<&mut OpenQuestions> {
        Some(&mut self.rare.as_mut()?.seldom.as_mut()?.questions)
    }

    /// Sends a question to the client as `phx_ask`. Like a reply, it is never dropped for a slow client.
    fn send_question(
        &self,
        index: usize,
        id: u64,
        Question { event, payload, .. }: &Question,
        cx: &mut transport::Context<'_>,
    ) -> Result<(), EncodeError> {
        let slot = &self.slots[index];
        let Some(join) = slot.join() else { return Ok(()) };
        // Write the route's `has_asked` only if it is not set yet, because all workers read that flag, and each write
        // would invalidate their CPU caches.
        let route = self.client.mounted.routes.find(self.socket.unscope(&slot.topic));
        if let Some(route) = route
            && !route.has_asked.load(Ordering::Relaxed)
        {
            route.has_asked.store(true, Ordering::Relaxed);
        }
        let join_ref = join.join_ref.stamp().as_ref();
        let payload = &Payload::json(&AskPayload { id, event, payload })?;
        self.try_send(&Outgoing::Push { join_ref, topic: &slot.topic, event: events::ASK, payload }, cx)
    }

    /// Passes an answer to the code that has asked, and replies `ok` to the client. Returns `None` if the message
    /// answers no open question of the channel that it is sent to.
    #[cold]
    fn settle_question(&mut self, message: &Message<'_>, cx: &mut transport::Context<'_>) -> Option<()> {
        let index = self.find_slot(message.topic.as_str()?)?;
        let slot = &self.slots[index];
        if self.lost_right(Some(&slot.topic)).is_some() {
            return None;
        }
        let join = slot.join()?;
        if !join.join_ref.accepts(&message.join_ref) {
            return None;
        }

        let instance = join.instance;
        let join_ref = join.join_ref.stamp().clone();
        let ClientAnswer { id, status, response } = message.payload.parse().ok()?;
        let asker = self.questions()?.take_sent(id, instance)?;
        self.reply(&join_ref.as_ref(), message, "ok", None, cx);
        let response = PayloadRef::Json(response.unwrap_or(RawValue::NULL)).to_payload();
        let _ = asker.send(if status == "ok" { Ok(response) } else { Err(AskError::Refused { response }) });
        Some(())
    }
}

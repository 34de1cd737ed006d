//! The questions to one client that wait for their answers. Without questions, the collection allocates no memory.

use crate::channel::{Asker, MAX_OPEN_QUESTIONS, Question};

/// The largest id of a question. It fits the signed 32-bit integers of clients in any language.
const MAX_ID: u64 = i32::MAX as u64;

/// The application's questions to one client that have no answer yet.
#[derive(Default)]
pub(super) struct OpenQuestions {
    sent: Vec<SentQuestion>,
    /// The questions that wait for the reply to their channel's join, oldest first.
    early: Vec<Question>,
}

struct SentQuestion {
    id: u64,
    instance: u32,
    asker: Asker,
}

impl OpenQuestions {
    pub(super) fn is_full(&self) -> bool {
        self.sent.len() + self.early.len() >= MAX_OPEN_QUESTIONS
    }

    /// Returns an unused id for a question. Ids are random, because a slow client may send its answer on a later
    /// connection, to any node. With ids from a counter, that answer could match another question.
    pub(super) fn new_id(&self) -> u64 {
        loop {
            let id = wingbeat_base::random_u64() % MAX_ID + 1;
            if self.sent.iter().all(|question| question.id != id) {
                return id;
            }
        }
    }

    pub(super) fn add_sent(&mut self, id: u64, Question { instance, asker, .. }: Question) {
        self.sent.push(SentQuestion { id, instance, asker });
    }

    /// Removes the sent question `id` if it belongs to the channel with the number `instance`, and returns the sender
    /// for its answer.
    pub(super) fn take_sent(&mut self, id: u64, instance: u32) -> Option<Asker> {
        let index = self.sent.iter().position(|question| question.id == id && question.instance == instance)?;
        let question = self.sent.swap_remove(index);
        self.free_if_empty();
        Some(question.asker)
    }

    pub(super) fn add_early(&mut self, question: Question) {
        self.early.push(question);
    }

    /// Removes and returns the questions that the channel with the number `instance` has asked before the reply to its
    /// join.
    pub(super) fn take_early(&mut self, instance: u32) -> Vec<Question> {
        self.early.extract_if(.., |question| question.instance == instance).collect()
    }

    /// Keeps only the questions for which `keeps` returns `true`. `keeps` gets the instance number of the question's
    /// channel, and the sender for its answer.
    pub(super) fn retain(&mut self, keeps: impl Fn(u32, &Asker) -> bool) {
        self.sent.retain(|question| keeps(question.instance, &question.asker));
        self.early.retain(|question| keeps(question.instance, &question.asker));
        self.free_if_empty();
    }

    fn free_if_empty(&mut self) {
        if self.sent.is_empty() && self.early.is_empty() {
            *self = Self::default();
        }
    }
}

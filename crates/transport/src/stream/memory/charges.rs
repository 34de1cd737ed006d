//! Counts the memory of a long-poll session in the budgets of its server.
//!
//! Each session has its own copy of a broadcast. If the copies take much memory, messages are copied only for a poll
//! that waits for them, and large messages are copied for one poll at a time. Until then the messages stay in the
//! worker's store, where all sessions share them.

use std::sync::Arc;
use std::task::Waker;

use crate::budget::{Budget, Budgets, Claim};

/// A function that ends the long-poll session. Its argument is the name of the exceeded limit.
pub(crate) type EndSession = Arc<dyn Fn(&'static str) + Send + Sync>;

pub(super) struct SessionClaims {
    budgets: Budgets,
    end: EndSession,
    input: Option<Claim>,
    output: Option<Claim>,
    /// The size of the large message that the worker is copying to this session, once the budget has allowed the copy;
    /// otherwise 0.
    pub(super) copying_bytes: usize,
    /// The size of the messages that long polling has taken from the in-memory connection, and still keeps in memory.
    pub(super) kept_bytes: usize,
    /// Whether the worker's next write waits for memory in the budget.
    pub(super) is_waiting: bool,
    /// Whether the worker's next write waits until the client [asks for more messages](Self::is_needed).
    pub(super) is_held: bool,
    /// The client has a long-poll request open, which waits for messages.
    pub(super) is_polling: bool,
}

impl SessionClaims {
    pub(super) fn new(budgets: Budgets, end: EndSession) -> Self {
        let (is_waiting, is_held, is_polling) = (false, false, false);
        Self {
            budgets,
            end,
            input: None,
            output: None,
            copying_bytes: 0,
            kept_bytes: 0,
            is_waiting,
            is_held,
            is_polling,
        }
    }

    /// Counts the memory of the input that the worker has not read, and of the messages that wait for the client.
    pub(super) fn count(&mut self, unread_bytes: usize, waiting_bytes: usize) {
        let (budgets, end) = (&self.budgets, &self.end);
        Budget::count(&mut self.input, unread_bytes, || add_holder(&budgets.input, end, "input_budget"));
        let output_bytes = self.copying_bytes + waiting_bytes + self.kept_bytes;
        // `Budget::count` drops the `Claim` if little memory is in use. A session that waits for memory must keep its
        // `Claim`, or it would lose its place in the budget's queue.
        if output_bytes > Claim::UNCOUNTED_BYTES || !self.is_waiting {
            Budget::count(&mut self.output, output_bytes, || add_holder(&budgets.copies, end, "output_budget"));
        } else {
            self.output().set(0);
        }
    }

    /// Whether the client has received all its messages, and asks for more.
    pub(super) fn is_needed(&self, waiting_bytes: usize) -> bool {
        self.is_polling && waiting_bytes + self.kept_bytes == 0
    }

    /// Whether the worker must wait with writing `bytes` until the client polls for them, because the budget has no
    /// memory to spare. Without this wait, clients that have left would get memory before active clients, and a burst
    /// of small messages would fill the budget with copies that nobody reads yet. A control frame never waits, because
    /// a drain needs the client's answer to its Close.
    pub(super) fn holds_back(&mut self, bytes: usize, is_control: bool, waiting_bytes: usize) -> bool {
        let is_answered_now = self.is_polling && self.kept_bytes == 0 && !self.budgets.copies.is_short();
        self.is_held = self.copying_bytes == 0
            && !is_control
            && !is_answered_now
            && waiting_bytes + self.kept_bytes + bytes > Claim::UNCOUNTED_BYTES
            && !self.is_needed(waiting_bytes)
            && !self.budgets.copies.can_spare(bytes);
        if self.is_held && std::mem::take(&mut self.is_waiting) {
            self.output().stop_waiting();
        }
        self.is_held
    }

    /// Whether the budget allows the worker to write more of an incomplete message whose size is `bytes`. If not, the
    /// waker `worker` is called when memory is free.
    pub(super) fn admits(&mut self, bytes: usize, worker: &Waker) -> bool {
        let is_new = self.copying_bytes == 0;
        if is_new && bytes <= Claim::UNCOUNTED_BYTES {
            return true;
        }
        self.is_waiting = is_new && !self.output().may_grow(bytes, worker);
        if !self.is_waiting {
            self.copying_bytes = bytes;
        }
        !self.is_waiting
    }

    pub(super) fn output(&mut self) -> &mut Claim {
        self.output.get_or_insert_with(|| add_holder(&self.budgets.copies, &self.end, "output_budget"))
    }
}

fn add_holder(budget: &Arc<Budget>, end: &EndSession, limit: &'static str) -> Claim {
    let end = end.clone();
    budget.add_holder(move || end(limit))
}

impl std::fmt::Debug for SessionClaims {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Charges").field("input", &self.input).field("output", &self.output).finish_non_exhaustive()
    }
}

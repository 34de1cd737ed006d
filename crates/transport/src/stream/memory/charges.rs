//! Counts the memory of a long-poll session in the budgets of its server.
//!
//! A session keeps each message until its client has received it. It shares a large broadcast with all other receivers,
//! and copies the other messages. Both count in the output budget of its worker, which ends a slow session by the same
//! rule as a slow WebSocket.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::shared_message::SharedMessage;
use super::state::MemoryState;
use crate::budget::output::{Arrears, Charge, KeepsOutput, OutputLedger, StoredFrame};
use crate::budget::{InputBudget, InputCharge};
use crate::clock;

/// Progress within this time does not show that a client reads, because the kernel takes the first pieces at once.
const BUFFERING_TIME: Duration = Duration::from_millis(100);

/// A function that ends the long-poll session, and frees its messages. Its argument is the name of the exceeded limit.
pub(crate) type EndSession = Arc<dyn Fn(&'static str) + Send + Sync>;

pub(super) struct SessionCharges {
    input_budget: Arc<InputBudget>,
    end: EndSession,
    runtime: Handle,
    /// The charge for the input that the worker has not read. `None` while that input is small.
    input: Option<InputCharge>,
    /// The charge for the copies, and the session's key in the worker's ledger. `None` until a worker has the session.
    output: Option<(Charge, usize)>,
    pub(super) copied_bytes: usize,
    /// The frames of the kept messages, oldest first.
    frames: VecDeque<Weak<StoredFrame>>,
    /// Since when the session keeps messages, and when its client last read a piece of a response.
    behind_since: Instant,
    pub(super) progressed_at: Instant,
}

impl SessionCharges {
    pub(super) fn new(input_budget: Arc<InputBudget>, end: EndSession) -> Self {
        Self {
            input_budget,
            end,
            runtime: Handle::current(),
            input: None,
            output: None,
            copied_bytes: 0,
            frames: VecDeque::new(),
            behind_since: clock::now(),
            progressed_at: clock::now(),
        }
    }

    /// Registers the session in its worker's ledger, with a charge that is still empty.
    pub(super) fn attach(&mut self, ledger: &Arc<OutputLedger>, session: Weak<Mutex<MemoryState>>) {
        self.output = Some((ledger.charge(0), ledger.sessions.lock().insert(session)));
    }

    /// Charges the input that the worker has not read to the input budget, which has already admitted it as the body of
    /// a POST. If the budget later ends this charge, the session ends.
    pub(super) fn count_input(&mut self, bytes: usize) {
        if bytes <= InputCharge::UNCOUNTED_BYTES {
            self.input = None;
            return;
        }
        let charge = self.input.get_or_insert_with(|| {
            let end = self.end.clone();
            let runtime = self.runtime.clone();
            // End the session in a task, because the caller may hold a lock of the session.
            self.input_budget.add_holder(move || {
                let end = end.clone();
                runtime.spawn(async move { end("input_budget") });
            })
        });
        charge.set_admitted(bytes);
    }

    /// Records that the session keeps `message` for its client, and charges the copied part to the output budget.
    pub(super) fn keep(&mut self, message: &SharedMessage) {
        if self.copied_bytes == 0 && self.frames.is_empty() {
            self.behind_since = clock::now();
            self.progressed_at = self.behind_since;
        }
        if let Some(frame) = message.frame() {
            self.frames.push_back(Arc::downgrade(frame));
        }
        self.set_copied(self.copied_bytes + message.beginning().as_bytes().len());
    }

    /// Undoes [`keep`](Self::keep) for the oldest message.
    pub(super) fn release(&mut self, message: &SharedMessage) {
        if message.frame().is_some() {
            self.frames.pop_front();
        }
        self.set_copied(self.copied_bytes - message.beginning().as_bytes().len());
    }

    fn set_copied(&mut self, bytes: usize) {
        self.copied_bytes = bytes;
        if let Some((charge, _)) = &mut self.output {
            charge.set(bytes.saturating_sub(InputCharge::UNCOUNTED_BYTES));
        }
    }
}

impl KeepsOutput for Mutex<MemoryState> {
    fn arrears(&self, now: Instant) -> Option<Arrears> {
        let state = self.lock();
        let SessionCharges { output, frames, behind_since, progressed_at, .. } = state.charges.as_deref()?;
        let (charge, _) = output.as_ref()?;
        let bytes = charge.bytes();
        let has_read = *progressed_at > *behind_since + BUFFERING_TIME;
        let mut arrears =
            Arrears { silence: now.saturating_duration_since(*progressed_at), has_read, bytes, charged_bytes: bytes };
        for frame in frames.iter().filter_map(Weak::upgrade) {
            arrears.bytes += frame.bytes.len();
            // One of the references is `frame` itself.
            let receivers = (Arc::strong_count(&frame) - 1).max(1);
            arrears.charged_bytes += frame.charged_bytes(receivers);
        }
        (arrears.bytes > 0).then_some(arrears)
    }

    fn end_for_output(&self) {
        let end = self.lock().charges.as_ref().map(|charges| charges.end.clone());
        if let Some(end) = end {
            end("output_budget");
        }
    }
}

impl Drop for SessionCharges {
    fn drop(&mut self) {
        if let Some((charge, key)) = &self.output {
            charge.ledger.sessions.lock().remove(*key);
        }
    }
}

impl std::fmt::Debug for SessionCharges {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SessionCharges").field("copied_bytes", &self.copied_bytes).finish_non_exhaustive()
    }
}

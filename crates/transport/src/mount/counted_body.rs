//! Collects the body of a request, under the same rules of the input budget as a message of a WebSocket.
//!
//! Before a large body may grow, the budget must *admit* it, which reserves its memory. While memory is short, the body
//! waits for that. A sender that is too slow while others wait loses its reservation. `budget/arrival.rs` has the
//! rules.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use tokio::time::{Instant, timeout_at};

use crate::budget::{ArrivingMessage, InputBudget, InputCharge, MAX_WAIT, MessageProgress, MessageState};
use crate::mount::http_mount::BodyError;
use crate::observer::limits::note_limit;

pub(super) struct CountedBody {
    bytes: Vec<u8>,
    budget: Arc<InputBudget>,
    /// How many copies of the body the budget must have space for.
    copies: usize,
    /// The size of the whole body, if the request states it.
    announced_bytes: Option<usize>,
    max_bytes: usize,
    /// `None` while the body is too small to count.
    message: Option<ArrivingMessage>,
    checked_at: Instant,
}

impl CountedBody {
    pub(super) fn new(
        budget: Arc<InputBudget>,
        copies: usize,
        announced_bytes: Option<usize>,
        max_bytes: usize,
    ) -> Self {
        Self {
            bytes: Vec::new(),
            budget,
            copies,
            announced_bytes,
            max_bytes,
            message: None,
            checked_at: Instant::now(),
        }
    }

    /// Appends `data`, once the budget has admitted it.
    pub(super) async fn push(&mut self, data: &[u8]) -> Result<(), BodyError> {
        let needed = self.bytes.len() + data.len();
        if needed > self.max_bytes {
            return Err(BodyError::TooLarge(self.max_bytes));
        }
        let known = self.announced_bytes.filter(|bytes| *bytes >= needed);
        let progress = MessageProgress {
            buffer_bytes: self.bytes.capacity(),
            announced_bytes: known.unwrap_or(needed),
            max_bytes: known.unwrap_or(self.max_bytes),
        };
        if progress.announced_bytes > InputCharge::UNCOUNTED_BYTES {
            self.wait_for_admission(progress).await?;
        }
        if needed > self.bytes.capacity() {
            // Grow the buffer only as data arrives, so that a large `Content-Length` alone takes no memory.
            self.bytes.reserve_exact(needed.next_power_of_two().min(progress.max_bytes) - self.bytes.len());
        }
        self.bytes.extend_from_slice(data);
        Ok(())
    }

    /// Waits for `more` of the body, unless the budget refuses its sender as too slow.
    pub(super) async fn watch_pace<T>(&mut self, more: impl Future<Output = T>) -> Result<T, BodyError> {
        let mut more = pin!(more);
        let Some(message) = &mut self.message else { return Ok(more.await) };
        loop {
            if let Ok(more) = timeout_at(self.checked_at + ArrivingMessage::CHECK_INTERVAL, &mut more).await {
                return Ok(more);
            }
            self.checked_at = Instant::now();
            let is_paused = false;
            if message.check(self.bytes.len(), is_paused, MAX_WAIT) == MessageState::Refused {
                return Err(BodyError::Busy);
            }
        }
    }

    /// The complete body, which counts in the budget until it is dropped.
    pub(super) fn into_bytes(mut self) -> Bytes {
        if let Some(message) = &mut self.message {
            let is_compressed = false;
            message.complete(self.bytes.len(), is_compressed);
        }
        Bytes::from_owner(self)
    }

    async fn wait_for_admission(&mut self, progress: MessageProgress) -> Result<(), BodyError> {
        // The budget's callback can be empty, because the loop below waits for the decision with `decided`.
        let message =
            self.message.get_or_insert_with(|| ArrivingMessage::new(&self.budget.add_holder(|| ()), self.copies));
        if message.handle_progress(progress) == MessageState::Waiting {
            note_limit("input_wait", None);
        }
        while message.state() == MessageState::Waiting {
            if timeout_at(self.checked_at + ArrivingMessage::CHECK_INTERVAL, message.decided()).await.is_err() {
                let is_paused = true;
                message.check(self.bytes.len(), is_paused, MAX_WAIT);
            }
            self.checked_at = Instant::now();
        }
        if message.state() == MessageState::Refused { Err(BodyError::Busy) } else { Ok(()) }
    }
}

impl AsRef<[u8]> for CountedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

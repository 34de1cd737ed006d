//! The reservation for one message or body while it arrives: how large it is, how long the message may wait for it, and
//! how fast its sender must be to keep it.
//!
//! The input budget *admits* a message by reserving memory for it. While memory is short, a large message waits in a
//! queue, and may be refused in the end. The shared `InputLedger` decides this for all messages. The code that reads a
//! message owns an `ArrivingMessage`. It calls `handle_progress` as data arrives, `check` at regular intervals, and
//! `complete` at the end.

use std::time::Duration;

use super::input::InputCharge;
use super::ledger::{InputLedger, MAX_HOLD, SMALL_MESSAGE_BYTES};

/// How long a message may wait. A heartbeat may wait behind it, and clients give up on a heartbeat after 25 to 30 s.
pub(crate) const MAX_WAIT: Duration = Duration::from_secs(10);

/// While others wait, a sender must send a 32nd of its reservation in each period, or at least this many bytes, which
/// are 16 KB/s. The period is shorter than [`MAX_WAIT`], so that waiting messages get a silent sender's memory.
const PACE_PERIOD: Duration = Duration::from_secs(5);
const PACE_BYTES: usize = 80_000;
const PACE_DIVISOR: usize = 32;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum MessageState {
    #[default]
    Admitted,
    /// The server must read no more of the message for now.
    Waiting,
    /// The server must drop the message, and tell its sender to try again later.
    Refused,
    Complete,
}

/// How far a message has arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageProgress {
    pub(crate) buffer_bytes: usize,
    /// The message has at least this size.
    pub(crate) announced_bytes: usize,
    /// The message has at most this size. The two are equal if the size is known.
    pub(crate) max_bytes: usize,
}

/// Keeps the memory for a message, or its place in the queue, until this is dropped.
#[derive(Debug)]
pub(crate) struct ArrivingMessage {
    charge: InputCharge,
    /// How many copies of the complete message will exist at once.
    copies: usize,
    /// The size up to which the message may grow once it is admitted.
    reserved_bytes: usize,
    state: MessageState,
    /// The time since the wait or the current period has begun.
    elapsed: Duration,
    /// For how long the message has waited until a loop asks for it.
    unasked: Duration,
    /// How much had arrived at the beginning of the period.
    paced_bytes: usize,
    /// The ledger's `advances` at the last check, if the message may wait for as long as the queue moves.
    seen_advances: Option<u64>,
}

impl ArrivingMessage {
    /// The time between two calls of [`check`](Self::check).
    pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(500);

    pub(crate) fn new(holder: &InputCharge, copies: usize) -> Self {
        Self {
            charge: holder.sibling(),
            copies,
            reserved_bytes: 0,
            state: MessageState::Admitted,
            elapsed: Duration::ZERO,
            unasked: Duration::ZERO,
            paced_bytes: 0,
            seen_advances: None,
        }
    }

    /// Limits only the time in which no waiting message is admitted. That suits the client of a loop: all loops ask at
    /// once after a stall of the application, and their clients have no protocol for sending a message again.
    pub(crate) fn wait_while_queue_moves(&mut self) {
        self.seen_advances = Some(0);
    }

    pub(crate) fn state(&self) -> MessageState {
        self.state
    }

    /// The size up to which the message may grow without asking again. Zero once it is complete.
    pub(crate) fn reserved_bytes(&self) -> usize {
        if self.state == MessageState::Complete { 0 } else { self.reserved_bytes }
    }

    pub(crate) fn is_large(&self) -> bool {
        self.reserved_bytes > SMALL_MESSAGE_BYTES
    }

    /// Asks for memory if the message has outgrown its reservation, and fetches what the budget has decided.
    pub(crate) fn handle_progress(&mut self, progress: MessageProgress) -> MessageState {
        let MessageProgress { buffer_bytes, announced_bytes, max_bytes } = progress;
        let has_grown = announced_bytes > self.reserved_bytes;
        self.reserved_bytes = self.reserved_bytes.max(announced_bytes);
        let is_large = self.is_large();
        // A large buffer that has doubled for later fragments takes no memory for them yet.
        let used_buffer_bytes = if is_large { buffer_bytes / 2 } else { buffer_bytes };
        let bytes = self.memory_bytes(self.reserved_bytes).max(used_buffer_bytes);
        let held_bytes = buffer_bytes.min(bytes);
        let may_grow = announced_bytes < max_bytes;
        self.decide(|ledger, key| {
            if has_grown && is_large {
                ledger.reserve_large(key, held_bytes, bytes, may_grow);
            } else if has_grown {
                ledger.reserve_small(key, bytes);
            } else if ledger.accounts[key].state == MessageState::Admitted {
                ledger.count_message(key, bytes);
            }
        })
    }

    /// Counts a message that needs no admission, because it was admitted as the body of a request.
    pub(crate) fn count(&mut self, bytes: usize) -> MessageState {
        self.reserved_bytes = bytes;
        self.decide(|ledger, key| ledger.count_message(key, bytes))
    }

    /// Refuses the message if it has waited for `max_wait`, or if its sender is too slow while others wait. `is_paused`
    /// says that the server has not read all that the sender has sent.
    pub(crate) fn check(&mut self, received_bytes: usize, is_paused: bool, max_wait: Duration) -> MessageState {
        self.elapsed += Self::CHECK_INTERVAL;
        self.unasked = Duration::ZERO;
        if self.state == MessageState::Waiting {
            self.paced_bytes = received_bytes;
            self.check_wait(max_wait);
        } else {
            self.check_pace(received_bytes, is_paused);
        }
        self.state
    }

    /// Replaces [`check`](Self::check) while the message waits until a loop asks for it. If that takes [`MAX_HOLD`], the
    /// message loses its reservation to others that need the memory.
    pub(crate) fn check_unasked(&mut self) -> MessageState {
        self.elapsed = Duration::ZERO;
        self.unasked += Self::CHECK_INTERVAL;
        let is_overdue = self.reserved_bytes > 0 && self.unasked >= MAX_HOLD;
        self.decide(|ledger, key| {
            if is_overdue && ledger.is_in_the_way(key) {
                ledger.refuse(key);
            }
        })
    }

    /// Tries again to admit a waiting message. If its time is over, this is the last try.
    fn check_wait(&mut self, max_wait: Duration) {
        if let Some(seen_advances) = &mut self.seen_advances {
            let advances = self.charge.holder.with_ledger(|ledger, _| ledger.advances);
            if std::mem::replace(seen_advances, advances) != advances {
                self.elapsed = Duration::ZERO;
            }
        }
        let waited = self.elapsed;
        // While the queue moves, such a message gets its memory without another client losing its messages.
        let needs_stuck_memory = self.seen_advances.is_none() || waited >= PACE_PERIOD.min(max_wait / 2);
        self.decide(|ledger, key| {
            if needs_stuck_memory {
                ledger.end_stuck_holders();
            }
            // In a long queue, each message comes first just before its time is over. It then needs more time to
            // collect its memory, or only the smallest messages would get through.
            let max_wait = if ledger.is_next(key) { max_wait * 3 / 2 } else { max_wait };
            if waited >= max_wait { ledger.end_wait(key) } else { ledger.try_to_admit(key) }
        });
    }

    /// Starts a new period if the sender has sent enough. Refuses the message if a whole period has passed without
    /// that, and others need its memory.
    fn check_pace(&mut self, received_bytes: usize, is_paused: bool) {
        let expected_bytes = PACE_BYTES.min(self.reserved_bytes / PACE_DIVISOR);
        if is_paused || received_bytes >= self.paced_bytes + expected_bytes {
            self.paced_bytes = received_bytes;
            self.elapsed = Duration::ZERO;
        } else if self.elapsed >= PACE_PERIOD {
            self.decide(|ledger, key| {
                if ledger.is_in_the_way(key) {
                    ledger.refuse(key);
                }
            });
        }
    }

    /// Records that the message is complete, with `bytes` after decompression.
    pub(crate) fn complete(&mut self, bytes: usize, is_compressed: bool) -> MessageState {
        let is_inflated = is_compressed && bytes > self.reserved_bytes.max(SMALL_MESSAGE_BYTES);
        let bytes = self.memory_bytes(bytes);
        self.decide(|ledger, key| ledger.complete(key, bytes, is_inflated))
    }

    /// Waits until the budget has admitted or refused a waiting message. Cancel-safe.
    pub(crate) async fn decided(&mut self) {
        let holder = self.charge.holder.clone();
        let decided = holder.decided.notified();
        if self.fetch_state() == MessageState::Waiting {
            decided.await;
            self.fetch_state();
        }
    }

    /// Updates `state` from the ledger, where another thread may have admitted or refused the message.
    fn fetch_state(&mut self) -> MessageState {
        self.decide(|_, _| {})
    }

    fn memory_bytes(&self, bytes: usize) -> usize {
        // The upper bound keeps sums from overflowing if an application allows messages of any size.
        if self.is_large() { bytes.saturating_mul(self.copies).min(usize::MAX >> 4) } else { bytes }
    }

    /// Calls `change` unless the message is refused, and returns the new state.
    fn decide(&mut self, change: impl FnOnce(&mut InputLedger, usize)) -> MessageState {
        let state = self.charge.holder.with_ledger(|ledger, key| {
            if ledger.accounts[key].state != MessageState::Refused {
                change(ledger, key);
            }
            ledger.accounts[key].state
        });
        if std::mem::replace(&mut self.state, state) != state {
            self.elapsed = Duration::ZERO;
        }
        state
    }
}

impl Drop for ArrivingMessage {
    fn drop(&mut self) {
        self.charge.holder.with_ledger(InputLedger::forget_message);
    }
}

//! The queue of steps (forward, drop, close) that the fault rules have planned for one direction, in the order in which
//! they happen. Only Pings and Pongs overtake other steps, and only between two complete frames. The proxy stops
//! reading while the queue is too large, so every change of the queue must update its count `bytes`.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_websocket::CloseCode;

use crate::record::Origin;
use crate::recorder::{Decision, Held};

/// The rule `throttle` sends a message a few bytes at a time. This is the interval between two such writes.
const THROTTLE_INTERVAL: Duration = Duration::from_millis(50);

/// One action that the proxy performs in one direction of a connection, as a result of the fault rules.
pub(crate) enum FaultStep {
    /// Forward these bytes.
    Pass(Vec<u8>, Origin),
    /// Drop these bytes.
    Drop(Vec<u8>),
    /// Close both sides.
    Close(CloseCode, String),
    /// End both connections without a Close.
    Cut,
    /// Read nothing more from the sender.
    Stall,
}

impl FaultStep {
    /// The memory of the queued step in bytes: its content plus a fixed overhead.
    const fn bytes(&self) -> usize {
        size_of::<QueuedStep>()
            + match self {
                Self::Pass(bytes, _) | Self::Drop(bytes) => bytes.len(),
                Self::Close(..) | Self::Cut | Self::Stall => 0,
            }
    }
}

/// A [`FaultStep`] in the queue. The proxy performs it when the time `due` has come and all earlier steps are done.
pub(super) struct QueuedStep {
    pub(super) step: FaultStep,
    pub(super) due: Instant,
    /// The rate for throttled messages.
    pub(super) bytes_per_second: Option<usize>,
    /// Whether the next message overtakes this one.
    pub(super) is_reordered: bool,
    /// The message, if the rule `hold` keeps it until the user decides about it.
    pub(super) held: Option<Held>,
}

impl QueuedStep {
    pub(super) const fn new(step: FaultStep, due: Instant) -> Self {
        Self { step, due, bytes_per_second: None, is_reordered: false, held: None }
    }
}

/// The [`FaultStep`]s (forward, drop, close) that wait in one direction of a connection, in the order in which the
/// proxy performs them.
#[derive(Default)]
pub(super) struct StepQueue {
    steps: VecDeque<QueuedStep>,
    /// Pings and Pongs, which overtake delayed steps.
    control: VecDeque<QueuedStep>,
    bytes: usize,
    /// Whether the queue has a message that the rule `reorder` delays until the next message has overtaken it. While
    /// this is false, `reordered` need not search the queue.
    has_reordered: bool,
    /// The earliest time at which the rate of the rule `throttle` allows more bytes to be sent.
    free_at: Option<Instant>,
    /// Whether the set of messages that the rule `hold` keeps has changed since the last call of `take_held`.
    has_changed: bool,
}

/// How much of the first step the rule `throttle` lets the proxy perform now.
enum Allowance {
    Nothing,
    /// The first bytes, which were removed from the queued step.
    Piece(FaultStep),
    Everything,
}

impl StepQueue {
    /// Adds `queued` at the end of the queue.
    pub(super) fn push(&mut self, queued: QueuedStep) {
        self.has_reordered |= queued.is_reordered;
        self.bytes += queued.step.bytes();
        self.has_changed |= queued.held.is_some();
        self.steps.push_back(queued);
    }

    /// Appends a message. If the rule `reorder` is delaying an earlier message, inserts the new message before that one
    /// instead.
    pub(super) fn push_message(&mut self, queued: QueuedStep) {
        let Some(at) = self.reordered() else { return self.push(queued) };
        self.release_reordered(queued.due);
        self.has_reordered |= queued.is_reordered;
        self.bytes += queued.step.bytes();
        self.has_changed |= queued.held.is_some();
        self.steps.insert(at, queued);
    }

    /// The index of the message that the rule `reorder` delays until the next message has overtaken it.
    pub(super) fn reordered(&self) -> Option<usize> {
        if !self.has_reordered {
            return None;
        }
        self.steps.iter().rposition(|queued| queued.is_reordered)
    }

    /// If the rule `reorder` is delaying a message, stops waiting for a later message to overtake it, and schedules it
    /// for `due`.
    pub(super) fn release_reordered(&mut self, due: Instant) {
        if let Some(at) = self.reordered() {
            let queued = &mut self.steps[at];
            queued.is_reordered = false;
            queued.due = due;
            self.has_reordered = false;
        }
    }

    /// Queues a Ping or Pong. It overtakes the queued messages if any of them is delayed or throttled, and otherwise
    /// keeps its place behind them.
    pub(super) fn push_control(&mut self, queued: QueuedStep, now: Instant) {
        let is_held_back = self.steps.iter().any(|waiting| waiting.due > now || waiting.bytes_per_second.is_some());
        if is_held_back || queued.due > now {
            self.bytes += queued.step.bytes();
            self.control.push_back(queued);
        } else {
            self.push(queued);
        }
    }

    /// Takes the next [`FaultStep`], if its time has come. `is_between` means that the bytes forwarded so far end with
    /// a complete frame, so a Ping or Pong may be sent now.
    pub(super) fn take(&mut self, now: Instant, is_between: bool) -> Option<FaultStep> {
        if is_between && let Some(queued) = self.control.pop_front_if(|queued| queued.due <= now) {
            let step = queued.step;
            self.bytes -= step.bytes();
            return Some(step);
        }
        if self.steps.front()?.due > now {
            return None;
        }
        match self.throttle_first(now) {
            Allowance::Nothing => return None,
            Allowance::Piece(piece) => return Some(piece),
            Allowance::Everything => {}
        }

        let queued = self.steps.pop_front()?;
        if queued.is_reordered {
            self.has_reordered = false;
        }
        self.has_changed |= queued.held.is_some();
        self.bytes -= queued.step.bytes();
        Some(queued.step)
    }

    /// Applies the rule `throttle` to the first step. Whatever the rate does not allow yet stays in the queue, with a
    /// later time.
    fn throttle_first(&mut self, now: Instant) -> Allowance {
        let Some(queued) = self.steps.front_mut() else { return Allowance::Nothing };
        let Some(bytes_per_second) = queued.bytes_per_second else { return Allowance::Everything };
        let FaultStep::Pass(bytes, origin) = &mut queued.step else { return Allowance::Everything };
        if let Some(free_at) = self.free_at
            && free_at > now
        {
            queued.due = free_at;
            return Allowance::Nothing;
        }

        // Send the bytes that the rate allows in one interval, but at least one.
        let allowed = bytes_per_second as u128 * THROTTLE_INTERVAL.as_millis() / 1000;
        let count = allowed.clamp(1, bytes.len().max(1) as u128) as usize;
        let free_at = now + Duration::from_secs_f64(count as f64 / bytes_per_second as f64);
        self.free_at = Some(free_at);
        if count >= bytes.len() {
            return Allowance::Everything;
        }

        let rest = bytes.split_off(count);
        let piece = std::mem::replace(bytes, rest);
        queued.due = free_at;
        self.bytes -= count;
        Allowance::Piece(FaultStep::Pass(piece, *origin))
    }

    /// The earliest time at which `take` may return a [`FaultStep`]. That time may have passed already.
    pub(super) fn due(&self, is_between: bool) -> Option<Instant> {
        let control = if is_between { self.control.front() } else { None };
        [self.steps.front(), control].into_iter().flatten().map(|queued| queued.due).min()
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.control.is_empty()
    }

    /// The messages that the rule `hold` keeps for the user's decision. `None` if they are the same as at the last
    /// call.
    pub(super) fn take_held(&mut self) -> Option<Vec<Held>> {
        let has_changed = std::mem::take(&mut self.has_changed);
        has_changed.then(|| self.steps.iter().filter_map(|queued| queued.held.clone()).collect())
    }

    /// Applies the user's decision to the held message `id`. `encode` writes the frame if the decision replaces the
    /// payload.
    pub(super) fn decide(
        &mut self,
        now: Instant,
        id: u64,
        decision: Decision,
        encode: impl FnOnce(&Held, Vec<u8>) -> Vec<u8>,
    ) {
        let has_id = |queued: &&mut QueuedStep| queued.held.as_ref().is_some_and(|held| held.id == id);
        let Some(queued) = self.steps.iter_mut().find(has_id) else { return };
        let Some(held) = queued.held.take() else { return };
        queued.due = now;
        self.has_changed = true;
        self.bytes -= queued.step.bytes();
        match (decision, &mut queued.step) {
            (Decision::Pass, _) => {}
            (Decision::Replace(payload), step) => *step = FaultStep::Pass(encode(&held, payload), Origin::Edited),
            (Decision::Drop, FaultStep::Pass(bytes, _)) => queued.step = FaultStep::Drop(std::mem::take(bytes)),
            (Decision::Drop, FaultStep::Drop(_) | FaultStep::Close(..) | FaultStep::Cut | FaultStep::Stall) => {}
        }
        self.bytes += queued.step.bytes();
    }
}

//! Decides which [control messages](ControlMessage) this node appends to the shared log, and how long the node waits
//! for checkpoints of other nodes. Control messages are messages between nodes: checkpoints, announcements of
//! histories, and reports of gaps.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use wingbeat_base::warn_throttled;
use wingbeat_phoenix::Topic;

use super::Feed;
use crate::history::moment::Moment;
use crate::history::shared_log::checkpoints::WritePermit;
use crate::history::shared_log::control::{ControlMessage, PART_OVERHEAD};
use crate::history::shared_log::entry::LogMessage;
use crate::history::state::HistoryId;

/// The largest entry with a part of a checkpoint or with revocations that are written back, in bytes. Each takes a
/// round trip, and messages of this node wait for one such entry at a time.
const MAX_PART_BYTES: usize = 512 << 10;

/// How often a node checks whether it must append a message for other nodes. `BUSY_INTERVAL` applies while a checkpoint
/// or a report of bypassed broadcasts is pending, and `IDLE_INTERVAL` otherwise.
const BUSY_INTERVAL: Duration = Duration::from_millis(50);
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

impl Feed {
    /// Whether the node can answer clients: it has the checkpoints that it needs, or waits for them no longer.
    pub(crate) fn is_settled(&self) -> bool {
        self.is_settled.load(Ordering::Acquire)
    }

    /// Checks whether the node still waits for a checkpoint, and returns when to call again. While the node [delivers
    /// new messages](crate::history::SharedLogReader::is_live), call this after each read and at the returned time.
    /// Then call [`poll_control`](Self::poll_control).
    pub(crate) fn handle_time(&self, now: Instant) -> Instant {
        let state = self.state();
        let since = *self.live_since.get_or_init(|| now);
        if !self.is_settled() && !state.checkpoints.awaits_checkpoint(since, now) {
            self.is_settled.store(true, Ordering::Release);
        }
        let is_idle = self.is_settled() && !state.checkpoints.is_busy(now) && self.strays.lock().is_empty();
        now + if is_idle { IDLE_INTERVAL } else { BUSY_INTERVAL }
    }

    /// The messages of the next entry for other nodes, if one is due: a control message, or revocations that the log
    /// has lost. Entries of the log may have up to `max_entry_bytes`. Checkpoints and revocations are split at
    /// `batch_bytes`.
    pub(crate) fn poll_control(
        &self,
        permit: WritePermit,
        max_entry_bytes: usize,
        batch_bytes: usize,
        now: Moment,
        mut random: impl FnMut() -> u64,
    ) -> Option<Vec<LogMessage>> {
        let mut state = self.state();
        let contents = state.contents(now);
        let part_bytes = batch_bytes.min(MAX_PART_BYTES);
        if let Some(revocations) = state.revocations() {
            let lost = revocations.take_due(part_bytes, now, &mut random);
            if !lost.is_empty() {
                return Some(lost);
            }
        }

        // The checkpoint is urgent if broadcasts are held back, or if the node shuts down.
        let is_urgent = permit < WritePermit::Broadcasts || self.is_ending.load(Ordering::Relaxed);
        // Without a time, `poll_part` applies no rate limit.
        let paced_at = if is_urgent { None } else { Some(now.instant) };
        let may_continue = permit >= WritePermit::Checkpoints;
        // Do not ask to write a checkpoint while this node still waits for one. Its own checkpoint would lack
        // messages, and would delay the checkpoint that it waits for.
        let may_bid = may_continue && self.is_settled();

        // Take the first control message that is due, in this order.
        let mut strays = self.strays.lock();
        let mut control = strays.poll_control(now.instant, &mut random);
        if control.is_none() {
            control = state.checkpoints.poll_histories(now.instant);
        }
        if control.is_none() && may_continue {
            control = state.poll_part(part_bytes.saturating_sub(PART_OVERHEAD), paced_at);
        }
        if control.is_none() && may_bid {
            control = state.checkpoints.poll_bid(&contents, now.instant, &mut random);
        }
        let control = control?;
        drop(strays);
        drop(state);
        encode(&control, max_entry_bytes, now, random())
    }

    /// The announcement of this node's histories, as the first entry of an empty log; `None` if the node has no
    /// histories.
    pub(crate) fn first_control(&self, max_entry_bytes: usize, now: Moment, random: u64) -> Option<Vec<LogMessage>> {
        let control = self.state().checkpoints.announcement()?;
        encode(&control, max_entry_bytes, now, random)
    }

    /// The node shuts down, so it writes the rest of its checkpoint without pauses.
    pub(in crate::history) fn handle_ending(&self) {
        self.is_ending.store(true, Ordering::Relaxed);
    }

    /// Whether this node has begun a checkpoint that is not complete yet, or still has to write what the log has lost,
    /// or to report broadcasts that bypassed the log.
    pub(in crate::history) fn is_writing(&self, now: Moment) -> bool {
        let mut state = self.state();
        let contents = state.contents(now);
        let is_writing = state.checkpoints.is_writing(&contents, now.instant)
            || state.revocations().is_some_and(|it| it.is_writing());
        (is_writing && self.is_settled()) || !self.strays.lock().is_empty()
    }

    /// Records that a broadcast with this topic and event has bypassed the log, although `history` should keep it. Call
    /// this before the node delivers the broadcast. `None` means that any broadcast of the history may have bypassed
    /// the log.
    pub(crate) fn handle_stray(&self, history: HistoryId, broadcast: Option<(&Topic, &str)>) {
        self.strays.lock().add(broadcast, self.patterns.text(history));
    }

    /// Records that broadcasts of `history` may have bypassed the log while this node could not receive them. Its
    /// connected clients then get a gap, too.
    pub(crate) fn handle_missed_strays(&self, history: HistoryId) {
        self.strays.lock().add_missed(self.patterns.text(history));
    }

    /// Whether a broadcast to `topic` has bypassed the log, and the history has not recorded the resulting gap yet.
    pub(in crate::history) fn has_stray(&self, history: HistoryId, topic: &str) -> bool {
        self.strays.lock().contains(topic, self.patterns.text(history))
    }
}

/// Encodes a control message as the only message of an entry. `None` if it is too large for the broker.
fn encode(control: &ControlMessage, max_entry_bytes: usize, now: Moment, random: u64) -> Option<Vec<LogMessage>> {
    let message = control.encode(random, now.wall);
    let bytes = message.len();
    if bytes > max_entry_bytes {
        warn_throttled!(
            bytes,
            max_entry_bytes,
            "a control message for other nodes is too large for the broker's shared log"
        );
        return None;
    }
    Some(vec![message])
}

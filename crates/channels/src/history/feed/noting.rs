//! The [notes](Note) that this node has to append to the shared log, and how long it waits for those of other nodes.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use wingbeat_base::warn_throttled;
use wingbeat_phoenix::Topic;

use super::Feed;
use crate::history::entry::Message;
use crate::history::log::LogLimits;
use crate::history::moment::Moment;
use crate::history::note::{Note, PART_OVERHEAD};
use crate::history::state::HistoryId;

/// The largest entry with a part of a checkpoint, in bytes. Messages of this node wait for one such entry at a time.
const MAX_PART_BYTES: usize = 512 << 10;

/// How often a node looks for notes that are due: while it waits for something, and otherwise.
const BUSY_INTERVAL: Duration = Duration::from_millis(50);
const IDLE_INTERVAL: Duration = Duration::from_secs(10);

impl Feed {
    /// How much the shared log must keep for this node and for all that it has read of.
    pub(crate) fn log_limits(&self, now: Instant) -> LogLimits {
        self.state().carrier.limits(now)
    }

    /// Whether the node can answer clients: it has the checkpoints that it needs, or waits for them no longer.
    pub(crate) fn is_settled(&self) -> bool {
        self.is_settled.load(Ordering::Acquire)
    }

    /// Call this while the node [is live](crate::history::Reader::is_live): after each read, and at the returned time.
    /// Then call [`poll_note`](Self::poll_note).
    pub(crate) fn handle_time(&self, now: Instant) -> Instant {
        let (state, since) = (self.state(), *self.live_since.get_or_init(|| now));
        if !self.is_settled() && !state.carrier.awaits_checkpoint(since, now) {
            self.is_settled.store(true, Ordering::Release);
        }
        let is_idle = self.is_settled() && !state.carrier.is_busy(now) && self.strays.lock().is_empty();
        now + if is_idle { IDLE_INTERVAL } else { BUSY_INTERVAL }
    }

    /// The next note to append, for a log whose entries may have `max_entry_bytes`.
    pub(crate) fn poll_note(
        &self,
        max_entry_bytes: usize,
        now: Moment,
        mut random: impl FnMut() -> u64,
    ) -> Option<Message> {
        let mut state = self.state();
        let (seen, part_bytes) = (state.last().place.offset, max_entry_bytes.min(MAX_PART_BYTES));
        let paced_at = (!self.is_ending.load(Ordering::Relaxed)).then_some(now.instant);
        let note = (self.strays.lock().poll_note(now.instant, &mut random))
            .or_else(|| state.carrier.poll_histories(now.instant))
            .or_else(|| state.poll_part(part_bytes.saturating_sub(PART_OVERHEAD), paced_at))
            // Before that, this node's checkpoint would lack messages, and delay the one that it waits for.
            .or_else(|| self.is_settled().then(|| state.carrier.poll_claim(seen, now.instant, &mut random))?)?;
        drop(state);
        encode(&note, max_entry_bytes, now, random())
    }

    /// A note for the first entry of an empty log; `None` if the node has no histories.
    pub(crate) fn first_note(&self, max_entry_bytes: usize, now: Moment, random: u64) -> Option<Message> {
        let note = self.state().carrier.histories_note()?;
        encode(&note, max_entry_bytes, now, random)
    }

    /// The node shuts down, so it writes the rest of its checkpoint without pauses.
    pub(crate) fn handle_ending(&self) {
        self.is_ending.store(true, Ordering::Relaxed);
    }

    /// Whether this node has begun a checkpoint that is not complete yet, or has broadcasts to report.
    pub(crate) fn is_writing(&self, now: Instant) -> bool {
        self.state().carrier.is_writing(now) || !self.strays.lock().is_empty()
    }

    /// A broadcast with this topic and event has bypassed the log, although `history` should keep it. Call this before
    /// the node delivers it. With `None`, any broadcast may have done so.
    pub(crate) fn handle_stray(&self, history: HistoryId, broadcast: Option<(&Topic, &str)>) {
        self.strays.lock().add(broadcast, self.patterns.text(history));
    }

    /// This node may not even have got such broadcasts, so its connected clients get a gap, too.
    pub(crate) fn handle_missed_strays(&self, history: HistoryId) {
        self.strays.lock().add_missed(self.patterns.text(history));
    }

    /// Whether `topic` has had such a broadcast, and the memory does not show that yet.
    pub(in crate::history) fn has_stray(&self, history: HistoryId, topic: &str) -> bool {
        self.strays.lock().contains(topic, self.patterns.text(history))
    }
}

/// `None` if the broker would refuse the note, which would hold up the messages behind it.
fn encode(note: &Note, max_entry_bytes: usize, now: Moment, random: u64) -> Option<Message> {
    let message = note.encode(random, now.wall);
    let bytes = message.len();
    if bytes > max_entry_bytes {
        warn_throttled!(bytes, max_entry_bytes, "a note for other nodes is too large for the broker's shared log");
        return None;
    }
    Some(message)
}

//! Writes checkpoints of the histories into the shared log, and reads them, so that a node that starts later gives
//! clients the same messages as the running nodes do. This folder does no IO.
//!
//! A node drops messages by topic, but a broker drops the oldest entries of the whole log. So a busy topic pushes the
//! messages of quiet topics out of the log. Before that happens, one node appends a *checkpoint* of the history, as
//! Raft writes a snapshot before it compacts its log. A new node takes from the checkpoint what lies before the log's
//! oldest entry.
//!
//! ```text
//!  dropped by the broker │ messages │ claim │ part │ messages │ part │ messages ... one window ... │ claim │ part
//! ```
//!
//! The alternative would be a capped list for each topic in the broker. But each broker would need its own code for
//! that, and on NATS a message could not enter the log and its list in one step. Checkpoints need only what every log
//! offers.
//!
//! A checkpoint is due after a certain amount of new messages (one [window](LogNeeds::window)), or when a new node
//! announces that it lacks messages that this node has. Only one checkpoint is written at a time. A node that finds a
//! checkpoint due appends a *claim*. The claim wins only if the log has no other winning claim, and no part of a
//! checkpoint, after the last entry that the claiming node had read. All nodes read the same log, so they agree on the
//! winner without a lock or a leader. If the winner stops, another node claims after [`STALL`].

mod format;
mod loader;
mod needs;
mod writer;

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use wingbeat_base::warn_throttled;

use self::loader::CheckpointLoader;
use self::needs::LogNeeds;
use self::writer::CheckpointWriter;
use super::log::{LogLimits, max_quiet};
use super::memory::HistoryMemory;
use super::moment::Moment;
use super::note::{CheckpointPart, HeldHistory, Note};
use super::runs::MarkRuns;
use super::summary::HistorySummary;
use crate::delivery::LogPlace;

/// The fewest bytes of messages between two regular checkpoints of a history, outside tests. A single log entry can
/// have 1 MiB.
pub(crate) const MIN_WINDOW: u64 = 2 << 20;

/// What a broker stores for an entry beside its bytes. NATS counts this towards the limit of the log.
pub(super) const ENTRY_OVERHEAD: usize = 192;

/// How long nodes wait for the next part of a checkpoint before another node takes over. This is enough for the slowest
/// link to the broker that the outbox allows for.
const STALL: Duration = Duration::from_secs(15);

/// How long a new node that lacks messages waits for another node to begin a checkpoint.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest time for which a new node waits for checkpoints.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// The rate at which a node writes a checkpoint. The rate is limited, because the messages of nodes with slow links
/// wait behind the checkpoint's parts. It is higher for a history whose checkpoint would take longer than
/// [`MAX_SPREAD`].
const BYTES_PER_SECOND: u64 = 8 << 20;
const MAX_SPREAD: Duration = Duration::from_secs(8);

/// Decides when this node writes a checkpoint, and loads the checkpoints of other nodes; see the [module](self).
#[derive(Debug)]
pub(super) struct CheckpointKeeper {
    /// The checkpoint state of each history, in the order of `LogState::memories`.
    histories: Box<[CheckpointedHistory]>,
    needs: LogNeeds,
    /// The bytes of all log entries that the node has read since the first [`Note`] (a message between nodes), without
    /// the checkpoints.
    written: u64,
    /// Whether the log has a [`Note`] (a message between nodes). If not, only an older release has written the log.
    /// That release keeps the log short, so a checkpoint would push out messages that its nodes need after a rollback.
    has_read_note: bool,
    /// The checkpoint that is being written.
    current: Option<Checkpoint>,
    /// The offset of the newest log entry that holds a part of a checkpoint, or with which a node has won the right to
    /// write one.
    last_part: u64,
    /// Until this time, a checkpoint counts as being written, and no node asks to write the next one.
    busy_until: Option<Instant>,
    /// This node's request to write a checkpoint (a `Note::Claim`), until the node reads it back from the log. Holds
    /// the request's id, the index of the history, and the time at which the node stops waiting.
    claim: Option<(u64, usize, Instant)>,
    /// When [`poll_histories`](Self::poll_histories) was first called. Only that first call asks the other nodes for
    /// checkpoints, if this node lacks messages.
    asked_at: Option<Instant>,
    /// When the node last read a part of a checkpoint, or the entry with which a node has won the right to write one.
    heard_at: Option<Instant>,
}

/// The state of the checkpoints for one history of this node.
#[derive(Debug)]
struct CheckpointedHistory {
    own: HeldHistory,
    /// The quality of the checkpoint from which the node has loaded its older messages; `None` if it has loaded none.
    loaded: Option<Rank>,
    /// Where the newest checkpoint began that contains all of this node's messages of the history: the offset in the
    /// log, and the value of `CheckpointKeeper::written` there.
    covered_at: (u64, u64),
    /// Another node has announced that it lacks messages up to this offset, and this node has some of them. A
    /// checkpoint is due unless one has begun after this offset.
    wanted_after: u64,
    /// When to announce the history in the log again; `None` means at once.
    named_until: Option<Instant>,
}

/// The quality of a checkpoint. Higher limits of the history are better, up to this node's own limits. With equal
/// limits, the checkpoint that lacks fewer old messages is better.
type Rank = ([u64; 3], Reverse<u64>);

#[derive(Debug)]
struct Checkpoint {
    id: u64,
    of: HeldHistory,
    /// Where the checkpoint began: the offset of the log entry with which a node has won the right to write it, and the
    /// value of `CheckpointKeeper::written` there.
    claimed_at: (u64, u64),
    /// When this node read the log entry with which a node has won the right to write this checkpoint.
    began_at: Instant,
    /// The number of parts that the node has read.
    parts: u32,
    /// The index and the loader of each history of this node that this checkpoint would improve.
    loaders: Vec<(usize, CheckpointLoader)>,
    /// The index of the history and its writer; set only on the node that writes the checkpoint.
    writer: Option<(usize, CheckpointWriter)>,
}

/// Where in the log, and when, the node reads a message.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadContext {
    pub(super) place: LogPlace,
    /// The age of the message. It is zero unless the node is still reading the old entries of the log.
    pub(super) age: Duration,
    pub(super) now: Moment,
}

impl CheckpointKeeper {
    /// Creates the state for a node that reads the log from the entry after the offset `start`.
    pub(super) fn new(histories: &[HistorySummary], start: u64, min_window: u64) -> Self {
        let carried = |history: &HistorySummary| CheckpointedHistory {
            own: HeldHistory { history: history.clone(), lacks: start },
            loaded: None,
            covered_at: (0, 0),
            wanted_after: 0,
            named_until: None,
        };
        Self {
            histories: histories.iter().map(carried).collect(),
            needs: LogNeeds::new(histories, min_window),
            written: 0,
            has_read_note: false,
            current: None,
            last_part: 0,
            busy_until: None,
            claim: None,
            asked_at: None,
            heard_at: None,
        }
    }

    /// How much the log must keep for all nodes.
    pub(super) fn limits(&mut self, now: Instant) -> LogLimits {
        self.needs.expire(now);
        self.needs.limits()
    }

    /// Counts bytes that the node has read from the log and that belong to no checkpoint. Enough of them make the next
    /// checkpoint due.
    pub(super) fn count(&mut self, bytes: usize) {
        if self.has_read_note {
            self.written += bytes as u64;
        }
    }

    /// Call this with the age of each message in the log. If a history keeps messages for less than `age`, this node
    /// needs no checkpoint of it: all messages that the log has dropped are even older, and have expired.
    pub(super) fn handle_age(&mut self, age: Duration) {
        for CheckpointedHistory { own, .. } in self.histories.iter_mut().filter(|it| age > it.own.history.max_age()) {
            own.lacks = 0;
        }
    }

    /// Whether a new node should wait for a checkpoint before it answers clients. `since` is when the node finished
    /// reading the old entries of the log.
    pub(super) fn awaits_checkpoint(&self, since: Instant, now: Instant) -> bool {
        // Wait beyond `busy_until`: if the node that writes a checkpoint stops, another node takes over only then.
        let may_come = now < self.heard_at.max(self.busy_until).map_or(since, |at| at.max(since)) + ANSWER_TIMEOUT;
        self.histories.iter().any(CheckpointedHistory::is_lacking) && may_come && now < since + MAX_WAIT
    }

    /// Whether any node is writing a checkpoint, or this node has asked to write one.
    pub(super) fn is_busy(&self, now: Instant) -> bool {
        self.busy_until.max(self.claim.map(|(.., until)| until)).is_some_and(|until| now < until)
    }

    /// Whether this node is writing a checkpoint, or has asked to write one.
    pub(super) fn is_writing(&self, now: Instant) -> bool {
        self.is_busy(now) && (self.claim.is_some() || self.current.as_ref().is_some_and(|it| it.writer.is_some()))
    }

    /// The message that announces this node's histories to the other nodes; `None` if the node has no histories.
    pub(super) fn histories_note(&self) -> Option<Note> {
        (!self.histories.is_empty()).then(|| Note::Histories(self.histories.iter().map(|it| it.own.clone()).collect()))
    }

    /// Returns the [announcement of this node's histories](Self::histories_note) if it is due: the last one in the log
    /// is getting old, or this node is new and lacks messages.
    pub(super) fn poll_histories(&mut self, now: Instant) -> Option<Note> {
        let asks = self.asked_at.is_none() && self.histories.iter().any(CheckpointedHistory::is_lacking);
        self.asked_at.get_or_insert(now);
        if !asks && self.histories.iter().all(|it| it.named_until.is_some_and(|until| now < until)) {
            return None;
        }
        self.histories.iter_mut().for_each(|it| it.handle_named(Duration::ZERO, now));
        self.histories_note()
    }

    /// Returns the next part of this node's checkpoint, with up to `max_bytes`, if the rate limit allows it at `now`.
    /// If `now` is `None`, there is no rate limit.
    pub(super) fn poll_part(
        &mut self,
        memories: &[HistoryMemory],
        runs: &MarkRuns,
        max_bytes: usize,
        now: Option<Instant>,
    ) -> Option<Note> {
        let Checkpoint { of, claimed_at: (_, written), began_at, writer, .. } = self.current.as_mut()?;
        let (index, writer) = writer.as_mut()?;
        let rate = BYTES_PER_SECOND.max(of.history.max_bytes / MAX_SPREAD.as_secs());
        let by_time = now.map_or(u64::MAX, |now| (now.duration_since(*began_at).as_secs_f64() * rate as f64) as u64);
        // Exceed the rate limit if needed to write twice as fast as new messages arrive. The checkpoint must be
        // complete before the next one is due.
        if writer.taken_bytes() > by_time.max(2 * (self.written - *written)) {
            return None;
        }
        writer.take_part(&memories[*index], runs, max_bytes).map(Note::Part)
    }

    /// If a checkpoint is due, returns the message with which this node asks to write it. The node has read the log up
    /// to the offset `seen`.
    pub(super) fn poll_claim(&mut self, seen: u64, now: Instant, random: impl FnOnce() -> u64) -> Option<Note> {
        if self.is_busy(now) {
            return None;
        }
        // Drop a checkpoint whose writer has stopped, because its loaders hold memory.
        self.current = None;
        let is_due = |CheckpointedHistory { covered_at: (offset, written), wanted_after, .. }: &CheckpointedHistory| {
            self.written - written >= self.needs.window() || *wanted_after >= (*offset).max(1)
        };
        let due = self.histories.iter().enumerate().filter(|(_, history)| is_due(history));
        let (index, history) = due.min_by_key(|(_, history)| history.covered_at)?;
        let id = random();
        self.claim = Some((id, index, now + STALL));
        Some(Note::Claim { id, seen, of: history.own.clone() })
    }

    pub(super) fn handle_histories(&mut self, holdings: &[HeldHistory], ReadContext { place, age, now }: ReadContext) {
        self.has_read_note = true;
        for HeldHistory { history: other, lacks } in holdings {
            self.needs.add(other, age, now.instant);
            for history in &mut self.histories {
                if history.own.history == *other {
                    history.handle_named(age, now.instant);
                }
                // The other node lacks messages up to the offset `lacks`. Ignore that unless the offset is before this
                // entry. Otherwise the announcement has waited to be appended while the log was replaced, and no
                // checkpoint would ever cover that offset of the former log.
                if history.own.history.includes(other) && history.own.lacks < *lacks && *lacks < place.offset {
                    history.wanted_after = history.wanted_after.max(*lacks);
                }
            }
        }
    }

    pub(super) fn handle_claim(
        &mut self,
        id: u64,
        seen: u64,
        of: HeldHistory,
        memories: &[HistoryMemory],
        reading: ReadContext,
    ) {
        self.has_read_note = true;
        self.needs.add(&of.history, reading.age, reading.now.instant);
        let own = self.claim.take_if(|(own, ..)| *own == id);
        if !(self.last_part..reading.place.offset).contains(&seen) {
            return;
        }
        self.handle_progress(reading);
        let writer = own.map(|(_, index, _)| (index, CheckpointWriter::new(id, reading.place, of.history.max_bytes)));
        let gains = |index: &usize| {
            let (CheckpointedHistory { own, loaded, .. }, start) =
                (&self.histories[*index], memories[*index].start().offset);
            let is_better = (own.lacks > 0 || loaded.is_some()) && Some(rank(&of, &own.history)) > *loaded;
            is_better && of.history.includes(&own.history) && of.lacks < start
        };
        let loaders = (0..memories.len()).filter(|index| writer.is_none() && gains(index));
        let loaders = loaders.map(|index| (index, CheckpointLoader::new(&memories[index]))).collect();
        let claimed_at = (reading.place.offset, self.written);
        self.current =
            Some(Checkpoint { id, of, claimed_at, began_at: reading.now.instant, parts: 0, loaders, writer });
    }

    pub(super) fn handle_part(
        &mut self,
        part: &CheckpointPart,
        memories: &mut [HistoryMemory],
        runs: &mut MarkRuns,
        reading: ReadContext,
    ) {
        self.handle_progress(reading);
        let Some(mut checkpoint) = self.current.take_if(|current| current.id == part.id) else {
            // The checkpoint of this part began before the first entry that this node has read, or a later checkpoint
            // has replaced it.
            self.busy_until.take_if(|_| part.is_last && self.current.is_none());
            return;
        };
        if part.number != checkpoint.parts {
            self.busy_until = None;
            return;
        }
        checkpoint.parts += 1;
        checkpoint.loaders.retain_mut(|(index, loader)| {
            let loaded = loader.handle_part(&part.bytes, &self.histories[*index].own.history, reading.now);
            loaded.inspect_err(|_| warn_malformed()).is_ok()
        });
        match part.is_last {
            true => self.complete(checkpoint, memories, runs, reading.now.instant),
            false => self.current = Some(checkpoint),
        }
    }

    fn handle_progress(&mut self, ReadContext { place, age, now }: ReadContext) {
        self.last_part = place.offset;
        (self.busy_until, self.heard_at) = (Some(now.instant + STALL.saturating_sub(age)), Some(now.instant));
    }

    fn complete(&mut self, checkpoint: Checkpoint, memories: &mut [HistoryMemory], runs: &mut MarkRuns, now: Instant) {
        let Checkpoint { of, claimed_at, loaders, .. } = checkpoint;
        self.busy_until = None;
        for (index, loader) in loaders {
            let CheckpointedHistory { own, loaded, .. } = &mut self.histories[index];
            match loader.finish(&mut memories[index], runs, now) {
                Ok(()) => {
                    *loaded = Some(rank(&of, &own.history));
                    // This node counts as lacking fewer old messages only if the checkpoint has all that this history
                    // keeps. Otherwise this node's own checkpoints would seem complete, and nodes that have more
                    // messages would not write theirs.
                    if has_all_of(&of.history, &own.history) {
                        own.lacks = own.lacks.min(of.lacks);
                    }
                }
                Err(_) => warn_malformed(),
            }
        }
        for CheckpointedHistory { own, covered_at, .. } in &mut self.histories {
            if has_all_of(&of.history, &own.history) && of.lacks <= own.lacks {
                *covered_at = claimed_at;
            }
        }
    }
}

impl CheckpointedHistory {
    fn is_lacking(&self) -> bool {
        self.own.lacks > 0 && self.loaded.is_none_or(|(limits, _)| limits != self.own.history.limits())
    }

    fn handle_named(&mut self, age: Duration, now: Instant) {
        let until = now + max_quiet(self.own.history.max_age()).saturating_sub(age);
        self.named_until = self.named_until.max(Some(until));
    }
}

fn rank(checkpoint: &HeldHistory, own: &HistorySummary) -> Rank {
    (checkpoint.history.common_limits(own), Reverse(checkpoint.lacks))
}

/// Whether `history` keeps every message that `other` keeps.
fn has_all_of(history: &HistorySummary, other: &HistorySummary) -> bool {
    history.includes(other) && history.common_limits(other) == other.limits()
}

fn warn_malformed() {
    warn_throttled!("ignoring a malformed checkpoint in the shared log: clients may be told of a gap");
}

//! Carries what the nodes keep forward in the shared log, so that a node that starts later answers as they do.
//!
//! A node drops messages by topic, but a broker drops the oldest entries of the whole log. So a busy topic pushes the
//! messages of quiet topics out of the log. Before that happens, one node appends a *checkpoint* of the history, as Raft
//! writes a snapshot before it compacts its log. A new node takes from the checkpoint what lies before the log's oldest entry.
//!
//! ```text
//!  dropped by the broker │ messages │ claim │ part │ messages │ part │ messages ... one window ... │ claim │ part
//! ```
//!
//! The other way would be a capped list for each topic in the broker. But each broker would need its own code for that,
//! and on NATS a message could not enter the log and its list in one step. Checkpoints need only what every log offers.
//!
//! A checkpoint is due after one [window](Needs::window) of messages, or when a new node says that it lacks what this node
//! has. Only one checkpoint is written at a time. A node that finds one due appends a *claim*, which counts only if no other
//! claim has counted, and no part has come, since the last entry that this node had read. All nodes read the same log, so
//! they agree on the winner without a lock or a leader. If the winner stops, another node claims after [`STALL`].

mod format;
mod loader;
mod needs;
mod writer;

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use wingbeat_base::warn_throttled;

use self::loader::Loader;
use self::needs::Needs;
use self::writer::Writer;
use super::log::{LogLimits, max_quiet};
use super::memory::Memory;
use super::moment::Moment;
use super::note::{Holding, Note, Part};
use super::runs::Runs;
use super::summary::Summary;
use crate::delivery::Place;

/// The smallest window of a real log, in bytes. A single entry can have 1 MiB.
pub(crate) const MIN_WINDOW: u64 = 2 << 20;

/// What a broker stores for an entry beside its bytes. NATS counts this towards the limit of the log.
pub(super) const ENTRY_OVERHEAD: usize = 192;

/// How long the next part of a checkpoint may take, also on the slowest link that the outbox allows for.
const STALL: Duration = Duration::from_secs(15);

/// How long a new node that lacks messages waits for another node to begin a checkpoint.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest time for which a new node waits for checkpoints.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// A node spreads a checkpoint over time, because the messages of nodes with slow links wait behind its parts. It writes
/// this many bytes a second, or more for a history whose checkpoint would take longer than [`MAX_SPREAD`].
const BYTES_PER_SECOND: u64 = 8 << 20;
const MAX_SPREAD: Duration = Duration::from_secs(8);

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Carrier {
    /// In the order of the node's memories.
    histories: Box<[Carried]>,
    needs: Needs,
    /// The bytes of all entries that the node has read since the first note, without the checkpoints.
    written: u64,
    /// Without a note, only an older release has written the log. Its nodes keep the log short, so a checkpoint would push
    /// out the messages that they need after a rollback.
    has_read_note: bool,
    /// The checkpoint that is being written.
    current: Option<Checkpoint>,
    /// The offset of the newest part, or of the newest claim that has counted.
    last_part: u64,
    /// No node claims before this time.
    busy_until: Option<Instant>,
    /// The id and the history of this node's claim, until the node reads it back or gives up at that time.
    claim: Option<(u64, usize, Instant)>,
    /// When the node has first named its histories, or found that needless.
    asked_at: Option<Instant>,
    /// When the node last read a claim or a part.
    heard_at: Option<Instant>,
}

/// One history of this node.
#[derive(Debug)]
struct Carried {
    own: Holding,
    /// How good the checkpoint is from which the node has its older messages.
    loaded: Option<Rank>,
    /// The offset of the claim of the newest checkpoint that has all that this node has, and `written` at that claim.
    covered_at: (u64, u64),
    /// A node that has begun to read after this offset lacks messages that this node has.
    wanted_after: u64,
    /// When to name the history in the log again; `None` at once.
    named_until: Option<Instant>,
}

/// A checkpoint with higher limits is better, as far as this node can use them. Next, one that lacks less is better.
type Rank = ([u64; 3], Reverse<u64>);

#[derive(Debug)]
struct Checkpoint {
    id: u64,
    of: Holding,
    /// The offset of its claim, and `written` at that claim.
    claimed_at: (u64, u64),
    /// When the node has read the claim.
    began_at: Instant,
    /// The number of parts that the node has read.
    parts: u32,
    /// For each history of this node that gains from it.
    loaders: Vec<(usize, Loader)>,
    /// Set on the node that writes it.
    writer: Option<(usize, Writer)>,
}

/// Where and when the node reads a note.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub(super) place: Place,
    /// Zero if the note is new.
    pub(super) age: Duration,
    pub(super) now: Moment,
}

impl Carrier {
    /// For a node that reads the log from the entry after the offset `start`.
    pub(super) fn new(histories: &[Summary], start: u64, min_window: u64) -> Self {
        let carried = |history: &Summary| Carried {
            own: Holding { history: history.clone(), lacks: start },
            loaded: None,
            covered_at: (0, 0),
            wanted_after: 0,
            named_until: None,
        };
        Self {
            histories: histories.iter().map(carried).collect(),
            needs: Needs::new(histories, min_window),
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

    /// Counts bytes of the log that are not part of a checkpoint.
    pub(super) fn count(&mut self, bytes: usize) {
        if self.has_read_note {
            self.written += bytes as u64;
        }
    }

    /// The log has a message with this age. A history that would not keep it lacks nothing from before the log's start.
    pub(super) fn handle_age(&mut self, age: Duration) {
        for Carried { own, .. } in self.histories.iter_mut().filter(|it| age > it.own.history.max_age()) {
            own.lacks = 0;
        }
    }

    /// Whether a new node should wait for a checkpoint before it answers clients. It has had all old entries `since` then.
    pub(super) fn awaits_checkpoint(&self, since: Instant, now: Instant) -> bool {
        // If a writer stops, another node claims only after `busy_until`.
        let may_come = now < self.heard_at.max(self.busy_until).map_or(since, |at| at.max(since)) + ANSWER_TIMEOUT;
        self.histories.iter().any(Carried::is_lacking) && may_come && now < since + MAX_WAIT
    }

    /// Whether any node is writing a checkpoint, or this node has claimed one.
    pub(super) fn is_busy(&self, now: Instant) -> bool {
        self.busy_until.max(self.claim.map(|(.., until)| until)).is_some_and(|until| now < until)
    }

    /// Whether this node is writing a checkpoint, or has claimed one.
    pub(super) fn is_writing(&self, now: Instant) -> bool {
        self.is_busy(now) && (self.claim.is_some() || self.current.as_ref().is_some_and(|it| it.writer.is_some()))
    }

    /// The note that names this node's histories; `None` if it has none.
    pub(super) fn histories_note(&self) -> Option<Note> {
        (!self.histories.is_empty()).then(|| Note::Histories(self.histories.iter().map(|it| it.own.clone()).collect()))
    }

    /// Returns the [note with the histories](Self::histories_note), if the log needs it or this node lacks messages.
    pub(super) fn poll_histories(&mut self, now: Instant) -> Option<Note> {
        let asks = self.asked_at.is_none() && self.histories.iter().any(Carried::is_lacking);
        self.asked_at.get_or_insert(now);
        if !asks && self.histories.iter().all(|it| it.named_until.is_some_and(|until| now < until)) {
            return None;
        }
        self.histories.iter_mut().for_each(|it| it.handle_named(Duration::ZERO, now));
        self.histories_note()
    }

    /// Returns the next part of this node's checkpoint, with up to `max_bytes`, if it is due by `now`. Without a time, it
    /// is due at once.
    pub(super) fn poll_part(
        &mut self,
        memories: &[Memory],
        runs: &Runs,
        max_bytes: usize,
        now: Option<Instant>,
    ) -> Option<Note> {
        let Checkpoint { of, claimed_at: (_, written), began_at, writer, .. } = self.current.as_mut()?;
        let (index, writer) = writer.as_mut()?;
        let rate = BYTES_PER_SECOND.max(of.history.max_bytes / MAX_SPREAD.as_secs());
        let by_time = now.map_or(u64::MAX, |now| (now.duration_since(*began_at).as_secs_f64() * rate as f64) as u64);
        // The checkpoint must be complete before the messages have filled the next window.
        if writer.taken_bytes() > by_time.max(2 * (self.written - *written)) {
            return None;
        }
        writer.take_part(&memories[*index], runs, max_bytes).map(Note::Part)
    }

    /// Returns a claim if a checkpoint is due. The node has read the log up to the offset `seen`.
    pub(super) fn poll_claim(&mut self, seen: u64, now: Instant, random: impl FnOnce() -> u64) -> Option<Note> {
        if self.is_busy(now) {
            return None;
        }
        // A checkpoint that has stalled holds memory for its loaders.
        self.current = None;
        let is_due = |Carried { covered_at: (offset, written), wanted_after, .. }: &Carried| {
            self.written - written >= self.needs.window() || *wanted_after >= (*offset).max(1)
        };
        let due = self.histories.iter().enumerate().filter(|(_, history)| is_due(history));
        let (index, history) = due.min_by_key(|(_, history)| history.covered_at)?;
        let id = random();
        self.claim = Some((id, index, now + STALL));
        Some(Note::Claim { id, seen, of: history.own.clone() })
    }

    pub(super) fn handle_histories(&mut self, holdings: &[Holding], Reading { place, age, now }: Reading) {
        self.has_read_note = true;
        for Holding { history: other, lacks } in holdings {
            self.needs.add(other, age, now.instant);
            for history in &mut self.histories {
                if history.own.history == *other {
                    history.handle_named(age, now.instant);
                }
                // A note that waited in an outbox can name an offset of a former log. No checkpoint would ever cover it.
                if history.own.history.includes(other) && history.own.lacks < *lacks && *lacks < place.offset {
                    history.wanted_after = history.wanted_after.max(*lacks);
                }
            }
        }
    }

    pub(super) fn handle_claim(&mut self, id: u64, seen: u64, of: Holding, memories: &[Memory], reading: Reading) {
        self.has_read_note = true;
        self.needs.add(&of.history, reading.age, reading.now.instant);
        let own = self.claim.take_if(|(own, ..)| *own == id);
        if !(self.last_part..reading.place.offset).contains(&seen) {
            return;
        }
        self.handle_progress(reading);
        let writer = own.map(|(_, index, _)| (index, Writer::new(id, reading.place, of.history.max_bytes)));
        let gains = |index: &usize| {
            let (Carried { own, loaded, .. }, start) = (&self.histories[*index], memories[*index].start().offset);
            let is_better = (own.lacks > 0 || loaded.is_some()) && Some(rank(&of, &own.history)) > *loaded;
            is_better && of.history.includes(&own.history) && of.lacks < start
        };
        let loaders = (0..memories.len()).filter(|index| writer.is_none() && gains(index));
        let loaders = loaders.map(|index| (index, Loader::new(&memories[index]))).collect();
        let claimed_at = (reading.place.offset, self.written);
        self.current =
            Some(Checkpoint { id, of, claimed_at, began_at: reading.now.instant, parts: 0, loaders, writer });
    }

    pub(super) fn handle_part(&mut self, part: &Part, memories: &mut [Memory], runs: &mut Runs, reading: Reading) {
        self.handle_progress(reading);
        let Some(mut checkpoint) = self.current.take_if(|current| current.id == part.id) else {
            // The claim was before this node's first entry, or a later claim has replaced it.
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

    fn handle_progress(&mut self, Reading { place, age, now }: Reading) {
        self.last_part = place.offset;
        (self.busy_until, self.heard_at) = (Some(now.instant + STALL.saturating_sub(age)), Some(now.instant));
    }

    fn complete(&mut self, checkpoint: Checkpoint, memories: &mut [Memory], runs: &mut Runs, now: Instant) {
        let Checkpoint { of, claimed_at, loaders, .. } = checkpoint;
        self.busy_until = None;
        for (index, loader) in loaders {
            let Carried { own, loaded, .. } = &mut self.histories[index];
            match loader.finish(&mut memories[index], runs, now) {
                Ok(()) => {
                    *loaded = Some(rank(&of, &own.history));
                    // Otherwise this node's checkpoints would count for nodes that have more.
                    if has_all_of(&of.history, &own.history) {
                        own.lacks = own.lacks.min(of.lacks);
                    }
                }
                Err(_) => warn_malformed(),
            }
        }
        for Carried { own, covered_at, .. } in &mut self.histories {
            if has_all_of(&of.history, &own.history) && of.lacks <= own.lacks {
                *covered_at = claimed_at;
            }
        }
    }
}

impl Carried {
    fn is_lacking(&self) -> bool {
        self.own.lacks > 0 && self.loaded.is_none_or(|(limits, _)| limits != self.own.history.limits())
    }

    fn handle_named(&mut self, age: Duration, now: Instant) {
        let until = now + max_quiet(self.own.history.max_age()).saturating_sub(age);
        self.named_until = self.named_until.max(Some(until));
    }
}

fn rank(checkpoint: &Holding, own: &Summary) -> Rank {
    (checkpoint.history.common_limits(own), Reverse(checkpoint.lacks))
}

/// Whether `history` keeps every message that `other` keeps.
fn has_all_of(history: &Summary, other: &Summary) -> bool {
    history.includes(other) && history.common_limits(other) == other.limits()
}

fn warn_malformed() {
    warn_throttled!("ignoring a malformed checkpoint in the shared log: clients may be told of a gap");
}

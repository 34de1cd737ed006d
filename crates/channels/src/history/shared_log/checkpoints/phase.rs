//! Follows the current checkpoint from its bid to its last part, whether this node or another one writes it.

use std::time::{Duration, Instant};

use self::CheckpointPhase::{Bidding, Following, Idle, Missed};
use super::loader::RevocationLoader;
use super::writer::CheckpointWriter;
use super::{BidPosition, Checkpoint, CheckpointBid, CheckpointKeeper, NewestPart, ReadContext, STALL};
use crate::access::Revocation;
use crate::history::memory::HistoryMemory;
use crate::history::shared_log::control::{CheckpointPart, ControlMessage, HeldHistory};
use crate::history::shared_log::copies::RevocationCopies;
use crate::history::shared_log::runs::MarkRuns;

/// The rate at which a node writes a checkpoint. The rate is limited, because the messages of nodes with slow links
/// wait behind the checkpoint's parts. It is higher for a history whose checkpoint would take longer than
/// [`MAX_SPREAD`].
const BYTES_PER_SECOND: u64 = 8 << 20;
const MAX_SPREAD: Duration = Duration::from_secs(8);

/// The most bids that a node remembers while it cannot tell which has won.
const MAX_DOUBTFUL: usize = 64;

/// The state of the current checkpoint. Unless its writer makes progress by `stalls_at`, any node may bid for the next.
///
/// | event                                                  | from        | to          |
/// |--------------------------------------------------------|-------------|-------------|
/// | this node finds a checkpoint due                       | `Idle`      | `Bidding`   |
/// | this node's bid loses                                  | `Bidding`   | `Idle`      |
/// | a bid of any node wins                                 | any         | `Following` |
/// | a part comes while the node follows no checkpoint      | the others  | `Missed`    |
/// | a part is missing or repeated                          | `Following` | `Idle`      |
/// | a part of another checkpoint comes                     | `Following` | the same    |
/// | the last part comes                                    | any         | `Idle`      |
/// | `stalls_at` has passed, and this node may bid          | any         | `Idle`      |
///
/// Each part sets `stalls_at` anew, including one that the node ignores. Only a checkpoint that the node follows to its
/// last part is loaded, and counts as whole.
#[derive(Debug)]
pub(super) enum CheckpointPhase {
    /// The last checkpoint is whole, or was given up.
    Idle,
    /// This node waits to read back its bid for the history with this index.
    Bidding { id: u64, index: usize, stalls_at: Instant },
    /// This node has read the winning bid, which may be its own, and all parts so far.
    Following { checkpoint: Box<Checkpoint>, stalls_at: Instant },
    /// Another node writes a checkpoint whose start this node has missed.
    Missed { stalls_at: Instant },
}

/// Writes the checkpoint of the history with this index.
#[derive(Debug)]
pub(super) struct HistoryWriter {
    index: usize,
    writer: CheckpointWriter,
}

impl CheckpointKeeper {
    /// Whether any node is writing a checkpoint, or this node has asked to write one.
    pub(in crate::history) fn is_busy(&self, now: Instant) -> bool {
        self.busy_until().is_some_and(|until| now < until)
    }

    pub(super) fn busy_until(&self) -> Option<Instant> {
        match self.phase {
            Idle => None,
            Bidding { stalls_at, .. } | Following { stalls_at, .. } | Missed { stalls_at } => Some(stalls_at),
        }
    }

    /// Decides whether a bid has won. `seen` is the last offset that the bidding node had read.
    pub(in crate::history) fn handle_bid(
        &mut self,
        id: u64,
        seen: u64,
        of: HeldHistory,
        kept: &[Option<HistoryMemory>],
        reading: ReadContext,
    ) {
        self.growth.first_control.get_or_insert(reading.place.offset);
        self.needs.add(&of.history, reading.age, reading.now.instant);
        let at = BidPosition { offset: reading.place.offset, written: self.growth.written };
        let bid = CheckpointBid { id, of, at };

        // The bid wins if its node had read the newest part or winning bid.
        let has_won = (self.newest_part.offset..reading.place.offset).contains(&seen);
        if has_won {
            self.begin(bid, kept, reading);
        } else if matches!(self.phase, Bidding { id: own, .. } if own == id) {
            self.phase = Idle;
        } else if self.doubtful.len() < MAX_DOUBTFUL {
            self.doubtful.push(bid);
        }
    }

    /// Begins the checkpoint of a bid that has won. Any other bid of this node that is still on its way has lost.
    fn begin(&mut self, bid: CheckpointBid, kept: &[Option<HistoryMemory>], reading: ReadContext) {
        let of = &bid.of;
        let now = reading.now.instant;
        for history in self.histories.iter_mut().filter(|history| history.is_covered_by(of)) {
            history.attempts.handle_bid(history.is_lost, reading.age, now);
        }

        let writer = match self.phase {
            Bidding { id, index, .. } if id == bid.id => {
                let max_bytes = of.history.max_bytes.min(self.segment());
                Some(HistoryWriter { index, writer: CheckpointWriter::new(id, reading.place, max_bytes) })
            }
            _ => None,
        };
        // A node does not load its own checkpoint.
        let loaders = if writer.is_some() { Vec::new() } else { self.loaders_for(of, kept) };
        let revocations = Revocation::may_be_in(&of.history).then(RevocationLoader::default);
        let checkpoint = Box::new(Checkpoint { bid, revocations, began_at: now, parts: 0, loaders, writer });

        let stalls_at = self.handle_progress(reading);
        if !checkpoint.loaders.is_empty() {
            self.wait.handle_usable_checkpoint();
        }
        self.phase = Following { checkpoint, stalls_at };
    }

    /// Returns the next part of this node's checkpoint, with up to `max_bytes`, if the rate limit allows it at `now`.
    /// If `now` is `None`, there is no rate limit.
    pub(in crate::history) fn poll_part(
        &mut self,
        kept: &[Option<HistoryMemory>],
        copies: Option<&RevocationCopies>,
        runs: &MarkRuns,
        max_bytes: usize,
        now: Option<Instant>,
    ) -> Option<ControlMessage> {
        let Following { checkpoint, .. } = &mut self.phase else { return None };
        let Checkpoint { bid, began_at, writer, .. } = &mut **checkpoint;
        let HistoryWriter { index, writer } = writer.as_mut()?;

        let rate = BYTES_PER_SECOND.max(bid.of.history.max_bytes / MAX_SPREAD.as_secs());
        let allowed_by_rate = match now {
            Some(now) => (now.duration_since(*began_at).as_secs_f64() * rate as f64) as u64,
            None => u64::MAX,
        };
        // Exceed the rate limit if needed to write twice as fast as new messages arrive. The checkpoint must be
        // complete before the next one is due.
        let allowed_by_growth = 2 * (self.growth.written - bid.at.written);
        if writer.taken_bytes > allowed_by_rate.max(allowed_by_growth) {
            return None;
        }

        let part = match &kept[*index] {
            Some(memory) => writer.take_part(memory, runs, max_bytes),
            None => writer.take_revocations(copies?, max_bytes),
        };
        part.map(ControlMessage::Part)
    }

    /// Handles a part of any node's checkpoint, and moves to the next phase.
    pub(in crate::history) fn handle_part(
        &mut self,
        part: &CheckpointPart,
        kept: &mut [Option<HistoryMemory>],
        copies: Option<&mut RevocationCopies>,
        runs: &mut MarkRuns,
        reading: ReadContext,
    ) {
        let stalls_at = self.handle_progress(reading);
        // A node writes parts only if its bid has won, so this part shows that a doubtful bid has won after all.
        if let Some(index) = self.doubtful.iter().position(|bid| bid.id == part.id) {
            let bid = self.doubtful.swap_remove(index);
            self.begin(bid, kept, reading);
        }

        self.phase = match std::mem::replace(&mut self.phase, Idle) {
            // The writer of this part has stalled, and another node has taken over.
            Following { checkpoint, .. } if part.id != checkpoint.bid.id => Following { checkpoint, stalls_at },
            // A part is missing or repeated, so give the checkpoint up.
            Following { checkpoint, .. } if part.number != checkpoint.parts => {
                self.doubtful.clear();
                Idle
            }
            Following { mut checkpoint, .. } => {
                self.doubtful.clear();
                self.load_part(&mut checkpoint, part, copies, reading.now);
                if part.is_last {
                    self.complete(*checkpoint, kept, runs, reading.now.instant);
                    Idle
                } else {
                    Following { checkpoint, stalls_at }
                }
            }
            // This node has not read the bid of this checkpoint.
            Idle | Bidding { .. } | Missed { .. } if part.is_last => Idle,
            Idle | Bidding { .. } | Missed { .. } => Missed { stalls_at },
        };
    }

    /// Records a part or a winning bid. Returns when its writer counts as stalled.
    fn handle_progress(&mut self, ReadContext { place, age, now }: ReadContext) -> Instant {
        self.wait.handle_progress(self.idle_since(), now.instant);
        self.newest_part = NewestPart { offset: place.offset, read_at: now.instant };
        now.instant + STALL.saturating_sub(age)
    }
}

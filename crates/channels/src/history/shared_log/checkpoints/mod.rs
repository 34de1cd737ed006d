//! Writes checkpoints of the histories into the shared log, and reads them, so that a node that starts later gives
//! clients the same messages as the running nodes do. This folder does no IO.
//!
//! A node drops messages by topic, but a broker drops the oldest entries of the whole log. So a busy topic pushes the
//! messages of quiet topics out of the log. Before that happens, one node appends a *checkpoint* of the history, as
//! Raft writes a snapshot before it compacts its log. A new node takes from the checkpoint what lies before the log's
//! oldest entry.
//!
//! ```text
//!  dropped by the broker │ messages │ bid │ part │ messages │ part │ messages ... one segment ... │ bid │ part
//! ```
//!
//! The alternative would be a capped list for each topic in the broker. But each broker would need its own code for
//! that, and on NATS a message could not enter the log and its list in one step. Checkpoints need only what every log
//! offers.
//!
//! The module [`compaction`] decides when a checkpoint is due. Only one is written at a time. A node that finds a
//! checkpoint due appends a *bid*. The bid wins only if the log has no other winning bid, and no part of a
//! checkpoint, after the last entry that the bidding node had read. All nodes read the same log, so they agree on the
//! winner without a lock or a leader. If the winner stops, another node bids after the 15 s of [`STALL`].
//!
//! A new node that lacks messages asks for a checkpoint, and [`wait`]s for 2 s. That time pauses while any checkpoint
//! is under way, and starts again with one that the node can use. The wait takes at most 30 s in all.
//!
//! A node loads each checkpoint that would improve one of its histories, even if it is ready by then. It must have read
//! the winning bid and all parts, and the messages count only after the last part.
//!
//! The *share* is the number of bytes that the log may take in the broker, and a *segment* is at most a quarter of it
//! (see `share.rs`). This file follows the bids and parts that the node reads. `writer` and `loader` encode and
//! decode the content of a checkpoint, `needs` adds up the limits of all nodes, and `extent` measures the log.

mod attempts;
mod compaction;
mod extent;
mod format;
mod loader;
mod needs;
mod share;
mod wait;
mod writer;

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use wingbeat_base::warn_throttled;

use self::CheckpointPhase::{Bidding, Following, Idle, Missed};
use self::attempts::CheckpointAttempts;
pub(in crate::history) use self::compaction::KeptContent;
use self::compaction::LogSpace;
pub(crate) use self::compaction::WritePermit;
use self::extent::LogExtent;
use self::loader::{CheckpointLoader, RevocationLoader};
use self::needs::LogNeeds;
pub(crate) use self::share::LogShare;
use self::wait::CheckpointWait;
use self::writer::CheckpointWriter;
use super::broker::max_quiet;
use super::control::{CheckpointPart, ControlMessage, HeldHistory};
use super::runs::MarkRuns;
use crate::delivery::LogPlace;
use crate::history::kept::Kept;
use crate::history::moment::Moment;
use crate::history::revocations::Revocation;
use crate::history::summary::HistorySummary;

/// The bytes that a broker stores for an entry beside its content. NATS counts this towards the limit of the log.
pub(in crate::history) const ENTRY_OVERHEAD: usize = 192;

/// How long nodes wait for the next part of a checkpoint before another node takes over. This is enough for the slowest
/// link to the broker that the outbox allows for.
const STALL: Duration = Duration::from_secs(15);

/// The rate at which a node writes a checkpoint. The rate is limited, because the messages of nodes with slow links
/// wait behind the checkpoint's parts. It is higher for a history whose checkpoint would take longer than
/// [`MAX_SPREAD`].
const BYTES_PER_SECOND: u64 = 8 << 20;
const MAX_SPREAD: Duration = Duration::from_secs(8);

/// The most bids that a node remembers while it cannot tell which has won.
const MAX_DOUBTFUL: usize = 64;

/// Decides when this node writes a checkpoint, and loads the checkpoints of other nodes; see the [module](self).
#[derive(Debug)]
pub(in crate::history) struct CheckpointKeeper {
    /// The checkpoint state of each history, in the order of `LogState::kept`.
    histories: Box<[CheckpointedHistory]>,
    /// The node has read the log itself only after this offset.
    start: u64,
    /// How much the log must keep, and how much it may.
    needs: LogNeeds,
    pub(in crate::history) share: LogShare,
    /// What the log has now, and how much was written to it.
    extent: LogExtent,
    growth: LogGrowth,
    space: LogSpace,
    phase: CheckpointPhase,
    /// The bids that seem to have lost. Their rivals may have lost against a bid or a part from before the log's
    /// oldest entry, so the first part of any of them decides.
    doubtful: Vec<CheckpointBid>,
    newest_part: NewestPart,
    wait: CheckpointWait,
}

/// How much the log has grown, which makes checkpoints due.
#[derive(Debug, Default)]
struct LogGrowth {
    /// The offset of the first [`ControlMessage`]. Only later entries count. Nodes up to `2dd2c2ec` write no control
    /// messages, and may have written all before it. They keep the log short, so a checkpoint would push out messages
    /// that their nodes need after a rollback.
    first_control: Option<u64>,
    /// The bytes of the entries that the node has read since then, without the checkpoints.
    written: u64,
    largest_entry_bytes: u64,
}

/// The newest part or winning bid that the node has read. A bid wins only if its node had read this entry.
#[derive(Debug)]
struct NewestPart {
    /// 0 if there was none. `read_at` is then the time at which the node began to read the log.
    offset: u64,
    read_at: Instant,
}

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
enum CheckpointPhase {
    /// The last checkpoint is whole, or was given up.
    Idle,
    /// This node waits to read back its bid for the history with this index.
    Bidding { id: u64, index: usize, stalls_at: Instant },
    /// This node has read the winning bid, which may be its own, and all parts so far.
    Following { checkpoint: Box<Checkpoint>, stalls_at: Instant },
    /// Another node writes a checkpoint whose start this node has missed.
    Missed { stalls_at: Instant },
}

/// The state of the checkpoints for one history of this node.
#[derive(Debug)]
struct CheckpointedHistory {
    /// The history, and in `lacks` the offset up to which this node may lack its messages.
    own: HeldHistory,
    /// The quality of the checkpoint from which the node has loaded its older messages; `None` if it has loaded none.
    loaded: Option<Rank>,
    /// Where the newest checkpoint began that contains all of this node's messages of the history.
    covered_at: BidPosition,
    /// Another node has announced that it lacks messages up to this offset, and this node has some of them. A
    /// checkpoint is due unless one has begun after this offset.
    wanted_after: u64,
    /// When to announce the history in the log again; `None` means at once.
    announce_at: Option<Instant>,
    /// Whether the node has messages that are neither in the log nor in a checkpoint that the log still has.
    is_lost: bool,
    attempts: CheckpointAttempts,
}

/// The quality of a checkpoint. Higher limits of the history are better, up to this node's own limits. With equal
/// limits, the checkpoint that lacks fewer old messages is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    limits: [u64; 3],
    lacks: Reverse<u64>,
}

#[derive(Debug)]
struct CheckpointBid {
    id: u64,
    of: HeldHistory,
    at: BidPosition,
}

/// Where the bid of a checkpoint lies in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct BidPosition {
    offset: u64,
    /// The value of [`LogGrowth::written`] at `offset`.
    written: u64,
}

#[derive(Debug)]
struct Checkpoint {
    bid: CheckpointBid,
    /// Set if the checkpoint may contain revocations.
    revocations: Option<RevocationLoader>,
    /// When this node read the log entry with which a node has won the right to write this checkpoint.
    began_at: Instant,
    /// The number of parts that the node has read.
    parts: u32,
    /// A loader for each history of this node that this checkpoint would improve.
    loaders: Vec<HistoryLoader>,
    /// Set only on the node that writes the checkpoint.
    writer: Option<HistoryWriter>,
}

/// Loads a checkpoint into the history with this index.
#[derive(Debug)]
struct HistoryLoader {
    index: usize,
    loader: CheckpointLoader,
}

/// Writes the checkpoint of the history with this index.
#[derive(Debug)]
struct HistoryWriter {
    index: usize,
    writer: CheckpointWriter,
}

/// Where in the log, and when, the node reads a message.
#[derive(Clone, Copy, Debug)]
pub(in crate::history) struct ReadContext {
    pub(in crate::history) place: LogPlace,
    /// The age of the message. It is zero unless the node is still reading the old entries of the log.
    pub(in crate::history) age: Duration,
    pub(in crate::history) now: Moment,
}

impl CheckpointKeeper {
    /// Creates the state for a node that reads the log from the entry after the offset `start`.
    pub(in crate::history) fn new(histories: &[HistorySummary], start: u64, share: LogShare, now: Instant) -> Self {
        let new_history = |history: &HistorySummary| CheckpointedHistory {
            own: HeldHistory { history: history.clone(), lacks: start },
            loaded: None,
            covered_at: BidPosition::default(),
            wanted_after: 0,
            announce_at: None,
            is_lost: false,
            attempts: CheckpointAttempts::default(),
        };
        Self {
            histories: histories.iter().map(new_history).collect(),
            start,
            needs: LogNeeds::new(histories, share.min_segment),
            share,
            extent: LogExtent::new(start, share.min_segment / 64, now),
            growth: LogGrowth::default(),
            space: LogSpace::new(now),
            phase: Idle,
            doubtful: Vec::new(),
            newest_part: NewestPart { offset: 0, read_at: now },
            wait: CheckpointWait::Unasked,
        }
    }

    /// Call this after the messages of each entry of the log, with its size and its age.
    pub(in crate::history) fn handle_entry(&mut self, bytes: usize, age: Duration, now: Instant) {
        let bytes = (bytes + ENTRY_OVERHEAD) as u64;
        self.extent.push(bytes, age, now);
        // If `newest_part` is this entry, it belongs to a checkpoint, and does not count.
        if self.growth.first_control.is_some() && self.newest_part.offset != self.extent.last() {
            self.growth.written += bytes;
            self.growth.largest_entry_bytes = self.growth.largest_entry_bytes.max(bytes);
        }
    }

    /// The offset of the log's oldest entry, as the broker has last reported it.
    pub(in crate::history) fn first_offset(&self) -> u64 {
        self.extent.first()
    }

    /// The offset at which the newest whole checkpoint of any history of this node began, or 0.
    pub(in crate::history) fn newest_checkpoint(&self) -> u64 {
        self.histories.iter().map(|history| history.covered_at.offset).max().unwrap_or(0)
    }

    /// The bytes that a checkpoint of the history with this index takes beside its content.
    pub(in crate::history) fn overhead_bytes(&self, index: usize, runs: &MarkRuns) -> u64 {
        writer::overhead_bytes(runs, self.histories[index].own.history.max_bytes.min(self.segment()))
    }

    /// Call this with the age of each message in the log. If a history keeps messages for less than `age`, this node
    /// waits for no checkpoint of it: all messages that the log has dropped are even older, and have expired. Only
    /// [answers](Self::handle_long_answer) outlive the age limit.
    pub(in crate::history) fn handle_age(&mut self, age: Duration) {
        for CheckpointedHistory { own, .. } in &mut self.histories {
            if age > own.history.max_age() {
                own.lacks = 0;
            }
        }
    }

    /// Call this after the old entries if the history with this index has an answer whose start the node has not seen.
    /// However old that start is, other nodes may have it.
    pub(in crate::history) fn handle_long_answer(&mut self, index: usize) {
        let CheckpointedHistory { own, loaded, .. } = &mut self.histories[index];
        if loaded.is_none() {
            own.lacks = self.start;
        }
    }

    /// Whether a new node should wait for a checkpoint before it answers clients. `since` is when the node began
    /// this wait.
    pub(in crate::history) fn awaits_checkpoint(&self, since: Instant, now: Instant) -> bool {
        self.lacks_messages() && now < self.wait.ends_at(since, self.idle_since())
    }

    /// The time from which no checkpoint is under way. During one, this is when its writer counts as stalled.
    fn idle_since(&self) -> Instant {
        let read_at = self.newest_part.read_at;
        self.busy_until().map_or(read_at, |until| until.max(read_at))
    }

    /// Whether a checkpoint could add old messages to any history of this node.
    fn lacks_messages(&self) -> bool {
        self.histories.iter().any(CheckpointedHistory::is_lacking)
    }

    /// Whether any node is writing a checkpoint, or this node has asked to write one.
    pub(in crate::history) fn is_busy(&self, now: Instant) -> bool {
        self.busy_until().is_some_and(|until| now < until)
    }

    fn busy_until(&self) -> Option<Instant> {
        match self.phase {
            Idle => None,
            Bidding { stalls_at, .. } | Following { stalls_at, .. } | Missed { stalls_at } => Some(stalls_at),
        }
    }

    /// The message that announces this node's histories to the other nodes; `None` if the node has no histories.
    pub(in crate::history) fn announcement(&self) -> Option<ControlMessage> {
        if self.histories.is_empty() {
            return None;
        }
        Some(ControlMessage::Histories(self.histories.iter().map(|history| history.own.clone()).collect()))
    }

    /// Returns the [announcement of this node's histories](Self::announcement) if it is due: the last one in the log
    /// is getting old, or this node is new and lacks messages.
    pub(in crate::history) fn poll_histories(&mut self, now: Instant) -> Option<ControlMessage> {
        // The announcement also asks the other nodes for lacking messages, but only the first call may ask.
        let asks = self.wait.take_chance(now) && self.lacks_messages();
        let is_due = |history: &CheckpointedHistory| history.announce_at.is_none_or(|at| at <= now);
        let must_announce = asks || self.histories.iter().any(is_due);
        if !must_announce {
            return None;
        }

        for history in &mut self.histories {
            history.handle_announced(Duration::ZERO, now);
        }
        self.announcement()
    }

    /// Returns the next part of this node's checkpoint, with up to `max_bytes`, if the rate limit allows it at `now`.
    /// If `now` is `None`, there is no rate limit.
    pub(in crate::history) fn poll_part(
        &mut self,
        kept: &[Kept],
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
            Kept::Messages(memory) => writer.take_part(memory, runs, max_bytes),
            Kept::Revocations(revocations) => writer.take_revocations(revocations, max_bytes),
        };
        part.map(ControlMessage::Part)
    }

    pub(in crate::history) fn handle_histories(
        &mut self,
        holdings: &[HeldHistory],
        ReadContext { place, age, now }: ReadContext,
    ) {
        self.growth.first_control.get_or_insert(place.offset);
        for HeldHistory { history: other, lacks } in holdings {
            self.needs.add(other, age, now.instant);
            for history in &mut self.histories {
                if history.own.history == *other {
                    history.handle_announced(age, now.instant);
                }
                // The other node lacks messages up to the offset `lacks`. Ignore that unless the offset is before this
                // entry. Otherwise the announcement has waited to be appended while the log was replaced, and no
                // checkpoint would ever cover that offset of the former log.
                let has_older_messages = history.own.history.includes(other) && history.own.lacks < *lacks;
                if has_older_messages && *lacks < place.offset {
                    history.wanted_after = history.wanted_after.max(*lacks);
                }
            }
        }
    }

    /// Decides whether a bid has won. `seen` is the last offset that the bidding node had read.
    pub(in crate::history) fn handle_bid(
        &mut self,
        id: u64,
        seen: u64,
        of: HeldHistory,
        kept: &[Kept],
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
    fn begin(&mut self, bid: CheckpointBid, kept: &[Kept], reading: ReadContext) {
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

    /// Creates a loader for each history that a checkpoint of `of` would improve. That includes a checkpoint whose
    /// messages have expired, because it validates positions from before the log's start.
    fn loaders_for(&self, of: &HeldHistory, kept: &[Kept]) -> Vec<HistoryLoader> {
        let mut loaders = Vec::new();
        for (index, kept) in kept.iter().enumerate() {
            let CheckpointedHistory { own, loaded, .. } = &self.histories[index];
            let is_better = loaded.is_none_or(|loaded| rank(of, &own.history) > loaded);
            let has_older_messages = of.history.includes(&own.history) && of.lacks < self.start;
            if is_better && has_older_messages {
                loaders
                    .push(HistoryLoader { index, loader: CheckpointLoader::new(kept, LogPlace::end_of(self.start)) });
            }
        }
        loaders
    }

    /// Handles a part of any node's checkpoint, and moves to the next phase.
    pub(in crate::history) fn handle_part(
        &mut self,
        part: &CheckpointPart,
        kept: &mut [Kept],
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
                self.load_part(&mut checkpoint, part, kept, reading.now);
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

    /// Passes the next part to the loaders of `checkpoint`. Drops each loader of a history that finds it malformed.
    fn load_part(&self, checkpoint: &mut Checkpoint, part: &CheckpointPart, kept: &mut [Kept], now: Moment) {
        checkpoint.parts += 1;
        if let Some(loader) = &mut checkpoint.revocations
            && let Some(revocations) = kept.iter_mut().find_map(Kept::revocations)
        {
            loader.handle_part(&part.bytes, checkpoint.bid.at.offset, revocations, now);
        }
        checkpoint.loaders.retain_mut(|HistoryLoader { index, loader }| {
            let loaded = loader.handle_part(&part.bytes, &self.histories[*index].own.history, now);
            if loaded.is_err() {
                warn_malformed();
            }
            loaded.is_ok()
        });
    }

    /// Records a part or a winning bid. Returns when its writer counts as stalled.
    fn handle_progress(&mut self, ReadContext { place, age, now }: ReadContext) -> Instant {
        self.wait.handle_progress(self.idle_since(), now.instant);
        self.newest_part = NewestPart { offset: place.offset, read_at: now.instant };
        now.instant + STALL.saturating_sub(age)
    }

    /// Call this after the last part. Adds the loaded messages to the histories, and records which histories the
    /// checkpoint covers.
    fn complete(&mut self, checkpoint: Checkpoint, kept: &mut [Kept], runs: &mut MarkRuns, now: Instant) {
        let Checkpoint { bid: CheckpointBid { of, at, .. }, loaders, .. } = checkpoint;
        for HistoryLoader { index, loader } in loaders {
            let CheckpointedHistory { own, loaded, .. } = &mut self.histories[index];
            match loader.finish(&mut kept[index], runs, now) {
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
        self.needs.handle_checkpoint(&of.history, at.offset);
        for history in self.histories.iter_mut().filter(|history| history.is_covered_by(&of)) {
            history.covered_at = at;
            history.is_lost = false;
            history.attempts.handle_complete(now);
        }
    }
}

impl CheckpointedHistory {
    /// Whether a checkpoint of `other` has all messages that this node has of the history.
    fn is_covered_by(&self, other: &HeldHistory) -> bool {
        has_all_of(&other.history, &self.own.history) && other.lacks <= self.own.lacks
    }

    /// Whether the node may lack old messages, and has loaded no checkpoint whose limits are as high as its own.
    fn is_lacking(&self) -> bool {
        self.own.lacks > 0 && self.loaded.is_none_or(|loaded| loaded.limits != self.own.history.limits())
    }

    /// Records that the log has an announcement of this history, which has the age `age`.
    fn handle_announced(&mut self, age: Duration, now: Instant) {
        let until = now + max_quiet(self.own.history.max_age()).saturating_sub(age);
        self.announce_at = self.announce_at.max(Some(until));
    }
}

fn rank(checkpoint: &HeldHistory, own: &HistorySummary) -> Rank {
    Rank { limits: checkpoint.history.common_limits(own), lacks: Reverse(checkpoint.lacks) }
}

/// Whether `history` keeps every message that `other` keeps.
fn has_all_of(history: &HistorySummary, other: &HistorySummary) -> bool {
    history.includes(other) && history.common_limits(other) == other.limits()
}

fn warn_malformed() {
    warn_throttled!("ignoring a malformed checkpoint in the shared log: clients may be told of a gap");
}

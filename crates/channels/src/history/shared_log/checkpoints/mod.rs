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
//! (see `share.rs`). `phase` follows the bids and parts that the node reads, and `loading` chooses the checkpoints that
//! it loads. `writer` and `loader` encode and decode the content of a checkpoint, `needs` adds up the limits of all
//! nodes, and `extent` measures the log.

mod attempts;
mod compaction;
mod extent;
mod format;
pub(in crate::history) mod loader;
mod loading;
mod needs;
mod phase;
mod share;
mod wait;
pub(in crate::history) mod writer;

use std::time::{Duration, Instant};

use self::attempts::CheckpointAttempts;
pub(in crate::history) use self::compaction::KeptContent;
use self::compaction::LogSpace;
pub(crate) use self::compaction::WritePermit;
use self::extent::LogExtent;
use self::loader::RevocationLoader;
use self::loading::{HistoryLoader, Rank};
use self::needs::LogNeeds;
use self::phase::{CheckpointPhase, HistoryWriter};
pub(crate) use self::share::LogShare;
use self::wait::CheckpointWait;
use super::broker::max_quiet;
use super::control::{ControlMessage, HeldHistory};
use super::runs::MarkRuns;
use crate::delivery::LogPlace;
use crate::history::moment::Moment;
use crate::history::summary::HistorySummary;

/// The bytes that a broker stores for an entry beside its content. NATS counts this towards the limit of the log.
pub(in crate::history) const ENTRY_OVERHEAD: usize = 192;

/// How long nodes wait for the next part of a checkpoint before another node takes over. This is enough for the slowest
/// link to the broker that the outbox allows for.
const STALL: Duration = Duration::from_secs(15);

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
    /// The offset of the first [`ControlMessage`]. Only later entries count. A log that was stored by `2dd2c2ec`
    /// or earlier begins without control messages. Its limits are low, so a checkpoint could push out its messages.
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
            phase: CheckpointPhase::Idle,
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
}

impl CheckpointedHistory {
    /// Whether a checkpoint of `other` has all messages that this node has of the history.
    fn is_covered_by(&self, other: &HeldHistory) -> bool {
        has_all_of(&other.history, &self.own.history) && other.lacks <= self.own.lacks
    }

    /// Records that the log has an announcement of this history, which has the age `age`.
    fn handle_announced(&mut self, age: Duration, now: Instant) {
        let until = now + max_quiet(self.own.history.max_age()).saturating_sub(age);
        self.announce_at = self.announce_at.max(Some(until));
    }
}

/// Whether `history` keeps every message that `other` keeps.
fn has_all_of(history: &HistorySummary, other: &HistorySummary) -> bool {
    history.includes(other) && history.common_limits(other) == other.limits()
}

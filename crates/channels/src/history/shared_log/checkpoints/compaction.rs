//! Decides how large the shared log may be, when a history needs a checkpoint, and which entries the broker can drop.
//!
//! As with the append-only file of Redis, the log is compacted when it has grown to a multiple of its kept content: one
//! node writes checkpoints, and then all nodes may trim the entries before them.
//!
//! The *share* is the number of bytes that the log may take in the broker. A *segment* is the most bytes of messages
//! between two checkpoints of a history: at most a quarter of the share. A history is *covered* up to the bid with
//! which its newest whole checkpoint began. A *bid* is the entry with which a node asks to write a checkpoint.
//!
//! Many offsets here come from `extent.before_newest(age, bytes, now)`. It returns the offset just before the newest
//! entries that are younger than `age` and fit into `bytes`. `Duration::MAX` or `u64::MAX` turns that limit off.

use std::time::{Duration, Instant};

use super::needs::HEARTBEAT;
use super::share::SEGMENTS_IN_LOG;
use super::{CheckpointKeeper, CheckpointPhase, CheckpointedHistory, STALL};
use crate::access::{MAX_REVOCATION_BYTES, RevocationSpace};
use crate::history::shared_log::broker::LogLimits;
use crate::history::shared_log::control::ControlMessage;
use crate::history::shared_log::copies::RevocationCopies;
use crate::history::summary::HistorySummary;
use crate::times::MAX_OUTAGE;

/// Checkpoints are due when they let the nodes trim this many times their own size.
const GAIN: u64 = 2;

/// Entries of this age may take three segments instead of one. In a burst, even a healthy node can be a segment behind.
const BURST: Duration = Duration::from_secs(5);

/// How long the broker counts as full after it has refused an entry for lack of space.
const FULL_FOR: Duration = Duration::from_secs(3);

/// The longest time for which broadcasts wait for the next part of an overdue checkpoint.
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Within the safe distance, nodes renew a revocation only once the log has grown by this many times the size of the
/// copies that all of them would write.
const MIN_BYTES_PER_COPIED_BYTE: u64 = 16;

/// The kinds of entries that a node may append now. Each variant includes the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WritePermit {
    /// The node must first read back what it has written.
    Nothing,
    /// Copies of revocations, and small control messages. More could push the last copy of a revocation out of the log.
    Revocations,
    Checkpoints,
    Broadcasts,
}

/// The size and the start of the messages that this node keeps of one history now.
#[derive(Clone, Copy, Debug)]
pub(in crate::history) struct KeptContent {
    /// An upper estimate of the size of its checkpoint.
    pub(in crate::history) bytes: u64,
    /// How much has expired since its newest message came, if other messages have yet to expire.
    pub(in crate::history) expired_bytes: u64,
    /// The offset of its oldest message. For revocations, this already allows for checkpoints.
    pub(in crate::history) oldest: Option<u64>,
    pub(in crate::history) has_answers: bool,
    pub(in crate::history) is_of_revocations: bool,
}

/// What this node has done about the size of the log, and what the broker has answered.
#[derive(Debug)]
pub(super) struct LogSpace {
    /// The size limit that the node has last chosen for the log.
    max_bytes: Option<usize>,
    /// The offset before which the node has last trimmed the log.
    trimmed: u64,
    /// Until when the broker counts as full.
    full_until: Instant,
}

impl LogSpace {
    pub(super) fn new(now: Instant) -> Self {
        Self { max_bytes: None, trimmed: 0, full_until: now }
    }
}

impl CheckpointKeeper {
    /// The limits with which the log has space for the histories of all nodes, however full these are.
    pub(in crate::history) fn needed(&self) -> LogLimits {
        let LogLimits { max_age, max_bytes, .. } = self.needs.limits();
        LogLimits::new(max_age.max(self.share.of_unkept.max_age), max_bytes.max(self.share.of_unkept.max_bytes))
    }

    /// The size of the [share](super::share), in bytes.
    pub(in crate::history) fn share_bytes(&self) -> usize {
        self.share.bytes(self.needed().max_bytes)
    }

    /// The bytes that all histories and revocations must fit into; `None` if their own limits ensure that.
    pub(in crate::history) fn small_segment(&self) -> Option<usize> {
        (self.segment() < self.needs.segment()).then(|| self.segment() as usize)
    }

    /// The space for revocations. In a small broker, they leave a quarter of the segment to the histories, and the old
    /// ones get only a quarter.
    pub(in crate::history) fn revocation_space(&self) -> RevocationSpace {
        let quarter =
            self.small_segment().map_or(MAX_REVOCATION_BYTES, |segment| MAX_REVOCATION_BYTES.min(segment / 4));
        RevocationSpace { all_bytes: MAX_REVOCATION_BYTES.min(3 * quarter), old_bytes: quarter }
    }

    /// The most bytes of messages between two checkpoints of a history.
    pub(super) fn segment(&self) -> u64 {
        self.needs.segment().min(self.largest_segment())
    }

    /// The largest segment that the share allows.
    pub(in crate::history) fn largest_segment(&self) -> u64 {
        self.share_bytes() as u64 / SEGMENTS_IN_LOG
    }

    /// The limits beyond which the broker itself drops entries, whether or not a checkpoint has them.
    pub(in crate::history) fn limits(&mut self, contents: &[KeptContent], min_bytes: usize, now: Instant) -> LogLimits {
        self.needs.expire(now);
        let needed = self.needed();
        // Revocations cannot be shortened if the share shrinks, so the log gets space for two checkpoints of them.
        let revocation_bytes = revocations_content(contents).map_or(0, |content| content.bytes);
        // Round down to whole segments, so revocations that take less than a segment add nothing.
        let excess_bytes = revocation_bytes - revocation_bytes % self.segment().max(1);
        let wanted = self.share_bytes().saturating_add(2 * excess_bytes as usize).max(min_bytes);

        // Lower the limit only when that drops nothing that the histories need, and leaves space for a checkpoint.
        let three_segments = wanted as u64 / SEGMENTS_IN_LOG * 3;
        let fits = self.extent.bytes_from(self.needed_from(contents)) <= three_segments;
        let max_bytes = if fits { wanted } else { wanted.max(self.space.max_bytes.unwrap_or(needed.max_bytes)) };
        self.space.max_bytes = Some(max_bytes);
        LogLimits { max_bytes: self.share.granted(max_bytes), keep_from: self.keep_from(contents), ..needed }
    }

    /// No entry before this offset has the last copy of a revocation. That stays true however the log grows.
    fn keep_from(&self, contents: &[KeptContent]) -> Option<u64> {
        let revocations = revocations_content(contents)?;
        Some(revocations.oldest.unwrap_or(self.extent.last()))
    }

    /// The broker has refused an entry for lack of space.
    pub(in crate::history) fn handle_full(&mut self, now: Instant) {
        self.space.full_until = now + FULL_FOR;
    }

    fn is_full(&self, now: Instant) -> bool {
        now < self.space.full_until
    }

    /// Whether broadcasts must wait for a checkpoint that is being written, because they would soon push the previous
    /// one out of the log.
    pub(in crate::history) fn is_overdue(&self, now: Instant) -> bool {
        let exceeds_one_and_a_half_segments = |history: &CheckpointedHistory| {
            let uncovered_bytes = self.growth.written - history.covered_at.written;
            uncovered_bytes / 3 > self.segment() / 2
        };
        now < self.newest_part.read_at + MAX_PAUSE && self.histories.iter().any(exceeds_one_and_a_half_segments)
    }

    /// Schedules a new copy of each revocation whose last copy in the log is lost, or lies too far back. Returns
    /// whether other entries must wait for the new copies.
    ///
    /// A *distance* is the number of bytes that follow a copy in the log. `docs/internals/cluster.md` explains the
    /// numbers, in "How the log keeps revocations".
    pub(in crate::history) fn renew(
        &self,
        revocations: &mut RevocationCopies,
        nodes: u64,
        batch_bytes: u64,
        now: Instant,
    ) -> bool {
        let revocation_bytes = revocations.bytes() as u64;
        let quarter = self.largest_segment();
        // Seven eighths of the share.
        let seven_eighths = 7 * quarter / 2;
        let in_flight_bytes = nodes * (batch_bytes + batch_bytes.max(self.growth.largest_entry_bytes));
        // With a shorter distance, nodes would write nothing but copies.
        let min_distance = quarter.max(2 * revocation_bytes);
        let safe_distance = seven_eighths.saturating_sub(revocation_bytes + in_flight_bytes).max(min_distance);

        // A full broker may accept a new copy only after a trim, so the last copy stays in the newer half of the log.
        let half_of_log = self.extent.bytes_from(self.space.trimmed) / 2;
        let early_distance = half_of_log.max(MIN_BYTES_PER_COPIED_BYTE * nodes * revocation_bytes);
        let wanted_distance = safe_distance.min(early_distance).max(self.min_trim_bytes());

        let is_beyond = |offset: u64, distance: u64| self.extent.bytes_from(offset) > distance;
        // The history of revocations comes first.
        let mut renew_before = self.histories[0].covered_at.offset.max(self.aged_before(now));
        if let Some(oldest) = revocations.oldest_offset()
            && is_beyond(oldest, wanted_distance)
        {
            let halfway = self.extent.before_newest(Duration::MAX, wanted_distance / 2, now);
            renew_before = renew_before.max(oldest + 1).max(halfway);
            revocations.request_renewal();
        }
        revocations.check_log(self.extent.first(), renew_before, now);

        let allowed_distance = if self.is_full(now) { wanted_distance } else { wanted_distance.max(safe_distance) };
        revocations.oldest_offset().is_some_and(|oldest| is_beyond(oldest, allowed_distance))
    }

    /// If a checkpoint is due, returns the message with which this node asks to write it.
    pub(in crate::history) fn poll_bid(
        &mut self,
        contents: &[KeptContent],
        now: Instant,
        random: impl FnOnce() -> u64,
    ) -> Option<ControlMessage> {
        if self.is_busy(now) {
            return None;
        }
        // Drop a checkpoint whose writer has stopped, because its loaders hold memory.
        self.phase = CheckpointPhase::Idle;
        let due = (0..contents.len()).filter(|index| self.is_due(*index, contents, now));
        let index = due.min_by_key(|index| self.histories[*index].covered_at)?;
        let id = random();
        self.phase = CheckpointPhase::Bidding { id, index, stalls_at: now + STALL };
        Some(ControlMessage::Bid { id, seen: self.extent.last(), of: self.histories[index].own.clone() })
    }

    /// Whether this node writes a checkpoint, has bid for one, or must bid for one for messages that the log has
    /// dropped.
    pub(in crate::history) fn is_writing(&self, contents: &[KeptContent], now: Instant) -> bool {
        let must_repair = |index: usize| self.histories[index].is_lost && self.is_due(index, contents, now);
        if !self.is_busy(now) {
            return (0..contents.len()).any(must_repair);
        }
        match &self.phase {
            CheckpointPhase::Bidding { .. } => true,
            CheckpointPhase::Following { checkpoint, .. } => checkpoint.writer.is_some(),
            CheckpointPhase::Idle | CheckpointPhase::Missed { .. } => false,
        }
    }

    /// Whether the history with this index needs a checkpoint now.
    fn is_due(&self, index: usize, contents: &[KeptContent], now: Instant) -> bool {
        let history = &self.histories[index];
        let covered = history.covered_at;
        let may_retry = history.attempts.may_retry(now);
        if history.attempts.is_unfinished && !may_retry {
            return false;
        }

        let kept_bytes: u64 = contents.iter().map(|content| content.bytes).sum();
        if self.is_full(now) {
            // In a full broker, a checkpoint must free clearly more space than it takes.
            let min_gain = kept_bytes + kept_bytes / 2 + self.min_trim_bytes();
            return may_retry && self.extent.bytes_from(covered.offset) >= min_gain;
        }

        // Count the expired messages, so that the node waits until a history that is expiring has become empty. A
        // checkpoint of its remaining messages would stay in the log for slow nodes.
        let expired_bytes: u64 = contents.iter().map(|content| content.expired_bytes).sum();
        // Entries before the first control message between nodes do not count; see `LogGrowth`.
        let from = covered.offset.max(self.growth.first_control.unwrap_or(u64::MAX));
        let min_gain = (GAIN * (kept_bytes + expired_bytes)).max(self.share.min_segment / 4);
        // The first comparison is cheap, and nearly always decides.
        let frees_enough = self.extent.bytes_from(from) >= min_gain
            && self.bytes_between(from, self.kept_for_slow_nodes(now)) >= min_gain;
        if frees_enough {
            return true;
        }

        let is_segment_full = self.growth.written - covered.written >= self.segment();
        // `wanted_after` is 0 if no node has asked, which `max(1)` rules out.
        let is_wanted_by_other_node = history.wanted_after >= covered.offset.max(1);
        let needs_repair = history.is_lost && may_retry;
        is_segment_full || is_wanted_by_other_node || needs_repair || self.outlives_log(history, &contents[index], now)
    }

    /// Whether the broker will soon drop an entry for its age, although the history needs it. Only a long answer gets
    /// that old: the log's age limit exceeds that of each history by more than [`HEARTBEAT`].
    fn outlives_log(&self, history: &CheckpointedHistory, content: &KeptContent, now: Instant) -> bool {
        if !content.has_answers {
            return false;
        }
        let age = self.needed().max_age.saturating_sub(HEARTBEAT);
        (self.extent.first()..=self.extent.before_newest(age, u64::MAX, now)).contains(&history.needed_from(content))
    }

    /// The broker has reported the offset of its oldest entry. Finds the histories whose messages are now neither in
    /// the log nor in a whole checkpoint. After the last check before a shutdown, each gets one more attempt at once.
    pub(in crate::history) fn handle_first(&mut self, first: u64, is_last_check: bool, contents: &[KeptContent]) {
        self.extent.set_first(first);
        let has_dropped_control = self.growth.first_control.is_some_and(|offset| offset < first);
        for (history, content) in self.histories.iter_mut().zip(contents) {
            // The node writes lost revocations back as messages, so they need no checkpoint.
            history.is_lost = !content.is_of_revocations && has_dropped_control && history.needed_from(content) < first;
            if is_last_check {
                history.attempts.skip_delay();
            }
        }
    }

    /// The offset before which the broker can drop all entries, if that is worth a call. `running` has the histories
    /// of the other running nodes. Those of stopped nodes count only while the broker has space.
    pub(in crate::history) fn trim_offset(
        &self,
        contents: &[KeptContent],
        running: &[HistorySummary],
        now: Instant,
    ) -> Option<u64> {
        let is_full = self.is_full(now);
        let mut offset = self.needed_from(contents).min(self.kept_for_slow_nodes(now));
        // A checkpoint also says which topics have lost nothing, which spares old positions a gap. Only a full broker
        // gives that up, and drops expired entries without a checkpoint.
        for (history, content) in self.histories.iter().zip(contents) {
            let expired = if !is_full {
                0
            } else if content.is_of_revocations {
                // No client has a position in the revocations.
                u64::MAX
            } else {
                self.extent.before_newest(history.own.history.max_age(), u64::MAX, now)
            };
            offset = offset.min(history.covered_at.offset.max(expired));
        }

        for (covered, max_age) in self.needs.of_other_nodes(|history| !is_full || running.contains(history)) {
            offset = offset.min(covered.max(self.extent.before_newest(max_age, u64::MAX, now)));
        }
        if let CheckpointPhase::Following { checkpoint, .. } = &self.phase {
            offset = offset.min(checkpoint.bid.at.offset);
        }

        // Some brokers cannot spare the revocations when they drop entries for size, so their adapter leaves the size
        // limit to this trim. Trim at least down to that limit, but never beyond the oldest copy of a revocation.
        if let Some(keep_from) = self.keep_from(contents)
            && let Some(max_bytes) = self.space.max_bytes
        {
            let within_limit = self.extent.before_newest(Duration::MAX, max_bytes as u64, now);
            offset = offset.max(keep_from.min(within_limit));
        }

        let first = self.extent.first().max(self.space.trimmed);
        // A log with revocations has no age limit in the broker, so this trim takes its place.
        let aged = revocations_content(contents)
            .and_then(|content| content.oldest)
            .map_or(0, |oldest| oldest.min(self.aged_before(now)));
        let is_worth_a_call =
            aged > first || (offset > first && self.bytes_between(first, offset) >= self.min_trim_bytes());
        // A stored log need not announce its histories. A node that has none then cannot tell which entries to keep.
        if is_worth_a_call && !self.histories.is_empty() { Some(offset.max(aged)) } else { None }
    }

    /// The entries before this offset are too old for all histories.
    fn aged_before(&self, now: Instant) -> u64 {
        self.extent.before_newest(self.needed().max_age, u64::MAX, now)
    }

    /// The broker has answered the call to trim. It may lack the means or the right, so the node does not ask again.
    pub(in crate::history) fn handle_trimmed(&mut self, offset: u64) {
        if offset <= self.extent.last() {
            self.space.trimmed = offset;
        }
    }

    /// The offset from which a new node must read to get all that this node keeps.
    fn needed_from(&self, contents: &[KeptContent]) -> u64 {
        let offsets = self.histories.iter().zip(contents).map(|(history, content)| history.needed_from(content));
        offsets.min().unwrap_or(u64::MAX)
    }

    /// The offset from which entries stay although a checkpoint has them, because other nodes may not have read them.
    fn kept_for_slow_nodes(&self, now: Instant) -> u64 {
        let quarter = self.largest_segment();
        if self.is_full(now) {
            return self.extent.before_newest(BURST, quarter, now);
        }
        let has_space = self.share_bytes() >= self.needed().max_bytes;
        let bytes = if has_space { quarter.max(self.share.of_unkept.max_bytes as u64) } else { quarter };
        let for_outage = self.extent.before_newest(MAX_OUTAGE, bytes, now);
        let for_burst = self.extent.before_newest(BURST, 3 * quarter, now);
        for_outage.min(for_burst)
    }

    /// The fewest bytes that are worth a call to trim: 64 KiB, outside tests.
    fn min_trim_bytes(&self) -> u64 {
        self.share.min_segment / 32
    }

    fn bytes_between(&self, from: u64, until: u64) -> u64 {
        self.extent.bytes_from(from).saturating_sub(self.extent.bytes_from(until))
    }
}

impl CheckpointedHistory {
    /// The offset from which a new node must read to get all that this node keeps of this history.
    fn needed_from(&self, content: &KeptContent) -> u64 {
        let oldest = content.oldest.unwrap_or(u64::MAX);
        if content.is_of_revocations { oldest } else { oldest.max(self.covered_at.offset) }
    }
}

fn revocations_content(contents: &[KeptContent]) -> Option<&KeptContent> {
    contents.iter().find(|content| content.is_of_revocations)
}

//! The reader of a node: it decides what to ask the shared log next, and passes the entries to the [`Feed`].
//! This file does no IO.
//!
//! The *shared log* is the list of entries that all nodes append to, in the broker. An entry has an *offset*, its place
//! in the log, and a random *mark*, which tells it from the entry at the same offset of another log. The *bounds* are
//! the first and the last offset of the log. The node calls `poll_step`, and later reports the
//! broker's answer with a `handle_*` method:
//!
//! ```text
//!             has entries
//!   Bounds ───────────────► Entries ─┐ entries
//!    ▲  │ empty              │  ▲────┘
//!    │  └─► Fill             │
//!    └───────┴───────────────┘ an error, no entries for a while, or entries of another log
//! ```
//!
//! Three parts of the reader's state change independently:
//!
//! | field          | says                                                                                        |
//! |----------------|---------------------------------------------------------------------------------------------|
//! | `phase`        | which of the steps above comes next                                                         |
//! | `cursor`       | how far the node has read; `None` if it has to start at the beginning of the log            |
//! | `has_read_old` | `false` while old entries only fill the histories, `true` once clients get the new messages |
//!
//! The reader never starts on an empty log, but makes the outbox append an entry first. So each position that a client
//! gets contains the random mark of an entry, and is valid in no other log.
//!
//! The bounds also show whether the log has lost an entry of this node. If the broker confirmed an entry before the
//! reader asked for the bounds, that entry must be within the bounds.
//!
//! After a failover or a restore, older positions are still valid in the log, so clients that were away cannot detect
//! the loss. A node that had read the lost entries appends a [loss report](ReadStep::ReportLoss), which empties all
//! histories.
//!
//! A log can also drop its oldest entries before a slow node has read them. The node has then [fallen
//! behind](Loss::Behind), and appends no loss report.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

use super::broker::{LogBounds, LogEntry};
use super::cursor::{EntryMatch, LogCursor};
use super::entry::{EntryContent, EntryError};
use super::outbox::{Outbox, RETRY_DELAY};
use super::unread::UnreadEntries;
use crate::delivery::{Broadcast, Position};
use crate::history::feed::{EntryTiming, Feed, Unreadable};
use crate::history::moment::Moment;
use crate::times::MAX_OUTAGE;

/// How often the reader checks whether a worker with a full queue has caught up.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The first and the longest delay before the reader looks at an empty log again.
const MIN_EMPTY_DELAY: Duration = Duration::from_millis(5);
const MAX_EMPTY_DELAY: Duration = Duration::from_millis(500);

/// How long the reader waits to read back an entry of this node. After that, it asks for the log's bounds, to check
/// whether the entry is lost.
const MAX_UNREAD: Duration = Duration::from_secs(5);

/// Decides what the node asks the shared log next, and passes the entries to the [`Feed`]; see the [module](self).
#[derive(Debug)]
pub(crate) struct SharedLogReader {
    /// `None` until the log has an entry to start with.
    cursor: Option<LogCursor>,
    phase: ReaderPhase,
    /// The reader asks the broker nothing before this time. It waits after an error, and after finding the log empty.
    not_before: Instant,
    /// How long to wait the next time that the log is empty. It doubles each time.
    empty_delay: Duration,
    /// The log was empty, so all its entries are new.
    was_empty: bool,
    /// The node has read the old entries, and delivers new ones to its clients.
    has_read_old: bool,
    /// The losses that the caller has not taken yet.
    losses: Vec<Loss>,
    /// The last position that the node had read, while it reads the log from the start again.
    former_position: Option<Position>,
    /// The log was emptied and has begun again at offset 1, which needs no loss report. If a backup without its oldest
    /// entries replaces that log later, it looks as if the log had only dropped old entries. This flag makes the next
    /// `check_former` suspect a loss in that case.
    has_unreported_loss: bool,
    /// The latest time at which the first message of an entry that the node has read was sent.
    newest_sent_at: Option<SystemTime>,
    /// The entries that this node has appended and not read back yet. Shared with the outbox.
    unread: Arc<Mutex<UnreadEntries>>,
    /// When the reader last asked the broker for the log's bounds: its first and last offset.
    bounds_asked_at: Instant,
    /// When the reader last asked for entries.
    entries_asked_at: Instant,
    /// When the reader asked for the entries that it has last read. This is not the time of the answer, because the
    /// process may have been paused before it handled the answer.
    read_at: Instant,
    /// The offset of the log's newest entry, as the broker has last reported it. `None` once the node has read that
    /// entry.
    reported_last: Option<u64>,
    /// The node must not miss any entry after this offset. It has read the earlier entries, or they are older than the
    /// node. `None` until the broker has first returned the log's bounds.
    needs_after: Option<u64>,
    /// When the node started; `None` once it has read an entry.
    started_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReaderPhase {
    /// The reader is new, or a call has failed. It must fetch the log's bounds, and then check that the log still has
    /// the entry that it has read last.
    Interrupted,
    /// The reader must fetch the log's bounds, because it has got no entries for a while, or an entry of this node is
    /// late. A log that was replaced by a shorter one would look the same as a log without new entries.
    Quiet,
    /// The bounds have shown an empty log, so the outbox must append an entry.
    Empty,
    /// The reader knows the bounds, and asks for entries.
    Reading,
}

/// The next step of the loop that reads the log. Pass the broker's answer to
/// [`LogNode::handle_read`](super::node::LogNode::handle_read).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadStep {
    /// Ask for the bounds.
    Bounds,
    /// Read the entries after this offset. If there are none, wait some seconds for one.
    Entries { after: u64 },
    /// The log is empty, so the node queues a first entry. Wake the loop that appends.
    Fill,
    /// The log has lost entries, so the node queues a report for all nodes. Wake the loop that appends.
    ReportLoss { id: u64 },
    /// Wait until this time.
    Wait(Instant),
}

/// Why clients are told of a gap, or are closed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Loss {
    #[error(
        "the shared log has lost messages: clients are told of a gap. If nobody has emptied the broker, check \
         that it keeps its data on disk and evicts nothing"
    )]
    OtherLog,
    #[error(
        "the broker has confirmed broadcasts that are not in its log: clients are told of a gap. This happens in a \
         failover of Redis, or if the broker does not keep its data on disk"
    )]
    Confirmed,
    #[error("{0}: clients are told of a gap. Check that all nodes run the same release")]
    Unreadable(Unreadable),
    /// The log has dropped entries before this node has read them. Reported only if the log has messages that [no
    /// history keeps](super::unkept), because no gap tells clients of their loss.
    #[error(
        "this node has fallen behind the shared log, and has missed broadcasts or logouts: it closes the clients \
         that they could concern with 1013, so that those log in and load their state again. Check whether the node \
         is overloaded, or was cut off from the broker"
    )]
    Behind,
}

impl SharedLogReader {
    /// The reader of the node that has `outbox`.
    pub(crate) fn new<C>(outbox: &Outbox<C>, now: Instant) -> Self {
        Self {
            cursor: None,
            phase: ReaderPhase::Interrupted,
            not_before: now,
            empty_delay: MIN_EMPTY_DELAY,
            was_empty: false,
            has_read_old: false,
            losses: Vec::new(),
            former_position: None,
            has_unreported_loss: false,
            newest_sent_at: None,
            unread: outbox.unread.clone(),
            bounds_asked_at: now,
            entries_asked_at: now,
            read_at: now,
            reported_last: None,
            needs_after: None,
            started_at: Some(now),
        }
    }

    /// Whether the node has read the old entries, and delivers new ones.
    pub(crate) fn has_read_old(&self) -> bool {
        self.has_read_old
    }

    /// Whether the node has read the old entries, and has no reason to doubt that the broker has the log that it has
    /// read.
    pub(crate) fn is_in_step(&self) -> bool {
        self.has_read_old
            && self.phase != ReaderPhase::Interrupted
            && self.cursor.is_some_and(|cursor| cursor.is_past_old())
    }

    /// Returns the next step of the loop that reads the log.
    pub(crate) fn poll_step(&mut self, feed: &Feed, now: Instant) -> ReadStep {
        if let Some(id) = self.check_former(feed) {
            return ReadStep::ReportLoss { id };
        }
        if let Some(id) = self.check_unread(now) {
            return ReadStep::ReportLoss { id };
        }
        match (self.phase, &self.cursor) {
            (ReaderPhase::Empty, _) => {
                self.phase = ReaderPhase::Interrupted;
                ReadStep::Fill
            }
            _ if now < self.not_before => ReadStep::Wait(self.not_before),
            (ReaderPhase::Reading, Some(_)) if feed.is_full() => ReadStep::Wait(now + CHECK_INTERVAL),
            (ReaderPhase::Reading, Some(cursor)) => {
                self.entries_asked_at = now;
                ReadStep::Entries { after: cursor.after() }
            }
            _ => {
                self.bounds_asked_at = now;
                self.reported_last = None;
                ReadStep::Bounds
            }
        }
    }

    /// How far the node's appends are ahead of the reader.
    pub(super) fn unread_bytes(&self) -> u64 {
        self.unread.lock().bytes()
    }

    /// Returns the losses since the last call, for the caller to log.
    pub(crate) fn take_losses(&mut self) -> Vec<Loss> {
        std::mem::take(&mut self.losses)
    }

    /// Continues after the last entry that the node has read, if the bounds allow that. Otherwise starts again at the
    /// beginning of the log.
    pub(crate) fn handle_bounds(&mut self, bounds: LogBounds, feed: &Feed, now: Instant) {
        let is_quiet = std::mem::replace(&mut self.phase, ReaderPhase::Reading) == ReaderPhase::Quiet;
        // If the log ends earlier than before, it was replaced. The node then needs only the entries after the new end.
        self.needs_after = Some(self.needs_after.map_or(bounds.last, |offset| offset.min(bounds.last)));
        let is_behind = self.check_behind(bounds.first, feed);
        if let Some(cursor) = &mut self.cursor
            && ((is_quiet && cursor.is_at_end(bounds)) || cursor.resume(bounds))
        {
            self.reported_last = Some(bounds.last);
            return;
        }

        self.forget_log(feed, is_behind, now);
        // Stop waiting to read back the entries that this node has appended. The log may have dropped them because they
        // were too old, and the node need not report that to the other nodes as a loss.
        self.unread.lock().forget_confirmed_before(self.bounds_asked_at);
        let is_log_empty = bounds.first > bounds.last || bounds.last == 0;
        if is_log_empty {
            self.phase = ReaderPhase::Empty;
            self.not_before = now + self.empty_delay;
            self.was_empty = true;
            self.empty_delay = MAX_EMPTY_DELAY.min(2 * self.empty_delay);
            return;
        }
        let cursor = LogCursor::new(bounds);
        feed.restart(cursor.after());
        self.cursor = Some(cursor);
        self.empty_delay = MIN_EMPTY_DELAY;
    }

    /// Adds the entries that the broker has returned to `feed`. `publish` is called with each new message, in the order
    /// of the log.
    pub(crate) fn handle_entries(
        &mut self,
        entries: &[LogEntry],
        feed: &Feed,
        now: Moment,
        publish: impl Fn(&Broadcast),
    ) {
        if entries.is_empty() {
            self.phase = ReaderPhase::Quiet;
        }
        for entry in entries {
            let offset = entry.offset;
            let is_behind = self.check_behind(offset, feed);
            let Some(cursor) = &mut self.cursor else { return };
            // If the log has dropped the next old entries, continue with this entry. A full log drops an entry for each
            // new one, so a node that started over each time would never get ready.
            if !self.has_read_old && cursor.skip_to(offset) {
                feed.restart(cursor.after());
                self.unread.lock().clear();
            }
            let matched = cursor.take(entry);
            let is_past_old = cursor.is_past_old();
            match matched {
                EntryMatch::Next(content, mark) => self.add_next(offset, content, mark, feed, now, &publish),
                EntryMatch::Known => {}
                EntryMatch::Lost => return self.forget_log(feed, is_behind, now.instant),
            }
            if !self.has_read_old && is_past_old {
                self.has_read_old = true;
                feed.resume();
            }
        }
        self.read_at = self.entries_asked_at;
    }

    /// Records that the node has read the next entry of the log, and adds that entry to `feed`.
    fn add_next(
        &mut self,
        offset: u64,
        content: Result<EntryContent, EntryError>,
        mark: u32,
        feed: &Feed,
        now: Moment,
        publish: &impl Fn(&Broadcast),
    ) {
        let sent_at = content.as_ref().ok().and_then(first_sent_at);
        // Only the first entry that the node ever reads finds `started_at` set.
        if let Some(started_at) = self.started_at.take()
            && has_missed_since_start(feed, offset, sent_at, started_at, now.instant)
        {
            self.losses.push(Loss::Behind);
        }
        // A log that has begun after the loss accepts no position from before it, and needs no loss report.
        if self.former_position.is_some() && self.begins_new_log(offset, sent_at) {
            self.former_position = None;
            self.has_unreported_loss = true;
        }

        self.newest_sent_at = self.newest_sent_at.max(sent_at);
        self.needs_after = self.needs_after.max(Some(offset));
        self.unread.lock().handle_read(mark);

        let timing = if self.was_empty {
            // There are no old entries to read, so the node delivers this one.
            self.was_empty = false;
            self.has_read_old = true;
            EntryTiming::First
        } else if self.has_read_old {
            EntryTiming::Live
        } else {
            EntryTiming::Old
        };
        if let Some(unreadable) = feed.add_entry(content, mark, timing, now, publish) {
            self.losses.push(Loss::Unreadable(unreadable));
        }
    }

    /// Whether this entry is the first of a log that has begun after all that the node has read before.
    fn begins_new_log(&self, offset: u64, sent_at: Option<SystemTime>) -> bool {
        let is_newer = match sent_at {
            Some(sent_at) => self.newest_sent_at.is_none_or(|newest| sent_at > newest),
            // The entry has no time, so it counts as new only if the node has seen the log empty.
            None => self.was_empty,
        };
        offset == 1 && is_newer
    }

    pub(crate) fn handle_failure(&mut self, now: Instant) {
        self.phase = ReaderPhase::Interrupted;
        self.not_before = now + RETRY_DELAY;
    }

    /// Once the node has read the log from the start again, checks whether the log has lost the last entry that the
    /// node had read before. If so, returns the id for an entry that reports the loss.
    fn check_former(&mut self, feed: &Feed) -> Option<u64> {
        if !self.has_read_old {
            return None;
        }
        let last = self.former_position.take()?;
        let is_suspected = std::mem::take(&mut self.has_unreported_loss);
        let has_lost = feed.state().marks.has_lost(last, is_suspected);
        has_lost.then(|| report_id(last.mark, last.place.offset))
    }

    /// Checks whether the log has lost an entry of this node that the node had not read back. If so, returns the id for
    /// an entry that reports the loss.
    fn check_unread(&mut self, now: Instant) -> Option<u64> {
        if self.phase == ReaderPhase::Interrupted {
            return None;
        }
        let cursor = self.cursor.as_ref()?;
        let mut unread = self.unread.lock();
        if let Some(last) = self.reported_last.take_if(|last| cursor.is_past_old() && cursor.after() >= *last)
            && let Some(mark) = unread.confirmed_before(self.bounds_asked_at)
        {
            // Forget all unread entries: the report of this loss is appended after them, so it covers their loss, too.
            unread.clear();
            self.losses.push(Loss::Confirmed);
            return Some(report_id(mark, last));
        }
        if self.reported_last.is_none()
            && let Some(late_before) = now.checked_sub(MAX_UNREAD)
            && unread.confirmed_before(late_before).is_some()
        {
            self.phase = ReaderPhase::Quiet;
        }
        None
    }

    /// Handles the news that the log has no entries before the offset `first`. Returns whether the node needed one of
    /// them, and so has [fallen behind](Loss::Behind). That only matters if the log carries "unkept" messages: those
    /// that no history keeps, so that no gap tells clients of their loss.
    fn check_behind(&mut self, first: u64, feed: &Feed) -> bool {
        let dropped = first.saturating_sub(1);
        let is_behind = feed.has_unkept() && self.needs_after.is_some_and(|offset| offset < dropped);
        if is_behind {
            self.needs_after = Some(dropped);
            self.losses.push(Loss::Behind);
        }
        is_behind
    }

    /// Forgets the entries that the node has read, because it has fallen behind, or the broker now has another log.
    fn forget_log(&mut self, feed: &Feed, is_behind: bool, now: Instant) {
        if self.cursor.take().is_some_and(|cursor| cursor.has_read()) {
            self.former_position.get_or_insert(feed.state().last());
            // The log may have trimmed even an entry whose confirmation is still on its way.
            self.unread.lock().clear();
        }
        if std::mem::take(&mut self.has_read_old) {
            // After an outage this long, the former log would have dropped entries that this node has not read. The
            // new log cannot show whether it did, so assume that the node has fallen behind.
            let is_late = feed.has_unkept() && now > self.read_at + MAX_OUTAGE;
            if !is_behind {
                self.losses.push(if is_late { Loss::Behind } else { Loss::OtherLog });
            }
            feed.restart(0);
        }
    }
}

/// When the first message of an entry was sent. Loss reports do not count.
fn first_sent_at(content: &EntryContent) -> Option<SystemTime> {
    content.messages.iter().find(|message| !message.is_loss_report()).map(|message| message.sent_at)
}

/// Whether the log may have dropped broadcasts or logouts for the clients that a node has served before it first
/// reached the broker. `offset` and `sent_at` describe the first entry that the node reads.
fn has_missed_since_start(
    feed: &Feed,
    offset: u64,
    sent_at: Option<SystemTime>,
    started_at: Instant,
    now: Instant,
) -> bool {
    if offset <= 1 || !feed.has_unkept() {
        return false;
    }
    match sent_at {
        Some(sent_at) => feed.is_new_unkept(sent_at),
        None => now > started_at + MAX_OUTAGE,
    }
}

/// The id of the entry that reports a loss. Nodes that have lost the same entries choose the same id, so the broker
/// appends only one loss report.
fn report_id(mark: u32, offset: u64) -> u64 {
    (u64::from(mark) << 32) ^ offset
}

#[cfg(test)]
mod tests {
    use wingbeat_transport::hooks::QueueAccount;

    use super::super::checkpoints::LogShare;
    use super::super::control::ControlMessage;
    use super::*;
    use crate::history::feed::FeedSource;
    use crate::history::state::Patterns;

    /// An answer of the broker: the log's bounds, or entries that were read. Each has a first and a last offset.
    #[derive(Clone, Copy, Debug)]
    enum LogAnswer {
        Bounds(u64, u64),
        Read(u64, u64),
        /// No answer for six minutes.
        Silence,
    }
    use LogAnswer::{Bounds, Read, Silence};

    fn losses(answers: &[LogAnswer], has_unkept: bool) -> String {
        let mut now = Moment { instant: Instant::now(), wall: SystemTime::UNIX_EPOCH };
        let feed = Feed::new(
            Patterns::new(Vec::new()),
            FeedSource::Shared(LogShare::without_minimum()),
            Arc::default(),
            now.instant,
        );
        let feed = feed.with_unkept_since(has_unkept.then_some(now.wall));
        let mut reader =
            SharedLogReader::new(&Outbox::<()>::new(Duration::ZERO, QueueAccount::default(), now.instant), now.instant);
        let entry =
            |offset| LogEntry { offset, entry: EntryContent { mark: offset as u32, messages: Vec::new() }.encode() };
        for &answer in answers {
            match answer {
                Silence => now.instant += Duration::from_mins(6),
                Bounds(first, last) => reader.handle_bounds(LogBounds { first, last }, &feed, now.instant),
                Read(first, last) => {
                    reader.poll_step(&feed, now.instant);
                    reader.handle_entries(&Vec::from_iter((first..=last).map(entry)), &feed, now, |_| {});
                }
            }
        }
        format!("{:?}", reader.take_losses())
    }

    #[test]
    fn a_node_is_behind_if_the_log_has_turned_over_before_the_node_first_reached_it() {
        let (start, second) = (Moment { instant: Instant::now(), wall: SystemTime::now() }, Duration::from_secs(1));
        for (offset, sent_at, waited, expected) in [
            (5, Some(start.wall - second), 2 * MAX_OUTAGE, "[]"),
            (1, Some(start.wall + second), 2 * MAX_OUTAGE, "[]"),
            (5, Some(start.wall + second), second, "[Behind]"),
            (5, None, second, "[]"),
            (5, None, 2 * MAX_OUTAGE, "[Behind]"),
        ] {
            let source = FeedSource::Shared(LogShare::without_minimum());
            let feed = Feed::new(Patterns::new(Vec::new()), source, Arc::default(), start.instant);
            let feed = feed.with_unkept_since(Some(start.wall));
            let mut reader = SharedLogReader::new(
                &Outbox::<()>::new(Duration::ZERO, QueueAccount::default(), start.instant),
                start.instant,
            );
            let now = Moment { instant: start.instant + waited, ..start };
            let messages = Vec::from_iter(sent_at.map(|at| ControlMessage::Histories(Vec::new()).encode(1, at)));
            let entry = EntryContent { mark: 1, messages }.encode();
            reader.handle_bounds(LogBounds { first: offset, last: offset }, &feed, now.instant);
            reader.handle_entries(&[LogEntry { offset, entry }], &feed, now, |_| {});
            assert_eq!(format!("{:?}", reader.take_losses()), expected, "{offset} after {waited:?}");
        }
    }

    #[test]
    fn a_node_is_behind_if_the_log_has_dropped_an_unread_entry_that_is_newer_than_the_node() {
        for (answers, expected) in [
            // The log drops entries from before the start of the node.
            (&[Bounds(50, 60), Read(55, 56), Bounds(58, 70), Read(61, 70)][..], "[]"),
            (&[Bounds(50, 60), Read(62, 70)], "[Behind]"),
            (&[Bounds(50, 60), Bounds(62, 70), Read(62, 70)], "[Behind]"),
            (&[Bounds(1, 0), Bounds(2, 9)], "[Behind]"),
            // The node has read the old entries, and then reconnects or continues to read.
            (&[Bounds(1, 3), Read(1, 5), Bounds(5, 9), Read(5, 9)], "[]"),
            (&[Bounds(1, 3), Read(1, 5), Bounds(6, 9), Read(6, 9)], "[OtherLog]"),
            (&[Bounds(1, 3), Read(1, 5), Bounds(7, 9), Read(7, 9)], "[Behind]"),
            (&[Bounds(1, 3), Read(1, 5), Bounds(10, 9), Bounds(10, 10)], "[Behind]"),
            (&[Bounds(1, 3), Read(1, 5), Read(7, 9), Bounds(7, 9), Read(7, 9)], "[Behind]"),
            // The node falls behind again while it reads the log from the start.
            (&[Bounds(1, 3), Read(1, 5), Bounds(7, 20), Read(7, 8), Read(10, 20)], "[Behind, Behind]"),
            // The log is emptied or restored, and later the node falls behind the new one.
            (&[Bounds(50, 60), Read(50, 60), Bounds(1, 0), Bounds(1, 1), Read(1, 1)], "[OtherLog]"),
            (&[Bounds(50, 60), Read(50, 60), Bounds(20, 30), Read(25, 30)], "[OtherLog]"),
            (&[Bounds(50, 60), Read(50, 60), Bounds(1, 2), Read(1, 2), Read(4, 5)], "[OtherLog, Behind]"),
            // The log is replaced during a long outage, or only after it.
            (&[Bounds(1, 3), Read(1, 5), Silence, Bounds(1, 2)], "[Behind]"),
            (&[Bounds(1, 3), Read(1, 5), Silence, Bounds(1, 9), Read(5, 9), Bounds(1, 2)], "[OtherLog]"),
        ] {
            assert_eq!(losses(answers, true), expected, "{answers:?}");
            assert!(!losses(answers, false).contains("Behind"), "{answers:?}");
        }
        assert_eq!(losses(&[Bounds(1, 3), Read(1, 5), Read(7, 9)], false), "[OtherLog]");
    }
}

//! Remembers the log that a node had read before the broker replaced it, or lost a part of it.
//!
//! If a log has lost only its newest entries, as Redis does in a failover, older positions are still valid in it.
//! Clients that were away and nodes that were behind cannot detect such a loss. So a node that had read the lost
//! entries appends a [notice](super::entry::LogMessage::notice), and all nodes that read the notice report a gap to
//! their clients.

use super::marks::Marks;
use super::state::LogState;
use crate::delivery::LogPlace;

/// The identifiers of the entries that a node had read before its log was replaced. They show whether the new log is
/// the former one without its newest entries.
#[derive(Debug)]
pub(super) struct FormerLog {
    marks: Marks,
    /// Whether the new log contains an entry of the former log.
    is_continued: bool,
}

impl FormerLog {
    pub(super) fn new(marks: Marks) -> Self {
        Self { marks, is_continued: false }
    }

    /// The node has read this entry of the new log.
    pub(super) fn handle_entry(&mut self, offset: u64, mark: u32) {
        self.is_continued |= self.marks.get(offset) == Some(mark);
    }

    /// If the new log continues the former one but has lost its end, returns the id for an entry that records the loss.
    /// Nodes that have lost the same entries get the same id, so the broker appends only one such entry.
    pub(super) fn into_notice(self, new: &LogState) -> Option<u64> {
        let last = self.marks.position(LogPlace::end_of(self.marks.last()));
        let id = (u64::from(last.mark) << 32) ^ last.place.offset;
        (self.is_continued && !new.knows(last)).then_some(id)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::{Duration, Instant, SystemTime};

    use wingbeat_phoenix::TopicPattern;

    use super::super::entry::EntryContent;
    use super::super::feed::{Feed, FeedSource};
    use super::super::moment::Moment;
    use super::super::options::History;
    use super::super::outbox::{Outbox, SendStep};
    use super::super::queue::{FeedItem, Serial};
    use super::super::reader::{ReadStep, SharedLogReader};
    use super::super::state::Patterns;
    use crate::history::{LogBounds, LogEntry, LogShare};

    fn node() -> (SharedLogReader, Feed) {
        let patterns = Patterns::new(vec![(TopicPattern::parse("log:*").expect("a pattern"), History::new())]);
        (
            SharedLogReader::new(&Outbox::<()>::new(Duration::ZERO, Instant::now()), Instant::now()),
            Feed::new(patterns, FeedSource::Shared(LogShare::without_minimum()), Arc::default(), Instant::now()),
        )
    }

    fn log(first: u64, marks: &[u32]) -> Vec<LogEntry> {
        let entry = |(offset, &mark)| LogEntry { offset, entry: EntryContent { mark, messages: Vec::new() }.encode() };
        (first..).zip(marks).map(entry).collect()
    }

    /// Connects the node to `log`, and reads all of it. If the node wants to append a notice of lost entries, returns
    /// the id of that notice.
    fn read((reader, feed): &mut (SharedLogReader, Feed), log: &[LogEntry]) -> Option<u64> {
        let bounds = LogBounds { first: log[0].offset, last: log[log.len() - 1].offset };
        reader.handle_failure(Instant::now());
        let now = Moment { instant: Instant::now() + Duration::from_secs(1), wall: SystemTime::UNIX_EPOCH };
        let mut notice = None;
        loop {
            match reader.poll_step(feed, now.instant) {
                ReadStep::Bounds => reader.handle_bounds(bounds, feed, now.instant),
                ReadStep::Entries { after } if after < bounds.last => {
                    reader.handle_entries(&log[(after + 1 - bounds.first) as usize..], feed, now, |_| {});
                }
                ReadStep::Notice { id } => assert_eq!(notice.replace(id), None),
                _ => return notice,
            }
        }
    }

    fn notice(former: &[LogEntry], new: &[LogEntry]) -> Option<u64> {
        let node = &mut node();
        assert_eq!(read(node, former), None);
        read(node, new)
    }

    #[test]
    fn only_a_log_that_has_lost_its_end_needs_a_notice() {
        for (new, expected) in [
            (log(1, &[1, 2]), true),
            (log(2, &[2, 7, 8]), true),
            (log(1, &[1, 2, 3, 4]), false),
            (log(1, &[7, 8]), false),
            (log(5, &[5, 6]), false),
        ] {
            assert_eq!(notice(&log(1, &[1, 2, 3]), &new).is_some(), expected, "{new:?}");
        }
    }

    #[test]
    fn nodes_share_a_notice_only_if_they_have_lost_the_same() {
        let id = |former, new| notice(&log(1, former), &log(1, new));
        assert_eq!(id(&[1, 2], &[1]), id(&[1, 2], &[1, 7]));
        assert_ne!(id(&[1, 2], &[1]), id(&[1, 2, 3], &[1]));
    }

    #[test]
    fn a_notice_is_never_given_up_and_is_a_gap_for_a_node_that_was_behind() {
        let (start, hour) = (Instant::now(), Duration::from_secs(3_600));
        let mut outbox = Outbox::<()>::new(hour, start);
        outbox.request_notice(9);
        assert!(matches!(outbox.poll_step(start, || 7), SendStep::Append { .. }));
        outbox.handle_failure(start);
        let SendStep::Append { entries: sent, .. } = outbox.poll_step(start + hour, || 7) else {
            panic!("expected the notice again");
        };
        assert_eq!((sent[0].id, outbox.unconfirmed()), (9, 1));
        outbox.handle_confirmed(&[true], start + hour);
        assert!(matches!(outbox.poll_step(start + hour, || 7), SendStep::Wait(_)));

        let (behind, mut entries) = (&mut node(), log(1, &[1]));
        behind.1.start(1);
        read(behind, &entries);
        behind.1.discard(0);
        entries.push(LogEntry { offset: 2, entry: sent[0].entry.clone() });
        read(behind, &entries);
        assert!(matches!(behind.1.take_items(0, Serial::MAX).pop_back(), Some((_, FeedItem::Gap(_)))));
        assert!(behind.0.take_losses().is_empty(), "a notice is no message of another release");
    }
}

//! Tests when a node that finds another log appends a loss report.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use wingbeat_phoenix::hooks::TopicPattern;
use wingbeat_transport::hooks::QueueAccount;

use crate::history::feed::{Feed, FeedSource};
use crate::history::moment::Moment;
use crate::history::options::History;
use crate::history::queue::{FeedItem, Serial};
use crate::history::shared_log::entry::EntryContent;
use crate::history::shared_log::outbox::{AppendStep, Outbox};
use crate::history::shared_log::reader::{ReadStep, SharedLogReader};
use crate::history::state::Patterns;
use crate::history::{LogBounds, LogEntry, LogShare};

fn node() -> (SharedLogReader, Feed) {
    let patterns = Patterns::new(vec![(TopicPattern::parse("log:*").expect("a pattern"), History::new())]);
    (
        SharedLogReader::new(
            &Outbox::<()>::new(Duration::ZERO, QueueAccount::default(), Instant::now()),
            Instant::now(),
        ),
        Feed::new(patterns, FeedSource::Shared(LogShare::without_minimum()), Arc::default(), Instant::now()),
    )
}

fn log(first: u64, marks: &[u32]) -> Vec<LogEntry> {
    let entry = |(offset, &mark)| LogEntry { offset, entry: EntryContent { mark, messages: Vec::new() }.encode() };
    (first..).zip(marks).map(entry).collect()
}

/// Connects the node to `log`, and reads all of it. If the node wants to append a loss report, returns
/// the id of that loss report.
fn read((reader, feed): &mut (SharedLogReader, Feed), log: &[LogEntry]) -> Option<u64> {
    let bounds = LogBounds { first: log[0].offset, last: log[log.len() - 1].offset };
    reader.handle_failure(Instant::now());
    let now = Moment { instant: Instant::now() + Duration::from_secs(1), wall: SystemTime::UNIX_EPOCH };
    let mut loss_report = None;
    loop {
        match reader.poll_step(feed, now.instant) {
            ReadStep::Bounds => reader.handle_bounds(bounds, feed, now.instant),
            ReadStep::Entries { after } if after < bounds.last => {
                reader.handle_entries(&log[(after + 1 - bounds.first) as usize..], feed, now, |_| {});
            }
            ReadStep::ReportLoss { id } => assert_eq!(loss_report.replace(id), None),
            _ => return loss_report,
        }
    }
}

fn loss_report(former: &[LogEntry], new: &[LogEntry]) -> Option<u64> {
    let node = &mut node();
    assert_eq!(read(node, former), None);
    read(node, new)
}

#[test]
fn every_loss_but_a_trim_needs_a_loss_report() {
    for (new, expected) in [
        (log(1, &[1, 2]), true),
        (log(2, &[2, 7, 8]), true),
        (log(1, &[1, 2, 3, 4]), false),
        (log(1, &[7, 8]), true),
        (log(3, &[7, 8]), true),
        (log(4, &[4, 5]), false),
        (log(5, &[5, 6]), false),
    ] {
        assert_eq!(loss_report(&log(1, &[1, 2, 3]), &new).is_some(), expected, "{new:?}");
    }
}

#[test]
fn nodes_share_a_loss_report_only_if_they_have_lost_the_same() {
    let id = |former, new| loss_report(&log(1, former), &log(1, new));
    assert_eq!(id(&[1, 2], &[1]), id(&[1, 2], &[1, 7]));
    assert_ne!(id(&[1, 2], &[1]), id(&[1, 2, 3], &[1]));
}

#[test]
fn a_loss_report_is_never_given_up_and_is_a_gap_for_a_node_that_was_behind() {
    let (start, hour) = (Instant::now(), Duration::from_hours(1));
    let mut outbox = Outbox::<()>::new(hour, QueueAccount::default(), start);
    outbox.request_loss_report(9);
    assert!(matches!(outbox.poll_step(start, || 7), AppendStep::Append { .. }));
    outbox.handle_failure(start);
    let AppendStep::Append { entries: sent, .. } = outbox.poll_step(start + hour, || 7) else {
        panic!("expected the report again");
    };
    assert_eq!((sent[0].id, outbox.unconfirmed()), (9, 1));
    outbox.handle_confirmed(&[true], start + hour);
    assert!(matches!(outbox.poll_step(start + hour, || 7), AppendStep::Wait(_)));

    let (behind, mut entries) = (&mut node(), log(1, &[1]));
    behind.1.start(1);
    read(behind, &entries);
    behind.1.discard(0);
    entries.push(LogEntry { offset: 2, entry: sent[0].entry.clone() });
    read(behind, &entries);
    assert!(matches!(behind.1.take_items(0, Serial::MAX).pop_back(), Some((_, FeedItem::Gap(_)))));
    assert!(behind.0.take_losses().is_empty(), "a loss report is no message of another release");
}

//! The node with which the fuzz target `log_control` reads [control messages](super::control) and checkpoints.

use std::sync::Arc;
use std::time::Duration;

use wingbeat_phoenix::Topic;
use wingbeat_phoenix::hooks::TopicPattern;

use super::broker::{LogBounds, LogCapacity, LogEntry};
use super::control::ControlMessage;
use super::entry::EntryContent;
use super::node::{AppendAnswer, ClusterView, LogNode, ReadAnswer, UpkeepAnswer};
use crate::access::{Access, Revocation};
use crate::history::{Feed, FeedSource, History, HistorySummary, LogShare, Patterns, now};

/// Gives these payloads, as messages between nodes in the shared log, to a node that has revocations and the
/// history `log:*`.
///
/// The node begins to read after the offset 100. Returns the number of messages that the node then has in `log:1`.
pub(crate) fn read_control_messages(payloads: &[&[u8]]) -> usize {
    let pattern = TopicPattern::parse("log:*").expect("a pattern");
    let patterns =
        Patterns::new(vec![Revocation::history(Duration::MAX), (pattern, History::new().with_max_age(Duration::MAX))]);
    let feed = Feed::new(patterns, FeedSource::Shared(LogShare::without_minimum()), Arc::default(), now().instant);
    let access = Arc::new(Access::default());
    access.keep_revocations(Duration::MAX);
    let feed = Arc::new(feed.with_access(&access));
    let mut node = LogNode::<()>::new(feed.clone(), Duration::ZERO, 0, now().instant);
    node.handle_read(&ReadAnswer::Bounds(LogBounds { first: 101, last: 101 }), &NoOtherNodes, now(), |_| {});
    node.handle_upkeep(UpkeepAnswer::Capacity(LogCapacity::default()), now());
    for (mark, payload) in (1..).zip(payloads) {
        let offset = 100 + u64::from(mark);
        let entry = EntryContent { mark, messages: vec![ControlMessage::to_message(payload, 0, now().wall)] }.encode();
        node.handle_read(&ReadAnswer::Entries(vec![LogEntry { offset, entry }]), &NoOtherNodes, now(), |_| {});
        node.handle_upkeep(UpkeepAnswer::Bounds(LogBounds { first: 101, last: offset }), now());
        node.poll_upkeep(&NoOtherNodes, now());
        node.poll_append(&NoOtherNodes, now(), || 0);
        node.handle_append(AppendAnswer::Confirmed { are_new: &[true] }, now().instant);
    }
    feed.recent(&Topic::from("log:1"), now().instant).len()
}

struct NoOtherNodes;

impl ClusterView for NoOtherNodes {
    fn have_nodes_answered(&self) -> bool {
        true
    }

    fn node_count(&self) -> usize {
        1
    }

    fn others_share_bytes(&self) -> usize {
        0
    }

    fn others_histories(&self) -> Vec<HistorySummary> {
        Vec::new()
    }

    fn max_envelope_bytes(&self) -> usize {
        usize::MAX
    }

    fn is_connected(&self) -> bool {
        true
    }
}

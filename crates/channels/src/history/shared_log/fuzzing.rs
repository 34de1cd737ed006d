//! Lets a fuzz target reach the readers of [control messages](super::control) and checkpoints.

use std::sync::Arc;
use std::time::Duration;

use wingbeat_phoenix::{Topic, TopicPattern};

use super::control::ControlMessage;
use super::entry::EntryContent;
use crate::history::feed::EntryTiming;
use crate::history::{Feed, FeedSource, History, LogShare, Patterns, Revocation, now};

/// Gives these payloads, as messages between nodes in the shared log, to a node that has revocations and the
/// history `log:*`.
///
/// The node begins to read after the offset 100. Returns the number of messages that the node then has in `log:1`.
#[must_use]
pub fn read_control_messages(payloads: &[&[u8]]) -> usize {
    let pattern = TopicPattern::parse("log:*").expect("a pattern");
    let patterns =
        Patterns::new(vec![Revocation::history(Duration::MAX), (pattern, History::new().with_max_age(Duration::MAX))]);
    let feed = Feed::new(patterns, FeedSource::Shared(LogShare::without_minimum()), Arc::default(), now().instant);
    feed.restart(100);
    for (mark, payload) in (1..).zip(payloads) {
        let messages = vec![ControlMessage::to_message(payload, 0, now().wall)];
        feed.add_entry(Ok(EntryContent { mark, messages }), mark, EntryTiming::Live, now(), |_| {});
        feed.handle_time(now().instant);
        let max_bytes = feed.log_limits(0, now()).max_bytes;
        feed.trim_offset(&[], now());
        feed.poll_control(feed.poll_permit(1, 0, 0, now().instant), usize::MAX, max_bytes, now(), || 0);
    }
    feed.recent(&Topic::from("log:1"), now().instant).len()
}

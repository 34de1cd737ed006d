//! Lets a fuzz target reach the readers of [notes](super::note) and checkpoints.

use std::sync::Arc;

use wingbeat_phoenix::{Topic, TopicPattern};

use super::entry::EntryContent;
use super::note::Note;
use super::{Feed, FeedSource, History, Patterns, now};

/// Gives these payloads, as messages between nodes in the shared log, to a node that has the history `log:*`.
///
/// The node begins to read after the offset 100. Returns the number of messages that the node then has in `log:1`.
#[must_use]
pub fn read_notes(payloads: &[&[u8]]) -> usize {
    let pattern = TopicPattern::parse("log:*").expect("a pattern");
    let patterns = Patterns::new(vec![(pattern, History::new().with_max_age(std::time::Duration::MAX))]);
    let feed = Feed::new(patterns, FeedSource::Shared { min_window: 0 }, Arc::default(), now().instant);
    feed.restart(100);
    for (mark, payload) in (1..).zip(payloads) {
        let messages = vec![Note::to_message(payload, 0, now().wall)];
        feed.add_entry(Ok(EntryContent { mark, messages }), mark, false, true, now(), |_| {});
        feed.handle_time(now().instant);
        feed.poll_note(feed.log_limits(now().instant).max_bytes, now(), || 0);
    }
    feed.recent(&Topic::from("log:1"), now().instant).len()
}

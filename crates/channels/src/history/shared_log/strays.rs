//! The topics with history whose broadcasts have bypassed the log, because the sender's node lacks the history. That
//! happens in a deploy that adds a history. This file does no IO.
//!
//! Connected clients get such a broadcast as usual. Clients that were away must get a gap, on every node and also
//! later, so this node reports the topic in the log, with a [`ControlMessage::Strays`]. Until the node has read that
//! report back, it looks up joining clients' topics in this list.
//!
//! The code calls such a broadcast a *stray*. A *gap* tells a client that it may have missed messages.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use wingbeat_phoenix::Topic;

use super::control::ControlMessage;

/// A node reports in the log which broadcasts have bypassed it. This is the most bytes of topics and events in one
/// report. Beyond it, the report names the pattern of their whole history.
const MAX_BYTES: usize = 64 << 10;

/// The shortest time between two reports to other nodes that broadcasts have bypassed the log.
const INTERVAL: Duration = Duration::from_millis(50);

/// If the node has not read its report of bypassed broadcasts back from the log after this time, it appends the report
/// again.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The topics whose broadcasts have bypassed the shared log, until this node has reported them in the log and has read
/// that report back; see the [module](self).
#[derive(Debug, Default)]
pub(in crate::history) struct BypassReports {
    /// The broadcasts for the next report.
    waiting: BypassReport,
    /// The id and the content of the report of bypassed broadcasts that the node has appended and not read back yet.
    sent: Option<(u64, BypassReport)>,
    sent_at: Option<Instant>,
}

#[derive(Debug, Default)]
struct BypassReport {
    /// The events that have bypassed the log, by topic. The events matter, because the history of another node may
    /// exclude some of them.
    events: HashMap<Topic, HashSet<String>>,
    bytes: usize,
    /// The patterns of the histories in which any topic may be affected.
    patterns: HashSet<String>,
    /// Whether this node itself may not have received some of these broadcasts. Its connected clients then need a gap,
    /// too.
    is_missed: bool,
}

impl BypassReports {
    /// Adds the topic and the event of a broadcast that has bypassed the log. `pattern` is the pattern of its history.
    /// `None` stands for any broadcast of that history.
    pub(in crate::history) fn add(&mut self, broadcast: Option<(&Topic, &str)>, pattern: &str) {
        let BypassReport { events, bytes, patterns, .. } = &mut self.waiting;
        match broadcast {
            Some((topic, event)) if events.get(topic).is_some_and(|events| events.contains(event)) => {}
            Some((topic, event)) if *bytes + topic.len() + event.len() <= MAX_BYTES => {
                *bytes += topic.len() + event.len();
                events.entry(topic.clone()).or_default().insert(event.to_owned());
            }
            // The topic is unknown, or the report is full, so name the whole history.
            _ if patterns.contains(pattern) => {}
            _ => {
                patterns.insert(pattern.to_owned());
            }
        }
    }

    /// As [`add`](Self::add) with `None`, if this node may not have received the broadcasts, so that its connected
    /// clients have missed them.
    pub(in crate::history) fn add_missed(&mut self, pattern: &str) {
        self.add(None, pattern);
        self.waiting.is_missed = true;
    }

    pub(in crate::history) fn contains(&self, topic: &str, pattern: &str) -> bool {
        self.waiting.contains(topic, pattern)
            || self.sent.as_ref().is_some_and(|(_, report)| report.contains(topic, pattern))
    }

    pub(in crate::history) fn is_empty(&self) -> bool {
        self.sent.is_none() && self.waiting.is_empty()
    }

    /// Returns the report that the node must append now, if any. A new report begins only after the previous one has
    /// been read back. Until then, the previous one is repeated with the same id.
    pub(in crate::history) fn poll_control(
        &mut self,
        now: Instant,
        random: impl FnOnce() -> u64,
    ) -> Option<ControlMessage> {
        let pause = if self.sent.is_some() { RETRY_AFTER } else { INTERVAL };
        if self.is_empty() || self.sent_at.is_some_and(|at| now < at + pause) {
            return None;
        }
        self.sent_at = Some(now);
        let (id, report) = self.sent.get_or_insert_with(|| (random(), std::mem::take(&mut self.waiting)));
        let broadcasts =
            report.events.iter().flat_map(|(topic, events)| events.iter().map(move |event| (topic, event)));
        let broadcasts = broadcasts.map(|(topic, event)| (topic.to_string(), event.clone())).collect();
        Some(ControlMessage::Strays { id: *id, broadcasts, patterns: report.patterns.iter().cloned().collect() })
    }

    /// Call this when the node reads any node's report of broadcasts that have bypassed the log. Returns `true` only
    /// for a report of this node itself, and only if its connected clients may have missed these broadcasts.
    pub(in crate::history) fn handle_read(&mut self, id: u64) -> bool {
        self.sent.take_if(|(sent, _)| *sent == id).is_some_and(|(_, report)| report.is_missed)
    }
}

impl BypassReport {
    fn contains(&self, topic: &str, pattern: &str) -> bool {
        self.events.contains_key(topic) || self.patterns.contains(pattern)
    }

    fn is_empty(&self) -> bool {
        self.events.is_empty() && self.patterns.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_stays_until_a_control_message_that_was_made_after_its_broadcast_has_come_back() {
        let (mut strays, now) = (BypassReports::default(), Instant::now());
        strays.add(Some((&"a:1".into(), "e")), "a:*");
        let control = strays.poll_control(now, || 1).expect("a report");
        strays.add(Some((&"a:1".into(), "e")), "a:*");
        assert_eq!(strays.poll_control(now + INTERVAL, || 2), None);
        assert_eq!(strays.poll_control(now + RETRY_AFTER, || 2), Some(control));
        strays.handle_read(1);
        assert!(strays.contains("a:1", "a:*") && !strays.contains("a:2", "a:*"));
        assert!(strays.poll_control(now + RETRY_AFTER + INTERVAL, || 2).is_some());
        strays.handle_read(2);
        assert!(strays.is_empty());
    }

    #[test]
    fn too_many_topics_count_as_their_whole_history() {
        let mut strays = BypassReports::default();
        (0..20_000).for_each(|number| strays.add(Some((&format!("a:{number}").into(), "e")), "a:*"));
        assert!(strays.waiting.bytes <= MAX_BYTES && strays.contains("a:x", "a:*") && !strays.contains("b:1", "b:*"));
    }
}

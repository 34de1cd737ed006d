//! How a node describes one of its histories to other nodes, which may have other histories or limits. Nodes of
//! different releases exchange it as JSON, so a new field needs a default. This file does no IO.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use wingbeat_phoenix::events;
use wingbeat_phoenix::hooks::TopicPattern;

use super::memory::KeptRecord;
use super::options::History;
use crate::refusal::to_millis;

/// The pattern, the excluded events and the limits of one history, as a node describes it to the other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HistorySummary {
    pub(crate) pattern: String,
    /// The patterns of the node's earlier histories that overlap with `pattern`. Their topics do not belong to this
    /// history.
    except: Vec<String>,
    without_events: Vec<String>,
    max_messages: u64,
    max_age_ms: u64,
    pub(super) max_bytes: u64,
}

/// The kept messages of one topic and their limits, as the HTTP API shows them.
#[derive(Debug, Serialize)]
pub(crate) struct KeptMessages {
    messages: usize,
    last_event: Option<String>,
    /// When the newest message was sent, in milliseconds since 1970.
    last_at_ms: Option<u64>,
    max_messages: u64,
    max_age_ms: u64,
}

impl HistorySummary {
    /// Describes each history of a node.
    pub(super) fn of_all(histories: &[(TopicPattern, History)]) -> Box<[Self]> {
        let summary = |(index, (pattern, history)): (usize, &(TopicPattern, History))| {
            let earlier = histories[..index].iter().filter(|(earlier, _)| earlier.overlaps(pattern));
            let mut without_events = Vec::from_iter(history.without_events.iter().map(|event| (*event).to_owned()));
            without_events.sort_unstable();
            Self {
                pattern: pattern.to_string(),
                except: earlier.map(|(earlier, _)| earlier.to_string()).collect(),
                without_events,
                max_messages: history.max_messages as u64,
                max_age_ms: history.max_age.as_millis().try_into().unwrap_or(u64::MAX),
                max_bytes: history.max_bytes as u64,
            }
        };
        histories.iter().enumerate().map(summary).collect()
    }

    /// Describes the `records` that this history has of one topic.
    pub(super) fn describe(&self, records: &mut dyn Iterator<Item = &KeptRecord>) -> KeptMessages {
        let mut messages = 0;
        let mut last = None;
        for record in records {
            messages += 1;
            last = Some(record);
        }
        KeptMessages {
            messages,
            last_event: last.map(|last| last.event().to_owned()),
            last_at_ms: last.map(|last| to_millis(last.sent_at().duration_since(UNIX_EPOCH).unwrap_or_default())),
            max_messages: self.max_messages,
            max_age_ms: self.max_age_ms,
        }
    }

    /// Whether this history keeps broadcasts of `event` to `topic`.
    pub(crate) fn keeps(&self, topic: &str, event: &str) -> bool {
        self.has_topic(topic) && event != events::DISCONNECT && self.without_events.iter().all(|other| other != event)
    }

    pub(super) fn has_topic(&self, topic: &str) -> bool {
        pattern_matches(&self.pattern, topic) && !self.except.iter().any(|earlier| pattern_matches(earlier, topic))
    }

    /// Whether this history keeps every topic and event that `other` keeps, whatever their limits.
    pub(super) fn includes(&self, other: &Self) -> bool {
        // Topics that this history leaves out are no obstacle if `other` does not keep them either.
        let is_left_out_too = |pattern: &String| {
            !other.overlaps(pattern) || other.except.iter().any(|of_other| pattern_matches(of_other, pattern))
        };
        self.spans(other) && self.except.iter().all(is_left_out_too)
    }

    /// As [`includes`](Self::includes), but ignores `except`: some of the topics may belong to earlier histories of the
    /// same node.
    pub(crate) fn spans(&self, other: &Self) -> bool {
        pattern_matches(&self.pattern, &other.pattern) && self.has_events_of(other)
    }

    /// Whether `histories`, which are all those of one node, together keep every broadcast that this history keeps.
    pub(super) fn is_covered_by(&self, histories: &[Self]) -> bool {
        let mut sharing = histories.iter().filter(|other| other.shares_topics_with(self));
        histories.iter().any(|other| other.spans(self)) && sharing.all(|other| other.has_events_of(self))
    }

    /// Whether a topic can belong to both histories.
    pub(super) fn shares_topics_with(&self, other: &Self) -> bool {
        self.overlaps(&other.pattern) && !self.leaves_out(other) && !other.leaves_out(self)
    }

    fn leaves_out(&self, other: &Self) -> bool {
        self.except.iter().any(|earlier| pattern_matches(earlier, &other.pattern))
    }

    fn has_events_of(&self, other: &Self) -> bool {
        self.without_events.iter().all(|event| other.without_events.contains(event))
    }

    pub(super) fn overlaps(&self, pattern: &str) -> bool {
        pattern_matches(&self.pattern, pattern) || pattern_matches(pattern, &self.pattern)
    }

    pub(super) fn max_age(&self) -> Duration {
        Duration::from_millis(self.max_age_ms)
    }

    /// The limits on the number of messages, on their age in milliseconds, and on their bytes.
    pub(super) fn limits(&self) -> [u64; 3] {
        [self.max_messages, self.max_age_ms, self.max_bytes]
    }

    /// The lower of each limit of the two histories.
    pub(super) fn common_limits(&self, other: &Self) -> [u64; 3] {
        std::array::from_fn(|index| self.limits()[index].min(other.limits()[index]))
    }
}

/// Whether `pattern` matches `other`: a topic, or all topics of another pattern.
fn pattern_matches(pattern: &str, other: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(prefix) => other.starts_with(prefix),
        None => pattern == other,
    }
}

impl fmt::Display for HistorySummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { pattern, except, without_events, max_messages, max_bytes, .. } = self;
        write!(f, "{pattern:?} ({max_messages} messages, {:?}, {max_bytes} bytes", self.max_age())?;
        if !except.is_empty() {
            write!(f, ", except {except:?}")?;
        }
        if !without_events.is_empty() {
            write!(f, ", without the events {without_events:?}")?;
        }
        f.write_str(")")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a history for each pattern, and returns the summary of the last one.
    fn summary(patterns: &[&str], without_events: &'static [&'static str]) -> HistorySummary {
        let history = History::new().without_events(without_events);
        let histories = Vec::from_iter(patterns.iter().map(|it| (TopicPattern::parse(it).unwrap(), history)));
        HistorySummary::of_all(&histories).into_vec().pop().unwrap()
    }

    #[test]
    fn a_history_includes_another_only_if_it_takes_all_its_broadcasts() {
        for (one, other, expected) in [
            (summary(&["a:*"], &[]), summary(&["b:*", "a:*"], &[]), true),
            (summary(&["a:*"], &[]), summary(&["a:1"], &["typing"]), true),
            (summary(&["a:*"], &[]), summary(&["a:1", "a:*"], &[]), true),
            (summary(&["a:1", "a:*"], &[]), summary(&["a:1*", "a:*"], &[]), true),
            (summary(&["a:1", "a:*"], &[]), summary(&["a:2"], &[]), true),
            (summary(&["a:1", "a:*"], &[]), summary(&["a:*"], &[]), false),
            (summary(&["a:"], &[]), summary(&["a:*"], &[]), false),
            (summary(&["a:*"], &[]), summary(&["*"], &[]), false),
            (summary(&["a:*"], &["typing"]), summary(&["a:*"], &[]), false),
        ] {
            assert_eq!(one.includes(&other), expected, "{one} and {other}");
        }
    }

    #[test]
    fn the_json() {
        let expected = r#"{"pattern":"a:*","except":["a:1"],"without_events":["typing"],"max_messages":100,"max_age_ms":300000,"max_bytes":67108864}"#;
        assert_eq!(serde_json::to_string(&summary(&["a:1", "b", "a:*"], &["typing"])).unwrap(), expected);
    }
}

//! The topics with history whose broadcasts are not in the log. This file does no IO.
//!
//! The code calls such a broadcast a *stray*. A *gap* tells a client that it may have missed messages.
//!
//! | the broadcast | who gets a gap |
//! |---|---|
//! | has *bypassed* the log, because the sender's node lacks the history, as in a deploy that adds one | clients that were away |
//! | is *lost*, because this node has given it up | those clients, and the connected ones |
//!
//! That must hold on every node and also later, so this node reports the topic in the log, with a
//! [`ControlMessage::Strays`]. Until the node has read that report back, it looks up joining clients' topics in this
//! list.
//!
//! ```text
//! add ─► waiting ─► round ─► sent, one report at a time ─► read back
//! ```

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use serde::Serialize;
use wingbeat_phoenix::Topic;

use super::control::{ControlMessage, PART_OVERHEAD};

/// The most memory for the strays that wait. Beyond it, the node notes the pattern of their whole history.
const MAX_BYTES: usize = 4 << 20;

/// The memory of one topic and event, without their text.
const STRAY_OVERHEAD: usize = 256;

/// The largest report, and the part of it that is not its topics, events and patterns.
const MAX_REPORT_BYTES: usize = 64 << 10;
const REPORT_OVERHEAD: usize = PART_OVERHEAD + 128;

/// The shortest time between two reports.
const INTERVAL: Duration = Duration::from_millis(50);

/// The shortest time between two rounds that report lost broadcasts. Each gap makes a client reload its state, which
/// must not add much to the overload that loses the broadcasts.
pub(in crate::history) const LOST_INTERVAL: Duration = Duration::from_secs(1);

/// If the node has not read its report back from the log after this time, it appends the report again.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// How many reports of lost broadcasts a node remembers, to recognize one that was appended again.
const REMEMBERED_REPORTS: usize = 64;

/// The topics whose broadcasts are not in the log, until this node has reported them in the log and has read that
/// report back; see the [module](self).
#[derive(Debug, Default)]
pub(in crate::history) struct StrayReports {
    /// The strays for the next round.
    waiting: Strays,
    /// The strays that the next reports name. It takes no new ones, so that a busy topic cannot keep another waiting.
    round: Strays,
    /// The id and the content of the report that the node has appended and not read back yet.
    sent: Option<(u64, Strays)>,
    sent_at: Option<Instant>,
    /// The ids of the latest reports of lost broadcasts that the node has read, from any node.
    read: VecDeque<u64>,
}

#[derive(Debug, Default)]
struct Strays {
    topics: BTreeMap<Topic, StrayEvents>,
    bytes: usize,
    /// The patterns of the histories in which any topic may be affected.
    patterns: BTreeSet<String>,
    /// Whether this node itself may not have received some of these broadcasts. Its connected clients then need a gap,
    /// too.
    is_missed: bool,
    /// Whether some of these broadcasts are lost, so that the connected clients of all nodes need a gap.
    is_lost: bool,
}

#[derive(Debug)]
struct StrayEvents {
    /// The pattern of the topic's history.
    pattern: String,
    /// The events matter, because the history of another node may exclude some of them.
    events: BTreeSet<String>,
}

impl StrayReports {
    /// Adds the topic and the event of a broadcast that has bypassed the log. `pattern` is the pattern of its history.
    /// `None` stands for any broadcast of that history.
    pub(in crate::history) fn add(&mut self, broadcast: Option<(&Topic, &str)>, pattern: &str) {
        let Strays { topics, bytes, patterns, .. } = &mut self.waiting;
        if patterns.contains(pattern) {
            return;
        }
        match broadcast {
            Some((topic, event)) if topics.get(topic).is_some_and(|known| known.events.contains(event)) => {}
            Some((topic, event)) if *bytes < MAX_BYTES => {
                *bytes += STRAY_OVERHEAD + topic.len() + event.len();
                let new = || StrayEvents { pattern: pattern.to_owned(), events: BTreeSet::new() };
                topics.entry(topic.clone()).or_insert_with(new).events.insert(event.to_owned());
            }
            // The topic is unknown, or the list is full, so name the whole history.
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

    /// As [`add`](Self::add), for a broadcast that this node has given up.
    pub(in crate::history) fn add_lost(&mut self, topic: &Topic, event: &str, pattern: &str) {
        self.add(Some((topic, event)), pattern);
        self.waiting.is_lost = true;
    }

    pub(in crate::history) fn contains(&self, topic: &str, pattern: &str) -> bool {
        self.waiting.contains(topic, pattern)
            || self.round.contains(topic, pattern)
            || self.sent.as_ref().is_some_and(|(_, report)| report.contains(topic, pattern))
    }

    pub(in crate::history) fn is_empty(&self) -> bool {
        self.sent.is_none() && self.round.is_empty() && self.waiting.is_empty()
    }

    /// Returns the report that the node must append now, if any, for an entry of up to `max_bytes`. A new report begins
    /// only after the previous one has been read back. Until then, the previous one is repeated with the same id.
    pub(in crate::history) fn poll_control(
        &mut self,
        max_bytes: usize,
        is_stopping: bool,
        now: Instant,
        random: impl FnOnce() -> u64,
    ) -> Option<ControlMessage> {
        let pause = if self.sent.is_some() {
            RETRY_AFTER
        } else if self.round.is_empty() && self.round.is_lost && !is_stopping {
            LOST_INTERVAL
        } else {
            INTERVAL
        };
        if self.is_empty() || self.sent_at.is_some_and(|at| now < at + pause) {
            return None;
        }
        self.sent_at = Some(now);
        if self.sent.is_none() {
            if self.round.is_empty() {
                self.round = std::mem::take(&mut self.waiting);
            }
            let report = self.round.take_report(max_bytes.min(MAX_REPORT_BYTES).saturating_sub(REPORT_OVERHEAD));
            self.sent = Some((random(), report));
        }
        self.sent.as_ref().map(|(id, report)| report.to_control(*id))
    }

    /// Takes all strays as one report, on a node that has its own log.
    pub(in crate::history) fn take_all(&mut self) -> Option<ControlMessage> {
        let all = std::mem::take(&mut self.waiting);
        (!all.is_empty()).then(|| all.to_control(0))
    }

    /// The broker cannot store a control message. If that is the report, its retry names whole histories instead.
    pub(in crate::history) fn handle_too_large(&mut self) {
        if let Some((_, report)) = &mut self.sent {
            report.patterns.extend(std::mem::take(&mut report.topics).into_values().map(|strays| strays.pattern));
        }
    }

    /// Call this when the node reads any node's report. Returns `true` only for a report of this node itself, and only
    /// if its connected clients may have missed these broadcasts.
    pub(in crate::history) fn handle_read(&mut self, id: u64) -> bool {
        self.sent.take_if(|(sent, _)| *sent == id).is_some_and(|(_, report)| report.is_missed)
    }

    /// Notes that the node has read a report of lost broadcasts. Returns `false` if it has read that report before.
    pub(in crate::history) fn note_lost(&mut self, id: u64) -> bool {
        if self.read.contains(&id) {
            return false;
        }
        if self.read.len() == REMEMBERED_REPORTS {
            self.read.pop_front();
        }
        self.read.push_back(id);
        true
    }
}

impl Strays {
    fn contains(&self, topic: &str, pattern: &str) -> bool {
        self.topics.contains_key(topic) || self.patterns.contains(pattern)
    }

    fn is_empty(&self) -> bool {
        self.topics.is_empty() && self.patterns.is_empty()
    }

    /// Removes the patterns, and as many topics as fit into `max_bytes` of JSON with them.
    fn take_report(&mut self, max_bytes: usize) -> Self {
        let patterns = std::mem::take(&mut self.patterns);
        let mut bytes = json_bytes(&patterns);
        let mut report = Self { patterns, is_missed: self.is_missed, is_lost: self.is_lost, ..Self::default() };
        self.is_missed = false;
        while let Some(next) = self.topics.first_entry() {
            let topic = next.key().as_str();
            bytes += next.get().events.iter().map(|event| json_bytes(&(topic, event)) + 1).sum::<usize>();
            if bytes <= max_bytes {
                let (topic, events) = next.remove_entry();
                report.topics.insert(topic, events);
            } else if report.is_empty() {
                // This topic fits into no report, so name its whole history.
                report.patterns.insert(next.remove().pattern);
            } else {
                break;
            }
        }
        report
    }

    fn to_control(&self, id: u64) -> ControlMessage {
        let mut broadcasts = Vec::new();
        for (topic, StrayEvents { events, .. }) in &self.topics {
            broadcasts.extend(events.iter().map(|event| (topic.to_string(), event.clone())));
        }
        let patterns = self.patterns.iter().cloned().collect();
        ControlMessage::Strays { id, broadcasts, patterns, is_lost: self.is_lost }
    }
}

fn json_bytes(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).expect("strings").len()
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn a_topic_stays_until_a_control_message_that_was_made_after_its_broadcast_has_come_back() {
        let (mut strays, now) = (StrayReports::default(), Instant::now());
        strays.add(Some((&"a:1".into(), "e")), "a:*");
        let control = strays.poll_control(usize::MAX, false, now, || 1).expect("a report");
        strays.add(Some((&"a:1".into(), "e")), "a:*");
        assert_eq!(strays.poll_control(usize::MAX, false, now + INTERVAL, || 2), None);
        assert_eq!(strays.poll_control(usize::MAX, false, now + RETRY_AFTER, || 2), Some(control));
        strays.handle_read(1);
        assert!(strays.contains("a:1", "a:*") && !strays.contains("a:2", "a:*"));
        assert!(strays.poll_control(usize::MAX, false, now + RETRY_AFTER + INTERVAL, || 2).is_some());
        strays.handle_read(2);
        assert!(strays.is_empty());
    }

    #[test]
    fn too_many_topics_count_as_their_whole_history() {
        let mut strays = StrayReports::default();
        (0..20_000).for_each(|number| strays.add(Some((&format!("a:{number}").into(), "e")), "a:*"));
        assert!(strays.waiting.topics.len() <= MAX_BYTES / STRAY_OVERHEAD);
        assert!(strays.contains("a:x", "a:*"));
        assert!(!strays.contains("b:1", "b:*"));
    }

    /// Reads all reports back. Returns their topics and their patterns.
    fn drain(strays: &mut StrayReports, max_bytes: usize) -> (Vec<String>, Vec<String>) {
        let (mut now, mut all_topics, mut all_patterns) = (Instant::now(), Vec::new(), Vec::new());
        while let Some(control) = strays.poll_control(max_bytes, false, now, || u64::MAX) {
            assert!(control.to_entry(max_bytes, 0, SystemTime::UNIX_EPOCH).is_some(), "the report fits");
            let ControlMessage::Strays { id, broadcasts, patterns, is_lost: true } = control else {
                panic!("not lost")
            };
            all_topics.extend(broadcasts.into_iter().map(|(topic, _)| topic));
            all_patterns.extend(patterns);
            strays.handle_read(id);
            now += INTERVAL;
        }
        assert!(strays.is_empty());
        (all_topics, all_patterns)
    }

    #[test]
    fn reports_name_each_topic_and_fit_into_any_entry() {
        for max_bytes in [500, 2_000, usize::MAX] {
            let mut strays = StrayReports::default();
            // JSON takes six bytes for each control character.
            let topics = Vec::from_iter((0..10_000).map(|number| format!("a:\u{1}\u{1}\"{number:05}")));
            topics.iter().for_each(|topic| strays.add_lost(&topic.as_str().into(), "e", "a:*"));
            strays.add_lost(&format!("b:{}", "x".repeat(65_500)).into(), "e", "b:*");
            assert_eq!(drain(&mut strays, max_bytes), (topics, vec!["b:*".to_owned()]));
        }
    }

    #[test]
    fn a_report_that_the_broker_cannot_store_is_repeated_with_its_patterns() {
        let (mut strays, now) = (StrayReports::default(), Instant::now());
        strays.add_lost(&"a:1".into(), "e", "a:*");
        strays.poll_control(usize::MAX, false, now, || 1).expect("a report");
        strays.handle_too_large();
        let wide = ControlMessage::Strays { id: 1, broadcasts: vec![], patterns: vec!["a:*".into()], is_lost: true };
        assert_eq!(strays.poll_control(usize::MAX, false, now + RETRY_AFTER, || 2), Some(wide));
    }

    #[test]
    fn lost_broadcasts_are_reported_once_a_second_unless_the_node_stops() {
        for (is_stopping, expected) in [(false, 3), (true, 60)] {
            let (mut strays, start) = (StrayReports::default(), Instant::now());
            let reports = (0..60).filter(|step| {
                strays.add_lost(&"a:1".into(), "e", "a:*");
                strays.handle_read(1);
                strays.poll_control(usize::MAX, is_stopping, start + *step * INTERVAL, || 1).is_some()
            });
            assert_eq!(reports.count(), expected);
        }
    }
}

//! How much the shared log must keep for the histories of all nodes. If each node trimmed the log by its own limits,
//! the node with the lowest ones would cut what the others keep.
//!
//! Nodes announce their histories in the log itself. So a node knows the limits of the other nodes before it first
//! trims the log, even if those nodes are restarting.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use crate::history::log::{LogLimits, max_quiet};
use crate::history::summary::HistorySummary;

/// The size of the log, as a multiple of the [bytes between two checkpoints](LogNeeds::window). The log needs that much
/// space for each of: the last checkpoints, the messages since then, the next checkpoints, and the messages that are
/// appended while these are written.
const WINDOWS_IN_LOG: u64 = 4;

/// The time between two heartbeats of a client, whose replies give it a new position. The log keeps its entries this
/// much longer, because a client's position can be that old already when its connection ends.
const HEARTBEAT: Duration = Duration::from_secs(60);

/// After the last announcement of a history, the log still keeps space for it for its age limit plus this time, because
/// the nodes that have the history may come back.
const GRACE: Duration = Duration::from_secs(30 * 60);

/// The number of different histories that are remembered.
const MAX_HISTORIES: usize = 1_024;

/// Computes how much the shared log must keep, from the histories that all nodes have announced.
#[derive(Debug)]
pub(super) struct LogNeeds {
    /// Each history that the log must have space for, and until when; `None` means for ever.
    histories: Vec<(HistorySummary, Option<Instant>)>,
    min_window: u64,
    window: u64,
    max_age: Duration,
}

impl LogNeeds {
    pub(super) fn new(own: &[HistorySummary], min_window: u64) -> Self {
        let histories = own.iter().map(|history| (history.clone(), None)).collect();
        let mut needs = Self { histories, min_window, window: 0, max_age: Duration::ZERO };
        needs.add_up();
        needs
    }

    /// The bytes of messages after which a history gets its next checkpoint. The checkpoints of all histories together
    /// are no larger, so they at most double what is written to the log.
    pub(super) fn window(&self) -> u64 {
        self.window
    }

    pub(super) fn limits(&self) -> LogLimits {
        // Keep entries longer than the histories keep messages. A client's position names an entry that is older than
        // the messages that the client has missed.
        let max_age = self.max_age.saturating_add(max_quiet(self.max_age) + HEARTBEAT);
        LogLimits::new(max_age, self.window.saturating_mul(WINDOWS_IN_LOG).try_into().unwrap_or(usize::MAX))
    }

    /// Records that a node has announced `history` in the log. `age` is the age of that announcement.
    pub(super) fn add(&mut self, history: &HistorySummary, age: Duration, now: Instant) {
        let until = now.checked_add(history.max_age().saturating_add(GRACE).saturating_sub(age));
        if let Some((_, known)) = self.histories.iter_mut().find(|(known, _)| known == history) {
            *known = known.zip(until).map(|(known, until)| known.max(until));
        } else if self.histories.len() < MAX_HISTORIES {
            self.histories.push((history.clone(), until));
            self.add_up();
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        if self.histories.extract_if(.., |(_, until)| until.is_some_and(|until| until <= now)).count() > 0 {
            self.add_up();
        }
    }

    fn add_up(&mut self) {
        let mut by_pattern = HashMap::<&str, u64>::new();
        for (history, _) in &self.histories {
            let bytes = by_pattern.entry(&history.pattern).or_default();
            *bytes = history.max_bytes.max(*bytes);
        }
        self.window = by_pattern.into_values().fold(0, u64::saturating_add).max(self.min_window);
        self.max_age = self.histories.iter().map(|(history, _)| history.max_age()).max().unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_phoenix::TopicPattern;

    use super::*;
    use crate::history::History;

    const HOUR: Duration = Duration::from_secs(3_600);

    fn summary(pattern: &str, hours: u32, max_bytes: usize) -> HistorySummary {
        let history = History::new().with_max_age(hours * HOUR).with_max_bytes(max_bytes);
        HistorySummary::of_all(&[(TopicPattern::parse(pattern).unwrap(), history)])[0].clone()
    }

    #[test]
    fn the_highest_limits_of_each_pattern_count_until_no_node_has_named_them_for_long() {
        let (mut needs, now) = (LogNeeds::new(&[summary("a:*", 1, 100)], 0), Instant::now());
        let own = LogLimits::new(HOUR + Duration::from_secs(660), 400);
        assert_eq!(needs.limits(), own);
        for history in [summary("a:*", 1, 100), summary("a:*", 24, 1_000), summary("b:*", 1, 10)] {
            needs.add(&history, Duration::ZERO, now);
        }
        assert_eq!(needs.limits(), LogLimits::new(24 * HOUR + Duration::from_secs(660), 4_040));
        needs.expire(now + 24 * HOUR);
        assert_eq!(needs.limits().max_bytes, 4_000);
        needs.expire(now + 25 * HOUR);
        assert_eq!(needs.limits(), own);
    }
}

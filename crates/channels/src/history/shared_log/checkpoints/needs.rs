//! How much the shared log must keep for the histories of all nodes. If each node trimmed the log by its own limits,
//! the node with the lowest ones would cut what the others keep.
//!
//! Nodes announce their histories in the log itself. So a node knows the limits of the other nodes before it first
//! trims the log, even if those nodes are restarting.
//!
//! A *checkpoint* is a copy of a history in the log. A *segment* is the most bytes of messages between two checkpoints
//! of a history. The log needs space for `SEGMENTS_IN_LOG` segments.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use super::has_all_of;
use super::share::SEGMENTS_IN_LOG;
use crate::history::shared_log::broker::{LogLimits, max_quiet};
use crate::history::summary::HistorySummary;
use crate::times::HISTORY_GONE_AFTER;

/// The time between two heartbeats of a client, whose replies give it a new position. The log keeps its entries this
/// much longer, because a client's position can be that old already when its connection ends.
pub(super) const HEARTBEAT: Duration = Duration::from_secs(60);

/// The number of different histories that are remembered.
const MAX_HISTORIES: usize = 1_024;

/// Computes how much the shared log must keep, from the histories that all nodes have announced.
#[derive(Debug)]
pub(super) struct LogNeeds {
    histories: Vec<AnnouncedHistory>,
    min_segment: u64,
    segment: u64,
    max_age: Duration,
}

/// A history that the log must have space for.
#[derive(Debug)]
struct AnnouncedHistory {
    history: HistorySummary,
    is_own: bool,
    /// Until when the history counts; `None` means for ever.
    until: Option<Instant>,
    /// The offset at which its newest whole checkpoint began, or 0.
    covered: u64,
}

impl LogNeeds {
    pub(super) fn new(own: &[HistorySummary], min_segment: u64) -> Self {
        let histories = own
            .iter()
            .map(|history| AnnouncedHistory { history: history.clone(), is_own: true, until: None, covered: 0 })
            .collect();
        let mut needs = Self { histories, min_segment, segment: 0, max_age: Duration::ZERO };
        needs.update_totals();
        needs
    }

    /// The [segment](super::share) that holds the checkpoints of all histories, however full these are.
    pub(super) fn segment(&self) -> u64 {
        self.segment
    }

    pub(super) fn limits(&self) -> LogLimits {
        LogLimits::new(
            with_margin(self.max_age),
            self.segment.saturating_mul(SEGMENTS_IN_LOG).try_into().unwrap_or(usize::MAX),
        )
    }

    /// For each history that only other nodes have and that `counts`: the offset of its newest checkpoint, and for how
    /// long it needs the entries after that.
    pub(super) fn of_other_nodes(&self, counts: impl Fn(&HistorySummary) -> bool) -> Vec<(u64, Duration)> {
        let others = self.histories.iter().filter(|known| !known.is_own && counts(&known.history));
        others.map(|known| (known.covered, with_margin(known.history.max_age()))).collect()
    }

    /// The checkpoint of `history` that began at `offset` is complete.
    pub(super) fn handle_checkpoint(&mut self, history: &HistorySummary, offset: u64) {
        for known in &mut self.histories {
            if has_all_of(history, &known.history) {
                known.covered = offset;
            }
        }
    }

    /// Records that a node has announced `history` in the log. `age` is the age of that announcement.
    pub(super) fn add(&mut self, history: &HistorySummary, age: Duration, now: Instant) {
        let until = now.checked_add(history.max_age().saturating_add(HISTORY_GONE_AFTER).saturating_sub(age));
        if let Some(known) = self.histories.iter_mut().find(|known| known.history == *history) {
            known.until = match (known.until, until) {
                (Some(before), Some(until)) => Some(before.max(until)),
                _ => None,
            };
        } else if self.histories.len() < MAX_HISTORIES {
            self.histories.push(AnnouncedHistory { history: history.clone(), is_own: false, until, covered: 0 });
            self.update_totals();
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        let count = self.histories.len();
        self.histories.retain(|known| known.until.is_none_or(|until| now < until));
        if self.histories.len() < count {
            self.update_totals();
        }
    }

    fn update_totals(&mut self) {
        // Histories with the same pattern hold the same messages, so only the largest of them counts.
        let mut by_pattern = HashMap::<&str, u64>::new();
        for AnnouncedHistory { history, .. } in &self.histories {
            let bytes = by_pattern.entry(&history.pattern).or_default();
            *bytes = history.max_bytes.max(*bytes);
        }
        self.segment = by_pattern.into_values().fold(0, u64::saturating_add).max(self.min_segment);
        self.max_age = self.histories.iter().map(|known| known.history.max_age()).max().unwrap_or_default();
    }
}

/// For how long the log keeps the entries of a history with this age limit. A client's position names an entry that is
/// older than the messages that the client has missed.
fn with_margin(max_age: Duration) -> Duration {
    max_age.saturating_add(max_quiet(max_age) + HEARTBEAT)
}

#[cfg(test)]
mod tests {
    use wingbeat_phoenix::hooks::TopicPattern;

    use super::*;
    use crate::history::History;

    const HOUR: Duration = Duration::from_hours(1);

    fn summary(pattern: &str, hours: u32, max_bytes: usize) -> HistorySummary {
        let history = History::new().with_max_age(hours * HOUR).with_max_bytes(max_bytes);
        HistorySummary::of_all(&[(TopicPattern::parse(pattern).unwrap(), history)])[0].clone()
    }

    #[test]
    fn the_highest_limits_of_each_pattern_count_until_no_node_has_named_them_for_long() {
        let (mut needs, now) = (LogNeeds::new(&[summary("a:*", 1, 100)], 0), Instant::now());
        let own = LogLimits::new(HOUR + Duration::from_mins(11), 400);
        assert_eq!(needs.limits(), own);
        for history in [summary("a:*", 1, 100), summary("a:*", 24, 1_000), summary("b:*", 1, 10)] {
            needs.add(&history, Duration::ZERO, now);
        }
        assert_eq!(needs.limits(), LogLimits::new(24 * HOUR + Duration::from_mins(11), 4_040));
        needs.expire(now + 24 * HOUR);
        assert_eq!(needs.limits().max_bytes, 4_000);
        needs.expire(now + 25 * HOUR);
        assert_eq!(needs.limits(), own);
    }
}

//! Reports *evictions*: messages that a history drops before their age limit, because it has reached its memory limit.

use std::num::NonZero;
use std::time::Duration;

use wingbeat_base::LogThrottles;

use super::Feed;
use crate::history::memory::Eviction;
use crate::history::moment::Moment;
use crate::history::state::{HistoryId, Patterns};

const WARNING_PERIOD: Duration = Duration::from_secs(60);

/// Throttles the warnings of each history separately. The key is the binary logarithm of the age that is kept: a burst
/// first evicts old messages, and that warning must not hide that only seconds are left soon after.
pub(super) struct EvictionWarnings(Box<[LogThrottles<Option<u32>>]>);

impl EvictionWarnings {
    pub(super) fn new(patterns: &Patterns) -> Self {
        Self(patterns.iter().map(|_| LogThrottles::new(WARNING_PERIOD)).collect())
    }
}

impl Feed {
    #[cold]
    pub(super) fn report_eviction(&self, history: HistoryId, eviction: Eviction, now: Moment) {
        self.context.telemetry.shared_tally().history_evictions.add(eviction.messages.get());

        let kept_seconds = now.wall.duration_since(eviction.sent_at).unwrap_or_default().as_secs();
        let throttles = &self.eviction_warnings.0[history.index()];
        let Some(suppressed) = throttles.admit_at(kept_seconds.checked_ilog2(), now.instant) else { return };
        let summary = &self.patterns.summaries()[history.index()];
        tracing::warn!(
            suppressed = NonZero::new(suppressed),
            pattern = summary.pattern.as_str(),
            kept_for = format_args!("{kept_seconds}s"),
            max_age = ?summary.max_age(),
            max_bytes = summary.max_bytes,
            "a history is full and drops messages early, so more clients are told of a gap. Raise its memory limit: \
             BYTES in --history PATTERN=MESSAGES/AGE/BYTES, or History::with_max_bytes"
        );
    }
}

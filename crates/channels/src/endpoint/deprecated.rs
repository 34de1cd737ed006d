//! The deprecated names of methods. Each only forwards to the current name.

use std::fmt::Display;

use super::Endpoint;
use crate::delivery::WhenSlow;
use crate::limits::Rate;
use crate::presence::{Presence, ReplicationOptions, Tracker};
use crate::refusal::Refusal;
use crate::socket::RouteOptions;

impl<A: Send + Sync + 'static> Endpoint<A> {
    #[deprecated(note = "use `with_presence`")]
    #[doc(hidden)]
    #[must_use]
    #[track_caller]
    pub fn presence(self, pattern: &str, presence: impl Presence) -> Self {
        self.with_presence(pattern, presence)
    }

    #[deprecated(note = "use `with_tracker`")]
    #[doc(hidden)]
    #[must_use]
    #[track_caller]
    pub fn tracker(self, pattern: &str, tracker: impl Tracker) -> Self {
        self.with_tracker(pattern, tracker)
    }

    #[deprecated(note = "use `with_presence_shards`")]
    #[doc(hidden)]
    #[must_use]
    pub fn presence_shards(self, count: usize) -> Self {
        self.with_presence_shards(count)
    }

    #[deprecated(note = "use `with_presence_replication`")]
    #[doc(hidden)]
    #[must_use]
    pub fn presence_replication(self, options: ReplicationOptions) -> Self {
        self.with_presence_replication(options)
    }
}

impl RouteOptions {
    #[deprecated(note = "use `with_when_slow`")]
    #[doc(hidden)]
    pub fn when_slow(&mut self, when_slow: WhenSlow) -> &mut Self {
        self.with_when_slow(when_slow)
    }

    #[deprecated(note = "use `with_max_unsent_broadcasts`")]
    #[doc(hidden)]
    pub fn max_waiting(&mut self, messages: usize, bytes: usize) -> &mut Self {
        self.with_max_unsent_broadcasts(messages, bytes)
    }

    #[deprecated(note = "use `with_max_unsent_broadcasts`")]
    #[doc(hidden)]
    pub fn with_max_waiting(&mut self, messages: usize, bytes: usize) -> &mut Self {
        self.with_max_unsent_broadcasts(messages, bytes)
    }

    #[deprecated(note = "use `with_never_dropped`")]
    #[doc(hidden)]
    pub fn never_drop(&mut self, events: impl IntoIterator<Item = impl Into<Box<str>>>) -> &mut Self {
        self.with_never_dropped(events)
    }

    #[deprecated(note = "use `with_drop_reports`")]
    #[doc(hidden)]
    pub fn tells_drops(&mut self, tells: bool) -> &mut Self {
        self.with_drop_reports(tells)
    }

    #[deprecated(note = "use `with_drop_reports`")]
    #[doc(hidden)]
    pub fn with_told_drops(&mut self, tells: bool) -> &mut Self {
        self.with_drop_reports(tells)
    }

    #[deprecated(note = "use `with_rate_limit`")]
    #[doc(hidden)]
    pub fn rate_limit(&mut self, rate: Rate) -> &mut Self {
        self.with_rate_limit(rate)
    }

    #[deprecated(note = "use `with_event_rate_limit`")]
    #[doc(hidden)]
    pub fn rate_limit_event(&mut self, event: impl Into<Box<str>>, rate: Rate) -> &mut Self {
        self.with_event_rate_limit(event, rate)
    }
}

impl Refusal {
    #[deprecated(note = "use `reason`")]
    #[doc(hidden)]
    pub fn forbidden(reason: impl Display) -> Self {
        Self::reason(reason)
    }
}

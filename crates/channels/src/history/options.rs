//! The limits of a history: how many broadcasts are kept, for how long, and in how much memory. This file does no IO.

use std::time::Duration;

/// The limits on how many recent broadcasts the server stores for clients that were offline.
///
/// ```
/// use std::time::Duration;
/// use wingbeat_channels::History;
///
/// let history = History::new().with_max_messages(1_000).with_max_age(Duration::from_secs(60));
/// ```
///
/// Pass a `History` to [`Endpoint::with_history`](crate::Endpoint::with_history). A client that reconnects then
/// receives all the messages it missed. If the server has already dropped some of them, it reports a gap instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct History {
    pub(super) max_messages: usize,
    pub(super) max_age: Duration,
    pub(crate) max_bytes: usize,
    pub(super) has_default_size: bool,
    pub(super) without_events: &'static [&'static str],
}

impl History {
    /// Creates a history with the default limits: 100 messages per topic, kept for 5 minutes, and up to 64 MiB for all
    /// topics that match the pattern.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            max_messages: 100,
            max_age: Duration::from_mins(5),
            max_bytes: 64 << 20,
            has_default_size: true,
            without_events: &[],
        }
    }

    /// Sets the maximum number of messages stored per topic. Default: 100.
    ///
    /// When a topic exceeds this limit, the server drops its oldest message.
    #[must_use]
    pub const fn with_max_messages(self, max_messages: usize) -> Self {
        Self { max_messages, ..self }
    }

    /// Sets how long the server keeps each message. Default: 5 minutes.
    #[must_use]
    pub const fn with_max_age(self, max_age: Duration) -> Self {
        Self { max_age, ..self }
    }

    /// Sets how much memory the history can use on each node, in bytes. Default: 64 MiB. Without a broker, the default
    /// is capped at one-sixteenth of the server's memory.
    ///
    /// All topics that match the pattern share this limit. When the history is full, the server drops its oldest
    /// messages, regardless of their topic.
    ///
    /// The server records which topics have lost all of their messages, so that clients in other topics don't get a
    /// gap. These records use up to one-eighth of the limit.
    #[must_use]
    pub const fn with_max_bytes(self, max_bytes: usize) -> Self {
        Self { max_bytes, has_default_size: false, ..self }
    }

    /// Lowers the size to `max_bytes`, unless the application has set it.
    pub(crate) fn limit_default_size(&mut self, max_bytes: usize) {
        if self.has_default_size {
            self.max_bytes = self.max_bytes.min(max_bytes);
        }
    }

    /// Excludes events from the history, so that frequent ones such as `typing` don't fill it. By default, no events
    /// are excluded.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// let history = History::new().without_events(&["typing"]);
    /// let endpoint = Endpoint::new(Config::new()).with_history("chat:*", history);
    /// ```
    ///
    /// Connected clients still receive these events, but a client that's offline misses them. An excluded event can
    /// also overtake messages that are stored in the history.
    #[must_use]
    pub const fn without_events(self, events: &'static [&'static str]) -> Self {
        Self { without_events: events, ..self }
    }
}

impl Default for History {
    fn default() -> Self {
        Self::new()
    }
}

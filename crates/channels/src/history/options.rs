//! The limits of a history: how many broadcasts are kept, for how long, and in how much memory. This file does no IO.

use std::time::Duration;

/// How many broadcasts of a topic the server keeps, see [`Endpoint::with_history`](crate::Endpoint::with_history).
///
/// A client that reconnects gets all messages that it missed. If some of them are no longer kept, it is told that there
/// is a gap.
///
/// ```
/// use std::time::Duration;
/// use wingbeat_channels::History;
///
/// let history = History::new().with_max_messages(1_000).with_max_age(Duration::from_secs(60));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct History {
    pub(super) max_messages: usize,
    pub(super) max_age: Duration,
    pub(crate) max_bytes: usize,
    pub(super) has_default_size: bool,
    pub(super) without_events: &'static [&'static str],
    pub(crate) kind: HistoryKind,
}

/// Says which kind of [content](super::kept::Kept) a history has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HistoryKind {
    Messages,
    /// The [revocations](super::revocations). A logout follows each new one in the shared log. No history keeps these
    /// logouts, and no node may miss one.
    Revocations,
}

impl History {
    /// The default limits: 100 messages for each topic, for 5 minutes, and up to 64 MiB for all topics of the pattern.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            max_messages: 100,
            max_age: Duration::from_secs(300),
            max_bytes: 64 << 20,
            has_default_size: true,
            without_events: &[],
            kind: HistoryKind::Messages,
        }
    }

    /// Sets how many messages of one topic are kept. Default: 100. Beyond it the oldest of the topic is dropped.
    #[must_use]
    pub const fn with_max_messages(self, max_messages: usize) -> Self {
        Self { max_messages, ..self }
    }

    /// Sets for how long messages are kept. Default: 5 minutes.
    #[must_use]
    pub const fn with_max_age(self, max_age: Duration) -> Self {
        Self { max_age, ..self }
    }

    /// Sets how much memory the messages of all topics of the pattern may take on each node. Default: 64 MiB. Beyond it
    /// the oldest messages are dropped, no matter of which topic.
    ///
    /// Without a broker, the default is at most a sixteenth of the server's memory.
    ///
    /// The server remembers which topics have lost their last message, so that clients of other topics get no gap.
    /// These records take up to an eighth of this limit.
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

    /// Sets the events that are not kept, such as `typing`. Default: none. They are broadcast as in a topic without
    /// history: a client that is away misses them, and they can overtake messages that are kept.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// let history = History::new().without_events(&["typing"]);
    /// let endpoint = Endpoint::new(Config::new()).with_history("chat:*", history);
    /// ```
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

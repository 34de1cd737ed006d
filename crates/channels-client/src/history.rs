//! What a channel requests from the history of its topic, and what the server reports about it. Only the server
//! understands positions: the client and the application keep them as text.

/// What the server sends in place of a position if the topic has no history.
pub(crate) const NO_POSITION: &str = "none";

/// Options for what a channel requests from its topic's history. Pass them to
/// [`Channel::with_history`](crate::Channel::with_history).
///
/// ```
/// use wingbeat_channels_client::HistoryOptions;
///
/// let options = HistoryOptions::default().with_last(20);
/// # let _ = options;
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HistoryOptions {
    pub(crate) last: Option<u32>,
    pub(crate) since: Option<String>,
}

impl HistoryOptions {
    /// Sets how many of the latest messages to receive after the first join, and after a rejoin that reports a gap.
    /// Default: none.
    #[must_use]
    pub fn with_last(self, last: u32) -> Self {
        Self { last: Some(last), ..self }
    }

    /// Sets the position at which to continue, from [`Events::position`](crate::Events::position) of an earlier run.
    /// After its first join, the channel receives every message since that position. Default: only new messages.
    #[must_use]
    pub fn with_since(self, position: impl Into<String>) -> Self {
        Self { since: Some(position.into()), ..self }
    }
}

/// What the server found in its history when the channel joined. `missed` is the number of older messages that arrive
/// next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum HistoryState {
    /// The channel joined for the first time, without a position.
    New {
        /// The number of [latest messages](HistoryOptions::with_last), 0 if you requested none.
        missed: u64,
    },
    /// The channel receives all messages that it missed.
    Recovered {
        /// The number of missed messages.
        missed: u64,
    },
    /// The channel missed more messages than the server keeps. The application must load its state again.
    Gap {
        /// The number of [latest messages](HistoryOptions::with_last), 0 if you requested none.
        missed: u64,
    },
    /// The server keeps no history of this topic. The channel reports this state right after `New` for its first join,
    /// and right after `Gap` for each later join.
    NotKept,
}

impl HistoryState {
    /// Returns how many messages arrive next that were sent before the join.
    #[must_use]
    pub const fn missed(self) -> u64 {
        match self {
            Self::New { missed } | Self::Recovered { missed } | Self::Gap { missed } => missed,
            Self::NotKept => 0,
        }
    }
}

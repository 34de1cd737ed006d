//! The states of a node's start.
//!
//! ```text
//! ReadingOld ◄──► AwaitsNodes ──► AwaitsCheckpoint ──► Ready
//!                                       ▲                ▲
//!                                       ▼                ▼
//!                               RereadsBeforeReady    Rereads
//! ```
//!
//! A node skips each wait that it does not need. It gives an empty log its first entry in any state.
//!
//! `ReadingOld` has no time limit, so a node whose broker is away from the start does not get ready. The other two
//! waits end even during an outage. The wait for a checkpoint takes 2 s if no node answers, and at most 30 s. The node
//! still loads a checkpoint that comes later. Until then, it tells clients with older positions of a gap.
//!
//! A node reads the log from its start again if the log was replaced, or has dropped entries that the node had not
//! read. It then forgets its histories, and keeps its revocations. That happens for each replacement, even during such
//! a reading, and the node writes back the revocations that the new log lacks. An outage or a full broker takes no node
//! back to an earlier state.
//!
//! | the node                                              | in these states                            |
//! |-------------------------------------------------------|--------------------------------------------|
//! | checks logins for revocations                         | `Ready`                                    |
//! | tells a load balancer that it is ready                | `Ready`, `Rereads`                         |
//! | appends broadcasts, if it keeps no revocations        | all                                        |
//! | appends broadcasts, if it keeps revocations           | `AwaitsNodes`, `AwaitsCheckpoint`, `Ready` |
//! | appends control messages and lost revocations         | `AwaitsCheckpoint`, `Ready`                |
//! | does so while it stops with revocations               | also `AwaitsNodes`                         |
//! | bids for a checkpoint, and trims the log              | `Ready`                                    |
//!
//! In the other states, a login waits for up to 3 s, and is then refused as `unavailable` (`check_revocation`). A
//! broadcast waits in the [outbox](crate::history::shared_log::outbox), as it does while the broker is away or full.
//! After 45 s the node gives it up, and its sender gets an error.

use std::time::Instant;

/// How far a node is from serving clients; see the [module](self).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Readiness {
    /// The node reads the entries that the log had when the node found it.
    ReadingOld,
    /// The other nodes get time to announce themselves, because their broadcasts may have bypassed this node's
    /// histories.
    AwaitsNodes,
    /// The log has dropped entries that this node needs. It waits for a checkpoint of another node, but only for a
    /// limited time (`CheckpointKeeper::awaits_checkpoint`).
    AwaitsCheckpoint { since: Instant },
    /// The node reads the log again, and then continues the wait that it began at `since`, if it still lacks entries.
    RereadsBeforeReady { since: Instant },
    /// The node has all that it needs, or waits for it no longer.
    Ready,
    /// The node reads the log again. It is then ready without a checkpoint, because its clients are waiting.
    Rereads,
}

impl Readiness {
    /// Whether the node is ready, or was so once.
    pub(crate) fn has_been_ready(self) -> bool {
        matches!(self, Self::Ready | Self::Rereads)
    }

    /// Whether the node has read the old entries of the present log.
    pub(in crate::history) fn has_read_old(self) -> bool {
        matches!(self, Self::AwaitsNodes | Self::AwaitsCheckpoint { .. } | Self::Ready)
    }

    /// Whether the node has once got past its wait for the other nodes.
    pub(in crate::history) fn knows_nodes(self) -> bool {
        !matches!(self, Self::ReadingOld | Self::AwaitsNodes)
    }

    /// The next state, if the reader has yet to read the old entries of the log.
    pub(super) fn during_old_entries(self) -> Self {
        match self {
            Self::ReadingOld | Self::AwaitsNodes => Self::ReadingOld,
            Self::AwaitsCheckpoint { since } | Self::RereadsBeforeReady { since } => Self::RereadsBeforeReady { since },
            Self::Ready | Self::Rereads => Self::Rereads,
        }
    }

    /// The next state, if the reader has read them.
    pub(super) fn after_old_entries(
        self,
        have_nodes_answered: bool,
        awaits_checkpoint: impl FnOnce(Instant) -> bool,
        now: Instant,
    ) -> Self {
        let since = match self {
            Self::ReadingOld | Self::AwaitsNodes if !have_nodes_answered => return Self::AwaitsNodes,
            Self::ReadingOld | Self::AwaitsNodes => now,
            Self::AwaitsCheckpoint { since } | Self::RereadsBeforeReady { since } => since,
            Self::Ready | Self::Rereads => return Self::Ready,
        };
        if awaits_checkpoint(since) { Self::AwaitsCheckpoint { since } } else { Self::Ready }
    }
}

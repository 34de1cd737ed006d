//! The messages between nodes about removals. Nodes of different releases exchange them as JSON, so a new field needs a
//! default. Times are ages in milliseconds, because the clocks of nodes differ.

use serde::{Deserialize, Serialize};

/// Identifies one run of a node: one process, from its start to its end. The node's name is not enough, because a node
/// can restart under the same name.
pub(crate) type NodeRunId = u64;

/// Identifies a removal in the whole cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RemovalId {
    pub(crate) run: NodeRunId,
    /// The number of the removal. Each node process counts its removals from 1.
    pub(crate) number: u64,
}

impl RemovalId {
    /// Encodes this id for the `origin` field of the removal's envelope. The payload of a `disconnect` has no
    /// place for it, because it belongs to the application.
    pub(crate) fn to_origin(self) -> String {
        format!("\0{:x}:{:x}", self.run, self.number)
    }

    pub(crate) fn from_origin(origin: &str) -> Option<Self> {
        let (run, number) = origin.strip_prefix('\0')?.split_once(':')?;
        Some(Self { run: u64::from_str_radix(run, 16).ok()?, number: u64::from_str_radix(number, 16).ok()? })
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CatchUpMessage {
    /// To all nodes: the removals that the sender has.
    Status { from: NodeRunId, offers: Vec<Offer> },
    /// Requests the removals of the node process `run` after this number. Sent to a node that has offered them.
    Ask { run: NodeRunId, after: u64 },
    /// The answer to an `Ask`: the next of the requested removals, and the newest removal that the sender no longer
    /// has.
    Answer { run: NodeRunId, forgotten: AgedNumber, records: Vec<RemovalRecord> },
    /// To all nodes: a copy of a kick whose envelope has gone only to the nodes that subscribe to the kick's topic.
    Copy { run: NodeRunId, record: RemovalRecord },
}

/// The removals of one node process that the sender can supply.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Offer {
    pub(crate) run: NodeRunId,
    /// The sender has received all removals up to this one, although it may have forgotten the oldest.
    pub(crate) up_to: AgedNumber,
    /// Whether the process has shut down, and `up_to` is its last removal.
    pub(crate) has_ended: bool,
}

/// The number of a removal, and a lower bound of its age in milliseconds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct AgedNumber(pub(crate) u64, pub(crate) u32);

/// One logout or kick, as a node sends it to a node that may have missed it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RemovalRecord {
    pub(crate) at: AgedNumber,
    pub(crate) id: String,
    /// The topic that the client is kicked from; `None` for a logout.
    pub(crate) topic: Option<String>,
    /// Set if only one session is logged out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) session: Option<String>,
    /// Whether the removal follows a revocation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_revocation: bool,
}

//! The messages between nodes about removals. Nodes of different releases exchange them as JSON, so a new field needs a
//! default. Times are ages in milliseconds, because the clocks of nodes differ.

use serde::{Deserialize, Serialize};

/// Identifies one run of a node. A name would not do, because a node can restart under the same name.
pub(super) type Run = u64;

/// Identifies a removal in the whole cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Label {
    pub(super) run: Run,
    /// Each run counts its removals from 1.
    pub(super) number: u64,
}

impl Label {
    /// The label travels as the origin of the removal's envelope. Older releases ignore it there, and it leaves the payload
    /// of a `disconnect` unchanged.
    pub(super) fn to_origin(self) -> String {
        format!("\0{:x}:{:x}", self.run, self.number)
    }

    pub(super) fn from_origin(origin: &str) -> Option<Self> {
        let (run, number) = origin.strip_prefix('\0')?.split_once(':')?;
        Some(Self { run: u64::from_str_radix(run, 16).ok()?, number: u64::from_str_radix(number, 16).ok()? })
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Message {
    /// To all nodes: the removals that the sender has.
    Status { from: Run, offers: Vec<Offer> },
    /// To a node that has offered them: asks for the removals of `run` after this number.
    Ask { run: Run, after: u64 },
    /// The next of these removals, and the newest one that the sender no longer has.
    Answer { run: Run, forgotten: Aged, records: Vec<Record> },
    /// To all nodes: a kick whose envelope has gone only to the nodes that subscribe to its topic.
    Copy { run: Run, record: Record },
}

/// The removals of one run that a node can supply.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Offer {
    pub(super) run: Run,
    /// The node has all removals up to this one, or has forgotten them.
    pub(super) up_to: Aged,
    /// The run has shut down, and this is its last removal.
    pub(super) has_ended: bool,
}

/// The number of a removal, and the least age that it has.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Aged(pub(super) u64, pub(super) u32);

/// One removal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(super) at: Aged,
    pub(super) id: String,
    /// The topic of a kick.
    pub(super) topic: Option<String>,
}

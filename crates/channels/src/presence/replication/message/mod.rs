//! The binary format of the messages about presences between nodes. This folder does no IO.
//!
//! ```text
//! version  kind          shards           from
//! 1        1 heartbeat   of the sender,   replica: name (length, UTF-8), vsn (8 bytes)
//!          2 request     number
//!          3 answer
//!          4 permdown
//!
//! heartbeat  part, clocks, sections
//! request    id, clocks
//! answer     vsn of the receiver (8 bytes), part, sections
//! permdown   nothing
//!
//! part       id, index, 1 if it is the last else 0
//! clocks     count, then for each: replica, clock
//! sections   count, then for each: replica, from, to - from, count of removed dots, each (minus the one before),
//!            count of values, each: clock (minus the one before), topic, key (length, UTF-8), meta (length, bytes)
//! topic      0, then a new one (length, UTF-8); or n for the nth of this message
//! ```
//!
//! Numbers are LEB128: seven bits per byte, the lowest first. Nodes of different releases can be in one cluster, so a
//! change of the format needs a new version. Nodes with different versions do not see each other's presences. The size
//! estimates in this file must never be lower than the encoded sizes, because `parts.rs` uses them to keep messages
//! short enough for the adapter.
//!
//! A *replica* is one run of a node, and its `vsn` is the time at which that run began. Its *clock* counts its joins
//! and leaves, and a *dot* is the clock value at which a presence joined. A *section* has one replica's changes in a
//! range of its clock. *Permdown* is the goodbye of a node that shuts down.

mod reader;
mod writer;

use crate::presence::clock::Replica;
use crate::presence::delta::Section;

/// The version of the format. Messages of other versions are refused.
const VERSION: u8 = 1;

/// The most bytes that an encoded clock value takes (`CLOCK_BYTES`), and an encoded count or length (`COUNT_BYTES`).
const CLOCK_BYTES: usize = 7;
const COUNT_BYTES: usize = 5;
/// The most bytes of any other number.
const NUMBER_BYTES: usize = 10;
/// The most bytes that one presence takes in a message, without the text of its topic, key and meta.
pub(super) const VALUE_BYTES: usize = CLOCK_BYTES + 4 * COUNT_BYTES;
/// The most bytes that a removed presence takes in a message. It is sent as a single clock value.
pub(super) const REMOVED_BYTES: usize = CLOCK_BYTES;

/// The most bytes that a [`Replica`] and one value of its clock take in a message.
pub(super) fn clock_bytes(replica: &Replica) -> usize {
    replica_bytes(replica) + CLOCK_BYTES
}

/// The most bytes of a replica: two for the length of its name, the name, and its `vsn`.
fn replica_bytes(replica: &Replica) -> usize {
    2 + replica.name.len() + size_of::<u64>()
}

/// The most bytes that a [`Section`] takes in a message, without its lists of removed and joined presences.
pub(super) fn section_bytes(replica: &Replica) -> usize {
    clock_bytes(replica) + CLOCK_BYTES + 2 * COUNT_BYTES
}

/// The most bytes that a message takes, without its lists `clocks` and `sections`.
pub(super) fn head_bytes(from: &Replica) -> usize {
    let version_and_kind = 2;
    let shards = COUNT_BYTES;
    let receiver_vsn = size_of::<u64>();
    let part = 2 * NUMBER_BYTES + 1;
    let list_lengths = 2 * COUNT_BYTES;
    version_and_kind + shards + replica_bytes(from) + receiver_vsn + part + list_lengths
}

/// A meta that can be sent to other nodes.
pub(crate) trait WireMeta: Clone {
    /// The encoded meta, as [`read`](Self::read) decodes it.
    fn bytes(&self) -> &[u8];

    /// Decodes a meta; `None` if it is invalid.
    fn read(bytes: &[u8]) -> Option<Self>;
}

/// One message between the shards of two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ReplicationMessage<M> {
    /// The sender's number of shards. All nodes need the same number, because it determines the shard of a topic.
    pub(super) shards: u64,
    pub(super) from: Replica,
    pub(super) body: ReplicationBody<M>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ReplicationBody<M> {
    /// Sent to all nodes to show that the sender is alive. `sections` has the sender's new changes, and `clocks` has
    /// the clock value up to which the sender has seen each replica.
    Heartbeat { part: MessagePart, clocks: Vec<(Replica, u64)>, sections: Vec<Section<M>> },
    /// Requests the changes of each named replica after the given clock value. It is sent to one node; only the empty
    /// request of a starting node is sent to all.
    Request { id: u64, clocks: Vec<(Replica, u64)> },
    /// The requested changes, sent to the node that has asked for them. `vsn` identifies the run of that node, which
    /// ignores answers to its earlier runs.
    Answer { vsn: u64, part: MessagePart, sections: Vec<Section<M>> },
    /// The goodbye message, sent to all nodes: the sender shuts down, and this run of it will not return.
    Permdown,
}

/// A node's heartbeat or answer may be split into several messages; this says which of them a message is. The receiver
/// must merge the parts in order, because each part assumes that the presences that earlier parts remove are gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MessagePart {
    pub(super) id: u64,
    pub(super) index: u64,
    pub(super) is_last: bool,
}

/// A message of another node is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MessageError {
    #[error("expected a message of version {VERSION}, got version {0}")]
    Version(u8),
    #[error("expected a kind from 1 to 4, got {0}")]
    Kind(u8),
    #[error("the message is cut short in its {0}")]
    Short(&'static str),
    #[error("{0} bytes follow the message")]
    Trailing(usize),
    #[error("the {0} of the message is not UTF-8")]
    InvalidUtf8(&'static str),
    #[error("the {0} of the message is out of range")]
    Range(&'static str),
    #[error("a meta of the message is malformed")]
    Meta,
}

#[cfg(test)]
mod tests;

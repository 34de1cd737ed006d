//! This node as an owner: the state that all its rooms share for their members on other nodes.
//!
//! The *owner* is the node that runs a room, and a *guest* is another node that uses it. `guest.rs` is the other side.

use std::sync::Arc;

use wingbeat_transport::hooks::{QueueAccount, ServerMemory};

use super::caller::AnswerReporter;
use super::held_calls;
use super::snapshots::Snapshots;
use super::wire::Wire;

/// This node's state as an owner, for all its sessions with guests.
pub(crate) struct Owner {
    pub(crate) wire: Arc<Wire>,
    pub(crate) snapshots: Snapshots,
    /// The size of the calls that this node holds for members on other nodes.
    pub(super) held_bytes: Arc<QueueAccount>,
    pub(super) reporter: AnswerReporter,
}

impl Owner {
    pub(super) fn new(wire: Arc<Wire>, memory: &ServerMemory, reporter: AnswerReporter) -> Self {
        Self { wire, snapshots: Snapshots::new(memory.queue()), held_bytes: Arc::new(memory.queue()), reporter }
    }

    /// Whether guests may send more calls ahead.
    pub(super) fn has_space_for_calls(&self) -> bool {
        held_calls::has_space(&self.held_bytes)
    }
}

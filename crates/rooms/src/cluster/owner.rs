//! This node as an owner: the state that all its rooms share for their members on other nodes.
//!
//! The *owner* is the node that runs a room, and a *guest* is another node that uses it. `guest.rs` is the other side.

use std::sync::Arc;

use parking_lot::Mutex;
use wingbeat_transport::hooks::{QueueAccount, ServerMemory};

use super::caller::AnswerReporter;
use super::held_calls;
use super::kicks::SentKicks;
use super::snapshots::Snapshots;
use super::wire::{SessionId, Wire};

/// This node's state as an owner, for all its sessions with guests.
pub(crate) struct Owner {
    pub(crate) wire: Arc<Wire>,
    pub(crate) snapshots: Snapshots,
    /// The size of the calls that this node holds for members on other nodes.
    pub(super) held_bytes: Arc<QueueAccount>,
    pub(super) reporter: AnswerReporter,
    /// The recent kicks. Lock this mutex before that of `Wire`.
    kicks: Mutex<SentKicks>,
}

impl Owner {
    pub(super) fn new(wire: Arc<Wire>, memory: &ServerMemory, reporter: AnswerReporter) -> Self {
        Self {
            wire,
            snapshots: Snapshots::new(memory.queue()),
            held_bytes: Arc::new(memory.queue()),
            reporter,
            kicks: Mutex::default(),
        }
    }

    /// Whether guests may send more calls ahead.
    pub(super) fn has_space_for_calls(&self) -> bool {
        held_calls::has_space(&self.held_bytes)
    }

    /// Waits until the held calls that the answers so far have released are in the queues of their rooms.
    pub(crate) async fn wait_for_released_calls(&self) {
        self.reporter.flush().await;
    }

    /// Makes sure that the guest learns of a kick, even if the session ends first.
    pub(crate) fn note_kick(&self, session: SessionId, member: u64) {
        // Add the kick first. If the session ends after the check below, `repeat_kicks` then finds it.
        self.kicks.lock().add(session, member);
        if self.wire.node(session).is_none() {
            self.wire.repeat_reset(session, &[member]);
        }
    }

    /// Sends the recent kicks again whose sessions have ended, because they may not have arrived.
    pub(super) fn repeat_kicks(&self) {
        // Lock first. Otherwise a kick could be added whose session is too new for the list, and so seems to have
        // ended.
        let mut kicks = self.kicks.lock();
        let received_times = self.wire.received_times();
        for (session, members) in kicks.in_doubt(|session| received_times.get(&session).copied()) {
            self.wire.repeat_reset(session, &members);
        }
    }

    /// Ends the sessions of all guests, at the end of a drain. The guests would otherwise wait for answers until they
    /// detect that this node is silent.
    pub(crate) fn end_guests(&self) {
        self.wire.end_guests();
        self.repeat_kicks();
    }
}

//! The owner's side of calls that are sent ahead; `remote` is the member's side.
//!
//! A member on another node sends its calls without waiting for their answers. The owner holds them here, and lets one
//! at a time into the room's queue. For the room, such a member is therefore like a local one: it takes one place in
//! the queue, and the timeout of a call begins only when the call gets there.
//!
//! Such calls are *in line*, and the one that the room has got is the member's *running call*, even while it is in the
//! room's queue.
//!
//! The next call follows when the answer to the one before has left this node. So a member's burst cannot fill the
//! room's send queue with replies and broadcasts, which would end the channels of the other members. If the answer is
//! *deferred* until the next save, the next call follows as soon as the broadcasts have left, and shares that save.
//!
//! The *owner* is the node that runs the room, and the *guest* is the member's node. A reply is *delivered* once the
//! guest has passed it on to the client.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::time::Instant;
use wingbeat_channels::Payload;
use wingbeat_transport::hooks::QueueAccount;

/// The total size of the calls that one member may have under way, in bytes. A single call may be larger. Nodes of all
/// releases must use the same size.
pub(crate) const MAX_AHEAD_BYTES: usize = 256 << 10;

/// The memory of a call that is under way, excluding its payload.
const CALL_BYTES: usize = 512;

/// The most memory of one member's held calls. It is above what a guest sends, because a guest no longer counts a call
/// whose timeout has passed.
const MAX_HELD_BYTES: usize = 2 * MAX_AHEAD_BYTES;

/// While the held calls of all members take this much memory, guests send no more calls ahead.
const MAX_TOTAL_BYTES: usize = 32 << 20;

/// A member's next call waits while replies of this total size have not been passed on to its client. A reply counts
/// with the broadcasts and pushes of its call. Otherwise they would pile up for a client that does not read, or on a
/// slow link to the broker: most broadcasts do not wait for the session's window.
pub(crate) const MAX_UNDELIVERED_BYTES: usize = 256 << 10;

/// A guest reports the replies that it has passed on whenever they have this total size.
pub(crate) const DELIVERED_STEP_BYTES: usize = MAX_UNDELIVERED_BYTES / 4;

/// The size with which a call counts towards the limits, if its payload has `payload_bytes`.
pub(crate) fn call_bytes(payload_bytes: usize) -> usize {
    CALL_BYTES + payload_bytes
}

/// Whether guests may send more calls ahead, given the `account` of all held calls. Each acknowledgement tells them, so
/// at most one window of each session arrives after the limit is reached.
pub(super) fn has_space(account: &QueueAccount) -> bool {
    account.bytes() < MAX_TOTAL_BYTES.min(account.max_bytes() / 2)
}

/// How far the answer to a request of another node has got.
#[derive(Clone, Copy, Debug)]
pub(crate) enum AnswerProgress {
    /// The call has run, and its answer waits for a save. The size is as in `Made`, which follows after the save.
    Deferred(usize),
    /// The room has answered, with a reply, broadcasts and pushes of this total size in bytes.
    Made(usize),
    /// The answer has left this node.
    Sent,
    /// The request has not run, or its outcome ends the member's channel. No later call of the member may run.
    Last,
}

/// A call in line. It counts in the account of all held calls as long as it exists.
pub(crate) struct HeldCall {
    pub(crate) id: u64,
    pub(crate) payload: Payload,
    /// Whether the call could not go to the room when it arrived.
    pub(crate) has_waited: bool,
    charge: HeldCharge,
}

/// A call's share in the account of all held calls. Dropping it subtracts the share.
struct HeldCharge {
    account: Arc<QueueAccount>,
    bytes: usize,
}

impl Drop for HeldCharge {
    fn drop(&mut self) {
        self.account.remove(self.bytes);
    }
}

/// The owner's next step for a call that it has held.
pub(crate) enum Release {
    /// Hand the call to the room, and then call [`HeldCalls::begin_call`].
    Run(HeldCall),
    /// Answer that the call with this id has not run.
    Miss(u64),
}

/// The calls of one member that the room has not got yet.
pub(crate) struct HeldCalls {
    calls: VecDeque<HeldCall>,
    bytes: usize,
    /// The size of the held calls of all members.
    account: Arc<QueueAccount>,
    /// The size of the replies that the guest has not yet passed on to the client, as far as this node knows.
    undelivered_bytes: usize,
    /// The calls whose answers wait for a save, with the size of each answer. They count as undelivered.
    deferred: VecDeque<(u64, usize)>,
    deferred_bytes: usize,
    /// The guest drops the answers to the calls up to this id. A member's later calls have greater ids.
    given_up_to: u64,
    state: LineState,
}

#[derive(Clone, Copy)]
enum LineState {
    /// The next call may enter the room's queue.
    Free,
    /// This call is with the room. At the deadline, its caller gives up, and the next call follows without its answer.
    Running { call: u64, deadline: Instant },
    /// This call was dropped, because this node has learnt of a logout or a kick of the client. The later calls are
    /// refused only at the deadline: a refusal makes the client join again, so it must not reach the client's node
    /// before the kick does.
    Removed { call: u64, deadline: Instant },
    /// A call was skipped, or the member's channel ends. All further calls are refused.
    Stopped,
}

impl HeldCalls {
    pub(crate) fn new(account: Arc<QueueAccount>) -> Self {
        Self {
            calls: VecDeque::new(),
            bytes: 0,
            account,
            undelivered_bytes: 0,
            deferred: VecDeque::new(),
            deferred_bytes: 0,
            given_up_to: 0,
            state: LineState::Free,
        }
    }

    /// Adds a call. If the member already has `MAX_HELD_BYTES` waiting, all its held and later calls are refused. Call
    /// [`poll_release`](Self::poll_release) after this, and after each other change.
    pub(crate) fn push(&mut self, id: u64, payload: Payload) {
        if self.bytes >= MAX_HELD_BYTES {
            self.stop();
        }
        let bytes = call_bytes(payload.borrow().len());
        self.bytes += bytes;
        self.account.add(bytes);
        let charge = HeldCharge { account: self.account.clone(), bytes };
        self.calls.push_back(HeldCall { id, payload, has_waited: !self.is_next_due(), charge });
    }

    /// The next call that need not be held any longer.
    pub(crate) fn poll_release(&mut self) -> Option<Release> {
        if self.is_next_due() {
            return self.pop().map(Release::Run);
        }
        match self.state {
            LineState::Stopped => self.pop().map(|call| Release::Miss(call.id)),
            LineState::Free | LineState::Running { .. } | LineState::Removed { .. } => None,
        }
    }

    fn is_next_due(&self) -> bool {
        matches!(self.state, LineState::Free) && self.undelivered_bytes + self.deferred_bytes < MAX_UNDELIVERED_BYTES
    }

    /// Records that the room has got `call`.
    pub(crate) fn begin_call(&mut self, call: u64, deadline: Instant) {
        self.state = LineState::Running { call, deadline };
    }

    /// Whether the call `id` is the running call, or its answer is deferred.
    pub(crate) fn awaits(&self, id: u64) -> bool {
        matches!(self.state, LineState::Running { call, .. } | LineState::Removed { call, .. } if call == id)
            || self.deferred.iter().any(|(call, _)| *call == id)
    }

    /// Handles news of the answer to the `call` that this member [awaits](Self::awaits).
    pub(crate) fn handle_progress(&mut self, call: u64, progress: AnswerProgress) {
        // Deferred answers are made in their order. They may be refusals, whose size differs.
        if let Some((_, bytes)) = self.deferred.pop_front_if(|(deferred, _)| *deferred == call) {
            self.deferred_bytes -= bytes;
            if self.deferred.is_empty() {
                self.deferred.shrink_to(4);
            }
        }
        match progress {
            AnswerProgress::Deferred(bytes) => {
                self.deferred.push_back((call, bytes));
                self.deferred_bytes += bytes;
                self.state = LineState::Free;
            }
            AnswerProgress::Made(_) if call <= self.given_up_to => {}
            AnswerProgress::Made(bytes) => self.undelivered_bytes += bytes,
            AnswerProgress::Sent => self.state = LineState::Free,
            AnswerProgress::Last => self.stop(),
        }
    }

    /// Handles the guest's report that it has passed on replies of this size.
    pub(crate) fn handle_delivered(&mut self, bytes: usize) {
        self.undelivered_bytes = self.undelivered_bytes.saturating_sub(bytes);
    }

    /// Handles the guest's report that it waits no longer for `call`. No reply up to that call will be reported as
    /// delivered, even if the room has yet to make it.
    pub(crate) fn handle_giving_up(&mut self, call: u64) {
        self.given_up_to = call;
        self.undelivered_bytes = 0;
    }

    /// Records that `call` was dropped instead of going to the room, because its client was logged out or kicked.
    pub(crate) fn handle_removal(&mut self, call: u64, deadline: Instant) {
        self.state = LineState::Removed { call, deadline };
    }

    /// Stops waiting for the running call if its deadline has passed.
    pub(crate) fn handle_time(&mut self, now: Instant) {
        match self.state {
            LineState::Running { deadline, .. } if deadline <= now => self.state = LineState::Free,
            LineState::Removed { deadline, .. } if deadline <= now => self.stop(),
            _ => {}
        }
    }

    /// Refuses the held calls and all later ones.
    pub(crate) fn stop(&mut self) {
        self.state = LineState::Stopped;
    }

    fn pop(&mut self) -> Option<HeldCall> {
        let call = self.calls.pop_front()?;
        self.bytes -= call.charge.bytes;
        if self.calls.capacity() > 4 * self.calls.len() + 8 {
            self.calls.shrink_to_fit();
        }
        Some(call)
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_transport::hooks::ServerMemory;

    use super::*;

    fn payload(bytes: usize) -> Payload {
        Payload::Binary(vec![0; bytes].into())
    }

    #[test]
    fn a_guest_that_ignores_the_limit_has_all_its_calls_refused() {
        let account = Arc::new(QueueAccount::default());
        let mut held = HeldCalls::new(account.clone());
        held.begin_call(0, Instant::now());
        for id in 1..=2 {
            held.push(id, payload(MAX_AHEAD_BYTES));
            assert!(held.poll_release().is_none());
        }
        held.push(3, payload(1));
        for id in 1..=3 {
            assert!(matches!(held.poll_release(), Some(Release::Miss(missed)) if missed == id));
        }
        assert_eq!(account.bytes(), 0);
    }

    #[test]
    fn the_calls_of_all_members_share_a_limit_until_the_members_leave() {
        let account = Arc::new(ServerMemory::new(64 << 20).queue());
        let mut members = Vec::new();
        while has_space(&account) {
            let mut held = HeldCalls::new(account.clone());
            held.push(1, payload(MAX_AHEAD_BYTES - CALL_BYTES));
            members.push(held);
        }
        assert_eq!(members.len() * MAX_AHEAD_BYTES, 4 << 20);
        members.clear();
        assert_eq!(account.bytes(), 0);
    }
}

//! The calls of a member to a room on this node whose replies wait for saves. `cluster/remote.rs` does the same job for
//! a room on another node.
//!
//! A channel handles one push at a time, so each push would need a save of its own. `RoomChannel` and
//! `AuthorizedChannel` therefore put their waiting pushes into a *line*. While replies wait for a save, the room takes
//! a member's next call from there as soon as the one before has run, and all of them share that save.
//!
//! A member still has only one call in the room's queue. A call that the room has not taken *ahead* enters the queue
//! when it is *due*: when the channel has the outcomes of all earlier calls. So if a call is skipped or ends the
//! channel, the room only needs to leave the line alone.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use wingbeat_channels::hooks::{ForwardedOutcome, Recipient, RemovalCheck};
use wingbeat_channels::{Channel, Context, EndpointHandle, Outcome};
use wingbeat_phoenix::PayloadError;

use crate::call::Call;
use crate::cluster::held_calls::{MAX_AHEAD_BYTES, MAX_UNDELIVERED_BYTES, call_bytes};
use crate::membership::{answered_here, settle, wait_here};
use crate::request::{CallOrigin, RoomAnswer, RoomRequest, WaitingCaller};
use crate::room::Room;
use crate::runner::Runner;
use crate::slot::{OfferResult, RoomSlot, WithdrawGuard};

/// The line of one member. Its calls are numbered from 0.
pub(crate) struct LocalLine {
    slot: Arc<RoomSlot>,
    member: u64,
    recipient: Recipient,
    endpoint: EndpointHandle,
    /// `None` if the client's socket has no id, so that it cannot be logged out or kicked.
    removal: Option<RemovalCheck>,
    state: Mutex<LocalLineState>,
}

#[derive(Default)]
struct LocalLineState {
    /// The calls that the room has not got yet.
    held: VecDeque<UnsentCall>,
    held_bytes: usize,
    /// The number of the first held call.
    next: u64,
    /// The number of the call that may go ahead, because the room has run the one before.
    invited: Option<u64>,
    /// The last call that went ahead. No earlier one can still be in the room's queue.
    last_ahead: Option<(u64, OfferResult)>,
    /// The size of the replies, broadcasts and pushes since the channel last had the outcomes of all calls that have
    /// run.
    undelivered_bytes: usize,
    /// How many calls have no outcome yet.
    unsettled: usize,
    /// Whether the channel ends, so that no held call may run.
    is_withdrawn: bool,
}

struct UnsentCall {
    call: Call,
    sender: oneshot::Sender<RoomAnswer>,
    bytes: usize,
}

/// The place of a call in its line.
pub(crate) struct LinePlace {
    line: Arc<LocalLine>,
    number: u64,
}

impl LinePlace {
    /// Lets the member's next call go ahead. The room calls this when the call has run. `bytes` is the size of its
    /// reply, broadcasts and pushes.
    pub(crate) fn invite_next(&self, bytes: usize) {
        let mut state = self.line.state.lock();
        state.invited = Some(self.number + 1);
        state.undelivered_bytes = state.undelivered_bytes.saturating_add(bytes);
        self.line.send_ahead(&mut state);
    }
}

impl LocalLine {
    pub(crate) fn new(slot: Arc<RoomSlot>, member: u64, recipient: Recipient, cx: &Context<impl Channel>) -> Self {
        let endpoint = cx.endpoint().clone();
        let removal = RemovalCheck::of(cx);
        Self { slot, member, recipient, endpoint, removal, state: Mutex::default() }
    }

    /// Makes a call that is already due.
    pub(crate) fn call<R: Room>(self: &Arc<Self>, call: R::In) -> Result<ForwardedOutcome, PayloadError> {
        let payload_bytes = 0;
        Ok(Box::pin(self.add::<R>(call, payload_bytes)?.outcome()))
    }

    /// Adds a call to the line. `payload_bytes` is the size of its push.
    pub(crate) fn add<R: Room>(
        self: &Arc<Self>,
        call: R::In,
        payload_bytes: usize,
    ) -> Result<CallInLine, PayloadError> {
        let call = self.slot.kind.call::<R>(call)?;
        Ok(self.hold(call, call_bytes(payload_bytes)))
    }

    fn hold(self: &Arc<Self>, call: Call, bytes: usize) -> CallInLine {
        let (sender, answer) = oneshot::channel();
        let mut state = self.state.lock();
        let number = state.next + state.held.len() as u64;
        state.held.push_back(UnsentCall { call, sender, bytes });
        state.held_bytes += bytes;
        state.unsettled += 1;
        // The only call under way is due, so it runs on the channel's own thread.
        if state.unsettled > 1 {
            self.send_ahead(&mut state);
        }
        CallInLine { place: LinePlace { line: self.clone(), number }, answer, is_settled: false }
    }

    /// Whether a push of this size may enter the line before it is due.
    pub(crate) fn has_space_for(&self, bytes: usize) -> bool {
        let state = self.state.lock();
        // The line keeps the order only among its own calls, so the channel must be waiting for one of them.
        state.unsettled > 0 && state.held_bytes + call_bytes(bytes) <= MAX_AHEAD_BYTES
    }

    /// Keeps the held calls and all later ones from running.
    pub(crate) fn withdraw(&self) {
        self.state.lock().is_withdrawn = true;
    }

    /// Hands the first held call to the room, if it may go ahead.
    fn send_ahead(self: &Arc<Self>, state: &mut LocalLineState) {
        let number = state.next;
        if state.invited != Some(number) || state.undelivered_bytes >= MAX_UNDELIVERED_BYTES || self.is_closed(state) {
            return;
        }
        // The channel's worker may not have carried out a logout or a kick yet.
        if self.removal.as_ref().is_some_and(|removal| removal.is_removed(&self.endpoint, &self.slot.topic)) {
            return;
        }
        if let Some(request) = self.take_request(state) {
            // This never runs the room on the current thread, where it would need the lock of `state`.
            let offered = self.slot.offer_from(Some(&self.recipient), request, Runner::start_on_worker);
            state.last_ahead = Some((number, offered));
        }
    }

    fn is_closed(&self, state: &LocalLineState) -> bool {
        state.is_withdrawn || self.recipient.has_ended()
    }

    fn take_request(self: &Arc<Self>, state: &mut LocalLineState) -> Option<RoomRequest> {
        let UnsentCall { call, sender, bytes } = state.held.pop_front()?;
        let place = LinePlace { line: self.clone(), number: state.next };
        state.held_bytes -= bytes;
        state.next += 1;
        Some(RoomRequest::Call(CallOrigin::Member(self.member), call, WaitingCaller::InLine(sender, place)))
    }
}

impl LocalLineState {
    /// How the room has taken a call that went ahead.
    fn offer_of(&self, number: u64) -> OfferResult {
        match self.last_ahead {
            Some((last, offered)) if last == number => offered,
            _ => OfferResult::Started,
        }
    }
}

/// A call in a line. Dropping it before it has its outcome withdraws this call and all later ones.
pub(crate) struct CallInLine {
    place: LinePlace,
    answer: oneshot::Receiver<RoomAnswer>,
    is_settled: bool,
}

/// Where a call is when it becomes due.
enum DueCall {
    Held(RoomRequest),
    Ahead(OfferResult),
    /// The call must not run, because the channel ends.
    Withdrawn,
}

impl CallInLine {
    /// Waits for the outcome. Poll the result only when the call is due: its timeout begins at the first poll.
    pub(crate) async fn outcome(mut self) -> Outcome {
        let answer = self.answer().await;
        self.is_settled = true;
        let line = &self.place.line;
        settle(answer, &line.slot.kind, &line.recipient)
    }

    async fn answer(&mut self) -> Option<RoomAnswer> {
        let LocalLine { slot, recipient, .. } = &*self.place.line;
        let offered = match self.make_due() {
            DueCall::Held(request) => {
                let offered = slot.offer_from(Some(recipient), request, Runner::start_here);
                if let Some(answer) = answered_here(offered, &mut self.answer) {
                    return Some(answer);
                }
                offered
            }
            DueCall::Ahead(offered) => offered,
            DueCall::Withdrawn => return Some(RoomAnswer::MISS),
        };
        Box::pin(wait_here(slot, offered, &mut self.answer, recipient)).await
    }

    fn make_due(&self) -> DueCall {
        let LinePlace { line, number } = &self.place;
        let mut state = line.state.lock();
        if *number < state.next {
            return DueCall::Ahead(state.offer_of(*number));
        }
        if line.is_closed(&state) {
            return DueCall::Withdrawn;
        }
        debug_assert_eq!(*number, state.next, "calls become due in their order");
        state.undelivered_bytes = 0;
        line.take_request(&mut state).map_or(DueCall::Withdrawn, DueCall::Held)
    }
}

impl Drop for CallInLine {
    fn drop(&mut self) {
        let LinePlace { line, number } = &self.place;
        let mut state = line.state.lock();
        state.unsettled -= 1;
        if state.unsettled == 0 {
            // Give back the memory of a burst.
            state.held.shrink_to(4);
        }
        if !self.is_settled {
            state.is_withdrawn = true;
            let offered = state.offer_of(*number);
            drop(state);
            WithdrawGuard::new(&line.slot, offered).give_up();
        }
    }
}

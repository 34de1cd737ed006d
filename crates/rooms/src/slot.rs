//! The entry of one room on this node: the requests that wait for the room, and its runner while the room is idle.
//!
//! An idle room has no task. The code that posts a request takes the runner out of the slot and starts it. The runner
//! puts itself back when no work is left, so only one callback runs at a time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use wingbeat_channels::Topic;
use wingbeat_channels::hooks::Recipient;
use wingbeat_transport::workers::WorkerId;

use crate::instance::RoomKind;
use crate::queue::{QueueTicket, RoomQueue};
use crate::refused::ServerRefusal;
use crate::request::{RoomAddress, RoomRequest};
use crate::runner::Runner;

/// One room, from its first request to its end.
pub(crate) struct RoomSlot {
    pub(crate) id: u64,
    pub(crate) topic: Topic,
    pub(crate) kind: Arc<RoomKind>,
    /// The worker that runs the room for its deadlines, and for callers that are not on a worker.
    pub(crate) worker: WorkerId,
    /// A number that is greater for each new load of the room. It is 0 until the broker has made this node the owner.
    pub(crate) generation: AtomicU64,
    /// Another node has a newer generation of the room.
    is_superseded: AtomicBool,
    state: Mutex<RoomSlotState>,
}

struct RoomSlotState {
    /// The runner, while it has nothing to do. `None` while it runs, and after the room's end.
    idle: Option<Box<Runner>>,
    queue: RoomQueue,
    /// Whether `wake` was called while the runner was busy. Its next work is then `Work::Wake`.
    is_woken: bool,
    has_ended: bool,
}

/// How to start an idle room: [`Runner::start_here`] for channels, which are on a worker already, or else
/// [`Runner::start_on_worker`].
pub(crate) type Start = fn(Box<Runner>, Work);

/// The result of handing a request to a room with [`RoomSlot::offer`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OfferResult {
    Started,
    Queued(QueueTicket),
    /// The room has ended, or its queue is full. The caller has already been answered.
    Refused,
}

/// A guard that withdraws a queued request when it is dropped, because the caller no longer waits.
pub(crate) struct WithdrawGuard<'a> {
    slot: &'a RoomSlot,
    ticket: Option<QueueTicket>,
}

impl<'a> WithdrawGuard<'a> {
    pub(crate) fn new(slot: &'a RoomSlot, offered: OfferResult) -> Self {
        let ticket = match offered {
            OfferResult::Queued(ticket) => Some(ticket),
            OfferResult::Started | OfferResult::Refused => None,
        };
        Self { slot, ticket }
    }

    /// Withdraws the request. Returns `true` if it was still in the queue, so that it will never run.
    pub(crate) fn give_up(&mut self) -> bool {
        let Some(ticket) = self.ticket.take() else { return false };
        self.slot.withdraw(ticket).is_some()
    }
}

impl Drop for WithdrawGuard<'_> {
    fn drop(&mut self) {
        self.give_up();
    }
}

/// The next thing that a runner does.
pub(crate) enum Work {
    /// Checks the room's deadlines and its lease, and whether the node drains.
    Wake,
    Request(RoomRequest),
}

impl Work {
    pub(crate) fn into_request(self) -> Option<RoomRequest> {
        if let Self::Request(request) = self { Some(request) } else { None }
    }
}

impl RoomSlot {
    /// Creates the entry of a room that is not acquired or loaded yet.
    pub(crate) fn new(id: u64, topic: Topic, kind: Arc<RoomKind>, worker: WorkerId, queue: RoomQueue) -> Self {
        let state = Mutex::new(RoomSlotState { idle: None, queue, is_woken: false, has_ended: false });
        Self { id, topic, kind, worker, generation: 0.into(), is_superseded: false.into(), state }
    }

    /// Hands a request to the room. An idle room is started on its own worker.
    pub(crate) fn post(&self, request: RoomRequest) -> OfferResult {
        self.offer(request, Runner::start_on_worker)
    }

    /// Hands a request to the room, and calls `start` if the room is idle.
    pub(crate) fn offer(&self, request: RoomRequest, start: Start) -> OfferResult {
        self.offer_from(None, request, start)
    }

    /// As [`offer`](Self::offer). If the room's queue is full, the log names the client of `member`.
    pub(crate) fn offer_from(&self, member: Option<&Recipient>, request: RoomRequest, start: Start) -> OfferResult {
        let mut state = self.state.lock();
        if let Some(runner) = state.idle.take() {
            drop(state);
            start(runner, Work::Request(request));
            return OfferResult::Started;
        }
        if state.has_ended {
            drop(state);
            request.miss(None);
            return OfferResult::Refused;
        }
        let queued = state.queue.push(request, self.kind.options.max_waiting_calls);
        drop(state);
        match queued {
            Ok(ticket) => OfferResult::Queued(ticket),
            Err(request) => {
                let _client = member.map_or_else(|| request.client_span().entered(), Recipient::name_in_log);
                request.refuse(ServerRefusal::Busy);
                OfferResult::Refused
            }
        }
    }

    /// Makes the room check its deadlines, before it handles the next waiting request.
    pub(crate) fn wake(&self) {
        if let Some(runner) = self.take_or_note_wake() {
            runner.start_on_worker(Work::Wake);
        }
    }

    /// As [`wake`](Self::wake), but runs an idle room on the calling thread. Call it only from a task on a worker.
    pub(crate) fn wake_here(&self) {
        if let Some(runner) = self.take_or_note_wake() {
            runner.start_here(Work::Wake);
        }
    }

    /// Takes the runner if it is idle. Otherwise sets a flag, so that the busy runner does `Work::Wake` next.
    fn take_or_note_wake(&self) -> Option<Box<Runner>> {
        let mut state = self.state.lock();
        state.is_woken = state.idle.is_none();
        state.idle.take()
    }

    /// Returns the runner with its next work. If no work waits, the slot keeps the runner.
    pub(crate) fn next(&self, runner: Box<Runner>) -> Option<(Box<Runner>, Work)> {
        let mut state = self.state.lock();
        if std::mem::take(&mut state.is_woken) {
            return Some((runner, Work::Wake));
        }
        if let Some(request) = state.queue.pop() {
            return Some((runner, Work::Request(request)));
        }
        state.idle = Some(runner);
        None
    }

    pub(crate) fn has_requests(&self) -> bool {
        self.has_request(|_| true)
    }

    pub(crate) fn count_requests(&self) -> usize {
        self.state.lock().queue.iter().count()
    }

    /// Whether a request waits for which `is_meant` returns `true`.
    pub(crate) fn has_request(&self, is_meant: impl Fn(&RoomRequest) -> bool) -> bool {
        self.state.lock().queue.iter().any(is_meant)
    }

    /// Whether the room has not yet taken this request.
    pub(crate) fn is_queued(&self, ticket: QueueTicket) -> bool {
        self.state.lock().queue.contains(ticket)
    }

    /// Takes a request out of the queue, if it is still there.
    pub(crate) fn withdraw(&self, ticket: QueueTicket) -> Option<RoomRequest> {
        self.state.lock().queue.withdraw(ticket)
    }

    /// Begins to save and unload the room, if it is idle and has neither members nor tasks. Returns whether it does.
    pub(crate) fn unload_if_empty(&self) -> bool {
        let runner = self.state.lock().idle.take_if(|runner| runner.unload_now_if_empty());
        let Some(runner) = runner else { return false };
        runner.start_on_worker(Work::Wake);
        true
    }

    /// Closes the queue, and returns the requests that still wait. Later requests get `RoomAnswer::Miss`.
    pub(crate) fn end(&self) -> Vec<RoomRequest> {
        let mut state = self.state.lock();
        state.has_ended = true;
        std::iter::from_fn(|| state.queue.pop()).collect()
    }

    /// Drops the room if it is idle, because the workers have ended.
    pub(crate) fn abandon(&self) {
        let runner = self.state.lock().idle.take();
        drop(runner);
    }

    /// Returns whether this node owns the room. If it does, but another node has used a newer `generation`, this ends
    /// the room: the broker has lost its data, and has given the room to that node.
    pub(crate) fn is_owned_despite(&self, generation: u64) -> bool {
        let own = self.generation.load(Ordering::Relaxed);
        if own != 0 && own < generation && !self.is_superseded.swap(true, Ordering::Relaxed) {
            self.wake();
        }
        own != 0
    }

    pub(crate) fn is_superseded(&self) -> bool {
        self.is_superseded.load(Ordering::Relaxed)
    }
}

impl RoomAddress for RoomSlot {
    fn topic(&self) -> &Topic {
        &self.topic
    }

    fn send(&self, request: RoomRequest) {
        self.post(request);
    }
}

//! Records events that a client does not see: broadcasts, refusals, and the ends of channels. Also wakes the waiting
//! tasks of a test when a broadcast or the end of a channel is recorded.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::task::{Wake, Waker};

use parking_lot::Mutex;
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::workers::ConnectionId;

use crate::delivery::Interest;
use crate::refusal::Refusal;
use crate::telemetry::{ObservedConnect, ObservedJoin, ObservedLimit, ObservedTerminate, Observer, Verdict};

/// The wakers of all tasks that wait in this test. When the test's worker has new work, it wakes all these tasks, and
/// not only the one that has polled it last.
#[derive(Debug, Default)]
pub(super) struct Waiters(Mutex<Vec<Waker>>);

impl Waiters {
    pub(super) fn add(&self, waker: &Waker) {
        let mut wakers = self.0.lock();
        if !wakers.iter().any(|other| other.will_wake(waker)) {
            wakers.push(waker.clone());
        }
    }
}

impl Wake for Waiters {
    fn wake(self: Arc<Self>) {
        let wakers = std::mem::take(&mut *self.0.lock());
        for waker in wakers {
            waker.wake();
        }
    }
}

/// A recorded broadcast.
#[derive(Clone, Debug)]
pub(super) struct RecordedBroadcast {
    pub(super) topic: Topic,
    pub(super) event: String,
    pub(super) payload: Payload,
}

#[derive(Debug, Default)]
pub(super) struct RecordedEvents {
    /// The topics whose broadcasts are recorded. Each has an `Interest`, which registers the worker for the topic.
    /// Otherwise presence would make no diffs for a topic that has no members.
    pub(super) subscribed: HashMap<Topic, Interest>,
    pub(super) broadcasts: VecDeque<RecordedBroadcast>,
    /// The successful joins that their `TestSocket` has not taken yet. It takes them to know which channels `close`
    /// must wait for.
    pub(super) joined: Vec<(ConnectionId, Topic)>,
    pub(super) terminated: Vec<(ConnectionId, Topic)>,
    refusal: Option<Refusal>,
    /// Whether a client has exceeded a limit before it was connected.
    is_limited: bool,
    /// Set while the test itself broadcasts, because such broadcasts must not be recorded.
    pub(super) is_paused: bool,
}

#[derive(Debug)]
pub(super) struct TestRecorder {
    pub(super) state: Mutex<RecordedEvents>,
    waiters: Arc<Waiters>,
}

impl TestRecorder {
    pub(super) fn new(waiters: Arc<Waiters>) -> Self {
        Self { state: Mutex::default(), waiters }
    }

    /// Returns and clears the latest refusal of `Socket::connect`, and the flag that a connecting client has exceeded a
    /// limit.
    pub(super) fn take_refusal(&self) -> (Option<Refusal>, bool) {
        let mut state = self.state.lock();
        (state.refusal.take(), std::mem::take(&mut state.is_limited))
    }
}

impl Observer for TestRecorder {
    fn handle_connect(&self, connect: &ObservedConnect<'_>) {
        if let Verdict::Refused(refusal) = connect.result {
            self.state.lock().refusal = Some(refusal.clone());
        }
    }

    fn handle_limit(&self, limit: &ObservedLimit<'_>) {
        self.state.lock().is_limited |= limit.connection.is_none();
    }

    fn handle_join(&self, join: &ObservedJoin<'_>) {
        if let Verdict::Ok = join.result {
            self.state.lock().joined.push((join.connection, join.topic.clone()));
        }
    }

    fn handle_broadcast(&self, topic: &Topic, event: &str, payload: &Payload) {
        let mut state = self.state.lock();
        if state.is_paused || !state.subscribed.contains_key(topic) {
            return;
        }
        let broadcast = RecordedBroadcast { topic: topic.clone(), event: event.to_owned(), payload: payload.clone() };
        state.broadcasts.push_back(broadcast);
        drop(state);
        self.waiters.clone().wake();
    }

    fn handle_terminate(&self, terminate: &ObservedTerminate<'_>) {
        self.state.lock().terminated.push((terminate.connection, terminate.topic.clone()));
        self.waiters.clone().wake();
    }
}

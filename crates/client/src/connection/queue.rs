//! The requests that wait for a connection or for a free stream. The open connection takes them in their order, and
//! puts back those that the server has not processed.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use parking_lot::{Mutex, MutexGuard};

use super::error::RequestError;
use super::event::StreamId;
use super::job::RequestJob;
use crate::error::ConnectError;

#[derive(Default)]
pub(super) struct WaitingRequests(Mutex<WaitingRequestsState>);

#[derive(Default)]
struct WaitingRequestsState {
    /// The waiting requests, sorted by ID, which puts the oldest first.
    jobs: VecDeque<RequestJob>,
    /// Whether a request was added to the empty queue since the last `poll_next`. If so, the next `poll_next` first
    /// yields to the runtime, so that the task can notice a closed connection before it sends the request.
    is_new: bool,
    /// Wakes the task that waits for a request. Only one task takes requests at a time.
    waker: Option<Waker>,
    /// The error for all requests after the connection was closed permanently.
    closed: Option<RequestError>,
}

impl WaitingRequests {
    fn lock(&self) -> MutexGuard<'_, WaitingRequestsState> {
        self.0.lock()
    }

    /// Adds a new request, or fails it if the queue is full. The queue holds `max_waiting` requests, plus one for each
    /// of the `free_streams`, because those requests are about to be sent.
    pub(super) fn push(
        &self,
        job: RequestJob,
        max_waiting: usize,
        free_streams: usize,
        outage: Option<Arc<ConnectError>>,
    ) {
        let mut state = self.lock();
        if state.closed.is_none() && state.jobs.len() >= max_waiting.saturating_add(free_streams) {
            return job.fail(RequestError::TooManyWaiting(max_waiting, outage));
        }
        state.insert(job);
    }

    /// Puts a request that the server has not processed back into the queue, ahead of all newer requests.
    pub(super) fn put_back(&self, job: RequestJob) {
        self.lock().insert(job);
    }

    pub(super) fn remove(&self, id: StreamId) {
        self.lock().jobs.retain(|job| job.id != id);
    }

    /// Takes the oldest request if `is_ready` says that it can be sent now. `None` if the queue is closed.
    pub(super) fn poll_next(
        &self,
        cx: &mut Context<'_>,
        is_ready: impl FnOnce(&RequestJob) -> bool,
    ) -> Poll<Option<RequestJob>> {
        let mut state = self.lock();
        if std::mem::take(&mut state.is_new) {
            // Yield once, so that the runtime polls its sockets before this task runs again. If the application has
            // blocked the runtime, the task may not have noticed yet that the server has closed the connection. A
            // request sent on that connection would be lost.
            let _ = pin!(tokio::task::yield_now()).poll(cx);
            return Poll::Pending;
        }
        if state.closed.is_some() || state.jobs.front().is_some_and(is_ready) {
            return Poll::Ready(state.jobs.pop_front());
        }
        state.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Takes the oldest request. `None` if the queue is closed. Cancel-safe.
    pub(super) async fn next(&self) -> Option<RequestJob> {
        poll_fn(|cx| self.poll_next(cx, |_| true)).await
    }

    /// Waits until the queue has a request.
    pub(super) async fn filled(&self) {
        poll_fn(|cx| {
            let mut state = self.lock();
            state.waker = Some(cx.waker().clone());
            if state.jobs.is_empty() { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
    }

    /// Fails all waiting and later requests with `error`. Only the first call counts.
    pub(super) fn close(&self, error: RequestError) {
        let mut state = self.lock();
        let error = state.closed.get_or_insert(error).clone();
        for job in state.jobs.drain(..) {
            job.fail(error.clone());
        }
        state.wake();
    }
}

impl WaitingRequestsState {
    fn insert(&mut self, job: RequestJob) {
        if let Some(error) = &self.closed {
            return job.fail(error.clone());
        }
        self.is_new |= self.jobs.is_empty();
        self.jobs.insert(self.jobs.partition_point(|other| other.id < job.id), job);
        self.wake();
    }

    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

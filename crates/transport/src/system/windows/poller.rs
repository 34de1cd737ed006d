//! Finds ready sockets. tokio calls a waker of the socket, and this waker queues an event for the worker.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use mio::Registry;
use parking_lot::Mutex;
use tokio::io::Interest;

use super::Socket;
use crate::system::ReadinessEvent;

/// Reports which sockets of one worker are ready. It has the same methods as the `Poller` for Unix.
pub(crate) struct Poller(Arc<Mutex<ReadinessQueue>>);

/// The events for a worker. A socket waits for an event only after the worker has found it empty or full, so the queue
/// has few events of each socket at a time.
#[derive(Default)]
struct ReadinessQueue {
    events: VecDeque<ReadinessEvent>,
    worker: Option<Waker>,
}

/// The readiness events of one turn.
pub(crate) struct Events {
    events: Vec<ReadinessEvent>,
    capacity: usize,
}

impl Poller {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self(Arc::default()))
    }

    pub(crate) fn start(&mut self) -> io::Result<()> {
        Ok(())
    }

    pub(crate) fn registry(&self) -> Option<&Registry> {
        None
    }

    pub(crate) fn register(&self, socket: &mut Socket, token: usize) -> io::Result<()> {
        let event = |is_readable, is_writable| ReadinessEvent { token, is_readable, is_writable, has_ended: false };
        let waker = |event| Waker::from(Arc::new(EventWaker { event, queue: self.0.clone() }));
        socket.watch(Some([waker(event(true, false)), waker(event(false, true))]))?;
        // Report the new socket as ready. Its wakers are registered only after a read or write has failed with
        // `WouldBlock`.
        push(&self.0, event(true, true));
        Ok(())
    }

    pub(crate) fn deregister(&self, socket: &mut Socket) -> io::Result<()> {
        socket.unwatch()
    }

    pub(crate) fn is_ready(&self, cx: &mut Context<'_>) -> bool {
        let mut queue = self.0.lock();
        queue.worker = queue.events.is_empty().then(|| cx.waker().clone());
        !queue.events.is_empty()
    }

    pub(crate) fn take_ready(&mut self, events: &mut Events) -> io::Result<()> {
        let mut queue = self.0.lock();
        let count = queue.events.len().min(events.capacity);
        events.events.extend(queue.events.drain(..count));
        Ok(())
    }

    pub(crate) fn take_now(&mut self, events: &mut Events) -> io::Result<()> {
        self.take_ready(events)
    }
}

impl Events {
    pub(crate) fn with_capacity(capacity: usize) -> Self {
        Self { events: Vec::with_capacity(capacity), capacity }
    }

    pub(crate) fn clear(&mut self) {
        self.events.clear();
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = ReadinessEvent> {
        self.events.iter().copied()
    }
}

/// A waker that queues `event` for the worker. If a new connection has the event's token by then, the worker only tries
/// a needless read or write on it.
struct EventWaker {
    event: ReadinessEvent,
    queue: Arc<Mutex<ReadinessQueue>>,
}

impl Wake for EventWaker {
    fn wake(self: Arc<Self>) {
        push(&self.queue, self.event);
    }
}

fn push(queue: &Mutex<ReadinessQueue>, event: ReadinessEvent) {
    let worker = {
        let mut queue = queue.lock();
        queue.events.push_back(event);
        queue.worker.take()
    };
    if let Some(worker) = worker {
        worker.wake();
    }
}

/// Wakes a task when a socket that no worker polls becomes ready.
pub(crate) struct Readiness(());

impl Readiness {
    pub(crate) fn new(socket: &mut Socket) -> io::Result<Self> {
        socket.watch(None).map(Self)
    }

    pub(crate) fn poll_readable(&self, socket: &Socket, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        socket.poll_ready(Interest::READABLE, cx)
    }

    pub(crate) fn poll_writable(&self, socket: &Socket, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        socket.poll_ready(Interest::WRITABLE, cx)
    }

    pub(crate) fn release(self, socket: &mut Socket) -> io::Result<()> {
        socket.unwatch()
    }
}

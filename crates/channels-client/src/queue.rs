//! The events that wait between the socket's task and one [`Events`](crate::Events) stream. When the queue is full, the
//! task waits for the reader, which slows the server down. It does not wait for a reader that is too slow or has
//! stopped, because that reader may itself wait for a reply behind the events. Then the queue drops the oldest events,
//! and tells the reader how many.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use wingbeat_phoenix::{PayloadError, RawEvent, RawPayload};

use crate::history::{HistoryState, NO_POSITION};
use crate::lock::lock;
use crate::system::timeout;

/// The largest number of events in the queue. This limit and `MAX_BYTES` hold the largest burst of a Wingbeat server:
/// the broadcasts that it holds back during a join, and then sends at once. So one burst neither delays replies nor
/// loses events, however slowly the application reads.
const MAX_EVENTS: usize = 16_384;
/// With this many bytes of event names and payloads the queue is full. The last event may exceed the limit.
const MAX_BYTES: usize = 20 << 20;
/// When the queue is full, the socket's task waits until the application has freed 1/64 of it: 256 events, or 320 KiB.
/// If that takes longer than `MAX_READER_WAIT`, the task continues and the queue drops events.
const FREED_PART: usize = 64;
/// How long the socket's task waits for the reader of a full queue. It is short compared with the timeout of a push,
/// because the reply to a push may wait behind the events.
const MAX_READER_WAIT: Duration = Duration::from_secs(2);

wingbeat_base::debug_as_sentence!(EventError);

/// Why an event is missing or unreadable. Later events still arrive.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum EventError {
    /// This many events were dropped before the next one, because the application read too slowly.
    #[error("{0} events were lost: the application did not read them in time")]
    Lagged(u64),
    /// The channel was disconnected for so long that the server's history no longer has all of the missed events. Only
    /// channels [with history](crate::Channel::with_history) report this.
    #[error("events were missed that the server no longer holds: load the state anew")]
    Gap,
    /// The event does not fit the requested type, or its payload is malformed JSON.
    #[error("the event {event:?} cannot be read: {error}")]
    Payload {
        /// The name of the event.
        event: String,
        /// Why the payload cannot be read.
        error: PayloadError,
    },
}

/// A received event of a channel, borrowed from its frame.
pub(crate) struct ReceivedEvent<'a> {
    pub(crate) event: &'a str,
    pub(crate) payload: RawPayload<'a>,
    /// The ref of the channel's current join.
    pub(crate) join_ref: Option<u64>,
    /// Whether the event has arrived before the reply to the channel's current join.
    pub(crate) is_early: bool,
    /// The event's position in the history of the topic, if the server keeps one.
    pub(crate) position: Option<&'a str>,
}

/// The end of an [`EventStreamQueue`] that belongs to the socket's task. Dropping it closes the queue, so that the
/// application never waits for a task that has ended.
pub(crate) struct QueueWriter(pub(crate) Arc<EventStreamQueue>);

impl Deref for QueueWriter {
    type Target = EventStreamQueue;

    fn deref(&self) -> &EventStreamQueue {
        &self.0
    }
}

impl Drop for QueueWriter {
    fn drop(&mut self) {
        self.close();
    }
}

/// The queue between the socket's task, which adds events, and the application, which takes them.
#[derive(Default)]
pub(crate) struct EventStreamQueue {
    contents: Mutex<QueueContents>,
    /// Whether the application has dropped its [`Events`](crate::Events).
    is_abandoned: AtomicBool,
}

#[derive(Default)]
struct QueueContents {
    events: VecDeque<BufferedEvent>,
    /// The position in the topic's history after the event that was taken last.
    position: Option<Box<str>>,
    bytes: usize,
    /// The number of dropped events that the reader has not been told about yet.
    lost: u64,
    is_closed: bool,
    /// Whether the application has read too slowly, and has not emptied the queue since. While this is true, the
    /// socket's task does not wait for space, and a full queue drops its oldest events.
    is_lagging: bool,
    /// Wakes the reader, if it waits for an event.
    waker: Option<Waker>,
    /// Wakes the socket's task, if it waits for space.
    writer: Option<Waker>,
}

struct BufferedEvent {
    event: Result<RawEvent, EventError>,
    /// The position in the topic's history after this event, if known.
    position: Option<Box<str>>,
}

impl EventStreamQueue {
    /// Adds an event. Returns whether the socket's task should [wait for space](Self::space) before it adds more.
    pub(crate) fn push(&self, received: &ReceivedEvent<'_>) -> bool {
        let event = received.event.to_owned();
        let event = match received.payload.to_payload() {
            Ok(payload) => Ok(RawEvent { event, payload }),
            Err(error) => Err(EventError::Payload { event, error }),
        };
        let event = BufferedEvent { event, position: received.position.map(Into::into) };
        self.change_and_wake_reader(|contents| contents.push(event))
    }

    /// Records that the channel has reached `position` in the history without an event. After a gap, queues an
    /// `EventError::Gap`. Returns whether the socket's task should wait for space, like [`push`](Self::push).
    pub(crate) fn move_to(&self, position: &str, state: Option<HistoryState>) -> bool {
        let position = (position != NO_POSITION).then(|| position.into());
        self.change_and_wake_reader(|contents| {
            if matches!(state, Some(HistoryState::Gap { .. })) {
                return contents.push(BufferedEvent { event: Err(EventError::Gap), position });
            }
            // The reader reaches the position when it has taken all queued events.
            match contents.events.back_mut() {
                Some(last) => last.position = position,
                None => contents.position = position,
            }
            false
        })
    }

    /// Waits until the reader has made space. After `MAX_READER_WAIT` it stops waiting, and records that the reader is
    /// lagging.
    pub(crate) async fn space(&self) {
        let space = poll_fn(|cx| {
            let mut contents = self.lock();
            if contents.has_space() || self.is_abandoned() {
                return Poll::Ready(());
            }
            contents.writer = Some(cx.waker().clone());
            Poll::Pending
        });
        if timeout(MAX_READER_WAIT, space).await.is_err() {
            self.lock().is_lagging = true;
        }
    }

    pub(crate) fn position(&self) -> Option<String> {
        self.lock().position.as_deref().map(str::to_owned)
    }

    pub(crate) fn close(&self) {
        self.change_and_wake_reader(|contents| contents.is_closed = true);
    }

    pub(crate) fn abandon(&self) {
        self.is_abandoned.store(true, Ordering::Relaxed);
        wake_writer(self.lock());
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.is_abandoned.load(Ordering::Relaxed)
    }

    pub(crate) fn poll_next(&self, cx: &mut Context<'_>) -> Poll<Option<Result<RawEvent, EventError>>> {
        let mut contents = self.lock();
        if contents.lost > 0 {
            return Poll::Ready(Some(Err(EventError::Lagged(std::mem::take(&mut contents.lost)))));
        }
        if let Some(next) = contents.events.pop_front() {
            contents.bytes -= next.len();
            if next.position.is_some() {
                contents.position = next.position;
            }
            if contents.events.is_empty() {
                contents.is_lagging = false;
            }
            if contents.has_space() {
                wake_writer(contents);
            }
            return Poll::Ready(Some(next.event));
        }
        if contents.is_closed {
            return Poll::Ready(None);
        }
        contents.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Changes the queue, then wakes the reader. The lock is released before the wake.
    fn change_and_wake_reader<T>(&self, change: impl FnOnce(&mut QueueContents) -> T) -> T {
        let mut contents = self.lock();
        let changed = change(&mut contents);
        let waker = contents.waker.take();
        drop(contents);
        if let Some(waker) = waker {
            waker.wake();
        }
        changed
    }

    fn lock(&self) -> MutexGuard<'_, QueueContents> {
        lock(&self.contents)
    }
}

/// Releases the lock, then wakes the socket's task if it waits for space.
fn wake_writer(mut contents: MutexGuard<'_, QueueContents>) {
    let writer = contents.writer.take();
    drop(contents);
    if let Some(writer) = writer {
        writer.wake();
    }
}

impl QueueContents {
    /// Adds `event`, and first drops the oldest events if the queue is full. Returns whether the socket's task should
    /// wait for space.
    fn push(&mut self, event: BufferedEvent) -> bool {
        while self.is_full() {
            self.lost += 1;
            if let Some(oldest) = self.events.pop_front() {
                self.bytes -= oldest.len();
            }
        }
        self.bytes += event.len();
        self.events.push_back(event);
        self.is_full() && !self.is_lagging
    }

    fn is_full(&self) -> bool {
        self.events.len() >= MAX_EVENTS || self.bytes >= MAX_BYTES
    }

    /// Whether the reader has freed enough for the socket's task to continue; see `FREED_PART`.
    fn has_space(&self) -> bool {
        self.events.len() <= MAX_EVENTS - MAX_EVENTS / FREED_PART && self.bytes <= MAX_BYTES - MAX_BYTES / FREED_PART
    }
}

impl BufferedEvent {
    fn len(&self) -> usize {
        self.event.as_ref().map_or(0, |RawEvent { event, payload }| event.len() + payload.borrow().len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wingbeat_phoenix::PayloadRef;

    #[test]
    fn a_slow_reader_loses_the_oldest_events_and_gets_their_number() {
        let queue = EventStreamQueue::default();
        let bytes = vec![0; MAX_BYTES / 2];
        let hear = |event: &str, payload: &[u8]| {
            queue.push(&ReceivedEvent {
                event,
                payload: PayloadRef::Binary(payload).into(),
                join_ref: None,
                is_early: false,
                position: None,
            });
        };
        (0..MAX_EVENTS + 3).for_each(|_| hear("small", &[]));
        let cx = &mut Context::from_waker(Waker::noop());
        let mut next = || match queue.poll_next(cx) {
            Poll::Ready(Some(Ok(RawEvent { event, .. }))) => event,
            Poll::Ready(Some(Err(error))) => error.to_string(),
            other => format!("{other:?}"),
        };
        assert_eq!(next(), "3 events were lost: the application did not read them in time");
        assert_eq!(next(), "small");
        (0..3).for_each(|_| hear("large", &bytes));
        assert_eq!(next(), format!("{MAX_EVENTS} events were lost: the application did not read them in time"));
        assert_eq!([next(), next()], ["large", "large"]);
        assert_eq!(next(), "Pending");
        queue.close();
        assert_eq!(next(), "Ready(None)");
    }
}

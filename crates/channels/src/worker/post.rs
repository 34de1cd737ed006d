//! The only file that hands work to a worker. It decides the order of that work, and whether a full inbox refuses it.
//!
//! Work from another thread keeps its order, because it goes through the worker's inbox. But work that a worker posts
//! to itself in a callback normally runs right after the callback, so it can overtake what other threads have put into
//! the inbox before. Work that must stay in order with broadcasts therefore waits [behind the
//! inbox](EventOrder::BehindInbox).
//!
//! A full inbox refuses work whose sender can handle the error. It accepts work that must not be lost, and whose amount
//! has another limit. [`rule`] has the table for events. The functions at the end post all other work.
//!
//! A *history* keeps the recent broadcasts of a topic. Those broadcasts wait in the queues of the `Feed`, and a
//! `WorkerEvent::History` only tells a worker up to which message it must deliver its queue.

#![expect(clippy::disallowed_methods, reason = "this file decides how work reaches a worker")]

use std::any::Any;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::thread::{self, ThreadId};

use parking_lot::Mutex;
use wingbeat_transport::hooks::{OwnTask, Shedding};
use wingbeat_transport::workers::{Turn, WorkerId, Workers};
use wingbeat_transport::{ConnectionHandle, EncodedMessage, SendError};

use super::deliveries::Deliveries;
use super::event::{LastItem, WorkerEvent};
use crate::delivery::WorkerSet;
use crate::history::{Feed, Serial, WaitingItems};

/// The number of receivers of an event that goes to a single worker, whose inbox then counts all of its memory.
const ONE_RECEIVER: usize = 1;

/// The most messages of histories that one event delivers. A worker can serve its clients only between two events, and
/// a node that catches up with its broker reads thousands of messages at once.
const ITEMS_PER_EVENT: u64 = 64;

/// When a worker handles an event that it has posted to itself.
#[derive(Clone, Copy)]
enum EventOrder {
    /// The worker first handles all that waits in its inbox.
    BehindInbox,
    /// The same, and a turn that has taken the event does not put it off in favour of input.
    BeforeInput,
    /// The worker handles the event right after the callback.
    Next,
}

/// Whether a full inbox refuses an event or accepts it.
#[derive(Clone, Copy)]
enum WhenInboxFull {
    /// The sender gets [`SendError::Busy`].
    Refuse,
    Accept,
}

#[inline]
fn rule(event: &WorkerEvent) -> (EventOrder, WhenInboxFull) {
    use {EventOrder::*, WhenInboxFull::*};
    match event {
        // A full inbox may refuse these events, because their senders handle the error. A room does so by ending the
        // channels that have missed a message.
        WorkerEvent::Broadcast(..) | WorkerEvent::Inbound(..) => (BehindInbox, Refuse),
        WorkerEvent::Snapshot(..) | WorkerEvent::Change(..) | WorkerEvent::Push(..) => (BehindInbox, Refuse),
        // A full inbox can accept the parts of a batch: the sender has checked the inboxes before the first part, and a
        // batch has a limited size.
        WorkerEvent::BatchPart(..) => (BehindInbox, Accept),
        // A logout or kick must reach even a worker whose inbox is full. `LocalDelivery` limits the memory of these
        // events. If input overtook one, it would also end the user's next connection or join.
        WorkerEvent::Removal(..) => (BeforeInput, Accept),
        // These events must not be refused, because their messages are already in the log of histories. The `Feed`
        // limits how many messages wait.
        WorkerEvent::History(..) => (BehindInbox, Accept),
        // A full inbox can accept these events, because there are few: a channel ends once, and at most one kick
        // follows.
        WorkerEvent::End(..) => (BehindInbox, Accept),
        // If a full inbox refuses one of these events, the application gets the error, and may try again.
        WorkerEvent::Listen(..) | WorkerEvent::LateReply(..) => (Next, Refuse),
        // A full inbox can accept these events, because each undoes an event that the worker has accepted before.
        WorkerEvent::Unlisten(..) | WorkerEvent::ForgetJoiner(..) => (Next, Accept),
        // A full inbox can accept these events, because a worker has at most one of each.
        WorkerEvent::HistoryTimeout(..) | WorkerEvent::HistoryGaps(..) => (Next, Accept),
        // A full inbox refuses this event, because callers may give up and ask again without limit. The total then
        // lacks the members of this worker.
        WorkerEvent::Count(..) => (Next, Refuse),
    }
}

/// Posts `event` by its [`rule`]. Use [`Poster::post`] for an event that later messages of histories must not overtake.
#[inline]
pub(super) fn event(workers: &Workers, worker: WorkerId, event: WorkerEvent) -> Result<(), SendError> {
    shared_event(workers, worker, event, ONE_RECEIVER)
}

/// As [`event`], if this many `receivers` get the event. Each inbox counts only its part of the event's memory.
#[inline]
fn shared_event(workers: &Workers, worker: WorkerId, event: WorkerEvent, receivers: usize) -> Result<(), SendError> {
    let job = |event| move |turn: &mut Turn| Deliveries::of(turn).handle(event, turn);
    match rule(&event) {
        (order @ (EventOrder::BehindInbox | EventOrder::BeforeInput), when_full) => {
            let is_refusable = matches!(when_full, WhenInboxFull::Refuse);
            workers.deliver_in_order(worker, event.memory_bytes() / receivers, is_refusable, job(event))?;
            if matches!(order, EventOrder::BeforeInput) { workers.post_barrier(worker) } else { Ok(()) }
        }
        (EventOrder::Next, WhenInboxFull::Refuse) => workers.run(worker, job(event)),
        (EventOrder::Next, WhenInboxFull::Accept) => workers.run_always(worker, job(event)),
    }
}

/// Posts the events of one endpoint to its workers.
pub(super) struct Poster {
    workers: Workers,
    /// The state for merging the events of histories, by worker. Empty if no topic has a history.
    histories: Arc<[HistoryEvents]>,
}

/// Merges consecutive `WorkerEvent::History` events in one inbox. Otherwise a burst of messages would fill the inbox of
/// a busy worker, although the queues of the histories have space for them. In the worst case, every second event in
/// the inbox is a `WorkerEvent::History`.
#[derive(Default)]
#[repr(align(128))]
struct HistoryEvents {
    /// The number of events other than `WorkerEvent::History` that were posted to the worker. No message of a history
    /// may overtake such an event.
    others: AtomicU64,
    newest: Mutex<PostedHistory>,
    /// The worker's own thread. Events that this thread posts are never merged, because they must also stay in order
    /// with pushes and replies, which `others` does not count.
    thread: OnceLock<ThreadId>,
}

/// The newest `WorkerEvent::History` that was posted to a worker.
#[derive(Default)]
struct PostedHistory {
    last: Weak<LastItem>,
    /// The last item that the event delivers.
    upto: Serial,
    /// The last item to which the event may be extended.
    limit: Serial,
    /// The value of `HistoryEvents::others` when the event was posted.
    others: u64,
}

impl Poster {
    pub(super) fn new(workers: Workers, has_histories: bool) -> Self {
        if !has_histories {
            return Self { workers, histories: Arc::new([]) };
        }
        let histories: Arc<[_]> = workers.ids().map(|_| HistoryEvents::default()).collect();
        // Let each worker record the id of its own thread.
        for worker in workers.ids() {
            let histories = histories.clone();
            let _ = job(&workers, worker, move |_| {
                let _ = histories[worker.index()].thread.set(thread::current().id());
            });
        }
        Self { workers, histories }
    }

    pub(super) fn workers(&self) -> &Workers {
        &self.workers
    }

    /// Posts any event except `WorkerEvent::History`, which [`post_history`](Self::post_history) posts.
    #[inline]
    pub(super) fn post(&self, worker: WorkerId, posted: WorkerEvent) -> Result<(), SendError> {
        self.post_shared(worker, posted, ONE_RECEIVER)
    }

    #[inline]
    fn post_shared(&self, worker: WorkerId, posted: WorkerEvent, receivers: usize) -> Result<(), SendError> {
        shared_event(&self.workers, worker, posted, receivers)?;
        // Count the event only after posting it. A thread that reads the new count then posts its
        // `WorkerEvent::History` behind this event.
        if let Some(histories) = self.histories.get(worker.index()) {
            histories.others.fetch_add(1, Ordering::Release);
        }
        Ok(())
    }

    /// Posts an event to each worker in `to`.
    #[inline]
    pub(super) fn post_to(&self, to: WorkerSet, event: impl Fn() -> WorkerEvent) -> Result<(), SendError> {
        self.for_each(to, |worker| self.post_shared(worker, event(), to.count()))
    }

    /// Makes the workers deliver the messages that are in their queues of `feed` now.
    pub(super) fn post_history(&self, feed: &Arc<Feed>) -> Result<(), SendError> {
        let waiting = feed.waiting();
        let post = |worker| self.post_or_merge(worker, feed, waiting).inspect_err(|_| feed.discard(worker.index()));
        self.for_each(waiting.workers, post)
    }

    /// Makes `worker` deliver those of the `waiting` items that are in its queue of `feed`.
    fn post_or_merge(&self, worker: WorkerId, feed: &Arc<Feed>, waiting: WaitingItems) -> Result<(), SendError> {
        let histories = &self.histories[worker.index()];
        let mut newest = histories.newest.lock();
        let others = histories.others.load(Ordering::Acquire);
        let is_other_thread = histories.thread.get().is_some_and(|own| *own != thread::current().id());
        let may_merge = is_other_thread && newest.others == others;
        // If the newest event still waits in the inbox and has space, extend it instead of posting another.
        if may_merge
            && waiting.newest <= newest.limit
            && newest.last.upgrade().is_some_and(|last| last.extend(waiting.newest))
        {
            newest.upto = waiting.newest;
            return Ok(());
        }
        loop {
            let limit = waiting.oldest.max(newest.upto).plus(ITEMS_PER_EVENT);
            let upto = waiting.newest.min(limit);
            let last = Arc::new(LastItem::new(upto));
            *newest = PostedHistory { last: Arc::downgrade(&last), upto, limit, others };
            event(&self.workers, worker, WorkerEvent::History(feed.clone(), last))?;
            if upto == waiting.newest {
                return Ok(());
            }
        }
    }

    /// Calls `post` for all workers in `to`, and then returns the first error. If `to` is empty, it still fails if the
    /// endpoint has ended. All workers end together, so checking the first worker is enough.
    #[inline]
    fn for_each(&self, to: WorkerSet, post: impl Fn(WorkerId) -> Result<(), SendError>) -> Result<(), SendError> {
        if to == WorkerSet::NONE {
            // Ask for space for 0 bytes, only to learn whether the inbox is closed.
            let has_ended = self.workers.check(first(&self.workers), 0) == Err(SendError::Closed);
            return if has_ended { Err(SendError::Closed) } else { Ok(()) };
        }
        // `fold` does not stop at an error, so a full inbox does not keep the event from the other workers.
        self.workers.ids().filter(|worker| to.contains(worker.index())).map(post).fold(Ok(()), Result::and)
    }
}

/// Checks that no inbox is full for messages of up to `max_bytes`, before the first
/// [part of a batch](WorkerEvent::BatchPart).
pub(crate) fn check_inboxes(workers: &Workers, max_bytes: usize) -> Result<(), SendError> {
    workers.ids().try_for_each(|worker| workers.check(worker, max_bytes))
}

/// The first worker. It gets the jobs that any worker could run.
pub(crate) fn first(workers: &Workers) -> WorkerId {
    workers.ids().next().expect("a server has at least one worker")
}

/// Runs a job that sends nothing to clients, such as the start of a task. A full inbox accepts it, so the caller must
/// limit the number of such jobs.
///
/// # Errors
/// The worker has ended.
pub fn job(workers: &Workers, worker: WorkerId, job: impl FnOnce(&mut Turn) + Send + 'static) -> Result<(), SendError> {
    workers.run_always(worker, job)
}

/// Starts a task on `worker`, as a [`job`]. A worker that has ended drops the task.
pub(crate) fn task(workers: &Workers, worker: WorkerId, task: impl Future<Output = ()> + Send + 'static) {
    // With the box, all callers share the code of tokio's task.
    let task: Pin<Box<dyn Future<Output = ()> + Send>> = Box::pin(task);
    let _ = job(workers, worker, move |_| drop(tokio::spawn(OwnTask::new(task))));
}

/// As [`job`], but the job never runs inside a callback. So it may take the locks that callbacks take, and can access
/// the handler of every connection.
pub(crate) fn job_between_callbacks(
    workers: &Workers,
    worker: WorkerId,
    job: impl FnOnce(&mut Turn) + Send + 'static,
) -> Result<(), SendError> {
    workers.run_always(worker, move |turn| turn.run_later(job))
}

/// As [`job_between_callbacks`], for a job that only reads. A full inbox refuses the job, because a caller that gives
/// up and asks again without end would otherwise fill the inbox without limit.
pub(crate) fn question(
    workers: &Workers,
    worker: WorkerId,
    job: impl FnOnce(&mut Turn) + Send + 'static,
) -> Result<(), SendError> {
    workers.run(worker, move |turn| turn.run_later(job))
}

/// Sends a message of a channel to its own client, right after the callback. A full inbox refuses it.
#[inline]
pub(crate) fn push(connection: &ConnectionHandle, message: EncodedMessage) -> Result<(), SendError> {
    connection.reply(message)
}

/// As [`push`], for a message that consists of `prefix` and a `rest` that other clients get, too.
pub(crate) fn shared_push(
    connection: &ConnectionHandle,
    prefix: Vec<u8>,
    rest: EncodedMessage,
) -> Result<(), SendError> {
    connection.reply_with_prefix(prefix, rest)
}

/// As [`push`], for a message of the channel `instance` that a slow client may miss.
pub(crate) fn droppable_push(
    connection: &ConnectionHandle,
    message: EncodedMessage,
    instance: u32,
    shedding: Shedding,
) -> Result<(), SendError> {
    connection.send_shed(message, instance, shedding)
}

/// Sends a command of the application to the handler of a connection. A full inbox refuses it.
pub(crate) fn info(connection: &ConnectionHandle, command: impl Any + Send) -> Result<(), SendError> {
    connection.info(command)
}

/// Sends an internal command to the handler of a connection: one of its tasks or timers has finished, a question was
/// given up, or the node may have missed messages. A full inbox accepts the command, because each of these is reported
/// once. A worker that has ended drops the command.
pub(crate) fn report(connection: &ConnectionHandle, command: impl Any + Send) {
    let _ = connection.info_always(command);
}

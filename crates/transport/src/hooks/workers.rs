//! The hidden methods that act on the workers, or on many connections of one worker.

use std::any::Any;
use std::cell::LazyCell;
use std::sync::Arc;

use crate::connection::sending::{CorkedFrames, MessageGroup, SenderKind};
use crate::in_memory::MemoryClient;
use crate::output::policy::Shedding;
use crate::worker::command::Command;
use crate::workers::{ConnectionId, Turn, WorkerId, Workers};
use crate::{EncodedMessage, Handler, SendError};

#[doc(hidden)]
impl Workers {
    /// A clone that does not keep the workers of a service running, for everything that the workers themselves own.
    #[must_use]
    pub fn without_hold(&self) -> Self {
        let mut workers = self.clone();
        workers.hold = None;
        workers
    }

    /// For long polling: counts the memory of `client` in the server's budgets. If the client holds too much, `end` is
    /// called with the name of the limit, and must free the client's messages at once.
    pub fn count_memory_of(&self, client: &MemoryClient, end: impl Fn(&'static str) + Send + Sync + 'static) {
        client.count_memory(self.budgets().clients.clone(), Arc::new(end));
    }

    /// Runs `job`, which holds messages of `bytes`, after everything that any thread has sent to `worker` before. With
    /// `is_refusable` unset, a full inbox accepts the job.
    ///
    /// In a callback on `worker` itself, a job of [`run`](Self::run) overtakes the inbox. With this method, the worker
    /// executes its inbox first. Those jobs may run before the callback has returned, as soon as it sends something.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    #[inline]
    pub fn deliver_in_order(
        &self,
        worker: WorkerId,
        bytes: usize,
        is_refusable: bool,
        job: impl FnOnce(&mut Turn) + Send + 'static,
    ) -> Result<(), SendError> {
        self.inbox(worker).post_in_order(Box::new(job), bytes, is_refusable)
    }

    /// Lifts the limit on the time of a turn's commands, up to the last one that was posted to `worker`.
    ///
    /// # Errors
    /// The worker has ended.
    pub fn post_barrier(&self, worker: WorkerId) -> Result<(), SendError> {
        self.inbox(worker).post_always(Command::Barrier)
    }

    /// Whether the server has stopped accepting connections, because it will end.
    #[must_use]
    pub fn is_shutting_down(&self) -> bool {
        let closing = self.closing.borrow();
        closing.has_spread || closing.by.is_some()
    }

    /// The time that a drain or shutdown still has; `None` if none has begun.
    #[must_use]
    pub fn time_left(&self) -> Option<std::time::Duration> {
        self.closing.borrow().by.map(|by| by.saturating_duration_since(crate::clock::now()))
    }

    /// Checks, without waking `worker`, that it would take jobs with messages of up to `max_bytes` now.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub fn check(&self, worker: WorkerId, max_bytes: usize) -> Result<(), SendError> {
        self.inbox(worker).check(max_bytes)
    }

    /// As [`run`](Self::run), but also works if the worker's inbox is full. Use it only for jobs that must not be lost
    /// and whose number is limited, for example if only one of its kind can be pending.
    ///
    /// # Errors
    /// [`SendError::Closed`] if the worker has ended.
    pub fn run_always(&self, worker: WorkerId, job: impl FnOnce(&mut Turn) + Send + 'static) -> Result<(), SendError> {
        self.inbox(worker).post_even_if_full(Command::Run(Box::new(job)))
    }
}

#[doc(hidden)]
impl Turn {
    /// Runs `job` after the current callback. No callback is running then, so [`handlers`](Self::handlers) leaves out
    /// no handler.
    pub fn run_later(&mut self, job: impl FnOnce(&mut Self) + Send + 'static) {
        self.deferred_commands.push_back(Command::Run(Box::new(job)));
    }

    /// The connections of this worker whose handler has the type `H`, except the one whose callback is running.
    pub fn handlers<H: Handler>(&self) -> impl Iterator<Item = (ConnectionId, &H)> {
        self.slots.iter().filter_map(|(index, slot)| {
            let handler: &dyn Any = &**slot.handler.as_ref()?;
            let index = index as u32;
            let generation = slot.connection.generation;
            Some((ConnectionId { index, generation, worker: self.state.worker }, handler.downcast_ref()?))
        })
    }

    /// Calls `publish` whenever the worker publishes its own statistics: at most ten times a second, and soon after a
    /// turn in which something was done. Use it for metrics that the application counts in [`local`](Self::local)
    /// values, without locks.
    pub fn at_publish(&mut self, publish: impl FnMut() + 'static) {
        self.publish_listeners.push(Box::new(publish));
    }

    /// Calls `listener` with the number of dropped messages whenever messages of a group are dropped, on any connection
    /// of this worker. A new listener replaces the previous one.
    pub fn at_drop(&mut self, listener: impl Fn(u64) + 'static) {
        self.state.drop_listener = Some(Box::new(listener));
    }

    /// The number of messages that this worker has dropped since its start, see [`WhenFull`](crate::options::WhenFull).
    #[must_use]
    pub fn dropped_messages(&self) -> u64 {
        self.state.stats.messages_dropped
    }

    /// The number of messages that this worker has compressed. A broadcast counts once for each window size.
    #[must_use]
    pub fn deflated_messages(&self) -> u64 {
        self.state.pools.deflated_messages()
    }

    /// Returns whether to send the connection an update of `bytes`: a message that a later snapshot of about
    /// `snapshot_bytes` can replace. Returns `false` if the peer is too far behind. The handler then gets
    /// [`handle_drained`](Handler::handle_drained) when the peer has caught up.
    #[inline]
    pub fn admit_update(&mut self, id: ConnectionId, bytes: usize, snapshot_bytes: usize) -> bool {
        self.find(id).is_none_or(|mut connection| connection.admit_update(bytes, snapshot_bytes))
    }

    /// As [`send_many`](Self::send_many), but `shedding` decides what happens if a peer does not read. `shedding` is
    /// called at most once, and only if there is such a peer or the frame has 16 KiB or more.
    ///
    /// `to` lists each connection with a group number above 0, which you choose. The messages that are queued on one
    /// connection with the same number share the limits of `shedding`.
    pub fn send_many_shed(
        &mut self,
        to: impl IntoIterator<Item = (ConnectionId, u32)>,
        message: &EncodedMessage,
        shedding: impl Fn() -> Shedding,
    ) -> usize {
        self.prepare();
        let asked = LazyCell::new(shedding);
        let shedding = || *asked;
        let mut corked = CorkedFrames::default();
        let mut sent = 0;
        for (id, number) in to {
            let Some(mut connection) = self.find(id) else { continue };
            let group = MessageGroup { number, shedding: &shedding };
            sent += usize::from(connection.send_encoded(message, SenderKind::Group(&group), &mut corked).is_ok());
        }
        sent
    }
}

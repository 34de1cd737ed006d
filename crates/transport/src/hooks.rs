//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.

use std::sync::Arc;

pub use crate::budget::{ClientCharge, InputCharge, Newcomer, QueueAccount, QueueCharge, ServerMemory};
pub use crate::http::endless::note_endless_wait;
use crate::in_memory::{MemoryClient, MemoryStream};
pub use crate::mount::refusal::refuse_for_now;
use crate::mount::{Request, Upgrade};
use crate::observer::Redaction;
pub use crate::observer::limits::{count_limit, note_limit};
pub use crate::observer::redaction::has_url_credentials;
pub use crate::server::binding::with_ipv4_fallback;
use crate::server::last_task::LastTask;
pub use crate::stream::memory::SharedMessage;
pub use crate::system::at_exit;
pub use crate::worker::client_log::ResponseSocketId;
use crate::worker::command::Command;
use crate::worker::held_output::Holds;
pub use crate::worker::own_task::OwnTask;
use crate::worker::watchdog::WorkerActivity;
use crate::workers::{OpenError, Turn, WorkerId, Workers};
use crate::{ConnectionHandle, Context, EncodedMessage, Handler, SendError, Server, SocketOptions};

#[doc(hidden)]
impl Context<'_> {
    /// Returns a future if the server has stopped reading from the peer because too much output is queued. The future
    /// is ready when the peer has caught up or the connection ends.
    #[inline]
    pub fn wait_for_space(&mut self) -> Option<impl Future<Output = ()> + Send + use<>> {
        let is_behind = self.is_congested() && self.is_open() && !self.connection_ref().has_space();
        if !is_behind || self.connection_ref().takes_more_answers() {
            return None;
        }
        let (notifier, space) = tokio::sync::oneshot::channel();
        self.connection().wait_instead_of_cancelled(notifier);
        Some(async {
            let _ = space.await;
        })
    }

    /// The bytes in the connection's output, and those that wait for the next poll of a long-poll client.
    #[must_use]
    pub fn waiting_bytes(&self) -> usize {
        let connection = self.connection_ref();
        connection.output.len() + connection.stream.long_poll().map_or(0, MemoryStream::waiting_bytes)
    }

    /// For `wingbeat-channels`: sets whether the server sends Pings to a silent client, whose Pongs then keep the
    /// connection open.
    pub fn replace_heartbeats_by_pings(&mut self, needs_pings: bool) {
        self.connection().change_life(|life| life.replace_heartbeats_by_pings(needs_pings));
    }

    /// Whether [`pause`](Self::pause) has an effect.
    #[must_use]
    pub fn can_pause(&self) -> bool {
        self.connection_ref().life.is_before_close()
    }

    /// For work that outlives this connection: counts as one connection of the same address until the result is
    /// dropped.
    pub fn count_as_connection(&self) -> impl Send + Sync + use<> {
        self.connection_ref().permit.duplicate()
    }

    /// For `wingbeat-channels`: holds back the queued output, because a task that the handler has just started may soon
    /// add more. The output is written with the next output that is not held, at the latest when the ready tasks have
    /// run.
    pub fn hold_output(&mut self) {
        let holds = self.turn().local::<Holds>();
        holds.add(self.connection());
    }
}

#[doc(hidden)]
impl ConnectionHandle {
    /// Runs `poll`, which continues a callback of this connection in a task of its worker.
    /// If `poll` blocks the worker, the log names the connection's handler.
    #[inline]
    pub fn continue_callback<T>(&self, poll: impl FnOnce() -> T) -> T {
        self.inbox.observed().note_activity(WorkerActivity::AfterAwait, self.id.index);
        let polled = poll();
        self.inbox.observed().note_activity(WorkerActivity::Task, 0);
        polled
    }

    /// For `wingbeat-channels`: as [`reply`](Self::reply), for one message that consists of `prefix` and the payload of
    /// `rest`. Connections with different prefixes share the memory of `rest`, and its compression.
    ///
    /// # Errors
    /// As [`send`](Self::send).
    pub fn reply_with_prefix(&self, prefix: Vec<u8>, rest: EncodedMessage) -> Result<(), SendError> {
        self.run(move |turn, id| {
            turn.relieve_cork();
            if let Some(mut connection) = turn.find(id) {
                let _ = connection.send_with_prefix(&prefix, &rest);
            }
        })
    }
}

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

    /// As [`run_in_order`](Self::run_in_order), for a job that holds messages of `bytes`. With `is_refusable` unset, a
    /// full inbox accepts the job.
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
}

#[doc(hidden)]
impl Request {
    /// For server-sent events: the worker whose thread writes the response of an `HttpMount`. `None` in another
    /// server.
    #[must_use]
    pub fn worker(&self) -> Option<WorkerId> {
        self.worker
    }

    /// Checks whether [`open_in_memory`](Self::open_in_memory) would accept a connection of this client now. Call this
    /// first, so that a client beyond a limit causes no other work.
    ///
    /// # Errors
    /// A connection limit is reached.
    pub fn check_limits(&self) -> Result<(), OpenError> {
        if !self.workers.quota().admits(Newcomer::Client) {
            return Err(OpenError::Full);
        }
        self.workers.take_permit(self.counted_for).map(drop)
    }

    /// Opens the connection behind this client's long-poll session or stream of server-sent events. It has the client's
    /// address, and counts towards the limit of that address.
    ///
    /// # Errors
    /// A connection limit is reached, or the worker has ended.
    pub fn open_in_memory(
        &self,
        worker: WorkerId,
        handler: Box<dyn Handler>,
        options: Arc<SocketOptions>,
        stream: MemoryStream,
    ) -> Result<(), OpenError> {
        let mut upgrade = Upgrade::without_handshake(handler, options);
        upgrade.client = (self.peer_addr, self.counted_for);
        self.workers.open_polled(worker, upgrade, stream.into_polled())
    }
}

#[doc(hidden)]
impl SocketOptions {
    /// Channels have their own rules for the messages after the server's Close. And like Phoenix, they close a silent
    /// client without a reason.
    #[must_use]
    pub fn for_channels(mut self) -> Self {
        self.is_for_channels = true;
        self
    }

    /// For long polling: the server keeps reading from a peer that is catching up with a burst, because a POST cannot
    /// wait for the end of the burst.
    #[must_use]
    pub fn with_reading_during_bursts(mut self) -> Self {
        self.reads_during_bursts = true;
        self
    }
}

#[doc(hidden)]
impl Server {
    /// The memory of the server, in which other crates count their queues and what their clients keep.
    #[must_use]
    pub fn memory(&self) -> &ServerMemory {
        &self.memory
    }

    /// Sets the task that a drain or shutdown runs after the workers have ended.
    pub fn set_last_task(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.last_task = LastTask::new(Box::pin(task));
    }
}

#[doc(hidden)]
impl Redaction {
    /// Adds the secrets and the subprotocols of `other`. Only the inspector may use this method.
    #[must_use]
    pub fn with_all_of(mut self, other: &Self) -> Self {
        self.names.extend_from_slice(&other.names);
        self.subprotocols.extend_from_slice(&other.subprotocols);
        self
    }
}

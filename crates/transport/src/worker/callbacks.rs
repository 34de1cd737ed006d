//! Executes the commands of a worker, and calls all callbacks of handlers that are not for messages. Connections are
//! removed from the slab only between callbacks, because a callback refers to its own connection by index.

use std::panic::{AssertUnwindSafe, catch_unwind};

use wingbeat_websocket::CloseCode;

use crate::closed::{Cause, Closed};
use crate::connection::SpaceNotifier;
use crate::connection::life::EndAction;
use crate::connection::sending::{CorkedFrames, SenderKind};
use crate::connection::turn_state::DeferredEvent;
use crate::context::Context;
use crate::handler::Handler;
use crate::id::ConnectionId;
use crate::message::EncodedMessage;
use crate::recv_loop::queue::CheckQueue;
use crate::worker::command::{Command, Job};
use crate::worker::turn::Turn;
use crate::worker::turn_queue::{has_commands, put_back_commands, take_command, take_commands};
use crate::worker::watchdog::WorkerActivity;

/// The maximum number of callbacks in a row. Handlers that answer each other without end must leave time for other
/// connections.
const CALLBACKS_PER_TURN: usize = 4096;

/// The error that shows that a callback has panicked.
pub(crate) struct Panicked;

impl Turn {
    /// Whether commands, callbacks or events wait.
    #[inline]
    pub(crate) fn has_pending(&self) -> bool {
        has_commands() || !self.deferred_commands.is_empty() || !self.state.events.is_empty()
    }

    /// Whether the worker has something to do even if no socket is ready.
    pub(crate) fn has_work(&self) -> bool {
        let state = &self.state;
        !state.touched.is_empty() || !state.postponed.is_empty() || !state.unread.is_empty() || self.has_pending()
    }

    /// Executes the pending commands first, and then the pending callbacks. Also removes the connections that were lost
    /// meanwhile. Call this only between callbacks.
    #[inline]
    pub(crate) fn carry_out(&mut self) {
        if self.has_pending() {
            self.carry_out_pending();
        }
    }

    #[inline(never)]
    fn carry_out_pending(&mut self) {
        let mut lost = Vec::new();
        for _ in 0..CALLBACKS_PER_TURN {
            self.apply_commands();
            if let Some(event) = self.state.events.pop_front() {
                match event {
                    DeferredEvent::Drained(to) => self.call(to, WorkerActivity::Drained, Handler::handle_drained),
                    DeferredEvent::InputEnds(to) => self.info(to, Box::new(CheckQueue)),
                    DeferredEvent::Lost(id) => lost.push(id),
                }
                continue;
            }
            match self.deferred_commands.pop_front() {
                Some(Command::Info { to, info }) => {
                    self.call(to, WorkerActivity::Info, |handler, cx| handler.handle_info(info, cx));
                }
                Some(command) => self.apply(command),
                None => break,
            }
        }
        for id in lost {
            if let Some(cx) = self.context_of(id) {
                cx.end(EndAction::Lose);
            }
        }
        // Execute the commands that the last callbacks have posted, so that later commands from the inbox cannot
        // overtake them.
        self.apply_commands();
    }

    /// Executes the commands that were posted in this turn. Commands that call handlers are deferred until the current
    /// callback has returned.
    #[inline]
    pub(crate) fn apply_commands(&mut self) {
        while let Some(command) = take_command() {
            self.apply(command);
        }
    }

    pub(crate) fn apply(&mut self, command: Command) {
        match command {
            Command::Send { to, message, written } => self.send_command(to, &message, written),
            Command::Reply { to, message } => {
                self.relieve_cork();
                if let Some(mut connection) = self.find(to) {
                    let _ = connection.send_encoded(&message, SenderKind::Handler, &mut CorkedFrames::default());
                }
            }
            Command::Close { to, code, reason } => {
                if let Some(mut connection) = self.find(to) {
                    connection.close(Cause::Local, code, &reason);
                }
            }
            Command::Info { .. } => self.deferred_commands.push_back(command),
            Command::Wake(waker) => {
                waker.reset();
                if let Some(mut connection) = self.find(waker.to) {
                    connection.handle_wake();
                }
            }
            Command::Run(job) | Command::RunAnytime(job) => self.run_job(job),
            Command::RunLater(job) => self.deferred_commands.push_back(Command::Run(job)),
            Command::Mark | Command::Barrier => {}
        }
    }

    /// Executes a `Command::Send`. If the connection is gone, `written` is dropped, which notifies its receiver.
    fn send_command(&mut self, to: ConnectionId, message: &EncodedMessage, written: Option<SpaceNotifier>) {
        self.relieve_cork();
        let Some(mut connection) = self.find(to) else { return };
        let sender = if written.is_some() { SenderKind::Waiting } else { SenderKind::Other };
        let sent = connection.send_encoded(message, sender, &mut CorkedFrames::default());
        if let Some(written) = written {
            if !connection.output.has_little(connection.options.output_limits()) {
                // Only a write shows whether there is space for another message.
                connection.write();
            }
            connection.tell_when_written(written, sent);
        }
    }

    /// Runs `job`, and then the commands that it has posted. Commands that were already queued behind the job are
    /// executed after these.
    fn run_job(&mut self, job: Job) {
        let later = take_commands();
        self.watchdog.note_activity(WorkerActivity::Job, 0);
        if catch_unwind(AssertUnwindSafe(|| job(self))).is_err() {
            tracing::error!("a job in a worker's turn panicked");
        }
        self.apply_commands();
        if let Some(later) = later {
            put_back_commands(later);
        }
    }

    /// The context for calling the handler of the connection `id`; `None` if the connection is gone.
    pub(crate) fn context_of(&mut self, id: ConnectionId) -> Option<Context<'_>> {
        self.find(id)?;
        self.context(id.index)
    }

    fn call(
        &mut self,
        id: ConnectionId,
        activity: WorkerActivity,
        callback: impl FnOnce(&mut dyn Handler, &mut Context<'_>),
    ) {
        if let Some(mut cx) = self.context_of(id) {
            cx.call(activity, callback);
        }
    }
}

impl Context<'_> {
    /// Calls the connection's handler, if it has one. Commands that the callback posts are executed later.
    #[inline]
    pub(crate) fn call(&mut self, activity: WorkerActivity, callback: impl FnOnce(&mut dyn Handler, &mut Context<'_>)) {
        self.turn.watchdog.note_activity(activity, self.index);
        if let Some(Err(Panicked)) = self.catch(callback) {
            self.handle_panic();
        }
    }

    /// Calls `callback` with the connection's handler, and catches its panic. Returns `None` if there is no handler.
    #[inline]
    pub(crate) fn catch<R>(
        &mut self,
        callback: impl FnOnce(&mut dyn Handler, &mut Context<'_>) -> R,
    ) -> Option<Result<R, Panicked>> {
        let index = self.index as usize;
        let mut handler = self.turn.slots.get_mut(index)?.handler.take()?;
        let outcome = catch_unwind(AssertUnwindSafe(|| callback(&mut *handler, self)));
        // Connections leave the slab only between callbacks, so `index` still names the same connection.
        self.turn.slots[index].handler = Some(handler);
        Some(outcome.map_err(|_| Panicked))
    }

    #[cold]
    pub(crate) fn handle_panic(&mut self) {
        let client = self.turn.client_span(self.id(), self.peer_addr()).entered();
        tracing::error!(connection = ?self.id(), "a callback panicked; its connection is closed with 1011");
        client.exit();
        self.connection().close(Cause::Panic, CloseCode::INTERNAL_ERROR, "");
        self.finish_unanswered();
    }

    /// Ends the connection. [`EndAction::Lose`] also removes it from the worker.
    pub(crate) fn end(mut self, end: EndAction) {
        match end {
            EndAction::Finish => self.finish_unanswered(),
            EndAction::Lose => {
                let mut connection = self.connection();
                let closed = connection.life.unanswered();
                connection.lose();
                self.tell_closed(closed);
                let id = self.id();
                self.turn.state.lingering_ids.remove(&id);
                self.turn.state.watcher.end(self.index);
                self.turn.slots.remove(self.index as usize);
            }
        }
    }

    /// As [`finish`](Self::finish), for a connection without a Close from the peer.
    pub(crate) fn finish_unanswered(&mut self) {
        let closed = self.connection().life.unanswered();
        self.finish(closed);
    }

    /// Calls the handler's `handle_close`. The queued output is still written, and then a FIN.
    pub(crate) fn finish(&mut self, closed: Closed) {
        if self.connection().linger() {
            self.tell_closed(closed);
        }
    }

    /// Calls the handler's `handle_close`, and drops the handler. The peer's close reason is not logged, because it can
    /// contain anything.
    fn tell_closed(&mut self, closed: Closed) {
        let id = self.id();
        self.turn.log_pending();
        let socket_id = self.turn.socket_id(id).map(Box::<str>::from);
        if self.turn.slots[self.index as usize].handler.is_some() {
            tracing::debug!(
                connection = %id,
                code = closed.code.value(),
                cause = ?closed.cause,
                peer = self.peer_addr().map(tracing::field::display),
                socket_id = socket_id.as_deref(),
                "a connection closed"
            );
            let state = &mut self.turn.state;
            state.stats.count_close(&closed);
            state.watcher.tell(|observer| observer.handle_close(id, &closed));
        }
        self.call(WorkerActivity::Close, |handler, cx| handler.handle_close(closed, cx));
        let handler = self.turn.slots[self.index as usize].handler.take();
        if catch_unwind(AssertUnwindSafe(|| drop(handler))).is_err() {
            tracing::error!(socket_id = socket_id.as_deref(), "a handler panicked while it was dropped");
        }
        if tracing::enabled!(tracing::Level::DEBUG)
            && let Some(socket_id) = socket_id
        {
            self.turn.state.lingering_ids.insert(id, socket_id);
        }
    }
}

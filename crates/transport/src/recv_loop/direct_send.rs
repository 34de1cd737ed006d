//! Lets the task of a [`WebSocket`](crate::WebSocket) send without a command. A task on a worker's thread runs between
//! two turns, when nothing else uses the worker's connections. So it can add a message to the output as a callback
//! does.
//!
//! The worker shares itself with these tasks through the thread-local `WORKER`. On any other thread, a send falls back to
//! a command in the worker's inbox.
//!
//! A *loop* is such a task: the application's async function that receives from a `WebSocket` and sends to it.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use tokio::sync::oneshot;
use wingbeat_websocket::Message;

use crate::clock;
use crate::connection::ConnectionMut;
use crate::connection::sending::{CorkedFrames, SenderKind};
use crate::handle::ConnectionHandle;
use crate::message::EncodedMessage;
use crate::output::PAUSE_OUTPUT_BYTES;
use crate::send_error::SendError;
use crate::worker::inbox::Command;
use crate::worker::turn::Turn;

/// After this many unwritten messages, a sender waits for a turn. It must do so before tokio's budget of 128 operations
/// is used up, because the other futures of its task, such as a `recv`, need some of that budget.
pub(crate) const MAX_BATCH: usize = 48;

/// The `bytes` of `write_in_turn` for a Close, Ping or Pong, which are too small to count in the inbox's memory.
pub(crate) const NO_MESSAGE_BYTES: usize = 0;

/// A worker between two turns.
pub(crate) trait RestingWorker {
    fn turn(&mut self) -> &mut Turn;

    /// Causes a turn, unless one comes soon enough for what a task has done.
    fn wake_if_needed(&mut self);
}

/// The result of a send. If it has a receiver, the sender must wait for that before it sends again.
pub(crate) type Sent = Result<Option<SendOutcome>, SendError>;

/// Receives the result of a send, once the output queue has space for another message.
pub(crate) type SendOutcome = oneshot::Receiver<Result<(), SendError>>;

/// The code that writes the messages of the running task to the socket.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Writer {
    /// The worker writes them in its next turn.
    Worker,
    /// [`write_after`] writes them. The value is the index of the connection, once the task has sent something.
    Task(Option<u32>),
}

thread_local! {
    static WORKER: RefCell<Option<Weak<RefCell<dyn RestingWorker>>>> = const { RefCell::new(None) };
    static WRITER: Cell<Writer> = const { Cell::new(Writer::Worker) };
}

/// Makes `worker` available to the tasks of this thread, whenever it is not borrowed.
pub(crate) fn share_with_tasks(worker: &Rc<RefCell<impl RestingWorker + 'static>>) {
    WORKER.set(Some(Rc::downgrade(worker) as _));
}

/// Calls `act` with the worker of this thread. Returns `None` if there is no such worker, or it is in a turn.
fn with_worker<T>(act: impl FnOnce(&mut dyn RestingWorker) -> Option<T>) -> Option<T> {
    let worker = WORKER.try_with(|worker| worker.borrow().as_ref()?.upgrade()).ok()??;
    act(&mut *worker.try_borrow_mut().ok()?)
}

/// Call this when a loop has probably just dropped a large message. The worker takes that memory for the next one,
/// before the allocator returns it to the system. Otherwise page faults would double the cost of each message.
pub(crate) fn replace_buffer(bytes: usize) {
    with_worker(|worker| {
        let state = &mut worker.turn().state;
        if !state.input_budget.is_short() {
            state.large_buffers.add(bytes);
        }
        worker.wake_if_needed();
        Some(())
    });
}

/// Runs one `poll` of a loop, and then writes all that the loop has sent. That saves the worker a turn.
pub(crate) fn write_after<T>(poll: impl FnOnce() -> T) -> T {
    WRITER.set(Writer::Task(None));
    let _even_after_a_panic = PendingWrite;
    poll()
}

/// Writes the output of a loop when it is dropped.
struct PendingWrite;

impl Drop for PendingWrite {
    fn drop(&mut self) {
        let Writer::Task(Some(index)) = WRITER.replace(Writer::Worker) else { return };
        with_worker(|worker| {
            let turn = worker.turn();
            // A sender that waits must not continue before the worker has had a turn.
            if turn.connection(index).is_some_and(|connection| !connection.output.is_waited_for) {
                turn.flush_one(index);
            }
            worker.wake_if_needed();
            Some(())
        });
    }
}

impl ConnectionHandle {
    /// Sends for a task that waits for space. Falls back to a command if the task runs on another thread, or if a job
    /// in the inbox must run first.
    pub(crate) fn send_directly(&self, message: Message<'_>) -> Sent {
        let must_yield = false;
        with_worker(|worker| self.send_on(worker, message, must_yield))
            .unwrap_or_else(|| self.begin_send(EncodedMessage::new(message)).map(Some))
    }

    /// As [`send_directly`](Self::send_directly), but a sender that has to wait continues only after a write. With
    /// `must_yield`, it waits for the worker's next turn.
    pub(crate) fn send_for_sink(&self, message: Message<'_>, must_yield: bool) -> Sent {
        with_worker(|worker| self.send_on(worker, message, must_yield)).unwrap_or_else(|| {
            let message = EncodedMessage::new(message);
            let sent = self.write_in_turn(message.share_bytes(), move |connection| {
                connection.send_encoded(&message, SenderKind::Waiting, &mut CorkedFrames::default())
            });
            sent.map(Some)
        })
    }

    /// Makes the worker call `send`, which holds `bytes` of memory, and then write. A full inbox does not refuse this,
    /// so the caller must await the outcome before its next call.
    pub(crate) fn write_in_turn(
        &self,
        bytes: usize,
        send: impl FnOnce(&mut ConnectionMut<'_>) -> Result<(), SendError> + Send + 'static,
    ) -> Result<SendOutcome, SendError> {
        let (notifier, outcome) = oneshot::channel();
        let id = self.id;
        let job = Box::new(move |turn: &mut Turn| {
            turn.relieve_cork();
            let Some(mut connection) = turn.find(id) else { return };
            let sent = send(&mut connection).and_then(|()| write(&mut connection));
            if connection.check_open().is_ok() {
                connection.tell_when_written(notifier, sent);
            } else {
                // No message follows a Close, so the sender needs no space.
                let _ = notifier.send(sent);
            }
        });
        if bytes == 0 {
            self.inbox.post_even_if_full(Command::Run(job))?;
        } else {
            let is_refusable = false;
            self.inbox.post_in_order(job, bytes, is_refusable)?;
        }
        Ok(outcome)
    }

    /// Writes what tasks have sent without a command. Does nothing on another thread.
    pub(crate) fn write_directly(&self) -> Result<(), SendError> {
        let written = with_worker(|worker| {
            let turn = worker.turn();
            if !turn.inbox.belongs_to(&self.inbox) {
                return None;
            }
            let written = write(&mut turn.find(self.id)?);
            self.leave_rest_to_writer(worker);
            Some(written)
        });
        written.unwrap_or(Ok(()))
    }

    /// Whether the caller is a task on the thread of the connection's worker.
    pub(crate) fn is_between_turns(&self) -> bool {
        with_worker(|worker| Some(worker.turn().inbox.belongs_to(&self.inbox))).unwrap_or(false)
    }

    /// Sends between two turns of `worker`. Returns `None` if the message needs a command instead.
    fn send_on(&self, worker: &mut dyn RestingWorker, message: Message<'_>, must_yield: bool) -> Option<Sent> {
        let turn = worker.turn();
        if !turn.inbox.belongs_to(&self.inbox) {
            return None;
        }
        let is_new_tick = turn.state.deadlines.advance(clock::now());
        if !turn.apply_earlier_commands() {
            return None;
        }
        turn.relieve_cork();
        let sent = turn.find(self.id).ok_or(SendError::Closed).and_then(|connection| {
            // If the clock has advanced since the last send, the task may be computing between its sends. Make it
            // yield, so that its earlier messages are written.
            let is_overdue = is_new_tick && !connection.output.is_empty();
            send(connection, message, must_yield || is_overdue)
        });
        self.leave_rest_to_writer(worker);
        Some(sent)
    }

    /// Call this after a task has changed the connection's output. Enforces the output budget, and sees to it that the
    /// output is written: by the worker's next turn, or by `write_after` at the end of the task's poll.
    #[inline]
    fn leave_rest_to_writer(&self, worker: &mut dyn RestingWorker) {
        worker.turn().keep_budget();
        match WRITER.get() {
            Writer::Worker => worker.wake_if_needed(),
            Writer::Task(_) => WRITER.set(Writer::Task(Some(self.id.index))),
        }
    }
}

/// Writes the output. Fails if that write ends an open connection.
fn write(connection: &mut ConnectionMut<'_>) -> Result<(), SendError> {
    let was_open = connection.check_open().is_ok();
    connection.write();
    if was_open { connection.check_open() } else { Ok(()) }
}

/// Adds `message` to the output, and decides whether its sender must wait before it sends the next one.
fn send(mut connection: ConnectionMut<'_>, message: Message<'_>, must_yield: bool) -> Sent {
    // Only an encoded frame can wait for the end of a fragmented message. A connection with compression, which has a
    // `pool`, takes this path, too.
    if connection.is_streaming || connection.pool.is_some() {
        connection.send_encoded(&EncodedMessage::new(message), SenderKind::Waiting, &mut CorkedFrames::default())?;
    } else {
        connection.send(message, SenderKind::Waiting)?;
    }
    connection.check_open()?;

    let is_full = connection.is_streaming || !connection.has_space();
    let bytes = connection.output.len().max(message.as_bytes().len());
    let max_batch_bytes = PAUSE_OUTPUT_BYTES.min(connection.options.max_output_bytes);
    let is_batch_complete = bytes > max_batch_bytes || connection.output.messages() >= MAX_BATCH;
    let needs_turn = !connection.output.is_blocked && (is_batch_complete || must_yield);
    if !is_full && !needs_turn {
        return Ok(None);
    }

    let (notifier, space) = oneshot::channel();
    if is_full {
        connection.tell_when_written(notifier, Ok(()));
    } else {
        // The worker's next write shows whether there is space, and the other connections are served meanwhile.
        connection.wait([notifier]);
        connection.touch();
    }
    Ok(Some(space))
}

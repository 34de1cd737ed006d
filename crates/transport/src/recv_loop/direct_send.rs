//! Lets the task of a [`WebSocket`](crate::WebSocket) send without a command. A task on a worker's thread runs between
//! two turns, when nothing else uses the worker's connections. So it can add a message to the output as a callback
//! does.
//!
//! The worker shares itself with these tasks through the thread-local `WORKER`. On any other thread, a send falls back to
//! `posted_send.rs`.
//!
//! A *loop* is such a task: the application's async function that receives from a `WebSocket` and sends to it.

use std::cell::{Cell, RefCell};
use std::mem::ManuallyDrop;
use std::rc::{Rc, Weak};

use tokio::sync::oneshot;
use wingbeat_websocket::Message;

use crate::clock;
use crate::connection::ConnectionMut;
use crate::connection::sending::{CorkedFrames, MAX_CONTROL_BYTES, SenderKind};
use crate::handle::ConnectionHandle;
use crate::message::EncodedMessage;
use crate::output::PAUSE_OUTPUT_BYTES;
use crate::recv_loop::fair_share::use_up_budget;
use crate::send_error::SendError;
use crate::worker::inbox::Inbox;
use crate::worker::turn::Turn;

/// A worker between two turns.
pub(crate) trait RestingWorker {
    fn turn(&mut self) -> &mut Turn;

    /// Causes a turn, unless one comes soon enough for what a task has done.
    fn wake_if_needed(&mut self);

    /// Causes a turn. Returns whether the running task has already kept the worker from it for a whole tick.
    fn demand_turn(&mut self) -> bool;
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

type WeakWorker = Weak<RefCell<dyn RestingWorker>>;

thread_local! {
    /// It has no destructor, because those of the exiting thread run before `last_writes.rs` needs the worker.
    static WORKER: RefCell<Option<ManuallyDrop<WeakWorker>>> = const { RefCell::new(None) };
    static WRITER: Cell<Writer> = const { Cell::new(Writer::Worker) };
}

/// Makes a worker available to the tasks of this thread, whenever it is not borrowed.
pub(crate) struct SharedWorker(WeakWorker);

impl SharedWorker {
    pub(crate) fn new(worker: &Rc<RefCell<impl RestingWorker + 'static>>) -> Self {
        let worker: WeakWorker = Rc::downgrade(worker) as _;
        let previous = WORKER.replace(Some(ManuallyDrop::new(worker.clone())));
        drop(previous.map(ManuallyDrop::into_inner));
        Self(worker)
    }
}

impl Drop for SharedWorker {
    fn drop(&mut self) {
        // A test may have started another worker on this thread since.
        let own = WORKER.with_borrow_mut(|worker| worker.take_if(|worker| worker.ptr_eq(&self.0)));
        drop(own.map(ManuallyDrop::into_inner));
    }
}

/// Calls `act` with the worker of this thread. Returns `None` if there is no such worker, or it is in a turn.
pub(crate) fn with_worker<T>(act: impl FnOnce(&mut dyn RestingWorker) -> Option<T>) -> Option<T> {
    let worker = WORKER.with_borrow(|worker| worker.as_ref()?.upgrade())?;
    act(&mut *worker.try_borrow_mut().ok()?)
}

impl Inbox {
    /// Whether the caller is a task on the thread of this inbox's worker.
    pub(crate) fn is_between_turns(&self) -> bool {
        with_worker(|worker| Some(worker.turn().inbox.belongs_to(self))).unwrap_or(false)
    }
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
            worker.turn().flush_one(index);
            worker.wake_if_needed();
            Some(())
        });
    }
}

impl ConnectionHandle {
    /// Sends for a task that waits for space. With `is_refusable`, it fails if it needs the inbox and that is full.
    pub(crate) fn send_message(&self, message: Message<'_>, is_refusable: bool) -> Sent {
        let sent = self.with_connection(|connection| send(connection, message));
        sent.unwrap_or_else(|| {
            let message = EncodedMessage::new(message);
            let bytes = message.share_bytes();
            if is_refusable && self.inbox.is_overfull_for(bytes) {
                return Err(SendError::Busy);
            }
            self.post_frame(bytes, move |connection| {
                connection.send_encoded(&message, SenderKind::Waiting, &mut CorkedFrames::default())
            })
        })
    }

    /// Calls `send`, which adds a Close, a Ping or a Pong to the output, and writes.
    pub(crate) fn send_control(
        &self,
        send: impl Fn(&mut ConnectionMut<'_>) -> Result<(), SendError> + Send + 'static,
    ) -> Sent {
        let sent = self.with_connection(|mut connection| {
            send(&mut connection)?;
            write(&mut connection)?;
            // No message follows a Close, so its sender needs no space.
            Ok(if connection.check_open().is_ok() { wait_if_behind(&mut connection) } else { None })
        });
        sent.unwrap_or_else(|| self.post_frame(MAX_CONTROL_BYTES, send))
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

    /// Calls `send` between two turns of the connection's worker. Returns `None` if the frame must be posted instead.
    #[inline]
    fn with_connection(&self, send: impl FnOnce(ConnectionMut<'_>) -> Sent) -> Option<Sent> {
        with_worker(|worker| {
            let turn = worker.turn();
            if !turn.inbox.belongs_to(&self.inbox) {
                return None;
            }
            if turn.state.deadlines.advance(clock::now()) {
                self.handle_new_tick(worker);
            }
            let turn = worker.turn();
            if !turn.apply_earlier_commands() {
                // The credit does not include what tasks have sent without a command.
                turn.find(self.id)?.update_credit();
                return None;
            }
            turn.relieve_cork();
            let sent = turn.find(self.id).ok_or(SendError::Closed).and_then(send);
            self.leave_rest_to_writer(worker);
            Some(sent)
        })
    }

    /// The clock has advanced since the last turn or send, so the task may be computing between its sends. That must
    /// hold back neither its earlier messages, nor the worker.
    #[cold]
    fn handle_new_tick(&self, worker: &mut dyn RestingWorker) {
        worker.turn().flush_one(self.id.index);
        if worker.demand_turn() {
            use_up_budget();
        }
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
pub(crate) fn write(connection: &mut ConnectionMut<'_>) -> Result<(), SendError> {
    let was_open = connection.check_open().is_ok();
    connection.write();
    if was_open { connection.check_open() } else { Ok(()) }
}

/// Adds `message` to the output, and decides whether its sender must wait before it sends the next one.
fn send(mut connection: ConnectionMut<'_>, message: Message<'_>) -> Sent {
    // Only an encoded frame can wait for the end of a fragmented message. A connection with compression, which has a
    // `pool`, takes this path, too.
    if connection.is_streaming || connection.pool.is_some() {
        connection.send_encoded(&EncodedMessage::new(message), SenderKind::Waiting, &mut CorkedFrames::default())?;
    } else {
        connection.send(message, SenderKind::Waiting)?;
    }
    connection.check_open()?;
    // Only a write shows whether there is space for another message.
    if connection.output.len() > PAUSE_OUTPUT_BYTES.min(connection.options.max_output_bytes) {
        write(&mut connection)?;
    }
    Ok(wait_if_behind(&mut connection))
}

/// Returns what a sender must wait for if the output has no space for another message.
#[inline]
fn wait_if_behind(connection: &mut ConnectionMut<'_>) -> Option<SendOutcome> {
    if !connection.is_streaming && connection.has_space() {
        return None;
    }
    Some(wait_for_space(connection))
}

#[cold]
fn wait_for_space(connection: &mut ConnectionMut<'_>) -> SendOutcome {
    let (notifier, space) = oneshot::channel();
    connection.tell_when_written(notifier, Ok(()));
    space
}

//! A worker during a turn: its connections with their handlers, and the API that applications use in callbacks and
//! jobs.
//!
//! While a callback runs, its handler is taken out of the slab. So the callback has access to the whole worker, and may
//! send to any of its connections. Callbacks never nest: to call another handler, a callback posts a command, which is
//! executed afterwards.
//!
//! A *turn* is one pass of the worker's event loop. Messages that are sent in it are collected in the *cork*, one write
//! buffer for all connections. The connections with new output are listed in `touched`, and `flush` writes them.

use std::any::{Any, TypeId};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use slab::Slab;
use wingbeat_base::warn_throttled;
use wingbeat_websocket::{CloseCode, Opcode};

use crate::closed::Cause;
use crate::connection::life::EndAction;
use crate::connection::quota::ConnectionPermit;
use crate::connection::sending::{CorkedFrames, SenderKind};
use crate::connection::turn_state::TurnState;
use crate::connection::{Connection, ConnectionMut};
use crate::context::Context;
use crate::handler::{Handler, Info};
use crate::id::{ConnectionId, WorkerId};
use crate::message::EncodedMessage;
use crate::options::SocketOptions;
use crate::send_error::SendError;
use crate::stream::Stream;
use crate::system::Poller;
use crate::worker::command::Command;
use crate::worker::inbox::{InboxReceiver, StreamWaker};
use crate::worker::watchdog::Watchdog;
use crate::worker::workers::Workers;

/// If the cork, the turn's shared write buffer, is larger than this, the worker empties it, even in the middle of a
/// turn.
const MAX_CORK_BYTES: usize = 1 << 20;

/// To empty the cork, the worker writes to this many connections, and stores the output of the others for later turns.
/// Writing to all would keep it from reading for a tenth of a second with 10,000 of them.
const WRITES_PER_CORK: usize = 512;
/// It writes to more if it would otherwise store more outputs than this for each write.
const STORES_PER_WRITE: usize = 32;

/// The worker first reads a flag of this many connections, and only then writes to their sockets. The processor then
/// loads these connections from memory in parallel, which it cannot do across a system call.
const WRITES_PER_GROUP: usize = 16;

/// Gives access to a worker and its connections during a *turn*, one iteration of the worker's loop.
///
/// In each turn, the worker handles input, commands and timeouts.
pub struct Turn {
    pub(crate) slots: Slab<ConnectionSlot>,
    /// The state that the connections share.
    pub(crate) state: TurnState,
    pub(crate) poller: Poller,
    pub(crate) workers: Workers,
    pub(crate) inbox: InboxReceiver,
    /// Callbacks that publish the application's metrics whenever the worker publishes its statistics.
    pub(crate) publish_listeners: Vec<Box<dyn FnMut()>>,
    pub(crate) watchdog: Watchdog,
    /// Commands that wait until the current callback has returned.
    pub(crate) deferred_commands: VecDeque<Command>,
    /// The sequence number of the newest connection. It distinguishes the ids of connections that have had the same
    /// index in `slots`.
    pub(crate) generation: u32,
    /// The values of [`local`](Self::local), by type. There are so few that a search is faster than a hash map.
    locals: Vec<(TypeId, Rc<dyn Any>)>,
}

/// A connection and its handler. The handler is taken out while one of its callbacks runs.
#[repr(C)]
pub(crate) struct ConnectionSlot {
    pub(crate) connection: Connection,
    pub(crate) handler: Option<Box<dyn Handler>>,
}

/// Methods for the worker as a whole: its id and its local state.
impl Turn {
    /// Returns the worker's ID.
    #[must_use]
    pub fn worker(&self) -> WorkerId {
        self.state.worker
    }

    /// Returns all workers of the server.
    #[must_use]
    pub fn workers(&self) -> &Workers {
        &self.workers
    }

    /// Returns this worker's own value of type `T`, creating it on first use.
    ///
    /// The value lives as long as the worker. Only the worker's thread uses it, so you can mutate it through a
    /// `RefCell` without a lock.
    pub fn local<T: Default + 'static>(&mut self) -> Rc<T> {
        let found = self.locals.iter().rfind(|(id, _)| *id == TypeId::of::<T>());
        let Some((_, local)) = found else { return self.add_local() };
        local.clone().downcast().unwrap_or_else(|_| unreachable!("entries are found by their type"))
    }

    #[cold]
    #[inline(never)]
    fn add_local<T: Default + 'static>(&mut self) -> Rc<T> {
        let local = Rc::new(T::default());
        self.locals.push((TypeId::of::<T>(), local.clone()));
        local
    }

    /// Sends a value to the handler of a connection on this worker.
    ///
    /// [`Handler::handle_info`] receives it after the current callback returns.
    pub fn info(&mut self, id: ConnectionId, info: Info) {
        self.deferred_commands.push_back(Command::Info { to: id, info });
    }
}

/// Methods that act on connections of this worker, by their ids.
impl Turn {
    /// Sends a message to a connection on this worker.
    ///
    /// Returns `false` if the message wasn't sent because the connection is closed or its [output queue is
    /// full](crate::options::WhenFull).
    pub fn send_to(&mut self, id: ConnectionId, message: &EncodedMessage) -> bool {
        self.send_many([id], message) == 1
    }

    /// Sends a message to many connections on this worker, and returns how many accepted it.
    ///
    /// ```
    /// use wingbeat_transport::workers::{ConnectionId, Turn};
    /// use wingbeat_transport::{EncodedMessage, Message};
    ///
    /// fn announce(turn: &mut Turn, members: &[ConnectionId], text: &str) {
    ///     let message = EncodedMessage::new(Message::Text(text));
    ///     turn.send_many(members.iter().copied(), &message);
    /// }
    /// ```
    ///
    /// The count excludes closed connections and those for which the message was [dropped](crate::options::WhenFull).
    ///
    /// The frame is copied only once, and connections that use compression share a compressed frame in the same way.
    /// Each connection usually gets a single write at the end of the turn, which includes everything else sent to it.
    pub fn send_many(&mut self, ids: impl IntoIterator<Item = ConnectionId>, message: &EncodedMessage) -> usize {
        self.prepare();
        let mut corked = CorkedFrames::default();
        let mut sent = 0;
        for id in ids {
            let Some(mut connection) = self.find(id) else { continue };
            sent += usize::from(connection.send_encoded(message, SenderKind::Other, &mut corked).is_ok());
        }
        sent
    }

    /// Sends a Ping to a connection on this worker.
    ///
    /// # Errors
    /// Returns [`SendError::ControlTooLong`] if `payload` is longer than 125 bytes, or [`SendError::Closed`] if the
    /// connection is closed or no longer exists.
    pub fn ping(&mut self, id: ConnectionId, payload: &[u8]) -> Result<(), SendError> {
        self.prepare();
        self.find(id).ok_or(SendError::Closed)?.send_control(Opcode::Ping, payload)
    }

    /// Sends an unsolicited Pong to a connection on this worker.
    ///
    /// # Errors
    /// Returns the same errors as [`ping`](Self::ping).
    pub fn pong(&mut self, id: ConnectionId, payload: &[u8]) -> Result<(), SendError> {
        self.prepare();
        self.find(id).ok_or(SendError::Closed)?.send_control(Opcode::Pong, payload)
    }

    /// Starts the closing handshake of a connection on this worker.
    pub fn close(&mut self, id: ConnectionId, code: CloseCode, reason: &str) {
        self.apply_commands();
        if let Some(mut connection) = self.find(id) {
            connection.close(Cause::Local, code, reason);
        }
    }

    /// Returns whether a connection on this worker is [congested](crate::Context::is_congested), or `false` if it has
    /// ended.
    pub fn is_congested(&mut self, id: ConnectionId) -> bool {
        self.find(id).is_some_and(|mut connection| connection.is_congested())
    }

    /// Returns the number of bytes in the output queue of a connection on this worker, or `None` if the connection has
    /// ended.
    #[must_use]
    pub fn waiting_bytes(&self, id: ConnectionId) -> Option<usize> {
        let connection = &self.slots.get(id.index as usize)?.connection;
        let is_same = connection.generation == id.generation && id.worker == self.state.worker;
        is_same.then(|| connection.output.len())
    }
}

/// Methods that only this crate uses.
impl Turn {
    pub(crate) fn new(
        state: TurnState,
        workers: Workers,
        inbox: InboxReceiver,
        watchdog: Watchdog,
    ) -> std::io::Result<Self> {
        Ok(Self {
            slots: Slab::new(),
            state,
            poller: Poller::new()?,
            workers,
            inbox,
            publish_listeners: Vec::new(),
            watchdog,
            deferred_commands: VecDeque::new(),
            generation: 0,
            locals: Vec::new(),
        })
    }

    /// Adds a connection over `stream` to this worker. The caller must see to it that the connection is
    /// [registered](Self::register).
    pub(crate) fn insert(
        &mut self,
        mut stream: Stream,
        options: Arc<SocketOptions>,
        permit: ConnectionPermit,
    ) -> ConnectionMut<'_> {
        self.generation = self.generation.wrapping_add(1);
        let entry = self.slots.vacant_entry();
        let id = ConnectionId { index: entry.key() as u32, generation: self.generation, worker: self.state.worker };
        stream.set_waker(|| StreamWaker::new(id, self.workers.inbox(id.worker).clone()).into());
        let connection = Connection::new(stream, id.generation, options, permit);
        let connection = &mut entry.insert(ConnectionSlot { connection, handler: None }).connection;
        ConnectionMut { connection, turn: &mut self.state, index: id.index }
    }

    /// Makes the poller watch a connection, unless it does so already. Ends the connection if the operating system
    /// refuses.
    pub(crate) fn register(&mut self, index: u32) {
        let Some(ConnectionSlot { connection, .. }) = self.slots.get_mut(index as usize) else { return };
        if !std::mem::replace(&mut connection.is_registered, true)
            && let Err(error) = connection.stream.register(&self.poller, index as usize)
        {
            warn_throttled!(%error, "cannot poll a new connection; it is dropped");
            if let Some(cx) = self.context(index) {
                cx.end(EndAction::Lose);
            }
        }
    }

    /// A connection of this worker, unless it is gone.
    #[inline]
    pub(crate) fn find(&mut self, id: ConnectionId) -> Option<ConnectionMut<'_>> {
        let worker = self.state.worker;
        self.connection(id.index).filter(|connection| connection.generation == id.generation && id.worker == worker)
    }

    /// The connection with this index in the slab.
    #[inline]
    pub(crate) fn connection(&mut self, index: u32) -> Option<ConnectionMut<'_>> {
        let connection = &mut self.slots.get_mut(index as usize)?.connection;
        Some(ConnectionMut { connection, turn: &mut self.state, index })
    }

    /// As [`connection`](Self::connection), but returns the context for calling the connection's handler.
    #[inline]
    pub(crate) fn context(&mut self, index: u32) -> Option<Context<'_>> {
        self.slots.contains(index as usize).then_some(Context { turn: self, index, input: &[] })
    }

    pub(crate) fn for_each(&mut self, mut each: impl FnMut(Context<'_>)) {
        for index in 0..self.slots.capacity() as u32 {
            if let Some(cx) = self.context(index) {
                each(cx);
            }
        }
    }

    /// Executes earlier commands, and makes space in the turn's shared write buffer. Call this before sending anything.
    #[inline]
    pub(crate) fn prepare(&mut self) {
        self.apply_commands();
        self.relieve_cork();
    }

    /// If the turn's shared write buffer is too large, empties it. Never call this while the buffer has
    /// bytes that are not yet part of a connection's output.
    #[inline]
    pub(crate) fn relieve_cork(&mut self) {
        if self.state.cork.len() > MAX_CORK_BYTES {
            self.empty_cork();
        }
    }

    #[cold]
    fn empty_cork(&mut self) {
        self.flush(WRITES_PER_CORK.max(self.state.touched.len() / STORES_PER_WRITE));
        for position in 0..self.state.touched.len() {
            // Stored output counts in the budget, and slow peers must not pay for it.
            if self.state.is_output_short() {
                return self.flush(usize::MAX);
            }
            if let Some(slot) = self.slots.get_mut(self.state.touched[position] as usize) {
                slot.connection.output.copy_from_cork(&self.state.cork, &mut self.state.store);
            }
        }
        self.state.clear_cork();
    }

    /// Writes or postpones the output of at most `most` connections that have new output. Clears the turn's shared
    /// write buffer once no such connection is left.
    pub(crate) fn flush(&mut self, most: usize) {
        debug_assert!(self.state.answers.are_settled(), "the cork holds answers that no output knows of");
        let mut left = most;
        loop {
            let taken = left.min(self.state.touched.len()).min(WRITES_PER_GROUP);
            if taken == 0 {
                break;
            }

            // Skip the connections that are gone, or that were written since they were put into the list.
            let mut group = [0; WRITES_PER_GROUP];
            let mut count = 0;
            for index in self.state.touched.drain(..taken) {
                let slot = self.slots.get_mut(index as usize);
                if let Some(slot) = slot
                    && std::mem::take(&mut slot.connection.touched)
                {
                    group[count] = index;
                    count += 1;
                }
            }
            left -= taken;

            for &index in &group[..count] {
                if let Some(mut connection) = self.connection(index)
                    && !connection.write_or_postpone()
                {
                    // A postponed write does not count towards `most`.
                    left += 1;
                }
            }
            // Output that the sockets have refused takes memory. Drop slow peers if it exceeds the worker's budget.
            self.keep_budget();
        }
        self.keep_budget();
        if self.state.touched.is_empty() {
            self.state.clear_cork();
            self.state.cork.shrink_to(2 * MAX_CORK_BYTES);
        }
    }

    /// Writes some of the output that has been postponed, oldest first.
    pub(crate) fn write_postponed(&mut self) {
        self.state.renew_allowance();
        while !self.state.postpones_writes()
            && let Some(index) = self.state.postponed.pop_front()
        {
            if let Some(mut connection) = self.connection(index)
                && std::mem::take(&mut connection.connection.is_postponed)
            {
                connection.write();
                self.keep_budget();
            }
        }
    }

    /// Writes the output of one connection right after its input was handled. The connection is then usually the last
    /// in the `touched` list.
    pub(crate) fn flush_one(&mut self, index: u32) {
        let Some(mut connection) = self.connection(index) else { return };
        if std::mem::take(&mut connection.touched) {
            connection.write_or_postpone();
            if connection.output.is_blocked {
                self.keep_budget();
            }
            if self.state.touched.back() == Some(&index) {
                self.state.touched.pop_back();
            }
            if self.state.touched.is_empty() {
                self.state.clear_cork();
            }
        }
    }
}

impl std::fmt::Debug for Turn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Turn").field("worker", &self.state.worker).field("connections", &self.slots.len()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The memory of an idle connection, without its handler and the memory of the kernel.
    #[test]
    fn a_connection_is_small() {
        assert!(size_of::<ConnectionSlot>() <= 256, "{} bytes", size_of::<ConnectionSlot>());
        assert_eq!(
            size_of::<Option<ConnectionSlot>>(),
            size_of::<ConnectionSlot>(),
            "a place in the slab is no larger"
        );
    }
}

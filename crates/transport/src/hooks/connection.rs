//! The hidden methods that act on one connection.

use wingbeat_websocket::{Message, MessageKind};

use crate::budget::InputCharge;
use crate::connection::ConnectionMut;
use crate::connection::sending::SenderKind;
use crate::in_memory::MemoryStream;
use crate::output::answers::{HEADER_BYTES, try_append_frame};
use crate::output::policy::Shedding;
use crate::worker::command::Command;
use crate::worker::held_output::Holds;
use crate::worker::turn_queue::has_commands;
use crate::worker::watchdog::WorkerActivity;
use crate::{ConnectionHandle, Context, EncodedMessage, SendError};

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

    /// Returns whether the peer has caught up enough for a snapshot, which replaces the updates that
    /// `Turn::admit_update` has refused. If not, [`handle_drained`](crate::Handler::handle_drained) is called later.
    pub fn admit_snapshot(&mut self) -> bool {
        self.settle();
        self.connection().admit_snapshot()
    }

    /// As [`ConnectionHandle::reply_with_prefix`], but queues the message at once.
    ///
    /// # Errors
    /// As [`send`](Self::send).
    pub fn send_with_prefix(&mut self, prefix: &[u8], rest: &EncodedMessage) -> Result<(), SendError> {
        self.prepare().send_with_prefix(prefix, rest)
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

    /// Sends the payload that `write` appends to a buffer, which saves a copy. `write` must not change what the buffer
    /// already contains, and text must be UTF-8. If `write` fails, nothing is sent, and the inner result is its error.
    ///
    /// # Errors
    /// As [`send`](Self::send).
    pub fn try_send_with<E>(
        &mut self,
        kind: MessageKind,
        write: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<Result<(), E>, SendError> {
        let state = &mut self.turn.state;
        if !has_commands() && state.answers.have_space_for_header() {
            return Ok(state.answers.push_with(kind, &mut state.cork, write));
        }
        let mut connection = self.prepare();
        connection.make_space(HEADER_BYTES, SenderKind::Handler)?;
        if connection.pool.is_some() {
            return send_compressed_with(&mut connection, kind, write);
        }
        let mut written = Ok(());
        connection.write_corked(1, |_, cork| written = try_append_frame(kind, cork, write));
        Ok(written)
    }

    /// Returns the number of a group whose messages to this connection were dropped, and how many were dropped since
    /// this method last returned the group. The sender of a message chooses its group, in `Turn::send_many_shed` or
    /// `ConnectionHandle::send_shed`.
    ///
    /// Returns `None` if there is no such group, or if the output queue has no space for a report about the dropped
    /// messages. [`handle_drained`](crate::Handler::handle_drained) is called when there is space, and when the peer
    /// reads again after a drop.
    pub fn take_missed(&mut self) -> Option<(u32, u64)> {
        self.settle();
        self.connection().take_missed()
    }

    /// For `wingbeat-channels`: returns an empty `InputCharge`, with which the handler counts its queued messages of
    /// this connection in the server's input budget. If the budget ends the charge, the handler gets
    /// `Cause::TooBig`, and must drop these messages.
    pub fn charge_input(&mut self) -> InputCharge {
        self.own_charge().sibling()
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

    /// As [`send`](Self::send), but `shedding` decides what happens if the peer does not read, see
    /// `Turn::send_many_shed`.
    ///
    /// # Errors
    /// As [`send`](Self::send).
    pub fn send_shed(&self, message: EncodedMessage, group: u32, shedding: Shedding) -> Result<(), SendError> {
        self.run(move |turn, id| {
            turn.send_many_shed([(id, group)], &message, || shedding);
        })
    }

    /// As [`info`](Self::info), but also works if the worker's inbox is full. Use it only for values that must not be
    /// lost and whose number is limited, for example to report the end of a task that the handler has started.
    ///
    /// # Errors
    /// [`SendError::Closed`] if the worker has ended.
    pub fn info_always(&self, info: impl std::any::Any + Send) -> Result<(), SendError> {
        self.inbox.post_even_if_full(Command::Info { to: self.id, info: Box::new(info) })
    }
}

fn send_compressed_with<E>(
    connection: &mut ConnectionMut<'_>,
    kind: MessageKind,
    write: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
) -> Result<Result<(), E>, SendError> {
    let mut payload = Vec::new();
    if let Err(error) = write(&mut payload) {
        return Ok(Err(error));
    }
    let compression = connection.compression;
    let sent = match kind {
        MessageKind::Text => {
            let text = String::from_utf8_lossy(&payload);
            connection.send_compressed(Message::Text(&text), compression)
        }
        MessageKind::Binary => connection.send_compressed(Message::Binary(&payload), compression),
    };
    sent.map(Ok)
}

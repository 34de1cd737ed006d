//! A handle to one connection, for any thread. Its methods post commands to the connection's worker, which executes
//! them later.

use tokio::sync::oneshot;
use wingbeat_websocket::CloseCode;

use crate::connection::sending::MAX_CONTROL_BYTES;
use crate::id::ConnectionId;
use crate::message::EncodedMessage;
use crate::recv_loop::task::note_send_error;
use crate::send_error::SendError;
use crate::worker::command::Command;
use crate::worker::inbox::Inbox;
use crate::worker::turn::Turn;

/// A handle for sending to a connection from any task or thread.
///
/// ```
/// # use wingbeat_transport::*;
/// # async fn example(cx: &mut Context<'_>) {
/// # async fn build_report() -> String { String::new() }
/// let connection: ConnectionHandle = cx.handle();
/// tokio::spawn(async move {
///     let report = build_report().await;
///     let _ = connection.send(EncodedMessage::text(&report));
/// });
/// # }
/// ```
///
/// Cloning is cheap, and a handle doesn't keep the connection open. [`Turn::send_to`](crate::workers::Turn::send_to)
/// and similar methods need only the connection's [`id`](Self::id), which is `Copy`.
///
/// Each method puts a command in the worker's inbox, and the worker runs each thread's commands in order. `Ok` means
/// only that the command was queued. If the connection closes before the command runs,
/// [`Handler::handle_close`](crate::Handler::handle_close) reports the close.
#[derive(Clone, Debug)]
pub struct ConnectionHandle {
    pub(crate) id: ConnectionId,
    pub(crate) inbox: Inbox,
}

impl ConnectionHandle {
    /// Returns the connection's ID.
    #[must_use]
    pub fn id(&self) -> ConnectionId {
        self.id
    }

    /// Queues a message without waiting.
    ///
    /// If the client's output queue is full, the connection's [`WhenFull`](crate::options::WhenFull) policy decides
    /// what happens.
    ///
    /// # Errors
    /// Returns [`SendError::Busy`] if the worker's inbox is full, or [`SendError::Closed`] if the worker has stopped.
    pub fn send(&self, message: EncodedMessage) -> Result<(), SendError> {
        self.inbox.post(Command::Send { to: self.id, message, written: None })
    }

    /// Like [`send`](Self::send), but the message is never [dropped](crate::options::WhenFull). Use it to respond to a
    /// message from the client.
    ///
    /// ```
    /// # use wingbeat_transport::*;
    /// # fn example(connection: ConnectionHandle) -> Result<(), SendError> {
    /// connection.reply(EncodedMessage::text("saved"))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns the same errors as [`send`](Self::send).
    pub fn reply(&self, message: EncodedMessage) -> Result<(), SendError> {
        self.inbox.post(Command::Reply { to: self.id, message })
    }

    /// Sends a message, and waits until the output queue has space for another.
    ///
    /// If the future is dropped after its first poll, the whole message is still sent. If it was never polled, nothing
    /// is sent.
    ///
    /// ```
    /// # use wingbeat_transport::*;
    /// # async fn example(connection: ConnectionHandle, lines: Vec<String>) -> Result<(), SendError> {
    /// for line in lines {
    ///     connection.send_and_wait(EncodedMessage::text(&line)).await?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors Returns [`SendError::Closed`] if the connection is closed, and otherwise the same errors as
    /// [`send`](Self::send).
    pub async fn send_and_wait(&self, message: EncodedMessage) -> Result<(), SendError> {
        let (written, answer) = oneshot::channel();
        self.inbox.post(Command::Send { to: self.id, message, written: Some(written) })?;
        answer.await.unwrap_or(Err(SendError::Closed)).inspect_err(note_send_error)
    }

    /// Sends several messages, with no other message between them.
    ///
    /// ```
    /// # use wingbeat_transport::*;
    /// # fn example(connection: ConnectionHandle) -> Result<(), SendError> {
    /// connection.send_many([EncodedMessage::text("photo.png"), EncodedMessage::binary(b"\x89PNG")])?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns the same errors as [`send`](Self::send). After an error, none of the messages is sent.
    pub fn send_many(&self, messages: impl IntoIterator<Item = EncodedMessage>) -> Result<(), SendError> {
        let messages: Vec<_> = messages.into_iter().collect();
        self.run(move |turn, id| {
            for message in &messages {
                turn.send_to(id, message);
            }
        })
    }

    /// Sends a value to the connection's handler, which gets it in
    /// [`Handler::handle_info`](crate::Handler::handle_info).
    ///
    /// ```
    /// # use wingbeat_transport::*;
    /// # fn example(connection: ConnectionHandle) -> Result<(), SendError> {
    /// struct Points(u32);
    ///
    /// // The handler calls `info.downcast::<Points>()`.
    /// connection.info(Points(42))?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns the same errors as [`send`](Self::send).
    pub fn info(&self, info: impl std::any::Any + Send) -> Result<(), SendError> {
        self.inbox.post(Command::Info { to: self.id, info: Box::new(info) })
    }

    /// Sends a Ping. [`Handler::handle_pong`](crate::Handler::handle_pong) receives the Pong.
    ///
    /// # Errors
    /// Returns [`SendError::ControlTooLong`] if `payload` is longer than 125 bytes, and otherwise the same errors as
    /// [`send`](Self::send).
    pub fn ping(&self, payload: &[u8]) -> Result<(), SendError> {
        let payload = control_payload(payload)?;
        self.run(move |turn, id| {
            let _ = turn.ping(id, &payload);
        })
    }

    /// Sends an unsolicited Pong (RFC 6455 §5.5.3).
    ///
    /// # Errors
    /// Returns the same errors as [`ping`](Self::ping).
    pub fn pong(&self, payload: &[u8]) -> Result<(), SendError> {
        let payload = control_payload(payload)?;
        self.run(move |turn, id| {
            let _ = turn.pong(id, &payload);
        })
    }

    /// Starts the closing handshake, after all earlier messages.
    ///
    /// # Errors
    /// Returns the same errors as [`send`](Self::send).
    pub fn close(&self, code: CloseCode, reason: &str) -> Result<(), SendError> {
        self.inbox.post(Command::Close { to: self.id, code, reason: reason.into() })?;
        self.inbox.credits().close(self.id);
        Ok(())
    }

    /// As [`close`](Self::close), but also works if the worker's inbox is full.
    pub(crate) fn close_always(&self, code: CloseCode, reason: &str) {
        let _ = self.inbox.post_even_if_full(Command::Close { to: self.id, code, reason: reason.into() });
        self.inbox.credits().close(self.id);
    }

    pub(crate) fn run(&self, job: impl FnOnce(&mut Turn, ConnectionId) + Send + 'static) -> Result<(), SendError> {
        let id = self.id;
        self.inbox.post(Command::Run(Box::new(move |turn| job(turn, id))))
    }
}

fn control_payload(payload: &[u8]) -> Result<Box<[u8]>, SendError> {
    if payload.len() > MAX_CONTROL_BYTES { Err(SendError::ControlTooLong) } else { Ok(payload.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 12 bytes for the id and 8 for the reference-counted inbox, rounded up.
    #[test]
    fn a_handle_is_small() {
        assert_eq!(size_of::<ConnectionHandle>(), 24);
    }
}

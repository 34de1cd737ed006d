//! The handle with which the application controls a running client. It sends commands to the client's task, which
//! answers when a message is written.

use std::fmt;

use tokio::runtime::Handle as Runtime;
use tokio::sync::{mpsc, oneshot, watch};
use wingbeat_websocket::{CloseCode, Message, OwnedMessage};

use super::context::RunningCallback;
use super::end::{End, Reason};
use crate::error::ClientSendError;

/// A request from a handle to the client's task.
pub(super) enum HandleCommand {
    /// Sends the messages without others between them. The answer comes when the last one is written.
    Send(Vec<OwnedMessage>, oneshot::Sender<Result<(), ClientSendError>>),
    Ping(Vec<u8>, oneshot::Sender<Result<(), ClientSendError>>),
    Close(CloseCode, String),
    /// Ends the client without calling `handle_disconnect`.
    Stop,
}

/// The state of a client, as its handles see it.
pub(super) struct Status {
    pub(super) outage: Option<Reason>,
    /// The error of all calls once the client's queues are closed.
    pub(super) final_error: ClientSendError,
    pub(super) end: Option<End>,
}

impl Status {
    pub(super) const fn new() -> Self {
        Self { outage: None, final_error: ClientSendError::Closed, end: None }
    }
}

/// A handle that controls a running client.
///
/// Clones control the same client. The client keeps running even if you drop every handle. To stop it on drop, use
/// [`linked`](Self::linked).
pub struct Handle<I> {
    pub(super) id: u64,
    pub(super) commands: mpsc::Sender<HandleCommand>,
    pub(super) infos: mpsc::Sender<I>,
    pub(super) status: watch::Receiver<Status>,
    /// The runtime of the client. The handle may be used or dropped on a thread that has none.
    pub(super) runtime: Runtime,
}

impl<I> Handle<I> {
    /// Sends a message, and waits until it is written to the socket. If the future is dropped, the server receives the
    /// whole message or nothing.
    ///
    /// # Errors
    /// Returns one of these errors:
    ///
    /// - [`ClientSendError::Opening`] until the client is connected and logged in, or
    ///   [`ClientSendError::Disconnected`] with the cause if something has failed
    /// - [`ClientSendError::Closed`] if the connection is closing, or you have closed or stopped the client
    /// - [`ClientSendError::Ended`] with the cause if the client has given up or panicked
    /// - [`ClientSendError::Lost`] if the connection ended before the message was written
    /// - [`ClientSendError::Full`] if the output buffer is full
    /// - [`ClientSendError::CallingSelf`] in a callback of the same client, where waiting would deadlock
    pub async fn send(&self, message: Message<'_>) -> Result<(), ClientSendError> {
        self.send_all([message.into()]).await
    }

    /// Sends several messages with no other messages in between, and waits until the last one is written.
    ///
    /// # Errors
    /// Returns the same errors as [`send`](Self::send). After [`ClientSendError::Full`], the messages that fit are
    /// still sent.
    pub async fn send_all(&self, messages: impl IntoIterator<Item = OwnedMessage>) -> Result<(), ClientSendError> {
        let messages = messages.into_iter().collect();
        self.request(|answer| HandleCommand::Send(messages, answer)).await
    }

    /// Sends a Ping, and waits until it is written. The Pong arrives in [`handle_pong`](super::Client::handle_pong).
    ///
    /// # Errors
    /// Returns the same errors as [`send`](Self::send), and [`ClientSendError::ControlTooLong`] if the payload has more
    /// than 125 bytes.
    pub async fn ping(&self, payload: &[u8]) -> Result<(), ClientSendError> {
        self.request(|answer| HandleCommand::Ping(payload.to_vec(), answer)).await
    }

    async fn request(
        &self,
        command: impl FnOnce(oneshot::Sender<Result<(), ClientSendError>>) -> HandleCommand,
    ) -> Result<(), ClientSendError> {
        if RunningCallback::is(self.id) {
            return Err(ClientSendError::CallingSelf);
        }
        let (answer, answered) = oneshot::channel();
        self.commands.send(command(answer)).await.map_err(|_| self.final_error())?;
        answered.await.unwrap_or_else(|_| Err(self.final_error()))
    }

    fn final_error(&self) -> ClientSendError {
        self.status.borrow().final_error.clone()
    }

    /// Passes `info` to the client's [`handle_info`](super::Client::handle_info) callback without waiting. You can call
    /// this from any thread.
    ///
    /// Info messages are handled in order. They stay queued until the client is connected and
    /// [logged in](super::ClientContext::begin_login). They also stay queued while more than 64 KiB of output is
    /// pending, so a slow server can fill the queue.
    ///
    /// Once this returns `Ok`, the client either writes the resulting messages, or passes those messages or the info
    /// itself to [`handle_unsent`](super::Client::handle_unsent).
    ///
    /// # Errors
    /// Returns one of these errors:
    ///
    /// - [`ClientSendError::Full`] if [`max_waiting_infos`](super::Options::with_max_waiting_infos) is reached
    /// - [`ClientSendError::Closed`] if the client has ended after `close` or `stop`
    /// - [`ClientSendError::Ended`] with the cause if the client has given up or panicked
    pub fn info(&self, info: I) -> Result<(), ClientSendError> {
        self.infos.try_send(info).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => ClientSendError::Full,
            mpsc::error::TrySendError::Closed(_) => self.final_error(),
        })
    }

    /// Closes the connection, or cancels the current connection attempt.
    ///
    /// [`handle_disconnect`](super::Client::handle_disconnect) then decides whether the client reconnects. By default,
    /// the client ends, even if the server had already started to close. A client that is waiting to reconnect ends
    /// immediately.
    pub fn close(&self, code: CloseCode, reason: &str) {
        self.post_command(HandleCommand::Close(code, reason.to_owned()));
    }

    /// Stops the client and closes its connection with code 1001, without calling `handle_disconnect`.
    ///
    /// If the client is logged in, it first sends its queued info messages. Otherwise, it passes them to
    /// [`handle_unsent`](super::Client::handle_unsent). A client without a connection ends immediately.
    ///
    /// # Slow servers
    /// By default, the client gives up if the server reads none of the pending output for 15 s. It also gives up if the
    /// server hasn't answered the Close frame [5 s](crate::WebSocketOptions::close_timeout) after that output was
    /// written, even if the server sends other data. If the server has been reading slowly, it gets up to 60 s instead
    /// of 5 s, so that it can empty its buffers.
    ///
    /// These timeouts apply even if the connection was already closing. To let an upload finish, call
    /// [`close`](Self::close) with code 1000 instead, and await [`ended`](Self::ended) before you drop a [`Linked`]. In
    /// that case, `handle_disconnect` must not return [`Disconnected::retry`](super::Disconnected::retry), which
    /// reconnects even after `close`.
    pub fn stop(&self) {
        self.post_command(HandleCommand::Stop);
    }

    fn post_command(&self, command: HandleCommand) {
        if let Err(mpsc::error::TrySendError::Full(command)) = self.commands.try_send(command) {
            // The command queue is full and this method must not wait, so a new task waits for space in the queue.
            let commands = self.commands.clone();
            self.runtime.spawn(async move { commands.send(command).await });
        }
    }

    /// Waits until the client has ended, and returns how it ended. This method is cancel-safe.
    pub async fn ended(&self) -> End {
        let mut status = self.status.clone();
        let ended = status.wait_for(|status| status.end.is_some()).await.ok().and_then(|status| status.end.clone());
        ended.unwrap_or_else(|| End::Panicked("the client's runtime has ended".to_owned()))
    }

    /// Returns whether the client has ended.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.commands.is_closed()
    }

    /// Returns the latest failure since the client was last connected and logged in. Returns `None` while the client is
    /// logged in, and during its first attempt.
    #[must_use]
    pub fn outage(&self) -> Option<Reason> {
        self.status.borrow().outage.clone()
    }

    /// Returns a guard that [stops](Self::stop) the client when it is dropped.
    #[must_use]
    pub fn linked(&self) -> Linked<I> {
        Linked(Some(self.clone()))
    }
}

impl<I> Clone for Handle<I> {
    fn clone(&self) -> Self {
        Self {
            id: self.id,
            commands: self.commands.clone(),
            infos: self.infos.clone(),
            status: self.status.clone(),
            runtime: self.runtime.clone(),
        }
    }
}

impl<I> fmt::Debug for Handle<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").field("id", &self.id).field("has_ended", &self.has_ended()).finish_non_exhaustive()
    }
}

/// A guard that stops a client when it is dropped. Create one with [`Handle::linked`].
#[derive(Debug)]
pub struct Linked<I>(Option<Handle<I>>);

impl<I> Linked<I> {
    /// Drops the guard without stopping the client.
    pub fn unlink(mut self) {
        self.0 = None;
    }
}

impl<I> Drop for Linked<I> {
    fn drop(&mut self) {
        if let Some(handle) = &self.0 {
            handle.stop();
        }
    }
}

//! A message that a task sends in fragments.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use tokio::sync::oneshot;
use wingbeat_websocket::{CloseCode, Message, MessageKind};

use crate::closed::Cause;
use crate::connection::fragments::{FragmentSenderId, HANDLER};
use crate::handle::ConnectionHandle;
use crate::recv_loop::task::note_send_error;
use crate::send_error::SendError;
use crate::worker::command::Command;
use crate::worker::turn::Turn;

impl ConnectionHandle {
    /// Starts a message that any task can send in fragments as they become available.
    ///
    /// Nothing is sent until the first fragment.
    #[must_use]
    pub fn stream(&self, kind: MessageKind) -> MessageStream {
        static NEXT: AtomicU64 = AtomicU64::new(HANDLER + 1);
        let by = NEXT.fetch_add(1, Ordering::Relaxed);
        MessageStream { handle: self.clone(), by, kind, has_begun: false }
    }
}

/// A message that you send in fragments.
///
/// ```
/// # use wingbeat_transport::*;
/// # async fn example(socket: WebSocket) -> Result<(), SendError> {
/// let mut message = socket.stream(MessageKind::Text);
/// message.send("hello, ").await?;
/// message.finish("world").await?;
/// # Ok(())
/// # }
/// ```
///
/// If you drop the stream after the first fragment without calling [`finish`](Self::finish), the server closes the
/// connection with 1011, because a WebSocket can't cancel a message that has started.
#[derive(Debug)]
pub struct MessageStream {
    handle: ConnectionHandle,
    /// Tells the fragments of this message from those of other senders.
    by: FragmentSenderId,
    kind: MessageKind,
    has_begun: bool,
}

impl MessageStream {
    /// Sends the next fragment and waits until the output queue has space for another.
    ///
    /// A message of any size therefore needs only enough memory for one fragment and the output queue. Text fragments
    /// must not split a character.
    ///
    /// If you drop the future after its first poll, the whole fragment is still sent. If the future was never polled,
    /// nothing is sent.
    ///
    /// # Errors
    /// Returns [`SendError::Closed`] if the connection is closed, or [`SendError::Busy`] if the worker's inbox is full.
    ///
    /// After any of the following errors, you can try again:
    ///
    /// - [`SendError::MessageNotFinished`]: another message is being sent in fragments.
    /// - [`SendError::InvalidUtf8`]: a text fragment isn't valid UTF-8.
    /// - [`SendError::NoRoom`]: you dropped earlier futures, and their fragments are still queued.
    pub async fn send(&mut self, fragment: impl Into<Bytes>) -> Result<(), SendError> {
        self.send_part(fragment.into(), false).await
    }

    /// Sends the last fragment, which can be empty, and waits like [`send`](Self::send).
    ///
    /// If you drop the future after its first poll, the message is still finished.
    ///
    /// # Errors
    /// Returns the same errors as [`send`](Self::send).
    pub async fn finish(mut self, fragment: impl Into<Bytes>) -> Result<(), SendError> {
        let sent = self.send_part(fragment.into(), true).await;
        if sent.is_ok() {
            self.has_begun = false;
        }
        sent
    }

    async fn send_part(&mut self, bytes: Bytes, is_final: bool) -> Result<(), SendError> {
        let (written, answer) = oneshot::channel();
        let id = self.handle.id();
        let by = self.by;
        let kind = self.kind;
        let job = move |turn: &mut Turn| {
            // Without a connection, `written` is dropped, which the sender reports as `Closed`.
            let Some(mut connection) = turn.find(id) else { return };
            let fragment = match kind {
                MessageKind::Binary => Ok(Message::Binary(&bytes)),
                MessageKind::Text => std::str::from_utf8(&bytes).map(Message::Text),
            };
            let fragment = fragment.map_err(|_| SendError::InvalidUtf8);
            let sent = fragment.and_then(|fragment| connection.send_fragment(by, fragment, is_final));
            // Only a write shows whether there is space for the next fragment.
            connection.write();
            connection.tell_when_space(written, sent);
        };
        self.handle.inbox.post(Command::Run(Box::new(job)))?;
        // Set this before the `await`: the fragment is sent even if this future is dropped.
        self.has_begun = true;
        answer.await.unwrap_or(Err(SendError::Closed)).inspect_err(note_send_error)
    }
}

impl Drop for MessageStream {
    fn drop(&mut self) {
        if !self.has_begun {
            return;
        }
        let id = self.handle.id();
        let by = self.by;
        let job = move |turn: &mut Turn| {
            if let Some(mut connection) = turn.find(id)
                && connection.fragment_sender() == Some(by)
            {
                connection.close(Cause::Local, CloseCode::INTERNAL_ERROR, "a message was not finished");
            }
        };
        let _ = self.handle.inbox.post_always(Command::Run(Box::new(job)));
    }
}

//! The client's end of an in-memory connection.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use wingbeat_websocket::{CloseCode, CloseFrame, Message, OwnedMessage};

use super::charges::{EndSession, SessionCharges};
use super::shared_message::SharedMessage;
use super::state::{MemoryState, PendingWakers, Transfer, change, wait_in};
use crate::budget::InputBudget;
use crate::clock;
use crate::send_error::SendError;

/// The client's end of an in-memory connection.
///
/// It sends and receives complete messages from any thread. Dropping it ends the connection without a Close frame.
///
/// Only one task at a time can wait for messages, and only one can wait for space or a Pong. A second task replaces the
/// first, which is then no longer woken.
#[derive(Debug)]
pub struct MemoryClient(pub(super) Arc<Mutex<MemoryState>>);

impl MemoryClient {
    /// Sends a message.
    ///
    /// # Errors
    /// Returns [`SendError::NoRoom`] if too many bytes are waiting for the worker (see
    /// [`poll_ready`](Self::poll_ready)), or [`SendError::Closed`] if the connection is closed.
    pub fn send(&self, message: Message<'_>) -> Result<(), SendError> {
        change(&self.0, |state, woken| {
            if state.unread_bytes() >= state.limits.max_unread_bytes {
                return Err(SendError::NoRoom);
            }
            state.send_frame(woken, |protocol, output| match message {
                Message::Text(text) => protocol.send_text(text, output),
                Message::Binary(bytes) => protocol.send_binary(bytes, output),
            })?;
            state.has_news = true;
            Ok(())
        })
    }

    /// Waits until there is space for another message.
    ///
    /// # Errors
    /// Returns [`SendError::Closed`] if the connection is closed.
    pub fn poll_ready(&self, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        let has_space = |state: &MemoryState| state.unread_bytes() < state.limits.max_unread_bytes;
        self.poll_until(|state| !state.is_closed() && !state.has_hung_up && has_space(state), cx)
    }

    /// Sends a Ping and returns its number for [`poll_pong`](Self::poll_pong).
    ///
    /// Once the Pong arrives, the worker has handled everything sent before the Ping, and the client has the responses.
    ///
    /// If an earlier Ping is unanswered and nothing was sent after it, this method returns that Ping's number instead
    /// of sending another. Pings therefore don't pile up while the worker isn't reading.
    ///
    /// # Errors
    /// Returns [`SendError::Closed`] if the connection is closed.
    pub fn ping(&self) -> Result<u64, SendError> {
        change(&self.0, |state, woken| {
            if state.is_over || state.has_hung_up {
                return Err(SendError::Closed);
            }
            if state.pings > state.pongs && !state.has_news {
                return Ok(state.pings);
            }
            let ping = state.pings + 1;
            let sent = state.send_frame(woken, |protocol, output| protocol.send_ping(&ping.to_be_bytes(), output));
            state.pings = ping;
            state.has_news = false;
            sent.map(|()| ping)
        })
    }

    /// Waits for the Pong to the Ping with this number.
    ///
    /// # Errors
    /// Returns [`SendError::Closed`] if the connection is closed and the Pong has not arrived.
    pub fn poll_pong(&self, ping: u64, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        self.poll_until(|state| state.pongs >= ping, cx)
    }

    /// Like [`poll_pong`](Self::poll_pong), but also returns when the worker has read everything and cannot write the
    /// Pong, because too many messages wait for the client. A client that receives nothing is still slowed down,
    /// because the worker stops reading when too many answers are queued.
    ///
    /// # Errors
    /// Returns [`SendError::Closed`] if the connection is closed before that.
    pub fn poll_taken(&self, ping: u64, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        let is_taken = |state: &MemoryState| state.is_blocked() && state.unread_bytes() == 0;
        self.poll_until(|state| state.pongs >= ping || is_taken(state), cx)
    }

    fn poll_until(&self, is_done: impl Fn(&MemoryState) -> bool, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        change(&self.0, |state, woken| {
            if is_done(state) {
                return Poll::Ready(Ok(()));
            }
            if state.is_closed() || state.has_hung_up {
                return Poll::Ready(Err(SendError::Closed));
            }
            woken.sender = wait_in(&mut state.sender, cx);
            Poll::Pending
        })
    }

    /// Waits for the next message. Returns `None` once the connection is closed and all messages were received.
    pub fn poll_recv(&self, cx: &mut Context<'_>) -> Poll<Option<OwnedMessage>> {
        self.poll_shared(cx).map(|message| message.map(|message| message.beginning))
    }

    /// Receives the next message, or returns `None` once the connection is closed and no messages are left.
    ///
    /// This method is cancel-safe.
    pub async fn recv(&self) -> Option<OwnedMessage> {
        std::future::poll_fn(|cx| self.poll_recv(cx)).await
    }

    /// Returns the next message if one has arrived.
    #[must_use]
    pub fn try_recv(&self) -> Option<OwnedMessage> {
        self.take_shared().map(|message| message.beginning)
    }

    /// Returns whether the connection is closed and no messages are left.
    #[must_use]
    pub fn is_over(&self) -> bool {
        let state = self.0.lock();
        state.is_closed() && state.messages.is_empty()
    }

    /// Starts the closing handshake.
    pub fn close(&self, code: CloseCode, reason: &str) {
        let _ = change(&self.0, |state, woken| {
            state.send_frame(woken, |protocol, output| {
                protocol.close(Some(CloseFrame::new(code, reason)), output);
                Ok(())
            })
        });
    }

    /// Returns the server's Close frame, or `None` while the connection is open.
    ///
    /// If the client closed first, this is the server's response. The code is 1005 if the frame had no code, and 1006
    /// if the server ended the connection without one. Earlier messages may still be waiting to be received.
    #[must_use]
    pub fn closed(&self) -> Option<CloseFrame> {
        let state = self.0.lock();
        let lost = || state.is_over.then(|| CloseFrame::new(CloseCode::ABNORMAL, ""));
        state.closed.clone().or_else(lost)
    }
}

/// Methods for long polling and server-sent events.
#[doc(hidden)]
impl MemoryClient {
    /// Makes this the client of a long-poll session, which must receive its messages as [`SharedMessage`]s.
    pub(crate) fn count_memory(&self, input_budget: Arc<InputBudget>, end: EndSession) {
        self.0.lock().charges = Some(Box::new(SessionCharges::new(input_budget, end)));
    }

    /// As [`poll_recv`](Self::poll_recv). The message counts in the server's budget until it is
    /// [released](Self::release).
    pub fn poll_shared(&self, cx: &mut Context<'_>) -> Poll<Option<SharedMessage>> {
        change(&self.0, |state, woken| {
            let message = state.take(woken);
            if message.is_some() || state.is_closed() {
                return Poll::Ready(message);
            }
            woken.receiver = wait_in(&mut state.receiver, cx);
            Poll::Pending
        })
    }

    /// As [`poll_shared`](Self::poll_shared), without waiting.
    #[must_use]
    pub fn take_shared(&self) -> Option<SharedMessage> {
        change(&self.0, MemoryState::take)
    }

    /// Drops the oldest `messages`, which the remote peer has received.
    pub fn release(&self, messages: impl Iterator<Item = SharedMessage>) {
        change(&self.0, |state, _| {
            for message in messages {
                if let Some(charges) = &mut state.charges {
                    charges.release(&message);
                }
            }
        });
    }

    /// Records that the remote peer has read something.
    pub fn note_progress(&self) {
        if let Some(charges) = &mut self.0.lock().charges {
            charges.progressed_at = clock::now();
        }
    }

    /// Ends the connection without a Close, and drops the messages of both directions.
    pub fn abort(&self) {
        change(&self.0, |state, woken| {
            state.has_hung_up = true;
            state.is_over = true;
            state.charges = None;
            state.messages = VecDeque::new();
            state.waiting_bytes = 0;
            state.unread = Vec::new();
            state.read = 0;
            let MemoryState { receiver, sender, worker, .. } = state;
            *woken = PendingWakers { receiver: receiver.take(), sender: sender.take(), worker: worker.take() };
        });
    }

    /// Makes the client receive the payloads of messages as they are written, in binary pieces, with a line break after
    /// each message. So the client never holds a whole copy of a large message. Call this before the connection opens.
    pub fn receive_as_lines(&self) {
        self.0.lock().takes_lines = true;
    }

    /// Waits until the server sends nothing more, even if the client is dropped meanwhile. The future uses the same
    /// waker slot as a task that waits for space or a Pong, and replaces that task.
    pub fn until_closed(&self) -> impl Future<Output = ()> + Send + use<> {
        let shared = self.0.clone();
        std::future::poll_fn(move |cx| {
            change(&shared, |state, woken| {
                if state.is_closed() {
                    return Poll::Ready(());
                }
                woken.sender = wait_in(&mut state.sender, cx);
                Poll::Pending
            })
        })
    }

    /// Records that the last received messages are being passed on to a remote peer, which may take `time`. Meanwhile,
    /// the worker treats the client as a slow reader, not as silent or stuck. `None` ends the transfer.
    pub fn set_transfer(&self, time: Option<Duration>) {
        self.0.lock().transfer = time.map(|time| Transfer { until: clock::now() + time, has_urgent_input: false });
    }

    /// Makes the worker read the client's messages even if much output is queued, until the transfer that
    /// `set_transfer` has begun is over.
    pub fn read_during_transfer(&self) {
        change(&self.0, |state, woken| {
            if let Some(transfer) = &mut state.transfer {
                transfer.has_urgent_input = true;
                woken.worker = state.worker.take();
            }
        });
    }
}

impl Drop for MemoryClient {
    fn drop(&mut self) {
        change(&self.0, |state, woken| {
            state.has_hung_up = true;
            woken.worker = state.worker.take();
            state.messages = VecDeque::new();
            state.waiting_bytes = 0;
            state.charges = None;
        });
    }
}

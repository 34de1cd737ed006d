//! The methods that callbacks can call, and a thread-local record of the client whose callback is running. A handle
//! checks this record, so that a callback cannot wait for its own client, which would be a deadlock. A thread-local is
//! enough because these callbacks are synchronous.

use std::cell::Cell;
use std::time::Duration;

use wingbeat_websocket::deflate::Compression;
use wingbeat_websocket::{CloseCode, Message};

use crate::error::ClientSendError;
use crate::websocket::protocol_state::ProtocolState;

thread_local! {
    /// The ID of the client whose callback runs on this thread.
    static RUNNING: Cell<Option<u64>> = const { Cell::new(None) };
}

/// A callback's access to the connection, to send messages or to close it. The client sends messages in the order of
/// the calls, after the messages that are already queued.
pub struct ClientContext<'a> {
    pub(super) state: &'a mut ProtocolState,
}

impl ClientContext<'_> {
    /// Sends a message without waiting. It is written after the callback has returned.
    ///
    /// # Errors
    /// [`ClientSendError::Closed`] if the connection is closing or closed, [`ClientSendError::Full`] if the waiting
    /// output would exceed [`max_output_bytes`](crate::WebSocketOptions::max_output_bytes).
    pub fn send(&mut self, message: Message<'_>) -> Result<(), ClientSendError> {
        self.send_with(message, Compression::Auto)
    }

    /// The same as [`send`](Self::send), but chooses whether to compress the message. Without negotiated compression
    /// this has no effect.
    ///
    /// # Errors
    /// The same as [`send`](Self::send).
    pub fn send_with(&mut self, message: Message<'_>, compression: Compression) -> Result<(), ClientSendError> {
        self.state.feed(message, compression)
    }

    /// Sends a Ping. The answer arrives in [`handle_pong`](super::Client::handle_pong).
    ///
    /// # Errors
    /// The same as [`send`](Self::send), and [`ClientSendError::ControlTooLong`] if the payload has more than 125
    /// bytes.
    pub fn ping(&mut self, payload: &[u8]) -> Result<(), ClientSendError> {
        self.state.feed_ping(payload)
    }

    /// Starts the closing handshake, after the messages that wait.
    /// [`handle_disconnect`](super::Client::handle_disconnect) is called when the connection has ended.
    pub fn close(&mut self, code: CloseCode, reason: &str) {
        self.state.close(code, reason);
    }

    /// The round-trip time of the latest automatic Ping that the server answered. `None` before the first answer.
    #[must_use]
    pub fn rtt(&self) -> Option<Duration> {
        self.state.rtt()
    }
}

/// A guard. Until it is dropped, `RUNNING` has the ID of the client whose callbacks this thread runs.
pub(super) struct RunningCallback;

impl RunningCallback {
    pub(super) fn begin(client: u64) -> Self {
        RUNNING.set(Some(client));
        Self
    }

    /// Whether a callback of `client` runs on this thread.
    pub(super) fn is(client: u64) -> bool {
        RUNNING.get() == Some(client)
    }
}

impl Drop for RunningCallback {
    fn drop(&mut self) {
        RUNNING.set(None);
    }
}

//! The methods that callbacks can call, and a thread-local record of the client whose callback is running. A handle
//! checks this record, so that a callback cannot wait for its own client, which would be a deadlock. A thread-local is
//! enough because these callbacks are synchronous.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;
use wingbeat_base::grace::deadline_after;
use wingbeat_websocket::deflate::Compression;
use wingbeat_websocket::{CloseCode, Message};

use super::end::Reason;
use super::login::Login;
use super::unsent::UnwrittenMessages;
use crate::error::ClientSendError;
use crate::websocket::protocol_state::ProtocolState;

thread_local! {
    /// The ID of the client whose callback runs on this thread.
    static RUNNING: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Lets a callback send messages or close the connection.
///
/// Messages are sent in the order of your calls, after any messages that are already queued.
pub struct ClientContext<'a> {
    pub(super) state: &'a mut ProtocolState,
    pub(super) login: &'a mut Login,
    /// Gets a copy of each message. `None` except in `handle_info`.
    pub(super) unwritten: Option<&'a mut UnwrittenMessages>,
}

impl ClientContext<'_> {
    /// Sends a message without waiting. It is written after the callback has returned.
    ///
    /// # Errors
    /// Returns [`ClientSendError::Closed`] if the connection is closing or closed, and [`ClientSendError::Full`] if the
    /// waiting output would exceed [`max_output_bytes`](crate::WebSocketOptions::with_max_output_bytes).
    pub fn send(&mut self, message: Message<'_>) -> Result<(), ClientSendError> {
        self.send_with(message, Compression::Auto)
    }

    /// Like [`send`](Self::send), but lets you choose whether to compress the message. The choice has no effect unless
    /// compression was negotiated.
    ///
    /// # Errors
    /// Returns the same errors as [`send`](Self::send).
    pub fn send_with(&mut self, message: Message<'_>, compression: Compression) -> Result<(), ClientSendError> {
        self.state.feed(message, compression)?;
        if let Some(unwritten) = &mut self.unwritten {
            unwritten.push(self.state.fed_until(), message);
        }
        Ok(())
    }

    /// Sends a Ping. The Pong arrives in [`handle_pong`](super::Client::handle_pong).
    ///
    /// # Errors
    /// Returns the same errors as [`send`](Self::send), and [`ClientSendError::ControlTooLong`] if the payload has more
    /// than 125 bytes.
    pub fn ping(&mut self, payload: &[u8]) -> Result<(), ClientSendError> {
        self.state.feed_ping(payload)
    }

    /// Starts the closing handshake, once the queued messages have been sent.
    /// [`handle_disconnect`](super::Client::handle_disconnect) is called when the connection has ended.
    pub fn close(&mut self, code: CloseCode, reason: &str) {
        self.state.close(code, reason);
    }

    /// Holds back info messages until you call [`finish_login`](Self::finish_login).
    ///
    /// Call this in [`handle_connect`](super::Client::handle_connect), and send your login message there.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use wingbeat_client::callback::{Client, ClientContext};
    /// # use wingbeat_client::{Message, http::Response};
    /// # struct Bot;
    /// impl Client for Bot {
    ///     type Info = String;
    ///
    ///     fn handle_connect(&mut self, _: &Response<()>, cx: &mut ClientContext<'_>) {
    ///         cx.begin_login(Duration::from_secs(10));
    ///         let _ = cx.send(Message::Text("login ann secret"));
    ///     }
    ///
    ///     fn handle_message(&mut self, message: Message<'_>, cx: &mut ClientContext<'_>) {
    ///         match message {
    ///             Message::Text("welcome") => cx.finish_login(),
    ///             Message::Text("denied") => cx.fail_login("wrong password"),
    ///             _ => {}
    ///         }
    ///     }
    /// }
    /// ```
    ///
    /// During the login, callbacks can send and receive messages, but [`Handle::send`](super::Handle::send) fails and
    /// [`start`](super::start) keeps waiting. If the login takes longer than `timeout`, the client drops the connection
    /// with [`Reason::LoginTimedOut`].
    pub fn begin_login(&mut self, timeout: Duration) {
        self.login.advance(Login::Pending { deadline: deadline_after(Instant::now(), timeout), timeout });
    }

    /// Reports that the server has accepted the [login](Self::begin_login). The client then handles the queued info
    /// messages.
    pub fn finish_login(&mut self) {
        self.login.advance(Login::Done);
    }

    /// Reports that the server has rejected or revoked the [login](Self::begin_login). The client drops the connection
    /// with [`Reason::LoginFailed`], and by default tries again. `cause` appears in the log and in errors.
    pub fn fail_login(&mut self, cause: impl Into<String>) {
        self.login.advance(Login::Failed(Reason::LoginFailed(cause.into())));
    }

    /// Returns the round-trip time of the latest automatic Ping that the server answered. Returns `None` until the
    /// first Pong arrives.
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

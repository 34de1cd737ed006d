//! What a callback can do with its connection. Small messages that a handler sends to its own connection first wait in
//! the turn's `AnswerBuffer`. So a method that sends in another way must first call `prepare` or `settle`, to keep the
//! order in which the application sends.
//!
//! The "cork" is the worker's shared write buffer, in which the output of a turn collects until it is written.

use std::net::SocketAddr;
use std::time::Duration;

use wingbeat_websocket::deflate::{Compression, DeflateParams};
use wingbeat_websocket::{CloseCode, Limits, Message, Opcode};

use crate::closed::Cause;
use crate::connection::fragments::HANDLER;
use crate::connection::life::PauseReason;
use crate::connection::sending::{CorkedFrames, SenderKind};
use crate::connection::{Connection, ConnectionMut};
use crate::handle::ConnectionHandle;
use crate::id::ConnectionId;
use crate::message::EncodedMessage;
use crate::send_error::SendError;
use crate::worker::turn::{ConnectionSlot, Turn};
use crate::worker::turn_queue::has_commands;

/// Gives a [`Handler`](crate::Handler) callback access to its connection and its worker.
///
/// ```
/// # use wingbeat_transport::*;
/// # fn example(message: Message<'_>, cx: &mut Context<'_>) {
/// // In `Handler::handle_message`:
/// if let Message::Text(text) = message {
///     let _ = cx.send(Message::Text(&text.to_uppercase()));
/// } else {
///     cx.close(CloseCode::UNSUPPORTED, "send text");
/// }
/// # }
/// ```
///
/// Channel callbacks receive a different type, `wingbeat::Context`.
// This type is also the worker's private dispatcher: its methods in `worker/messages.rs`, `worker/callbacks.rs` and
// `worker/input_budget.rs` decode the input, count it in the budget, and call the handler.
pub struct Context<'a> {
    pub(crate) turn: &'a mut Turn,
    /// The connection's index in the worker's slab.
    pub(crate) index: u32,
    /// The received bytes that contain the current message. A payload that lies in these bytes can be sent back without
    /// a copy.
    pub(crate) input: &'a [u8],
}

/// Methods that only this crate uses.
impl Context<'_> {
    #[inline]
    pub(crate) fn connection(&mut self) -> ConnectionMut<'_> {
        self.turn.connection(self.index).expect("a connection stays while its worker is busy with it")
    }

    #[inline]
    pub(crate) fn connection_ref(&self) -> &Connection {
        &self.turn.slots[self.index as usize].connection
    }

    /// The connection and its handler, unless the connection is gone.
    pub(crate) fn slot(&self) -> Option<&ConnectionSlot> {
        self.turn.slots.get(self.index as usize)
    }

    /// Call this before adding a message directly to the output, instead of to the turn's `AnswerBuffer`. It keeps the
    /// message from overtaking the messages and commands that the handler has sent before.
    #[inline]
    pub(crate) fn prepare(&mut self) -> ConnectionMut<'_> {
        self.settle();
        self.turn.relieve_cork();
        self.connection()
    }

    /// Moves the handler's messages from the turn's `AnswerBuffer` to the output, and executes the posted commands.
    /// Call this before any operation except adding another message to that buffer.
    #[inline]
    pub(crate) fn settle(&mut self) {
        if self.turn.state.answers.are_open() {
            let input = self.input;
            self.connection().settle_answers(input);
        }
        self.turn.apply_commands();
    }
}

impl Context<'_> {
    /// Returns the connection's ID.
    #[must_use]
    pub fn id(&self) -> ConnectionId {
        ConnectionId { index: self.index, generation: self.connection_ref().generation, worker: self.turn.worker() }
    }

    /// Returns a handle that other tasks and threads can use to send to this connection.
    #[must_use]
    pub fn handle(&self) -> ConnectionHandle {
        self.turn.workers.handle(self.id())
    }

    /// Returns the client's address.
    ///
    /// If a [trusted proxy](crate::listen::Listener) reports an address, this is that address. Otherwise, it's the
    /// other end of the TCP connection. Returns `None` for a Unix socket, and possibly after the client has
    /// disconnected.
    #[must_use]
    pub fn peer_addr(&self) -> Option<SocketAddr> {
        self.connection_ref().peer_addr()
    }

    /// Returns whether messages can be sent: the handshake is done, the server has not sent a Close, and no write has
    /// failed.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.connection_ref().life.is_open()
    }

    /// Queues a message, which is written at the end of the worker's turn.
    ///
    /// # Errors
    /// - Returns [`SendError::Closed`] if the server has sent a Close frame.
    /// - Returns [`SendError::Full`] if the client's [output queue](crate::SocketOptions::with_max_output) is full.
    /// - Returns [`SendError::MessageNotFinished`] while another message is being sent in fragments.
    #[inline]
    pub fn send(&mut self, message: Message<'_>) -> Result<(), SendError> {
        let state = &mut self.turn.state;
        if !has_commands() && state.answers.push(message, self.input, &mut state.cork) {
            return Ok(());
        }
        self.prepare().send(message, SenderKind::Handler)
    }

    /// Returns whether compression was negotiated.
    #[must_use]
    pub fn is_compressed(&self) -> bool {
        self.connection_ref().pool.is_some()
    }

    /// Sends a message that is already encoded.
    ///
    /// ```
    /// # use wingbeat_transport::*;
    /// # fn example(cx: &mut Context<'_>) -> Result<(), SendError> {
    /// // Encode the message once, and keep it for all connections.
    /// let welcome = EncodedMessage::text("welcome");
    /// cx.send_encoded(&welcome)?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns the same errors as [`send`](Self::send).
    pub fn send_encoded(&mut self, message: &EncodedMessage) -> Result<(), SendError> {
        self.prepare().send_encoded(message, SenderKind::Handler, &mut CorkedFrames::default())
    }

    /// Sends the next fragment of a message.
    ///
    /// The first fragment starts the message, and `is_final` ends it. All fragments must be of the same kind. Until the
    /// message ends, the handler can only send more fragments or call [`ping`](Self::ping), [`pong`](Self::pong) or
    /// [`close`](Self::close). Messages from other senders are held back.
    ///
    /// To send a message of any size with limited memory, send fragments until [`is_congested`](Self::is_congested)
    /// returns `true`, and continue in [`handle_drained`](crate::Handler::handle_drained).
    ///
    /// ```
    /// # use wingbeat_transport::*;
    /// # fn example(cx: &mut Context<'_>) -> Result<(), SendError> {
    /// cx.send_fragment(Message::Text("hello, "), false)?;
    /// cx.send_fragment(Message::Text("world"), true)?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// - Returns [`SendError::NoRoom`] if the output queue is full. You can send the fragment again in
    ///   `handle_drained`.
    /// - Returns [`SendError::MessageNotFinished`] if a message of the other kind, or a
    ///   [`MessageStream`](crate::MessageStream), is unfinished.
    /// - Returns [`SendError::Closed`] if the server has sent a Close frame.
    pub fn send_fragment(&mut self, fragment: Message<'_>, is_final: bool) -> Result<(), SendError> {
        self.prepare().send_fragment(HANDLER, fragment, is_final)
    }

    /// Returns whether a message is being sent in fragments and is not finished.
    #[must_use]
    pub fn is_streaming(&self) -> bool {
        self.connection_ref().is_streaming
    }

    /// Sends a Ping. [`Handler::handle_pong`](crate::Handler::handle_pong) receives the Pong.
    ///
    /// # Errors
    /// Returns [`SendError::ControlTooLong`] if `payload` is longer than 125 bytes, and otherwise the same errors as
    /// [`send`](Self::send). Between fragments, it can also return [`SendError::NoRoom`], like
    /// [`send_fragment`](Self::send_fragment).
    pub fn ping(&mut self, payload: &[u8]) -> Result<(), SendError> {
        self.prepare().send_control(Opcode::Ping, payload)
    }

    /// Sends an unsolicited Pong, which can serve as a heartbeat in one direction (RFC 6455 §5.5.3). The server answers
    /// Pings automatically.
    ///
    /// # Errors
    /// Returns the same errors as [`ping`](Self::ping).
    pub fn pong(&mut self, payload: &[u8]) -> Result<(), SendError> {
        self.prepare().send_control(Opcode::Pong, payload)
    }

    /// Returns the negotiated subprotocol, if any.
    #[must_use]
    pub fn subprotocol(&self) -> Option<&str> {
        self.connection_ref().rare.as_ref()?.subprotocol.as_deref()
    }

    /// Returns the negotiated parameters of permessage-deflate: the window sizes and context takeover of both sides.
    /// Returns `None` if compression was not negotiated.
    #[must_use]
    pub fn deflate(&self) -> Option<DeflateParams> {
        self.connection_ref().protocol.deflate()
    }

    /// Sets whether later messages are compressed, if compression was negotiated. Default: [`Compression::Auto`]. For
    /// an [`EncodedMessage`], which is shared between connections, only `Never` has an effect.
    ///
    /// ```
    /// # use wingbeat_transport::*;
    /// # fn example(cx: &mut Context<'_>) -> Result<(), SendError> {
    /// use wingbeat_transport::options::Compression;
    ///
    /// cx.set_compression(Compression::Never);
    /// cx.send(Message::Text("a secret"))?;
    /// cx.set_compression(Compression::Auto);
    /// # Ok(())
    /// # }
    /// ```
    pub fn set_compression(&mut self, compression: Compression) {
        self.prepare().compression = compression;
    }

    /// Changes this connection's [idle timeout](crate::SocketOptions::with_idle_timeout), starting now.
    ///
    /// Pass `None` for no limit. This has no effect if the connection has a [`KeepAlive`](crate::options::KeepAlive).
    pub fn set_idle_timeout(&mut self, idle_timeout: impl Into<Option<Duration>>) {
        let idle_timeout = idle_timeout.into();
        self.connection().change_life(|life| life.set_idle_timeout(idle_timeout));
    }

    /// Changes the limits on incoming messages, starting with the next frame.
    ///
    /// If a partly received message already exceeds the new limits, its next frame closes the connection.
    pub fn set_limits(&mut self, limits: Limits) {
        self.connection().protocol.set_limits(limits);
    }

    /// Returns whether the client is reading too slowly to keep up.
    ///
    /// A connection is congested when its TCP socket accepts no more data and the queued output exceeds 64 KiB. If a
    /// lot is queued, this method tries to write it first. The connection stays congested until the queue is down to 32
    /// KiB, and the server then calls [`Handler::handle_drained`](crate::Handler::handle_drained) once.
    pub fn is_congested(&mut self) -> bool {
        self.settle();
        self.connection().is_congested()
    }

    /// Returns how many messages to this connection have been [dropped](crate::options::WhenFull).
    #[must_use]
    pub fn dropped(&self) -> u64 {
        self.connection_ref().rare.as_ref().map_or(0, |rare| rare.dropped)
    }

    /// Returns the round-trip time of the server's last Ping.
    ///
    /// Returns `None` until the first Pong arrives, or if the connection has no
    /// [`KeepAlive`](crate::options::KeepAlive).
    #[must_use]
    pub fn rtt(&self) -> Option<Duration> {
        self.connection_ref().life.keep_alive()?.rtt
    }

    /// Starts the closing handshake. Nothing can be sent after it.
    pub fn close(&mut self, code: CloseCode, reason: &str) {
        self.settle();
        self.connection().close(Cause::Local, code, reason);
    }

    /// Stops reading from the client until you call [`resume`](Self::resume).
    ///
    /// TCP flow control slows the client down, and messages that were already read are held back too. The idle timeout
    /// doesn't close the connection while input is waiting. This method has no effect once the server has sent a Close
    /// frame, because the server has to read the client's response.
    pub fn pause(&mut self) {
        self.settle();
        self.connection().life.pause(PauseReason::Application);
    }

    /// Resumes reading after [`pause`](Self::pause).
    pub fn resume(&mut self) {
        self.connection().change_life(|life| life.resume(PauseReason::Application));
    }

    /// Returns the worker, which gives access to its other connections and its local state.
    pub fn turn(&mut self) -> &mut Turn {
        self.settle();
        self.turn
    }
}

impl std::fmt::Debug for Context<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Context").field(&self.id()).finish()
    }
}

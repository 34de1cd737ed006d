//! The trait with the application's callbacks. Each connection has one [`Handler`].

use std::any::Any;
use std::collections::BTreeSet;

use parking_lot::Mutex;
use wingbeat_websocket::{Fragment, Message, OwnedMessage};

use crate::closed::Closed;
use crate::context::Context;

/// A value of any type that is sent to a handler; see [`Handler::handle_info`].
///
/// A channel gets another type, `wingbeat::Info`.
pub type Info = Box<dyn Any + Send>;

/// The callbacks of one connection, similar to Cowboy's `cowboy_websocket`.
///
/// ```
/// # use wingbeat_transport::*;
/// /// Answers each message with the number of messages so far.
/// struct Counter(u64);
///
/// impl Handler for Counter {
///     fn handle_message(&mut self, _: Message<'_>, cx: &mut Context<'_>) {
///         self.0 += 1;
///         let _ = cx.send(Message::Text(&self.0.to_string()));
///     }
///
///     fn handle_close(&mut self, closed: Closed, _: &mut Context<'_>) {
///         println!("closed after {} messages: {:?}", self.0, closed.cause);
///     }
/// }
///
/// let server = Server::new(Config::default()).handler("/count", SocketOptions::default(), |_| Ok(Counter(0)));
/// ```
///
/// The callbacks are synchronous and run on the thread of the connection's worker. What they send is written together,
/// at the end of the worker's turn. **A callback that blocks its thread stalls every connection of that worker**: do
/// long work in a task, and send the result to the handler with
/// [`ConnectionHandle::info`](crate::ConnectionHandle::info).
///
/// If a callback panics, the server closes its connection with 1011. Other connections are not affected.
///
/// An async function is not a handler, so the following does not compile. Mount such a function with
/// [`Server::socket`](crate::Server::socket).
///
/// ```compile_fail,E0277
/// use wingbeat_transport::WebSocket;
/// use wingbeat_transport::mount::Accept;
///
/// async fn serve(_: WebSocket) {}
///
/// Accept::new(serve);
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not handle the messages of a WebSocket connection",
    label = "`Handler` is not implemented for this",
    note = "implement `wingbeat::transport::Handler` with `fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>)`",
    note = "an async function that takes a `WebSocket` is mounted with `Server::socket` or `WebSocket::handler`"
)]
#[allow(unused_variables)]
pub trait Handler: Any + Send {
    /// Called once, when the connection is open and messages can be sent. [`Context::subprotocol`] and
    /// [`Context::deflate`] return what was negotiated in the handshake.
    fn handle_open(&mut self, cx: &mut Context<'_>) {}

    /// Called for each complete message. Its fragments are joined.
    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>);

    /// For the handler of a loop: a message that already has its own memory, and so needs no copy.
    #[doc(hidden)]
    fn handle_owned_message(&mut self, message: OwnedMessage, cx: &mut Context<'_>) {
        self.handle_message(message.as_message(), cx);
    }

    /// Called for each part of a message instead of [`handle_message`](Self::handle_message), if
    /// [`SocketOptions::with_fragments`](crate::SocketOptions::with_fragments) is set. The parts of a message arrive in
    /// order, and before the next message. Control frames may come between them.
    fn handle_fragment(&mut self, fragment: Fragment<'_>, cx: &mut Context<'_>) {
        static LOGGED: WarnedHandlers = WarnedHandlers::new(BTreeSet::new());
        if is_new(self.name(), &LOGGED) {
            tracing::warn!(
                handler = self.name(),
                "messages are dropped: `with_fragments` is set, but the handler has no `handle_fragment`"
            );
        }
    }

    /// Called for each text message instead of [`handle_message`](Self::handle_message), if
    /// [`SocketOptions::with_checked_text`](crate::SocketOptions::with_checked_text) is off. The text may be invalid
    /// UTF-8.
    fn handle_unchecked_text(&mut self, text: &[u8], cx: &mut Context<'_>) {
        static LOGGED: WarnedHandlers = WarnedHandlers::new(BTreeSet::new());
        if is_new(self.name(), &LOGGED) {
            tracing::warn!(
                handler = self.name(),
                "text is dropped: `with_checked_text(false)` is set, but the handler has no `handle_unchecked_text`"
            );
        }
    }

    /// Called for each Ping. The server has already queued the Pong, ahead of any message that this callback sends.
    fn handle_ping(&mut self, payload: &[u8], cx: &mut Context<'_>) {}

    /// Called for each Pong, also for unsolicited ones. Pongs that answer the server's own Pings are not reported.
    fn handle_pong(&mut self, payload: &[u8], cx: &mut Context<'_>) {}

    /// Called for each value from [`ConnectionHandle::info`](crate::ConnectionHandle::info) or
    /// [`Turn::info`](crate::workers::Turn::info).
    fn handle_info(&mut self, info: Info, cx: &mut Context<'_>) {}

    /// Called once when a [congested](Context::is_congested) connection has written enough: at most half of
    /// the [congestion limit](crate::SocketOptions::with_congested_bytes) is still queued. A handler that
    /// stopped sending because of congestion continues here.
    // The server also calls this during congestion, at most once a second, if the peer reads, `Context::take_missed`
    // has dropped messages to report, and only messages with a `Shedding` keep the connection congested.
    fn handle_drained(&mut self, cx: &mut Context<'_>) {}

    /// Called exactly once, as the last callback, when the connection has ended for any reason. Nothing can be sent any
    /// more.
    fn handle_close(&mut self, closed: Closed, cx: &mut Context<'_>) {}

    /// For the log: the server has sent its Close, and `closed` has the cause. [`handle_close`](Self::handle_close) may
    /// follow many seconds later, because a slow or silent peer does not answer.
    #[doc(hidden)]
    fn note_closing(&mut self, closed: &Closed) {}

    /// The handler's name in the log and in metrics, if one of its callbacks blocks the worker. Default: the name of
    /// the type.
    fn name(&self) -> &'static str {
        std::any::type_name::<Self>()
    }

    /// The client's name in the server's log lines about this connection, such as `user:7`. It must not be a secret.
    /// Default: none, so the lines have only the client's address.
    fn socket_id(&self) -> Option<&str> {
        None
    }
}

/// The names of the handlers for which a warning was logged. A single flag would not be enough, because all types that
/// use a trait's default method share its `static` variables.
type WarnedHandlers = Mutex<BTreeSet<&'static str>>;

/// Adds `name` to `names`. Returns whether it was not there.
fn is_new(name: &'static str, names: &WarnedHandlers) -> bool {
    names.lock().insert(name)
}

//! The trait with the application's callbacks. Each connection has one [`Handler`].

use std::any::Any;
use std::collections::BTreeSet;

use parking_lot::Mutex;
use wingbeat_websocket::{Fragment, Message, OwnedMessage};

use crate::closed::Closed;
use crate::context::Context;

/// A value of any type that your code sends to [`Handler::handle_info`].
///
/// Channels receive a different type, `wingbeat::Info`.
pub type Info = Box<dyn Any + Send>;

/// The callbacks for one plain WebSocket connection, similar to Cowboy's `cowboy_websocket`.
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
/// Callbacks are synchronous and run on the connection's worker thread. Everything they send is written together at the
/// end of the worker's turn.
///
/// **Never block in a callback**, because that stalls every connection on the same worker. Move long-running work into
/// a task, and pass its result to the handler with [`ConnectionHandle::info`](crate::ConnectionHandle::info).
///
/// If a callback panics, the server closes that connection with 1011. Other connections aren't affected.
///
/// An async function isn't a handler, so the following doesn't compile. Pass such a function to
/// [`Server::socket`](crate::Server::socket) instead.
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

    /// Called for each complete message. A fragmented message is reassembled first.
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

    /// Called for each Pong, including unsolicited ones. Pongs that answer the server's automatic Pings aren't
    /// reported.
    fn handle_pong(&mut self, payload: &[u8], cx: &mut Context<'_>) {}

    /// Called for each value from [`ConnectionHandle::info`](crate::ConnectionHandle::info) or
    /// [`Turn::info`](crate::workers::Turn::info).
    fn handle_info(&mut self, info: Info, cx: &mut Context<'_>) {}

    /// Called once when a [congested](Context::is_congested) client catches up.
    ///
    /// At this point, the queue is down to 32 KiB. If your handler stopped sending because of congestion, resume here.
    ///
    /// ```
    /// use wingbeat_transport::{Context, Handler, Message};
    ///
    /// struct Download {
    ///     lines: std::vec::IntoIter<String>,
    /// }
    ///
    /// impl Handler for Download {
    ///     fn handle_message(&mut self, _: Message<'_>, cx: &mut Context<'_>) {
    ///         self.handle_drained(cx);
    ///     }
    ///
    ///     fn handle_drained(&mut self, cx: &mut Context<'_>) {
    ///         while !cx.is_congested() {
    ///             let Some(line) = self.lines.next() else { return };
    ///             let _ = cx.send(Message::Text(&line));
    ///         }
    ///     }
    /// }
    /// ```
    // The server also calls this during congestion, at most once a second, if the peer reads, `Context::take_missed`
    // has dropped messages to report, and only messages with a `Shedding` keep the connection congested.
    fn handle_drained(&mut self, cx: &mut Context<'_>) {}

    /// Called exactly once, when the connection has closed for any reason. This is the last callback, and it can't send
    /// anything.
    fn handle_close(&mut self, closed: Closed, cx: &mut Context<'_>) {}

    /// For the log: the server has sent its Close, and `closed` has the cause. [`handle_close`](Self::handle_close) may
    /// follow many seconds later, because a slow or silent peer does not answer.
    #[doc(hidden)]
    fn note_closing(&mut self, closed: &Closed) {}

    /// Returns the name that logs and metrics use for this handler if one of its callbacks blocks the worker. Default:
    /// the type's name.
    fn name(&self) -> &'static str {
        std::any::type_name::<Self>()
    }

    /// Returns a name for the client, such as `user:7`, to include in log lines about this connection.
    ///
    /// The name must not be a secret. Default: `None`, so log lines show only the client's address.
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

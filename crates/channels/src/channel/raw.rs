//! Raw channels: topics whose messages the application handles itself. Their callbacks run directly on the worker. A
//! panic in a callback is caught, and ends only that raw channel.

use std::any::Any;
use std::cell::Cell;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use wingbeat_phoenix::{Message, Outgoing, Topic};

use super::handle::ChannelHandle;
use super::info::Info;
use crate::callback::discard;
use crate::reason::Reason;
use crate::socket::{Client, Socket, TypedClient};

/// One client in one topic, without the rules of a [`Channel`](super::Channel). It gets every message of its topic
/// decoded, including `phx_join`, `phx_leave` and messages with an old `join_ref`, and sends every reply itself. Use it
/// for your own protocol on top of Phoenix's messages.
///
/// The callbacks are synchronous and run on the thread of the connection's worker, so they must not block. Start a task
/// for work that waits, and send its result back through [`RawContext::handle`]. The client gets broadcasts to the
/// topic as the client of a channel does. If a callback panics, the raw channel ends with `phx_error`. The answer to an
/// open [question](ChannelHandle::ask) goes to the task that has asked, and not to the raw channel.
///
/// If a [renewal replaces the socket](Socket::reauth), a raw channel that has called [`RawContext::socket`] ends with
/// `phx_error`, and its client rejoins.
pub trait RawChannel: Sized + Send + 'static {
    /// The socket whose clients join.
    type Socket: Socket;

    /// Handles `phx_join` and sends the reply. Returns `None` if the client may not join.
    fn join(message: &Message<'_>, cx: &mut RawContext<'_, Self::Socket>) -> Option<Self>;

    /// Handles any further message of the topic. `Break` ends the raw channel: return it for `phx_leave`.
    fn handle_message(&mut self, message: &Message<'_>, cx: &mut RawContext<'_, Self::Socket>) -> ControlFlow<()>;

    /// Handles an info that was sent through a [`ChannelHandle`]. `Break` ends the raw channel.
    fn handle_info(&mut self, info: Info, cx: &mut RawContext<'_, Self::Socket>) -> ControlFlow<()> {
        let _ = (info, cx);
        ControlFlow::Continue(())
    }

    /// Runs if the raw channel ends without a `Break`: the connection is closed, or the client was kicked and got
    /// `phx_close`.
    fn handle_end(&mut self, reason: Reason, cx: &mut RawContext<'_, Self::Socket>) {
        let _ = (reason, cx);
    }
}

/// The context of a [`RawChannel`]: its socket and topic, and the method to send to the client.
pub struct RawContext<'a, S: Socket> {
    client: &'a TypedClient<S>,
    join: &'a RawJoin,
    send: SendFrame<'a>,
}

/// Writes a frame into the connection's output.
pub(crate) type SendFrame<'a> = &'a mut dyn FnMut(&Outgoing<'_>);

impl<'a, S: Socket> RawContext<'a, S> {
    /// The connected client, as [`Socket::connect`] returned it.
    pub fn socket(&self) -> &'a S {
        self.join.has_read_socket.set(true);
        &self.client.socket
    }

    /// The application's state.
    pub fn state(&self) -> &'a S::State {
        &self.client.endpoint().state
    }

    /// The topic joined.
    pub fn topic(&self) -> &'a Topic {
        &self.join.topic
    }

    /// A handle to this raw channel, with which other tasks can send it messages.
    pub fn handle(&self) -> ChannelHandle {
        ChannelHandle {
            connection: self.client.connection.clone(),
            instance: self.join.instance,
            author: None,
            lineage: None,
        }
    }

    /// Sends a message, encoded by the client's serializer.
    pub fn send(&mut self, outgoing: &Outgoing<'_>) {
        (self.send)(outgoing);
    }
}

/// A raw channel of any type. `Err` means that a callback panicked.
pub(crate) trait AnyRawChannel: Send {
    fn handle_message(
        &mut self,
        message: &Message<'_>,
        send: SendFrame<'_>,
    ) -> Result<ControlFlow<()>, RawChannelPanic>;
    fn handle_info(&mut self, info: Info, send: SendFrame<'_>) -> Result<ControlFlow<()>, RawChannelPanic>;
    fn handle_end(self: Box<Self>, reason: Reason, send: SendFrame<'_>);
    /// Gives the channel `client`, whose socket replaces the old one. Returns `false` if the channel has read the old
    /// socket, and so may have a permission from it.
    fn replace_socket(&mut self, client: &dyn Any) -> bool;
}

/// A callback panicked.
pub(crate) struct RawChannelPanic;

/// The topic of a raw channel, and the number that identifies this join among those of its connection.
pub(crate) struct RawJoin {
    pub(crate) topic: Topic,
    pub(crate) instance: u32,
    pub(crate) has_read_socket: Cell<bool>,
}

/// Runs `R::join`. Returns the raw channel, or `None` if `join` has refused the client.
pub(crate) fn join_raw<R: RawChannel>(
    client: &dyn Any,
    join: RawJoin,
    message: &Message<'_>,
    send: SendFrame<'_>,
) -> Result<Option<Box<dyn AnyRawChannel>>, RawChannelPanic> {
    let client = TypedClient::of(client);
    let joined = guard(&client, || R::join(message, &mut join.context(&client, send)))?;
    Ok(joined.map(|channel| Box::new(JoinedRawChannel { channel, client, join }) as Box<dyn AnyRawChannel>))
}

impl RawJoin {
    fn context<'a, S: Socket>(&'a self, client: &'a TypedClient<S>, send: SendFrame<'a>) -> RawContext<'a, S> {
        RawContext { client, join: self, send }
    }
}

/// A raw channel that has joined.
struct JoinedRawChannel<R: RawChannel> {
    channel: R,
    client: Arc<TypedClient<R::Socket>>,
    join: RawJoin,
}

impl<R: RawChannel> AnyRawChannel for JoinedRawChannel<R> {
    fn handle_message(
        &mut self,
        message: &Message<'_>,
        send: SendFrame<'_>,
    ) -> Result<ControlFlow<()>, RawChannelPanic> {
        guard(&self.client, || self.channel.handle_message(message, &mut self.join.context(&self.client, send)))
    }

    fn handle_info(&mut self, info: Info, send: SendFrame<'_>) -> Result<ControlFlow<()>, RawChannelPanic> {
        guard(&self.client, || self.channel.handle_info(info, &mut self.join.context(&self.client, send)))
    }

    fn handle_end(mut self: Box<Self>, reason: Reason, send: SendFrame<'_>) {
        // A panic in `handle_end` changes nothing, because the channel ends in any case.
        let _ = guard(&self.client, || self.channel.handle_end(reason, &mut self.join.context(&self.client, send)));
        discard(self);
    }

    fn replace_socket(&mut self, client: &dyn Any) -> bool {
        discard(std::mem::replace(&mut self.client, TypedClient::of(client)));
        !self.join.has_read_socket.get()
    }
}

fn guard<T>(client: &Client, callback: impl FnOnce() -> T) -> Result<T, RawChannelPanic> {
    catch_unwind(AssertUnwindSafe(callback)).map_err(|_| {
        let _client = client.name_in_log();
        tracing::error!("a callback of a raw channel panicked; the channel ends");
        RawChannelPanic
    })
}

//! An in-memory connection: one end is for a worker, the other is a client without a socket.
//!
//! The client needs no task of its own. When the worker writes, the bytes are decoded at once, so that Pings and a
//! Close are answered even if nobody waits for messages. What the client sends wakes the worker. While the connection
//! is idle, it holds no buffer. Both directions are limited: if the client has too many messages, further ones wait in
//! the connection's output queue. If the worker has too much unread data, the client cannot send.

mod charges;

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use wingbeat_websocket::{self as websocket, CloseCode, CloseFrame, Limits, Message, OwnedMessage, Received, Role};

use self::charges::{Charges, EndSession};
use crate::budget::{Budgets, Claim};
use crate::clock;
use crate::send_error::SendError;
use crate::stream::memory_limits::MemoryLimits;

/// The client accepts messages of any size, because they come from this process.
const LIMITS: Limits =
    Limits::DEFAULT.with_max_frame_bytes(usize::MAX).with_max_message_bytes(usize::MAX).with_max_fragments(u32::MAX);

/// Creates an in-memory connection: the end for [`Workers::open`](crate::Workers::open), and its client.
///
/// ```
/// # use std::sync::Arc;
/// use wingbeat_transport::{
///     Config, Context, Handler, MemoryLimits, Message, OwnedMessage, Server, SocketOptions, Upgrade, memory,
/// };
///
/// struct Echo;
///
/// impl Handler for Echo {
///     fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
///         let _ = cx.send(message);
///     }
/// }
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let (_, running) = Server::new(Config::default().with_threads(1)).into_service()?;
/// let workers = running.workers();
/// let (stream, client) = memory(MemoryLimits::default());
/// let upgrade = Upgrade::without_handshake(Box::new(Echo), Arc::new(SocketOptions::default()));
/// workers.open(workers.ids().next().expect("one worker"), upgrade, stream)?;
/// client.send(Message::Text("hi"))?;
/// assert_eq!(client.recv().await, Some(OwnedMessage::Text("hi".into())));
/// # Ok(())
/// # }
/// ```
#[must_use]
pub fn memory(limits: MemoryLimits) -> (MemoryStream, MemoryClient) {
    let shared = Arc::new(Mutex::new(State {
        limits,
        protocol: websocket::Connection::new(Role::Client { mask_key: || [0; 4] }, LIMITS),
        unread: Vec::new(),
        read: 0,
        unfinished: Vec::new(),
        messages: VecDeque::new(),
        waiting_bytes: 0,
        pings: 0,
        pongs: 0,
        has_news: false,
        closed: None,
        has_hung_up: false,
        is_over: false,
        transfer: None,
        charges: None,
        worker: None,
        receiver: None,
        sender: None,
    }));
    (MemoryStream(shared.clone()), MemoryClient(shared))
}

/// The end that a worker reads and writes. If it is dropped, the client's connection is closed.
#[derive(Debug)]
pub struct MemoryStream(Arc<Mutex<State>>);

/// The client's end. It sends and receives complete messages, from any thread. Dropping it closes the connection
/// without a Close.
///
/// Only one task at a time can wait for messages, and only one for space or a Pong. If another task waits, it replaces
/// the first.
#[derive(Debug)]
pub struct MemoryClient(Arc<Mutex<State>>);

wingbeat_base::unwind_safe!(MemoryClient, MemoryStream);

#[derive(Debug)]
struct State {
    limits: MemoryLimits,
    protocol: websocket::Connection,
    /// What the client has sent. The worker has already read the first `read` bytes.
    unread: Vec<u8>,
    read: usize,
    /// The beginning of an incomplete frame from the worker.
    unfinished: Vec<u8>,
    messages: VecDeque<OwnedMessage>,
    waiting_bytes: usize,
    pings: u64,
    pongs: u64,
    /// The client has sent a message after its last Ping.
    has_news: bool,
    /// The server's Close.
    closed: Option<CloseFrame>,
    /// The client sends nothing more.
    has_hung_up: bool,
    /// The worker has dropped its end.
    is_over: bool,
    transfer: Option<Transfer>,
    /// Set for long polling.
    charges: Option<Box<Charges>>,
    worker: Option<Waker>,
    receiver: Option<Waker>,
    sender: Option<Waker>,
}

/// The client passes on its messages over a link whose progress the server cannot see, as long polling does.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
    /// The time by which the peer must have received the messages.
    until: Instant,
    /// The client's own messages cannot wait for the end of the transfer.
    pub(crate) has_urgent_input: bool,
}

/// The tasks to wake after a change. They are woken when this is dropped.
#[derive(Default)]
struct Woken {
    receiver: Option<Waker>,
    sender: Option<Waker>,
    worker: Option<Waker>,
}

impl Drop for Woken {
    fn drop(&mut self) {
        [self.receiver.take(), self.sender.take(), self.worker.take()].into_iter().flatten().for_each(Waker::wake);
    }
}

/// Changes the state. Tasks are woken after the lock is released, because a waker may use the connection at once. For
/// this, `woken` must be declared before the guard.
fn change<R>(shared: &Mutex<State>, change: impl FnOnce(&mut State, &mut Woken) -> R) -> R {
    let mut woken = Woken::default();
    let state = &mut *shared.lock();
    let result = change(state, &mut woken);
    if let Some(charges) = &mut state.charges {
        charges.count(state.unread.capacity(), state.waiting_bytes);
        if charges.is_held && charges.is_needed(state.waiting_bytes) {
            woken.worker = woken.worker.take().or(state.worker.take());
        }
    }
    result
}

/// Makes the current task wait in `place`. Returns the waker of the task that waited there before: it will not be woken
/// from `place` any more.
fn wait_in(place: &mut Option<Waker>, cx: &Context<'_>) -> Option<Waker> {
    place.replace(cx.waker().clone()).filter(|other| !other.will_wake(cx.waker()))
}

impl State {
    fn is_full(&self) -> bool {
        self.waiting_bytes >= self.limits.max_bytes || self.messages.len() >= self.limits.max_messages
    }

    /// Whether the next message for the client waits for memory in the server's budget.
    fn waits_for_budget(&self) -> bool {
        self.charges.as_ref().is_some_and(|charges| charges.is_waiting)
    }

    /// Whether the worker can write nothing more until the client or the budget makes space.
    fn is_blocked(&self) -> bool {
        self.is_full() || self.charges.as_ref().is_some_and(|charges| charges.is_waiting || charges.is_held)
    }

    fn unread_bytes(&self) -> usize {
        self.unread.len() - self.read
    }

    /// Sends a frame to the worker.
    fn send_frame(
        &mut self,
        woken: &mut Woken,
        frame: impl FnOnce(&mut websocket::Connection, &mut Vec<u8>) -> Result<(), websocket::SendError>,
    ) -> Result<(), SendError> {
        if self.is_over || self.has_hung_up {
            return Err(SendError::Closed);
        }
        self.unread.drain(..mem::take(&mut self.read));
        frame(&mut self.protocol, &mut self.unread).map_err(|error| match error {
            websocket::SendError::ControlTooLong => SendError::ControlTooLong,
            _ => SendError::Closed,
        })?;
        woken.worker = self.worker.take();
        Ok(())
    }

    /// Decodes what the worker has written.
    fn handle_bytes(&mut self, bytes: &[u8]) {
        let mut input = mem::take(&mut self.unfinished);
        input.extend_from_slice(bytes);
        let mut used = 0;
        while used < input.len() {
            let (count, received) = match self.protocol.handle_input(&mut input[used..], &mut self.unread) {
                Ok((0, None)) => break,
                Ok(taken) => taken,
                Err(error) => {
                    tracing::error!(%error, "a worker broke the protocol");
                    self.has_hung_up = true;
                    return;
                }
            };
            used += count;
            match received {
                Some(Received::Text(text)) => self.keep(OwnedMessage::Text(text.into_owned())),
                Some(Received::Binary(bytes)) => self.keep(OwnedMessage::Binary(bytes.into_owned())),
                Some(Received::Pong(payload)) => {
                    self.pongs = payload.as_ref().try_into().map_or(self.pongs, u64::from_be_bytes);
                }
                Some(Received::Close(frame)) => {
                    self.closed = Some(frame.unwrap_or_else(|| CloseFrame::new(CloseCode::NO_STATUS, "")));
                }
                Some(Received::Ping(_)) | None => {}
            }
        }
        input.drain(..used);
        self.unfinished = input;
        self.unfinished.shrink_to_fit();
    }

    fn keep(&mut self, message: OwnedMessage) {
        self.waiting_bytes += message.as_message().as_bytes().len();
        self.messages.push_back(message);
        self.charges.iter_mut().for_each(|charges| charges.copying_bytes = 0);
    }

    /// The next message. Wakes the worker if it waits for space.
    fn take(&mut self, woken: &mut Woken) -> Option<OwnedMessage> {
        let was_full = self.is_full();
        let message = self.messages.pop_front()?;
        let bytes = message.as_message().as_bytes().len();
        self.waiting_bytes -= bytes;
        self.charges.iter_mut().for_each(|charges| charges.kept_bytes += bytes);
        if self.messages.is_empty() {
            self.messages = VecDeque::new();
        }
        if was_full && !self.is_full() {
            woken.worker = self.worker.take();
        }
        Some(message)
    }

    /// Nothing more will come from the server.
    fn is_closed(&self) -> bool {
        self.is_over || self.closed.is_some()
    }
}

impl MemoryClient {
    /// Sends a message.
    ///
    /// # Errors
    /// [`SendError::NoRoom`] if too many bytes wait for the worker, see [`poll_ready`](Self::poll_ready);
    /// [`SendError::Closed`] once the connection is closed.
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
    /// [`SendError::Closed`] once the connection is closed.
    pub fn poll_ready(&self, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        let has_space = |state: &State| state.unread_bytes() < state.limits.max_unread_bytes;
        self.poll_until(|state| !state.is_closed() && !state.has_hung_up && has_space(state), cx)
    }

    /// Sends a Ping, and returns its number for [`poll_pong`](Self::poll_pong). When the Pong arrives, the worker has
    /// handled everything that was sent before, and its answers to that are here.
    ///
    /// If an earlier Ping is unanswered and nothing was sent after it, this only returns the number of that one. So
    /// Pings do not pile up while the worker does not read.
    ///
    /// # Errors
    /// [`SendError::Closed`] once the connection is closed.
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
            (state.pings, state.has_news) = (ping, false);
            sent.map(|()| ping)
        })
    }

    /// Waits for the Pong to the Ping with this number.
    ///
    /// # Errors
    /// [`SendError::Closed`] if the connection is closed and the Pong has not arrived.
    pub fn poll_pong(&self, ping: u64, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        self.poll_until(|state| state.pongs >= ping, cx)
    }

    /// As [`poll_pong`](Self::poll_pong), but also returns when the worker has read everything and cannot answer,
    /// because too many messages wait for the client. The worker reads only while little is queued in the connection's
    /// output.
    ///
    /// # Errors
    /// [`SendError::Closed`] if the connection is closed before that.
    pub fn poll_taken(&self, ping: u64, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        let is_taken = |state: &State| state.is_blocked() && state.unread_bytes() == 0;
        self.poll_until(|state| state.pongs >= ping || is_taken(state), cx)
    }

    fn poll_until(&self, is_so: impl Fn(&State) -> bool, cx: &mut Context<'_>) -> Poll<Result<(), SendError>> {
        change(&self.0, |state, woken| {
            if is_so(state) {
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
        change(&self.0, |state, woken| {
            let message = state.take(woken);
            if message.is_some() || state.is_closed() {
                return Poll::Ready(message);
            }
            woken.receiver = wait_in(&mut state.receiver, cx);
            // The worker asks the budget again, which ends the holders that keep this client waiting.
            if state.waits_for_budget() {
                woken.worker = state.worker.take();
            }
            Poll::Pending
        })
    }

    /// As [`poll_recv`](Self::poll_recv). Cancel-safe.
    pub async fn recv(&self) -> Option<OwnedMessage> {
        std::future::poll_fn(|cx| self.poll_recv(cx)).await
    }

    /// Returns the next message if one has arrived.
    #[must_use]
    pub fn try_recv(&self) -> Option<OwnedMessage> {
        change(&self.0, State::take)
    }

    /// Whether the connection is closed and no message waits.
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

    /// The server's Close, or its answer to the client's Close: 1005 if it had no code, 1006 if the server closed the
    /// connection without a Close. `None` while the connection is open. Earlier messages may still wait to be received.
    #[must_use]
    pub fn closed(&self) -> Option<CloseFrame> {
        let state = self.0.lock();
        let lost = || state.is_over.then(|| CloseFrame::new(CloseCode::ABNORMAL, ""));
        state.closed.clone().or_else(lost)
    }
}

/// For long polling.
#[doc(hidden)]
impl MemoryClient {
    pub(crate) fn set_budgets(&self, budgets: Budgets, end: EndSession) {
        self.0.lock().charges = Some(Box::new(Charges::new(budgets, end)));
    }

    /// Received messages count in the budget until this says that only `bytes` of them are still kept.
    pub fn set_kept_bytes(&self, bytes: usize) {
        change(&self.0, |state, _| state.charges.iter_mut().for_each(|charges| charges.kept_bytes = bytes));
    }

    /// Says whether the client has a poll open. If the budget is tight, only such a client gets copies of messages.
    pub fn set_polling(&self, is_polling: bool) {
        change(&self.0, |state, _| state.charges.iter_mut().for_each(|charges| charges.is_polling = is_polling));
    }

    /// Ends the connection without a Close, and drops the messages of both directions.
    pub fn abort(&self) {
        change(&self.0, |state, woken| {
            (state.has_hung_up, state.is_over, state.charges) = (true, true, None);
            (state.messages, state.waiting_bytes, state.unread, state.read) = (VecDeque::new(), 0, Vec::new(), 0);
            let State { receiver, sender, worker, .. } = state;
            *woken = Woken { receiver: receiver.take(), sender: sender.take(), worker: worker.take() };
        });
    }

    /// An empty claim for a further copy of received messages, if the client counts in a budget.
    #[must_use]
    pub fn claim_output(&self) -> Option<Claim> {
        Some(self.0.lock().charges.as_mut()?.output().sibling())
    }

    /// The messages that were received last are on their way to a peer, which may take `time`. Meanwhile, the worker
    /// treats the client like one that reads slowly: it is neither silent nor stuck. `None` ends the transfer.
    pub fn set_transfer(&self, time: Option<Duration>) {
        self.0.lock().transfer = time.map(|time| Transfer { until: clock::now() + time, has_urgent_input: false });
    }

    /// Until the current transfer ends, the worker reads the client's messages even if much output is queued.
    pub fn read_during_transfer(&self) {
        change(&self.0, |state, woken| {
            if let Some(transfer) = &mut state.transfer {
                transfer.has_urgent_input = true;
                woken.worker = state.worker.take();
            }
        });
    }
}

impl MemoryStream {
    /// The client's transfer, while it may still be under way. A wait for the budget counts as one, because the client
    /// is not to blame for it.
    pub(crate) fn transfer(&self) -> Option<Transfer> {
        let state = self.0.lock();
        if state.waits_for_budget() {
            return Some(Transfer { until: clock::now(), has_urgent_input: true });
        }
        state.transfer.filter(|transfer| clock::now() < transfer.until)
    }
}

impl Drop for MemoryClient {
    fn drop(&mut self) {
        change(&self.0, |state, woken| {
            state.has_hung_up = true;
            woken.worker = state.worker.take();
            (state.messages, state.waiting_bytes) = (VecDeque::new(), 0);
            state.charges = None;
        });
    }
}

impl AsyncRead for MemoryStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        change(&self.0, |state, woken| {
            let count = state.unread_bytes().min(buffer.remaining());
            if count == 0 && !state.has_hung_up {
                state.worker = Some(cx.waker().clone());
                return Poll::Pending;
            }
            buffer.put_slice(&state.unread[state.read..state.read + count]);
            state.read += count;
            if state.read == state.unread.len() {
                (state.unread, state.read) = (Vec::new(), 0);
            }
            woken.sender = state.sender.take();
            Poll::Ready(Ok(()))
        })
    }
}

impl AsyncWrite for MemoryStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        change(&self.0, |state, woken| {
            if state.has_hung_up {
                return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
            }
            let (announced, waiting) = (state.protocol.announced_bytes(), state.waiting_bytes);
            let must_wait = |charges: &mut Charges| {
                charges.holds_back(announced.max(bytes.len()), waiting) || !charges.admits(announced, cx.waker())
            };
            if state.is_full() || state.charges.as_deref_mut().is_some_and(must_wait) {
                state.worker = Some(cx.waker().clone());
                woken.sender = state.sender.take();
                return Poll::Pending;
            }
            let pongs = state.pongs;
            state.handle_bytes(bytes);
            if !state.messages.is_empty() || state.closed.is_some() {
                woken.receiver = state.receiver.take();
            }
            if state.pongs > pongs || state.closed.is_some() {
                woken.sender = state.sender.take();
            }
            // The worker has to read the client's answers.
            if state.unread_bytes() > 0 {
                woken.worker = state.worker.take();
            }
            Poll::Ready(Ok(bytes.len()))
        })
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// The server closes the connection first (RFC 6455 §7.1.1), then the client.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        change(&self.0, |state, woken| {
            state.has_hung_up = true;
            woken.worker = state.worker.take();
        });
        Poll::Ready(Ok(()))
    }
}

impl Drop for MemoryStream {
    fn drop(&mut self) {
        change(&self.0, |state, woken| {
            state.is_over = true;
            let State { receiver, sender, worker, .. } = state;
            *woken = Woken { receiver: receiver.take(), sender: sender.take(), worker: worker.take() };
        });
    }
}

#[cfg(test)]
mod tests;

//! The state that the two ends of an in-memory connection share.
//!
//! One end is the *worker*, which reads and writes WebSocket frames as on a socket. The other is the *client*: code in
//! this process, such as a long-poll session, that sends and receives whole messages. Output that the client has not
//! taken yet is a *copy*, and counts in the worker's output budget.

use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Instant;

use parking_lot::Mutex;
use wingbeat_websocket::hooks::IncompleteMessage;
use wingbeat_websocket::{
    self as websocket, CloseCode, CloseFrame, Limits, OwnedMessage, ProtocolError, Received, ReceivedFragment, Role,
};

use super::charges::SessionCharges;
use super::shared_message::SharedMessage;
use crate::budget::output::{CopiedOutput, StoredFrame};
use crate::send_error::SendError;
use crate::stream::memory_limits::MemoryLimits;

/// The client accepts messages of any size, because they come from this process.
const LIMITS: Limits =
    Limits::DEFAULT.with_max_frame_bytes(usize::MAX).with_max_message_bytes(usize::MAX).with_max_fragments(u32::MAX);

/// While memory for copies is scarce, a stream of server-sent events copies this much ahead. A long-poll session needs a
/// round trip for each response, so it copies four times as much.
pub(super) const SCARCE_BYTES: usize = 2 << 10;

/// The data that waits in each direction, and the wakers of both ends. Three fields record how the connection ends:
///
/// | Event                                                  | Sets                        |
/// |--------------------------------------------------------|-----------------------------|
/// | The server's Close arrives                             | `closed`                    |
/// | The client is dropped                                  | `has_hung_up`               |
/// | The worker shuts down its side, or breaks the protocol | `has_hung_up`               |
/// | The worker drops its end                               | `is_over`                   |
/// | The client aborts                                      | `has_hung_up` and `is_over` |
#[derive(Debug)]
pub(super) struct MemoryState {
    pub(super) limits: MemoryLimits,
    pub(super) protocol: websocket::Connection,
    /// The bytes that the client has sent. The worker has already read the first `read` of them.
    pub(super) unread: Vec<u8>,
    pub(super) read: usize,
    /// The beginning of an incomplete frame from the worker.
    pub(super) unfinished: Vec<u8>,
    /// The messages that the client has yet to take. `waiting_bytes` is their size.
    pub(super) messages: VecDeque<SharedMessage>,
    pub(super) waiting_bytes: usize,
    /// The client receives payloads in pieces, with a line break after each message; see
    /// [`MemoryClient::receive_as_lines`](super::MemoryClient::receive_as_lines).
    pub(super) takes_lines: bool,
    /// The number of the client's last Ping, and that of the last Ping whose Pong has arrived.
    pub(super) pings: u64,
    pub(super) pongs: u64,
    /// The client has sent a message after its last Ping.
    pub(super) has_news: bool,
    /// The server's Close.
    pub(super) closed: Option<CloseFrame>,
    /// The client sends nothing more.
    pub(super) has_hung_up: bool,
    /// The worker has dropped its end of the connection, or the client has aborted the connection.
    pub(super) is_over: bool,
    pub(super) transfer: Option<Transfer>,
    /// Counts the connection's memory in the server's budgets. Only long polling sets this.
    pub(super) charges: Option<Box<SessionCharges>>,
    /// Set for long polling and server-sent events.
    pub(super) copies: Option<CopiedOutput>,
    /// The worker's next write waits, because the client [has copied enough](Self::has_copied_enough).
    pub(super) is_held: bool,
    /// Wakes the worker when it can read or write again.
    pub(super) worker: Option<Waker>,
    /// Wakes the client's task that waits for a message.
    pub(super) receiver: Option<Waker>,
    /// Wakes the client's task that waits for space, a Pong or the end of the connection.
    pub(super) sender: Option<Waker>,
}

/// A period in which the client passes its messages on to a remote peer, as long polling does with a response. The
/// server cannot see the progress of that transfer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transfer {
    /// The time by which the peer must have received the messages.
    pub(super) until: Instant,
    /// Whether the worker must read the client's own messages during the transfer, even if much output is queued.
    pub(crate) has_urgent_input: bool,
}

/// The tasks to wake after a change of the state. Dropping this value wakes them.
#[derive(Default)]
pub(super) struct PendingWakers {
    pub(super) receiver: Option<Waker>,
    pub(super) sender: Option<Waker>,
    pub(super) worker: Option<Waker>,
}

impl Drop for PendingWakers {
    fn drop(&mut self) {
        let wakers = [self.receiver.take(), self.sender.take(), self.worker.take()];
        for waker in wakers.into_iter().flatten() {
            waker.wake();
        }
    }
}

/// Locks the state and calls `change` with it. Tasks are woken only after the lock is released, because a waker may use
/// the connection at once. So `woken`, which wakes them when it is dropped, must be declared before the lock's guard.
pub(super) fn change<R>(
    shared: &Mutex<MemoryState>,
    change: impl FnOnce(&mut MemoryState, &mut PendingWakers) -> R,
) -> R {
    let mut woken = PendingWakers::default();
    let state = &mut *shared.lock();
    let result = change(state, &mut woken);
    state.update_budgets();
    if state.is_held && !state.has_copied_enough() {
        // The worker may write again. Wake it, unless the closure has seen to that already.
        state.is_held = false;
        let waiting_worker = state.worker.take();
        if woken.worker.is_none() {
            woken.worker = waiting_worker;
        }
    }
    result
}

/// Stores the current task's waker in `place`. Returns the previous waker if it belongs to another task, which will not
/// be woken through `place` any more.
pub(super) fn wait_in(place: &mut Option<Waker>, cx: &Context<'_>) -> Option<Waker> {
    place.replace(cx.waker().clone()).filter(|other| !other.will_wake(cx.waker()))
}

impl MemoryState {
    pub(super) fn new(limits: MemoryLimits) -> Self {
        Self {
            limits,
            protocol: websocket::Connection::new(Role::Client { mask_key: || [0; 4] }, LIMITS),
            unread: Vec::new(),
            read: 0,
            unfinished: Vec::new(),
            messages: VecDeque::new(),
            waiting_bytes: 0,
            takes_lines: false,
            pings: 0,
            pongs: 0,
            has_news: false,
            closed: None,
            has_hung_up: false,
            is_over: false,
            transfer: None,
            charges: None,
            copies: None,
            is_held: false,
            worker: None,
            receiver: None,
            sender: None,
        }
    }

    /// Tells the server's budgets how much memory the unread input and the copied output take now.
    fn update_budgets(&mut self) {
        if let Some(charges) = &mut self.charges {
            charges.count_input(self.unread.capacity());
        }
        let copied_bytes = self.copied_bytes().saturating_sub(SCARCE_BYTES);
        if let Some(copies) = &mut self.copies {
            copies.set(copied_bytes);
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.waiting_bytes >= self.limits.max_bytes || self.messages.len() >= self.limits.max_messages
    }

    fn copied_bytes(&self) -> usize {
        self.charges.as_ref().map_or(self.waiting_bytes, |charges| charges.copied_bytes)
    }

    pub(super) fn is_scarce(&self) -> bool {
        self.copies.as_ref().is_some_and(CopiedOutput::is_scarce)
    }

    /// Whether further output should stay in the worker. Otherwise a burst to many clients would fill the memory with
    /// copies. The client has something to pass on meanwhile.
    pub(super) fn has_copied_enough(&self) -> bool {
        let enough_bytes = if self.takes_lines { SCARCE_BYTES / 2 } else { 4 * SCARCE_BYTES };
        self.copied_bytes() >= enough_bytes && self.is_scarce()
    }

    /// Whether the worker can write nothing more until the client makes space.
    pub(super) fn is_blocked(&self) -> bool {
        self.is_full() || self.is_held
    }

    pub(super) fn unread_bytes(&self) -> usize {
        self.unread.len() - self.read
    }

    /// Sends a frame to the worker.
    pub(super) fn send_frame(
        &mut self,
        woken: &mut PendingWakers,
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
    pub(super) fn handle_bytes(&mut self, bytes: &[u8]) {
        let mut input = mem::take(&mut self.unfinished);
        input.extend_from_slice(bytes);
        let mut used = 0;
        let mut lines = Vec::with_capacity(if self.takes_lines { input.len() + 1 } else { 0 });
        while used < input.len() {
            match self.decode(&mut input[used..], &mut lines) {
                Ok(0) => break,
                Ok(count) => used += count,
                Err(error) => {
                    tracing::error!(%error, "a worker broke the protocol");
                    self.has_hung_up = true;
                    return;
                }
            }
        }
        if !lines.is_empty() {
            self.keep(OwnedMessage::Binary(lines));
        }
        input.drain(..used);
        self.unfinished = input;
        self.unfinished.shrink_to_fit();
    }

    /// Keeps a reference to `frame`, which is a whole frame or the rest of the incomplete one. Returns the number of
    /// bytes used: at most the header, if the frame does not complete a message.
    pub(super) fn handle_frame(&mut self, frame: &Arc<StoredFrame>) -> usize {
        // Find the start of the payload. The rest of an incomplete frame has no header. A server's header has 4 bytes
        // if its second byte is 126, which announces a length of 16 bits, and else 10 (RFC 6455 §5.2). Only large
        // frames come here.
        let start = match frame.bytes[1] {
            _ if self.protocol.is_receiving() => 0,
            126 => 4,
            _ => 10,
        };
        self.handle_bytes(&frame.bytes[..start]);
        let beginning = match self.protocol.skip_rest(frame.bytes.len() - start) {
            Some(Received::Text(text)) => OwnedMessage::Text(text.into_owned()),
            Some(Received::Binary(bytes)) => OwnedMessage::Binary(bytes.into_owned()),
            _ => return start,
        };
        self.keep(SharedMessage { beginning, rest: Some((frame.clone(), start)) });
        frame.bytes.len()
    }

    /// Decodes the next part of `input`, and returns its size. If `takes_lines` is set, payloads are appended to
    /// `lines` instead of being queued as messages.
    fn decode(&mut self, input: &mut [u8], lines: &mut Vec<u8>) -> Result<usize, ProtocolError> {
        let (count, received) = if self.takes_lines {
            let checks_text = false;
            match self.protocol.handle_fragment(checks_text, input, &mut self.unread)? {
                (count, Some(ReceivedFragment::Fragment(part))) => {
                    lines.extend_from_slice(part.bytes());
                    if part.is_final {
                        lines.push(b'\n');
                    }
                    (count, None)
                }
                (count, Some(ReceivedFragment::Control(control))) => (count, Some(control)),
                (count, None) => (count, None),
            }
        } else {
            self.protocol.handle_input(input, &mut self.unread)?
        };
        match received {
            Some(Received::Text(text)) => self.keep(OwnedMessage::Text(text.into_owned())),
            Some(Received::Binary(bytes)) => self.keep(OwnedMessage::Binary(bytes.into_owned())),
            Some(Received::Pong(payload)) => {
                if let Ok(number) = payload.as_ref().try_into() {
                    self.pongs = u64::from_be_bytes(number);
                }
            }
            Some(Received::Close(frame)) => {
                self.closed = Some(frame.unwrap_or_else(|| CloseFrame::new(CloseCode::NO_STATUS, "")));
            }
            Some(Received::Ping(_)) | None => {}
        }
        Ok(count)
    }

    fn keep(&mut self, message: impl Into<SharedMessage>) {
        let message = message.into();
        self.waiting_bytes += message.bytes();
        if let Some(charges) = &mut self.charges {
            charges.keep(&message);
        }
        self.messages.push_back(message);
    }

    /// The next message. Wakes the worker if it waits for space.
    pub(super) fn take(&mut self, woken: &mut PendingWakers) -> Option<SharedMessage> {
        let was_full = self.is_full();
        let message = self.messages.pop_front()?;
        self.waiting_bytes -= message.bytes();
        if self.messages.is_empty() {
            self.messages = VecDeque::new();
        }
        if was_full && !self.is_full() {
            woken.worker = self.worker.take();
        }
        Some(message)
    }

    /// Nothing more will come from the server.
    pub(super) fn is_closed(&self) -> bool {
        self.is_over || self.closed.is_some()
    }
}

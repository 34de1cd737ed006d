//! Commands of the inspector for a proxied connection: send data as if it came from one side, close both sides, or
//! decide about held messages. Other threads queue the commands. The connection's task takes them at points where
//! RFC 6455 allows another frame.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Waker;

use parking_lot::Mutex;
use wingbeat_websocket::{CloseCode, CloseFrame, MessageKind};

use crate::record::Side;
use crate::recorder::{Decision, Held, Remote, RemoteError};
use crate::writer::new_writer;

/// The maximum total size of waiting commands, in bytes.
const MAX_WAITING_BYTES: usize = 16 << 20;

/// The commands for one connection. Clones share them.
#[derive(Clone, Default)]
pub(super) struct ProxyCommands(Arc<Mutex<ProxyCommandQueue>>);

#[derive(Default)]
struct ProxyCommandQueue {
    /// The waiting commands, by the side that they pretend to come from: first the client, then the server.
    waiting: [VecDeque<InjectedBytes>; 2],
    waiting_bytes: usize,
    /// The messages that the fault rule `hold` keeps for the user's decision: first the client's, then the server's.
    held: [Vec<Held>; 2],
    decisions: [Vec<(u64, Decision)>; 2],
    /// Whether each side has sent a Close. It must send nothing after that (RFC 6455 §5.5.1).
    has_closed: [bool; 2],
    /// Whether the inspector or a fault rule has asked to close the connections to the client and to the server.
    is_closing: bool,
    /// Whether the connection has ended.
    is_gone: bool,
    waker: Option<Waker>,
}

/// Bytes to insert.
pub(super) enum InjectedBytes {
    /// A message. It must not be inserted between the fragments of another one (RFC 6455 §5.4).
    Message(Vec<u8>),
    /// Raw bytes, which can be inserted between any two frames.
    Raw(Vec<u8>),
    /// A Close frame. Nothing is forwarded after it.
    Close(Vec<u8>),
}

impl InjectedBytes {
    const fn bytes(&self) -> &Vec<u8> {
        match self {
            Self::Message(bytes) | Self::Raw(bytes) | Self::Close(bytes) => bytes,
        }
    }
}

impl ProxyCommands {
    /// Registers `waker` to be woken when there is a new command. Returns whether the inspector or a fault rule has
    /// asked to close both connections.
    pub(super) fn listen(&self, waker: &Waker) -> bool {
        let mut queue = self.0.lock();
        if !queue.waker.as_ref().is_some_and(|known| known.will_wake(waker)) {
            queue.waker = Some(waker.clone());
        }
        queue.is_closing
    }

    /// Whether a command waits to be sent as if it came from `from`.
    pub(super) fn has_waiting(&self, from: Side) -> bool {
        !self.0.lock().waiting[from as usize].is_empty()
    }

    /// Takes the next command that is to be sent as if it came from `from`. A message keeps waiting while
    /// `is_within_message`, that is, between the fragments of another message.
    pub(super) fn take(&self, from: Side, is_within_message: bool) -> Option<InjectedBytes> {
        let queue = &mut *self.0.lock();
        let has_closed = queue.has_closed[from as usize];
        let waiting = &mut queue.waiting[from as usize];
        loop {
            match waiting.front()? {
                // This side has already sent a Close, which no message may follow. Drop the queued message or second
                // Close.
                InjectedBytes::Message(_) | InjectedBytes::Close(_) if has_closed => {
                    queue.waiting_bytes -= waiting.pop_front()?.bytes().len();
                }
                InjectedBytes::Message(_) if is_within_message => return None,
                InjectedBytes::Message(_) | InjectedBytes::Raw(_) | InjectedBytes::Close(_) => break,
            }
        }
        let command = waiting.pop_front()?;
        queue.waiting_bytes -= command.bytes().len();
        Some(command)
    }

    /// Records that `from` has sent a Close.
    pub(super) fn handle_close(&self, from: Side) {
        self.0.lock().has_closed[from as usize] = true;
    }

    /// Sets the held messages of `from`.
    pub(super) fn set_held(&self, from: Side, held: Vec<Held>) {
        self.0.lock().held[from as usize] = held;
    }

    /// Takes the decisions about messages of `from`.
    pub(super) fn take_decisions(&self, from: Side) -> Vec<(u64, Decision)> {
        std::mem::take(&mut self.0.lock().decisions[from as usize])
    }

    /// Records that the connection has ended.
    pub(super) fn handle_end(&self) {
        *self.0.lock() = ProxyCommandQueue { is_gone: true, ..ProxyCommandQueue::default() };
    }

    fn push(&self, from: Side, command: InjectedBytes) -> Result<(), RemoteError> {
        let mut queue = self.0.lock();
        let is_after_close = matches!(command, InjectedBytes::Message(_)) && queue.has_closed[from as usize];
        if queue.is_gone || is_after_close {
            return Err(RemoteError::Closed);
        }
        let waiting_bytes = queue.waiting_bytes + command.bytes().len();
        if waiting_bytes > MAX_WAITING_BYTES {
            return Err(RemoteError::Unable("the output buffer of 16 MiB is full: the other end does not read"));
        }
        queue.is_closing |= matches!(command, InjectedBytes::Close(_));
        queue.waiting_bytes = waiting_bytes;
        queue.waiting[from as usize].push_back(command);
        queue.wake();
        Ok(())
    }
}

impl ProxyCommandQueue {
    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

impl Remote for ProxyCommands {
    /// Sends an uncompressed message, which is always allowed (RFC 7692 §6).
    fn send(&self, from: Side, kind: MessageKind, payload: &[u8]) -> Result<(), RemoteError> {
        let mut wire = Vec::new();
        new_writer(from)
            .send_with(kind, &mut wire, |output| output.extend_from_slice(payload))
            .map_err(|error| RemoteError::Invalid(error.to_string()))?;
        self.push(from, InjectedBytes::Message(wire))
    }

    fn send_raw(&self, from: Side, bytes: &[u8]) -> Result<(), RemoteError> {
        self.push(from, InjectedBytes::Raw(bytes.to_vec()))
    }

    fn close(&self, code: CloseCode, reason: &str) -> Result<(), RemoteError> {
        for from in [Side::Client, Side::Server] {
            let mut wire = Vec::new();
            new_writer(from).close(Some(CloseFrame::new(code, reason)), &mut wire);
            self.push(from, InjectedBytes::Close(wire))?;
        }
        Ok(())
    }

    fn held(&self) -> Vec<Held> {
        self.0.lock().held.concat()
    }

    fn decide(&self, held: u64, decision: Decision) -> Result<(), RemoteError> {
        let queue = &mut *self.0.lock();
        let place = |waiting: &Vec<Held>| waiting.iter().position(|known| known.id == held);
        let found = queue.held.iter().enumerate().find_map(|(from, waiting)| Some((from, place(waiting)?)));
        let (from, at) = found.ok_or(RemoteError::Unable("no message of this number is held"))?;
        queue.held[from].remove(at);
        queue.decisions[from].push((held, decision));
        queue.wake();
        Ok(())
    }
}

//! The queue between the handler of a connection and the task of its [`WebSocket`](crate::WebSocket).

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Waker;

use parking_lot::{Mutex, MutexGuard};
use wingbeat_websocket::{Fragment, OwnedMessage};

use crate::budget::Claim;
use crate::closed::{Cause, Closed};
use crate::connection::life::PauseReason;
use crate::context::Context;

/// How many received messages may wait for the task of a `WebSocket`. The docs of `WebSocket::waiting_messages` and
/// `docs/guide/handlers.md` repeat this number.
const MAX_WAITING: usize = 16;

/// Once the large messages in the queue have this many bytes in total, the server stops reading until the task has
/// emptied the queue.
const MAX_WAITING_BYTES: usize = 4 << 20;

/// What [`WebSocket::recv_any`](crate::WebSocket::recv_any) returns: by default, only messages.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Incoming {
    /// A complete message.
    Message(OwnedMessage),
    /// A part of a message, instead of complete messages; see
    /// [`SocketOptions::has_fragments`](crate::SocketOptions::has_fragments).
    Fragment(Fragment<'static>),
    /// A text that was not checked to be UTF-8; see [`SocketOptions::checks_text`](crate::SocketOptions::checks_text).
    UncheckedText(Vec<u8>),
    /// A Ping, which the server has already answered; see
    /// [`SocketOptions::has_control_frames`](crate::SocketOptions::has_control_frames).
    Ping(Vec<u8>),
    /// A Pong.
    Pong(Vec<u8>),
}

impl Incoming {
    pub(crate) fn payload_bytes(&self) -> usize {
        match self {
            Self::Message(message) => message.as_message().as_bytes().len(),
            Self::Fragment(fragment) => fragment.bytes().len(),
            Self::UncheckedText(bytes) | Self::Ping(bytes) | Self::Pong(bytes) => bytes.len(),
        }
    }
}

/// Whether more messages will enter the queue, and what the handler needs to learn from the task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Supply {
    #[default]
    Flowing,
    /// The handler waits until the queue is empty, to resume reading or to free memory in the input budget.
    AwaitsEmpty,
    /// The peer's Close or FIN is next. The handler holds it back as long as the task takes messages.
    HoldsEnd,
    /// The task has reached the peer's end, and waits until the server has answered it.
    ReachedEnd,
    /// No more messages enter the queue: the input has ended, or the task wants no more.
    Ended,
}

#[derive(Debug, Default)]
pub(crate) struct LoopQueue {
    pub(crate) messages: VecDeque<Incoming>,
    pub(crate) supply: Supply,
    /// How the connection has ended, until the task fetches that.
    pub(crate) closed: Option<Closed>,
    /// The size of the message that the task has taken at its last attempt.
    pub(crate) taken_bytes: usize,
    waker: Option<Waker>,
}

impl LoopQueue {
    /// Call this after the task has tried to take a message. Returns whether the handler must look at the queue.
    pub(crate) fn note_attempt(&mut self, has_taken: bool) -> bool {
        self.supply = match self.supply {
            Supply::AwaitsEmpty if self.messages.is_empty() => Supply::Flowing,
            Supply::HoldsEnd if has_taken => Supply::HoldsEnd,
            Supply::HoldsEnd => Supply::ReachedEnd,
            _ => return false,
        };
        true
    }

    pub(crate) fn wait(&mut self, waker: &Waker) {
        self.waker = Some(waker.clone());
    }

    /// Wakes the task if it waits. The lock is released first, because a waker may run or drop the task.
    fn wake(mut queue: MutexGuard<'_, Self>) {
        let waker = queue.waker.take();
        drop(queue);
        waker.into_iter().for_each(Waker::wake);
    }
}

/// The info that makes the handler look at the queue.
pub(crate) struct CheckQueue;

/// The handler's end of the queue.
#[derive(Default)]
pub(crate) struct Feeder {
    pub(crate) queue: Arc<Mutex<LoopQueue>>,
    /// Counts in the input budget the large messages that were queued since the queue was last empty.
    claim: Option<Box<Claim>>,
}

impl Feeder {
    pub(crate) fn hand_over(&mut self, incoming: Incoming, cx: &mut Context<'_>) {
        let bytes = incoming.payload_bytes();
        let mut queue = self.queue.lock();
        if queue.supply == Supply::Ended {
            return;
        }
        queue.messages.push_back(incoming);
        if bytes > Claim::UNCOUNTED_BYTES {
            let claim = self.claim.get_or_insert_with(|| Box::new(cx.claim_input()));
            claim.set(claim.bytes() + bytes);
        }
        let is_full = self.regulate(&mut queue);
        LoopQueue::wake(queue);
        if is_full {
            cx.settle();
            cx.connection().life.pause(PauseReason::LoopFull);
        }
    }

    /// Brings the connection and the queue into line, after a change of either.
    pub(crate) fn check_queue(&mut self, cx: &mut Context<'_>) {
        let mut connection = cx.connection();
        let mut queue = self.queue.lock();
        if queue.messages.is_empty() || queue.supply == Supply::Ended {
            self.claim = None;
        }
        if matches!(queue.supply, Supply::ReachedEnd | Supply::Ended) {
            connection.change_life(|life| life.finish_loop());
        } else if connection.life.held_end().is_some() {
            connection.change_life(|life| life.note_queued(queue.messages.len()));
            queue.supply = Supply::HoldsEnd;
            LoopQueue::wake(queue);
        } else if connection.life.has_dropped_input(connection.turn.deadlines.now) {
            queue.supply = Supply::Ended;
            LoopQueue::wake(queue);
        } else if !self.regulate(&mut queue) {
            connection.change_life(|life| life.resume(PauseReason::LoopFull));
        }
    }

    /// Asks the task to report an empty queue, if the handler needs that. Returns whether the queue is full.
    fn regulate(&self, queue: &mut LoopQueue) -> bool {
        let large_bytes = self.claim.as_deref().map_or(0, Claim::bytes);
        let is_full = queue.messages.len() >= MAX_WAITING || large_bytes >= MAX_WAITING_BYTES;
        if is_full || self.claim.is_some() {
            queue.supply = Supply::AwaitsEmpty;
        }
        is_full
    }

    pub(crate) fn end(&mut self, closed: Closed) {
        let mut queue = self.queue.lock();
        queue.supply = Supply::Ended;
        queue.closed.get_or_insert(closed);
        LoopQueue::wake(queue);
    }
}

/// A worker that fails drops its handlers without a last callback.
impl Drop for Feeder {
    fn drop(&mut self) {
        self.end(Closed::unanswered(Cause::Lost, None));
    }
}

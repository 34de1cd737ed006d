//! The queue between the handler of a connection and the task of its [`WebSocket`](crate::WebSocket).
//!
//! Both share a [`LoopQueue`] behind a lock. The handler fills it through its [`Feeder`], which also pauses reading while
//! the queue is full. [`Supply`] says when the task must call the handler back. `mod.rs` has a diagram.
//!
//! The *loop* is that task. The server *holds* input back until the loop finds its queue empty: the peer's Close or FIN,
//! what has arrived after a drain, or a large message while the input budget is short.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Waker;

use parking_lot::{Mutex, MutexGuard};
use wingbeat_websocket::{Fragment, OwnedMessage};

use crate::budget::{InputBudget, InputCharge};
use crate::closed::{Cause, Closed};
use crate::connection::deadlines::{PackedTick, Tick};
use crate::connection::life::{CloseStyle, LoopProgress, PauseReason};
use crate::context::Context;
use crate::handle::ConnectionHandle;
use crate::recv_loop::fair_share::OverdraftId;
use crate::recv_loop::task::{CallbackState, SocketUse};

/// How many received messages may wait for the task of a `WebSocket`. The docs of `WebSocket::waiting_messages` and
/// `docs/guide/handlers.md` repeat this number.
const MAX_WAITING: usize = 16;

/// Once the large messages in the queue have this many bytes in total, the server stops reading until the task has
/// emptied the queue. While the input budget is short, one large message fills the queue.
const MAX_WAITING_BYTES: usize = 4 << 20;

/// How many Pings and Pongs may wait for an `AxumSocket`. Its docs repeat this number.
const MAX_CONTROL_FRAMES: u8 = 128;

/// An item returned by [`WebSocket::recv_any`](crate::WebSocket::recv_any). With default options, it's always a
/// message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Incoming {
    /// A complete message.
    Message(OwnedMessage),
    /// A part of a message, instead of complete messages. See
    /// [`SocketOptions::with_fragments`](crate::SocketOptions::with_fragments).
    Fragment(Fragment<'static>),
    /// Text that hasn't been validated as UTF-8. See
    /// [`SocketOptions::with_checked_text`](crate::SocketOptions::with_checked_text).
    UncheckedText(Vec<u8>),
    /// A Ping, which the server has already answered. See
    /// [`SocketOptions::has_control_frames`](crate::SocketOptions::has_control_frames).
    Ping(Vec<u8>),
    /// A Pong.
    Pong(Vec<u8>),
}

impl Incoming {
    fn is_control(&self) -> bool {
        matches!(self, Self::Ping(_) | Self::Pong(_))
    }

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
    /// More messages may come, and the handler waits for nothing.
    #[default]
    Flowing,
    /// The handler waits until the queue is empty, to resume reading or to free memory in the input budget.
    AwaitsEmpty,
    /// The server holds input back. The handler must learn of each attempt to take a message.
    Held,
    /// The task has found the queue empty, and waits for the input that is held.
    Asked,
    /// No more messages enter the queue: the input has ended, or the task wants no more.
    Ended,
}

/// When the task has last taken a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum LastTake {
    #[default]
    Never,
    /// Before `LoopQueue::waiting_since`.
    Earlier,
    /// Since the handler has last looked. The task does not read the clock for each message.
    Recent,
}

#[derive(Debug, Default)]
pub(crate) struct LoopQueue {
    pub(crate) messages: VecDeque<Incoming>,
    pub(crate) supply: Supply,
    /// How the connection has ended, until the task fetches that.
    pub(crate) closed: Option<Closed>,
    /// The size of the message that the task has taken at its last attempt.
    pub(crate) taken_bytes: u32,
    last_take: LastTake,
    /// Since when messages wait without the task taking one.
    waiting_since: PackedTick,
    waker: Option<Waker>,
    /// The number of Pings and Pongs in `messages`, if they have a limit of their own and so never pause reading.
    control_frames: Option<u8>,
    /// The last overdraft in which a task has sent to this connection; see `fair_share.rs`.
    pub(crate) overdraft: Option<OverdraftId>,
    /// The connection, once it is open. This field and the next two belong to `task.rs`.
    pub(crate) handle: Option<ConnectionHandle>,
    pub(crate) callback: CallbackState,
    pub(crate) socket_use: SocketUse,
}

impl LoopQueue {
    /// Queues the newest Pings and Pongs from now on, whatever the options say.
    #[cfg(feature = "axum-ws")]
    pub(crate) fn keep_control_frames(&mut self) {
        self.control_frames = Some(0);
    }

    /// Only an `AxumSocket` keeps control frames.
    pub(crate) fn close_style(&self) -> CloseStyle {
        if self.control_frames.is_some() { CloseStyle::Axum } else { CloseStyle::Own }
    }

    #[inline]
    pub(crate) fn pop(&mut self) -> Option<Incoming> {
        if let Some(count) = &mut self.control_frames
            && *count > 0
            && self.messages.front().is_some_and(Incoming::is_control)
        {
            *count -= 1;
        }
        self.messages.pop_front()
    }

    #[inline]
    fn push(&mut self, incoming: Incoming) {
        // Allocate for one message instead of the default four. Most loops never have two waiting, and an idle
        // connection keeps this memory.
        if self.messages.capacity() == 0 {
            self.messages.reserve_exact(1);
        }
        self.messages.push_back(incoming);
    }

    pub(crate) fn clear(&mut self) {
        self.messages = VecDeque::new();
        self.control_frames = None;
    }

    /// The number of queued messages that count towards [`MAX_WAITING`].
    fn waiting(&self) -> usize {
        self.messages.len() - usize::from(self.control_frames.unwrap_or(0))
    }

    /// Call this after the task has tried to take a message. Returns whether the handler must look at the queue.
    pub(crate) fn note_attempt(&mut self, has_taken: bool) -> bool {
        if has_taken {
            self.last_take = LastTake::Recent;
        }
        match self.supply {
            Supply::AwaitsEmpty if self.waiting() == 0 => {
                self.supply = Supply::Flowing;
                true
            }
            Supply::Held => {
                if !has_taken {
                    self.supply = Supply::Asked;
                }
                true
            }
            _ => false,
        }
    }

    /// Updates `waiting_since`.
    #[inline]
    fn note_time(&mut self, now: Tick) {
        if self.last_take == LastTake::Recent {
            self.last_take = LastTake::Earlier;
            self.waiting_since = PackedTick::new(now);
        } else if self.waiting() == 0 {
            self.waiting_since = PackedTick::new(now);
        }
    }

    fn progress(&mut self, now: Tick) -> LoopProgress {
        self.note_time(now);
        LoopProgress {
            queued: self.messages.iter().filter(|incoming| !incoming.is_control()).count(),
            has_taken: self.last_take != LastTake::Never,
            waiting_since: self.waiting_since.get(),
        }
    }

    pub(crate) fn wait(&mut self, waker: &Waker) {
        self.waker = Some(waker.clone());
    }

    /// Wakes the task if it waits. The lock is released first, because a waker may run or drop the task.
    fn wake(mut queue: MutexGuard<'_, Self>) {
        let waker = queue.waker.take();
        drop(queue);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// The info that makes the handler look at the queue.
pub(crate) struct CheckQueue;

/// The handler's end of the queue.
#[derive(Default)]
pub(crate) struct Feeder {
    pub(crate) queue: Arc<Mutex<LoopQueue>>,
    /// Counts in the input budget the large messages that were queued since the queue was last empty.
    charge: Option<Box<InputCharge>>,
}

impl Feeder {
    /// Queues `incoming` and wakes the task. Pauses reading if the queue is then full.
    pub(crate) fn hand_over(&mut self, incoming: Incoming, cx: &mut Context<'_>) {
        let bytes = incoming.payload_bytes();
        let mut queue = self.queue.lock();
        if queue.supply == Supply::Ended {
            return;
        }
        queue.note_time(cx.turn.state.deadlines.now);
        queue.push(incoming);
        if bytes > InputCharge::UNCOUNTED_BYTES {
            let charge = self.charge.get_or_insert_with(|| Box::new(cx.charge_input()));
            charge.set(charge.bytes() + bytes);
        }
        let is_full = self.update_supply(&mut queue, &cx.turn.state.input_budget);
        LoopQueue::wake(queue);
        if is_full {
            // Move what the handler has sent to the output, and execute its commands, before reading is paused.
            cx.settle();
            let mut connection = cx.connection();
            connection.life.pause(PauseReason::LoopFull);
            // After the application's Close, this pause has a time limit.
            connection.schedule_timers();
        }
    }

    /// Hands over a Ping or a Pong, if the task wants them.
    pub(crate) fn hand_over_control(&mut self, kind: fn(Vec<u8>) -> Incoming, payload: &[u8], cx: &mut Context<'_>) {
        let mut queue = self.queue.lock();
        let Some(count) = queue.control_frames else {
            drop(queue);
            if cx.connection_ref().options.has_control_frames {
                self.hand_over(kind(payload.to_owned()), cx);
            }
            return;
        };
        if queue.supply == Supply::Ended {
            return;
        }
        if count < MAX_CONTROL_FRAMES {
            queue.control_frames = Some(count + 1);
        } else if let Some(oldest) = queue.messages.iter().position(Incoming::is_control) {
            queue.messages.remove(oldest);
        }
        queue.push(kind(payload.to_owned()));
        LoopQueue::wake(queue);
    }

    /// Compares the connection with the queue after a change of either: resumes reading, or tells each side how far the
    /// other has come with the input that is held.
    pub(crate) fn check_queue(&mut self, cx: &mut Context<'_>) {
        let mut connection = cx.connection();
        let mut queue = self.queue.lock();
        if queue.waiting() == 0 || queue.supply == Supply::Ended {
            self.charge = None;
        }
        if queue.supply == Supply::Ended {
            return connection.change_life(|life| life.finish_loop());
        }

        let now = connection.turn.deadlines.now;
        let has_asked = queue.supply == Supply::Asked;
        if has_asked {
            connection.is_asked_for = true;
            connection.change_life(|life| life.handle_empty_queue());
        } else if connection.life.held_end().is_some() || connection.life.is_spared() {
            let progress = queue.progress(now);
            connection.change_life(|life| life.handle_loop_progress(progress));
        }

        if connection.life.waits_for_empty_queue() {
            queue.supply = Supply::Held;
            LoopQueue::wake(queue);
        } else if connection.life.has_dropped_input(now) {
            queue.supply = Supply::Ended;
            LoopQueue::wake(queue);
        } else {
            if !self.update_supply(&mut queue, &connection.turn.input_budget) {
                connection.change_life(|life| life.resume(PauseReason::LoopFull));
            }
            drop(queue);
        }
        if has_asked {
            // The arriving message must reserve its memory before the server reads more of it.
            cx.count_kept_input();
        }
    }

    /// Sets `Supply::AwaitsEmpty` if the handler must learn when the queue is empty: to resume reading, or to release
    /// its charge in the input budget. Returns whether the queue is full.
    #[inline]
    fn update_supply(&self, queue: &mut LoopQueue, budget: &InputBudget) -> bool {
        let has_enough_bytes = |charge: &InputCharge| charge.bytes() >= MAX_WAITING_BYTES || budget.is_short();
        let is_full = queue.waiting() >= MAX_WAITING || self.charge.as_deref().is_some_and(has_enough_bytes);
        queue.supply = if is_full || self.charge.is_some() { Supply::AwaitsEmpty } else { Supply::Flowing };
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_that_keeps_up_has_space_for_one_message() {
        let mut queue = LoopQueue::default();
        for _ in 0..3 {
            queue.push(Incoming::UncheckedText(Vec::new()));
            queue.pop();
        }
        assert_eq!(queue.messages.capacity(), 1);
    }
}

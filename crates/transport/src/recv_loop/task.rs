//! The task that runs the callback of a [`WebSocket`](crate::WebSocket), and the rule for when a shutdown waits for it.
//!
//! The "callback" is the application's async function with the loop. A shutdown waits for it, so that it can clean up,
//! unless it seems never to notice that its connection has ended. [`SocketUse`] records the evidence.

use std::cell::Cell;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use wingbeat_websocket::CloseCode;

use crate::recv_loop::direct_send::write_after;
use crate::recv_loop::queue::LoopQueue;
use crate::send_error::SendError;

/// How long after the end of its connection a loop that only sends may take to notice that end. Without this time, a
/// shutdown would cancel even a busy feed before its next send fails, and so skip its clean-up.
const TIME_TO_NOTICE: Duration = Duration::from_secs(1);

thread_local! {
    /// The queue of the callback that is being polled; null in any other task.
    static POLLED: Cell<*const Mutex<LoopQueue>> = const { Cell::new(std::ptr::null()) };
    /// Whether a send through a handle has told that callback of the end.
    static HAS_FAILED_SEND: Cell<bool> = const { Cell::new(false) };
}

/// What the application does with its socket, as far as a shutdown cares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SocketUse {
    /// It holds the socket, has never tried to receive, and has not been told of the end.
    #[default]
    Unaware,
    /// It is still unaware, although the connection is over. It probably waits for an event that may never come.
    Dormant,
    /// The callback receives, or the application has seen the end, or has closed or dropped the socket.
    Aware,
    /// Another task than the callback receives, and has not seen the end.
    ReceivesElsewhere,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum CallbackState {
    #[default]
    Absent,
    Running,
    Panicked,
}

impl SocketUse {
    /// The use of a socket from which the current task tries to receive.
    #[inline]
    pub(crate) fn receiving(queue: &Mutex<LoopQueue>) -> Self {
        if std::ptr::eq(POLLED.get(), queue) { Self::Aware } else { Self::ReceivesElsewhere }
    }
}

impl LoopQueue {
    #[inline]
    pub(crate) fn note_use(&mut self, socket_use: SocketUse) {
        if self.socket_use != socket_use {
            self.recount(self.callback, socket_use);
        }
    }

    /// The application knows of the end without receiving: a send has failed, or it has closed the socket itself.
    pub(crate) fn note_known_end(&mut self) {
        if matches!(self.socket_use, SocketUse::Unaware | SocketUse::Dormant) {
            self.note_use(SocketUse::Aware);
        }
    }

    fn note_callback(&mut self, callback: CallbackState) {
        self.recount(callback, self.socket_use);
    }

    fn delays_shutdown(&self) -> bool {
        match self.socket_use {
            SocketUse::Unaware | SocketUse::Aware => self.callback == CallbackState::Running,
            SocketUse::Dormant => false,
            SocketUse::ReceivesElsewhere => true,
        }
    }

    /// Changes the state, and with it the worker's count of unfinished tasks.
    #[cold]
    fn recount(&mut self, callback: CallbackState, socket_use: SocketUse) {
        let was_counted = self.delays_shutdown();
        self.callback = callback;
        self.socket_use = socket_use;
        let Some(handle) = &self.handle else { return };
        match (was_counted, self.delays_shutdown()) {
            (false, true) => handle.inbox.tasks().note_begin(),
            (true, false) => handle.inbox.tasks().note_end(),
            _ => {}
        }
    }
}

/// Call this when the connection has ended. If the callback has not noticed that after `TIME_TO_NOTICE`, a shutdown no
/// longer waits for it.
pub(crate) fn watch_for_dormancy(queue: &Arc<Mutex<LoopQueue>>) {
    let is_unaware = |queue: &LoopQueue| queue.socket_use == SocketUse::Unaware && queue.delays_shutdown();
    if !is_unaware(&queue.lock()) {
        return;
    }
    let queue = Arc::downgrade(queue);
    tokio::spawn(async move {
        tokio::time::sleep(TIME_TO_NOTICE).await;
        let Some(queue) = queue.upgrade() else { return };
        let mut queue = queue.lock();
        if is_unaware(&queue) {
            queue.note_use(SocketUse::Dormant);
        }
    });
}

/// Call this with the error of a send that has not gone through the socket, and so cannot reach the queue.
pub(crate) fn note_send_error(error: &SendError) {
    if *error == SendError::Closed && !POLLED.get().is_null() {
        HAS_FAILED_SEND.set(true);
    }
}

/// Runs `callback` as the task of the connection that fills `queue`.
pub(crate) fn spawn_loop(callback: Pin<Box<dyn Future<Output = ()> + Send>>, queue: Arc<Mutex<LoopQueue>>) {
    queue.lock().note_callback(CallbackState::Running);
    tokio::spawn(LoopTask { callback, end: CallbackEnd(queue) });
}

/// The future of the task. Keep it this small: with one more word, tokio would allocate twice the memory for it.
struct LoopTask {
    callback: Pin<Box<dyn Future<Output = ()> + Send>>,
    end: CallbackEnd,
}

impl Future for LoopTask {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Self { callback, end: CallbackEnd(queue) } = self.get_mut();
        POLLED.set(Arc::as_ptr(queue));
        let _even_after_a_panic = PollEnd(queue);
        write_after(|| callback.as_mut().poll(cx))
    }
}

/// Runs when a poll of the callback ends, and records a failed send or a panic.
struct PollEnd<'q>(&'q Mutex<LoopQueue>);

impl Drop for PollEnd<'_> {
    fn drop(&mut self) {
        POLLED.set(std::ptr::null());
        if HAS_FAILED_SEND.take() {
            self.0.lock().note_known_end();
        }
        // The socket, or a half of it, may live on in another task.
        if std::thread::panicking() {
            let mut queue = self.0.lock();
            queue.note_callback(CallbackState::Panicked);
            if let Some(handle) = &queue.handle {
                handle.close_always(CloseCode::INTERNAL_ERROR, "");
            }
        }
    }
}

/// Records that the callback has ended, when its task is dropped.
struct CallbackEnd(Arc<Mutex<LoopQueue>>);

impl Drop for CallbackEnd {
    fn drop(&mut self) {
        let mut queue = self.0.lock();
        if queue.callback == CallbackState::Running {
            queue.note_callback(CallbackState::Absent);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WebSocket;

    #[test]
    fn a_loop_is_small() {
        assert!(size_of::<LoopTask>() <= 24, "{} bytes", size_of::<LoopTask>());
        assert!(size_of::<LoopQueue>() <= 128, "{} bytes", size_of::<LoopQueue>());
        assert!(size_of::<WebSocket>() <= 80, "{} bytes", size_of::<WebSocket>());
    }
}

//! Counts the client's messages on their way from a POST to the handler. The status of a POST must report whether its
//! messages were handled, but a message that is written to the connection cannot be taken back. So the handler checks
//! the [`Intake`] before each message, and skips the messages that a POST has reported as dropped.

use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

/// Counts the client's messages that a POST has written to the session's connection, and that the connection's handler
/// has not finished yet. Only one POST at a time uses these counts.
#[derive(Default)]
pub(super) struct Intake(Mutex<IntakeState>);

#[derive(Default)]
struct IntakeState {
    /// The number of messages that the handler must skip, because the response to their POST (status 408) has reported
    /// them as dropped. They are the oldest messages in the connection.
    given_up: u32,
    /// The number of messages that a POST still waits for, including the one that is being handled. In the connection,
    /// they follow those counted in `given_up`.
    pending: u32,
    is_handling: bool,
    /// Whether the session accepts no further messages.
    has_ended: bool,
    /// Whether the session has ended because the node had no memory for its first joins.
    is_sent_away: bool,
    /// Wakes the POST that waits for its messages to be accepted.
    waker: Option<Waker>,
}

/// The methods that a POST calls.
impl Intake {
    pub(super) fn has_ended(&self) -> bool {
        self.0.lock().has_ended
    }

    pub(super) fn is_sent_away(&self) -> bool {
        self.0.lock().is_sent_away
    }

    /// Calls `send`, which writes one message to the connection, and counts that message as pending unless `send`
    /// fails.
    pub(super) fn add<E>(&self, send: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        // Count the message first, because the worker may handle it before `send` returns.
        self.0.lock().pending += 1;
        let sent = send();
        if sent.is_err() {
            self.0.lock().pending -= 1;
        }
        sent
    }

    /// Waits until the connection's handler has handled all pending messages of the POST.
    pub(super) fn poll_accepted(&self, cx: &Context<'_>) -> Poll<()> {
        self.poll_until(|state| state.pending == 0, cx)
    }

    pub(super) fn poll_ended(&self, cx: &Context<'_>) -> Poll<()> {
        self.poll_until(|state| state.has_ended, cx)
    }

    fn poll_until(&self, condition: impl Fn(&IntakeState) -> bool, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.0.lock();
        if condition(&state) {
            return Poll::Ready(());
        }
        state.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Makes the session accept no further message. If the handler is handling a message on another thread, it still
    /// finishes that message.
    pub(super) fn close(&self) {
        self.change(|state| state.has_ended = true);
    }

    /// Cancels the messages that the handler has not begun to handle: the handler will skip them. Returns their number.
    pub(super) fn give_up(&self) -> usize {
        let mut state = self.0.lock();
        let waiting = if state.is_handling { state.pending - 1 } else { state.pending };
        state.pending -= waiting;
        state.given_up += waiting;
        state.waker = None;
        waiting as usize
    }
}

/// The methods that the session's handler calls.
impl Intake {
    /// Call this when the next message reaches the handler. After `true`, handle the message and call
    /// [`end_message`](Self::end_message). After `false`, skip the message.
    pub(super) fn begin_message(&self) -> bool {
        let mut state = self.0.lock();
        if state.given_up > 0 {
            state.given_up -= 1;
            return false;
        }
        state.is_handling = !state.has_ended;
        state.is_handling
    }

    /// Call this after a message was handled. If the message was not accepted, the session accepts no later message.
    pub(super) fn end_message(&self, is_accepted: bool) {
        self.change(|state| {
            state.is_handling = false;
            if is_accepted {
                state.pending -= 1;
            } else {
                state.has_ended = true;
            }
        });
    }

    pub(super) fn handle_sent_away(&self) {
        self.0.lock().is_sent_away = true;
    }

    /// Call this when the connection is closing. The session accepts no further message, but the client may still poll
    /// its last messages.
    pub(super) fn handle_end(&self) {
        self.change(|state| {
            state.has_ended = true;
            state.is_handling = false;
        });
    }

    /// Changes the state, and wakes the waiting POST if its messages are handled or the session has ended.
    fn change(&self, change: impl FnOnce(&mut IntakeState)) {
        let mut state = self.0.lock();
        change(&mut state);
        let is_settled = state.pending == 0 || state.has_ended;
        let waker = if is_settled { state.waker.take() } else { None };
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

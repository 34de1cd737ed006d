//! Counts the client's messages on their way from a POST to the handler. The status of a POST must say what became of
//! them, but a message cannot be taken out of the connection again. So the handler asks here before each one, and skips
//! those that were given up.

use std::task::{Context, Poll, Waker};

use parking_lot::{Mutex, MutexGuard};

/// The messages of one session that its handler has not accepted yet. Only one POST at a time uses this.
#[derive(Default)]
pub(super) struct Intake(Mutex<State>);

#[derive(Default)]
struct State {
    /// The oldest messages in the connection, whose POSTs were answered with 408.
    given_up: u32,
    /// The messages behind these, including the one that is being handled.
    pending: u32,
    is_handling: bool,
    /// No further message is accepted.
    has_ended: bool,
    /// The POST that waits.
    waker: Option<Waker>,
}

/// For a POST.
impl Intake {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    pub(super) fn has_ended(&self) -> bool {
        self.state().has_ended
    }

    /// Counts the message that `send` writes to the connection.
    pub(super) fn add<E>(&self, send: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        // The worker may handle it before `send` returns.
        self.state().pending += 1;
        send().inspect_err(|_| self.state().pending -= 1)
    }

    /// Waits until the handler has accepted all messages.
    pub(super) fn poll_accepted(&self, cx: &Context<'_>) -> Poll<()> {
        self.poll_until(|state| state.pending == 0, cx)
    }

    pub(super) fn poll_ended(&self, cx: &Context<'_>) -> Poll<()> {
        self.poll_until(|state| state.has_ended, cx)
    }

    fn poll_until(&self, is_so: impl Fn(&State) -> bool, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.state();
        if is_so(&state) {
            return Poll::Ready(());
        }
        state.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// Accepts no further message. The handler may be in the middle of one on another thread, and finishes it.
    pub(super) fn close(&self) {
        self.change(|state| state.has_ended = true);
    }

    /// Gives up the messages that the handler has not begun with: it never gets them. Returns their number.
    pub(super) fn give_up(&self) -> usize {
        let mut state = self.state();
        let waiting = state.pending - u32::from(state.is_handling);
        state.pending -= waiting;
        state.given_up += waiting;
        state.waker = None;
        waiting as usize
    }
}

/// For the handler.
impl Intake {
    /// The next message has arrived. If this returns `true`, handle it and call [`end_message`](Self::end_message).
    pub(super) fn begin_message(&self) -> bool {
        let mut state = self.state();
        if state.given_up > 0 {
            state.given_up -= 1;
            return false;
        }
        state.is_handling = !state.has_ended;
        state.is_handling
    }

    /// The message was handled. If it was not accepted, no later one is.
    pub(super) fn end_message(&self, is_accepted: bool) {
        self.change(|state| {
            state.is_handling = false;
            state.pending -= u32::from(is_accepted);
            state.has_ended |= !is_accepted;
        });
    }

    /// The connection is closing. The client may still poll its last messages.
    pub(super) fn handle_end(&self) {
        self.change(|state| (state.has_ended, state.is_handling) = (true, false));
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state();
        change(&mut state);
        let is_settled = state.pending == 0 || state.has_ended;
        let waker = state.waker.take_if(|_| is_settled);
        drop(state);
        waker.into_iter().for_each(Waker::wake);
    }
}

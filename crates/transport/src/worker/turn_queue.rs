//! The queue of the current turn, for the commands that a worker's callbacks post to that same worker.
//!
//! The queue belongs to the thread, so it needs neither a lock nor a wake-up. The worker executes such a command at the
//! latest right after the callback, before the commands in its inbox.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use crate::worker::command::Command;
use crate::worker::inbox::Inbox;

thread_local! {
    /// Commands that were posted during the current turn of this thread's worker.
    static COMMANDS: RefCell<VecDeque<Command>> = const { RefCell::new(VecDeque::new()) };
    /// Whether `COMMANDS` is not empty. The worker checks this once or twice per message, and a flag is cheaper to read
    /// than the queue.
    static HAS_COMMANDS: Cell<bool> = const { Cell::new(false) };
    /// Identifies the inbox of the worker that is in a turn on this thread; 0 outside of a turn.
    static CURRENT_INBOX: Cell<usize> = const { Cell::new(0) };
}

/// While this guard exists, commands from this thread to its own worker bypass the inbox, and go to the queue of the
/// turn.
pub(crate) struct InTurn;

impl InTurn {
    pub(crate) fn enter(inbox: &Inbox) -> Self {
        CURRENT_INBOX.set(inbox.identity());
        Self
    }
}

impl Drop for InTurn {
    fn drop(&mut self) {
        CURRENT_INBOX.set(0);
    }
}

/// Whether the caller runs in a turn of the worker that owns `inbox`.
#[inline]
pub(super) fn is_in_turn_of(inbox: &Inbox) -> bool {
    CURRENT_INBOX.get() == inbox.identity()
}

/// Whether the queue of the current turn contains a command.
#[inline]
pub(crate) fn has_commands() -> bool {
    HAS_COMMANDS.get()
}

/// Removes the next command from the queue of the current turn.
#[inline]
pub(crate) fn take_command() -> Option<Command> {
    if !has_commands() {
        return None;
    }
    take_first()
}

/// Removes all commands from the queue of the current turn; `None` if it is empty.
pub(crate) fn take_commands() -> Option<VecDeque<Command>> {
    HAS_COMMANDS.replace(false).then(|| COMMANDS.take())
}

/// Puts back the commands that [`take_commands`] has removed. The queue must be empty.
pub(crate) fn put_back_commands(later: VecDeque<Command>) {
    debug_assert!(!has_commands(), "the commands in the queue would be lost");
    COMMANDS.set(later);
    HAS_COMMANDS.set(true);
}

#[cold]
fn take_first() -> Option<Command> {
    COMMANDS.with_borrow_mut(|commands| {
        debug_assert!(!commands.is_empty(), "`HAS_COMMANDS` is set without a command");
        let first = commands.pop_front();
        HAS_COMMANDS.set(!commands.is_empty());
        first
    })
}

/// Queues a command for the worker whose turn is running on this thread.
#[inline]
pub(super) fn post_to_own_worker(command: Command) {
    COMMANDS.with_borrow_mut(|commands| commands.push_back(command));
    HAS_COMMANDS.set(true);
}

//! The life of a WebSocket: its phases, and when and how it ends. This folder does no IO.
//!
//! ```text
//!        `close`, the server's Close frame,              the end of the stream,
//!        a protocol error, or a failed write             a failed read, or a timeout
//! Open ───────────────────────────────────────► Closing ─────────────────────────────► Ended
//!   └──────────────── the end of the stream, a failed read, or a timeout ────────────────┘
//! ```
//!
//! - `phase.rs` has every change of phase, and says what the application learns about the end.
//! - `deadlines.rs` records what the server does, and says what is due next in a phase.
//! - `call.rs` names what the application's current call waits for, and who reads the input.
//! - `link_checks.rs` says when to ask the kernel whether the link is lost.
//! - `unconfirmed.rs` says whether input that the application discards is a reason to wait.
//! - `tests.rs` has the table of phase, event and result.
//!
//! The caller reports each event with its time, and sleeps until [`Deadlines::next`].

mod call;
mod deadlines;
mod link_checks;
mod phase;
#[cfg(test)]
mod tests;
mod unconfirmed;

pub(super) use self::call::{Backlog, Goal, Reader};
pub(super) use self::deadlines::{Deadline, Deadlines, Due, InputUse};
pub(super) use self::phase::{CloseAnswer, Ending, OutputState, Phase, Timeout};

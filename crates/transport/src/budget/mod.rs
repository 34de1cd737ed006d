//! Keeps a server within its memory.
//!
//! `plan.rs` has the table that divides the memory. `input.rs`, `ledger.rs` and `arrival.rs` keep the input within its
//! part, and `queue.rs` the server's own queues. `output.rs` counts the output, which `worker/budget.rs` limits.
//! `backlog.rs` keeps the input that waits in an HTTP/2 stream.

mod arrival;
mod backlog;
mod input;
mod ledger;
pub(crate) mod output;
mod plan;
mod queue;

pub(crate) use self::arrival::{ArrivingMessage, MAX_WAIT, MessageProgress, MessageState};
pub(crate) use self::backlog::InputBacklog;
pub use self::input::InputCharge;
pub(crate) use self::input::{InputBudget, InputBudgets};
pub(crate) use self::plan::{CONNECTION_BYTES, HTTP_CONNECTION_BYTES, OutputBudget, TLS_BYTES};
pub use self::plan::{ClientCharge, Newcomer, ServerMemory};
pub use self::queue::{QueueAccount, QueueCharge};

#[cfg(test)]
mod tests;

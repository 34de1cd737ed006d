//! A worker: the connections of one thread, and what happens to them during a turn. A *turn* is one pass of the
//! worker's event loop.
//!
//! `turn.rs` has the worker's state. `messages.rs` delivers received messages to the handlers, and `callbacks.rs` calls
//! their other callbacks. Other threads reach a worker through `workers.rs`, which posts commands to its `inbox.rs`.

mod budget;
pub(crate) mod callbacks;
pub(crate) mod client_log;
pub(crate) mod command;
pub(crate) mod held_output;
pub(crate) mod http_count;
pub(crate) mod inbox;
mod input_budget;
pub(crate) mod messages;
pub(crate) mod own_task;
pub(crate) mod task_guard;
pub(crate) mod turn;
pub(crate) mod turn_queue;
pub(crate) mod watchdog;
pub(crate) mod workers;

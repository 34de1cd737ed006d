//! A worker: the connections of one thread, and what happens to them during a turn.

mod budget;
pub(crate) mod callbacks;
pub(crate) mod client_log;
pub(crate) mod held_output;
pub(crate) mod http_count;
pub(crate) mod inbox;
mod input_budget;
pub(crate) mod messages;
pub(crate) mod own_task;
pub(crate) mod task_guard;
pub(crate) mod turn;
pub(crate) mod watchdog;
pub(crate) mod workers;

//! The hooks for the other crates of Wingbeat. Applications must not use them: they may change in any release.
//!
//! This file has the types and functions, and `test_limits` has those for tests. The other files add hidden methods to
//! public types.

mod connection;
mod server;
mod test_limits;
mod workers;

pub use self::test_limits::{set_congested_bytes, set_deflate_budget, set_max_inbox_commands, set_read_buffer_bytes};
pub use crate::budget::{ClientCharge, InputCharge, Newcomer, QueueAccount, QueueCharge, ServerMemory};
pub use crate::clock::timeout;
pub use crate::mount::http_mount::{BodyError, HttpAnswer, HttpMount, RequestBody, ResponseBody};
pub use crate::mount::refusal::refuse_for_now;
pub use crate::observer::limits::{count_limit, note_limit};
pub use crate::observer::redaction::has_url_credentials;
pub use crate::options::drain::Drainer;
pub use crate::output::policy::{Shedding, WhenShed};
pub use crate::server::binding::with_ipv4_fallback;
#[cfg(feature = "testing")]
pub use crate::server::local::LocalWorker;
pub use crate::stream::memory::SharedMessage;
pub use crate::system::at_exit;
pub use crate::worker::client_log::ResponseSocketId;
pub use crate::worker::own_task::OwnTask;
pub use crate::worker::task_guard::TaskGuard;

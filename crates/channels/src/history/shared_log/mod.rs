//! A node's part in the shared log.

pub(super) mod broker;
pub(super) mod checkpoints;
pub(super) mod control;
mod cursor;
pub(super) mod entry;
#[cfg(feature = "testing")]
pub(super) mod fuzzing;
mod last_check;
pub(super) mod outbox;
pub(super) mod reader;
pub(super) mod runs;
pub(super) mod strays;
pub(super) mod unkept;
mod unread;
pub(super) mod upkeep;
pub(super) mod write_plan;

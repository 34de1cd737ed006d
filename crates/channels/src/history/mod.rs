//! The recent broadcasts of topics that have a history, so that a client gets what it missed.
//!
//! All topics with history share one log: a message has the same position everywhere, and each worker delivers the
//! messages of its topics in the order of the log.
//!
//! ```text
//! broadcast ─► Outbox ─► log of the cluster ─► Reader ─► Feed ─► Queue ─► Progress ─► members
//!     └───────────── without an adapter ─────────────────► │                 │
//!                                                        Memory ──────────► Replay ─► a client that is behind
//! ```
//!
//! A node has one [`Outbox`], [`Reader`] and [`Feed`]; each worker has a queue and a [`Progress`]. A client keeps the
//! position of the newest message that it received. When it joins again, it is a member at once, but the worker leaves
//! it out of logged messages until the replay has sent it all that the worker has delivered. So no message is lost,
//! duplicated or out of order, and the server needs no buffer for the client.
//!
//! The code in this folder makes all decisions, including when to retry and when to give up. It does no IO, and gets
//! the time as an argument, so that a simulation can run it with thousands of random schedules. `pubsub/log.rs`,
//! `pubsub/log_follower.rs` and `multiplexer/recovery.rs` connect it to workers, the adapter and clients.

mod authors;
mod batch;
mod cursor;
mod feed;
mod former;
mod marks;
mod memory;
mod options;
mod outage;
mod outbox;
mod position;
mod progress;
mod queue;
mod reader;
mod replay;
mod request;
#[cfg(test)]
mod simulation;
mod state;
mod unread;

pub(crate) use batch::Message;
pub(crate) use feed::{Feed, Moment, lock};
pub use options::History;
pub(crate) use options::limits;
pub(crate) use outage::{Call, Outage};
pub(crate) use outbox::{Outbox, SendStep};
pub(crate) use position::{Author, Place, Position};
pub(crate) use progress::{Excluded, Members, Progress};
pub(crate) use reader::{ReadStep, Reader};
pub(crate) use replay::{Answer, Client, Replay};
pub(crate) use request::{HistoryRequest, RecoveryState, gap};
pub(crate) use state::{HistoryId, Patterns};

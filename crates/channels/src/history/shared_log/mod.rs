//! A node's part in the *shared log*: the list of entries in the broker to which all nodes append, and which all read.
//! It carries the messages of histories, and the revocations. Begin with [`node`], which connects the other parts.
//!
//! | part                         | decides                                                                  |
//! |------------------------------|--------------------------------------------------------------------------|
//! | [`node`]                     | whether the node is ready, may write, and may stop                       |
//! | [`outbox`], [`write_plan`]   | which messages the node appends next, and when it retries or gives up    |
//! | [`reader`], [`cursor`]       | which entries the node reads next, and whether the log was replaced      |
//! | [`unread`]                   | whether the broker has lost an entry that it has confirmed               |
//! | [`upkeep`]                   | when the node asks for the log's size, and trims it                      |
//! | [`checkpoints`], [`runs`]    | when the node copies a history into the log, for nodes that start later  |
//! | [`last_check`]               | how a node that stops finds out what the log has lost                    |
//! | [`strays`], [`unkept`]       | what follows from messages that bypass the log, or that no history keeps |
//!
//! [`entry`] and [`control`] have the stored formats, and [`broker`] the types that adapters use. All that the node
//! reads goes into its [`Feed`](super::Feed), outside this folder. The feed knows where the log has each
//! [revocation](copies), so the node can write back those that the log has lost.

pub(super) mod broker;
pub(super) mod checkpoints;
pub(super) mod control;
pub(super) mod copies;
mod cursor;
pub(super) mod entry;
#[cfg(feature = "__fuzzing")]
pub(super) mod fuzzed_node;
mod last_check;
pub(super) mod node;
pub(super) mod outbox;
pub(super) mod reader;
pub(super) mod runs;
pub(super) mod strays;
pub(super) mod unkept;
mod unread;
pub(super) mod upkeep;
mod write_plan;

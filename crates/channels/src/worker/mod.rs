//! Carries messages from any thread to the clients of a worker. This folder decides the order in which clients get
//! broadcasts, messages of histories and changes of rooms.
//!
//! ```text
//! any thread                                                    │ the worker's thread
//! LocalDelivery, Recipient, … ─► WorkerEvent ─► post ─► inbox ──┼─► Deliveries::handle ─► fastlane ─► connections
//! ```
//!
//! Each worker has one [`Deliveries`], which owns the worker's members and their state. Code that runs on other
//! threads, or outside a callback, changes that state only by posting a [`WorkerEvent`](event::WorkerEvent). The file
//! [`post`] defines for each event whether it may overtake the inbox, and whether a full inbox refuses it.

mod channel_subscriptions;
mod deliveries;
mod dismissals;
mod event;
mod history_members;
mod local;
pub(crate) mod post;
mod recipient;
mod topic_count;
mod user_connections;

pub(crate) use channel_subscriptions::ChannelSubscriptions;
pub use channel_subscriptions::SubscribeError;
pub(crate) use deliveries::Deliveries;
pub(crate) use local::LocalDelivery;
pub use recipient::Recipient;
pub(crate) use recipient::fan_out_change;
pub use topic_count::TopicCount;
pub(crate) use topic_count::{add_up, count_members, count_topics};
pub(crate) use user_connections::list_connections;

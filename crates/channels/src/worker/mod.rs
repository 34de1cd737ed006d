//! The way of a broadcast to the workers of this node.

mod channel_subscriptions;
mod local;
mod logouts;
mod recipient;
mod topic_count;

pub(crate) use channel_subscriptions::ChannelSubscriptions;
pub use channel_subscriptions::SubscribeError;
pub(crate) use local::{Local, check_running};
pub(crate) use logouts::Dismissals;
pub use recipient::Recipient;
pub(crate) use recipient::{Joiners, deliver_change};
pub use topic_count::TopicCount;
pub(crate) use topic_count::{add_up, count_topics};

//! Keeps the members of topics on this node, and sends them broadcasts. This folder does not deal with other nodes,
//! histories, rooms or the order of messages. The folder `worker` handles those, and calls the code in this folder.
//!
//! ```text
//! Broadcast ─► Subscribers ─► the queue of each task
//!     └──────► Interests: which workers? … on each of them: fastlane ─► Registry ─► connections
//! ```
//!
//! Each worker has a [`Registry`] with its own members of a topic. Only the workers that have an [`Interest`] in a
//! topic get its broadcasts. The sender itself fills the queues of the [subscriptions](Subscription) of tasks.

mod broadcast;
mod broker_subscription;
pub(crate) mod fastlane;
mod frames;
mod intercept;
mod interests;
mod member;
mod position;
mod registry;
mod shared_push;
mod stale_lists;
mod subscription;
mod topic_members;
mod user_connections;
mod when_slow;

pub use broadcast::{Broadcast, SubscriberId};
pub(crate) use broadcast::{BroadcastContext, Stamp};
pub(crate) use broker_subscription::{BrokerSubscription, Confirmation, TopicBroker};
pub(crate) use fastlane::SocketCommand;
pub use intercept::{Delivery, Intercepted, View};
#[cfg(test)]
pub(crate) use interests::Interests;
pub(crate) use interests::{Interest, WorkerSet};
pub(crate) use member::{DeliveryLane, ListSize, Member, MemberId, SOCKET};
pub(crate) use position::{Author, LogPlace, Position};
#[cfg(test)]
pub(crate) use registry::tests::connection;
pub(crate) use registry::{DeliveryPath, Registry};
pub(crate) use shared_push::SharedPush;
pub(crate) use stale_lists::StaleLists;
pub use subscription::{Lagged, Subscription};
pub(crate) use subscription::{Subscribers, SubscriptionsGuard};
pub(crate) use topic_members::{MemberIndex, TopicMembers};
pub(crate) use user_connections::{ConnectionQuestion, UserConnection, UserConnections};
pub(crate) use when_slow::SlowPolicy;
pub use when_slow::{BroadcastKey, DROPPED, WhenSlow};

//! Delivery on one node: who is in a topic, and how a broadcast reaches them. This folder knows neither other nodes nor
//! histories.
//!
//! ```text
//! Local ─► Subscribers ─► the queue of each task
//!   └────► Interests ─► the inbox of each worker that has the topic ─► fastlane ─► Registry ─► connections
//! ```
//!
//! Each worker has a [`Registry`] with its own members of a topic. A broadcast is delivered by the workers that have an
//! [`Interest`] in its topic: through the inbox on other workers, and on the sending one right after the callback, but
//! behind its inbox. So broadcasts that are made one after the other arrive in this order everywhere, whichever threads
//! make them. The sender itself fills the queues of the [subscriptions](Subscription) of tasks.

mod broadcast;
mod broker_subscription;
pub(crate) mod fastlane;
mod frames;
mod intercept;
mod interests;
mod member;
mod position;
mod registry;
mod subscription;
mod when_slow;

pub use broadcast::{Broadcast, SubscriberId};
pub(crate) use broadcast::{BroadcastContext, InHistory};
pub(crate) use broker_subscription::{Broker, BrokerSubscription, Confirmation};
pub(crate) use fastlane::SocketCommand;
pub use intercept::{Delivery, Intercepted, View};
pub(crate) use interests::{Interest, Interests, WorkerSet, shrink};
pub(crate) use member::{Lane, Member, MemberId, SOCKET};
pub(crate) use position::{Author, Place, Position};
#[cfg(test)]
pub(crate) use registry::tests::connection;
pub(crate) use registry::{MemberIndex, Registry};
pub use subscription::{Lagged, Subscription};
pub(crate) use subscription::{Metadata, Subscribers};
pub(crate) use when_slow::SlowPolicy;
pub use when_slow::{BroadcastKey, DROPPED, KeyFn, WhenSlow};

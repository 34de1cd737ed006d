//! The other nodes: the interfaces that a broker implements, and the messages that nodes exchange through it.
//!
//! ```text
//! Cluster ─► Envelope ─► Adapter ─► broker ─► Adapter ─► Inbound ─► delivery
//!                                                           └─────► the handler of a Subsystem
//! ```
//!
//! An [`Adapter`] carries envelopes. A node never waits for its adapter, and does no work for other nodes if it has no
//! adapter. An adapter may also offer a [`SharedLog`] for histories, [`Leases`] for rooms, and a [`Bridge`] to Phoenix
//! nodes. Presence, surveys, rooms, online reports and the announcements of nodes have messages of their own, each as a
//! [`Subsystem`]. `docs/internals/cluster.md` compares their protocols, and lists what they share.

mod adapter;
mod announcer;
pub(crate) mod background;
mod bridge;
pub(crate) mod bundle;
mod catch_up;
mod delivered;
mod driver;
mod extension;
mod health;
mod hub;
mod inbound;
mod inbox;
mod leases;
mod nodes;
mod outage;
mod outbound;
pub(crate) mod recent;
mod shared_log;
mod subsystem;
mod survey;

pub use adapter::{Adapter, AdapterError, AdapterWrapper, BoxFuture, DEFAULT_MAX_ENVELOPE_BYTES};
pub use bridge::{Bridge, SharedChanges, SharedPresence, SharedPresences};
pub(crate) use bundle::BatchMessage;
pub(crate) use driver::{AppendError, ConfirmReceiver, Destination, LogEnding, SharedLogDriver};
pub use extension::Extension;
pub(crate) use health::Health;
pub use hub::{Hub, HubNode};
pub use inbound::{Inbound, InboundError};
pub use inbox::Inbox;
pub(crate) use inbox::InboxSender;
pub use leases::{Claim, Lease, LeaseKeeper, LeaseState, Leases};
pub(crate) use outbound::Cluster;
pub use shared_log::SharedLog;
pub(crate) use subsystem::Subsystem;
pub(crate) use survey::{MemberCount, Surveys, UserSurvey};

pub use crate::envelope::{Envelope, EnvelopeError, TooLarge};
pub use crate::history::{LogBounds, LogCapacity, LogEntry, LogLimits, NewEntry};

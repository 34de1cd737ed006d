//! The interface through which an endpoint runs the crate `wingbeat-rooms`, on which this crate does not depend.

use std::any::Any;
use std::sync::Arc;

use wingbeat_transport::workers::Workers;

use super::adapter::Adapter;
use super::inbox::Inbox;
use super::leases::LeaseKeeper;

/// Code that starts with the endpoint, and exchanges its own messages with other nodes.
pub trait Extension: Any + Send + Sync {
    /// Called before the adapter starts, if there is one. The extension must start `keeper`. `inbox` gets the envelopes
    /// of other nodes with the event [`EXTENSION_EVENT`](crate::hooks::EXTENSION_EVENT).
    fn connect(&self, adapter: &Arc<dyn Adapter>, keeper: Arc<LeaseKeeper>, inbox: Inbox);

    /// Called once the workers run. The extension must keep itself alive from then on. `has_threads` is `false` in the
    /// testing kit. The extension must then run all its work on the single worker, whose clock may be paused.
    fn start(self: Arc<Self>, workers: &Workers, has_threads: bool);
}

//! The interface through which an endpoint runs the crate `wingbeat-rooms`, on which this crate does not depend.

use std::any::Any;
use std::sync::Arc;

use wingbeat_transport::Workers;

use super::adapter::Adapter;
use crate::envelope::Envelope;

/// Code that starts with the endpoint, and exchanges its own messages with other nodes.
pub trait Extension: Any + Send + Sync {
    /// Called before the adapter starts, if there is one. Returns whether the adapter has what the extension needs.
    fn connect(&self, adapter: &Arc<dyn Adapter>) -> bool;

    /// Called once the workers run. The extension must keep itself alive from then on. `has_threads` is `false` in the
    /// testing kit. The extension must then run all its work on the single worker, whose clock may be paused.
    fn start(self: Arc<Self>, workers: &Workers, has_threads: bool);

    /// Whether the extension has reached the broker since the start.
    fn has_been_live(&self) -> bool;

    /// Whether the broker refuses the extension, or does not answer it.
    fn is_refused(&self) -> bool;

    /// Takes an envelope of another node with the event [`EXTENSION_EVENT`](crate::hooks::EXTENSION_EVENT). Must not block.
    fn receive(&self, envelope: Envelope);
}

//! The place of the crate `wingbeat-rooms` in an endpoint, which does not know this crate.

use std::any::Any;
use std::sync::Arc;

use wingbeat_phoenix::events;
use wingbeat_transport::Workers;

use super::PubSub;
use super::adapter::Adapter;
use super::envelope::Envelope;

/// The event of the extension's envelopes. Every release reserves it, so no application can broadcast it. A node
/// without an extension drops it or, in an earlier release, delivers it to a topic that nobody has joined.
pub const EXTENSION_EVENT: &str = events::JOIN;

/// Code that starts with the endpoint, and exchanges its own messages with other nodes.
pub trait Extension: Any + Send + Sync {
    /// Called before the adapter starts, if there is one. Returns whether the adapter has what the extension needs.
    fn connect(&self, adapter: &Arc<dyn Adapter>) -> bool;

    /// Called when the workers run. The extension must keep itself alive from then on.
    fn start(self: Arc<Self>, workers: &Workers);

    /// Whether the extension has reached the broker since the start.
    fn has_been_live(&self) -> bool;

    /// Whether the broker refuses the extension, or does not answer it.
    fn is_refused(&self) -> bool;

    /// Takes an envelope of another node with the event [`EXTENSION_EVENT`]. Must not block.
    fn receive(&self, envelope: Envelope);
}

impl PubSub {
    /// Keeps only a weak reference, because the extension has a handle to the endpoint. Called once, before the adapter
    /// starts. Returns what [`Extension::connect`] returns.
    pub(crate) fn set_extension(&self, extension: &Arc<dyn Extension>) -> bool {
        let is_usable = self.adapter.get().is_none_or(|adapter| extension.connect(adapter));
        self.local.extension.get_or_init(|| Arc::downgrade(extension));
        is_usable
    }

    pub(crate) fn has_extension_ended(&self) -> bool {
        self.local.extension.get().is_some_and(|extension| extension.strong_count() == 0)
    }

    pub(crate) fn extension(&self) -> Option<Arc<dyn Extension>> {
        self.local.extension.get()?.upgrade()
    }
}

//! The interface to Phoenix nodes, which are not part of the cluster. They get a copy of each broadcast that this node
//! makes, and every Wingbeat node receives their broadcasts and presences directly. No history keeps the broadcasts of
//! Phoenix nodes, because their packets have no id by which the nodes could agree to store each only once.
//!
//! All of this is only for the crate `wingbeat-redis`, and may change in any release.

use std::sync::Arc;

use wingbeat_phoenix::{PayloadRef, Topic};
use wingbeat_transport::hooks::ServerMemory;

use super::adapter::AdapterError;

/// The part of an adapter that talks to Phoenix nodes. The adapter passes it to `Inbound::set_bridge` when it starts.
pub trait Bridge: Send + Sync {
    /// Queues a broadcast of this node for the Phoenix nodes. Must not block. Returns `false`, and logs the reason, if
    /// the broadcast cannot be encoded for Phoenix.
    fn forward(&self, topic: &str, event: &str, payload: PayloadRef<'_>) -> Result<bool, AdapterError>;

    /// Starts to share presences with the Phoenix nodes, if the application wants that. Called once, when the endpoint
    /// starts. The endpoint drops the returned guard when the workers end, at which time the adapter can still send.
    fn share_presences(&self, presences: Box<dyn SharedPresences>) -> Option<Box<dyn Send>>;
}

/// A bridge's access to the presences of its endpoint. It does nothing once the endpoint is gone.
pub trait SharedPresences: Send {
    /// The memory of the server.
    fn memory(&self) -> ServerMemory;

    /// The changes of this node's own presences since the last call. Topics in which clients get no list are left out,
    /// because the Phoenix nodes would send these presences to their clients.
    fn take_own_changes(&mut self) -> SharedChanges;

    /// Applies presence changes from the Phoenix nodes. Their ids must be below 2⁴⁸. Returns the topic and the reason
    /// for each presence that is refused.
    fn apply_foreign(&mut self, changes: SharedChanges) -> Vec<(Topic, String)>;

    /// Call this when the node has the presences of the Phoenix nodes, or no longer waits for them. The node is not
    /// ready until the bridge has called this method, or has dropped this object.
    fn handle_greeted(&mut self);
}

/// A presence that this node sends to Phoenix nodes, or receives from them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedPresence {
    /// The topic.
    pub topic: Topic,
    /// The key.
    pub key: Arc<str>,
    /// Identifies the meta.
    pub phx_ref: String,
    /// The ref of the meta that this one replaces.
    pub phx_ref_prev: Option<String>,
    /// The meta without its refs, as JSON.
    pub json: String,
}

/// Presences that have joined and left. An update is a leave and a join. The side that has a presence gives it an id,
/// and never uses that id again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SharedChanges {
    /// New presences, with their ids.
    pub joins: Vec<(u64, SharedPresence)>,
    /// The ids of the presences that have left. Each has joined in an earlier `SharedChanges`.
    pub leaves: Vec<u64>,
}

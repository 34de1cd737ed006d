//! Rooms on several nodes. The broker decides which node owns a room (`claims`). Other nodes are guests
//! (`guest`): they send joins and calls to the owner, and receive its broadcasts.
//!
//! Two nodes talk in a session, which detects every lost message (`wire`). A session limits its unacknowledged bytes
//! (`window`), and shares that limit fairly between the rooms (`fair_queue`).

mod absent;
pub(crate) mod claims;
pub(crate) mod fair_queue;
pub(crate) mod guest;
mod kicks;
pub(crate) mod message;
mod session;
pub(crate) mod snapshots;
mod window;
pub(crate) mod wire;

use std::sync::Arc;

use absent::AbsentNodes;
use claims::RoomClaims;
use guest::Guest;
use parking_lot::Mutex;
use wingbeat_channels::hooks::{Inbox, LeaseKeeper, memory};
use wingbeat_channels::{Adapter, EndpointHandle};
use wire::Wire;

/// The parts with which a node shares rooms with others.
pub(crate) struct RoomCluster {
    pub(crate) claims: Arc<RoomClaims>,
    pub(crate) wire: Arc<Wire>,
    pub(crate) guest: Guest,
    pub(crate) absent: AbsentNodes,
    /// The envelopes of other nodes, until the task that handles them starts. An envelope that is dropped ends its
    /// session.
    pub(crate) inbox: Mutex<Option<Inbox>>,
}

impl RoomCluster {
    pub(crate) fn new(
        adapter: Arc<dyn Adapter>,
        keeper: Arc<LeaseKeeper>,
        inbox: Inbox,
        endpoint: EndpointHandle,
    ) -> Self {
        let claims = Arc::new(RoomClaims::new(keeper));
        let wire = Arc::new(Wire::new(adapter, memory(&endpoint).clone()));
        let guest = Guest::new(wire.clone(), endpoint);
        Self { claims, wire, guest, absent: AbsentNodes::default(), inbox: Mutex::new(Some(inbox)) }
    }
}

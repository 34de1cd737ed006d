//! Rooms on several nodes. The broker decides which node owns a room (`keeper`, `lease`). Other nodes are guests
//! (`guest`): they send joins and calls to the owner, and receive its broadcasts.
//!
//! Two nodes talk in a session, which detects every lost message (`wire`). A session limits its unacknowledged bytes
//! (`window`), and shares that limit fairly between the rooms (`fair_queue`).

mod absent;
pub(crate) mod fair_queue;
pub(crate) mod guest;
pub(crate) mod keeper;
mod kicks;
pub(crate) mod lease;
pub(crate) mod message;
mod session;
pub(crate) mod snapshots;
mod window;
pub(crate) mod wire;

use std::sync::Arc;

use absent::AbsentNodes;
use guest::Guest;
use keeper::LeaseKeeper;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use wingbeat_channels::pubsub::Envelope;
use wingbeat_channels::{Adapter, EndpointHandle, hooks};
use wire::Wire;

/// The limit for the memory of received envelopes that wait to be handled, in bytes. Further envelopes are dropped,
/// which ends their sessions.
const MAX_INBOX_BYTES: usize = 128 << 20;

/// The memory that an envelope takes beside its payload.
const ENVELOPE_BYTES: usize = 256;

/// An envelope, and its share of [`MAX_INBOX_BYTES`].
type QueuedEnvelope = (Envelope, OwnedSemaphorePermit);

/// The parts with which a node shares rooms with others.
pub(crate) struct RoomCluster {
    pub(crate) keeper: Arc<LeaseKeeper>,
    pub(crate) wire: Arc<Wire>,
    pub(crate) guest: Guest,
    pub(crate) absent: AbsentNodes,
    sender: mpsc::UnboundedSender<QueuedEnvelope>,
    inbox: Mutex<Option<mpsc::UnboundedReceiver<QueuedEnvelope>>>,
    inbox_bytes: Arc<Semaphore>,
}

impl RoomCluster {
    /// Returns `None` if the adapter does not support leases.
    pub(crate) fn new(adapter: &Arc<dyn Adapter>, endpoint: &EndpointHandle) -> Option<Self> {
        let keeper = Arc::new(LeaseKeeper::new(hooks::leases(endpoint)?));
        let wire = Arc::new(Wire::new(adapter.clone()));
        let guest = Guest::new(wire.clone(), endpoint.clone());
        let (sender, inbox) = mpsc::unbounded_channel();
        let (inbox, inbox_bytes) = (Mutex::new(Some(inbox)), Arc::new(Semaphore::new(MAX_INBOX_BYTES)));
        Some(Self { keeper, wire, guest, absent: AbsentNodes::default(), sender, inbox, inbox_bytes })
    }

    /// Queues an envelope from another node. Handling it here could deadlock: an adapter may call this function on the
    /// thread of the sender, which holds its own locks.
    pub(crate) fn receive(&self, envelope: Envelope) {
        let bytes = u32::try_from(envelope.payload().borrow().len() + ENVELOPE_BYTES).unwrap_or(u32::MAX);
        if let Ok(counted) = self.inbox_bytes.clone().try_acquire_many_owned(bytes) {
            let _ = self.sender.send((envelope, counted));
        }
    }

    /// The envelopes of other nodes, for the one task that handles them.
    pub(crate) fn take_inbox(&self) -> Option<mpsc::UnboundedReceiver<QueuedEnvelope>> {
        self.inbox.lock().take()
    }
}

//! Receives the envelopes that an adapter gets from other nodes. Broadcasts go to the members on this node, and the
//! messages of a [`Subsystem`] go to that subsystem's handler. Envelopes that this node has sent are dropped, because a
//! broker may return them.

use std::fmt;
use std::sync::{Arc, OnceLock, Weak};

use wingbeat_base::warn_throttled;
use wingbeat_phoenix::{Payload, Topic};
use wingbeat_transport::SendError;

use super::bridge::Bridge;
use super::bundle;
use super::delivered::DeliveredCalls;
use super::nodes::Nodes;
use super::subsystem::{Subsystem, SubsystemHandlers};
use crate::access::Removal;
use crate::delivery::Broadcast;
use crate::envelope::{Envelope, EnvelopeError};
use crate::worker::{LocalDelivery, post};

/// The handle that an adapter uses to deliver envelopes from other nodes. It's cheap to clone.
#[derive(Clone)]
pub struct Inbound {
    pub(crate) local: Arc<LocalDelivery>,
    pub(super) handlers: Arc<SubsystemHandlers>,
    pub(crate) nodes: Arc<Nodes>,
    pub(super) delivered: Arc<DeliveredCalls>,
    /// Weak, because the bridge holds the connection to the broker, which holds this `Inbound`.
    pub(crate) bridge: Weak<OnceLock<Box<dyn Bridge>>>,
    pub(super) node: Arc<str>,
    pub(super) max_bytes: usize,
}

/// The `origin` of an envelope that copies a message of the shared log for a node that does not read the log.
pub(super) const COPY_ORIGIN: &str = "\0";

/// The error returned when a broadcast from another node wasn't delivered to all members.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InboundError {
    /// The bytes aren't a valid envelope.
    #[error(transparent)]
    Envelope(#[from] EnvelopeError),
    /// A worker has stopped, or its inbox is full. Other workers may have delivered the broadcast.
    #[error("not every worker took a broadcast of another node: {0}")]
    Workers(#[from] SendError),
}

impl Inbound {
    /// Delivers an envelope to all members on this node, unless this node sent it.
    ///
    /// This method doesn't block. Members receive broadcasts in the order of the calls.
    ///
    /// # Errors
    /// Returns an error if the bytes aren't a valid envelope or a worker didn't accept it. The error is also logged, so
    /// an adapter can ignore it.
    pub fn deliver(&self, envelope: &[u8]) -> Result<(), InboundError> {
        self.deliver_all([envelope])
    }

    /// Like [`deliver`](Self::deliver), but delivers several envelopes. This is faster than separate calls, because it
    /// wakes each worker only once.
    ///
    /// # Errors
    /// Tries every envelope, and then returns the first error.
    pub fn deliver_all(&self, envelopes: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Result<(), InboundError> {
        let mut broadcasts = Vec::new();
        let mut delivered = Ok(());
        for envelope in envelopes {
            delivered = delivered.and(self.receive(envelope.as_ref(), &mut broadcasts).map_err(warn));
        }
        delivered.and(self.local.fan_out_all(broadcasts).map_err(warn))
    }

    /// Returns `true` if a worker is so far behind that it would currently reject a broadcast. An adapter can then
    /// pause briefly before it [delivers](Self::deliver) more.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.local.workers().is_some_and(|workers| post::check_inboxes(workers, usize::MAX) == Err(SendError::Busy))
    }

    /// Tells the node that the adapter has reconnected, so that the node fetches any logouts and kicks it missed.
    ///
    /// The node also polls [`Adapter::is_connected`](super::Adapter::is_connected), but polling alone can miss a short
    /// outage.
    pub fn handle_reconnected(&self) {
        self.nodes.handle_disconnected();
        self.nodes.asked.notify_one();
    }

    /// Delivers a broadcast that has come without an envelope. If that fails, logs the error.
    pub(crate) fn deliver_unwrapped(&self, topic: &str, event: &str, payload: Payload) {
        let _ = self.local.handle_local_message(Topic::from(topic), event, payload, None).map_err(warn);
    }

    /// Decodes an envelope of another node. Adds ordinary broadcasts to `broadcasts`, and handles removals and messages
    /// between nodes at once.
    fn receive(&self, envelope: &[u8], broadcasts: &mut Vec<Broadcast>) -> Result<(), InboundError> {
        let envelope = Envelope::decode(envelope, self.max_bytes)?;
        // Drop this node's own envelopes, and copies of messages that it reads from the shared log anyway. It gets such
        // copies if it has the name of an earlier node that did not read the log.
        if envelope.origin() == &*self.node || (envelope.origin() == COPY_ORIGIN && self.nodes.feed().is_some()) {
            return Ok(());
        }
        if bundle::is_bundle(&envelope) {
            let (messages, id) = bundle::decode(&envelope)?;
            if !self.delivered.admit(id) {
                return Ok(());
            }
            // A bundle has no removal: the only batches with logouts are revocations, which go through the shared log.
            for message in messages {
                let payload = Payload::Json(message.payload);
                broadcasts.push(self.new_broadcast(&envelope, message.topic, &message.event, payload));
            }
            return Ok(());
        }
        if let Some(subsystem) = Subsystem::of(envelope.event()) {
            self.handlers.dispatch(subsystem, envelope);
            return Ok(());
        }
        let payload: Payload = envelope.payload().clone();
        let topic = Topic::from(envelope.topic());
        if let Some(removal) = Removal::of(&topic, envelope.event(), &payload) {
            // Deliver the earlier broadcasts first, in an event of their own. They cannot share an event with the
            // removal, because a full inbox refuses broadcasts but accepts removals.
            let earlier = self.local.fan_out_all(std::mem::take(broadcasts));
            if self.nodes.catch_up.record_removal(envelope.origin(), &removal) {
                self.local.remove(&removal, payload, None)?;
            }
            return Ok(earlier?);
        }
        broadcasts.push(self.new_broadcast(&envelope, topic, envelope.event(), payload));
        Ok(())
    }

    /// Creates the `Broadcast` for a message that has come in `envelope`. If a history of this node should have kept
    /// the message, records a gap.
    fn new_broadcast(&self, envelope: &Envelope, topic: Topic, event: &str, payload: Payload) -> Broadcast {
        self.nodes.handle_broadcast(envelope.origin(), &topic, event);
        self.local.new_broadcast(topic, event, payload, None)
    }
}

impl fmt::Debug for Inbound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inbound").field("node", &self.node).finish_non_exhaustive()
    }
}

fn warn(error: impl Into<InboundError>) -> InboundError {
    let error = error.into();
    warn_throttled!(%error, "a broadcast from another node did not reach all subscribers");
    error
}

//! Carries the messages about who is online between nodes. The messages of the module `connected` are binary, and those
//! of `copies` are JSON. Both modules recover from a lost message, so this file may drop any message.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::timeout;
use wingbeat_base::{random_u64, warn_throttled};
use wingbeat_phoenix::PayloadRef;

use crate::cluster::{Cluster, Envelope, Subsystem};

/// How often a node handles its messages, and sends its changes.
pub(super) const TICK: Duration = Duration::from_millis(250);

/// A node that is silent for this long counts as crashed.
pub(super) const DOWN_AFTER: Duration = Duration::from_secs(10);

/// The most memory for received envelopes that wait for the next tick, and the memory of an envelope without its
/// payload.
const MAX_INBOX_BYTES: usize = 128 << 20;
const ENVELOPE_BYTES: usize = 256;

/// The largest message to other nodes, in bytes. Longer messages would delay the broadcasts behind them.
const MAX_MESSAGE_BYTES: usize = 256 << 10;

const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends and receives the messages between nodes about who is online. Without an adapter, it sends nothing.
pub(super) struct OnlineLink {
    pub(super) cluster: Option<Arc<Cluster>>,
    /// The topic of this node's envelopes. It is random, because an older release would deliver the envelopes to any
    /// client that joins this topic.
    topic: String,
    inbox: Arc<Mutex<ReceivedEnvelopes>>,
}

#[derive(Default)]
struct ReceivedEnvelopes {
    envelopes: Vec<Envelope>,
    bytes: usize,
}

impl OnlineLink {
    pub(super) fn new(cluster: Option<Arc<Cluster>>) -> Self {
        let inbox = Arc::<Mutex<ReceivedEnvelopes>>::default();
        if let Some(cluster) = &cluster {
            let inbox = Arc::downgrade(&inbox);
            cluster.register(Subsystem::Online, move |envelope| {
                if let Some(inbox) = inbox.upgrade() {
                    inbox.lock().push(envelope);
                }
            });
        }
        Self { cluster, topic: format!("phx_online:{:016x}", random_u64()), inbox }
    }

    pub(super) fn take_received(&self) -> Vec<Envelope> {
        std::mem::take(&mut *self.inbox.lock()).envelopes
    }

    pub(super) fn is_connected(&self) -> bool {
        self.cluster.as_ref().is_none_or(|cluster| cluster.adapter().is_connected())
    }

    pub(super) fn max_message_bytes(&self) -> usize {
        let max = self.cluster.as_ref().map(|cluster| cluster.max_payload_bytes(Subsystem::Online, &self.topic));
        max.unwrap_or(usize::MAX).min(MAX_MESSAGE_BYTES)
    }

    /// Sends to the node `to`, or to all nodes. During an outage, drops the message, so that the adapter's queue has
    /// space for broadcasts.
    pub(super) fn send(&self, to: Option<&str>, payload: PayloadRef<'_>) {
        if let Some(cluster) = self.cluster.as_ref().filter(|_| self.is_connected())
            && let Err(error) = cluster.send(Subsystem::Online, to, &self.topic, payload)
        {
            tracing::debug!(%error, "a message about who is online was not sent to other nodes");
        }
    }

    /// Waits for the adapter to send its queue. Returns whether the broker has received everything in it.
    pub(super) async fn confirm_sent(&self) -> bool {
        let Some(cluster) = &self.cluster else { return true };
        self.is_connected() && timeout(CONFIRM_TIMEOUT, cluster.confirm_sent(None)).await == Ok(true)
    }
}

impl ReceivedEnvelopes {
    fn push(&mut self, envelope: Envelope) {
        let bytes = self.bytes + envelope.payload().borrow().len() + ENVELOPE_BYTES;
        if bytes > MAX_INBOX_BYTES {
            return warn_throttled!(
                "dropping messages about who is online: they arrive faster than this node handles them"
            );
        }
        self.bytes = bytes;
        self.envelopes.push(envelope);
    }
}

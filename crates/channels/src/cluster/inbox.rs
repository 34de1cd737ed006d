//! The envelopes that wait for the task of a [`Subsystem`].
//!
//! The adapter's thread cannot handle them itself: it must not block, and it may be the thread of the sender, which
//! holds its own locks. Each subsystem recovers from a lost message, so a full inbox drops further envelopes.

use std::sync::Arc;

use tokio::sync::mpsc;
use wingbeat_base::warn_throttled;
use wingbeat_transport::hooks::{QueueAccount, QueueCharge, ServerMemory};

use super::subsystem::Subsystem;
use crate::envelope::Envelope;

/// An envelope's memory, excluding its topic and its payload.
const ENVELOPE_BYTES: usize = 256;

/// Receives envelopes of other nodes, in the order of their arrival.
#[derive(Debug)]
pub struct Inbox(mpsc::UnboundedReceiver<(Envelope, QueueCharge)>);

/// Fills the inboxes of one subsystem, which share one limit.
pub(crate) struct InboxSender {
    subsystem: Subsystem,
    senders: Vec<mpsc::UnboundedSender<(Envelope, QueueCharge)>>,
    account: Arc<QueueAccount>,
}

impl Inbox {
    /// Waits for the next envelope; `None` once no more can come. Cancel-safe.
    pub async fn recv(&mut self) -> Option<Envelope> {
        let (envelope, _) = self.0.recv().await?;
        Some(envelope)
    }

    /// Takes the envelopes that wait now, and no later ones.
    pub(crate) fn take_waiting(&mut self) -> impl Iterator<Item = Envelope> {
        (0..self.0.len()).map_while(|_| self.0.try_recv().ok()).map(|(envelope, _)| envelope)
    }
}

impl InboxSender {
    pub(crate) fn new(subsystem: Subsystem, memory: &ServerMemory) -> Self {
        Self { subsystem, senders: Vec::new(), account: Arc::new(memory.queue()) }
    }

    /// Adds an inbox. The first one has the index 0.
    pub(crate) fn add_inbox(&mut self) -> Inbox {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.senders.push(sender);
        Inbox(receiver)
    }

    /// Queues `envelope` in the inbox `index`. Returns `false`, and logs that, if there is no space.
    pub(crate) fn send(&self, index: usize, envelope: Envelope) -> bool {
        let bytes = envelope.topic().len() + envelope.payload().borrow().len() + ENVELOPE_BYTES;
        let Some(counted) = self.account.try_charge(bytes) else {
            warn_throttled!(subsystem = ?self.subsystem, "dropping messages of other nodes: they arrive faster than this node handles them");
            return false;
        };
        // An error only means that the subsystem has ended.
        let _ = self.senders[index].send((envelope, counted));
        true
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_phoenix::PayloadRef;

    use super::*;

    #[test]
    fn the_inboxes_of_a_subsystem_share_a_limit_in_bytes() {
        let payload = vec![0; (1 << 20) - ENVELOPE_BYTES];
        let envelope = Envelope::encode("a", "", "e", PayloadRef::Binary(&payload), usize::MAX).unwrap();
        let envelope = Envelope::decode(&envelope, usize::MAX).unwrap();
        let mut sender = InboxSender::new(Subsystem::Presence, &ServerMemory::new(128 << 20));
        let mut inboxes = [sender.add_inbox(), sender.add_inbox()];
        let fill = || (0..20).filter(|count| sender.send(count % 2, envelope.clone())).count();
        assert_eq!(fill(), 16);
        assert_eq!(inboxes[1].take_waiting().count(), 8);
        assert_eq!(fill(), 8);
    }
}

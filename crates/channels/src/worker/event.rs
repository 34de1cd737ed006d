//! The events that make a worker deliver messages, or change its members and subscriptions.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::mpsc;
use wingbeat_phoenix::Topic;
use wingbeat_transport::EncodedMessage;
use wingbeat_transport::hooks::QueueCharge;

use super::recipient::{Recipient, RecipientEnding};
use crate::access::{RemovalCause, Scope};
use crate::delivery::{Broadcast, MemberId, WorkerSet};
use crate::history::{Feed, Serial};

/// A message to the [`Deliveries`](super::Deliveries) of a worker.
#[derive(Clone)]
pub(super) enum WorkerEvent {
    /// A broadcast without a history.
    Broadcast(Broadcast),
    /// A broadcast without a history that is part of a batch. All parts of a batch must arrive.
    BatchPart(Broadcast),
    /// Broadcasts from other nodes, each with the workers that need it.
    Inbound(Arc<[(WorkerSet, Broadcast)]>),
    /// A logout or a kick.
    Removal(Arc<PostedRemoval>),

    /// New messages of histories wait in the worker's queue in the `Feed`. The worker must deliver them, up to the one
    /// whose number `LastItem` holds.
    History(Arc<Feed>, Arc<LastItem>),
    /// The timer has expired for clients that joined with a position that this node has not reached yet.
    HistoryTimeout(Arc<Feed>),
    /// The worker must send the next share of the gaps that follow a loss.
    HistoryGaps(Arc<Feed>),

    /// A room has made the snapshot for a joining channel. The channel must get each later change.
    Snapshot(Recipient),
    /// A broadcast of a room.
    Change(Broadcast),
    /// A message of a room to one of its members.
    Push(Recipient, Broadcast),
    /// A room ends the channel of one of its members.
    End(Recipient, RecipientEnding),
    /// The join of a channel in a room was refused or cancelled.
    ForgetJoiner(Topic, MemberId),

    /// A channel subscribes to another topic than its own. The subscription lasts while the `Arc` behind the `Weak`
    /// exists.
    Listen(Topic, MemberId, Weak<()>),
    /// A channel ends its subscriptions to a topic. The `Arc` keeps the subscriptions active until the worker has
    /// handled the event.
    Unlisten(Topic, MemberId, Arc<()>),
    /// A task replies to a push of a channel's client.
    LateReply(MemberId, EncodedMessage),
    /// Asks for the number of members and of subscriptions in each topic.
    Count(mpsc::UnboundedSender<Vec<(Topic, usize, usize)>>),
}

impl WorkerEvent {
    /// The memory of the event's broadcasts, which are not encoded yet. Removals and the messages of histories count in
    /// queues of their own.
    #[inline]
    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Self::Broadcast(broadcast)
            | Self::BatchPart(broadcast)
            | Self::Change(broadcast)
            | Self::Push(_, broadcast) => broadcast.memory_bytes(),
            Self::Inbound(broadcasts) => broadcasts.iter().map(|(_, broadcast)| broadcast.memory_bytes()).sum(),
            _ => 0,
        }
    }
}

/// A removal on its way to the workers.
pub(super) struct PostedRemoval {
    pub(super) broadcast: Broadcast,
    pub(super) scope: Scope,
    pub(super) cause: RemovalCause,
    /// When the node has learnt of the removal; see [`Removals::note_removal`](crate::access::Removals::note_removal).
    pub(super) time: u64,
    /// Counts the event against the memory limit for waiting removals, until the event is dropped.
    pub(super) _bytes: QueueCharge,
}

/// Each worker has a queue of numbered items, such as the messages of histories. This is the number of the last item
/// that the worker delivers for one [`WorkerEvent::History`]. While that event waits in the inbox, senders can raise
/// the number, so that the event also delivers their messages.
pub(super) struct LastItem(Mutex<Option<Serial>>);

impl LastItem {
    pub(super) fn new(last: Serial) -> Self {
        Self(Mutex::new(Some(last)))
    }

    /// Makes the waiting `WorkerEvent::History` also deliver the queued items up to the number `to`. Returns `false` if
    /// the worker has already begun to handle the event.
    pub(super) fn extend(&self, to: Serial) -> bool {
        let mut last = self.0.lock();
        let Some(last) = last.as_mut() else { return false };
        *last = to.max(*last);
        true
    }

    /// Returns the number of the last queued item to deliver. The worker calls this when it begins to handle the
    /// `WorkerEvent::History`. After that, `extend` fails.
    pub(super) fn take(&self) -> Option<Serial> {
        self.0.lock().take()
    }
}

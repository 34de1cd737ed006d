//! All that can happen to the delivery of a worker.

use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use wingbeat_phoenix::Topic;
use wingbeat_transport::EncodedMessage;

use super::recipient::{Ending, Recipient};
use crate::delivery::{Broadcast, MemberId, WorkerSet};
use crate::history::{Feed, Serial};

/// A message to the [`Deliveries`](super::Deliveries) of a worker.
#[derive(Clone)]
pub(super) enum Event {
    /// A broadcast without a history.
    Broadcast(Broadcast),
    /// Such a broadcast as part of a batch, which must arrive whole.
    BatchPart(Broadcast),
    /// Broadcasts from other nodes, each with the workers that need it.
    Inbound(Arc<[(WorkerSet, Broadcast)]>),
    /// A logout or a kick.
    Removal(Arc<PostedRemoval>),

    /// The worker's queue in the feed has messages of histories.
    History(Arc<Feed>, Arc<LastItem>),
    /// The timer for clients that are ahead of this node has gone off.
    HistoryTimeout(Arc<Feed>),

    /// A room has made the snapshot for a joining channel. The channel must get each later change.
    Snapshot(Recipient),
    /// A broadcast of a room.
    Change(Broadcast),
    /// A message of a room to one of its members.
    Push(Recipient, Broadcast),
    /// A room ends the channel of one of its members.
    End(Recipient, Ending),
    /// The join of a channel in a room was refused or cancelled.
    ForgetJoiner(Topic, MemberId),

    /// A channel subscribes to another topic than its own, for as long as the `Weak` has an owner.
    Listen(Topic, MemberId, Weak<()>),
    /// A channel ends its subscriptions to a topic. The `Arc` keeps them until the worker has handled the event.
    Unlisten(Topic, MemberId, Arc<()>),
    /// A task replies to a push of a channel's client.
    LateReply(MemberId, EncodedMessage),
    /// Asks for the number of members and of subscriptions in each topic.
    Count(mpsc::UnboundedSender<Vec<(Topic, usize, usize)>>),
}

/// A removal on its way to the workers.
pub(super) struct PostedRemoval {
    pub(super) broadcast: Broadcast,
    /// The topic of a kick.
    pub(super) topic: Option<Topic>,
    /// The result of [`Removals::note`](super::Removals::note).
    pub(super) time: u64,
    /// Its share of the memory for such events.
    pub(super) _bytes: OwnedSemaphorePermit,
}

/// The last item of its queue that a worker delivers for an [`Event::History`]. While the event waits in the inbox,
/// later messages can extend it.
pub(super) struct LastItem(Mutex<Option<Serial>>);

impl LastItem {
    pub(super) fn new(last: Serial) -> Self {
        Self(Mutex::new(Some(last)))
    }

    /// Returns `false` if the worker has begun to handle the event.
    pub(super) fn extend(&self, to: Serial) -> bool {
        self.0.lock().as_mut().map(|last| *last = to.max(*last)).is_some()
    }

    /// The worker begins to handle the event.
    pub(super) fn take(&self) -> Option<Serial> {
        self.0.lock().take()
    }
}

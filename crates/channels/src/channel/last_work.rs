//! The messages that an ending channel still holds, and how they count towards the server's limits. One of them is the
//! *input budget*, which limits the memory of all messages that the server has received and not yet handled.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::Arc;

use wingbeat_phoenix::MessageBuf;
use wingbeat_transport::hooks::InputCharge;

use super::forwarder::ForwardedOutcome;
use crate::info::Info;

/// An event or info that was queued behind a waiting callback. The channel handles it even after its connection has
/// ended.
pub(crate) enum QueuedWork {
    Event(MessageBuf),
    /// An event that was forwarded, and its outcome.
    Forwarded(Box<(MessageBuf, ForwardedOutcome)>),
    Info(Info),
}

/// The queued work of an ending channel, with the guards that count it towards the server's limits. The channel's task
/// owns this value, because the task can outlive the connection.
#[derive(Default)]
pub(crate) struct LastWork {
    pub(crate) queued: VecDeque<QueuedWork>,
    /// The memory of the client's messages, in `queued` and in the running callback.
    pub(crate) bytes: usize,
    /// Counts `bytes` in the server's input budget, unless they are few.
    pub(crate) charge: Option<InputCharge>,
    /// Keeps an ended connection counted in the limits on connections. All its channels share this value. Without it,
    /// a client could pile up work by connecting, pushing and closing in a loop.
    pub(crate) permits: Option<Arc<dyn Send + Sync>>,
}

impl LastWork {
    /// Stops counting a message of `bytes` that has been handled.
    pub(super) fn release(&mut self, bytes: usize) {
        self.bytes = self.bytes.saturating_sub(bytes);
        if let Some(charge) = &mut self.charge {
            charge.set(self.bytes);
        }
    }

    /// Waits until the input budget is full and ends `charge`, so that the messages must be dropped. Without a charge,
    /// it waits forever.
    pub(super) fn evicted(&self) -> impl Future<Output = ()> + Send {
        let charge = self.charge.as_ref();
        async move { if let Some(charge) = charge { charge.ended().await } else { pending().await } }
    }
}

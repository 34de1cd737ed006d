//! Shares presences with `Phoenix.Presence`. Each node of the cluster is one replica of Phoenix's Tracker, with only
//! its own presences, and reads each replica of Phoenix directly. The nodes of the cluster exchange their presences by
//! their own replication, so they ignore each other's Tracker messages.
//!
//! The module `machine` is the protocol, without IO. It parses messages with `message`, keeps the state of each other
//! replica in `peer`, and builds its own messages with `own`. `runner` runs the machine on a separate thread, because a
//! state can be large, and must delay neither broadcasts nor a worker.

mod atom_keys;
mod convert;
mod machine;
pub(crate) mod message;
mod own;
mod peer;
mod runner;
mod warnings;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, SyncSender, TrySendError};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use wingbeat_channels::hooks::{QueueAccount, QueueCharge, ServerMemory, SharedPresences};
use wingbeat_engine::{Engine, Link};
use wingbeat_token::hooks::etf::Term;

pub(super) use self::atom_keys::AtomKeys;
use super::format::{BridgeError, PhoenixPacket, StructFields};

/// The topics of all Trackers begin with this.
const TOPIC_PREFIX: &str = "phx_presence:";

/// The dispatcher in the packets of a Tracker.
const DISPATCHER: &str = "Elixir.Phoenix.PubSub";

/// The limit for a packet with the state of a Phoenix node, also when it is inflated.
pub(super) const MAX_PACKET_BYTES: usize = 64 << 20;

/// How many messages may wait for the Tracker's thread, if the server has the memory. Further messages are dropped, and
/// the protocol recovers as from any lost message.
const MAX_WAITING: usize = 1_000;

/// The handle of the Tracker's thread. The connection to Redis passes the messages of one `Phoenix.Presence` module to
/// it.
#[derive(Debug)]
pub(super) struct TrackerHandle {
    shared: Arc<TrackerShared>,
    inbox: SyncSender<QueuedTrackerMessage>,
    account: OnceLock<Arc<QueueAccount>>,
    /// The receiving end of `inbox`, until `start` gives it to the Tracker's thread.
    receiver: Mutex<Option<Receiver<QueuedTrackerMessage>>>,
}

#[derive(Debug)]
struct TrackerShared {
    /// The name of this node.
    name: Term,
    /// The prefix of the Tracker's topics. The topic of a shard is this prefix, followed by the shard's number.
    topic: String,
    atom_keys: AtomKeys,
    /// Whether a new connection to Redis has subscribed to the channel of Phoenix, and the Tracker's thread has yet to
    /// handle that.
    is_newly_connected: AtomicBool,
}

/// A message from Redis for one shard of the Tracker, still encoded.
#[derive(Debug)]
struct QueuedTrackerMessage {
    shard: u32,
    message: Vec<u8>,
    charge: QueueCharge,
}

impl TrackerHandle {
    /// Creates the handle, without starting the thread. `module` is the atom of the `Phoenix.Presence` module, and
    /// `name` is the name of this node.
    pub(super) fn new(module: &str, name: Term, atom_keys: AtomKeys) -> Self {
        let (inbox, receiver) = mpsc::sync_channel(MAX_WAITING);
        let topic = format!("{TOPIC_PREFIX}{module}_shard");
        let shared = TrackerShared { name, topic, atom_keys, is_newly_connected: false.into() };
        Self { shared: Arc::new(shared), inbox, account: OnceLock::new(), receiver: Mutex::new(Some(receiver)) }
    }

    /// Starts the Tracker's thread, which runs until the result is dropped.
    pub(super) fn start<E: Engine>(
        &self,
        presences: Box<dyn SharedPresences>,
        link: Weak<Link<E>>,
        structs: StructFields,
    ) -> Option<Box<dyn Send>> {
        let receiver = self.receiver.lock().take()?;
        Some(Box::new(runner::start(self.shared.clone(), link, structs, receiver, presences)))
    }

    /// Tells the Tracker's thread that a new connection has subscribed to the Redis channel of Phoenix.
    pub(super) fn handle_subscribed(&self) {
        self.shared.is_newly_connected.store(true, Ordering::Relaxed);
    }

    /// Queues the message of `packet` for the Tracker's thread, without blocking. Returns `None` if the packet is not
    /// from the Tracker of the configured presence module.
    pub(super) fn receive(&self, packet: &PhoenixPacket<'_>, memory: &ServerMemory) -> Option<Result<(), BridgeError>> {
        let shard = packet.topic.strip_prefix(&self.shared.topic)?.parse().ok()?;
        if packet.dispatcher.as_atom() != Some(DISPATCHER) {
            return None;
        }
        let Some(charge) = self.account.get_or_init(|| memory.queue().into()).try_charge(packet.message.len()) else {
            return Some(Err(BridgeError::TrackerBusy));
        };
        let queued = QueuedTrackerMessage { shard, message: packet.message.into(), charge };
        Some(match self.inbox.try_send(queued) {
            Ok(()) => Ok(()),
            Err(TrySendError::Full(_)) => Err(BridgeError::TrackerBusy),
            // The thread has stopped sharing presences, and has already logged why.
            Err(TrySendError::Disconnected(_)) => Ok(()),
        })
    }
}

/// Refuses the topic of a Tracker. A broadcast or a diff there would reach the Tracker's process, and crash it.
pub(super) fn check_topic(topic: &str) -> Result<(), BridgeError> {
    if topic.starts_with(TOPIC_PREFIX) { Err(BridgeError::TrackerTopic) } else { Ok(()) }
}

#[cfg(test)]
mod tests;

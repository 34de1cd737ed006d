//! The bounded queue of broadcasts to the broker. Workers add broadcasts and never block; the link's thread takes them
//! out in batches, in the same order. A broadcast counts towards the limits until it was sent, so that they bound all
//! memory that waits for the broker.
//!
//! The link is the node's connection to the broker (`link.rs`). An envelope is an encoded broadcast. A removal is a
//! logout or a kick: a broadcast that removes clients, and so should get through even when the queue is full.

use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use wingbeat_channels::hooks::{QueueAccount, ServerMemory, is_removal};
use wingbeat_channels::pubsub::AdapterError;

use crate::packet::{Outgoing, Packet, pack};
use crate::routing::TopicKey;

/// The size limit of a batch with several messages, in bytes. On a slow link, a batch then takes no longer than the
/// largest single broadcast.
const BATCH_BYTES: usize = 1 << 20;

/// The memory of a queued message beside its envelope.
const MESSAGE_BYTES: usize = 128;

/// The largest logout or kick that a full queue still accepts.
const MAX_REMOVAL_BYTES: usize = 16 << 10;

/// Limits of the queue to the broker. A broadcast beyond either limit is refused with [`AdapterError::Full`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueLimits {
    /// Maximum number of broadcasts.
    pub max_messages: usize,
    /// Maximum sum of their sizes, in bytes.
    pub max_bytes: usize,
}

impl Default for QueueLimits {
    /// 65,536 broadcasts, 64 MiB.
    fn default() -> Self {
        Self { max_messages: 65_536, max_bytes: 64 << 20 }
    }
}

/// Whether the queue accepts broadcasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum OutboxState {
    /// The broker cannot be reached.
    Disconnected,
    Open,
    /// Final: a closed queue never opens again.
    Closed,
}

/// The sending half of the queue, for workers.
#[derive(Debug)]
pub(crate) struct LinkOutbox {
    queue: mpsc::UnboundedSender<OutboxItem>,
    /// `None` unless the application has set limits.
    limits: Option<QueueLimits>,
    usage: Arc<QueueUsage>,
    state: AtomicU8,
}

/// The size of everything that is queued or being sent. The limits apply to it.
#[derive(Debug, Default)]
struct QueueUsage {
    messages: AtomicUsize,
    bytes: AtomicUsize,
    /// Counts the queue towards the server's memory. It is set before the queue opens.
    account: OnceLock<QueueAccount>,
}

impl QueueUsage {
    fn release(&self, messages: usize, bytes: usize) {
        self.messages.fetch_sub(messages, Ordering::Relaxed);
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        if let Some(account) = self.account.get() {
            account.remove(bytes + messages * MESSAGE_BYTES);
        }
    }
}

#[derive(Debug)]
enum OutboxItem {
    /// A broadcast. With a key, it is only for the nodes that have subscribed to that key.
    Message(Option<TopicKey>, Outgoing),
    /// A packet for servers of another kind, such as Phoenix.
    Foreign(Bytes),
    /// A request to report when all earlier items were sent. Dropping this `Sender` is the signal.
    Flush(oneshot::Sender<()>),
    /// The end of the queue.
    End,
}

impl LinkOutbox {
    pub(crate) fn new(limits: Option<QueueLimits>) -> (Self, OutboxReceiver) {
        let (queue, items) = mpsc::unbounded_channel();
        let usage = Arc::<QueueUsage>::default();
        let state = AtomicU8::new(OutboxState::Disconnected as u8);
        (Self { queue, limits, usage: usage.clone(), state }, OutboxReceiver { items, left_over: None, usage })
    }

    /// Makes the queue count in `memory`. Call this before the queue opens.
    pub(crate) fn count_in(&self, memory: &ServerMemory) {
        self.usage.account.get_or_init(|| memory.queue());
        if let Some(limits) = self.limits {
            ServerMemory::warn_unless_fits("max_queued", limits.max_bytes, memory.quarter_bytes());
        }
    }

    pub(crate) fn state(&self) -> OutboxState {
        match self.state.load(Ordering::Acquire) {
            state if state == OutboxState::Disconnected as u8 => OutboxState::Disconnected,
            state if state == OutboxState::Open as u8 => OutboxState::Open,
            _ => OutboxState::Closed,
        }
    }

    /// Opens the queue, or refuses broadcasts while the broker cannot be reached. A closed queue stays closed.
    pub(crate) fn set_open(&self, is_open: bool) {
        let [from, to] = if is_open {
            [OutboxState::Disconnected, OutboxState::Open]
        } else {
            [OutboxState::Open, OutboxState::Disconnected]
        };
        let _ = self.state.compare_exchange(from as u8, to as u8, Ordering::AcqRel, Ordering::Relaxed);
    }

    /// Refuses new broadcasts for good. The broadcasts in the queue can still be sent.
    pub(crate) fn close(&self) {
        if self.state.swap(OutboxState::Closed as u8, Ordering::AcqRel) != OutboxState::Closed as u8 {
            let _ = self.queue.send(OutboxItem::End);
        }
    }

    /// Queues a broadcast. Never blocks.
    pub(crate) fn push(
        &self,
        key: Option<TopicKey>,
        message: Outgoing,
        broker: &'static str,
    ) -> Result<(), AdapterError> {
        self.push_item(message.envelope.len(), OutboxItem::Message(key, message), broker)
    }

    /// Queues a packet for servers of another kind. Never blocks.
    pub(crate) fn push_foreign(&self, packet: Bytes, broker: &'static str) -> Result<(), AdapterError> {
        self.push_item(packet.len(), OutboxItem::Foreign(packet), broker)
    }

    fn push_item(&self, size: usize, item: OutboxItem, broker: &'static str) -> Result<(), AdapterError> {
        match self.state() {
            OutboxState::Open => {}
            OutboxState::Disconnected => return Err(AdapterError::Engine(Box::new(NotConnected(broker)))),
            OutboxState::Closed => return Err(AdapterError::Closed),
        }
        let account = self.usage.account.get();
        let is_short_of_memory = account.is_some_and(QueueAccount::is_full);
        if let Some(account) = account {
            account.add(size + MESSAGE_BYTES);
        }
        // The counters are raised before the check. Otherwise several threads could pass the check at once, and exceed
        // the limits together.
        let messages = self.usage.messages.fetch_add(1, Ordering::Relaxed);
        let bytes = self.usage.bytes.fetch_add(size, Ordering::Relaxed);
        let QueueLimits { max_messages, max_bytes } = self.limits.unwrap_or_default();
        let is_within_limits_times =
            |factor: usize| messages < factor * max_messages && bytes.saturating_add(size) <= factor * max_bytes;
        let fits = match self.limits {
            // Limits that the application has set are exact: `QueueLimits` promises to refuse every broadcast beyond
            // them. A reserve for logouts and kicks would exceed them, so there is none.
            Some(_) => is_within_limits_times(1),
            // The default limits apply, and also the server's memory. Logouts and kicks may fill the queue to twice
            // the limits, even if memory is short, so that other broadcasts cannot keep them out.
            None => {
                (is_within_limits_times(1) && !is_short_of_memory) || (is_within_limits_times(2) && item.is_removal())
            }
        };
        if !fits {
            self.usage.release(1, size);
            return Err(AdapterError::Full);
        }
        self.queue.send(item).map_err(|_| AdapterError::Closed)
    }

    /// Returns a receiver that completes once all queued items are sent or lost. Returns `None` if the queue is closed.
    /// The caller must then wait for the end of the connection, which first sends the last messages.
    pub(crate) fn flush(&self) -> Option<oneshot::Receiver<()>> {
        let (sender, flushed) = oneshot::channel();
        self.queue.send(OutboxItem::Flush(sender)).ok()?;
        Some(flushed)
    }
}

/// The receiving half of the queue, for the link's thread.
#[derive(Debug)]
pub(crate) struct OutboxReceiver {
    items: mpsc::UnboundedReceiver<OutboxItem>,
    /// The message that did not fit into the last batch.
    left_over: Option<OutboxItem>,
    usage: Arc<QueueUsage>,
}

/// Messages that are sent together. Drop the batch only after sending it: the drop frees its space in the queue, and
/// completes the flushes that wait for it.
#[derive(Debug)]
pub(crate) struct OutboxBatch {
    pub(crate) messages: Vec<Outgoing>,
    /// The routing key of each message in `messages`. `None` for a message that is not routed by topic.
    keys: Vec<Option<TopicKey>>,
    /// The packets for servers of another kind, such as Phoenix. No server receives both these packets and `messages`,
    /// so the two lists need no common order.
    pub(crate) foreign: Vec<Bytes>,
    bytes: usize,
    /// The senders on which calls of `flush` wait. Dropping the batch drops them, which completes these calls.
    flushed: Vec<oneshot::Sender<()>>,
    /// Whether the queue is closed, and earlier batches had all of its messages.
    pub(crate) is_last: bool,
    usage: Arc<QueueUsage>,
}

impl Drop for OutboxBatch {
    fn drop(&mut self) {
        self.usage.release(self.messages.len() + self.foreign.len(), self.bytes);
    }
}

impl OutboxBatch {
    /// Packs the messages into packets, in order. Only consecutive messages with the same routing key share a packet.
    pub(crate) fn pack_by_topic(&self, max_bytes: usize) -> Vec<(Option<TopicKey>, Packet)> {
        let mut packets = Vec::new();
        let mut rest = &self.messages[..];
        for keys in self.keys.chunk_by(PartialEq::eq) {
            let (messages, later) = rest.split_at(keys.len());
            packets.extend(pack(messages, max_bytes).into_iter().map(|packet| (keys[0], packet)));
            rest = later;
        }
        packets
    }

    /// Whether any message of the batch is routed by topic.
    pub(crate) fn has_keys(&self) -> bool {
        self.keys.iter().any(Option::is_some)
    }

    /// Whether the broker must confirm the batch: a flush, or the end of the queue, waits for it.
    pub(crate) fn is_awaited(&self) -> bool {
        self.is_last || !self.flushed.is_empty()
    }
}

impl OutboxItem {
    fn is_removal(&self) -> bool {
        matches!(self, Self::Message(_, message) if is_removal(&message.envelope, MAX_REMOVAL_BYTES))
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Message(_, message) => message.envelope.len(),
            Self::Foreign(packet) => packet.len(),
            Self::Flush(_) | Self::End => 0,
        }
    }
}

impl OutboxReceiver {
    /// Waits for a message, and takes the queued messages behind it, up to [`BATCH_BYTES`]. Cancel-safe, because it
    /// waits only for the first item. The link cancels it when a connection ends.
    pub(crate) async fn next_batch(&mut self) -> OutboxBatch {
        let mut next = if self.left_over.is_some() { self.left_over.take() } else { self.items.recv().await };
        let is_last = next.is_none();
        let usage = self.usage.clone();
        let mut batch = OutboxBatch {
            messages: Vec::new(),
            keys: Vec::new(),
            foreign: Vec::new(),
            bytes: 0,
            flushed: Vec::new(),
            is_last,
            usage,
        };
        while let Some(item) = next {
            if batch.bytes > 0 && batch.bytes + item.bytes() > BATCH_BYTES {
                self.left_over = Some(item);
                break;
            }
            batch.bytes += item.bytes();
            match item {
                OutboxItem::Message(key, message) => {
                    batch.messages.push(message);
                    batch.keys.push(key);
                }
                OutboxItem::Foreign(packet) => batch.foreign.push(packet),
                OutboxItem::Flush(sender) => batch.flushed.push(sender),
                // Another thread may have seen the queue open, and add its broadcast only now. Closing the channel
                // leaves two cases: that `push` fails, or `recv` returns the broadcast before `None`.
                OutboxItem::End => self.items.close(),
            }
            next = self.items.try_recv().ok();
        }
        batch
    }
}

/// The error of broadcasts and calls while the broker cannot be reached.
#[derive(Debug, thiserror::Error)]
#[error("{0} cannot be reached")]
pub(crate) struct NotConnected(pub(crate) &'static str);

#[cfg(test)]
mod tests {
    use wingbeat_channels::Payload;
    use wingbeat_channels::pubsub::Envelope;

    use super::*;

    fn message(bytes: usize) -> Outgoing {
        Outgoing { node: None, envelope: vec![0; bytes].into() }
    }

    fn open(max_messages: usize, max_bytes: usize) -> (LinkOutbox, OutboxReceiver) {
        let (outbox, receiver) = LinkOutbox::new(Some(QueueLimits { max_messages, max_bytes }));
        outbox.set_open(true);
        (outbox, receiver)
    }

    #[tokio::test]
    async fn a_full_queue_is_an_error_until_a_batch_has_left() {
        let (outbox, mut receiver) = open(2, 10);
        for (bytes, taken) in [(4, true), (7, false), (6, true), (0, false)] {
            let pushed = outbox.push(None, message(bytes), "test");
            assert_eq!(pushed.is_ok(), taken, "{bytes} bytes");
            assert!(taken || matches!(pushed, Err(AdapterError::Full)));
        }
        let batch = receiver.next_batch().await;
        assert_eq!(batch.messages.iter().map(|message| message.envelope.len()).collect::<Vec<_>>(), [4, 6]);
        assert!(outbox.push(None, message(1), "test").is_err(), "the broker does not have the batch yet");
        drop(batch);
        outbox.push(None, message(10), "test").unwrap();
    }

    #[tokio::test]
    async fn only_neighbours_of_one_topic_share_a_packet() {
        let (outbox, mut receiver) = open(10, 100);
        let [one, other] = [1, 2].map(|key| Some(TopicKey(key)));
        for key in [one, one, other, None, None, one] {
            outbox.push(key, message(1), "test").unwrap();
        }
        let packets = receiver.next_batch().await.pack_by_topic(usize::MAX);
        let counts = packets.iter().map(|(key, packet)| (*key, crate::packet::unpack(&packet.payload).count()));
        assert_eq!(Vec::from_iter(counts), [(one, 2), (other, 1), (None, 2), (one, 1)]);
    }

    #[tokio::test]
    async fn a_flush_ends_with_the_batch_that_holds_what_came_before() {
        let (outbox, mut receiver) = open(10, 10 << 20);
        outbox.push(None, message(BATCH_BYTES - 1), "test").unwrap();
        outbox.push(None, message(2), "test").unwrap();
        let mut flushed = outbox.flush().unwrap();
        let first = receiver.next_batch().await;
        assert_eq!(first.messages.len(), 1, "a batch has a limit");
        drop(first);
        assert!(matches!(flushed.try_recv(), Err(oneshot::error::TryRecvError::Empty)));
        drop(receiver.next_batch().await);
        flushed.await.unwrap_err();
    }

    #[tokio::test]
    async fn what_waits_when_it_closes_is_sent_before_its_end() {
        let (outbox, mut receiver) = open(10, 100);
        outbox.push(None, message(1), "test").unwrap();
        outbox.set_open(false);
        let away = outbox.push(None, message(1), "test").unwrap_err();
        assert_eq!(away.to_string(), "test cannot be reached");
        outbox.close();
        outbox.close();
        outbox.set_open(true);
        assert!(matches!(outbox.push(None, message(1), "test"), Err(AdapterError::Closed)));
        let batch = receiver.next_batch().await;
        assert_eq!((batch.messages.len(), batch.is_last), (1, false));
        let batch = receiver.next_batch().await;
        assert_eq!((batch.messages.len(), batch.is_last), (0, true));
    }

    #[tokio::test]
    async fn a_broadcast_that_is_accepted_while_it_closes_is_sent() {
        let (outbox, mut receiver) = open(10, 100);
        outbox.close();
        // Imitates the second half of a `push` that has seen the queue open just before `close`.
        let push = || outbox.queue.send(OutboxItem::Message(None, message(1)));
        push().unwrap();
        assert_eq!(receiver.next_batch().await.messages.len(), 1);
        push().unwrap_err();
        assert!(receiver.next_batch().await.is_last);
    }

    #[tokio::test]
    async fn a_queue_without_set_limits_follows_the_memory_and_takes_logouts_when_it_is_full() {
        for (limits, expected) in [(None, 4), (Some(QueueLimits::default()), 10)] {
            let memory = ServerMemory::new(32 << 20);
            let (outbox, mut receiver) = LinkOutbox::new(limits);
            outbox.count_in(&memory);
            outbox.set_open(true);
            assert_eq!((0..10).filter(|_| outbox.push(None, message(1 << 20), "test").is_ok()).count(), expected);
            assert_eq!(memory.queued_bytes(), expected << 20);
            for (event, fits) in [("news", limits.is_some()), ("disconnect", true), ("phx_kick", true)] {
                let envelope = Envelope::encode("a", "ann", event, Payload::empty().borrow(), usize::MAX).unwrap();
                assert_eq!(outbox.push(None, Outgoing { node: None, envelope }, "test").is_ok(), fits, "{event}");
            }
            outbox.close();
            while !receiver.next_batch().await.is_last {}
            assert_eq!(memory.queued_bytes(), 0);
        }
    }
}

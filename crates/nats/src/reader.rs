//! Reads the shared log in order, through a JetStream consumer. The consumer remembers its offset, so a reader can only
//! continue after the last entry that it returned: to read from another offset, create a new reader. NATS removes a
//! consumer that is no longer used.
//!
//! A reader that begins far behind fetches large batches, called pieces, each with a limit in bytes. Near the end of
//! the log it changes to small requests that overlap, so that a request is always waiting for the next entry.
//!
//! The consumer has no name, unlike the client's ordered consumer: a name becomes part of the request's subject, which
//! the permissions in docs/guide/nats.md do not allow.

use std::fmt;
use std::time::Duration;

use async_nats::jetstream::consumer::{AckPolicy, DeliverPolicy, PullConsumer, pull};
use async_nats::jetstream::{Context, Message};
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::time::timeout;
use wingbeat_channels::pubsub::LogEntry;
use wingbeat_engine::Fault;
use wingbeat_engine::hooks::silence;

/// The number of entries that a request near the end of the log asks for, and the most that such a read returns.
const BATCH: usize = 64;

/// The limits of one request of a reader that is far behind: `PIECE` entries, and `PIECE_BYTES` plus the size of the
/// largest possible entry.
const PIECE: usize = 16_384;
const PIECE_BYTES: usize = 4 << 20;

/// How long a read waits for an entry, and how often an idle consumer sends a heartbeat. A consumer that has missed two
/// heartbeats is lost.
const HEARTBEAT: Duration = silence::TIMEOUT;

/// How long NATS keeps a consumer that sends no requests. A node has no permission to delete its consumer, which
/// counts against `max_consumers` for this long after the node has stopped.
const CONSUMER_LIFE: Duration = Duration::from_secs(10);

/// One reader of the log, on one connection.
pub(crate) struct JetStreamReader {
    consumer: PullConsumer,
    max_piece_bytes: usize,
    /// The messages of the small, overlapping requests. `None` until the reader is near the end of the log.
    messages: Option<pull::Stream>,
    /// How many newer entries the shared log had when NATS delivered the last entry that was read.
    pending: u64,
    /// How many entries were read.
    count: u64,
    /// The offset of the last entry that was read.
    after: u64,
}

impl fmt::Debug for JetStreamReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reader").field("after", &self.after).finish_non_exhaustive()
    }
}

impl JetStreamReader {
    /// Creates a reader that starts after the offset `after`.
    pub(crate) async fn new(jetstream: &Context, stream: &str, after: u64) -> Result<Self, Fault> {
        let config = pull::Config {
            deliver_policy: DeliverPolicy::ByStartSequence { start_sequence: after + 1 },
            ack_policy: AckPolicy::None,
            inactive_threshold: CONSUMER_LIFE,
            memory_storage: true,
            num_replicas: 1,
            ..Default::default()
        };
        let consumer = jetstream.create_consumer_on_stream(config, stream).await?;
        let max_piece_bytes = PIECE_BYTES + jetstream.client().max_payload();
        let pending = consumer.cached_info().num_pending;
        Ok(Self { consumer, max_piece_bytes, messages: None, pending, count: 0, after })
    }

    pub(crate) fn after(&self) -> u64 {
        self.after
    }

    /// Waits for an entry, and returns it with others that have arrived. Returns an empty list if none arrives.
    pub(crate) async fn next_entries(&mut self) -> Result<Vec<LogEntry>, Fault> {
        if self.messages.is_none() && self.pending > BATCH as u64 {
            let piece = self.fetch_piece().await?;
            if !piece.is_empty() {
                return Ok(piece);
            }
        }
        let messages = match &mut self.messages {
            Some(messages) => messages,
            none => {
                let requests = self.consumer.stream().max_messages_per_batch(BATCH);
                none.insert(requests.heartbeat(HEARTBEAT).expires(3 * HEARTBEAT).messages().await?)
            }
        };
        let (mut arrived, mut next) = (Vec::new(), timeout(HEARTBEAT, messages.next()).await.ok());
        while let Some(message) = next {
            arrived.push(message.ok_or("JetStream ended the reading of the shared log")??);
            next = if arrived.len() < BATCH { messages.next().now_or_never() } else { None };
        }
        arrived.into_iter().map(|message| self.take(message)).collect()
    }

    /// Fetches one large batch of entries. NATS reports with an error that the batch has reached its limit in bytes, so
    /// any error only ends the batch. A lasting error gives an empty batch, and the next request reports that error.
    async fn fetch_piece(&mut self) -> Result<Vec<LogEntry>, Fault> {
        let request = self.consumer.fetch().max_messages(PIECE.min(self.pending as usize));
        let (mut messages, mut piece) = (request.max_bytes(self.max_piece_bytes).messages().await?, Vec::new());
        while let Ok(Some(Ok(message))) = timeout(HEARTBEAT, messages.next()).await {
            piece.push(self.take(message)?);
        }
        Ok(piece)
    }

    fn take(&mut self, message: Message) -> Result<LogEntry, Fault> {
        let info = message.info()?;
        self.count += 1;
        // A delivery can be lost between two NATS servers. The stream still has the entry, so the history has no gap:
        // this reader fails, and a new reader gets the entry.
        if info.consumer_sequence != self.count {
            return Err(
                format!("expected delivery {} of the shared log, got {}", self.count, info.consumer_sequence).into()
            );
        }
        (self.after, self.pending) = (info.stream_sequence, info.pending);
        Ok(LogEntry { offset: self.after, entry: message.message.payload })
    }
}

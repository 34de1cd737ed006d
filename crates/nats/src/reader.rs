//! Reads the shared log in order, through a JetStream consumer. The consumer remembers its offset, so a reader can only
//! continue after the last entry that it returned: to read from another offset, create a new reader. NATS removes a
//! consumer that is no longer used.
//!
//! One request is open at a time, with the limit in bytes that [`ReadSize`] chooses. At the end of the log, a request
//! stays open, and NATS delivers each new entry at once. The client's own stream of messages would not do, because the
//! size of its requests cannot change.
//!
//! The consumer has no name, unlike the client's ordered consumer: a name becomes part of the request's subject, which
//! the permissions in docs/guide/nats.md do not allow.

use std::fmt;
use std::time::Duration;

use async_nats::jetstream::consumer::{AckPolicy, DeliverPolicy, PullConsumer, pull};
use async_nats::jetstream::{self, Context};
use async_nats::{Message, StatusCode, Subject, Subscriber};
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::time::{Instant, timeout_at};
use wingbeat_channels::pubsub::LogEntry;
use wingbeat_engine::Fault;
use wingbeat_engine::hooks::{ReadSize, silence};

/// The most entries that a request asks for. They must fit into the client's buffer for a subscription.
const MAX_ENTRIES: usize = 16_384;

/// How long a read waits for an entry, and how often an idle consumer sends a heartbeat. A consumer that has missed two
/// heartbeats is lost.
const HEARTBEAT: Duration = silence::TIMEOUT;

/// How long NATS keeps a request open.
const REQUEST_LIFE: Duration = HEARTBEAT.saturating_mul(3);

/// How long the node waits for NATS to report the end of an expired request. This covers a round trip. NATS before 2.9.16
/// sends no report if an entry arrives just at the expiry.
const REPORT_WITHIN: Duration = Duration::from_millis(500);

/// How long NATS keeps a consumer that sends no requests. A node has no permission to delete its consumer, which
/// counts against `max_consumers` for this long after the node has stopped.
const CONSUMER_LIFE: Duration = Duration::from_secs(10);

/// One reader of the log, on one connection.
pub(crate) struct JetStreamReader {
    jetstream: Context,
    consumer: PullConsumer,
    /// Each request adds its number to this subject, because NATS may still report the end of the previous one.
    inbox: String,
    answers: Subscriber,
    requests: u64,
    open: Option<OpenRequest>,
    backlog: Backlog,
    /// How many entries were read.
    count: u64,
    /// The offset of the last entry that was read.
    after: u64,
}

/// The entries that NATS has not delivered yet, according to its last answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Backlog {
    Empty,
    Entries,
    /// The next entry alone exceeds the bytes of a request.
    LargeEntry,
}

/// A request for entries that NATS has not finished.
struct OpenRequest {
    reply: Subject,
    limits: pull::BatchConfig,
    sent_at: Instant,
    heard_at: Instant,
    /// The number of entries that NATS has delivered so far. `bytes` is their size.
    entries: usize,
    bytes: usize,
}

/// Whether NATS will send more answers to a request.
enum RequestProgress {
    Open,
    Ended,
}

impl OpenRequest {
    /// When the node ends the request by itself. On a slow link, entries still arrive after the expiry.
    fn ends_at(&self) -> Instant {
        self.heard_at.max(self.sent_at + REQUEST_LIFE) + REPORT_WITHIN
    }

    /// Counts a delivered entry. NATS does not report the end of a request that has reached a limit exactly, so the
    /// counts must show it. They can exceed the limits, if they include late entries of the previous request.
    fn count_entry(&mut self, bytes: usize) -> RequestProgress {
        self.entries += 1;
        self.bytes += bytes;
        if self.entries >= self.limits.batch || self.bytes >= self.limits.max_bytes {
            RequestProgress::Ended
        } else {
            RequestProgress::Open
        }
    }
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
        let client = jetstream.client();
        let inbox = client.new_inbox();
        let answers = client.subscribe(format!("{inbox}.*")).await?;
        let consumer = jetstream.create_consumer_on_stream(config, stream).await?;
        let backlog = Backlog::of(consumer.cached_info().num_pending);
        Ok(Self {
            jetstream: jetstream.clone(),
            consumer,
            inbox,
            answers,
            requests: 0,
            open: None,
            backlog,
            count: 0,
            after,
        })
    }

    pub(crate) fn after(&self) -> u64 {
        self.after
    }

    /// Waits for an entry, and returns it with others that have arrived. Returns an empty list if none arrives.
    pub(crate) async fn next_entries(&mut self, size: &ReadSize) -> Result<Vec<LogEntry>, Fault> {
        let mut entries = Vec::new();
        let mut deadline = Instant::now() + HEARTBEAT;
        loop {
            let mut request = match self.open.take() {
                Some(request) => request,
                None if entries.is_empty() => self.request(size.begin()).await?,
                None => return Ok(entries),
            };
            let lost_at = request.heard_at + 2 * HEARTBEAT;
            // Wait for the first entry. After that, take only what has arrived, unless the request has `no_wait`: NATS
            // ends such a request at the end of the log, so the rest of its answer is on the way.
            let answer = if entries.is_empty() || request.limits.no_wait {
                timeout_at(deadline.min(lost_at).min(request.ends_at()), self.answers.next()).await.ok()
            } else {
                self.answers.next().now_or_never()
            };
            let Some(answer) = answer else {
                if entries.is_empty() && lost_at <= Instant::now() {
                    return Err("the consumer of the shared log has missed two heartbeats".into());
                }
                if request.ends_at() <= Instant::now() {
                    size.handle_answer(request.bytes, request.sent_at);
                    continue;
                }
                self.open = Some(request);
                return Ok(entries);
            };
            let message = answer.ok_or("JetStream ended the reading of the shared log")?;
            request.heard_at = Instant::now();
            let progress = match message.status {
                None | Some(StatusCode::OK) => {
                    deadline = request.heard_at + HEARTBEAT;
                    let progress = request.count_entry(message.length);
                    entries.push(self.read_entry(message)?);
                    progress
                }
                Some(status) => self.handle_status(&request, status, &message)?,
            };
            match progress {
                RequestProgress::Open => self.open = Some(request),
                RequestProgress::Ended => size.handle_answer(request.bytes, request.sent_at),
            }
        }
    }

    /// Asks NATS for the next entries, up to `max_bytes` unless a single entry is larger.
    async fn request(&mut self, max_bytes: usize) -> Result<OpenRequest, Fault> {
        // The server's `max_request_batch`, or 0.
        let max_entries = match usize::try_from(self.consumer.cached_info().config.max_batch) {
            Ok(allowed @ 1..) => allowed.min(MAX_ENTRIES),
            _ => MAX_ENTRIES,
        };
        let mut limits = pull::BatchConfig {
            batch: max_entries,
            max_bytes,
            no_wait: self.backlog == Backlog::Entries,
            expires: Some(REQUEST_LIFE),
            idle_heartbeat: HEARTBEAT,
            ..Default::default()
        };
        if self.backlog == Backlog::LargeEntry {
            limits.batch = 1;
            limits.max_bytes = 0;
        }
        self.requests += 1;
        let reply = Subject::from(format!("{}.{}", self.inbox, self.requests));
        let sent_at = Instant::now();
        self.consumer.request_batch(limits.clone(), reply.clone()).await?;
        Ok(OpenRequest { reply, limits, sent_at, heard_at: sent_at, entries: 0, bytes: 0 })
    }

    /// Handles a message that is no entry.
    fn handle_status(
        &mut self,
        request: &OpenRequest,
        status: StatusCode,
        message: &Message,
    ) -> Result<RequestProgress, Fault> {
        // The status may belong to an earlier request.
        if message.subject != request.reply {
            return Ok(RequestProgress::Open);
        }
        let text = message.description.as_deref().unwrap_or_default();
        self.backlog = match status {
            StatusCode::IDLE_HEARTBEAT => return Ok(RequestProgress::Open),
            StatusCode::NOT_FOUND | StatusCode::TIMEOUT => Backlog::Empty,
            StatusCode::REQUEST_TERMINATED if text == "Message Size Exceeds MaxBytes" => match request.entries {
                0 => Backlog::LargeEntry,
                _ => Backlog::Entries,
            },
            _ => return Err(format!("expected entries of the shared log, got the status {status} {text}").into()),
        };
        Ok(RequestProgress::Ended)
    }

    /// Converts a delivery to an entry, and advances the reader past it. Fails if an earlier delivery is missing.
    fn read_entry(&mut self, message: Message) -> Result<LogEntry, Fault> {
        let message = jetstream::Message { message, context: self.jetstream.clone() };
        let info = message.info()?;
        self.count += 1;
        // A delivery can be lost between two NATS servers. The stream still has the entry, so the history has no gap:
        // this reader fails, and a new reader gets the entry.
        if info.consumer_sequence != self.count {
            return Err(
                format!("expected delivery {} of the shared log, got {}", self.count, info.consumer_sequence).into()
            );
        }
        self.after = info.stream_sequence;
        self.backlog = Backlog::of(info.pending);
        Ok(LogEntry { offset: self.after, entry: message.message.payload })
    }
}

impl Backlog {
    fn of(pending: u64) -> Self {
        if pending == 0 { Self::Empty } else { Self::Entries }
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_engine::testing::Server;

    use super::*;

    /// NATS has either dropped the request without an answer, or still serves it because it has arrived late.
    #[tokio::test]
    async fn a_request_ends_after_its_time_without_a_word_from_nats() {
        let Some(server) = Server::nats("") else { return };
        let jetstream = jetstream::new(async_nats::connect(server.url()).await.unwrap());
        for (name, entry_bytes) in [("dropped", 1), ("late", 1), ("late-and-large", 100_000)] {
            jetstream.create_stream(name).await.unwrap();
            let size = ReadSize::default();
            let mut reader = JetStreamReader::new(&jetstream, name, 0).await.unwrap();
            let request = reader.request(size.begin()).await.unwrap();
            if name == "dropped" {
                // The new consumer knows nothing of the request.
                reader = JetStreamReader::new(&jetstream, name, 0).await.unwrap();
            }
            let now = Instant::now();
            reader.open = Some(OpenRequest { sent_at: now - 4 * HEARTBEAT, heard_at: now - HEARTBEAT, ..request });
            let append = async {
                for _ in 0..20 {
                    jetstream.publish(name, vec![0; entry_bytes].into()).await.unwrap().await.unwrap();
                }
            };
            let read = async {
                let mut offsets = Vec::new();
                while offsets.len() < 20 {
                    let entries = reader.next_entries(&size).await.unwrap();
                    assert!(!entries.is_empty(), "{name}: the reader is deaf after {offsets:?}");
                    offsets.extend(entries.iter().map(|entry| entry.offset));
                }
                offsets
            };
            assert_eq!(tokio::join!(read, append).0, Vec::from_iter(1..=20), "{name}");
        }
    }
}

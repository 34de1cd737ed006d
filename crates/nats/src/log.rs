//! The shared log: a JetStream stream with one subject. The offset of an entry is its sequence number in the
//! stream.

use std::sync::Arc;
use std::time::Duration;

use async_nats::jetstream::Context;
use async_nats::jetstream::context::{PublishError, PublishErrorKind};
use async_nats::jetstream::message::PublishMessage;
use bytes::Bytes;
use tokio::time::{Instant, timeout};
use wingbeat_channels::hooks::note_broker_delay;
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, LogBounds, LogEntry, LogLimits, SharedLog};
use wingbeat_engine::Calls;

use crate::lost_files::{self, LostFiles};
use crate::reader::JetStreamReader;
use crate::server::{BrokerConnection, BrokerEngine};
use crate::stream::LogStream;

/// How long the node waits for an entry that the stream reports as stored. After that, it checks whether NATS can still
/// read the entry.
const MAX_DELIVERY: Duration = Duration::from_secs(1);

/// One node's access to the shared log.
#[derive(Debug)]
pub(crate) struct BrokerLog {
    calls: Calls<BrokerEngine>,
    stream: Arc<LogStream>,
    lost: Arc<LostFiles>,
}

impl BrokerLog {
    pub(crate) fn new(calls: Calls<BrokerEngine>, limits: LogLimits, replicas: usize) -> Self {
        let stream = Arc::new(LogStream::new(&calls.engine().subjects, limits, replicas));
        Self { calls, stream, lost: Arc::default() }
    }
}

impl SharedLog for BrokerLog {
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move { self.append_new(id, entry).await.map(drop) })
    }

    fn append_new(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<bool, AdapterError>> {
        let (stream, lost) = (self.stream.clone(), self.lost.clone());
        Box::pin(self.calls.call(move |BrokerConnection { jetstream, .. }| async move {
            lost.check(stream.name())?;
            if stream.is_outdated() {
                stream.ensure(&jetstream).await?;
            }
            match append(&jetstream, &stream, id, entry.clone()).await {
                Err(error) if error.kind() == PublishErrorKind::StreamNotFound => {
                    stream.ensure(&jetstream).await?;
                    Ok(append(&jetstream, &stream, id, entry).await?)
                }
                appended => Ok(appended?),
            }
        }))
    }

    fn bounds(&self) -> BoxFuture<'_, Result<LogBounds, AdapterError>> {
        let (stream, lost) = (self.stream.clone(), self.lost.clone());
        Box::pin(self.calls.call(move |BrokerConnection { jetstream, .. }| async move {
            let state = stream.ensure(&jetstream).await?;
            let first = if state.messages == 0 { state.last_sequence + 1 } else { state.first_sequence };
            lost.forget_if(|offset| !(first..=state.last_sequence).contains(&offset));
            Ok(LogBounds { first, last: state.last_sequence })
        }))
    }

    fn read(&self, after: u64) -> BoxFuture<'_, Result<Vec<LogEntry>, AdapterError>> {
        let (stream, lost) = (self.stream.clone(), self.lost.clone());
        Box::pin(self.calls.call(move |connection| async move {
            let mut reader = match connection.take_reader().filter(|reader| reader.after() == after) {
                Some(reader) => reader,
                None => JetStreamReader::new(&connection.jetstream, stream.name(), after).await?,
            };
            let mut entries = reader.next_entries().await?;
            if entries.is_empty() && lost_files::counts(&connection.jetstream, stream.name(), after + 1).await? {
                match timeout(MAX_DELIVERY, reader.next_entries()).await {
                    Ok(late) => entries = late?,
                    // Returning here drops the reader, so the next read creates a new consumer. The old consumer may be
                    // on a frozen server.
                    Err(_) => {
                        return lost.probe(&connection.jetstream, stream.name(), after + 1).await.map(|()| entries);
                    }
                }
            }
            lost.forget_if(|offset| entries.last().is_some_and(|entry| entry.offset >= offset));
            // Only a completed read keeps its reader. A cancelled read drops it, because the reader may have taken
            // entries that the caller never got.
            connection.keep_reader(reader);
            Ok(entries)
        }))
    }

    fn set_limits(&self, limits: Option<LogLimits>) {
        self.stream.set_limits(limits);
    }
}

/// Appends an entry. Returns `false` if NATS has ignored the entry, because it has recently stored one with this `id`.
async fn append(jetstream: &Context, stream: &LogStream, id: u64, entry: Bytes) -> Result<bool, PublishError> {
    let message = PublishMessage::build().payload(entry).message_id(format!("{id:x}")).expected_stream(stream.name());
    let sent_at = Instant::now();
    let ack = jetstream.send_publish(stream.subject(), message).await?.await?;
    note_broker_delay(sent_at.elapsed());
    Ok(!ack.duplicate)
}

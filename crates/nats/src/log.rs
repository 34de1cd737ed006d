//! The shared log: a JetStream stream with one subject. The offset of an entry is its sequence number in the
//! stream.

use std::sync::Arc;
use std::time::Duration;

use async_nats::jetstream::context::{PublishError, PublishErrorKind};
use async_nats::jetstream::message::PublishMessage;
use async_nats::jetstream::stream::{Info, State};
use async_nats::jetstream::{Context, ErrorCode};
use bytes::Bytes;
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::time::{Instant, timeout};
use wingbeat_channels::hooks::note_broker_delay;
use wingbeat_channels::pubsub::{
    AdapterError, BoxFuture, LogBounds, LogCapacity, LogEntry, LogLimits, NewEntry, SharedLog, TooLarge,
};
use wingbeat_engine::hooks::ReadSize;
use wingbeat_engine::{Calls, Fault};

use crate::lost_files::{self, LostFiles};
use crate::reader::JetStreamReader;
use crate::records::code;
use crate::server::{BrokerConnection, BrokerEngine};
use crate::space;
use crate::stream::{LogStream, request, why_not_purge};

/// How long the node waits for an entry that the stream reports as stored. After that, it checks whether NATS can still
/// read the entry.
const MAX_DELIVERY: Duration = Duration::from_secs(1);

/// How long a NATS cluster may need to elect a leader for the stream. A round takes up to 9 s, and can end without a
/// winner.
const MAX_ELECTION: Duration = Duration::from_secs(30);

/// One node's access to the shared log.
#[derive(Debug)]
pub(crate) struct BrokerLog {
    calls: Calls<BrokerEngine>,
    stream: Arc<LogStream>,
    lost: Arc<LostFiles>,
    read_size: ReadSize,
}

impl BrokerLog {
    pub(crate) fn new(calls: Calls<BrokerEngine>, limits: LogLimits, replicas: usize) -> Self {
        let stream = Arc::new(LogStream::new(&calls.engine().subjects, limits, replicas));
        Self { calls, stream, lost: Arc::default(), read_size: ReadSize::default() }
    }

    async fn read_from(&self, connection: &BrokerConnection, after: u64) -> Result<Vec<LogEntry>, Fault> {
        let Self { stream, lost, read_size, .. } = self;
        let kept = connection.reader.lock().take();
        let mut reader = match kept.filter(|reader| reader.after() == after) {
            Some(reader) => reader,
            None => Box::pin(JetStreamReader::new(&connection.jetstream, stream.name(), after)).await?,
        };
        let mut entries = reader.next_entries(read_size).await?;
        if entries.is_empty() && lost_files::counts(&connection.jetstream, stream.name(), after + 1).await? {
            match timeout(MAX_DELIVERY, reader.next_entries(read_size)).await {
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
        *connection.reader.lock() = Some(reader);
        Ok(entries)
    }
}

impl SharedLog for BrokerLog {
    fn append(&self, id: u64, entry: Bytes) -> BoxFuture<'_, Result<(), AdapterError>> {
        Box::pin(async move { self.append_many(vec![NewEntry::new(id, entry)]).await.map(drop) })
    }

    fn append_many(&self, entries: Vec<NewEntry>) -> BoxFuture<'_, Result<Vec<bool>, AdapterError>> {
        let stream = self.stream.clone();
        let lost = self.lost.clone();
        Box::pin(self.calls.call(move |connection| async move {
            let BrokerConnection { client, jetstream, .. } = BrokerConnection::clone(&connection.current());
            lost.check(stream.name())?;
            if stream.is_outdated() {
                stream.ensure(&client).await?;
            }
            let max_bytes = stream.max_entry_bytes(&jetstream);
            let first_bytes = entries.first().map_or(0, |new| new.entry.len());
            TooLarge::check("an entry", first_bytes, max_bytes).map_err(AdapterError::from)?;
            let entries = &entries[..count_sent_together(&entries, max_bytes)];
            match append(&jetstream, &stream, entries).await {
                Err(error) if error.kind() == PublishErrorKind::StreamNotFound => {
                    stream.ensure(&client).await?;
                    Ok(append(&jetstream, &stream, entries).await?)
                }
                Err(error) if space::is_exceeded(&error) => Err(AdapterError::BrokerFull(error.into()).into()),
                appended => Ok(appended?),
            }
        }))
    }

    fn trim(&self, first: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        let stream = self.stream.clone();
        Box::pin(self.calls.call(move |connection| async move {
            let jetstream = connection.current().jetstream.clone();
            let Info { config, state, .. } = request(&jetstream, "INFO", stream.name(), &()).await?;
            let bounds = bounds_of(&jetstream, &stream, &state).await?;
            // NATS would purge the whole stream for a number below 2, or beyond the end.
            if bounds.first < first && first <= bounds.last && why_not_purge(&jetstream, &config).is_none() {
                request::<IgnoredAny>(&jetstream, "PURGE", stream.name(), &json!({ "seq": first })).await?;
            }
            Ok(())
        }))
    }

    fn capacity(&self) -> BoxFuture<'_, Result<LogCapacity, AdapterError>> {
        let stream = self.stream.clone();
        Box::pin(self.calls.call(move |connection| async move { stream.capacity(&connection.current().client).await }))
    }

    fn bounds(&self) -> BoxFuture<'_, Result<LogBounds, AdapterError>> {
        let stream = self.stream.clone();
        let lost = self.lost.clone();
        Box::pin(self.calls.call(move |connection| async move {
            let BrokerConnection { client, jetstream, .. } = BrokerConnection::clone(&connection.current());
            let state = stream.ensure(&client).await?;
            let bounds = bounds_of(&jetstream, &stream, &state).await?;
            lost.forget_if(|offset| !(bounds.first..=bounds.last).contains(&offset));
            Ok(bounds)
        }))
    }

    fn read(&self, after: u64) -> BoxFuture<'_, Result<Vec<LogEntry>, AdapterError>> {
        // Most reads only wait for an entry that the reader has already requested, and need not wake the link's thread.
        Box::pin(self.calls.call_in_place(move |connection| async move {
            loop {
                let current = connection.current();
                tokio::select! {
                    biased;
                    entries = self.read_from(&current, after) => return entries,
                    // After a move, the read continues on the new connection.
                    reason = current.session.ended() => {
                        if connection.current().session.has_ended() {
                            return Err(reason.into());
                        }
                    }
                }
            }
        }))
    }

    fn set_limits(&self, limits: Option<LogLimits>) {
        self.stream.set_limits(limits);
    }

    /// The errors cannot tell: during an election, most requests time out or find no responder, as they do if the node
    /// lacks a permission or JetStream is off.
    fn max_election_time(&self) -> Duration {
        if self.stream.is_clustered() { MAX_ELECTION } else { Duration::ZERO }
    }
}

/// How many of the first `entries` one call sends. It stops before an entry that is too large, and before the second
/// entry with a private id. Those must keep their order, but NATS may store an entry after refusing an earlier one.
fn count_sent_together(entries: &[NewEntry], max_bytes: usize) -> usize {
    let mut has_private = false;
    for (index, new) in entries.iter().enumerate() {
        if new.entry.len() > max_bytes || (new.has_private_id && has_private) {
            return index;
        }
        has_private |= new.has_private_id;
    }
    entries.len()
}

/// Sends all entries before it waits for the answers. Returns for each entry up to the first failure whether its id is
/// new. Fails only if the first entry does.
async fn append(jetstream: &Context, stream: &LogStream, entries: &[NewEntry]) -> Result<Vec<bool>, PublishError> {
    let sent_at = Instant::now();
    let mut answers = Vec::with_capacity(entries.len());
    for NewEntry { id, entry, .. } in entries {
        let message = PublishMessage::build().payload(entry.clone()).message_id(format!("{id:x}"));
        answers.push(jetstream.send_publish(stream.subject(), message.expected_stream(stream.name())).await?);
    }
    let mut are_new = Vec::with_capacity(entries.len());
    for answer in answers {
        match answer.await {
            Ok(ack) => are_new.push(!ack.duplicate),
            Err(error) if are_new.is_empty() => return Err(error),
            Err(_) => return Ok(are_new),
        }
    }
    note_broker_delay(sent_at.elapsed());
    Ok(are_new)
}

async fn bounds_of(jetstream: &Context, stream: &LogStream, state: &State) -> Result<LogBounds, Fault> {
    let mut last = state.last_sequence;
    let first = if state.messages == 0 { last + 1 } else { state.first_sequence };
    // In a full account, NATS 2.9 uses up a number for each entry that it refuses. A node that waited for such an entry
    // would never get ready. NATS then finds no "last" message either, so this bisects.
    let mut least = (first + state.messages).saturating_sub(1);
    while least < last {
        let middle = least.midpoint(last + 1);
        let next = json!({ "seq": middle, "next_by_subj": stream.subject() });
        match request(jetstream, "MSG.GET", stream.name(), &next).await {
            Ok(IgnoredAny) => least = middle,
            Err(error) if code(&*error) == Some(ErrorCode::NO_MESSAGE_FOUND) => last = middle - 1,
            Err(error) => return Err(error),
        }
    }
    Ok(LogBounds { first, last })
}

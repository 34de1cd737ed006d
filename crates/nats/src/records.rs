//! The JetStream stream that stores the leases. It keeps one record for each subject, and replaces it only by a
//! compare-and-set. `ledger.rs` says what the records mean.
//!
//! Only the stream's leader answers a read. But a server that is cut off takes some seconds to notice that it no longer
//! leads, so a read may return an outdated record. Only a successful compare-and-set proves that the record was
//! current.
//!
//! NATS before 2.9.15 crashes if it gets a read while it creates the stream, even for another node. So a node reads
//! from such a server only after the stream's state has shown a record. The node skips this precaution in a NATS
//! cluster, because there the state may come from a server that is behind.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use async_nats::jetstream::context::{PublishErrorKind, RequestErrorKind};
use async_nats::jetstream::message::{PublishMessage, StreamMessage};
use async_nats::jetstream::response::Response;
use async_nats::jetstream::stream::{Config, DiscardPolicy, Info, RawMessage, StorageType};
use async_nats::jetstream::{self, Context, ErrorCode};
use bytes::Bytes;
use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use wingbeat_engine::Fault;
use wingbeat_engine::hooks::silence::{CHECK_INTERVAL, RoundTrip};

use crate::space;
use crate::subjects::Subjects;

/// The time between two repetitions of a read that has no answer.
const REPEAT_AFTER: Duration = CHECK_INTERVAL.checked_div(2).unwrap();

/// In an account that requires a size, the stream begins with space for this many records.
const FIRST_RECORDS: i64 = 1_024;

/// More than the size of a record. The stream must reach its limit of records first: at its limit of bytes, NATS also
/// refuses renewals, and 2.9 can drop the oldest record.
const RECORD_BYTES: i64 = 1_024;

/// In a stream with a size limit, each of the 256 records of online reports may take this fraction of the limit. That
/// leaves half of the stream to the leases.
const ONLINE_RECORDS_PER_STREAM: i64 = 2 * 256;

/// The description of a stream whose size is not an operator's choice.
const GROWS: &str = "Wingbeat raises the limits when this stream is full";

/// A message of the stream.
pub(crate) struct StreamRecord {
    pub(crate) subject: String,
    pub(crate) sequence: u64,
    /// When NATS stored the record, in microseconds since 1970.
    pub(crate) micros: u64,
    pub(crate) payload: Bytes,
}

impl StreamRecord {
    pub(crate) fn parse<T: DeserializeOwned>(&self) -> Result<T, Fault> {
        serde_json::from_slice(&self.payload)
            .map_err(|error| format!("expected a record of Wingbeat in {}: {error}", self.subject).into())
    }
}

/// Estimates the clock of NATS. It keeps a recent timestamp of NATS in microseconds, and the local instant at which the
/// node learnt that timestamp.
#[derive(Default)]
pub(crate) struct NatsClock(Mutex<Option<(u64, Instant)>>);

impl NatsClock {
    /// The time of NATS, or a little less. It is 0 until this node has written a record.
    pub(crate) fn micros(&self) -> u64 {
        let known = *self.0.lock();
        known.map_or(0, |(micros, since)| micros + since.elapsed().as_micros() as u64)
    }

    pub(crate) fn set(&self, micros: u64) {
        *self.0.lock() = Some((micros, Instant::now()));
    }
}

/// Reads and writes the records in the stream of the leases, over one connection to NATS.
#[derive(Clone)]
pub(crate) struct LeaseStream {
    jetstream: Context,
    stream: String,
    /// The wildcard for the subjects of all records.
    all: String,
    is_known_readable: Arc<AtomicBool>,
    round_trip: Arc<RoundTrip>,
}

impl LeaseStream {
    pub(crate) fn new(jetstream: Context, subjects: &Subjects, round_trip: Arc<RoundTrip>) -> Self {
        let stream = subjects.leases_stream();
        let all = subjects.leases(">");
        Self { jetstream, stream, all, is_known_readable: Arc::default(), round_trip }
    }

    pub(crate) fn round_trip(&self) -> Duration {
        self.round_trip.estimate()
    }

    /// Creates the stream if it does not exist. An existing stream stays as it is, but the call fails if the stream's
    /// settings let NATS drop records.
    pub(crate) async fn ensure(&self, replicas: usize) -> Result<(), Fault> {
        let wanted = Config {
            name: self.stream.clone(),
            subjects: vec![self.all.clone()],
            max_messages_per_subject: 1,
            discard: DiscardPolicy::New,
            num_replicas: replicas,
            storage: StorageType::File,
            ..Config::default()
        };
        let Info { config, .. } = match self.request("INFO", &()).await {
            Err(error) if is_missing_stream(&error) => self.create(&wanted).await?,
            info => info?,
        };
        let Config { name, max_age, discard, retention, num_replicas, .. } = config;
        if !max_age.is_zero() || discard != wanted.discard || retention != wanted.retention {
            return Err(format!(
                "expected no max_age, discard new and retention by limits in the stream {name}, it has {max_age:?}, \
                 {discard:?} and {retention:?}; see `nats stream edit {name}`"
            )
            .into());
        }
        if num_replicas < replicas {
            tracing::warn!("expected {replicas} replicas of the stream {name}, it has {num_replicas}; delete it");
        }
        Ok(())
    }

    async fn create(&self, wanted: &Config) -> Result<Info, Fault> {
        match self.request("CREATE", wanted).await {
            Err(error) if wanted.num_replicas == 1 && code(&*error) == Some(ErrorCode::STORAGE_RESOURCES_EXCEEDED) => {
                self.request("CREATE", &Config { storage: StorageType::Memory, ..wanted.clone() }).await
            }
            Err(error) if code(&*error) == Some(ErrorCode::STREAM_MAX_BYTES_REQUIRED) => {
                let limited = Config {
                    max_messages: FIRST_RECORDS,
                    max_bytes: FIRST_RECORDS * RECORD_BYTES,
                    description: Some(GROWS.into()),
                    ..wanted.clone()
                };
                self.request("CREATE", &limited).await
            }
            created => created,
        }
    }

    /// Doubles the size of the stream if a node has chosen it, and no other call has just made space.
    async fn grow(&self) -> Result<(), Fault> {
        let described: Value = self.request("INFO", &()).await?;
        let Info { config, state, .. } = Info::deserialize(&described)?;
        let three_quarters = config.max_messages.cast_unsigned() / 4 * 3;
        if config.description.as_deref() == Some(GROWS) && state.messages > three_quarters {
            self.double(described, &config).await?;
        }
        Ok(())
    }

    /// Doubles the limits of the stream. `described` is the information about it, which includes `config`.
    async fn double(&self, mut described: Value, config: &Config) -> Result<(), Fault> {
        described["config"]["max_msgs"] = config.max_messages.saturating_mul(2).into();
        described["config"]["max_bytes"] = config.max_bytes.saturating_mul(2).into();
        self.request::<IgnoredAny>("UPDATE", &described["config"]).await.map(drop)
    }

    /// Writes records of online reports, each to its subject. Fails if one of them does not fit, but still writes the
    /// others.
    pub(crate) async fn store_online(&self, records: Vec<(String, Bytes)>) -> Result<(), Fault> {
        let largest = records.iter().map(|(_, record)| record.len() as i64).max().unwrap_or(0);
        let max_bytes = self.reserve_online(largest).await?;
        let write = |(subject, record): (String, Bytes)| async move {
            let message = PublishMessage::build().payload(record).expected_stream(&self.stream);
            self.jetstream.send_publish(subject, message).await?.await
        };
        let fitting = records.into_iter().filter(|(_, record)| record.len() as i64 <= max_bytes);
        let writes = Vec::from_iter(fitting.map(write));
        let failure = join_all(writes).await.into_iter().find_map(Result::err);
        if let Some(error) = failure {
            // If the stream grows, the caller's next attempt may succeed.
            if space::is_exceeded(&error) {
                self.grow().await?;
            }
            return Err(error.into());
        }
        if largest > max_bytes {
            return Err(format!("the list needs more than half of max_bytes in the stream {}", self.stream).into());
        }
        Ok(())
    }

    /// Returns the size that a record of online reports may have. If that is less than `wanted_bytes`, this first tries
    /// to enlarge the stream.
    async fn reserve_online(&self, wanted_bytes: i64) -> Result<i64, Fault> {
        loop {
            let described: Value = self.request("INFO", &()).await?;
            let Info { config, .. } = Info::deserialize(&described)?;
            if (1..FIRST_RECORDS).contains(&config.max_messages) {
                let stream = &self.stream;
                return Err(format!("expected max_msgs of at least {FIRST_RECORDS} in the stream {stream}").into());
            }
            let max_bytes = if config.max_bytes > 0 { config.max_bytes / ONLINE_RECORDS_PER_STREAM } else { i64::MAX };
            let may_grow = config.description.as_deref() == Some(GROWS);
            if max_bytes >= wanted_bytes || !may_grow || self.double(described, &config).await.is_err() {
                return Ok(max_bytes);
            }
        }
    }

    pub(crate) async fn read(&self, subject: &str) -> Result<Option<StreamRecord>, Fault> {
        self.message(json!({ "last_by_subj": subject })).await
    }

    /// As [`read`](Self::read), but repeats an unanswered request, and fails if a repetition is answered before the
    /// first request.
    ///
    /// Until a frozen leader is replaced, requests get no answer at all. The failure therefore means that there is a
    /// leader again, and that the caller can retry without waiting for its timeout.
    pub(crate) async fn read_unless_lost(&self, subject: &str) -> Result<Option<StreamRecord>, Fault> {
        let repeat = async {
            sleep(REPEAT_AFTER).await;
            while timeout(REPEAT_AFTER, self.read(subject)).await.is_err() {}
        };
        tokio::select! {
            biased;
            record = self.read(subject) => record,
            () = repeat => Err("JetStream has lost a request, as it does while it elects a leader".into()),
        }
    }

    /// Returns the time at which NATS stored the record with this sequence number. It has to read the record, because
    /// NATS's answer to a write contains no timestamp.
    pub(crate) async fn time(&self, subject: &str, sequence: u64) -> Result<u64, Fault> {
        match self.read(subject).await? {
            Some(record) if record.sequence == sequence => Ok(record.micros),
            _ => Err(format!("expected the record {sequence} in {subject}, but NATS has lost or replaced it").into()),
        }
    }

    /// Returns the first record after the sequence number `after`.
    pub(crate) async fn next(&self, after: u64) -> Result<Option<StreamRecord>, Fault> {
        self.message(json!({ "seq": after + 1, "next_by_subj": self.all })).await
    }

    /// Writes a record by compare-and-set: only if the subject's record has the sequence number `old`, or, with `None`,
    /// if the subject has no record. Returns the new sequence number, or `None` if the comparison has failed.
    pub(crate) async fn replace(
        &self,
        subject: &str,
        old: Option<u64>,
        value: &impl Serialize,
    ) -> Result<Option<u64>, Fault> {
        let message = PublishMessage::build().payload(serde_json::to_vec(value)?.into()).expected_stream(&self.stream);
        let message = message.expected_last_subject_sequence(old.unwrap_or(0));
        let mut answer = self.jetstream.send_publish(subject.to_owned(), message.clone()).await?.await;
        if answer.as_ref().is_err_and(|error| space::is_exceeded(error)) {
            self.grow().await?;
            answer = self.jetstream.send_publish(subject.to_owned(), message).await?.await;
        }
        match answer {
            Ok(ack) => Ok(Some(ack.sequence)),
            Err(error) if error.kind() == PublishErrorKind::WrongLastSequence => Ok(None),
            // Despite its name, this error only means that no server has answered, as in an election. The read below
            // finds out whether the stream is missing.
            Err(error) if error.kind() == PublishErrorKind::StreamNotFound => {
                self.forget_readable();
                self.read(subject).await?;
                Err(error.into())
            }
            // A NATS cluster returns this error while its servers store another write to the subject. That counts as a
            // failed comparison.
            Err(error)
                if std::error::Error::source(&error).and_then(code)
                    == Some(ErrorCode::STREAM_WRONG_LAST_SEQUENCE_CONSTANT) =>
            {
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Removes a record without a trace, unless it was replaced. A removal by the sequence number alone could hit
    /// another subject, in a stream that was created again.
    pub(crate) async fn remove(&self, record: &StreamRecord) -> Result<(), Fault> {
        let request = json!({ "filter": record.subject, "seq": record.sequence + 1 });
        self.request::<IgnoredAny>("PURGE", &request).await.map(drop)
    }

    async fn message(&self, request: Value) -> Result<Option<StreamRecord>, Fault> {
        #[derive(Deserialize)]
        struct Found {
            message: RawMessage,
        }

        if !self.is_readable().await? {
            return Ok(None);
        }
        let StreamMessage { subject, sequence, payload, time, .. } = match self.request("MSG.GET", &request).await {
            Ok(Found { message }) => message.try_into()?,
            Err(error) if code(&*error) == Some(ErrorCode::NO_MESSAGE_FOUND) => return Ok(None),
            Err(error) => return Err(error),
        };
        let micros = SystemTime::from(time).duration_since(SystemTime::UNIX_EPOCH)?.as_micros() as u64;
        Ok(Some(StreamRecord { subject: subject.to_string(), sequence, micros, payload }))
    }

    /// Whether a read is safe: NATS before 2.9.15 can crash at a read while it creates the stream. `false` also means
    /// that the stream is empty, so the caller need not read.
    async fn is_readable(&self) -> Result<bool, Fault> {
        if self.is_known_readable.load(Ordering::Relaxed) {
            return Ok(true);
        }
        let client = self.jetstream.client();
        let is_readable = client.is_server_compatible(2, 9, 15)
            || client.server_info().cluster.is_some()
            || self.request::<Info>("INFO", &()).await?.state.messages > 0;
        if is_readable {
            self.is_known_readable.store(true, Ordering::Relaxed);
        }
        Ok(is_readable)
    }

    /// Makes `is_readable` check again. The stream may be missing, so another node may soon create it, and old NATS
    /// servers crash at a read during the creation.
    fn forget_readable(&self) {
        self.is_known_readable.store(false, Ordering::Relaxed);
    }

    async fn request<T: DeserializeOwned>(&self, verb: &str, body: &impl Serialize) -> Result<T, Fault> {
        let body = serde_json::to_value(body)?;
        Ok(T::deserialize(&self.request_json(verb, &body).await?)?)
    }

    async fn request_json(&self, verb: &str, body: &Value) -> Result<Value, Fault> {
        let sent_at = tokio::time::Instant::now();
        let response = self.jetstream.request(format!("STREAM.{verb}.{}", self.stream), body).await;
        if response.is_ok() {
            self.round_trip.handle_answer(sent_at);
        }
        match response {
            Ok(Response::Ok(answer)) => Ok(answer),
            Ok(Response::Err { error }) => {
                if error.error_code() == ErrorCode::STREAM_NOT_FOUND {
                    self.forget_readable();
                }
                Err(error.into())
            }
            Err(error) if error.kind() == RequestErrorKind::NoResponders => {
                Err("online reports and rooms need JetStream, but NATS does not offer it: start nats-server with --jetstream".into())
            }
            Err(error) => Err(error.into()),
        }
    }
}

pub(crate) fn is_missing_stream(error: &Fault) -> bool {
    code(&**error) == Some(ErrorCode::STREAM_NOT_FOUND)
}

pub(crate) fn code(error: &(dyn std::error::Error + 'static)) -> Option<ErrorCode> {
    error.downcast_ref().map(jetstream::Error::error_code)
}

//! A lease that this node has begun, and the check that NATS has not lost a write that it confirmed for this lease.
//!
//! After a power failure, the file of a server can lack its last records. So an acquisition counts only once a later
//! write of the lease's record is confirmed. If NATS loses the acquisition, it also loses that write, and the next
//! compare-and-set of the record fails. Acquisitions and renewals that wait at the same time share one write.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use wingbeat_engine::{Fault, TopicKey};

use crate::records::LeaseStream;

/// The record of a lease that has not ended.
#[derive(Serialize, Deserialize)]
pub(crate) struct LeaseRecord {
    pub(crate) node: String,
    pub(crate) epoch: u64,
    pub(crate) duration_micros: u64,
}

pub(crate) struct OwnLease {
    subject: String,
    pub(crate) value: LeaseRecord,
    /// The last write of the lease's record that NATS has confirmed. `None` once the lease has ended.
    last_write: tokio::sync::Mutex<Option<ConfirmedWrite>>,
    pub(crate) grants: Mutex<HashMap<TopicKey, Grant>>,
}

/// A write of the lease's record that NATS has confirmed.
struct ConfirmedWrite {
    written: RecordStamp,
    sent_at: Instant,
    confirmed_at: Instant,
}

#[derive(Clone, Copy)]
pub(crate) struct RecordStamp {
    pub(crate) sequence: u64,
    /// When NATS stored the record, in microseconds since 1970.
    pub(crate) micros: u64,
}

/// A topic that was granted to the lease: its generation, and the sequence number of its record.
#[derive(Clone, Copy)]
pub(crate) struct Grant {
    pub(crate) generation: u64,
    pub(crate) sequence: u64,
}

impl OwnLease {
    /// Creates the state of a lease whose first record was sent at `sent_at`, and has just been confirmed.
    pub(crate) fn new(subject: String, value: LeaseRecord, written: RecordStamp, sent_at: Instant) -> Self {
        let last_write = Some(ConfirmedWrite { written, sent_at, confirmed_at: Instant::now() }).into();
        Self { subject, value, last_write, grants: Mutex::default() }
    }

    /// Renews the lease by writing its record again, unless a confirmed write was sent after `since`. Returns `None` if
    /// the lease has ended, or if NATS has lost one of its writes. All later calls then return `None`, too.
    pub(crate) async fn extend(&self, records: &LeaseStream, since: Instant) -> Result<Option<RecordStamp>, Fault> {
        let mut last_write = self.last_write.lock().await;
        let duration = Duration::from_micros(self.value.duration_micros);
        *last_write = match &*last_write {
            Some(last) if last.sent_at > since => return Ok(Some(last.written)),
            Some(last) if last.confirmed_at.elapsed() <= duration => self.write(records, last.written.sequence).await?,
            _ => None,
        };
        Ok(last_write.as_ref().map(|last| last.written))
    }

    /// Replaces the lease's record if it has the sequence number `confirmed`, or a later one, which comes from a write
    /// whose confirmation has not arrived. Returns `None` if the lease has ended.
    async fn write(&self, records: &LeaseStream, confirmed: u64) -> Result<Option<ConfirmedWrite>, Fault> {
        let mut old = confirmed;
        loop {
            let sent_at = Instant::now();
            if let Some(sequence) = records.replace(&self.subject, Some(old), &self.value).await? {
                let confirmed_at = Instant::now();
                let micros = records.time(&self.subject, sequence).await?;
                return Ok(Some(ConfirmedWrite { written: RecordStamp { sequence, micros }, sent_at, confirmed_at }));
            }
            match records.read(&self.subject).await? {
                Some(record) if record.parse::<Option<LeaseRecord>>()?.is_none() => return Ok(None),
                Some(record) if record.sequence >= confirmed => old = record.sequence,
                // NATS seems to have lost the record, but an outdated read looks the same. So the lease ends only if a
                // compare-and-set of `null` succeeds.
                lost => {
                    let lost = lost.map(|record| record.sequence);
                    if records.replace(&self.subject, lost, &None::<LeaseRecord>).await?.is_some() {
                        return Ok(None);
                    }
                }
            }
        }
    }
}

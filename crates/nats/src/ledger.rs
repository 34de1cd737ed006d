//! The leases of the cluster and the owners of its topics, as JSON records in one stream. NATS can only lose all of
//! them together, and the epoch with them.
//!
//! Nodes of different releases use the same records, so these must keep their form. Their subjects begin with
//! `wingbeat.CLUSTER.leases.`:
//!
//! | subject | record |
//! |---|---|
//! | `epoch` | a number |
//! | `lease.LEASE`, in 16 hexadecimal digits | `{"node":"a","epoch":1,"duration_micros":1}`, or `null` after its end |
//! | `topic.HASH`, the topic's SHA-256 in hexadecimal | `{"lease":1}`; the time of the record is the generation |
//!
//! NATS expires nothing, because each replica would do so at another moment. A node that finds a lease overdue writes
//! its `null`. That is a compare-and-set, as a renewal is, so only one of the two succeeds.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use async_nats::jetstream::Context;
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use wingbeat_channels::pubsub::Claim;
use wingbeat_engine::Fault;

use crate::records::{Clock, Record, Records};
use crate::subjects::Subjects;

/// How many records of live leases a sweep reads within the duration of a lease.
const SWEEP_RECORDS: u32 = 100;

/// The pause between two sweeps, in durations of a lease.
const SWEEP_PAUSE: u32 = 60;

#[derive(Serialize, Deserialize)]
struct Lease {
    node: String,
    epoch: u64,
    duration_micros: u64,
}

#[derive(Serialize, Deserialize)]
struct Owner {
    lease: u64,
}

/// The state that a node keeps from one connection to the next.
pub(crate) struct Local {
    subjects: Subjects,
    duration: Duration,
    replicas: usize,
    clock: Clock,
    sweep: Mutex<Option<JoinHandle<()>>>,
}

impl Local {
    pub(crate) fn new(subjects: Subjects, duration: Duration, replicas: usize) -> Self {
        Self { subjects, duration, replicas, clock: Clock::default(), sweep: Mutex::default() }
    }
}

/// The rules of the leases, on one connection.
pub(crate) struct Ledger {
    records: Records,
    local: Arc<Local>,
}

impl Ledger {
    pub(crate) fn new(jetstream: Context, local: Arc<Local>) -> Self {
        Self { records: Records::new(jetstream, &local.subjects), local }
    }

    pub(crate) async fn begin(self, lease: u64, node: String) -> Result<u64, Fault> {
        self.records.ensure(self.local.replicas).await?;
        let (subject, epoch) = (self.local.subjects.lease(lease), self.epoch(lease).await?);
        let value = Lease { node, epoch, duration_micros: self.local.duration.as_micros().try_into()? };
        // An earlier attempt may have left a record.
        while self.write(&subject, self.records.read(&subject).await?.as_ref(), &value).await?.is_none() {}
        Ok(epoch)
    }

    /// Returns the epoch, or chooses one for a new stream. Writes it again in any case: NATS keeps track of all
    /// sequence numbers since the oldest record.
    async fn epoch(&self, random: u64) -> Result<u64, Fault> {
        let subject = self.local.subjects.leases("epoch");
        let new = random ^ SystemTime::UNIX_EPOCH.elapsed()?.as_nanos() as u64;
        loop {
            let old = self.records.read(&subject).await?;
            let epoch = old.as_ref().map_or(Ok(new), Record::parse)?;
            if self.records.replace(&subject, old.as_ref(), &epoch).await?.is_some() {
                return Ok(epoch);
            }
        }
    }

    pub(crate) async fn renew(self, lease: u64) -> Result<bool, Fault> {
        while let Some((old, value)) = self.own(lease).await? {
            if let Some(new) = self.write(&old.subject, Some(&old), &value).await? {
                self.start_sweep(new.sequence);
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(crate) async fn end(self, lease: u64) -> Result<(), Fault> {
        self.end_if_over(&self.local.subjects.lease(lease), u64::MAX).await.map(drop)
    }

    pub(crate) async fn claim(self, lease: u64, subject: String) -> Result<Claim, Fault> {
        while let (Some(_), old) = tokio::try_join!(self.own(lease), self.records.read(&subject))? {
            if let Some(owner) = old.as_ref().map(Record::parse::<Owner>).transpose()?
                && owner.lease != lease
                && let Some((_, Lease { node, .. })) = self.live(&self.local.subjects.lease(owner.lease)).await?
            {
                return Ok(Claim::Held { node });
            }
            if let Some(new) = self.write(&subject, old.as_ref(), &Owner { lease }).await? {
                // The lease may have ended while the write was on its way.
                return Ok(self
                    .own(lease)
                    .await?
                    .map_or(Claim::NoLease, |_| Claim::Granted { generation: new.micros }));
            }
        }
        Ok(Claim::NoLease)
    }

    pub(crate) async fn release(self, subject: String, generation: u64) -> Result<(), Fault> {
        match self.records.read(&subject).await? {
            Some(record) if record.micros == generation => self.records.remove(&record).await,
            _ => Ok(()),
        }
    }

    /// Replaces `old`, and reads the new record for its time. Returns `None` if another write came before or after.
    async fn write(&self, subject: &str, old: Option<&Record>, new: &impl Serialize) -> Result<Option<Record>, Fault> {
        let Some(sequence) = self.records.replace(subject, old, new).await? else { return Ok(None) };
        let record = self.records.read(subject).await?.filter(|record| record.sequence == sequence);
        Ok(record.inspect(|record| self.local.clock.set(record.micros)))
    }

    /// Returns a lease that has not ended, and was begun in this epoch.
    async fn own(&self, lease: u64) -> Result<Option<(Record, Lease)>, Fault> {
        let (lease, epoch) = (self.local.subjects.lease(lease), self.local.subjects.leases("epoch"));
        let (live, epoch) = tokio::try_join!(self.live(&lease), self.records.read(&epoch))?;
        let epoch = epoch.as_ref().map(Record::parse).transpose()?;
        Ok(live.filter(|(_, lease)| Some(lease.epoch) == epoch))
    }

    /// Returns a lease that has not ended. `None` is final.
    async fn live(&self, subject: &str) -> Result<Option<(Record, Lease)>, Fault> {
        self.end_if_over(subject, self.local.clock.micros()).await
    }

    /// Ends a lease that is over at the time `micros`. Returns the lease if it is not.
    async fn end_if_over(&self, subject: &str, micros: u64) -> Result<Option<(Record, Lease)>, Fault> {
        loop {
            let old = match self.records.read(subject).await? {
                Some(record) => match record.parse::<Option<Lease>>()? {
                    Some(lease) if micros.saturating_sub(record.micros) <= lease.duration_micros => {
                        return Ok(Some((record, lease)));
                    }
                    Some(_) => Some(record),
                    None => return Ok(None),
                },
                // An outdated read lacks a new lease, so this needs the write, too.
                None => None,
            };
            if self.records.replace(subject, old.as_ref(), &None::<Lease>).await?.is_some() {
                return Ok(None);
            }
        }
    }

    /// Starts a sweep of the records before the sequence number `end`, unless the last one or its pause still runs.
    fn start_sweep(self, end: u64) {
        let local = self.local.clone();
        let mut sweep = local.sweep.lock().unwrap_or_else(PoisonError::into_inner);
        if sweep.as_ref().is_none_or(JoinHandle::is_finished) {
            *sweep = Some(tokio::spawn(async move {
                if let Err(error) = self.sweep(end).await {
                    tracing::warn!(%error, "cannot remove the records of ended leases; the next sweep tries again");
                }
                sleep(self.local.duration.saturating_mul(SWEEP_PAUSE)).await;
            }));
        }
    }

    /// Removes the records of ended leases and of their topics. It pauses after each record that stays, so more rooms
    /// make it take longer, but cause no more requests a second.
    async fn sweep(&self, end: u64) -> Result<(), Fault> {
        let Local { subjects, duration, .. } = &*self.local;
        let (mut after, mut ended) = (0, HashSet::new());
        while let Some(record) = self.records.next(after).await?.filter(|record| record.sequence < end) {
            after = record.sequence;
            let lease = match record.subject.rsplit('.').nth(1) {
                Some("topic") => subjects.lease(record.parse::<Owner>()?.lease),
                Some("lease") => record.subject.clone(),
                _ => continue,
            };
            if ended.contains(&lease) || self.live(&lease).await?.is_none() {
                ended.insert(lease);
                self.records.remove(&record).await?;
            } else {
                sleep(*duration / SWEEP_RECORDS).await;
            }
        }
        Ok(())
    }
}

//! The leases of the cluster and the owners of its topics, as JSON records in one stream. If NATS loses the stream, it
//! loses the epoch, too. `own_lease.rs` notices the loss of the last records.
//!
//! A lease says that a node is alive, and expires unless the node renews it. A node acquires a topic under its lease,
//! and owns the topic until it releases it or the lease ends. The epoch is a random number that identifies the stream's
//! contents: a different epoch shows that they were lost.
//!
//! Nodes of different releases use the same records, so these must keep their form. Their subjects begin with
//! `wingbeat.CLUSTER.leases.`:
//!
//! | subject | record |
//! |---|---|
//! | `epoch` | a number |
//! | `lease.LEASE`, in 16 hexadecimal digits | `{"node":"a","epoch":1,"duration_micros":1}`, or `null` after its end |
//! | `topic.HASH`, the topic's SHA-256 in hexadecimal | `{"lease":1}`, or `{"lease":0}` after a release |
//! | `online.KEY`, from 0 to 255 | a record of online reports, which may be empty |
//!
//! Each granted acquisition has a generation, which orders the owners of a topic. It is a timestamp on the clock of
//! NATS, between the write of the topic's record and the answer to its acquisition.
//!
//! The records have no expiry in NATS, because each replica would expire them at another moment. Instead, a node that
//! finds an expired lease replaces its record by `null`. This write and a renewal are both a compare-and-set, so only
//! one of the two succeeds.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;
use wingbeat_channels::pubsub::Claim;
use wingbeat_engine::{Fault, TopicKey};

use crate::own_lease::{Grant, LeaseRecord, OwnLease, RecordStamp};
use crate::records::{LeaseStream, NatsClock, StreamRecord, is_missing_stream};
use crate::subjects::Subjects;
use crate::sweep::Sweeper;

/// The lease number in the record of a released topic. No node begins a lease with this number. Releasing a topic
/// does not remove its record, because NATS 2.9 needs about 15 times as long for a removal as for a write.
pub(crate) const NOBODY: u64 = 0;

/// How long a node assumes that a lease is still live after it has read the lease's record. A draining node keeps
/// running for longer than this after its lease has ended, so it can still answer the nodes that take it for the owner
/// of a room.
const TRUST_LIVE: Duration = Duration::from_millis(50);

/// How long a node assumes that NATS still has a confirmed write, without checking again. NATS loses records only in a
/// power failure or an election, and both take longer than this.
const TRUST_WRITE: Duration = Duration::from_millis(1_500);

#[derive(Serialize, Deserialize)]
pub(crate) struct OwnerRecord {
    pub(crate) lease: u64,
}

/// Returns the lease that a topic's `record` names as its owner, unless there is no record or it names `own_lease`.
fn other_owner(record: Option<&StreamRecord>, own_lease: u64) -> Result<Option<u64>, Fault> {
    let Some(record) = record else { return Ok(None) };
    let OwnerRecord { lease } = record.parse()?;
    Ok((lease != own_lease).then_some(lease))
}

/// The cached result of reading a lease: the name of its node and the time of the read, or `None` if the lease has
/// ended. Concurrent callers share one request to NATS.
type CachedHolder = Arc<OnceCell<Option<(String, Instant)>>>;

/// A node's own leases, and its cached knowledge of other leases. The node keeps this state from one connection to the
/// next.
pub(crate) struct LocalLeaseState {
    pub(crate) duration: Duration,
    pub(crate) sweeper: Sweeper,
    subjects: Subjects,
    replicas: usize,
    clock: NatsClock,
    own: Mutex<HashMap<u64, Arc<OwnLease>>>,
    holders: Mutex<HashMap<u64, CachedHolder>>,
    /// Whether the topic that this node has last acquired already had a record in NATS. If so, the next topic probably
    /// has one too, so the next acquisition reads the record first, instead of trying a write that would fail.
    expects_record: AtomicBool,
}

impl LocalLeaseState {
    pub(crate) fn new(subjects: Subjects, duration: Duration, replicas: usize) -> Self {
        Self {
            duration,
            sweeper: Sweeper::default(),
            subjects,
            replicas,
            clock: NatsClock::default(),
            own: Mutex::default(),
            holders: Mutex::default(),
            expects_record: AtomicBool::new(false),
        }
    }

    /// Drops this node's state of a lease, so that the node treats the lease as ended even if NATS still has its
    /// record.
    pub(crate) fn forget(&self, lease: u64) {
        self.own.lock().remove(&lease);
        self.holders.lock().remove(&lease);
    }

    fn own(&self, lease: u64) -> Option<Arc<OwnLease>> {
        self.own.lock().get(&lease).cloned()
    }

    /// Finds the lease of this node that was granted the topic `key` with this `generation`. Returns the lease's
    /// number, its state, and the sequence number of the topic's record.
    fn find_grant(&self, key: TopicKey, generation: u64) -> Option<(u64, Arc<OwnLease>, u64)> {
        self.own.lock().iter().find_map(|(lease, own)| {
            let grant = own.grants.lock().get(&key).copied().filter(|grant| grant.generation == generation)?;
            Some((*lease, own.clone(), grant.sequence))
        })
    }
}

/// Begins, renews and ends leases, and acquires and releases topics, over one connection to NATS.
#[derive(Clone)]
pub(crate) struct LeaseLedger {
    pub(crate) records: LeaseStream,
    pub(crate) local: Arc<LocalLeaseState>,
}

impl LeaseLedger {
    /// Writes the first record of a lease, and returns the epoch.
    pub(crate) async fn begin(self, lease: u64, node: String) -> Result<u64, Fault> {
        self.wait_for_leader().await;
        self.records.ensure(self.local.replicas).await?;
        let subject = self.local.subjects.lease(lease);
        let epoch = self.write_epoch(lease).await?;
        let value = LeaseRecord { node, epoch, duration_micros: self.local.duration.as_micros().try_into()? };
        loop {
            // Read first, because an earlier attempt to begin this lease may have left a record, which the write must
            // replace.
            let old = self.records.read(&subject).await?.map(|old| old.sequence);
            let sent_at = Instant::now();
            if let Some(sequence) = self.records.replace(&subject, old, &value).await? {
                let micros = self.records.time(&subject, sequence).await?;
                self.local.clock.set(micros);
                let own = OwnLease::new(subject, value, RecordStamp { sequence, micros }, sent_at);
                self.local.own.lock().insert(lease, Arc::new(own));
                return Ok(epoch);
            }
        }
    }

    /// Waits until JetStream answers, even with an error.
    async fn wait_for_leader(&self) {
        let _ = self.records.read_unless_lost(&self.local.subjects.leases("epoch")).await;
    }

    /// Returns the epoch, a random number by which nodes notice that NATS has lost the stream. Chooses an epoch if the
    /// stream has none.
    ///
    /// The epoch's record is written again even if it exists, so that it never becomes the oldest record: NATS keeps
    /// track of all sequence numbers since the oldest record of a stream.
    async fn write_epoch(&self, random: u64) -> Result<u64, Fault> {
        let subject = self.local.subjects.leases("epoch");
        let new = random ^ SystemTime::UNIX_EPOCH.elapsed()?.as_nanos() as u64;
        loop {
            let old = self.records.read(&subject).await?;
            let epoch = match &old {
                Some(record) => record.parse()?,
                None => new,
            };
            if self.records.replace(&subject, old.map(|old| old.sequence), &epoch).await?.is_some() {
                return Ok(epoch);
            }
        }
    }

    /// Renews a lease of this node. Returns `false` if the lease has ended, or if NATS has lost its records.
    pub(crate) async fn renew(self, lease: u64) -> Result<bool, Fault> {
        let Some(own) = self.local.own(lease) else { return Ok(false) };
        let is_renewed = match self.try_renew(&own).await {
            Err(error) if is_missing_stream(&error) => false,
            is_renewed => is_renewed?,
        };
        if !is_renewed {
            self.local.forget(lease);
        }
        Ok(is_renewed)
    }

    async fn try_renew(&self, own: &OwnLease) -> Result<bool, Fault> {
        let subject = self.local.subjects.leases("epoch");
        let (written, epoch) =
            tokio::try_join!(own.extend(&self.records, Instant::now()), self.records.read_unless_lost(&subject))?;
        let Some(RecordStamp { sequence, micros }) = written else { return Ok(false) };
        self.local.clock.set(micros);
        let has_epoch = epoch.as_ref().map(StreamRecord::parse::<u64>).transpose()? == Some(own.value.epoch);
        if has_epoch {
            self.local.sweeper.handle_renewed(self, sequence);
        }
        Ok(has_epoch)
    }

    pub(crate) async fn end(self, lease: u64) -> Result<(), Fault> {
        self.wait_for_leader().await;
        // At the latest possible time, every lease has expired, so this ends the lease unconditionally.
        self.end_if_expired(lease, u64::MAX).await.map(drop)
    }

    /// Makes `lease` the owner of the topic whose record has this `subject`, unless another live lease owns it.
    ///
    /// Each attempt has three steps. If a step finds that the topic's record has changed, the next attempt begins with
    /// the new record.
    pub(crate) async fn acquire(self, lease: u64, key: TopicKey, subject: String) -> Result<Claim, Fault> {
        let Some(own) = self.local.own(lease) else { return Ok(Claim::NoLease) };
        // If the topic probably has no record, skip the first read. A wrong guess only makes the first write fail.
        let expects_record = &self.local.expects_record;
        let mut record = if expects_record.load(Ordering::Relaxed) { self.records.read(&subject).await? } else { None };
        loop {
            expects_record.store(record.is_some(), Ordering::Relaxed);

            // Step 1: give up if another lease owns the topic, and is still live.
            if let Some(owner) = other_owner(record.as_ref(), lease)?
                && let Some(node) = self.holder(owner).await?
            {
                return Ok(Claim::Held { node });
            }

            // Step 2: write this lease into the topic's record, by compare-and-set.
            let sent_at = Instant::now();
            let written =
                self.records.replace(&subject, record.map(|old| old.sequence), &OwnerRecord { lease }).await?;
            let Some(sequence) = written else {
                record = self.records.read(&subject).await?;
                continue;
            };

            // Step 3: the acquisition counts only after a later write of the lease's record (`own_lease.rs` says why).
            // The time of that write becomes the generation.
            let generation = match own.extend(&self.records, Instant::now()).await? {
                Some(stamp) => stamp.micros,
                None => return Ok(Claim::NoLease),
            };
            // That write also succeeds if NATS has lost the topic's record just before it. So if enough time has passed
            // for such a loss, check that the topic's record still exists.
            let is_stored = sent_at.elapsed() < TRUST_WRITE || self.has_record(&subject, sequence, lease).await?;
            if is_stored {
                own.grants.lock().insert(key, Grant { generation, sequence });
                return Ok(Claim::Granted { generation });
            }
            record = self.records.read(&subject).await?;
        }
    }

    /// Releases a topic that this node was granted with `generation`. If its lease has ended, the topic is already
    /// free.
    pub(crate) async fn release(self, key: TopicKey, subject: String, generation: u64) -> Result<(), Fault> {
        let Some((lease, own, sequence)) = self.local.find_grant(key, generation) else { return Ok(()) };
        // A stream that has lost records reuses their sequence numbers, so the release could replace the record of
        // another node. A recent write of the lease proves that NATS has not lost the acquisition.
        let since = Instant::now().checked_sub(TRUST_WRITE).unwrap_or_else(Instant::now);
        while own.extend(&self.records, since).await?.is_some() {
            let is_released =
                self.records.replace(&subject, Some(sequence), &OwnerRecord { lease: NOBODY }).await?.is_some();
            if is_released || !self.has_record(&subject, sequence, lease).await? {
                break;
            }
        }
        if let Entry::Occupied(grant) = own.grants.lock().entry(key)
            && grant.get().generation == generation
        {
            grant.remove();
        }
        self.local.sweeper.handle_released(subject);
        Ok(())
    }

    async fn has_record(&self, subject: &str, sequence: u64, lease: u64) -> Result<bool, Fault> {
        match self.records.read(subject).await? {
            Some(record) if record.sequence == sequence => Ok(record.parse::<OwnerRecord>()?.lease == lease),
            _ => Ok(false),
        }
    }

    /// Returns the name of the node that holds `lease`. That answer may be a moment old. `None` means that the lease
    /// has ended, and is never outdated. If the lease has expired, this call also ends it in NATS.
    pub(crate) async fn holder(&self, lease: u64) -> Result<Option<String>, Fault> {
        if lease == NOBODY {
            return Ok(None);
        }
        let holder = {
            let mut holders = self.local.holders.lock();
            let holder = holders.entry(lease).or_default();
            if matches!(holder.get(), Some(Some((_, read_at))) if read_at.elapsed() > TRUST_LIVE) {
                *holder = CachedHolder::default();
            }
            holder.clone()
        };
        let read = holder.get_or_try_init(|| async {
            let live = self.end_if_expired(lease, self.local.clock.micros()).await?;
            Ok::<_, Fault>(live.map(|lease| (lease.node, Instant::now())))
        });
        Ok(read.await?.as_ref().map(|(node, _)| node.clone()))
    }

    /// Empties the cache of [`holder`](Self::holder), to free its memory.
    pub(crate) fn forget_holders(&self) {
        self.local.holders.lock().clear();
    }

    /// Ends the lease if it has expired at `micros`, a time on the clock of NATS. Returns the lease if it is still
    /// live.
    async fn end_if_expired(&self, lease: u64, micros: u64) -> Result<Option<LeaseRecord>, Fault> {
        let subject = self.local.subjects.lease(lease);
        loop {
            let old = match self.records.read(&subject).await? {
                Some(record) => match record.parse::<Option<LeaseRecord>>()? {
                    Some(lease) if micros.saturating_sub(record.micros) > lease.duration_micros => {
                        Some(record.sequence)
                    }
                    lease => return Ok(lease),
                },
                // A missing record does not prove that the lease has ended: an outdated read also lacks a new lease. So
                // the node writes `null` in this case, too.
                None => None,
            };
            if self.records.replace(&subject, old, &None::<LeaseRecord>).await?.is_some() {
                return Ok(None);
            }
        }
    }
}

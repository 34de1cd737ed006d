//! The leases of the cluster in JetStream. `ledger.rs` has their rules and their stored form.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use tokio::sync::OnceCell;
use tokio::time::timeout;
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, Claim, Leases};
use wingbeat_engine::hooks::silence::{RoundTrip, TIMEOUT};
use wingbeat_engine::{Calls, Fault, Session, TopicKey};

use crate::client::{ClientSettings, NatsClient, spawn};
use crate::ledger::{LeaseLedger, LocalLeaseState};
use crate::records::{LeaseStream, is_missing_stream};
use crate::server::BrokerEngine;

/// A NATS client only for the leases. On the connection of the broadcasts, a renewal would wait behind all that the
/// node sends and receives. Both connections use the same address, but a load balancer may give them different servers
/// of the NATS cluster.
pub(crate) struct LeaseClient {
    target: ClientSettings,
    /// The client of the broadcasts. The leases use it if their own connection cannot be opened.
    shared: NatsClient,
    session: Session,
    records: OnceCell<LeaseStream>,
}

impl LeaseClient {
    pub(crate) fn new(target: ClientSettings, shared: NatsClient, session: Session) -> Self {
        Self { target, shared, session, records: OnceCell::new() }
    }

    /// Returns the access to the stream of the leases. The first call uses the connected client in `open`, or connects
    /// a new client if that is `None`. Later calls ignore `open`.
    pub(crate) async fn records(&self, open: Option<NatsClient>) -> LeaseStream {
        self.records.get_or_init(|| self.connect(open)).await.clone()
    }

    async fn connect(&self, open: Option<NatsClient>) -> LeaseStream {
        let round_trip = Arc::<RoundTrip>::default();
        let client = match open {
            Some(client) => Ok(client),
            None => NatsClient::connect(self.target.clone()).await,
        };
        let jetstream = match client {
            Ok(client) => {
                let round_trip = round_trip.clone();
                spawn(&self.session, client.clone().watch(self.session.clone(), move || round_trip.lease_timeout()));
                let pings = self.shared.pings.clone();
                let session = self.session.clone();
                spawn(&self.session, async move { session.end(pings.output_lost(&client.pings).await) });
                client.jetstream
            }
            Err(error) => {
                tracing::warn!(%error, "the leases of rooms have no connection to NATS of their own; broadcasts can delay them");
                self.shared.jetstream.clone()
            }
        };
        LeaseStream::new(jetstream, &self.target.subjects, round_trip)
    }
}

/// Prints no credentials.
impl std::fmt::Debug for LeaseClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LeaseClient").finish_non_exhaustive()
    }
}

/// One node's access to the leases.
pub(crate) struct BrokerLeases {
    calls: Calls<BrokerEngine>,
    local: Arc<LocalLeaseState>,
}

impl BrokerLeases {
    pub(crate) fn new(calls: Calls<BrokerEngine>, duration: Duration, replicas: usize) -> Self {
        let local = LocalLeaseState::new(calls.engine().subjects.clone(), duration, replicas);
        Self { calls, local: Arc::new(local) }
    }

    /// Runs the request `call` with a timeout, because `call` retries without a limit whenever its compare-and-set
    /// fails. If the stream of the leases is missing, this returns the value in `lost`, or an error if `lost` is
    /// `None`.
    fn call<T: Send + 'static, F: Future<Output = Result<T, Fault>> + Send + 'static>(
        &self,
        lost: Option<T>,
        call: impl FnOnce(LeaseLedger) -> F + Send + 'static,
    ) -> BoxFuture<'_, Result<T, AdapterError>> {
        let local = self.local.clone();
        Box::pin(self.calls.call(move |connection| async move {
            let records = connection.current().leases.records(None).await;
            match timeout(TIMEOUT, call(LeaseLedger { records, local })).await {
                Ok(Err(error)) if is_missing_stream(&error) => lost.ok_or(error),
                Ok(answer) => answer,
                Err(_) => Err(format!("JetStream has not answered a request for leases within {TIMEOUT:?}").into()),
            }
        }))
    }
}

impl Leases for BrokerLeases {
    fn begin(&self, lease: u64) -> BoxFuture<'_, Result<u64, AdapterError>> {
        let node = self.calls.engine().node.clone();
        self.call(None, move |ledger| ledger.begin(lease, node))
    }

    fn renew(&self, lease: u64) -> BoxFuture<'_, Result<bool, AdapterError>> {
        self.call(None, move |ledger| ledger.renew(lease))
    }

    fn end(&self, lease: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        self.local.forget(lease);
        self.call(Some(()), move |ledger| ledger.end(lease))
    }

    fn claim<'a>(&'a self, lease: u64, topic: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>> {
        let key = TopicKey::of(topic);
        let subject = self.calls.engine().subjects.topic(topic);
        self.call(Some(Claim::NoLease), move |ledger| ledger.acquire(lease, key, subject))
    }

    fn store_records(&self, records: Vec<(u8, Bytes)>) -> BoxFuture<'_, Result<(), AdapterError>> {
        let subjects = &self.calls.engine().subjects;
        let records = Vec::from_iter(records.into_iter().map(|(key, record)| (subjects.online(key), record)));
        self.call(None, move |ledger| async move { ledger.records.store_online(records).await })
    }

    fn load_records(&self, keys: RangeInclusive<u8>) -> BoxFuture<'_, Result<Vec<Bytes>, AdapterError>> {
        let subjects = Vec::from_iter(keys.map(|key| self.calls.engine().subjects.online(key)));
        self.call(None, move |ledger| async move {
            let reads = Vec::from_iter(subjects.iter().map(|subject| ledger.records.read(subject)));
            let records = try_join_all(reads).await?;
            Ok(records.into_iter().map(|record| record.map(|record| record.payload).unwrap_or_default()).collect())
        })
    }

    fn release<'a>(&'a self, topic: &'a str, generation: u64) -> BoxFuture<'a, Result<(), AdapterError>> {
        let key = TopicKey::of(topic);
        let subject = self.calls.engine().subjects.topic(topic);
        self.call(Some(()), move |ledger| ledger.release(key, subject, generation))
    }
}

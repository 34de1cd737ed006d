//! The leases of the cluster in JetStream. `ledger.rs` has their rules and their stored form.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use wingbeat_channels::pubsub::{AdapterError, BoxFuture, Claim, Leases};
use wingbeat_engine::{Calls, Fault};

use crate::client::TIMEOUT;
use crate::ledger::{Ledger, Local};
use crate::records::is_missing_stream;
use crate::server::Servers;

/// One node's access to the leases.
pub(crate) struct JetStreamLeases {
    calls: Calls<Servers>,
    local: Arc<Local>,
}

impl JetStreamLeases {
    pub(crate) fn new(calls: Calls<Servers>, duration: Duration, replicas: usize) -> Self {
        let local = Local::new(calls.engine().subjects.clone(), duration, replicas);
        Self { calls, local: Arc::new(local) }
    }

    /// Runs `call`, which starts again whenever another write comes first. `lost` is the answer if there is no stream.
    fn call<T: Send + 'static, F: Future<Output = Result<T, Fault>> + Send + 'static>(
        &self,
        lost: Option<T>,
        call: impl FnOnce(Ledger) -> F + Send + 'static,
    ) -> BoxFuture<'_, Result<T, AdapterError>> {
        let local = self.local.clone();
        Box::pin(self.calls.call(move |connection| async move {
            match timeout(TIMEOUT, call(Ledger::new(connection.jetstream, local))).await {
                Ok(Err(error)) if is_missing_stream(&error) => lost.ok_or(error),
                Ok(answer) => answer,
                Err(_) => Err(format!("JetStream has not answered a request for leases within {TIMEOUT:?}").into()),
            }
        }))
    }
}

impl Leases for JetStreamLeases {
    fn begin(&self, lease: u64) -> BoxFuture<'_, Result<u64, AdapterError>> {
        let node = self.calls.engine().node.clone();
        self.call(None, move |ledger| ledger.begin(lease, node))
    }

    fn renew(&self, lease: u64) -> BoxFuture<'_, Result<bool, AdapterError>> {
        self.call(Some(false), move |ledger| ledger.renew(lease))
    }

    fn end(&self, lease: u64) -> BoxFuture<'_, Result<(), AdapterError>> {
        self.call(Some(()), move |ledger| ledger.end(lease))
    }

    fn claim<'a>(&'a self, lease: u64, topic: &'a str) -> BoxFuture<'a, Result<Claim, AdapterError>> {
        let subject = self.calls.engine().subjects.topic(topic);
        self.call(Some(Claim::NoLease), move |ledger| ledger.claim(lease, subject))
    }

    fn release<'a>(&'a self, topic: &'a str, generation: u64) -> BoxFuture<'a, Result<(), AdapterError>> {
        let subject = self.calls.engine().subjects.topic(topic);
        self.call(Some(()), move |ledger| ledger.release(subject, generation))
    }
}

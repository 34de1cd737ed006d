//! Connects online reports to the broker, which carries their messages and decides their election.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::timeout;
use wingbeat_phoenix::PayloadRef;

use super::election::Election;
use super::node::Standing;
use super::records::{MAX_RECORD_BYTES, RecordAnswer, RecordRequest};
use crate::cluster::{Cluster, Inbox, Subsystem};

/// The topic of the envelopes. Their receivers ignore it.
const TOPIC: &str = "phx_online";

/// The largest message to other nodes, in bytes. Longer messages would delay the broadcasts behind them.
const MAX_MESSAGE_BYTES: usize = 256 << 10;

/// All 256 records may take a quarter as much space as the shared log, whose share follows the size of the broker.
const RECORDS_PER_SHARE: usize = 4 * 256;

/// The size that a record may have even in the smallest broker.
const MIN_RECORD_BYTES: usize = 1 << 10;

/// How many records one request loads. A larger answer would delay the renewal of the lease.
const RECORDS_PER_LOAD: u8 = 16;

pub(super) const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// The connection to the other nodes. A node without an adapter has none.
pub(super) struct OnlineLink {
    cluster: Arc<Cluster>,
    pub(super) inbox: Mutex<Inbox>,
    pub(super) election: Election,
}

impl OnlineLink {
    /// Returns `None` if the adapter has no leases.
    pub(super) fn new(cluster: Arc<Cluster>) -> Option<Self> {
        let election = Election::new(cluster.lease_keeper("online reports")?);
        let inbox = Mutex::new(cluster.open_inbox(Subsystem::Online));
        Some(Self { cluster, inbox, election })
    }

    pub(super) fn is_connected(&self) -> bool {
        self.cluster.adapter().is_connected()
    }

    pub(super) fn standing(&self) -> Standing {
        self.election.standing(self.is_connected())
    }

    pub(super) fn max_message_bytes(&self) -> usize {
        self.cluster.max_payload_bytes(Subsystem::Online, TOPIC).min(MAX_MESSAGE_BYTES)
    }

    pub(super) fn max_record_bytes(&self) -> usize {
        let of_broker = self.cluster.nodes().share_bytes().map_or(usize::MAX, |bytes| bytes / RECORDS_PER_SHARE);
        of_broker.clamp(MIN_RECORD_BYTES, MAX_RECORD_BYTES).min(self.max_message_bytes())
    }

    pub(super) async fn request_records(&self, request: RecordRequest) -> RecordAnswer {
        let keeper = &self.election.keeper;
        let mut loaded = Vec::new();
        match request {
            RecordRequest::Store(records) => keeper.store_records(records).await?,
            RecordRequest::Load => {
                for first in (0..=u8::MAX).step_by(RECORDS_PER_LOAD.into()) {
                    loaded.extend(keeper.load_records(first..=first + (RECORDS_PER_LOAD - 1)).await?);
                }
            }
        }
        Ok(loaded)
    }

    /// Sends to the node `to`, or to all nodes. During an outage, drops the message, so that the adapter's queue has
    /// space for broadcasts.
    pub(super) fn send(&self, to: Option<&str>, payload: PayloadRef<'_>) {
        if self.is_connected()
            && let Err(error) = self.cluster.send(Subsystem::Online, to, TOPIC, payload)
        {
            tracing::debug!(%error, "a message about who is online was not sent to other nodes");
        }
    }

    /// Waits for the adapter to send its queue. Returns whether the broker has received everything in it.
    pub(super) async fn confirm_sent(&self) -> bool {
        self.is_connected() && timeout(CONFIRM_TIMEOUT, self.cluster.confirm_sent(&[])).await == Ok(true)
    }
}

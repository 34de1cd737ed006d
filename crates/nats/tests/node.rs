//! A node for tests: an endpoint without sockets, and its adapter.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::time::timeout;
use wingbeat_channels::pubsub::{Adapter as _, Leases, LogLimits, SharedLog};
use wingbeat_channels::{Config, Endpoint, EndpointHandle, History, Running, not_found};
use wingbeat_nats::Nats;
use wingbeat_testkit::{Folder, Identity, PATIENCE, eventually_async};

pub(crate) struct Node {
    pub(crate) adapter: Arc<Nats>,
    pub(crate) handle: EndpointHandle,
    _running: Running,
}

impl Node {
    pub(crate) fn start(adapter: Nats) -> Self {
        Self::try_start(adapter).expect("an endpoint starts")
    }

    /// Starts a node, and waits until it has greeted the other nodes and measured its distance to the broker. Only a
    /// node with a history shows that, by becoming ready.
    pub(crate) async fn start_and_settle(adapter: Nats) -> Self {
        let with_history = |endpoint: Endpoint| endpoint.with_history("kept:*", History::new());
        let node = Self::try_start_with(adapter, with_history).expect("an endpoint starts");
        timeout(PATIENCE, node.handle.ready()).await.expect("the node becomes ready");
        node
    }

    pub(crate) fn try_start(adapter: Nats) -> Result<Self, String> {
        Self::try_start_with(adapter, |endpoint| endpoint)
    }

    fn try_start_with(adapter: Nats, prepare: impl FnOnce(Endpoint) -> Endpoint) -> Result<Self, String> {
        let adapter = Arc::new(adapter);
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
        let endpoint = prepare(Endpoint::new(config).with_adapter(adapter.clone()));
        let handle = endpoint.handle();
        Ok(Self { adapter, handle, _running: endpoint.start(not_found()).map_err(|error| error.to_string())? })
    }

    /// Returns the shared log, with the limits for histories that keep messages for `max_age`.
    pub(crate) fn log(&self, max_age: Duration) -> Arc<dyn SharedLog> {
        self.adapter.log(LogLimits::new(max_age, 1 << 20)).expect("it has a log")
    }

    pub(crate) fn leases(&self, duration: Duration) -> Arc<dyn Leases> {
        self.adapter.leases(duration).expect("it has leases")
    }

    /// Broadcasts repeatedly until `other` receives a broadcast.
    pub(crate) async fn reaches(&self, other: &Self) {
        let mut subscription = other.handle.subscribe("room:1");
        eventually_async("a broadcast reaches the other node", async || {
            let _ = self.handle.broadcast("room:1", "said", json!({}));
            timeout(Duration::from_millis(50), subscription.recv()).await.ok().flatten()
        })
        .await
        .expect("no lag");
    }
}

/// Creates a certificate for `host`. Returns its file, and what a server's `tls` block needs to use it.
pub(crate) fn certify(folder: &Folder, host: &str) -> (PathBuf, String) {
    let [certificate, key] = Identity::new(&[host]).save(folder);
    let settings = format!("cert_file: {certificate:?}, key_file: {key:?}");
    (certificate, settings)
}

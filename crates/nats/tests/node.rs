//! A node for tests: an endpoint without sockets, and its adapter.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::time::{sleep, timeout};
use wingbeat_channels::pubsub::{Adapter as _, Leases, LogLimits, SharedLog};
use wingbeat_channels::{Config, Endpoint, EndpointHandle, Running, not_found};
use wingbeat_nats::Nats;

/// Only a failing test waits that long.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Node {
    pub(crate) adapter: Arc<Nats>,
    pub(crate) handle: EndpointHandle,
    _running: Running,
}

impl Node {
    pub(crate) fn start(adapter: Nats) -> Self {
        Self::try_start(adapter).expect("an endpoint starts")
    }

    pub(crate) fn try_start(adapter: Nats) -> Result<Self, String> {
        let adapter = Arc::new(adapter);
        let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
        let endpoint = Endpoint::new(config).with_adapter(adapter.clone());
        let handle = endpoint.handle();
        Ok(Self { adapter, handle, _running: endpoint.start(not_found()).map_err(|error| error.to_string())? })
    }

    /// The log, as histories of this age would use it.
    pub(crate) fn log(&self, max_age: Duration) -> Arc<dyn SharedLog> {
        self.adapter.log(LogLimits::new(max_age, 1 << 20)).expect("it has a log")
    }

    pub(crate) fn leases(&self, duration: Duration) -> Arc<dyn Leases> {
        self.adapter.leases(duration).expect("it has leases")
    }

    /// Broadcasts until `other` hears it.
    pub(crate) async fn reaches(&self, other: &Self) {
        let mut subscription = other.handle.subscribe("room:1");
        eventually("a broadcast reaches the other node", async || {
            let _ = self.handle.broadcast("room:1", "said", json!({}));
            timeout(Duration::from_millis(50), subscription.recv()).await.ok()
        })
        .await
        .expect("no lag");
    }
}

/// Asks until there is an answer, for changes that neither NATS nor an adapter reports.
pub(crate) async fn eventually<T>(what: &str, mut ask: impl AsyncFnMut() -> Option<T>) -> T {
    let answer = async {
        loop {
            match ask().await {
                Some(answer) => return answer,
                None => sleep(Duration::from_millis(20)).await,
            }
        }
    };
    timeout(TIMEOUT, answer).await.unwrap_or_else(|_| panic!("not within {TIMEOUT:?}: {what}"))
}

/// A folder for the files of one test. Dropping it removes them.
pub(crate) struct Folder(PathBuf);

impl Folder {
    pub(crate) fn new(test: &str) -> Self {
        let path = std::env::temp_dir().join(format!("wingbeat-nats-{test}-{}", std::process::id()));
        fs::create_dir_all(&path).expect("there can be a folder");
        Self(path)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    pub(crate) fn write(&self, name: &str, content: &str) -> PathBuf {
        let path = self.path(name);
        fs::write(&path, content).expect("it can be written");
        path
    }

    /// Creates a certificate for `host`. Returns its file, and what a server's `tls` block needs to use it.
    pub(crate) fn certificate(&self, host: &str) -> (PathBuf, String) {
        let own = rcgen::generate_simple_self_signed([host.to_owned()]).expect("a certificate");
        let certificate = self.write("certificate.pem", &own.cert.pem());
        let key = self.write("key.pem", &own.signing_key.serialize_pem());
        let settings = format!("cert_file: {certificate:?}, key_file: {key:?}");
        (certificate, settings)
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

//! Connects Wingbeat nodes through [NATS](https://nats.io), so that broadcasts, presence, `disconnect` and `kick` reach
//! every node.
//!
//! ```no_run
//! # use wingbeat_channels::{Config, Endpoint};
//! # use wingbeat_nats::Nats;
//! let endpoint = Endpoint::new(Config::new()).with_adapter(Nats::connect("nats://10.0.0.5").with_cluster("shop"));
//! ```
//!
//! To keep credentials out of errors, log lines and `Debug` output, the adapter never prints a URL verbatim.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod client;
mod dial;
mod failure;
mod feed;
mod leases;
mod ledger;
mod log;
mod login;
mod lost_files;
mod moving;
mod own_lease;
mod pings;
mod probe;
mod reader;
mod records;
mod server;
mod space;
mod stream;
mod subjects;
mod sweep;
mod topics;
mod urls;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_nats::ConnectOptions;
use wingbeat_channels::hooks::AdapterWrapper;
use wingbeat_channels::pubsub::{Adapter, DEFAULT_MAX_ENVELOPE_BYTES, Leases, LogLimits, SharedLog};
pub use wingbeat_engine::Routing;
use wingbeat_engine::hooks::{Broker, BrokerAdapter, IdentityFiles, Settings};
use wingbeat_engine::{Calls, Cluster, Fault, QueueLimits};
use wingbeat_tls::Policy;

use crate::dial::ServerDirectory;
use crate::leases::BrokerLeases;
use crate::log::BrokerLog;
use crate::login::LoginFiles;
use crate::server::BrokerEngine;
use crate::subjects::Subjects;
use crate::urls::Urls;

/// The part of a NATS message that is not for the envelope: the lengths in a packet, or the headers of an entry in the
/// shared log.
pub(crate) const OVERHEAD_BYTES: usize = 4 << 10;

/// The default limit for an envelope. By default, NATS accepts messages of 1 MiB.
const MAX_ENVELOPE_BYTES: usize = DEFAULT_MAX_ENVELOPE_BYTES - OVERHEAD_BYTES;

/// An [`Adapter`] that connects nodes through NATS.
///
/// ```no_run
/// # use wingbeat_nats::*;
/// # use wingbeat_channels::{Config, Endpoint};
/// let nats = Nats::connect("tls://nats-1.example.com,tls://nats-2.example.com")
///     .with_token(std::env::var("NATS_TOKEN")?)
///     .with_cluster("shop");
/// let endpoint = Endpoint::new(Config::from_env()?).with_adapter(nats);
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
///
/// The adapter connects when the endpoint starts, and reconnects automatically. The endpoint waits up to 5 seconds for
/// the first connection. While NATS is unreachable, the endpoint serves only its own clients, and broadcasts to topics
/// without [history](wingbeat_channels::Endpoint::with_history) return an error.
///
/// # Servers
/// A node discovers the other servers in a NATS cluster. It moves to one of them if its current server fails, is silent
/// for 5 seconds, or enters lame duck mode. With TLS, discovery is reliable only on NATS 2.12 or later, and only if the
/// hostname in the node's URL appears in every server's certificate.
///
/// The network must be able to transfer your largest broadcast within 5 seconds. For a 1 MiB broadcast, that takes 2
/// Mbit/s.
///
/// # The shared log
/// The first node creates a JetStream stream named `wingbeat-CLUSTER` for histories. Nodes set the stream's `max_age`
/// and `max_bytes` to fit the histories, and record both values in its description. They also add
/// [replicas](Self::with_log_replicas), but don't change any other setting.
///
/// You can change the stream with `nats stream edit`. Once you change `max_age`, `max_bytes` or the description, nodes
/// stop updating all three. A node logs a warning if the stream keeps less than the histories need.
///
/// If a NATS server freezes for more than two minutes while storing a message, it can store that message twice.
///
/// # Leases
/// The first node with rooms creates a stream named `wingbeat_leases_CLUSTER`. The stream is stored on disk, unless you
/// run a single server that has no disk space for it. In that case, it's stored in memory. Nodes never reconfigure an
/// existing stream, even one that's in memory.
///
/// To add replicas, raise [`with_log_replicas`](Self::with_log_replicas) and delete the stream. To use other settings,
/// create the stream yourself with the subjects `wingbeat.CLUSTER.leases.>`, one message per subject, `discard new` and
/// no `max_age`.
///
/// A node with rooms opens a second connection for its leases, so that broadcasts can't delay a renewal. If NATS
/// rejects that connection, for example because of `max_connections`, the node logs a warning and uses its first
/// connection instead.
///
/// ## Load on NATS
/// The stream holds one record per node and one per room. Rooms generate the following load:
///
/// - Claiming a room takes one write and one read, plus another read if the room had a previous owner. It also writes
///   the node's lease, but concurrent claims share that write.
/// - Releasing a room takes one write. The node removes the room's record 10 seconds later.
/// - Each node scans the stream to remove the records of crashed nodes. It reads 10 live records per second and pauses
///   for 10 minutes after each scan.
///
/// ## When leases are lost
/// Leases survive a reconnect, and they survive a server restart if the stream is on disk. With three replicas, they
/// also survive the loss of one server.
///
/// All leases end if the stream is deleted or purged, or if it's stored in memory and its server restarts. If NATS
/// loses a node's latest writes in a power failure, that node's lease ends at its next claim or renewal.
pub struct Nats {
    adapter: BrokerAdapter<Options>,
}

#[derive(Default)]
struct Options {
    servers: String,
    connect: ConnectOptions,
    files: LoginFiles,
    log_replicas: usize,
}

/// Prints no credentials.
impl fmt::Debug for Nats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Settings { cluster, node, .. } = &self.adapter.settings;
        f.debug_struct("Nats").field("cluster", cluster).field("node", node).finish_non_exhaustive()
    }
}

impl Nats {
    /// Creates an adapter that connects to one of `servers` when the endpoint starts.
    ///
    /// `servers` is a URL such as `nats://10.0.0.5:4222`, or a comma-separated list of URLs. Use `tls://` to require
    /// TLS. You can put a username and password, or just a token, before the host.
    ///
    /// A URL can have these query parameters, which apply to all servers:
    ///
    /// - `handshake_first` starts TLS before the server sends anything. Use it for servers that have the setting of the
    ///   same name.
    /// - `domain=NAME` stores the shared log and the leases in this JetStream domain.
    #[must_use]
    pub fn connect(servers: impl Into<String>) -> Self {
        let options = Options { servers: servers.into(), log_replicas: 1, ..Options::default() };
        let mut adapter = BrokerAdapter::new(options);
        adapter.settings.max_envelope_bytes = MAX_ENVELOPE_BYTES;
        Self { adapter }
    }

    /// Sets the cluster name. Default: `default`.
    ///
    /// Only nodes with the same cluster name exchange broadcasts. A name consists of 1 to 64 ASCII letters, digits, `-`
    /// or `_`.
    #[must_use]
    pub fn with_cluster(mut self, name: impl Into<String>) -> Self {
        self.adapter.settings.cluster = name.into();
        self
    }

    /// Sets this node's name. Nodes that run at the same time must have different names. Default: a random name.
    #[must_use]
    pub fn with_node_name(mut self, name: impl Into<String>) -> Self {
        self.adapter.settings.node = name.into();
        self
    }

    /// Logs in with a username and password.
    #[must_use]
    pub fn with_user(self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.change(|connect| connect.user_and_password(name.into(), password.into()))
    }

    /// Logs in with a token.
    #[must_use]
    pub fn with_token(self, token: impl Into<String>) -> Self {
        self.change(|connect| connect.token(token.into()))
    }

    /// Logs in with a credentials file created by `nsc`. The adapter rereads the file on every connection attempt.
    #[cfg(feature = "credentials")]
    #[must_use]
    pub fn with_credentials_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.adapter.broker.files.credentials = Some(path.into());
        self
    }

    /// Trusts the certificate authorities in this PEM file instead of the system's. Requires TLS.
    #[must_use]
    pub fn with_root_certificates(mut self, path: impl Into<PathBuf>) -> Self {
        self.adapter.broker.files.tls.policy = Policy::Private(path.into());
        self
    }

    /// Accepts **any** server certificate, and logs a warning at startup. Requires TLS.
    ///
    /// Anyone between the node and the broker can then read the password, and read or modify all messages. This setting
    /// overrides the [root certificates](Self::with_root_certificates).
    #[must_use]
    pub fn danger_accept_any_certificate(mut self) -> Self {
        self.adapter.broker.files.tls.policy = Policy::Unverified;
        self
    }

    /// Authenticates with a client certificate and its key, both in PEM files. Requires TLS.
    ///
    /// The adapter rereads the files for each connection, so you can renew the certificate without a restart. If the
    /// files are incomplete or don't match, it logs a warning and keeps using the previous pair.
    #[must_use]
    pub fn with_client_certificate(mut self, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.adapter.broker.files.tls.client_certificate = Some(IdentityFiles::new(certificate.into(), key.into()));
        self
    }

    /// Sets which nodes receive a topic's broadcasts. Default: all nodes.
    ///
    /// With [`Routing::ByTopic`], a node receives broadcasts only for topics in which it has members or subscribers.
    /// The first client to join a topic on a node has to wait for NATS to confirm the subscription.
    ///
    /// Each topic then uses the subject `wingbeat.CLUSTER.topic.KEY`, where `KEY` is the first 16 hex digits of the
    /// topic's SHA-256 hash. In a NATS cluster, a new subscription takes a moment to reach the other servers. Until it
    /// does, a new member can miss a broadcast published on one of them.
    ///
    /// # Subscription limits
    /// Set `max_subscriptions` in NATS to at least the number of topics on a node plus six. A node that reaches this
    /// limit keeps its connection and its existing topics. It rejects joins to other topics with the reason
    /// `unavailable` and logs an error once a minute.
    ///
    /// A node may still need a topic that exceeds the limit, either for a task or for members that joined before a
    /// reconnect. It then retries the subscription every second, and the topic misses broadcasts from other nodes in
    /// the meantime.
    ///
    /// If the node lacks permission to subscribe, it logs an error and reconnects.
    #[must_use]
    pub fn with_routing(mut self, routing: Routing) -> Self {
        self.adapter.settings.routing = routing;
        self
    }

    /// Checks the settings without connecting, and says how the node verifies the broker.
    #[doc(hidden)]
    pub fn tls_policy(&self) -> Result<String, Fault> {
        Cluster::parse(&self.adapter.settings.cluster)?;
        let Options { servers, files, .. } = &self.adapter.broker;
        let urls = Urls::parse(servers, ConnectOptions::new())?;
        let is_required = urls.requires_tls || files.tls.is_set();
        let policy = &files.tls;
        Ok(match files.apply(&urls) {
            // The node starts without its files, and reads them at each attempt to connect.
            Err(error) => format!("{policy}; the node cannot connect yet: {error}"),
            Ok(_) if is_required => policy.to_string(),
            Ok(_) => "no TLS, unless the server requires it".to_owned(),
        })
    }

    /// Sets the size of the outgoing queue to NATS. Default: 65,536 broadcasts and 64 MiB, or less on a server with
    /// limited memory.
    ///
    /// If a broadcast would exceed either limit, it returns an error and reaches only this node. The default queue
    /// reserves extra space for logouts and kicks, but a size that you set here is exact.
    #[must_use]
    pub fn with_max_queued(mut self, messages: usize, bytes: usize) -> Self {
        self.adapter.settings.queue = Some(QueueLimits { max_messages: messages, max_bytes: bytes });
        self
    }

    /// Sets the maximum size of a broadcast in bytes, including its topic and event. Default: 1,020 KiB.
    ///
    /// A larger broadcast returns an error and reaches nobody. Use the same limit on every node. A node lowers the
    /// limit if necessary, to stay 4 KiB below the server's or account's `max_payload`.
    #[must_use]
    pub fn with_max_envelope_bytes(mut self, bytes: usize) -> Self {
        self.adapter.settings.max_envelope_bytes = bytes;
        self
    }

    /// Sets how long the endpoint waits for NATS at startup. Default: 5 seconds.
    ///
    /// After that, the endpoint starts serving anyway, and broadcasts reach only this node until it connects to NATS.
    #[must_use]
    pub fn with_connect_timeout(mut self, timeout: Duration) -> Self {
        self.adapter.settings.connect_timeout = timeout;
        self
    }

    /// Sets how many servers in a NATS cluster store the shared log for topics with
    /// [history](wingbeat_channels::Endpoint::with_history). Default: 1.
    ///
    /// With three replicas, the log survives the loss of one server. A node adds replicas to a stream that has too few,
    /// but never removes any. The node that creates the lease stream gives it the same number of replicas.
    #[must_use]
    pub fn with_log_replicas(mut self, servers: usize) -> Self {
        self.adapter.broker.log_replicas = servers;
        self
    }

    fn change(mut self, change: impl FnOnce(ConnectOptions) -> ConnectOptions) -> Self {
        self.adapter.broker.connect = change(self.adapter.broker.connect);
        self
    }
}

impl AdapterWrapper for Nats {
    type Inner = dyn Adapter;

    // If this function were inlined, each application would compile the whole adapter again.
    #[inline(never)]
    fn inner(&self) -> &dyn Adapter {
        &self.adapter
    }
}

impl Broker for Options {
    type Engine = BrokerEngine;

    fn engine(&self, settings: &Settings) -> Result<BrokerEngine, Fault> {
        let cluster = Cluster::parse(&settings.cluster)?;
        let urls = Urls::parse(&self.servers, self.connect.clone())?;
        self.files.tls.warn_if_unverified("NATS");
        Ok(BrokerEngine {
            directory: Arc::new(ServerDirectory::new(&urls.addresses)),
            urls,
            files: self.files.clone(),
            subjects: Subjects::new(&cluster),
            node: settings.node.clone(),
            max_envelope_bytes: settings.max_envelope_bytes,
            allowed_envelope_bytes: usize::MAX.into(),
            routing: settings.routing,
        })
    }

    fn max_envelope_bytes(engine: &BrokerEngine) -> usize {
        engine.allowed_envelope_bytes.load(Ordering::Relaxed)
    }

    fn log(&self, calls: Calls<BrokerEngine>, limits: LogLimits) -> Arc<dyn SharedLog> {
        Arc::new(BrokerLog::new(calls, limits, self.log_replicas))
    }

    fn leases(&self, calls: Calls<BrokerEngine>, duration: Duration) -> Arc<dyn Leases> {
        Arc::new(BrokerLeases::new(calls, duration, self.log_replicas))
    }
}

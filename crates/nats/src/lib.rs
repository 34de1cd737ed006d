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
/// It connects when the endpoint starts, which waits up to 5 s for the connection, and reconnects by itself. While NATS
/// cannot be reached, the endpoint serves only its own clients, and broadcasts on topics without
/// [history](wingbeat_channels::Endpoint::with_history) return an error.
///
/// # Servers
/// A node learns the other servers of a NATS cluster, and moves to one of them when its server fails, is silent for 5
/// s, or enters lame duck mode. With TLS, it learns them reliably only from NATS 2.12 or later, and only if its URL has
/// a host name that is in the certificates of all servers. The link to NATS must carry the largest broadcast within 5
/// s: 2 Mbit/s for 1 MiB.
///
/// # The shared log of histories
/// The first node creates the JetStream stream `wingbeat-CLUSTER`. Nodes set its `max_age` and `max_bytes` to what the
/// histories need, and record both values in the stream's description. They also add
/// [replicas](Self::with_log_replicas), and change no other setting.
///
/// You can change the stream with `nats stream edit`. Once you change `max_age`, `max_bytes` or the description, nodes
/// stop updating these three. A node logs a warning if the stream keeps less than the histories need.
///
/// If a NATS server freezes for over two minutes while it stores a message, it can store that message twice.
///
/// # The leases of rooms
/// The first node with rooms creates the stream `wingbeat_leases_CLUSTER` on disk, or in memory if a single server has
/// no disk space for it. Nodes use an existing stream as it is, even one in memory.
///
/// To add replicas, raise [`with_log_replicas`](Self::with_log_replicas) and delete the stream. To choose other
/// settings, create the stream yourself, with the subjects `wingbeat.CLUSTER.leases.>`, one message for each subject,
/// `discard new` and no `max_age`.
///
/// A node with rooms opens a second connection for the leases, so that no broadcast delays a renewal. If NATS refuses
/// it, for example because of `max_connections`, the node logs a warning and uses its first connection.
///
/// The stream has a record for each node and for each room. Rooms cause this load:
///
/// - A claim takes a write and a read, and one more read if the room had an owner before. It also writes the node's
///   lease; concurrent claims share that write.
/// - A release takes one write. The node removes the room's record 10 s later.
/// - Each node scans the stream to remove the records of killed nodes. It reads 10 live records a second, and pauses
///   for 10 min after each scan.
///
/// All leases end when the stream is deleted or purged, or when the server of a stream in memory restarts. If NATS
/// loses a node's last writes in a power failure, that node's lease ends at its next claim or renewal. Leases survive a
/// reconnect, and a restart of a server with the stream on disk. With three replicas, they also survive the loss of one
/// server.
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
    /// Creates an adapter that connects to one of these servers when the endpoint starts. `servers` is a URL such as
    /// `nats://10.0.0.5:4222`, or several, separated by commas. `tls://` requires TLS. A URL can contain a user and a
    /// password, or only a token, before the host. Its query can have these parameters, which apply to all servers:
    ///
    /// - `handshake_first`: starts TLS before the server sends anything, for servers with the setting of this name.
    /// - `domain=NAME`: keeps the shared log of histories, and the leases of rooms, in this JetStream domain.
    #[must_use]
    pub fn connect(servers: impl Into<String>) -> Self {
        let options = Options { servers: servers.into(), log_replicas: 1, ..Options::default() };
        let mut adapter = BrokerAdapter::new(options);
        adapter.settings.max_envelope_bytes = MAX_ENVELOPE_BYTES;
        Self { adapter }
    }

    /// Sets the name of the cluster: 1 to 64 ASCII letters, digits, `-` or `_`. Only nodes with the same cluster name
    /// exchange broadcasts. Default: `default`.
    #[must_use]
    pub fn with_cluster(mut self, name: impl Into<String>) -> Self {
        self.adapter.settings.cluster = name.into();
        self
    }

    /// Sets the name of this node. Nodes that run at the same time must have different names. Default: a random name.
    #[must_use]
    pub fn with_node_name(mut self, name: impl Into<String>) -> Self {
        self.adapter.settings.node = name.into();
        self
    }

    /// Logs in with a user name and a password.
    #[must_use]
    pub fn with_user(self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.change(|connect| connect.user_and_password(name.into(), password.into()))
    }

    /// Logs in with a token.
    #[must_use]
    pub fn with_token(self, token: impl Into<String>) -> Self {
        self.change(|connect| connect.token(token.into()))
    }

    /// Logs in with a credentials file of the tool `nsc`. The adapter reads the file at each attempt to connect.
    #[cfg(feature = "credentials")]
    #[must_use]
    pub fn with_credentials_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.adapter.broker.files.credentials = Some(path.into());
        self
    }

    /// Trusts the certificate authorities in this PEM file instead of those of the system. Requires TLS.
    #[must_use]
    pub fn with_root_certificates(mut self, path: impl Into<PathBuf>) -> Self {
        self.adapter.broker.files.tls.policy = Policy::Private(path.into());
        self
    }

    /// Accepts **every** certificate, and logs a warning at the start. Anyone between the node and the broker can then
    /// read the password, and read and change all messages. It replaces the
    /// [root certificates](Self::with_root_certificates). Requires TLS.
    #[must_use]
    pub fn danger_accept_any_certificate(mut self) -> Self {
        self.adapter.broker.files.tls.policy = Policy::Unverified;
        self
    }

    /// Authenticates with this client certificate and its key, both as PEM files. Requires TLS.
    ///
    /// The adapter reads the files again for each connection, so a renewal needs no restart. While they are incomplete
    /// or do not match, it logs a warning and keeps the previous pair.
    #[must_use]
    pub fn with_client_certificate(mut self, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.adapter.broker.files.tls.client_certificate = Some(IdentityFiles::new(certificate.into(), key.into()));
        self
    }

    /// Sets which nodes receive the broadcasts of a topic. Default: all nodes. With [`Routing::ByTopic`], a node
    /// receives only the topics that it has members or subscribers for, and the first join of a topic waits for
    /// NATS.
    ///
    /// The subject of a topic is then `wingbeat.CLUSTER.topic.KEY`, where `KEY` is the first 16 hex digits of the
    /// topic's SHA-256. Other servers of a NATS cluster learn of a subscription a moment later; a broadcast through
    /// them can miss the new member until then.
    ///
    /// Set `max_subscriptions` of NATS to at least the number of a node's topics plus 6. A node that reaches this limit
    /// keeps its connection and its topics. It refuses joins of other topics with the reason `unavailable`, and logs an
    /// error once a minute.
    ///
    /// The node may still need a topic beyond the limit: for a task, or for members that joined before a reconnect. It
    /// then tries to subscribe every second, and meanwhile the topic misses the broadcasts of other nodes. If a
    /// permission is missing, the node logs an error and reconnects.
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

    /// Limits the queue of broadcasts to NATS. Beyond either limit, a broadcast returns an error and reaches only this
    /// node. Default: 65,536 broadcasts, and 64 MiB or less if the server is short of memory.
    #[must_use]
    pub fn with_max_queued(mut self, messages: usize, bytes: usize) -> Self {
        self.adapter.settings.queue = Some(QueueLimits { max_messages: messages, max_bytes: bytes });
        self
    }

    /// Sets the maximum size of a broadcast, including its topic and event. A larger one returns an error and reaches
    /// nobody. The limit must be the same on all nodes. A node lowers it to 4 KiB less than the `max_payload` of the
    /// server or the account, if that is smaller. Default: 1,020 KiB.
    #[must_use]
    pub fn with_max_envelope_bytes(mut self, bytes: usize) -> Self {
        self.adapter.settings.max_envelope_bytes = bytes;
        self
    }

    /// Sets how long the endpoint waits for NATS when it starts. After that it serves without NATS: broadcasts reach
    /// only this node until NATS is connected. Default: 5 s.
    #[must_use]
    pub fn with_connect_timeout(mut self, timeout: Duration) -> Self {
        self.adapter.settings.connect_timeout = timeout;
        self
    }

    /// Sets how many servers of a NATS cluster store the shared log of topics with
    /// [history](wingbeat_channels::Endpoint::with_history). With 3, it survives the loss of one server. A node adds
    /// replicas to a stream that has fewer, and removes none. The node that creates the stream for the leases of
    /// rooms gives it as many replicas. Default: 1.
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

//! Connects Wingbeat nodes through [Redis](https://redis.io) or [Valkey](https://valkey.io), so that broadcasts,
//! presence, `disconnect` and `kick` reach every node.
//!
//! The nodes of a [`Phoenix`] application can also exchange broadcasts with them.
//!
//! ```no_run
//! # use wingbeat_channels::{Config, Endpoint};
//! # use wingbeat_redis::Redis;
//! let endpoint = Endpoint::new(Config::new()).with_adapter(Redis::connect("redis://10.0.0.5").with_cluster("shop"));
//! ```
//!
//! To keep credentials out of errors, log lines and `Debug` output, the adapter never prints a URL verbatim.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod address;
mod appender;
mod connections;
mod dial;
mod failure;
mod first_answer;
#[cfg(feature = "__fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod leases;
mod line;
mod log;
mod log_connection;
mod log_connections;
mod names;
mod owners;
mod phoenix;
mod primary;
mod publisher;
mod replies;
mod search;
mod sentinel;
mod server;
mod server_connection;
mod settings;
mod shards;
mod slots;
mod stream;
mod system;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use redis::{ConnectionInfo, IntoConnectionInfo as _, ProtocolVersion};
use wingbeat_channels::hooks::{AdapterWrapper, Bridge, SharedPresences};
use wingbeat_channels::pubsub::{Adapter, AdapterError, Leases, LogLimits, SharedLog};
pub use wingbeat_engine::Routing;
use wingbeat_engine::hooks::{Broker, BrokerAdapter, BrokerTls, IdentityFiles, Settings};
use wingbeat_engine::{Calls, Cluster, Fault, Link, QueueLimits, parse_urls};
use wingbeat_phoenix::PayloadRef;
use wingbeat_tls::Policy;

use crate::address::ServerAddress;
use crate::leases::BrokerLeases;
use crate::log::BrokerLog;
use crate::names::BrokerNames;
pub use crate::phoenix::Phoenix;
use crate::phoenix::PhoenixBridge;
use crate::primary::ServerDirectory;
use crate::server::BrokerEngine;
use crate::settings::ServerWarnings;

/// An [`Adapter`] that connects nodes through Redis 6.2 or later, or Valkey.
///
/// ```no_run
/// # use wingbeat_redis::*;
/// # use wingbeat_channels::{Config, Endpoint};
/// let redis = Redis::connect("rediss://redis.example.com")
///     .with_user("wingbeat", std::env::var("REDIS_PASSWORD")?)
///     .with_cluster("shop");
/// let endpoint = Endpoint::new(Config::from_env()?).with_adapter(redis);
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
///
/// It connects when the endpoint starts, which waits up to 5 s for the connection, and reconnects by itself. While
/// Redis cannot be reached, the endpoint serves only its own clients, and broadcasts on topics without
/// [history](wingbeat_channels::Endpoint::with_history) return an error.
///
/// # Servers
/// All nodes use one server, the primary. Each node checks every second whether its server is still the primary, and
/// otherwise looks for the new one. Until all nodes have found it, broadcasts without history can be lost.
///
/// When a node connects, it logs a warning if Redis is older than 6.2, or has a `maxmemory-policy` that evicts keys.
/// The link to Redis must carry the largest broadcast within 5 s: 2 Mbit/s for 1 MiB.
///
/// - **Sentinel:** the user, the password and TLS apply to the primary. A Sentinel must have no password, or the same
///   user and password.
/// - **Redis Cluster:** all keys are in one hash slot. While this slot moves to another server, topics with history and
///   rooms wait.
/// - **Database numbers** (`redis://10.0.0.5/3`) separate the applications that set no
///   [cluster name](Self::with_cluster). Give all nodes of one cluster the same number, in each of their URLs.
/// - **The command `INFO`** is needed only for the warnings of a node.
///
/// # The leases of rooms
/// The hash `wingbeat:{CLUSTER}:leases` has a field for each node and for each room. A claim takes one round trip. To
/// remove what killed nodes have left, each renewal checks about 200 fields. The leases have a connection of their own,
/// so that no broadcast delays a renewal.
///
/// All leases end when Redis loses the hash: in a restart without its data, a flush or an eviction. If a restart or a
/// failover loses only a node's last claims, that node's lease ends at its next claim or renewal. Leases survive any
/// other restart or failover, and a move of the slot. They also work while Redis is at its `maxmemory`.
///
/// A network partition can give a room two owners. The old primary still renews the leases of the nodes on its side,
/// while the new primary gives their rooms to other nodes.
pub struct Redis {
    adapter: BrokerAdapter<Options>,
}

#[derive(Default)]
struct Options {
    servers: String,
    user: Option<(String, String)>,
    tls: BrokerTls,
    phoenix: Option<Phoenix>,
}

/// Prints no credentials.
impl fmt::Debug for Redis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Settings { cluster, node, .. } = &self.adapter.settings;
        f.debug_struct("Redis").field("cluster", cluster).field("node", node).finish_non_exhaustive()
    }
}

impl Redis {
    /// Creates an adapter that connects when the endpoint starts. `servers` is a URL such as `redis://10.0.0.5:6379`,
    /// or several, separated by commas. `rediss://` requires TLS. A URL can contain a user and a password before the
    /// host. The adapter finds the primary, and follows a failover. The URLs name one of these:
    ///
    /// - a primary and its replicas,
    /// - Sentinels, with the name of the primary after one of them: `redis://10.0.0.5:26379?sentinel=mymaster`,
    /// - one or more servers of a Redis Cluster.
    #[must_use]
    pub fn connect(servers: impl Into<String>) -> Self {
        let options = Options { servers: servers.into(), ..Options::default() };
        Self { adapter: BrokerAdapter::new(options) }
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

    /// Logs in as this user of Redis's access control list. Default: the user in the URL, or else the user `default`.
    #[must_use]
    pub fn with_user(mut self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.adapter.broker.user = Some((name.into(), password.into()));
        self
    }

    /// Trusts the certificate authorities in this PEM file instead of those of the system. URLs must begin with
    /// `rediss://`.
    #[must_use]
    pub fn with_root_certificates(mut self, path: impl Into<PathBuf>) -> Self {
        self.adapter.broker.tls.policy = Policy::Private(path.into());
        self
    }

    /// Accepts **every** certificate, and logs a warning at the start. Anyone between the node and the broker can then
    /// read the password, and read and change all messages. It replaces the
    /// [root certificates](Self::with_root_certificates). URLs must begin with `rediss://`.
    ///
    /// `#insecure` at the end of a URL does the same for that server, and for those that it names.
    #[must_use]
    pub fn danger_accept_any_certificate(mut self) -> Self {
        self.adapter.broker.tls.policy = Policy::Unverified;
        self
    }

    /// Authenticates with this client certificate and its key, both as PEM files. URLs must begin with `rediss://`.
    ///
    /// The adapter reads the files again for each connection, so a renewal needs no restart. While they are incomplete
    /// or do not match, it logs a warning and keeps the previous pair.
    #[must_use]
    pub fn with_client_certificate(mut self, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.adapter.broker.tls.client_certificate = Some(IdentityFiles::new(certificate.into(), key.into()));
        self
    }

    /// Sets which nodes receive the broadcasts of a topic. Default: all nodes. With [`Routing::ByTopic`], a node
    /// receives only the topics that it has members or subscribers for, and the first join of a topic waits for
    /// Redis. A Redis Cluster then needs version 7.0, and keeps the order of broadcasts only within each topic.
    ///
    /// The channel of a topic is `wingbeat:{CLUSTER}:topic:KEY`, and in a Redis Cluster `wingbeat:CLUSTER:{GROUP}:KEY`.
    /// `KEY` is the first 16 hex digits of the topic's SHA-256, and `GROUP` the first two. The cluster `default`
    /// has `:dbNUMBER` after its name in any database but 0, as in `wingbeat:{default}:db3:topic:KEY`.
    ///
    /// In a Redis Cluster, a topic's broadcasts and kicks have no fixed order relative to other messages. These are
    /// other topics, `disconnect`, presence, `direct_broadcast`, rooms, and API batches with several topics. When the
    /// slot of a topic moves, even in a planned failover, the topic can lose or repeat broadcasts for a moment. Nodes
    /// keep using a server for about a second after it has lost its slots, so wait before you stop that server.
    ///
    /// If the shard with the shared log and the leases fails, nodes treat all of Redis as unavailable. If another shard
    /// fails, or is silent for 2 s, only its topics are affected. Their broadcasts return an error and reach only this
    /// node, and their joins do not wait for Redis. The node subscribes to these topics again when the shard or its
    /// replica is back.
    ///
    /// A silent shard delays all broadcasts and joins once, for up to 3 s. Set `cluster-require-full-coverage no`:
    /// otherwise Redis itself stops all shards while one has no primary.
    #[must_use]
    pub fn with_routing(mut self, routing: Routing) -> Self {
        self.adapter.settings.routing = routing;
        self
    }

    /// Also exchanges broadcasts and `disconnect` with the nodes of a [`Phoenix`] application on the same Redis.
    #[must_use]
    pub fn with_phoenix(mut self, phoenix: Phoenix) -> Self {
        self.adapter.broker.phoenix = Some(phoenix);
        self
    }

    /// Checks the settings without connecting, and says how the node verifies the broker.
    #[doc(hidden)]
    pub fn tls_policy(&self) -> Result<String, Fault> {
        Cluster::parse(&self.adapter.settings.cluster)?;
        let mut policies = Vec::from_iter(self.adapter.broker.addresses()?.iter().map(ServerAddress::tls_policy));
        policies.dedup();
        Ok(policies.join("; "))
    }

    /// Limits the queue of broadcasts to Redis. Beyond either limit, a broadcast returns an error and reaches only this
    /// node. Default: 65,536 broadcasts, and 64 MiB or less if the server is short of memory.
    #[must_use]
    pub fn with_max_queued(mut self, messages: usize, bytes: usize) -> Self {
        self.adapter.settings.queue = Some(QueueLimits { max_messages: messages, max_bytes: bytes });
        self
    }

    /// Sets the maximum size of a broadcast, including its topic and event. A larger one returns an error and reaches
    /// nobody. The limit must be the same on all nodes. Default: 1 MiB.
    #[must_use]
    pub fn with_max_envelope_bytes(mut self, bytes: usize) -> Self {
        self.adapter.settings.max_envelope_bytes = bytes;
        self
    }

    /// Sets how long the endpoint waits for Redis when it starts. After that it serves without Redis: broadcasts reach
    /// only this node until Redis is connected. Default: 5 s.
    #[must_use]
    pub fn with_connect_timeout(mut self, timeout: Duration) -> Self {
        self.adapter.settings.connect_timeout = timeout;
        self
    }
}

impl AdapterWrapper for Redis {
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
        let Settings { node, max_envelope_bytes, .. } = settings;
        let cluster = Cluster::parse(&settings.cluster)?;
        let addresses = self.addresses()?;
        for address in &addresses {
            if let Some(tls) = &address.tls {
                tls.settings.warn_if_unverified(&format!("Redis at {}", address.addr()));
            }
        }
        let sentinel = self.servers.split(',').find_map(|url| {
            let url = redis::parse_redis_url(url.trim())?;
            url.query_pairs().find(|(key, _)| key == "sentinel").map(|(_, name)| name.into_owned())
        });
        let databases = Vec::from_iter(addresses.iter().map(|address| address.info.redis_settings().db()));
        let directory = ServerDirectory { addresses, sentinel, learnt: Mutex::default() };
        let bridge = |phoenix| PhoenixBridge::new(phoenix, &cluster, node, *max_envelope_bytes).map(Arc::new);
        Ok(BrokerEngine {
            phoenix: self.phoenix.clone().map(bridge).transpose()?,
            directory,
            names: BrokerNames::new(&cluster, &databases)?,
            node: node.clone(),
            routing: settings.routing,
            warnings: ServerWarnings::default(),
            has_connected: false.into(),
        })
    }

    fn log(&self, calls: Calls<BrokerEngine>, limits: LogLimits) -> Arc<dyn SharedLog> {
        Arc::new(BrokerLog::new(calls, limits))
    }

    fn leases(&self, calls: Calls<BrokerEngine>, duration: Duration) -> Arc<dyn Leases> {
        Arc::new(BrokerLeases::new(calls, duration))
    }

    fn bridge(link: &Arc<Link<BrokerEngine>>) -> Option<Box<dyn Bridge>> {
        let phoenix = link.calls().engine().phoenix.clone()?;
        Some(Box::new(LinkedBridge { phoenix, link: link.clone() }))
    }
}

impl Options {
    fn addresses(&self) -> Result<Vec<ServerAddress>, Fault> {
        let parsed = parse_urls(&self.servers, "redis://10.0.0.5:6379", |url| Ok(self.parse(url)?))?;
        parsed.into_iter().map(|info| ServerAddress::new(info, self.tls.clone())).collect()
    }

    fn parse(&self, url: &str) -> Result<ConnectionInfo, redis::RedisError> {
        let info = url.into_connection_info()?;
        // With version 3 of the protocol, one connection carries both responses and published messages.
        let mut settings = info.redis_settings().clone().set_protocol(ProtocolVersion::RESP3).set_skip_set_lib_name();
        if let Some((name, password)) = &self.user {
            settings = settings.set_username(name).set_password(password);
        }
        Ok(info.set_redis_settings(settings))
    }
}

/// The bridge to Phoenix, with the link that sends its packets.
struct LinkedBridge {
    phoenix: Arc<PhoenixBridge>,
    link: Arc<Link<BrokerEngine>>,
}

impl Bridge for LinkedBridge {
    fn forward(&self, topic: &str, event: &str, payload: PayloadRef<'_>) -> Result<bool, AdapterError> {
        let Some(packet) = self.phoenix.packet(topic, event, payload) else { return Ok(false) };
        self.link.send_foreign(packet)?;
        Ok(true)
    }

    fn share_presences(&self, presences: Box<dyn SharedPresences>) -> Option<Box<dyn Send>> {
        self.phoenix.share_presences(presences, &self.link)
    }
}

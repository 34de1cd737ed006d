//! Connects Wingbeat nodes through [Redis](https://redis.io) or [Valkey](https://valkey.io), so that broadcasts,
//! presence, `disconnect` and `kick` reach every node.
//!
//! Wingbeat nodes can also exchange broadcasts with a [`Phoenix`] application.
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
/// The adapter connects when the endpoint starts, and reconnects automatically. The endpoint waits up to 5 seconds for
/// the first connection. While Redis is unreachable, the endpoint serves only its own clients, and broadcasts to topics
/// without [history](wingbeat_channels::Endpoint::with_history) return an error.
///
/// # Servers
/// All nodes use the Redis primary. Once a second, each node checks that its server is still the primary, and looks for
/// the new one if it isn't. Until all nodes have found the new primary, broadcasts to topics without history can be
/// lost.
///
/// When a node connects, it logs a warning if Redis is older than 6.2 or has a `maxmemory-policy` that evicts keys. The
/// network must be able to transfer your largest broadcast within 5 seconds. For a 1 MiB broadcast, that takes 2
/// Mbit/s.
///
/// - **Sentinel:** The username, password and TLS settings apply to the primary. Each Sentinel must either have no
///   password or use the same username and password.
/// - **Redis Cluster:** All keys are in one hash slot. While that slot is moving to another server, rooms and topics
///   with history pause.
/// - **Database numbers**, as in `redis://10.0.0.5/3`, separate applications that don't set a
///   [cluster name](Self::with_cluster). Use the same number in every URL on every node of a cluster.
/// - **The `INFO` command** is optional. Nodes use it for their warnings and to read Redis's memory limit.
///
/// # Leases
/// The hash `wingbeat:{CLUSTER}:leases` holds one field per node and one per room. Claiming a room takes one round
/// trip. Each renewal checks about 200 fields to remove those left by crashed nodes. Leases use their own connection,
/// so that broadcasts can't delay a renewal.
///
/// All leases end if Redis loses the hash, whether through a restart without persistence, a flush or an eviction. If a
/// restart or failover loses only a node's latest claims, that node's lease ends at its next claim or renewal. Leases
/// survive all other restarts and failovers, as well as a move of the hash slot. They also keep working when Redis has
/// reached its `maxmemory`.
///
/// A network partition can give a room two owners. The old primary keeps renewing leases for the nodes on its side of
/// the partition, while the new primary gives their rooms to other nodes.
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
    /// Creates an adapter that connects to Redis when the endpoint starts.
    ///
    /// `servers` is a URL such as `redis://10.0.0.5:6379`, or a comma-separated list of URLs. Use `rediss://` to
    /// require TLS. You can put a username and password before the host.
    ///
    /// The adapter finds the primary and follows a failover. The URLs can list any one of the following:
    ///
    /// - a primary and its replicas
    /// - Sentinels, with the primary's name after one of them, as in `redis://10.0.0.5:26379?sentinel=mymaster`
    /// - one or more servers in a Redis Cluster
    #[must_use]
    pub fn connect(servers: impl Into<String>) -> Self {
        let options = Options { servers: servers.into(), ..Options::default() };
        Self { adapter: BrokerAdapter::new(options) }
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

    /// Logs in as this user from Redis's access control list. By default, the adapter uses the user in the URL, or
    /// `default` if the URL has none.
    #[must_use]
    pub fn with_user(mut self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.adapter.broker.user = Some((name.into(), password.into()));
        self
    }

    /// Trusts the certificate authorities in this PEM file instead of the system's. The URLs must start with
    /// `rediss://`.
    #[must_use]
    pub fn with_root_certificates(mut self, path: impl Into<PathBuf>) -> Self {
        self.adapter.broker.tls.policy = Policy::Private(path.into());
        self
    }

    /// Accepts **any** server certificate, and logs a warning at startup. The URLs must start with `rediss://`.
    ///
    /// Anyone between the node and the broker can then read the password, and read or modify all messages. This setting
    /// overrides the [root certificates](Self::with_root_certificates).
    ///
    /// Adding `#insecure` to the end of a URL has the same effect for that server and for any servers it advertises.
    #[must_use]
    pub fn danger_accept_any_certificate(mut self) -> Self {
        self.adapter.broker.tls.policy = Policy::Unverified;
        self
    }

    /// Authenticates with a client certificate and its key, both in PEM files. The URLs must start with `rediss://`.
    ///
    /// The adapter rereads the files for each connection, so you can renew the certificate without a restart. If the
    /// files are incomplete or don't match, it logs a warning and keeps using the previous pair.
    #[must_use]
    pub fn with_client_certificate(mut self, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.adapter.broker.tls.client_certificate = Some(IdentityFiles::new(certificate.into(), key.into()));
        self
    }

    /// Sets which nodes receive a topic's broadcasts. Default: all nodes.
    ///
    /// With [`Routing::ByTopic`], a node receives broadcasts only for topics in which it has members or subscribers.
    /// The first client to join a topic on a node has to wait for Redis to confirm the subscription.
    ///
    /// Each topic then uses the Redis channel `wingbeat:{CLUSTER}:topic:KEY`, or `wingbeat:CLUSTER:{GROUP}:KEY` in a
    /// Redis Cluster. `KEY` is the first 16 hex digits of the topic's SHA-256 hash, and `GROUP` is the first two. In
    /// any database other than 0, the `default` cluster has `:dbNUMBER` after its name, as in
    /// `wingbeat:{default}:db3:topic:KEY`.
    ///
    /// # Message order in a Redis Cluster
    /// Routing by topic in a Redis Cluster requires Redis 7.0 or later, and broadcasts stay in order only within each
    /// topic. A topic's broadcasts and kicks can arrive in any order relative to other topics, `disconnect`, presence
    /// updates, `direct_broadcast`, rooms, and API batches that cover several topics.
    ///
    /// When a topic's hash slot moves, even in a planned failover, the topic can briefly lose or duplicate broadcasts.
    /// Nodes keep using a server for about a second after it has lost its slots, so wait before you stop that server.
    ///
    /// # When a shard fails
    /// If the shard that holds the shared log and the leases fails, nodes treat all of Redis as unavailable.
    ///
    /// If any other shard fails or is silent for 2 seconds, only its topics are affected. Broadcasts to those topics
    /// return an error and reach only this node, and joins don't wait for Redis. The node resubscribes to the topics
    /// when the shard or its replica is back. A silent shard also delays all broadcasts and joins once, for up to 3
    /// seconds.
    ///
    /// Set `cluster-require-full-coverage no`. Otherwise, Redis stops all shards whenever one of them has no primary.
    #[must_use]
    pub fn with_routing(mut self, routing: Routing) -> Self {
        self.adapter.settings.routing = routing;
        self
    }

    /// Also exchanges broadcasts and `disconnect` with a [`Phoenix`] application that uses the same Redis server.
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

    /// Sets the size of the outgoing queue to Redis. Default: 65,536 broadcasts and 64 MiB, or less on a server with
    /// limited memory.
    ///
    /// If a broadcast would exceed either limit, it returns an error and reaches only this node. The default queue
    /// reserves extra space for logouts and kicks, but a size that you set here is exact.
    #[must_use]
    pub fn with_max_queued(mut self, messages: usize, bytes: usize) -> Self {
        self.adapter.settings.queue = Some(QueueLimits { max_messages: messages, max_bytes: bytes });
        self
    }

    /// Sets the maximum size of a broadcast in bytes, including its topic and event. Default: 1 MiB.
    ///
    /// A larger broadcast returns an error and reaches nobody. Use the same limit on every node.
    #[must_use]
    pub fn with_max_envelope_bytes(mut self, bytes: usize) -> Self {
        self.adapter.settings.max_envelope_bytes = bytes;
        self
    }

    /// Sets how long the endpoint waits for Redis at startup. Default: 5 seconds.
    ///
    /// After that, the endpoint starts serving anyway, and broadcasts reach only this node until it connects to Redis.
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

//! Connects Wingbeat nodes through [PostgreSQL](https://www.postgresql.org), so that broadcasts, presence,
//! `disconnect`, history and rooms work across all nodes.
//!
//! ```no_run
//! # use wingbeat_channels::{Config, Endpoint};
//! # use wingbeat_postgres::Postgres;
//! let endpoint = Endpoint::new(Config::new()).with_adapter(Postgres::connect("postgres://shop@10.0.0.5/shop"));
//! ```
//!
//! Any program or trigger can then broadcast as part of a transaction. Clients receive the message once if the
//! transaction commits, and not at all if it doesn't:
//!
//! ```sql
//! BEGIN;
//! UPDATE orders SET state = 'paid' WHERE id = 7;
//! SELECT wingbeat.broadcast('orders:7', 'paid', '{"id": 7}');
//! COMMIT;
//! ```
//!
//! To keep credentials out of errors, log lines and `Debug` output, the adapter never prints a connection string
//! verbatim.

#![cfg_attr(docsrs, feature(doc_cfg))]

mod connection;
mod dial;
#[cfg(feature = "__fuzzing")]
#[doc(hidden)]
pub mod fuzzing;
mod leases;
mod listener;
mod log;
mod mover;
mod ownership;
mod packets;
mod poller;
mod schema;
mod server;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use wingbeat_channels::hooks::AdapterWrapper;
use wingbeat_channels::pubsub::{Adapter, AdapterError, Leases, LogLimits, SharedLog};
use wingbeat_engine::hooks::{Broker, BrokerAdapter, Settings};
use wingbeat_engine::{Calls, Fault, QueueLimits};

use crate::dial::Dialer;
use crate::leases::BrokerLeases;
use crate::log::BrokerLog;
use crate::schema::Schema;
use crate::server::BrokerEngine;

/// An [`Adapter`] that connects nodes through PostgreSQL 13 or later, either directly or through a pooler such as
/// PgBouncer.
///
/// ```no_run
/// # use wingbeat_postgres::*;
/// # use wingbeat_channels::{Config, Endpoint};
/// let postgres = Postgres::connect(std::env::var("DATABASE_URL")?);
/// let endpoint = Endpoint::new(Config::from_env()?).with_adapter(postgres);
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
///
/// The adapter connects when the endpoint starts, and reconnects automatically. The endpoint waits up to 5 seconds for
/// the first connection. While PostgreSQL is unreachable, the endpoint serves only its own clients, and broadcasts to
/// topics without [history](wingbeat_channels::Endpoint::with_history) return an error.
///
/// Each node opens two connections, plus a third if it has rooms or online reports. It creates or upgrades its
/// [schema](Self::schema) if it has permission to, and deletes old rows. It doesn't need extensions, a superuser or
/// logical replication.
pub struct Postgres {
    adapter: BrokerAdapter<Options>,
}

struct Options {
    connection_string: String,
}

impl Postgres {
    /// Creates an adapter that connects to PostgreSQL when the endpoint starts.
    ///
    /// The connection string can be in either of the formats that `psql` accepts:
    ///
    /// - `postgres://shop:password@10.0.0.5,10.0.0.6/shop?sslmode=verify-full&sslrootcert=ca.pem`
    /// - `host=/run/postgresql dbname=shop`
    ///
    /// If you list several hosts, the adapter uses the first one that's a primary, so it follows a failover. If the
    /// string is malformed, the endpoint fails to start.
    ///
    /// # Ecto and SQLAlchemy URLs
    /// You can also pass a URL such as `ecto://shop@10.0.0.5/shop?pool_size=10`. The adapter accepts the `ecto://`,
    /// `postgresql+DRIVER://` and `postgis://` schemes and the `ssl` and `socket_dir` parameters. It ignores pool and
    /// driver options, such as `pool_size`.
    ///
    /// With `ecto://`, `ssl=true` verifies the server's certificate. Add `sslrootcert=FILE` to use your own certificate
    /// authority, or `sslmode=require` to skip verification. With the other schemes, `ssl=true` means
    /// `sslmode=require`, as it does in `psql`. If `ssl` and `sslmode` conflict in any other way, the stricter one
    /// applies.
    #[must_use]
    pub fn connect(connection_string: impl Into<String>) -> Self {
        Self { adapter: BrokerAdapter::new(Options { connection_string: connection_string.into() }) }
    }

    /// Sets the cluster name. Default: `default`.
    ///
    /// Only nodes with the same cluster name exchange broadcasts. A name consists of 1 to 54 ASCII letters, digits, `-`
    /// or `_`.
    ///
    /// Each cluster has its own schema. The default cluster uses `wingbeat`, and a cluster named `shop` uses
    /// `wingbeat_shop`, so its applications call `wingbeat_shop.broadcast`.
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

    /// Checks the settings without connecting, and says how the node verifies the broker.
    #[doc(hidden)]
    pub fn tls_policy(&self) -> Result<String, Fault> {
        Schema::of(&self.adapter.settings.cluster)?;
        Dialer::parse(&self.adapter.broker.connection_string)?.tls_policy()
    }

    /// Sets the size of the outgoing queue to PostgreSQL. Default: 65,536 broadcasts and 64 MiB, or less on a server
    /// with limited memory.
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
    ///
    /// This setting doesn't change the 1 MiB limit of the `wingbeat.broadcast` SQL function. A node reconnects if
    /// PostgreSQL takes more than 5 seconds to store or return a broadcast.
    #[must_use]
    pub fn with_max_envelope_bytes(mut self, bytes: usize) -> Self {
        self.adapter.settings.max_envelope_bytes = bytes;
        self
    }

    /// Sets how long the endpoint waits for PostgreSQL at startup. Default: 5 seconds.
    ///
    /// After that, or as soon as the first connection attempt fails, the endpoint starts serving anyway. Broadcasts
    /// reach only this node until it connects to PostgreSQL. To limit each attempt, set `connect_timeout` in the
    /// connection string.
    #[must_use]
    pub fn with_connect_timeout(mut self, timeout: Duration) -> Self {
        self.adapter.settings.connect_timeout = timeout;
        self
    }

    /// Returns the SQL that creates or upgrades this cluster's schema, for use in your own migrations.
    ///
    /// ```
    /// # use wingbeat_postgres::*;
    /// let sql = Postgres::connect("postgres://localhost/shop").with_cluster("shop").schema()?;
    /// assert!(sql.contains("wingbeat_shop"));
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// The SQL is a single statement and is safe to run more than once. This method doesn't connect to the database.
    /// The `wingbeat postgres schema` command prints the same SQL.
    ///
    /// # Errors
    /// Returns an error if the cluster name is invalid.
    pub fn schema(&self) -> Result<String, AdapterError> {
        Ok(Schema::of(&self.adapter.settings.cluster).map_err(AdapterError::Engine)?.sql())
    }
}

/// Prints no credentials.
impl fmt::Debug for Postgres {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Settings { cluster, node, .. } = &self.adapter.settings;
        f.debug_struct("Postgres").field("cluster", cluster).field("node", node).finish_non_exhaustive()
    }
}

impl AdapterWrapper for Postgres {
    type Inner = dyn Adapter;

    // If this function were inlined, each application would compile the whole adapter again.
    #[inline(never)]
    fn inner(&self) -> &dyn Adapter {
        &self.adapter
    }
}

impl Broker for Options {
    type Engine = BrokerEngine;

    const HAS_MESSAGES_IN_LOG: bool = true;

    fn engine(&self, settings: &Settings) -> Result<BrokerEngine, Fault> {
        Ok(BrokerEngine::new(Dialer::parse(&self.connection_string)?, Schema::of(&settings.cluster)?, &settings.node))
    }

    fn log(&self, calls: Calls<BrokerEngine>, limits: LogLimits) -> Arc<dyn SharedLog> {
        Arc::new(BrokerLog::new(calls, limits))
    }

    fn leases(&self, calls: Calls<BrokerEngine>, duration: Duration) -> Arc<dyn Leases> {
        Arc::new(BrokerLeases { calls, duration })
    }
}

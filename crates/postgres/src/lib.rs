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

/// An [`Adapter`] that connects nodes through PostgreSQL 13 or later, directly or through a pooler such as PgBouncer.
///
/// ```no_run
/// # use wingbeat_postgres::*;
/// # use wingbeat_channels::{Config, Endpoint};
/// let postgres = Postgres::connect(std::env::var("DATABASE_URL")?);
/// let endpoint = Endpoint::new(Config::from_env()?).with_adapter(postgres);
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
///
/// It connects when the endpoint starts, which waits up to 5 s for the connection, and reconnects by itself. While
/// PostgreSQL cannot be reached, the endpoint serves only its own clients, and broadcasts on topics without
/// [history](wingbeat_channels::Endpoint::with_history) return an error.
///
/// A node has two connections, and a third one if it has rooms. It creates or upgrades its [schema](Self::schema)
/// if it may, and removes old rows. It needs no extension, no superuser and no logical replication.
pub struct Postgres {
    adapter: BrokerAdapter<Options>,
}

struct Options {
    connection_string: String,
}

impl Postgres {
    /// Creates an adapter that connects when the endpoint starts. It takes a connection string in either form of
    /// `psql`:
    ///
    /// - `postgres://shop:password@10.0.0.5,10.0.0.6/shop?sslmode=verify-full&sslrootcert=ca.pem`
    /// - `host=/run/postgresql dbname=shop`
    ///
    /// It also takes the URLs of Ecto and SQLAlchemy, such as `ecto://shop@10.0.0.5/shop?pool_size=10`.
    /// It accepts the schemes `ecto://`, `postgresql+DRIVER://` and `postgis://`, and the parameters `ssl` and
    /// `socket_dir`. It ignores the options of pools and drivers, such as `pool_size`.
    ///
    /// With `ecto://`, `ssl=true` verifies the server's certificate. Add `sslrootcert=FILE` for your own authority, or
    /// `sslmode=require` to skip the check. With other schemes, `ssl=true` means `sslmode=require`, as in `psql`. In
    /// any other conflict, the node uses the stricter of `ssl` and `sslmode`.
    ///
    /// Of several hosts, the adapter uses the first that is a primary, so it follows a failover. If the string is
    /// malformed, the endpoint does not start.
    #[must_use]
    pub fn connect(connection_string: impl Into<String>) -> Self {
        Self { adapter: BrokerAdapter::new(Options { connection_string: connection_string.into() }) }
    }

    /// Sets the name of the cluster: 1 to 54 ASCII letters, digits, `-` or `_`. Only nodes with the same cluster name
    /// exchange broadcasts. Default: `default`, which has the schema `wingbeat`. Each other cluster has a schema of its
    /// own: applications reach the cluster `shop` with `wingbeat_shop.broadcast`.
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

    /// Checks the settings without connecting, and says how the node verifies the broker.
    #[doc(hidden)]
    pub fn tls_policy(&self) -> Result<String, Fault> {
        Schema::of(&self.adapter.settings.cluster)?;
        Dialer::parse(&self.adapter.broker.connection_string)?.tls_policy()
    }

    /// Limits the queue of broadcasts to PostgreSQL. Beyond either limit, a broadcast returns an error and reaches only
    /// this node. Default: 65,536 broadcasts, and 64 MiB or less if the server is short of memory.
    #[must_use]
    pub fn with_max_queued(mut self, messages: usize, bytes: usize) -> Self {
        self.adapter.settings.queue = Some(QueueLimits { max_messages: messages, max_bytes: bytes });
        self
    }

    /// Sets the maximum size of a broadcast, including its topic and event. A larger one returns an error and reaches
    /// nobody. The limit must be the same on all nodes. Default: 1 MiB.
    ///
    /// The SQL function `wingbeat.broadcast` keeps its own limit of 1 MiB. A node reconnects if PostgreSQL takes more
    /// than 5 s to store or return a broadcast.
    #[must_use]
    pub fn with_max_envelope_bytes(mut self, bytes: usize) -> Self {
        self.adapter.settings.max_envelope_bytes = bytes;
        self
    }

    /// Sets how long the endpoint waits for PostgreSQL when it starts. After that it serves without PostgreSQL:
    /// broadcasts reach only this node until PostgreSQL is connected. Default: 5 s.
    ///
    /// The endpoint also stops waiting when the first attempt to connect fails. The parameter `connect_timeout` of the
    /// connection string limits each attempt.
    #[must_use]
    pub fn with_connect_timeout(mut self, timeout: Duration) -> Self {
        self.adapter.settings.connect_timeout = timeout;
        self
    }

    /// The SQL that creates the schema of this cluster or upgrades an earlier version, for your own migrations. It is
    /// one statement, and can run twice. `wingbeat postgres schema` prints the same. This does not connect.
    ///
    /// ```
    /// # use wingbeat_postgres::*;
    /// let sql = Postgres::connect("postgres://localhost/shop").with_cluster("shop").schema()?;
    /// assert!(sql.contains("wingbeat_shop"));
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// The name of the cluster is not valid.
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

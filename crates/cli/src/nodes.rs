//! Other nodes that a server connects to.

use std::path::PathBuf;

use clap::{ArgGroup, Args};
#[cfg(feature = "nats")]
use wingbeat::nats::Routing;
use wingbeat::prelude::*;
#[cfg(all(feature = "redis", not(feature = "nats")))]
use wingbeat::redis::Routing;

use crate::broker_tls::BrokerTlsArgs;
use crate::exit::Failure;
use crate::secret::Secret;

/// A placeholder for builds without NATS and Redis. `--routing` requires one of these brokers, so its value is never
/// used.
#[cfg(not(any(feature = "nats", feature = "redis")))]
type Routing = String;

/// How to reach the other nodes.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("broker").args(["nats", "redis"]).multiple(true)))]
pub(crate) struct BrokerArgs {
    /// Connect to other nodes through NATS, such as nats://127.0.0.1:4222; separate multiple NATS servers with commas
    #[arg(long, value_name = "URL", env = "WINGBEAT_NATS", hide_env_values = true, conflicts_with = "redis")]
    nats: Option<Secret>,
    /// Connect to other nodes through Redis or Valkey, such as redis://127.0.0.1:6379; for Sentinel, append
    /// ?sentinel=NAME
    #[arg(long, value_name = "URL", env = "WINGBEAT_REDIS", hide_env_values = true)]
    redis: Option<Secret>,
    /// Connect to other nodes through PostgreSQL and deliver broadcasts sent from SQL; takes a psql-style connection
    /// string, such as postgres://user@127.0.0.1/database
    #[arg(long, value_name = "URL", env = "WINGBEAT_POSTGRES", hide_env_values = true)]
    #[arg(conflicts_with_all = ["nats", "redis", "routing", "broker_ca", "nats_replicas"])]
    postgres: Option<Secret>,
    /// Cluster name; nodes with the same name serve their clients together [default: default]
    #[arg(long, value_name = "NAME", env = "WINGBEAT_CLUSTER")]
    cluster: Option<String>,
    /// Which nodes receive a broadcast: all-nodes, by-topic (only nodes with subscribers), or switching (for migrating
    /// between the two) [default: all-nodes]
    #[arg(long, value_name = "MODE", env = "WINGBEAT_ROUTING", requires = "broker")]
    routing: Option<Routing>,
    #[command(flatten)]
    tls: BrokerTlsArgs,
    /// Authenticate to NATS with this credentials file
    #[arg(long, value_name = "FILE", env = "WINGBEAT_NATS_CREDENTIALS", hide_env_values = true)]
    #[arg(requires = "nats", conflicts_with_all = ["redis", "postgres"])]
    nats_credentials: Option<PathBuf>,
    /// Minimum number of NATS servers that store history; use 3 to survive the loss of one [default: 1]
    #[arg(long, value_name = "N", env = "WINGBEAT_NATS_REPLICAS", requires = "nats", conflicts_with = "redis")]
    #[arg(value_parser = clap::value_parser!(u8).range(1..=5))]
    nats_replicas: Option<u8>,
}

impl BrokerArgs {
    pub(crate) fn has_broker(&self) -> bool {
        self.nats.is_some() || self.redis.is_some() || self.postgres.is_some()
    }

    /// Gives `endpoint` the adapter for the configured broker, if there is one. Fails if this build lacks the cargo
    /// feature for that broker. It describes the broker in `rules`, and does not connect yet.
    pub(crate) fn attach(&self, endpoint: Endpoint, rules: &mut Vec<String>) -> Result<Endpoint, Failure> {
        self.warn_of_empty_variables();
        self.tls.check(self.nats.is_some() || self.redis.is_some())?;
        match (&self.nats, &self.redis, &self.postgres) {
            #[cfg(feature = "nats")]
            (Some(Secret(servers)), ..) => {
                let adapter = self.tls.nats(self.nats(servers)?);
                rules.push(self.rule("NATS", adapter.tls_policy())?);
                Ok(endpoint.with_adapter(adapter))
            }
            #[cfg(not(feature = "nats"))]
            (Some(_), ..) => Err(crate::features::missing("--nats or WINGBEAT_NATS", "nats")),
            #[cfg(feature = "redis")]
            (None, Some(Secret(servers)), _) => {
                let adapter = self.tls.redis(self.redis(servers));
                rules.push(self.rule("Redis", adapter.tls_policy())?);
                Ok(endpoint.with_adapter(adapter))
            }
            #[cfg(not(feature = "redis"))]
            (None, Some(_), _) => Err(crate::features::missing("--redis or WINGBEAT_REDIS", "redis")),
            #[cfg(feature = "postgres")]
            (None, None, Some(Secret(url))) => {
                let adapter = wingbeat::postgres::Postgres::connect(url).with_cluster(self.cluster());
                rules.push(self.rule("PostgreSQL", adapter.tls_policy())?);
                Ok(endpoint.with_adapter(adapter))
            }
            #[cfg(not(feature = "postgres"))]
            (None, None, Some(_)) => Err(crate::features::missing("--postgres or WINGBEAT_POSTGRES", "postgres")),
            (None, None, None) => {
                rules.push("broker: none".into());
                Ok(endpoint)
            }
        }
    }

    #[cfg(feature = "nats")]
    fn nats(&self, servers: &str) -> Result<wingbeat::nats::Nats, Failure> {
        let routing = self.routing.unwrap_or_default();
        let mut nats = wingbeat::nats::Nats::connect(servers).with_cluster(self.cluster()).with_routing(routing);
        if let Some(replicas) = self.nats_replicas {
            nats = nats.with_log_replicas(replicas.into());
        }
        match &self.nats_credentials {
            #[cfg(feature = "nats-credentials")]
            Some(path) => Ok(nats.with_credentials_file(path)),
            #[cfg(not(feature = "nats-credentials"))]
            Some(_) => {
                Err(crate::features::missing("--nats-credentials or WINGBEAT_NATS_CREDENTIALS", "nats-credentials"))
            }
            None => Ok(nats),
        }
    }

    #[cfg(feature = "redis")]
    fn redis(&self, servers: &str) -> wingbeat::redis::Redis {
        let routing = self.routing.unwrap_or_default();
        wingbeat::redis::Redis::connect(servers).with_cluster(self.cluster()).with_routing(routing)
    }

    /// Describes the broker for the summary of the settings. The URL is left out, because it may have a password in
    /// many places.
    #[cfg(any(feature = "nats", feature = "redis", feature = "postgres"))]
    fn rule(&self, broker: &str, tls_policy: Result<String, impl std::fmt::Display>) -> Result<String, Failure> {
        let tls_policy = tls_policy.map_err(|why| Failure::input(format!("cannot use {broker}: {why}")))?;
        Ok(format!("broker: {broker}, cluster {:?}, {tls_policy}", self.cluster()))
    }

    #[cfg(any(feature = "nats", feature = "redis", feature = "postgres"))]
    fn cluster(&self) -> &str {
        self.cluster.as_deref().unwrap_or("default")
    }

    /// Logs a warning if the variable for the broker or the cluster is set but empty. Otherwise a deployment template
    /// that has lost the value would silently split or merge clusters.
    fn warn_of_empty_variables(&self) {
        let is_empty = |name: &str| std::env::var_os(name).is_some_and(|value| value.is_empty());
        if !self.has_broker() {
            let names = ["WINGBEAT_NATS", "WINGBEAT_REDIS", "WINGBEAT_POSTGRES"];
            let mut names = names.into_iter().flat_map(|name| [name.to_owned(), format!("{name}_FILE")]);
            if let Some(name) = names.find(|name| is_empty(name)) {
                tracing::warn!("{name} is empty, so this server runs without other nodes");
            }
        } else if self.cluster.is_none() && is_empty("WINGBEAT_CLUSTER") {
            tracing::warn!("WINGBEAT_CLUSTER is empty, so this server joins the cluster \"default\"");
        }
    }
}

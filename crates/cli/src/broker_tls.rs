//! The options that say how a node verifies NATS or Redis, and which certificate it shows them.

use std::path::PathBuf;

use clap::Args;

use crate::exit::Failure;

#[derive(Args, Debug)]
pub(crate) struct BrokerTlsArgs {
    /// Trust only the certificate authorities (CAs) in this PEM file when connecting to NATS or Redis
    #[arg(long, value_name = "FILE", env = "WINGBEAT_BROKER_CA", hide_env_values = true, requires = "broker")]
    broker_ca: Option<PathBuf>,
    /// Skip certificate verification for NATS or Redis
    #[arg(long, env = "WINGBEAT_BROKER_INSECURE")]
    broker_insecure: bool,
    /// PEM file with a client certificate for NATS or Redis, reloaded for each connection; for PostgreSQL, set sslcert
    /// in the URL
    #[arg(long, value_name = "FILE", env = "WINGBEAT_BROKER_CERT", hide_env_values = true)]
    #[arg(requires = "broker_key")]
    broker_cert: Option<PathBuf>,
    /// PEM file with the client certificate's private key; can be the same file as --broker-cert
    #[arg(long, value_name = "FILE", env = "WINGBEAT_BROKER_KEY", hide_env_values = true)]
    #[arg(requires = "broker_cert")]
    broker_key: Option<PathBuf>,
}

impl BrokerTlsArgs {
    /// Refuses `--broker-insecure` together with `--broker-ca`, or without NATS or Redis. This check is not left to
    /// clap, which would also refuse the option's variable with the value `false`. Also refuses a client certificate
    /// without these brokers.
    pub(crate) fn check(&self, has_nats_or_redis: bool) -> Result<(), Failure> {
        if self.broker_cert.is_some() && !has_nats_or_redis {
            return Err(Failure::usage(
                "--broker-cert or WINGBEAT_BROKER_CERT: expected --nats or --redis beside it, found neither; for \
                 PostgreSQL, use sslcert=FILE and sslkey=FILE"
                    .to_owned(),
            ));
        }
        let why = match (self.broker_insecure, &self.broker_ca) {
            (true, Some(_)) => "expected either this or --broker-ca, found both",
            (true, None) if !has_nats_or_redis => {
                "expected --nats or --redis beside it, found neither; for PostgreSQL, use sslmode=require"
            }
            _ => return Ok(()),
        };
        Err(Failure::usage(format!("--broker-insecure or WINGBEAT_BROKER_INSECURE: {why}")))
    }

    #[cfg(feature = "nats")]
    pub(crate) fn nats(&self, mut nats: wingbeat::nats::Nats) -> wingbeat::nats::Nats {
        if let (Some(certificate), Some(key)) = (&self.broker_cert, &self.broker_key) {
            nats = nats.with_client_certificate(certificate, key);
        }
        match &self.broker_ca {
            Some(path) => {
                // On such a system, the NATS client accepts a CA file only with an installed provider. The libraries
                // leave that to the application, and this program is the application.
                if wingbeat_tls::has_unreadable_roots()
                    && let Ok(provider) = wingbeat_tls::provider()
                {
                    let _ = (**provider).clone().install_default();
                }
                nats.with_root_certificates(path)
            }
            None if self.broker_insecure => nats.danger_accept_any_certificate(),
            None => nats,
        }
    }

    #[cfg(feature = "redis")]
    pub(crate) fn redis(&self, mut redis: wingbeat::redis::Redis) -> wingbeat::redis::Redis {
        if let (Some(certificate), Some(key)) = (&self.broker_cert, &self.broker_key) {
            redis = redis.with_client_certificate(certificate, key);
        }
        match &self.broker_ca {
            Some(path) => redis.with_root_certificates(path),
            None if self.broker_insecure => redis.danger_accept_any_certificate(),
            None => redis,
        }
    }
}

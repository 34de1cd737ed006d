//! The configuration of an endpoint, from code or from environment variables.

mod environment;
mod error;
mod names;

use std::net::SocketAddr;

use wingbeat_transport as transport;

pub use self::error::ConfigError;
use crate::limits::RateLimits;

/// An endpoint's configuration, including its addresses, threads, limits and secret.
///
/// ```
/// # use wingbeat_channels::*;
/// let config = Config::new().with_listen("0.0.0.0:8080".parse()?).with_threads(2);
/// assert_eq!(config.transport.listen.port(), 8080);
///
/// let endpoint = Endpoint::new(config);
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
///
/// To read the configuration from environment variables, use [`from_env`](Self::from_env). A server without channels
/// uses [the transport's `Config`](transport::Config) instead, which this type contains as a field.
#[derive(Clone)]
#[non_exhaustive]
pub struct Config {
    /// The transport's settings, such as addresses, threads and limits.
    ///
    /// These have the transport's defaults, except that the
    /// [limit per address](transport::Config::with_max_connections_per_address) is 10,000 connections, which is
    /// one-hundredth of the default total. Private addresses are
    /// [exempt](transport::Config::with_private_addresses_exempt) from this limit, because they usually belong to a
    /// proxy that hasn't been configured as trusted.
    pub transport: transport::Config,
    pub(crate) rate_limits: RateLimits,
    pub(crate) secret_key_base: Option<String>,
    /// Whether the endpoint warns if it has no secret.
    pub(crate) needs_secret: bool,
    /// The environment variable that names a broker. The endpoint warns if it has no adapter.
    pub(crate) broker_variable: Option<&'static str>,
    pub(crate) shared_log_bytes: Option<usize>,
}

/// The smallest size that can be set for the shared log. A quarter of it holds the largest broadcast.
const MIN_SHARED_LOG_BYTES: usize = 4 << 20;

/// The default limit of connections from one address.
const DEFAULT_MAX_CONNECTIONS_PER_ADDRESS: usize = 10_000;

impl Default for Config {
    fn default() -> Self {
        let transport = transport::Config::default()
            .with_max_connections_per_address(Some(DEFAULT_MAX_CONNECTIONS_PER_ADDRESS))
            .with_private_addresses_exempt(true);
        Self {
            transport,
            rate_limits: RateLimits::default(),
            secret_key_base: None,
            needs_secret: true,
            broker_variable: None,
            shared_log_bytes: None,
        }
    }
}

impl Config {
    /// Creates the default configuration, which listens on `127.0.0.1:4000`, runs one worker per core and uses a random
    /// secret.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the address to listen on. Default: `127.0.0.1:4000`.
    #[must_use]
    pub fn with_listen(mut self, listen: SocketAddr) -> Self {
        self.transport.listen = listen;
        self
    }

    /// Adds an address, Unix socket or TLS port to listen on.
    ///
    /// ```no_run
    /// # use wingbeat_channels::*;
    /// use wingbeat_transport::listen::{Listener, TlsConfig};
    ///
    /// let tls = TlsConfig::from_pem_files("chain.pem", "key.pem")?;
    /// let config = Config::new().with_listener(Listener::tcp("0.0.0.0:443".parse()?).with_tls(tls));
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// Once you add a listener, the server ignores the address set by [`with_listen`](Self::with_listen).
    #[must_use]
    pub fn with_listener(mut self, listener: transport::listen::Listener) -> Self {
        self.transport = self.transport.with_listener(listener);
        self
    }

    /// Sets the number of worker threads. Default: one per core.
    #[must_use]
    pub fn with_threads(mut self, threads: usize) -> Self {
        self.transport = self.transport.with_threads(threads);
        self
    }

    /// Sets how often clients can connect, join and push. Default: [`RateLimits::default`].
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// let limits = RateLimits::new().with_messages(Rate::per_second(100).with_burst(1_000));
    /// let config = Config::new().with_rate_limits(limits);
    /// ```
    ///
    /// A mount can override these limits with its own.
    #[must_use]
    pub fn with_rate_limits(self, rate_limits: RateLimits) -> Self {
        Self { rate_limits, ..self }
    }

    /// Sets how much of the broker's storage the shared log can use, in bytes.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// let config = Config::new().with_shared_log_bytes(25 << 20);
    /// ```
    ///
    /// The default is four times the combined memory limits of all [histories](crate::History). If the adapter knows
    /// the broker's size limit, the default is capped at half of it.
    ///
    /// Histories drop their oldest messages to stay within a quarter of this size. Values below 4 MiB are raised to 4
    /// MiB. Use the same size on every node.
    #[must_use]
    pub fn with_shared_log_bytes(self, bytes: usize) -> Self {
        Self { shared_log_bytes: Some(bytes.max(MIN_SHARED_LOG_BYTES)), ..self }
    }

    /// Sets the secret that signs tokens. The secret must be at least 20 bytes long.
    ///
    /// ```no_run
    /// # use wingbeat_channels::*;
    /// let config = Config::new().with_secret_key_base(std::env::var("SECRET_KEY_BASE")?);
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// By default, the endpoint uses a random secret, so a restart invalidates all tokens.
    #[must_use]
    pub fn with_secret_key_base(self, secret_key_base: impl Into<String>) -> Self {
        Self { secret_key_base: Some(secret_key_base.into()), ..self }
    }

    /// Disables the warning that no secret is configured.
    ///
    /// Use this method if your application doesn't sign [tokens](crate::token), for example because its clients log in
    /// with a JWT.
    #[must_use]
    pub fn without_secret_warning(self) -> Self {
        Self { needs_secret: false, ..self }
    }
}

/// Does not show the secret.
impl std::fmt::Debug for Config {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Config").field("transport", &self.transport).finish_non_exhaustive()
    }
}

//! The configuration of an endpoint, from code or from environment variables. A new variable must be in [`NAMES`]:
//! others that begin with `WINGBEAT_` are refused as misspelt.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::str::FromStr;

use wingbeat_transport as transport;

use crate::api::KEY_VARIABLE;
use crate::limits::{Rate, RateError, RateLimits};

/// The configuration of an endpoint: addresses, threads, limits and the secret.
///
/// ```
/// # use wingbeat_channels::*;
/// let config = Config::new().with_listen("0.0.0.0:8080".parse()?).with_threads(2);
/// assert_eq!(config.transport.listen.port(), 8080);
///
/// let endpoint = Endpoint::new(config);
/// # Ok::<_, Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
#[non_exhaustive]
pub struct Config {
    /// Addresses, threads and the limits of the transport. The defaults are those of the transport, except that
    /// [`max_connections_per_address`](transport::Config::max_connections_per_address) is 10,000, one hundredth of all
    /// connections. This default exempts private addresses, because they usually belong to a proxy that is not
    /// configured as trusted. A limit that you [set](Self::with_max_connections_per_address) applies to them, too.
    pub transport: transport::Config,
    /// How often clients may connect, join and push, unless a mount has its own limits. Default:
    /// [`RateLimits::default`].
    pub rate_limits: RateLimits,
    /// The secret that signs tokens; at least 20 bytes. Default: random, so tokens are no longer valid after a restart.
    pub secret_key_base: Option<String>,
    /// Whether the endpoint warns if it has no secret.
    pub(crate) needs_secret: bool,
}

/// The default limit of connections from one address.
const DEFAULT_MAX_CONNECTIONS_PER_ADDRESS: usize = 10_000;

impl Default for Config {
    fn default() -> Self {
        let transport = transport::Config::default()
            .with_max_connections_per_address(Some(DEFAULT_MAX_CONNECTIONS_PER_ADDRESS))
            .with_private_addresses_exempt(true);
        Self { transport, rate_limits: RateLimits::default(), secret_key_base: None, needs_secret: true }
    }
}

impl Config {
    /// Defaults: `127.0.0.1:4000`, a worker per core, a random secret.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Reads the configuration from environment variables. A variable that is unset or empty leaves the default.
    ///
    /// | variable | value |
    /// |---|---|
    /// | `WINGBEAT_LISTEN` | the address to listen on, such as `0.0.0.0:4000` |
    /// | `PORT` | the port to listen on at `127.0.0.1`; `WINGBEAT_LISTEN` overrides it |
    /// | `WINGBEAT_THREADS` | the number of workers |
    /// | `WINGBEAT_MEMORY` | the [memory](transport::Config::memory_bytes) that the process may use, such as `512MiB` |
    /// | `WINGBEAT_SECRET` | the secret that signs tokens |
    /// | `WINGBEAT_MAX_CONNECTIONS`, `WINGBEAT_MAX_CONNECTIONS_PER_ADDRESS` | a number |
    /// | `WINGBEAT_CONNECT_RATE`, `WINGBEAT_JOIN_RATE` | a [`Rate`](crate::Rate) such as `20/s:100`, or `off` |
    /// | `WINGBEAT_MESSAGE_RATE`, `WINGBEAT_REFUSAL_RATE`, `WINGBEAT_API_RATE` | a rate, or `off` |
    /// | `WINGBEAT_RATE_LIMITS` | `on`, `dry_run`, or `off`, which leaves only the limits of routes |
    ///
    /// [`ApiOptions::from_env`](crate::ApiOptions::from_env) reads `WINGBEAT_API_KEY`.
    ///
    /// ```no_run
    /// # use wingbeat_channels::*;
    /// let config = Config::from_env()?.with_threads(2); // overrides WINGBEAT_THREADS
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// A variable has an invalid value, or an unknown name that begins with `WINGBEAT_`. So you notice a misspelt
    /// setting. The error names the variable.
    ///
    /// Two kinds of unknown variables are ignored: those that Kubernetes or Docker set for a service such as
    /// `wingbeat-redis`, and the broker settings of `wingbeat serve`, such as `WINGBEAT_NATS`.
    pub fn from_env() -> Result<Self, ConfigError> {
        let mut variables = std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value)));
        variables.try_for_each(|(name, value)| check_name(&name, &value.to_string_lossy()))?;
        Self::from_variables(std::env::var_os)
    }

    fn from_variables(variable: impl Fn(&'static str) -> Option<OsString>) -> Result<Self, ConfigError> {
        let mut config = Self::new();
        if let Some(port) = read(&variable, "PORT")? {
            config.transport.listen.set_port(port);
        }
        if let Some(listen) = read(&variable, "WINGBEAT_LISTEN")? {
            config.transport.listen = listen;
        }
        if let Some(threads) = read::<std::num::NonZeroUsize>(&variable, "WINGBEAT_THREADS")? {
            config.transport.threads = threads.get();
        }
        if let Some(Memory(bytes)) = read(&variable, "WINGBEAT_MEMORY")? {
            config.transport.memory_bytes = bytes;
        }
        if let Some(most) = read::<std::num::NonZeroUsize>(&variable, "WINGBEAT_MAX_CONNECTIONS")? {
            config.transport.max_connections = most.get();
        }
        if let Some(most) = read::<std::num::NonZeroUsize>(&variable, "WINGBEAT_MAX_CONNECTIONS_PER_ADDRESS")? {
            config = config.with_max_connections_per_address(Some(most.get()));
        }
        config.rate_limits = rate_limits(&variable)?;
        config.secret_key_base = text(&variable, "WINGBEAT_SECRET")?;
        Ok(config)
    }

    /// Sets where to listen.
    #[must_use]
    pub fn with_listen(mut self, listen: SocketAddr) -> Self {
        self.transport.listen = listen;
        self
    }

    /// Adds an address, Unix socket or TLS port to listen on; the address of [`with_listen`](Self::with_listen) is then
    /// ignored.
    ///
    /// ```no_run
    /// # use wingbeat_channels::*;
    /// use wingbeat_transport::{Listener, TlsConfig};
    ///
    /// let tls = TlsConfig::from_pem_files("chain.pem", "key.pem")?;
    /// let config = Config::new().with_listener(Listener::tcp("0.0.0.0:443".parse()?).with_tls(tls));
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn with_listener(mut self, listener: transport::Listener) -> Self {
        self.transport = self.transport.with_listener(listener);
        self
    }

    /// Sets the number of workers.
    #[must_use]
    pub fn with_threads(mut self, threads: usize) -> Self {
        self.transport = self.transport.with_threads(threads);
        self
    }

    /// Sets how many connections one address may have, private addresses included; `None` for no limit.
    #[must_use]
    pub fn with_max_connections_per_address(mut self, max_connections_per_address: Option<usize>) -> Self {
        self.transport = self
            .transport
            .with_max_connections_per_address(max_connections_per_address)
            .with_private_addresses_exempt(false);
        self
    }

    /// Sets how often clients may connect, join and push, unless a mount has its own limits.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// let limits = RateLimits::new().with_messages(Rate::per_second(100).with_burst(1_000));
    /// let config = Config::new().with_rate_limits(limits);
    /// ```
    #[must_use]
    pub fn with_rate_limits(self, rate_limits: RateLimits) -> Self {
        Self { rate_limits, ..self }
    }

    /// Sets the secret that signs tokens.
    ///
    /// ```no_run
    /// # use wingbeat_channels::*;
    /// let config = Config::new().with_secret_key_base(std::env::var("SECRET_KEY_BASE")?);
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn with_secret_key_base(self, secret_key_base: impl Into<String>) -> Self {
        Self { secret_key_base: Some(secret_key_base.into()), ..self }
    }

    /// Turns off the warning that no secret is configured. Use this if the application signs no
    /// [tokens](crate::token), for example because its clients log in with a JWT.
    #[must_use]
    pub fn without_secret_warning(self) -> Self {
        Self { needs_secret: false, ..self }
    }
}

/// All settings whose names begin with `WINGBEAT_`.
const NAMES: [&str; 12] = [
    "WINGBEAT_LISTEN",
    "WINGBEAT_THREADS",
    "WINGBEAT_MEMORY",
    "WINGBEAT_SECRET",
    "WINGBEAT_MAX_CONNECTIONS",
    "WINGBEAT_MAX_CONNECTIONS_PER_ADDRESS",
    "WINGBEAT_RATE_LIMITS",
    "WINGBEAT_CONNECT_RATE",
    "WINGBEAT_JOIN_RATE",
    "WINGBEAT_MESSAGE_RATE",
    "WINGBEAT_REFUSAL_RATE",
    "WINGBEAT_API_RATE",
];

/// The setting that `wingbeat::log::init` reads.
const LOG_NAME: &str = "WINGBEAT_LOG_FORMAT";

/// The settings of `wingbeat serve` for its broker and for the standalone server. The program reads them itself.
const PROGRAM_NAMES: [&str; 24] = [
    "WINGBEAT_NATS",
    "WINGBEAT_REDIS",
    "WINGBEAT_POSTGRES",
    "WINGBEAT_CLUSTER",
    "WINGBEAT_ROUTING",
    "WINGBEAT_BROKER_CA",
    "WINGBEAT_NATS_CREDENTIALS",
    "WINGBEAT_NATS_REPLICAS",
    "WINGBEAT_STANDALONE",
    "WINGBEAT_JWT_SECRET",
    "WINGBEAT_JWT_KEY",
    "WINGBEAT_JWKS",
    "WINGBEAT_ISSUER",
    "WINGBEAT_AUDIENCE",
    "WINGBEAT_AUDIENCE_CLAIM",
    "WINGBEAT_ALLOW",
    "WINGBEAT_PUBLIC",
    "WINGBEAT_HISTORY",
    "WINGBEAT_API_LISTEN",
    "WINGBEAT_ORIGIN",
    "WINGBEAT_REVOKE_FOR",
    "WINGBEAT_WEBHOOK",
    "WINGBEAT_WEBHOOK_SECRET",
    "WINGBEAT_OFFLINE_AFTER",
];

fn rate_limits(variable: impl Fn(&'static str) -> Option<OsString>) -> Result<RateLimits, ConfigError> {
    let name = "WINGBEAT_RATE_LIMITS";
    let value = text(&variable, name)?;
    let mut limits = match value.as_deref().map(str::trim) {
        None | Some("on") => RateLimits::default(),
        Some("off") => RateLimits::none(),
        Some("dry_run") => RateLimits::default().with_dry_run(true),
        Some(_) => return Err(ConfigError::Value { name, value: value.unwrap_or_default() }),
    };
    for (name, rate) in [
        ("WINGBEAT_CONNECT_RATE", &mut limits.connects),
        ("WINGBEAT_JOIN_RATE", &mut limits.joins),
        ("WINGBEAT_MESSAGE_RATE", &mut limits.messages),
        ("WINGBEAT_REFUSAL_RATE", &mut limits.refusals),
        ("WINGBEAT_API_RATE", &mut limits.api_calls),
    ] {
        if let Some(RateOrOff(read)) = read(&variable, name)? {
            *rate = read;
        }
    }
    Ok(limits)
}

/// A size in bytes, or with a binary unit as Kubernetes writes it.
struct Memory(usize);

impl FromStr for Memory {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let (number, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len()));
        let factor: usize = match unit.trim_start() {
            "" => 1,
            "Mi" | "MiB" => 1 << 20,
            "Gi" | "GiB" => 1 << 30,
            _ => return Err(()),
        };
        // A smaller number most likely lacks its unit.
        let bytes = number.parse().ok().and_then(|number| factor.checked_mul(number));
        bytes.filter(|bytes| *bytes >= 16 << 20).map(Self).ok_or(())
    }
}

struct RateOrOff(Option<Rate>);

impl FromStr for RateOrOff {
    type Err = RateError;

    fn from_str(text: &str) -> Result<Self, RateError> {
        if text == "off" { Ok(Self(None)) } else { text.parse().map(|rate| Self(Some(rate))) }
    }
}

/// Refuses unknown names that begin with `WINGBEAT_`, unless they are empty or a platform has set them.
fn check_name(name: &str, value: &str) -> Result<(), ConfigError> {
    let Some(rest) = name.strip_prefix("WINGBEAT_") else { return Ok(()) };
    let known = || NAMES.into_iter().chain([KEY_VARIABLE, LOG_NAME]).chain(PROGRAM_NAMES);
    if value.is_empty() || known().any(|known| known == name) || is_service_link(rest, value) {
        return Ok(());
    }
    let nearest = match rest {
        "PORT" => "PORT",
        _ => known().min_by_key(|known| distance(known, &name.to_ascii_uppercase())).unwrap_or_default(),
    };
    Err(ConfigError::Unknown { name: name.to_owned(), nearest })
}

/// Whether Kubernetes or Docker's `--link` sets such a variable for a service called `wingbeat` or `wingbeat-*`. `rest`
/// is the name without `WINGBEAT_`.
fn is_service_link(rest: &str, value: &str) -> bool {
    let words: Vec<_> = rest.split('_').collect();
    (0..words.len()).any(|start| match words[start..] {
        ["SERVICE" | "PORT", _, ..] if start == 0 => true,
        ["SERVICE", "HOST"] | ["SERVICE", "PORT", ..] | ["PORT", _, "TCP" | "UDP" | "SCTP", ..] | ["ENV", _, ..] => {
            true
        }
        ["PORT"] => value.contains("://"),
        ["NAME"] => value.starts_with('/'),
        _ => false,
    })
}

/// How many letters have to be added, dropped or changed to make one of the other (Levenshtein).
fn distance(one: &str, other: &str) -> usize {
    let mut row: Vec<usize> = (0..=other.len()).collect();
    for (index, letter) in one.bytes().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], index + 1);
        for (column, other) in other.bytes().enumerate() {
            let change = diagonal + usize::from(letter != other);
            diagonal = row[column + 1];
            row[column + 1] = change.min(diagonal + 1).min(row[column] + 1);
        }
    }
    row[other.len()]
}

fn text(
    variable: impl Fn(&'static str) -> Option<OsString>,
    name: &'static str,
) -> Result<Option<String>, ConfigError> {
    let value = variable(name).filter(|value| !value.is_empty()).map(OsString::into_string);
    value.transpose().map_err(|_| ConfigError::NotUnicode { name })
}

fn read<T: FromStr>(
    variable: impl Fn(&'static str) -> Option<OsString>,
    name: &'static str,
) -> Result<Option<T>, ConfigError> {
    let Some(value) = text(variable, name)? else { return Ok(None) };
    let parsed = value.trim().parse().map_err(|_| ConfigError::Value { name, value });
    parsed.map(Some)
}

/// Leaves out the secret.
impl std::fmt::Debug for Config {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Config").field("transport", &self.transport).finish_non_exhaustive()
    }
}

/// An environment variable is invalid.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// A variable has an invalid value.
    #[error("{name} is {value:?}, expected {}", expected(name))]
    Value {
        /// The variable.
        name: &'static str,
        /// The invalid value.
        value: String,
    },
    /// A variable is not UTF-8. Its value is not shown, because it may be the secret.
    #[error("{name} is not UTF-8")]
    NotUnicode {
        /// The variable.
        name: &'static str,
    },
    /// The name of a variable begins with `WINGBEAT_`, but there is no such setting.
    #[error("{name} is not a setting, did you mean {nearest}?")]
    Unknown {
        /// The variable.
        name: String,
        /// The setting with the most similar name.
        nearest: &'static str,
    },
}

wingbeat_base::debug_as_sentence!(ConfigError);

fn expected(name: &str) -> &'static str {
    match name {
        "PORT" => "a port such as 4000",
        "WINGBEAT_LISTEN" => "an address such as 127.0.0.1:4000",
        "WINGBEAT_MEMORY" => "a size of at least 16MiB, such as 512MiB, 2GiB or a number of bytes",
        "WINGBEAT_RATE_LIMITS" => "on, off or dry_run",
        name if name.ends_with("_RATE") => "a rate such as 20/s, 20/s:100 or 30/min, or off",
        _ => "a number above 0",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment() {
        let read = |variables: &'static [(&str, &str)]| {
            let find = move |name| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| value.into());
            Config::from_variables(find).map(|config| (config.transport.listen.to_string(), config.secret_key_base))
        };
        assert_eq!(read(&[]).unwrap(), ("127.0.0.1:4000".into(), None));
        assert_eq!(read(&[("PORT", "80")]).unwrap().0, "127.0.0.1:80");
        assert_eq!(read(&[("PORT", "80"), ("WINGBEAT_LISTEN", "[::1]:0")]).unwrap().0, "[::1]:0");
        assert_eq!(read(&[("WINGBEAT_SECRET", "s")]).unwrap().1.as_deref(), Some("s"));
        for variables in [&[("PORT", "x")][..], &[("WINGBEAT_LISTEN", "4000")], &[("WINGBEAT_THREADS", "0")]] {
            let error = Config::from_variables(|name| {
                variables.iter().find(|(key, _)| *key == name).map(|(_, value)| value.into())
            });
            assert!(error.unwrap_err().to_string().starts_with(variables[0].0));
        }
    }

    #[test]
    fn the_memory_is_a_size_with_a_binary_unit() {
        let read = |value: &str| {
            let config = Config::from_variables(|name| (name == "WINGBEAT_MEMORY").then(|| value.into()));
            config.map(|config| config.transport.memory_bytes >> 20)
        };
        for (value, mib) in [("512MiB", 512), ("512Mi", 512), ("2 GiB", 2048), ("536870912", 512)] {
            assert_eq!(read(value), Ok(mib), "{value}");
        }
        for value in ["512", "512M", "1.5GiB", "GiB", "-1", "0GiB", "99999999999999GiB"] {
            assert!(read(value).unwrap_err().to_string().contains("expected a size of at least 16MiB"), "{value}");
        }
    }

    #[test]
    fn limits_are_read_from_the_environment() {
        let read = |variables: &'static [(&str, &str)]| {
            Config::from_variables(|name| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| value.into()))
        };
        let limits = |variables| read(variables).map(|config| config.rate_limits);
        assert_eq!(limits(&[]), Ok(RateLimits::default()));
        assert_eq!(limits(&[("WINGBEAT_RATE_LIMITS", "off")]), Ok(RateLimits::none()));
        let dry = &[("WINGBEAT_RATE_LIMITS", "dry_run"), ("WINGBEAT_JOIN_RATE", "5/min")];
        assert_eq!(limits(dry), Ok(RateLimits::default().with_dry_run(true).with_joins(Rate::per_minute(5))));
        let all = &[
            ("WINGBEAT_CONNECT_RATE", "off"),
            ("WINGBEAT_MESSAGE_RATE", " 20/s:100 "),
            ("WINGBEAT_REFUSAL_RATE", "off"),
            ("WINGBEAT_API_RATE", "7/s"),
        ];
        let expected = RateLimits::default()
            .with_connects(None)
            .with_messages(Rate::per_second(20).with_burst(100))
            .with_refusals(None)
            .with_api_calls(Rate::per_second(7));
        assert_eq!(limits(all), Ok(expected));
        let per_address = |variables| {
            let transport = read(variables).unwrap().transport;
            (transport.max_connections, transport.max_connections_per_address, transport.exempts_private_addresses)
        };
        assert_eq!(per_address(&[]), (1_000_000, Some(10_000), true));
        let caps = &[("WINGBEAT_MAX_CONNECTIONS", "9"), ("WINGBEAT_MAX_CONNECTIONS_PER_ADDRESS", "5")];
        assert_eq!(per_address(caps), (9, Some(5), false));
        for wrong in [("WINGBEAT_JOIN_RATE", "20"), ("WINGBEAT_RATE_LIMITS", "no"), ("WINGBEAT_MAX_CONNECTIONS", "0")] {
            let error = Config::from_variables(|name| (name == wrong.0).then(|| wrong.1.into())).unwrap_err();
            assert!(error.to_string().starts_with(&format!("{} is {:?}, expected ", wrong.0, wrong.1)), "{error}");
        }
    }

    #[cfg(unix)]
    #[test]
    fn a_variable_that_is_not_utf8_is_an_error() {
        use std::os::unix::ffi::OsStringExt as _;
        for name in ["PORT"].into_iter().chain(NAMES) {
            let read = Config::from_variables(|other| (other == name).then(|| OsString::from_vec(vec![0xFF])));
            assert_eq!(read.unwrap_err(), ConfigError::NotUnicode { name });
        }
    }

    #[test]
    fn variables_of_platforms_and_empty_ones_are_ignored() {
        for service in ["WINGBEAT", "WINGBEAT_REDIS", "WINGBEAT_NATS_SERVICE"] {
            for (suffix, value) in [
                ("SERVICE_HOST", "10.0.0.1"),
                ("SERVICE_PORT", "6379"),
                ("SERVICE_PORT_TCP_REDIS", "6379"),
                ("PORT", "tcp://10.0.0.1:6379"),
                ("PORT_53_UDP_PROTO", "udp"),
                ("NAME", "/app/wingbeat-redis"),
                ("ENV_REDIS_VERSION", "8"),
                ("ANYTHING", ""),
            ] {
                assert_eq!(check_name(&format!("{service}_{suffix}"), value), Ok(()));
            }
        }
        let config = Config::from_variables(|_| Some(OsString::new())).unwrap();
        assert_eq!((config.transport.listen.port(), config.secret_key_base), (4000, None));
    }

    #[test]
    fn ch_c36_a_misspelt_setting_is_refused() {
        for (name, nearest) in [
            ("WINGBEAT_LISTENS", "WINGBEAT_LISTEN"),
            ("WINGBEAT_THREAD", "WINGBEAT_THREADS"),
            ("WINGBEAT_SECRET_KEY", "WINGBEAT_SECRET"),
            ("WINGBEAT_listen", "WINGBEAT_LISTEN"),
            ("WINGBEAT_PORT", "PORT"),
            ("WINGBEAT_API_KEYS", "WINGBEAT_API_KEY"),
            ("WINGBEAT_REDIS_URL", "WINGBEAT_REDIS"),
            ("WINGBEAT_REDIS_PORT", "WINGBEAT_REDIS"),
            ("WINGBEAT_CLUSTER_NAME", "WINGBEAT_CLUSTER"),
        ] {
            let error = check_name(name, "8080").unwrap_err().to_string();
            assert_eq!(error, format!("{name} is not a setting, did you mean {nearest}?"));
        }
        for name in
            NAMES.into_iter().chain([KEY_VARIABLE, "PORT", "PATH", "WINGBEAT_SERVICE_HOST", "WINGBEAT_PORT_4000_TCP"])
        {
            assert_eq!(check_name(name, "8080"), Ok(()), "{name}");
        }
        assert_eq!(check_name("WINGBEAT_PORT", "tcp://10.0.0.1:4000"), Ok(()), "Kubernetes sets it");
        assert_eq!(distance("kitten", "sitting"), 3);
    }
}

//! Reads the configuration from environment variables. `names.rs` must list a new variable.

use std::ffi::OsString;
use std::str::FromStr;

use wingbeat_base::setting::{self, Leak, secret};

use super::names::{broker_names, check_name};
use super::{Config, ConfigError, MIN_SHARED_LOG_BYTES};
use crate::api::{ApiOptions, KEY_VARIABLE};
use crate::limits::{Rate, RateError, RateLimits};

const MIN_MEMORY_BYTES: usize = 16 << 20;
const MIN_SEND_BUFFER_BYTES: usize = 4 << 10;
const MAX_SEND_BUFFER_BYTES: usize = 1 << 30;

impl Config {
    /// Reads the configuration from environment variables. If a variable is unset or empty, its default applies.
    ///
    /// | variable | value |
    /// |---|---|
    /// | `WINGBEAT_LISTEN` | the address to listen on, such as `0.0.0.0:4000`, or `0.0.0.0` to use the port in `PORT` |
    /// | `PORT` | the port to listen on, unless `WINGBEAT_LISTEN` includes one |
    /// | `WINGBEAT_THREADS` | the number of workers |
    /// | `WINGBEAT_MEMORY` | the [memory](wingbeat_transport::Config::with_memory_bytes) that the process may use, such as `512MiB` |
    /// | `WINGBEAT_SHARED_LOG_SIZE` | the [space](Self::with_shared_log_bytes) for histories in the broker, such as `25MiB` |
    /// | `WINGBEAT_SEND_BUFFER_SIZE` | the kernel's [send buffer](wingbeat_transport::Config::send_buffer_bytes) for each connection, such as `128KiB` |
    /// | `WINGBEAT_SECRET`, `WINGBEAT_SECRET_FILE` | the secret that signs tokens, or the path of a file that contains it |
    /// | `WINGBEAT_MAX_CONNECTIONS`, `WINGBEAT_MAX_CONNECTIONS_PER_ADDRESS` | a number |
    /// | `WINGBEAT_CONNECT_RATE`, `WINGBEAT_JOIN_RATE` | a [`Rate`] such as `20/s:100`, or `off` |
    /// | `WINGBEAT_MESSAGE_RATE`, `WINGBEAT_REFUSAL_RATE`, `WINGBEAT_API_RATE` | a rate, or `off` |
    /// | `WINGBEAT_RATE_LIMITS` | `on`, `dry_run`, or `off`, which keeps only the limits set on routes |
    ///
    /// [`ApiOptions::from_env`] reads `WINGBEAT_API_KEY`.
    ///
    /// ```no_run
    /// # use wingbeat_channels::*;
    /// let config = Config::from_env()?.with_threads(2); // overrides WINGBEAT_THREADS
    /// # Ok::<_, Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error that names the variable if its value is invalid. A secret is invalid if it's a path, a comment,
    /// or a placeholder such as `${NAME}`.
    ///
    /// Also returns an error for an unknown variable that starts with `WINGBEAT_`, so that you notice a misspelled
    /// setting. Three kinds of unknown variables are ignored:
    ///
    /// - variables that Kubernetes or Docker set for a service with a name such as `wingbeat-redis`
    /// - settings for `wingbeat serve`, such as `WINGBEAT_NATS`
    /// - a few variables that backends use, such as `WINGBEAT_URL`
    pub fn from_env() -> Result<Self, ConfigError> {
        for (name, value) in std::env::vars_os() {
            if let Some(name) = name.to_str() {
                check_name(name, &value.to_string_lossy())?;
            }
        }
        let broker_variable = broker_names().find(|name| std::env::var_os(name).is_some_and(|value| !value.is_empty()));
        Ok(Self { broker_variable, ..Self::from_variables(std::env::var_os)? })
    }

    fn from_variables(variable: impl Fn(&'static str) -> Option<OsString>) -> Result<Self, ConfigError> {
        let mut config = Self::new();
        if let Some(port) = read(&variable, "PORT")? {
            config.transport.listen.set_port(port);
        }
        if let Some(value) = text(&variable, "WINGBEAT_LISTEN")? {
            let with_port = format!("{}:{}", value.trim(), config.transport.listen.port());
            let listen = value.trim().parse().or_else(|_| with_port.parse());
            config.transport.listen = listen.map_err(|_| ConfigError::Value { name: "WINGBEAT_LISTEN", value })?;
        }
        if let Some(threads) = read::<std::num::NonZeroUsize>(&variable, "WINGBEAT_THREADS")? {
            config.transport = config.transport.with_threads(threads.get());
        }
        if let Some(MemorySize::<MIN_MEMORY_BYTES>(bytes)) = read(&variable, "WINGBEAT_MEMORY")? {
            config.transport = config.transport.with_memory_bytes(bytes);
        }
        if let Some(MemorySize::<MIN_SHARED_LOG_BYTES>(bytes)) = read(&variable, "WINGBEAT_SHARED_LOG_SIZE")? {
            config = config.with_shared_log_bytes(bytes);
        }
        if let Some(MemorySize::<MIN_SEND_BUFFER_BYTES, MAX_SEND_BUFFER_BYTES>(bytes)) =
            read(&variable, "WINGBEAT_SEND_BUFFER_SIZE")?
        {
            config.transport.send_buffer_bytes = Some(bytes);
        }
        if let Some(most) = read::<std::num::NonZeroUsize>(&variable, "WINGBEAT_MAX_CONNECTIONS")? {
            config.transport.max_connections = most.get();
        }
        if let Some(most) = read::<std::num::NonZeroUsize>(&variable, "WINGBEAT_MAX_CONNECTIONS_PER_ADDRESS")? {
            config.transport = config
                .transport
                .with_max_connections_per_address(Some(most.get()))
                .with_private_addresses_exempt(false);
        }
        config.rate_limits = rate_limits(&variable)?;
        config.secret_key_base = secret_text(&variable, "WINGBEAT_SECRET", "WINGBEAT_SECRET_FILE")?;
        if let Some(text) = &config.secret_key_base {
            secret::check(text).map_err(|reason| ConfigError::Secret { name: "WINGBEAT_SECRET", reason })?;
        }
        Ok(config)
    }
}

impl ApiOptions {
    /// Creates the default options with the keys from `WINGBEAT_API_KEY`.
    ///
    /// Separate multiple keys with commas. To read the keys from a file instead, set `WINGBEAT_API_KEY_FILE` to its
    /// path.
    ///
    /// The endpoint fails to start if that file can't be read, or if a key is a path or a placeholder such as
    /// `${NAME}`.
    #[must_use]
    pub fn from_env() -> Self {
        let read = || -> Result<Self, String> {
            let text = secret_text(std::env::var_os, KEY_VARIABLE, "WINGBEAT_API_KEY_FILE");
            let text = text.map_err(|error| error.to_string())?.unwrap_or_default();
            Ok(secret::list(&text)?.into_iter().fold(Self::new(), Self::with_key))
        };
        read().unwrap_or_else(Self::with_unusable_key)
    }
}

/// Reads the variable `name`, or the file that the variable `file_name` names.
fn secret_text(
    variable: impl Fn(&'static str) -> Option<OsString>,
    name: &'static str,
    file_name: &'static str,
) -> Result<Option<String>, ConfigError> {
    let mut value = text(&variable, name)?;
    if let Some(path) = text(&variable, file_name)? {
        let read = secret::from_file(path.as_ref(), value.is_some());
        value = Some(read.map_err(|reason| ConfigError::Secret { name: file_name, reason })?);
    }
    if let Some(leak) = value.as_deref().and_then(Leak::find) {
        tracing::warn!("{name}: {leak}");
    }
    Ok(value)
}

fn rate_limits(variable: impl Fn(&'static str) -> Option<OsString>) -> Result<RateLimits, ConfigError> {
    let name = "WINGBEAT_RATE_LIMITS";
    let value = text(&variable, name)?;
    let mut limits = match value.as_deref().map(str::trim) {
        None | Some("on") => RateLimits::default(),
        Some("off") => RateLimits::none().with_refusals(None),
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

/// A size from `MIN_BYTES` to `MAX_BYTES`.
struct MemorySize<const MIN_BYTES: usize, const MAX_BYTES: usize = { usize::MAX }>(usize);

impl<const MIN_BYTES: usize, const MAX_BYTES: usize> FromStr for MemorySize<MIN_BYTES, MAX_BYTES> {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        // A small size is refused, because it is most likely a number that lacks its unit.
        setting::size::<usize>(text).filter(|bytes| (MIN_BYTES..=MAX_BYTES).contains(bytes)).map(Self).ok_or(())
    }
}

struct RateOrOff(Option<Rate>);

impl FromStr for RateOrOff {
    type Err = RateError;

    fn from_str(text: &str) -> Result<Self, RateError> {
        if text == "off" { Ok(Self(None)) } else { text.parse().map(|rate| Self(Some(rate))) }
    }
}

/// The text of the variable `name`; `None` if it is unset or empty.
fn text(
    variable: impl Fn(&'static str) -> Option<OsString>,
    name: &'static str,
) -> Result<Option<String>, ConfigError> {
    let value = variable(name).filter(|value| !value.is_empty()).map(OsString::into_string);
    value.transpose().map_err(|_| ConfigError::NotUnicode { name })
}

/// Parses the variable `name`; `None` if it is unset or empty.
fn read<T: FromStr>(
    variable: impl Fn(&'static str) -> Option<OsString>,
    name: &'static str,
) -> Result<Option<T>, ConfigError> {
    let Some(value) = text(variable, name)? else { return Ok(None) };
    let parsed = value.trim().parse().map_err(|_| ConfigError::Value { name, value });
    parsed.map(Some)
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
        assert_eq!(read(&[("PORT", "80"), ("WINGBEAT_LISTEN", "0.0.0.0")]).unwrap().0, "0.0.0.0:80");
        assert_eq!(read(&[("WINGBEAT_LISTEN", "[::]")]).unwrap().0, "[::]:4000");
        assert_eq!(read(&[("WINGBEAT_SECRET", "s")]).unwrap().1.as_deref(), Some("s"));
        for variables in [&[("PORT", "x")][..], &[("WINGBEAT_LISTEN", "4000")], &[("WINGBEAT_THREADS", "0")]] {
            let error = Config::from_variables(|name| {
                variables.iter().find(|(key, _)| *key == name).map(|(_, value)| value.into())
            });
            assert!(error.unwrap_err().to_string().starts_with(variables[0].0));
        }
    }

    #[test]
    fn the_memory_is_a_size() {
        let read = |value: &str| {
            let config = Config::from_variables(|name| (name == "WINGBEAT_MEMORY").then(|| value.into()));
            config.map(|config| config.transport.memory_bytes() >> 20)
        };
        for (value, mib) in [("512MiB", 512), ("512Mi", 512), ("2 GiB", 2048), ("536870912", 512), ("512M", 488)] {
            assert_eq!(read(value), Ok(mib), "{value}");
        }
        for value in ["512", "1.5", "GiB", "-1", "0GiB", "99999999999999GiB"] {
            assert!(read(value).unwrap_err().to_string().contains("expected a size of at least 16MiB"), "{value}");
        }
    }

    #[test]
    fn the_shared_log_has_at_least_4_mib() {
        let read =
            |value: &str| Config::from_variables(|name| (name == "WINGBEAT_SHARED_LOG_SIZE").then(|| value.into()));
        assert_eq!(read("4MiB").unwrap().shared_log_bytes, Some(4 << 20));
        assert!(read("25").unwrap_err().to_string().contains("expected a size of at least 4MiB"));
    }

    #[test]
    fn the_send_buffer_is_a_size() {
        let read = |value: &str| {
            let config = Config::from_variables(|name| (name == "WINGBEAT_SEND_BUFFER_SIZE").then(|| value.into()));
            config.map(|config| config.transport.send_buffer_bytes)
        };
        assert_eq!(read(""), Ok(None));
        assert_eq!(read("128KiB"), Ok(Some(128 << 10)));
        for value in ["128", "4GiB"] {
            assert!(read(value).unwrap_err().to_string().contains("expected a size from 4KiB to 1GiB"), "{value}");
        }
    }

    #[test]
    fn limits_are_read_from_the_environment() {
        let read = |variables: &'static [(&str, &str)]| {
            Config::from_variables(|name| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| value.into()))
        };
        let limits = |variables| read(variables).map(|config| config.rate_limits);
        assert_eq!(limits(&[]), Ok(RateLimits::default()));
        assert_eq!(limits(&[("WINGBEAT_RATE_LIMITS", "off")]), Ok(RateLimits::none().with_refusals(None)));
        let only_refusals = &[("WINGBEAT_RATE_LIMITS", "off"), ("WINGBEAT_REFUSAL_RATE", "5/s")];
        assert_eq!(limits(only_refusals), Ok(RateLimits::none().with_refusals(Rate::per_second(5))));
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
            (transport.max_connections, transport.max_connections_per_address(), transport.exempts_private_addresses())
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
        for name in ["PORT"].into_iter().chain(crate::config::names::NAMES) {
            let read = Config::from_variables(|other| (other == name).then(|| OsString::from_vec(vec![0xFF])));
            assert_eq!(read.unwrap_err(), ConfigError::NotUnicode { name });
        }
    }

    #[test]
    fn empty_variables_are_ignored() {
        let config = Config::from_variables(|_| Some(OsString::new())).unwrap();
        assert_eq!((config.transport.listen.port(), config.secret_key_base), (4000, None));
    }
}

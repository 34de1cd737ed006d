//! Gives the parameters of a connection string the meaning that they have for libpq.

use std::net::{IpAddr, Ipv6Addr};
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, SslNegotiation, TargetSessionAttrs};
use wingbeat_base::link::outgoing::BROKER_KEEPALIVE;
use wingbeat_engine::hooks::IdentityFiles;
use wingbeat_engine::hooks::silence::TIMEOUT;

use super::parameters::{ConnectionParameters, expected};

const DEFAULT_PORT: u16 = 5432;

/// The settings from a connection string, parsed and checked.
pub(super) struct ConnectionSettings {
    /// The hosts to try, in order. The list is never empty.
    pub(super) hosts: Vec<DatabaseHost>,
    /// The settings that all hosts have in common, except `sslmode`.
    pub(super) config: Config,
    pub(super) tls: TlsSettings,
    pub(super) password_file: Option<PathBuf>,
    /// How long the node waits for one address to accept the connection and the login.
    pub(super) timeout: Duration,
}

#[derive(Debug)]
pub(super) struct DatabaseHost {
    /// A host name, an IP address, or the folder of a Unix socket.
    pub(super) name: String,
    /// The value of `hostaddr`. If it is set, `name` is not looked up in DNS, and is used only for TLS.
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
}

pub(super) struct TlsSettings {
    pub(super) mode: TlsMode,
    pub(super) roots: Roots,
    pub(super) certificate: Option<PathBuf>,
    pub(super) key: Option<PathBuf>,
    /// The files that `certificate` and `key`, or their defaults, have led to.
    pub(super) identity: OnceLock<IdentityFiles>,
    pub(super) sends_certificate: bool,
    pub(super) sends_name: bool,
    pub(super) allows_tls12: bool,
    pub(super) allows_tls13: bool,
}

/// The values of `sslmode`, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TlsMode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

#[derive(PartialEq, Eq)]
pub(super) enum Roots {
    /// The file `root.crt` in the user's folder for PostgreSQL, if that file exists.
    Default,
    File(PathBuf),
    System,
}

impl ConnectionSettings {
    pub(super) fn new(parameters: &ConnectionParameters, default_host: &str) -> Result<Self, String> {
        let config = config(parameters)?;
        let tls = tls(parameters)?;
        if config.get_ssl_negotiation() == SslNegotiation::Direct && tls.mode < TlsMode::Require {
            return Err("sslnegotiation=direct needs sslmode=require, verify-ca or verify-full".to_owned());
        }
        Ok(Self {
            hosts: hosts(parameters, default_host)?,
            config,
            tls,
            password_file: parameters.text("passfile").map(PathBuf::from),
            // A `connect_timeout` of 0 selects the default. For libpq it means no timeout, but a node would then never
            // leave a silent host for the next one.
            timeout: seconds(parameters, "connect_timeout")?.unwrap_or(TIMEOUT),
        })
    }
}

impl DatabaseHost {
    pub(super) fn is_unix_socket(&self) -> bool {
        self.address.is_none() && self.name.starts_with('/')
    }
}

fn hosts(parameters: &ConnectionParameters, default_host: &str) -> Result<Vec<DatabaseHost>, String> {
    let [mut names, mut addresses, ports] = ["host", "hostaddr", "port"].map(|name| parameters.list(name));
    // `socket_dir` replaces the hosts, because a URL of Ecto must name a host even if it connects to a Unix socket.
    if let Some(folder) = parameters.text("socket_dir") {
        if !folder.starts_with('/') {
            return Err(expected("an absolute path", "socket_dir"));
        }
        names = vec![folder];
        addresses = Vec::new();
    }
    let count = names.len().max(addresses.len()).max(1);
    if !names.is_empty() && !addresses.is_empty() && names.len() != addresses.len() {
        return Err(expected("as many addresses as hosts", "hostaddr"));
    }
    if ports.len() > 1 && ports.len() != count {
        return Err(expected("one number, or as many as hosts,", "port"));
    }
    let host = |index: usize| {
        // A single port applies to all hosts.
        let port_index = if ports.len() == 1 { 0 } else { index };
        parse_host(item(&names, index), item(&addresses, index), item(&ports, port_index), default_host)
    };
    (0..count).map(host).collect()
}

/// The trimmed item at `index` of a parameter's list. `None` if it is missing or empty.
fn item<'a>(list: &[&'a str], index: usize) -> Option<&'a str> {
    let text = list.get(index)?.trim();
    if text.is_empty() { None } else { Some(text) }
}

/// Builds one host from its items of `host`, `hostaddr` and `port`. Without a name, the address serves as its name.
fn parse_host(
    name: Option<&str>,
    address: Option<&str>,
    port: Option<&str>,
    default_host: &str,
) -> Result<DatabaseHost, String> {
    if name.is_some_and(|name| !is_host(name)) {
        return Err(expected("a name or an IP address without a port, or the folder of a Unix socket,", "host"));
    }
    let port = port.map(str::parse).transpose().map_err(|_| expected("a number from 1 to 65535", "port"))?;
    Ok(DatabaseHost {
        name: name.or(address).unwrap_or(default_host).to_owned(),
        address: address.map(str::parse).transpose().map_err(|_| expected("an IP address", "hostaddr"))?,
        port: port.map_or(DEFAULT_PORT, NonZeroU16::get),
    })
}

fn is_host(text: &str) -> bool {
    text.starts_with('/')
        || text.parse::<Ipv6Addr>().is_ok()
        || text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
}

fn config(parameters: &ConnectionParameters) -> Result<Config, String> {
    let mut config = Config::new();
    if let Some(user) = parameters.text("user") {
        config.user(user);
    }
    if let Some(password) = parameters.text("password") {
        config.password(password);
    }
    if let Some(database) = parameters.text("dbname") {
        config.dbname(database);
    }
    if let Some(options) = parameters.text("options") {
        config.options(options);
    }
    let name = parameters.text("application_name").or(parameters.text("fallback_application_name"));
    config.application_name(name.unwrap_or("wingbeat"));

    let bindings = [
        ("disable", ChannelBinding::Disable),
        ("prefer", ChannelBinding::Prefer),
        ("require", ChannelBinding::Require),
    ];
    config.channel_binding(parameters.choice("channel_binding", &bindings)?.unwrap_or(ChannelBinding::Prefer));
    let negotiations = [("postgres", SslNegotiation::Postgres), ("direct", SslNegotiation::Direct)];
    config.ssl_negotiation(parameters.choice("sslnegotiation", &negotiations)?.unwrap_or(SslNegotiation::Postgres));
    let encryption = parameters.choice("gssencmode", &[("disable", ()), ("prefer", ())]);
    encryption.map_err(|error| format!("{error}: GSSAPI is not supported; use sslmode"))?;
    let targets = ["any", "read-write", "primary", "prefer-standby"].map(|word| (word, ()));
    parameters.choice("target_session_attrs", &targets).map_err(|error| format!("{error}: a node must write"))?;
    config.target_session_attrs(TargetSessionAttrs::ReadWrite);

    config.keepalives(parameters.number("keepalives")? != Some(0));
    config.keepalives_idle(seconds(parameters, "keepalives_idle")?.unwrap_or(BROKER_KEEPALIVE));
    if let Some(interval) = seconds(parameters, "keepalives_interval")? {
        config.keepalives_interval(interval);
    }
    if let Some(count @ 1..) = parameters.number("keepalives_count")? {
        config.keepalives_retries(count);
    }
    if let Some(millis @ 1..) = parameters.number("tcp_user_timeout")? {
        config.tcp_user_timeout(Duration::from_millis(millis.into()));
    }
    Ok(config)
}

fn tls(parameters: &ConnectionParameters) -> Result<TlsSettings, String> {
    let modes = [
        ("disable", TlsMode::Disable),
        ("allow", TlsMode::Allow),
        ("prefer", TlsMode::Prefer),
        ("require", TlsMode::Require),
        ("verify-ca", TlsMode::VerifyCa),
        ("verify-full", TlsMode::VerifyFull),
    ];
    let (roots, default_mode) = match parameters.text("sslrootcert") {
        None => (Roots::Default, TlsMode::Prefer),
        Some("system") => (Roots::System, TlsMode::VerifyFull),
        Some(file) => (Roots::File(file.into()), TlsMode::Prefer),
    };
    let ssl =
        parameters.choice("ssl", &[&[("true", TlsMode::Require), ("false", TlsMode::Disable)][..], &modes].concat())?;
    // The stricter of `sslmode` and `ssl` counts, so that neither parameter turns off a check that the other asks for.
    let mode = parameters.choice("sslmode", &modes)?.max(ssl).unwrap_or(default_mode);
    // With the system's roots, the host name must be checked: anybody can get a certificate for some name from a public
    // authority.
    if roots == Roots::System && mode != TlsMode::VerifyFull {
        return Err("sslrootcert=system needs sslmode=verify-full".to_owned());
    }
    // For each version as a limit: whether that minimum allows TLS 1.2, and whether that maximum allows TLS 1.3.
    let oldest = [("TLSv1", true), ("TLSv1.1", true), ("TLSv1.2", true), ("TLSv1.3", false)];
    let newest = [("TLSv1.2", false), ("TLSv1.3", true)];
    Ok(TlsSettings {
        mode,
        roots,
        certificate: parameters.text("sslcert").map(PathBuf::from),
        key: parameters.text("sslkey").map(PathBuf::from),
        identity: OnceLock::new(),
        sends_certificate: parameters.choice("sslcertmode", &[("disable", false), ("allow", true)])?.unwrap_or(true),
        sends_name: parameters.number("sslsni")? != Some(0),
        allows_tls12: parameters.choice("ssl_min_protocol_version", &oldest)?.unwrap_or(true),
        allows_tls13: parameters.choice("ssl_max_protocol_version", &newest)?.unwrap_or(true),
    })
}

fn seconds(parameters: &ConnectionParameters, name: &str) -> Result<Option<Duration>, String> {
    Ok(parameters.number(name)?.filter(|number| *number > 0).map(|number| Duration::from_secs(number.into())))
}

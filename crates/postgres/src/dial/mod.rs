//! Connects to PostgreSQL with a connection string as `psql` takes it.
//!
//! `syntax`, `parameters` and `settings` read the string, in this order and without IO. The parser of tokio-postgres is
//! not used: it refuses `sslrootcert` and half of the values of `sslmode`, and its errors can quote a password.

mod failure;
mod parameters;
mod passwords;
mod settings;
pub(crate) mod syntax;
mod system;
#[cfg(test)]
mod tests;
mod tls;

use std::net::{IpAddr, SocketAddr};
use std::{env, fmt, fs};

pub(crate) use failure::describe;
use failure::{Failures, OTHER_SERVICE};
use parameters::ConnectionParameters;
use settings::{ConnectionSettings, DatabaseHost, TlsMode};
use tokio::time::timeout;
use tokio_postgres::config::SslMode;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{Client, Config, Connection, Socket};
use tokio_postgres_rustls::MakeRustlsConnect;
use wingbeat_base::lookup;
use wingbeat_engine::{ConnectError, Fault};

/// The part of a tokio-postgres connection that does the IO. The matching `Client` works only while a task polls this
/// part.
pub(crate) type ConnectionIo = Connection<Socket, <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream>;

/// Opens connections as one connection string says.
pub(crate) struct Dialer(ConnectionSettings);

impl Dialer {
    /// Reads a connection string, with the variables of libpq as defaults, and checks the files for TLS.
    pub(crate) fn parse(text: &str) -> Result<Self, Fault> {
        let parameters =
            ConnectionParameters::parse(text, |name| Some(env::var_os(name)?.to_string_lossy().into_owned()))?;
        let settings = ConnectionSettings::new(&parameters, system::default_host())?;
        tls::connector(&settings)?;
        Ok(Self(settings))
    }

    /// Says how the node verifies the server.
    pub(crate) fn tls_policy(&self) -> Result<String, Fault> {
        tls::describe(&self.0)
    }

    /// Connects to the first host that is a writable primary. It reads all files again, so renewed certificates and
    /// passwords need no restart. The error is a refusal if any host has refused.
    pub(crate) async fn connect(&self) -> Result<(Client, ConnectionIo), ConnectError> {
        let tls = tls::connector(&self.0).map_err(ConnectError::Refused)?;
        let mut failures = Failures::default();
        for host in &self.0.hosts {
            let addresses = match self.addresses(host).await {
                Ok(addresses) => addresses,
                Err(error) => {
                    failures.add(&host.name, &error);
                    continue;
                }
            };
            for address in addresses {
                let place = place(host, address);
                let login = log_in(self.config(host, address), self.modes(host), &tls, &place, &mut failures);
                match timeout(self.0.timeout, login).await {
                    Ok(Some(connection)) => return Ok(connection),
                    Ok(None) => {}
                    Err(_) => failures.add(&place, format!("no answer within {:?} ({OTHER_SERVICE})", self.0.timeout)),
                }
            }
        }
        Err(failures.into())
    }

    /// Returns the IP addresses of the host; `None` stands for its Unix socket. If tokio-postgres resolved the name
    /// itself, a silent address would use up the timeout of the other addresses, and the error of the last address
    /// would hide a wrong password.
    async fn addresses(&self, host: &DatabaseHost) -> Result<Vec<Option<IpAddr>>, Fault> {
        if host.is_unix_socket() || host.address.is_some() {
            return Ok(vec![host.address]);
        }
        let found = lookup::FOR_BROKERS.lookup(&host.name, host.port).await?;
        Ok(found.iter().map(|address| Some(address.ip())).collect())
    }

    fn config(&self, host: &DatabaseHost, address: Option<IpAddr>) -> Config {
        let mut config = self.0.config.clone();
        config.host(&host.name).port(host.port);
        if let Some(address) = address {
            config.hostaddr(address);
        }
        if config.get_password().is_none()
            && let Some(password) = self.stored_password(host)
        {
            config.password(password);
        }
        config
    }

    fn stored_password(&self, host: &DatabaseHost) -> Option<String> {
        let ConnectionSettings { config, password_file, .. } = &self.0;
        let file = fs::read(password_file.clone().or_else(system::password_file)?).ok()?;
        let user = config.get_user().map(str::to_owned).or_else(|| whoami::username().ok())?;
        let name = if host.name == system::default_host() { "localhost" } else { &host.name };
        let database = config.get_dbname().unwrap_or(&user);
        passwords::find(&String::from_utf8_lossy(&file), [name, &host.port.to_string(), database, &user])
    }

    /// The TLS modes to try for this host, in order.
    fn modes(&self, host: &DatabaseHost) -> &'static [SslMode] {
        match self.0.tls.mode {
            // PostgreSQL has no TLS on Unix sockets, and libpq ignores `sslmode` there.
            _ if host.is_unix_socket() => &[SslMode::Disable],
            TlsMode::Disable => &[SslMode::Disable],
            TlsMode::Allow => &[SslMode::Disable, SslMode::Prefer],
            TlsMode::Prefer => &[SslMode::Prefer, SslMode::Disable],
            TlsMode::Require | TlsMode::VerifyCa | TlsMode::VerifyFull => &[SslMode::Require],
        }
    }
}

/// Prints only the hosts and `sslmode`.
impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dialer").field("hosts", &self.0.hosts).field("mode", &self.0.tls.mode).finish_non_exhaustive()
    }
}

/// Connects and logs in, trying the TLS `modes` in order. It tries the next mode only if the server's rules refuse the
/// previous one.
///
/// libpq also continues without TLS after a failed handshake. This function does not: rustls has fewer algorithms, so
/// the node could send plain text to a server that `psql` reaches with TLS.
async fn log_in(
    mut config: Config,
    modes: &[SslMode],
    tls: &MakeRustlsConnect,
    place: &str,
    failures: &mut Failures,
) -> Option<(Client, ConnectionIo)> {
    for &mode in modes {
        let error = match config.ssl_mode(mode).connect(tls.clone()).await {
            Ok(connection) => return Some(connection),
            Err(error) => error,
        };
        failures.add_error(place, &error);
        let is_plain_refused = mode == SslMode::Disable && error.code().is_some();
        if !is_plain_refused && error.code() != Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION) {
            break;
        }
    }
    None
}

/// Names one address of a host in errors.
fn place(DatabaseHost { name, port, .. }: &DatabaseHost, address: Option<IpAddr>) -> String {
    match address {
        None => format!("{name}/.s.PGSQL.{port}"),
        Some(address) if name.parse() == Ok(address) => SocketAddr::new(address, *port).to_string(),
        Some(address) => format!("{name}:{port} ({address})"),
    }
}

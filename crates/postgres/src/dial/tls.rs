//! Reads the files for TLS. A file that is named but missing is an error, although libpq would continue without it.

use rustls::SupportedProtocolVersion;
use rustls::version::{TLS12, TLS13};
use tokio_postgres_rustls::MakeRustlsConnect;
use wingbeat_engine::Fault;
use wingbeat_engine::hooks::IdentityFiles;
use wingbeat_tls::{ClientTls, PemFile, Policy, Trust};

use super::settings::{ConnectionSettings, DatabaseHost, Roots, TlsMode, TlsSettings};
use super::system::user_file;

static VERSIONS: [&SupportedProtocolVersion; 2] = [&TLS12, &TLS13];

/// Builds the connector. It reads no file if no host uses TLS.
pub(super) fn connector(settings: &ConnectionSettings) -> Result<MakeRustlsConnect, Fault> {
    let tls = &settings.tls;
    let policy = if is_used(settings) { Some(policy(tls)?) } else { None };
    let trust = match policy {
        // One certificate that only libpq understands must not make the whole file unusable.
        Some(Policy::Private(file)) => Trust::Private(PemFile::read(&file)?.certificates()?.into()),
        Some(policy) => policy.load()?,
        None => Trust::Any,
    };
    let versions = match (tls.allows_tls12, tls.allows_tls13) {
        (true, true) => &VERSIONS[..],
        (true, false) => &VERSIONS[..1],
        (false, true) => &VERSIONS[1..],
        (false, false) => return Err("ssl_min_protocol_version must not be above ssl_max_protocol_version".into()),
    };
    let checks_name = tls.mode == TlsMode::VerifyFull;
    let mut config = ClientTls { checks_name, checks_roots: true, versions, ..ClientTls::new(trust) }.config()?;
    if is_used(settings)
        && let Some(files) = identity(tls)?
    {
        files.add_to(&mut config).map_err(|error| format!("{error} (see sslcert and sslkey)"))?;
    }
    config.enable_sni = tls.sends_name;
    // With `sslnegotiation=direct`, the server requires this ALPN protocol.
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    Ok(MakeRustlsConnect::new(config))
}

/// Says what `sslmode` and `sslrootcert` mean together.
pub(super) fn describe(settings: &ConnectionSettings) -> Result<String, Fault> {
    if !is_used(settings) {
        return Ok("no TLS".to_owned());
    }
    let policy = policy(&settings.tls)?;
    let mode = settings.tls.mode;
    let names = if mode < TlsMode::VerifyFull && policy != Policy::Unverified { ", for any host name" } else { "" };
    let plain = if mode < TlsMode::Require { "no TLS, or " } else { "" };
    Ok(format!("{plain}{policy}{names}"))
}

fn is_used(ConnectionSettings { tls, hosts, .. }: &ConnectionSettings) -> bool {
    tls.mode != TlsMode::Disable && !hosts.iter().all(DatabaseHost::is_unix_socket)
}

/// If there is a file with roots, every `sslmode` that uses TLS checks the certificate against that file.
fn policy(tls: &TlsSettings) -> Result<Policy, Fault> {
    let file = match &tls.roots {
        Roots::System => return Ok(Policy::System),
        Roots::File(file) => Some(file.clone()),
        Roots::Default => user_file("root.crt"),
    };
    match (file, user_file("root.crl")) {
        (None, _) if tls.mode < TlsMode::VerifyCa => Ok(Policy::Unverified),
        (None, _) => Err("sslmode=verify-ca and verify-full need root certificates: add sslrootcert=FILE, or \
                          sslrootcert=system if the server's certificate is from a public authority"
            .into()),
        (Some(_), Some(list)) => {
            Err(format!("revocation lists are not supported; remove {} to connect without it", list.display()).into())
        }
        (Some(file), None) => Ok(Policy::Private(file)),
    }
}

/// Returns the files of the client certificate. Once they are found, they stay the same, even while one is missing.
fn identity(tls: &TlsSettings) -> Result<Option<&IdentityFiles>, Fault> {
    if !tls.sends_certificate {
        return Ok(None);
    }
    if let Some(files) = tls.identity.get() {
        return Ok(Some(files));
    }
    let certificate = tls.certificate.clone().or_else(|| user_file("postgresql.crt"));
    let Some(certificate) = certificate else { return Ok(None) };
    let key = tls.key.clone().or_else(|| user_file("postgresql.key"));
    let key = key.ok_or("a client certificate needs its key: add sslkey=FILE")?;
    Ok(Some(tls.identity.get_or_init(|| IdentityFiles::new(certificate, key))))
}

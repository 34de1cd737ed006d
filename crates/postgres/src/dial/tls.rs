//! Reads the files for TLS. A file that is named but missing is an error, although libpq would continue without it.

use std::path::Path;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, InconsistentKeys};
use tokio_postgres_rustls::MakeRustlsConnect;
use wingbeat_engine::hooks::PemFile;
use wingbeat_engine::{Fault, prepare_tls};

use super::settings::{ConnectionSettings, DatabaseHost, Roots, TlsMode, TlsSettings};
use super::system::user_file;
use super::verifier::{CertificateVerifier, TrustedRoots};

/// Builds the connector. It reads no file if no host uses TLS.
pub(super) fn connector(
    ConnectionSettings { tls, hosts, .. }: &ConnectionSettings,
) -> Result<MakeRustlsConnect, Fault> {
    prepare_tls();
    let provider = CryptoProvider::get_default().expect("a provider was just selected");
    let is_used = tls.mode != TlsMode::Disable && !hosts.iter().all(DatabaseHost::is_unix_socket);
    let (trust, identity) = if is_used { (trust(tls)?, identity(tls, provider)?) } else { (None, None) };
    let algorithms = provider.signature_verification_algorithms;
    let verifier = CertificateVerifier { trust, checks_name: tls.mode == TlsMode::VerifyFull, algorithms };
    let versions: &[_] = match (tls.allows_tls12, tls.allows_tls13) {
        (true, true) => &[&TLS12, &TLS13],
        (true, false) => &[&TLS12],
        (false, true) => &[&TLS13],
        (false, false) => return Err("ssl_min_protocol_version must not be above ssl_max_protocol_version".into()),
    };
    let builder = ClientConfig::builder_with_provider(provider.clone()).with_protocol_versions(versions)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match identity {
        Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
        None => builder.with_no_client_auth(),
    };
    config.enable_sni = tls.sends_name;
    // With `sslnegotiation=direct`, the server requires this ALPN protocol.
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    Ok(MakeRustlsConnect::new(config))
}

/// Returns the certificates to trust, or `None` if the server's certificate is not checked. If there is a file with
/// roots, every `sslmode` that uses TLS checks the certificate against that file.
fn trust(tls: &TlsSettings) -> Result<Option<TrustedRoots>, Fault> {
    let file = match &tls.roots {
        Roots::System => return Ok(Some(TrustedRoots::public(rustls_native_certs::load_native_certs().certs))),
        Roots::File(file) => Some(file.clone()),
        Roots::Default => user_file("root.crt"),
    };
    match (file, user_file("root.crl")) {
        (None, _) if tls.mode < TlsMode::VerifyCa => Ok(None),
        (None, _) => Err("sslmode=verify-ca and verify-full need root certificates: add sslrootcert=FILE, or \
                          sslrootcert=system if the server's certificate is from a public authority"
            .into()),
        (Some(_), Some(list)) => {
            Err(format!("revocation lists are not supported; remove {} to connect without it", list.display()).into())
        }
        (Some(file), None) => Ok(Some(TrustedRoots::private(certificates(&file)?))),
    }
}

fn identity(tls: &TlsSettings, provider: &CryptoProvider) -> Result<Option<CertifiedKey>, Fault> {
    let certificate = tls.certificate.clone().or_else(|| user_file("postgresql.crt"));
    let Some(certificate) = certificate.filter(|_| tls.sends_certificate) else { return Ok(None) };
    let key = tls.key.clone().or_else(|| user_file("postgresql.key"));
    let key = PemFile::read(&key.ok_or("a client certificate needs its key: add sslkey=FILE")?)?.private_key()?;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|_| "the key in sslkey is damaged")?;
    let key = provider.key_provider.load_private_key(key).map_err(|error| format!("cannot use sslkey: {error}"))?;
    let identity = CertifiedKey::new(certificates(&certificate)?, key);
    // Only a mismatch is an error. The other errors of `keys_match` mean that rustls cannot parse the certificate, as
    // with X.509 version 1, but the server can parse it.
    if identity.keys_match() == Err(InconsistentKeys::KeyMismatch.into()) {
        return Err("the key in sslkey does not belong to the first certificate in sslcert".into());
    }
    Ok(Some(identity))
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, Fault> {
    let pem = PemFile::read(file)?.certificates()?;
    Ok(CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>()?)
}

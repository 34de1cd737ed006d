//! Checks the server's certificate.
//!
//! rustls follows the rules of the web, and refuses the certificates that common recipes for `openssl` make. So with
//! roots from a file, and never with those of the system, this module also accepts:
//!
//! - a certificate that is itself in the file;
//! - a certificate of X.509 version 1 whose direct issuer is in the file;
//! - the host in the common name, if the certificate has no alternative names.

use std::sync::{Arc, OnceLock};
use std::{error, fmt};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme};
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::der::{Decode as _, Encode as _, EncodeValue as _};
use x509_cert::ext::pkix::{BasicConstraints, NameConstraints, SubjectAltName};
use x509_cert::spki::AlgorithmIdentifierOwned;
use x509_cert::{Certificate, Version};

use super::system;

#[derive(Debug)]
pub(crate) struct CertificateVerifier {
    /// The trusted certificates. With `None`, any certificate is accepted, but the server must still prove that it has
    /// the certificate's key: channel binding relies on that.
    pub(crate) trust: Option<TrustedRoots>,
    pub(crate) checks_name: bool,
    pub(crate) listed_by: Option<ServerName<'static>>,
    pub(crate) checks_root_dates: bool,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

/// The certificates that the user trusts.
#[derive(Debug)]
pub(crate) struct TrustedRoots {
    /// The system's authorities are read at the first handshake, because a connection to NATS may never use TLS.
    authorities: OnceLock<Vec<CertificateDer<'static>>>,
    /// All certificates in the user's file of roots. Empty if the roots are those of the system.
    file: Vec<CertificateDer<'static>>,
}

/// The error for a server certificate whose only trusted root has expired, or is not valid yet.
#[derive(Debug)]
pub(crate) struct RootOutOfDate;

impl fmt::Display for RootOutOfDate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the root certificate has expired or is not valid yet")
    }
}

impl error::Error for RootOutOfDate {}

impl TrustedRoots {
    pub(crate) fn public() -> Self {
        Self { authorities: OnceLock::new(), file: Vec::new() }
    }

    pub(crate) fn private(file: Vec<CertificateDer<'static>>, checks_roots: bool) -> Self {
        let authorities = Vec::from_iter(file.iter().filter(|der| !checks_roots || may_issue(der)).cloned());
        Self { authorities: authorities.into(), file }
    }

    fn authorities(&self) -> &[CertificateDer<'static>] {
        if let Some(authorities) = self.authorities.get() {
            return authorities;
        }
        let roots = system::roots();
        // After a failure, such as too many open files, the next handshake reads them again.
        if roots.is_empty() { &[] } else { self.authorities.get_or_init(|| roots) }
    }
}

impl CertificateVerifier {
    /// Checks that the certificate's chain leads to one of the `roots`. It ignores the dates of the roots.
    fn check_chain(
        &self,
        roots: &[CertificateDer<'_>],
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        if let Some(certificate) = parse_version_1(der) {
            let is_private = self.trust.as_ref().is_some_and(|trust| !trust.file.is_empty());
            if !is_private || !self.has_issuer_in(roots, &certificate) {
                return Err(CertificateError::UnknownIssuer.into());
            }
            return Ok(check_dates(&certificate, now)?);
        }
        let certificate = ParsedCertificate::try_from(der)?;
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(roots.iter().cloned());
        verify_server_cert_signed_by_trust_anchor(&certificate, &store, intermediates, now, self.algorithms.all)
    }

    /// As `check_chain`, but only the roots that are valid at `now` count.
    fn check_chain_to_current_root(
        &self,
        roots: &[CertificateDer<'_>],
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let current = Vec::from_iter(roots.iter().filter(|root| !is_out_of_date(root, now)).cloned());
        let Err(error) = self.check_chain(&current, der, intermediates, now) else { return Ok(()) };

        // Try again with all roots, to find out whether the dates of the root are the only fault.
        match self.check_chain(roots, der, intermediates, now) {
            Ok(()) => Err(CertificateError::Other(OtherError(Arc::new(RootOutOfDate))).into()),
            Err(_) => Err(error),
        }
    }

    /// Whether one of the `roots` has signed the certificate. This function cannot check name constraints, so a root
    /// that has them does not count.
    fn has_issuer_in(&self, roots: &[CertificateDer<'_>], certificate: &Certificate) -> bool {
        let Ok(signed) = certificate.tbs_certificate().to_der() else { return false };
        let mut algorithms = self.algorithms.all.to_vec();
        algorithms.retain(|algorithm| is_algorithm(certificate.signature_algorithm(), &algorithm.signature_alg_id()));
        let mut roots = roots.iter().filter(|der| may_issue(der) && is_unconstrained(der)).flat_map(parse);
        roots.any(|root| {
            root.tbs_certificate().subject() == certificate.tbs_certificate().issuer()
                && has_signed(&root, &algorithms, &signed, certificate.signature().raw_bytes())
        })
    }
}

impl ServerCertVerifier for CertificateVerifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(trust) = &self.trust else { return Ok(ServerCertVerified::assertion()) };
        let authorities = trust.authorities();
        let file = &trust.file;
        if file.contains(der)
            && let Ok(certificate) = parse(der)
        {
            check_dates(&certificate, now)?;
        } else if self.checks_root_dates {
            self.check_chain_to_current_root(authorities, der, intermediates, now)?;
        } else {
            self.check_chain(authorities, der, intermediates, now)?;
        }

        if self.checks_name {
            // The host may be in the common name only if no root or intermediate has name constraints, because rustls
            // does not apply them to the common name.
            let allows_common_name = || !file.is_empty() && file.iter().chain(intermediates).all(is_unconstrained);
            let check = |name| check_name(der, name, allows_common_name);
            match (name, &self.listed_by) {
                (ServerName::IpAddress(_), Some(host)) if check(host).is_ok() => {}
                _ => check(name)?,
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(server) = parse_version_1(der) else {
            return crypto::verify_tls12_signature(message, der, signed, &self.algorithms);
        };
        let scheme = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        let is_valid =
            scheme.is_some_and(|(_, algorithms)| has_signed(&server, algorithms, message, signed.signature()));
        if is_valid { Ok(HandshakeSignatureValid::assertion()) } else { Err(CertificateError::BadSignature.into()) }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(server) = parse_version_1(der) else {
            return crypto::verify_tls13_signature(message, der, signed, &self.algorithms);
        };
        let key =
            server.tbs_certificate().subject_public_key_info().to_der().map_err(|_| CertificateError::BadEncoding)?;
        crypto::verify_tls13_signature_with_raw_key(message, &key.into(), signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn parse(der: &CertificateDer<'_>) -> Result<Certificate, CertificateError> {
    Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding)
}

fn parse_version_1(der: &CertificateDer<'_>) -> Option<Certificate> {
    let certificate = parse(der).ok()?;
    let fields = certificate.tbs_certificate();
    let is_version_1 = fields.version() == Version::V1 && fields.extensions().is_none();
    is_version_1.then_some(certificate)
}

/// Whether a certificate from the user's file of roots may issue certificates. Its extension `BasicConstraints`
/// decides. Without that extension, the certificate must be its own issuer.
fn may_issue(der: &CertificateDer<'_>) -> bool {
    let Ok(certificate) = parse(der) else { return false };
    let root = certificate.tbs_certificate();
    match root.get_extension::<BasicConstraints>() {
        Ok(Some((_is_critical, constraints))) => constraints.ca,
        Ok(None) => root.subject() == root.issuer(),
        Err(_) => false,
    }
}

fn is_unconstrained(der: &CertificateDer<'_>) -> bool {
    parse(der).is_ok_and(|certificate| certificate.tbs_certificate().get_extension::<NameConstraints>() == Ok(None))
}

fn is_out_of_date(der: &CertificateDer<'_>, now: UnixTime) -> bool {
    parse(der).is_ok_and(|certificate| check_dates(&certificate, now).is_err())
}

fn check_dates(certificate: &Certificate, now: UnixTime) -> Result<(), CertificateError> {
    let validity = certificate.tbs_certificate().validity();
    match now.as_secs() {
        now if now < validity.not_before.to_unix_duration().as_secs() => Err(CertificateError::NotValidYet),
        now if now > validity.not_after.to_unix_duration().as_secs() => Err(CertificateError::Expired),
        _ => Ok(()),
    }
}

/// Checks that the certificate is for the host `name`. Its common name counts only if it has no alternative names.
fn check_name(
    der: &CertificateDer<'_>,
    name: &ServerName<'_>,
    allows_common_name: impl Fn() -> bool,
) -> Result<(), Error> {
    let server = match parse(der) {
        Ok(server) if server.tbs_certificate().get_extension::<SubjectAltName>() == Ok(None) => server,
        _ => return verify_server_name(&ParsedCertificate::try_from(der)?, name),
    };

    let mut attributes = server.tbs_certificate().subject().iter();
    let common_name = attributes.find(|attribute| attribute.oid == COMMON_NAME);
    let is_named =
        |text: &str| common_name.is_some_and(|attribute| attribute.value.value().eq_ignore_ascii_case(text.as_bytes()));

    let host = name.to_str();
    let wildcard = match host.split_once('.') {
        Some((_, domain)) if matches!(name, ServerName::DnsName(_)) => Some(format!("*.{domain}")),
        _ => None,
    };
    if allows_common_name() && (is_named(&host) || wildcard.as_deref().is_some_and(is_named)) {
        return Ok(());
    }
    Err(CertificateError::NotValidForName.into())
}

/// Whether the signature is from the key of `signer`, by one of the algorithms.
fn has_signed(
    signer: &Certificate,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = signer.tbs_certificate().subject_public_key_info();
    let mut fitting =
        algorithms.iter().filter(|algorithm| is_algorithm(&key.algorithm, &algorithm.public_key_alg_id()));
    fitting.any(|algorithm| algorithm.verify_signature(key.subject_public_key.raw_bytes(), message, signature).is_ok())
}

/// Whether `algorithm` is the one with this `id`. rustls gives the `id` as DER without the outer tag and length.
fn is_algorithm(algorithm: &AlgorithmIdentifierOwned, id: &[u8]) -> bool {
    let mut encoded = Vec::new();
    algorithm.encode_value(&mut encoded).is_ok() && encoded == id
}

//! The certificates that people make with `openssl`, with a CA file and without verification.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, SanType, date_time_ymd};
use rustls::crypto::ring;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ALL_VERSIONS, ServerConfig};
use wingbeat_client::TlsOptions;

use crate::dialing::{connect, trusting};

const HOST: &str = "server.test";

struct Certificate {
    params: CertificateParams,
    key: KeyPair,
    der: Vec<u8>,
}

impl Certificate {
    fn new(common_name: &str, issuer: Option<&Self>, change: fn(&mut CertificateParams)) -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, common_name);
        change(&mut params);
        let certificate = match issuer {
            Some(issuer) => params.signed_by(&key, &Issuer::from_params(&issuer.params, &issuer.key)),
            None => params.self_signed(&key),
        };
        Self { params, key, der: certificate.unwrap().der().to_vec() }
    }

    fn version_1(issuer: &Self) -> Self {
        let own = Self::new(HOST, Some(issuer), |_| {});
        Self { der: wingbeat_testkit::to_version_1(&own.der, &issuer.key), ..own }
    }

    fn pem(&self) -> String {
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", BASE64_STANDARD.encode(&self.der))
    }

    /// Connects with TLS 1.2 and 1.3 to a server that shows this certificate, and signs with `key`.
    async fn check(&self, key: &KeyPair, tls: &TlsOptions, expected: &str) {
        for version in ALL_VERSIONS {
            let key = ring::sign::any_supported_type(&key.serialize_der().try_into().unwrap()).unwrap();
            let resolver = SingleCertAndKey::from(CertifiedKey::new(vec![self.der.clone().into()], key));
            let builder = ServerConfig::builder_with_provider(wingbeat_testkit::crypto_provider().into());
            let builder = builder.with_protocol_versions(&[version]).unwrap().with_no_client_auth();
            let outcome = connect(tls, &builder.with_cert_resolver(Arc::new(resolver)).into()).await;
            let outcome = outcome.map_or_else(|error| error.to_string(), |_| "connected".to_owned());
            assert!(outcome.contains(expected), "{version:?}: expected {expected:?}, found {outcome:?}");
        }
    }
}

fn authority(params: &mut CertificateParams) {
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
}

fn expired(params: &mut CertificateParams) {
    params.not_after = date_time_ymd(2000, 1, 1);
}

fn for_another_host(params: &mut CertificateParams) {
    params.subject_alt_names = vec![SanType::DnsName("other.test".try_into().unwrap())];
}

#[tokio::test]
async fn a_ca_file_checks_issuer_name_and_dates_and_the_opt_out_checks_only_the_key() {
    let root = Certificate::new("root", None, authority);
    let namesake = Certificate::new("root", None, authority);
    let old_root = Certificate::new("root", None, expired);
    let own = Certificate::new(HOST, None, authority);
    let old = Certificate::new(HOST, None, expired);
    let early = Certificate::new(HOST, None, |params| params.not_before = date_time_ymd(4000, 1, 1));
    for (server, file, expected) in [
        (&own, &own, "connected"),
        (&Certificate::new(HOST, Some(&root), |_| {}), &root, "connected"),
        (&Certificate::new(HOST, Some(&old_root), |_| {}), &old_root, "connected"),
        (&Certificate::version_1(&root), &root, "connected"),
        (&Certificate::version_1(&namesake), &root, "no trusted authority has signed"),
        (&Certificate::new(HOST, Some(&namesake), |_| {}), &root, "no trusted authority has signed"),
        (&own, &root, "is marked as an authority"),
        (&root, &root, "is for another host"),
        (&Certificate::new(HOST, Some(&root), for_another_host), &root, "is for another host"),
        (&old, &old, "certificate has expired"),
        (&early, &early, "is not valid yet"),
    ] {
        server.check(&server.key, &trusting(TlsOptions::system(), &file.pem()), expected).await;
        let unverified = TlsOptions::system().danger_accept_any_certificate();
        server.check(&namesake.key, &unverified, "BadSignature").await;
        server.check(&server.key, &unverified, "connected").await;
    }
    if cfg!(target_os = "linux") {
        let server = Certificate::version_1(&root);
        server.check(&server.key, &TlsOptions::system(), "older than X.509 version 3").await;
    }
}

#[test]
fn a_listener_says_that_it_needs_version_3() {
    let own = Certificate::version_1(&Certificate::new("root", None, authority));
    let refused =
        wingbeat_transport::listen::TlsConfig::from_pem(own.pem().as_bytes(), own.key.serialize_pem().as_bytes());
    assert!(refused.unwrap_err().to_string().contains("expected X.509 version 3"));
}
